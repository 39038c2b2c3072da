//! A backup of all groups at one moment. The groups share no order of writes, so copies that are taken one
//! after the other could hold a client's later write and lack its earlier one.
//!
//! In a *round*, the leader of each group pins a copy of its store by a linearizable read (`pins`). If two
//! rounds in a row find the same revisions, every group had its revision at each moment between them.
//! The copies of the later round are kept, so they also have every lease and user of that moment.
//!
//! Under load, rounds agree because the leaders hold new writes back. Safety does not depend on that: if
//! the hold lapses, the rounds differ, and the writes get a pause before the next try.

use super::pins::{HOLD, SILENCE, Size, Step, take_step};
use super::{PATIENCE, head_of};
use crate::forwarding::Operation;
use crate::group::{Attempt, Failure, Group, Kind, Origin};
use crate::groups::{Groups, old_map};
use crate::limits::REQUEST;
use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use raftwerk_disk::backup::{Head, SavedRange};
use raftwerk_disk::identity::new_id;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::KeyRange;
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

/// The copies of all groups, which their leaders keep as long as this exists.
pub struct Moment {
    /// Length of the backup in bytes.
    pub length: u64,
    /// The revision of each group, that of `main` first.
    pub revisions: Vec<u64>,
    pins: Vec<Pin>,
    backup: Backup,
    _keeping: oneshot::Sender<()>,
}

/// The copy of one group, and the node that has it.
#[derive(Clone, Copy)]
struct Pin {
    group: u32,
    node: u64,
    revision: u64,
}

/// The way to the nodes that work on one backup.
#[derive(Clone)]
struct Backup {
    id: u64,
    main: Arc<Group>,
}

impl Moment {
    /// Finds a moment, and has the copies prepared.
    pub async fn take(groups: &Groups) -> Result<Moment, ApiError> {
        let settings = groups.node.settings();
        let ranges = &settings.ranges.ranges;
        let backup = Backup {
            id: new_id().map_err(|why| ApiError::new(ErrorKind::Internal, why))?,
            main: Arc::clone(&groups.main),
        };
        let (_keeping, dropped) = oneshot::channel();
        tokio::spawn(backup.clone().keep_until(dropped));
        let mut all = vec![Arc::clone(&groups.main)];
        all.extend(ranges.iter().map(|range| groups.of_range(range, false)));
        let pins = backup.agree(&all).await?;

        groups.main.refresh_settings(true).await?;
        let (listed, now) = (ranges, &groups.node.settings().ranges);
        if now.hand_overs != settings.ranges.hand_overs
            || listed.len() != now.ranges.len()
            || !listed
                .iter()
                .zip(&now.ranges)
                .all(|(one, other)| (&one.name, one.keys()) == (&other.name, other.keys()))
        {
            return Err(old_map());
        }

        // The bounds have not changed, so the owner of a hand-over's interval had all its keys throughout.
        let owner = settings
            .ranges
            .hand_over
            .as_ref()
            .map(|state| state.owner_and_other().0);
        let parts = pins.iter().zip(&all).skip(1);
        let parts = parts.map(|(pin, group)| backup.measure(*pin, head_of(group), owner));
        let mut sizes = try_join_all(Vec::from_iter(parts)).await?;
        let head = Head {
            ranges: ranges.iter().zip(&sizes).map(saved).collect(),
            ..head_of(&groups.main)
        };
        sizes.insert(0, backup.measure(pins[0], head, owner).await?);
        Ok(Moment {
            length: sizes.iter().map(|size| size.length).sum(),
            revisions: sizes.iter().map(|size| size.revision).collect(),
            pins,
            backup,
            _keeping,
        })
    }

    /// Fetches the backup and writes it, on a thread that may block.
    pub fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let runtime = Handle::current();
        for pin in &self.pins {
            loop {
                let piece = runtime.block_on(self.backup.ask(pin.node, Step::Read(pin.group)));
                let piece = piece.map_err(|why| io::Error::other(why.problem().detail.clone()))?;
                if piece.is_empty() {
                    break;
                }
                to.write_all(&piece)?;
            }
        }
        to.flush()
    }
}

