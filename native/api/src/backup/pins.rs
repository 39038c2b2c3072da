//! What the leader of a group does for a backup of all groups that some node takes (`moment`): it holds
//! writes back for a moment, keeps a copy of its store, and hands that out in pieces.
//!
//! Guarantees: no write waits longer than [`HOLD`]; the copies for a node that has gone are dropped after
//! [`SILENCE`].

use super::{copy_with, stream};
use crate::forwarding::Operation;
use crate::group::{Group, Located, Origin, Served};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use raftwerk_channels::clock;
use raftwerk_channels::node::{NodeHandle, NodeInput};
use raftwerk_core::{Span, Time};
use raftwerk_disk::backup::{Copy, Head, keep_owned_keys};
use raftwerk_kv::Store;
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::backup::Rounds;
use raftwerk_wire::problem::ErrorKind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Writes are held back for at most this long.
pub const HOLD: Duration = Duration::from_millis(200);

/// A backup whose node has not been heard for this long is given up.
pub const SILENCE: Duration = Duration::from_secs(60);

/// Backups for which a node keeps copies at the same time.
const BACKUPS: usize = 16;

/// What the node that takes a backup asks of another.
#[derive(Clone, Serialize, Deserialize)]
pub enum Step {
    /// At the leader: pin an up-to-date copy of the store, replacing any earlier copy. Returns its
    /// revision.
    Pin {
        /// Before that, begin to hold back the writes of all groups on this node.
        hold: bool,
    },
    /// Resume writes.
    Resume,
    /// Prepare a pinned copy for download. Returns its [`Size`].
    Measure {
        /// Its group.
        group: u32,
        /// Its head, with the revision that the copy must have.
        head: Box<Head>,
        /// It owns the keys that a migration has staged in it.
        owns_staged: bool,
        /// It is saved at this revision, if its own is lower.
        least_revision: u64,
    },
    /// Returns the next chunk of a group's backup, or an empty chunk at the end.
    Read(u32),
    /// The copies are still needed.
    Keep,
    /// They are not needed any more.
    Release,
}

/// What the backup of one group has.
#[derive(Serialize, Deserialize)]
pub struct Size {
    /// In bytes.
    pub length: u64,
    pub revision: u64,
    pub keys: u64,
}

/// The copies that a node keeps, and its hold.
pub struct Pins {
    node: Arc<NodeHandle>,
    backups: Mutex<BTreeMap<u64, Backup>>,
    /// The backup for which writes wait, and until when.
    pause: Mutex<(u64, Time)>,
}

struct Backup {
    heard: Instant,
    groups: BTreeMap<u32, Pinned>,
}

/// The copy of one group, step by step.
enum Pinned {
    Store(Box<Store>),
    Measured(Box<Copy>),
    Streaming(BoxStream<'static, Result<Bytes, Infallible>>),
}

impl Pins {
    pub fn new(node: &Arc<NodeHandle>) -> Pins {
        Pins {
            node: Arc::clone(node),
            backups: Mutex::default(),
            pause: Mutex::default(),
        }
    }

    /// Pauses writes, unless they are already paused.
    fn pause(&self, id: u64) {
        let mut pause = self.pause.lock().unwrap_or_else(PoisonError::into_inner);
        if pause.1 <= clock::now() {
            *pause = (id, clock::now() + Span(HOLD.as_micros() as u64));
            self.node.send(NodeInput::PauseWrites(pause.1));
        }
    }

    fn resume(&self, id: u64) {
        let mut pause = self.pause.lock().unwrap_or_else(PoisonError::into_inner);
        if pause.0 == id {
            pause.1 = Time(0);
            self.node.send(NodeInput::PauseWrites(pause.1));
        }
    }

    /// Makes room for the copies of a backup, until its node falls silent.
    fn open(self: &Arc<Self>, id: u64) -> Result<(), ApiError> {
        let mut backups = self.backups();
        if backups.contains_key(&id) {
            return Ok(());
        }
        if backups.len() >= BACKUPS {
            let why = format!("a leader is already serving {BACKUPS} backups; try again later");
            return Err(ApiError::new(ErrorKind::Overloaded, why));
        }
        let (heard, groups) = (Instant::now(), BTreeMap::new());
        backups.insert(id, Backup { heard, groups });
        let pins = Arc::clone(self);
        tokio::spawn(async move {
            while let Ok(end) = pins.with(id, |backup| backup.heard + SILENCE)
                && Instant::now() < end
            {
                sleep_until(end).await;
            }
            pins.release(id);
        });
        Ok(())
    }