impl Backup {
    /// Makes rounds until two agree.
    async fn agree(&self, groups: &[Arc<Group>]) -> Result<Vec<Pin>, ApiError> {
        let until = Instant::now() + REQUEST;
        // No write waits while this one connects, or finds a group without a leader.
        let mut last = self.round(groups, false).await?;
        let mut held: Option<Instant> = None;
        while Instant::now() < until {
            let hold = held.is_none();
            let since = *held.get_or_insert_with(Instant::now);
            let next = self.round(groups, hold).await?;
            let mut pairs = last.iter().zip(&next);
            if pairs.all(|(one, other)| one.revision == other.revision) {
                tokio::spawn(self.clone().tell_all(Step::Resume));
                return Ok(next);
            }
            last = next;
            if !hold && since.elapsed() > HOLD {
                sleep(2 * HOLD).await;
                held = None;
            }
        }
        let why = "the ranges kept changing while their writes were to wait, so they had no moment in \
                   common. Try again, or save each of them with --range";
        Err(ApiError::new(ErrorKind::Overloaded, why))
    }

    async fn round(&self, groups: &[Arc<Group>], hold: bool) -> Result<Vec<Pin>, ApiError> {
        let pins = groups.iter().map(|group| self.pin(group, hold));
        try_join_all(Vec::from_iter(pins)).await
    }

    async fn pin(&self, group: &Group, hold: bool) -> Result<Pin, ApiError> {
        let at = |node| async move {
            let revision = read(&self.attempt(group, node, Step::Pin { hold }).await?)?;
            Ok::<_, Failure>(Pin {
                group: group.number(),
                node,
                revision,
            })
        };
        let here = |_| at(group.node.id);
        group.retry(Origin::NODE, Kind::LeaderRead, here, at).await
    }

    async fn measure(
        &self,
        pin: Pin,
        mut head: Head,
        owner: Option<u32>,
    ) -> Result<Size, ApiError> {
        head.revision = pin.revision;
        let step = Step::Measure {
            group: pin.group,
            head: head.into(),
            owns_staged: owner == Some(pin.group),
        };
        read(&self.ask(pin.node, step).await?)
    }

    async fn keep_until(self, mut dropped: oneshot::Receiver<()>) {
        while timeout(SILENCE / 4, &mut dropped).await.is_err() {
            tokio::spawn(self.clone().tell_all(Step::Keep));
        }
        self.tell_all(Step::Release).await;
    }

    /// Any node may have led a group in some round. One that misses this has its time limits.
    async fn tell_all(self, step: Step) {
        let nodes = self.main.node.known_nodes().into_iter();
        let asked = nodes.map(|(node, _)| self.ask(node, step.clone()));
        join_all(Vec::from_iter(asked)).await;
    }

    /// A step that concerns a node, whether or not that still has its replica.
    async fn ask(&self, node: u64, step: Step) -> Result<Bytes, ApiError> {
        let answer = timeout(PATIENCE, self.attempt(&self.main, node, step)).await;
        let answer = answer.map_err(|_| ApiError::read_timeout())?;
        answer.map_err(|failure| *failure.error)
    }

    async fn attempt(&self, group: &Group, node: u64, step: Step) -> Attempt<Bytes> {
        if node == group.node.id && group.has_store() {
            // As at another node, so that the copy cannot end up elsewhere.
            let origin = Origin {
                forwarded: true,
                ..Origin::NODE
            };
            let answer = take_step(group, origin, self.id, step).await;
            return answer.map_err(|error| Failure::reported(error.problem().clone()));
        }
        let (operation, kind) = (Operation::Backup(self.id, step), Kind::LeaderRead);
        let reply = group.perform_at(node, Origin::NODE, kind, &operation, Bytes::new());
        Ok(reply.await?.answer)
    }
}

fn saved((range, size): (&KeyRange, &Size)) -> SavedRange {
    SavedRange {
        name: range.name.clone(),
        from: range.from.clone(),
        to: range.to.clone(),
        revision: size.revision,
        keys: size.keys,
    }
}

fn read<T: DeserializeOwned>(answer: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(answer).map_err(|_| ApiError::wrong_result())
}