    fn release(&self, id: u64) {
        self.resume(id);
        let released = self.backups().remove(&id);
        // Freeing what only the copies still hold may take a while.
        background::run(|| drop(released));
    }

    fn take(&self, id: u64, group: u32) -> Result<Option<Pinned>, ApiError> {
        self.with(id, |backup| backup.groups.remove(&group))
    }

    fn put(&self, id: u64, group: u32, pinned: Pinned) -> Result<(), ApiError> {
        let replaced = self.with(id, |backup| backup.groups.insert(group, pinned));
        replaced.map(drop)
    }

    fn with<T>(&self, id: u64, work: impl FnOnce(&mut Backup) -> T) -> Result<T, ApiError> {
        self.backups().get_mut(&id).map(work).ok_or_else(gone)
    }

    fn backups(&self) -> MutexGuard<'_, BTreeMap<u64, Backup>> {
        self.backups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Performs [`Step::Pin`] at the group's leader. Returns the revision of its copy.
pub async fn pin(
    group: &Group,
    origin: Origin<'_>,
    id: u64,
    hold: bool,
) -> Result<Served<u64>, ApiError> {
    let pins = &group.node.pins;
    if hold && group.leads() {
        pins.open(id)?;
        pins.pause(id);
    }
    let operation = Operation::Backup(id, Step::Pin { hold });
    match group
        .locate(origin, Rounds::read_path(), &operation)
        .await?
    {
        Located::Remote(pinned) => Ok(pinned),
        Located::Local(found) => {
            let (store, served) = found.split();
            pins.open(id)?;
            pins.put(id, group.number(), Pinned::Store(store))?;
            Ok(served.with(served.revision))
        }
    }
}

/// Takes a step of the backup with this id.
pub async fn take_step(
    group: &Group,
    origin: Origin<'_>,
    id: u64,
    step: Step,
) -> Result<Bytes, ApiError> {
    let pins = &group.node.pins;
    match step {
        Step::Pin { hold } => return Ok(json(&pin(group, origin, id, hold).await?.result)),
        Step::Measure {
            group,
            head,
            owns_staged,
            least_revision,
        } => {
            let Some(Pinned::Store(mut store)) = pins.take(id, group)? else {
                return Err(gone());
            };
            // An attempt that was given up may have arrived late, and replaced the copy.
            if store.revision() != head.revision {
                return Err(gone());
            }
            let store = background::run(move || {
                keep_owned_keys(&mut store, |_| owns_staged, least_revision);
                *store
            });
            let store = store.await.map_err(|_| ApiError::stopping())?;
            let copy = copy_with(*head, store, Default::default()).await?;
            let (length, Head { revision, keys, .. }) = (copy.length(), &copy.preamble().head);
            let reply = json(&Size {
                length,
                revision: *revision,
                keys: *keys,
            });
            pins.put(id, group, Pinned::Measured(copy.into()))?;
            return Ok(reply);
        }
        Step::Read(group) => {
            let mut pieces = match pins.take(id, group)? {
                Some(Pinned::Measured(copy)) => stream((), move |to| copy.write(to)).boxed(),
                Some(Pinned::Streaming(pieces)) => pieces,
                _ => return Err(gone()),
            };
            if let Some(Ok(piece)) = pieces.next().await {
                pins.put(id, group, Pinned::Streaming(pieces))?;
                return Ok(piece);
            }
        }
        Step::Resume => pins.resume(id),
        Step::Keep => pins.with(id, |backup| backup.heard = Instant::now())?,
        Step::Release => pins.release(id),
    }
    Ok(Bytes::new())
}

fn json(numbers: &impl Serialize) -> Bytes {
    let text = serde_json::to_vec(numbers);
    text.expect("numbers can be written").into()
}

fn gone() -> ApiError {
    let why = "a range leader has released its snapshot for this backup; try again";
    ApiError::new(ErrorKind::LeaderLost, why)
}
