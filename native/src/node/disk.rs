//! Opens the data directory of a node, and decides what the node starts from.
//!
//! Order: the lock, the identity, the log, the newest snapshot that the log reaches back to. A new
//! directory gets its first log entry before its identity, so an identity proves that there was a
//! log. Guarantees: the core gets a snapshot and a log that fit each other (trap S4), or an exact
//! report of what is lost (D3). The node refuses to start if no other node could restore what it
//! lost. A lost snapshot or a damaged command is found before anything is changed on disk. If the
//! log itself has rotted, it was cut by then, and copies of the damaged files are kept. After `main`
//! has moved into the shared log (`shared`), any such damage keeps the node from starting.

mod begin;
pub mod shared;
mod words;

pub use words::beyond_help;

use crate::error::NodeError;
use crate::node::alone::Others;
use crate::options::{NodeOptions, ValidOptions};
use crate::peer_url::PeerUrl;
use begin::begin;
use raftwerk_core::{Durable, HardState, Index, LogId, NodeId, SnapshotMeta, Suspicion};
use raftwerk_disk::identity::{DataDir, Identity, applied};
use raftwerk_disk::recover::switch;
use raftwerk_disk::snapshots::boot::{self, Lookup};
use raftwerk_disk::snapshots::folder::Folder;
use raftwerk_disk::wal::{DirFiles, Recovered, Sizes, State, Verdict, Wal, WalError};
use raftwerk_disk::wal::{free_reserve, retired};
use raftwerk_kv::Store;
use raftwerk_wire::entries;
use raftwerk_wire::frame::{PeerHello, founders_sum};
use raftwerk_wire::record;
use shared::{OpenShared, REPLACE};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use tracing::{info, warn};
use words::{NO_IDENTITY, begins, cut_off, damaged_for_good, describe, lost_for_good};

/// The contents of a data directory.
pub struct Disk {
    /// The directory, locked.
    pub dir: DataDir,
    /// The node and the cluster it belongs to.
    pub identity: Identity,
    /// The log.
    pub log: Log,
    /// The snapshots.
    pub folder: Folder<DirFiles>,
    /// What the core starts from.
    pub durable: Durable,
    /// The state inside its snapshot.
    pub store: Store,
    /// The URLs of the peers, from the options and from earlier runs.
    pub urls: BTreeMap<u64, PeerUrl>,
    /// URLs from earlier runs that differ from the options.
    pub moved: BTreeMap<u64, PeerUrl>,
    /// An earlier run learned that the node was removed from the cluster.
    pub removed: bool,
    /// No other node votes, so none could restore what this one has lost.
    pub alone: bool,
    /// Nodes that must greet this one before it takes part: all other first members, if this is a
    /// first member that has promised nothing yet.
    pub asks: Vec<u64>,
    /// It has promised nothing yet, as far as it knows.
    pub is_blank: bool,
    /// The newest entry that an earlier run had applied.
    pub applied: Option<LogId>,
    /// Lines for the log of the node.
    notes: Vec<String>,
    /// The condition of the log, in words.
    pub condition: String,
}

/// The log that holds `main`.
pub enum Log {
    /// One of its own.
    Own(Wal<DirFiles>),
    /// That of all groups.
    Shared(OpenShared),
}

impl Log {
    /// The log, for the repair of this damage.
    fn for_repair(&mut self, damage: &str) -> Result<&mut Wal<DirFiles>, String> {
        match self {
            Log::Own(wal) => Ok(wal),
            Log::Shared(_) => Err(format!(
                "{damage}, and a node with ranges cannot repair that. {REPLACE}"
            )),
        }
    }
}

/// An open log whose snapshot is not loaded yet.
struct OpenLog {
    log: Log,
    state: State,
    verdict: Verdict,
    folder: Folder<DirFiles>,
    notes: Vec<String>,
}

impl OpenLog {
    /// Loads the snapshot, and makes the log fit it.
    fn load(&mut self, others: &Others) -> Result<(Option<SnapshotMeta>, Store), String> {
        let text = |error: std::io::Error| error.to_string();
        let (found, damaged) = boot::find(&self.folder, &self.state).map_err(text)?;
        let loaded = match found {
            Lookup::Nothing => (None, Store::new()),
            Lookup::Snapshot(meta, store) => {
                if self.state.end() < meta.last.index {
                    self.restart(&meta)?;
                }
                (Some(*meta), *store)
            }
            Lookup::Foreign(why) => return Err(why),
            Lookup::Lost if others.cannot_restore(&self.state.entries, Index(0), None) => {
                return Err(lost_for_good(&damaged));
            }
            Lookup::Lost => {
                self.lose_all()?;
                (None, Store::new())
            }
        };
        for one in damaged {
            self.folder.set_aside(&one.name).map_err(text)?;
            self.notes
                .push(format!("{one}; it is kept as damaged-{}", one.name));
        }
        Ok(loaded)
    }

    /// The log has rotted and ends before the snapshot does: it restarts after the snapshot.
    fn restart(&mut self, meta: &SnapshotMeta) -> Result<(), String> {
        let wal = self.log.for_repair("the log ends before its snapshot")?;
        let restarted = wal.restart(meta.last);
        restarted.map_err(|error| error.to_string())?;
        (self.state.base, self.state.entries) = (meta.last.index, Vec::new());
        Ok(())
    }

    /// Handles commands that were damaged before they were written to this disk. Those that the
    /// snapshot covers do not matter. From any other one on, the log counts as lost, as if it could
    /// not be read: the other nodes have it intact.
    fn lose_damaged(
        &mut self,
        others: &Others,
        snapshot: Option<&SnapshotMeta>,
    ) -> Result<(), String> {
        let covered = snapshot.map_or(Index(0), |meta| meta.last.index);
        if entries::damaged(&self.state.entries).is_some_and(|id| id.index <= covered) {
            self.state.forget_to(covered);
        }
        let Some((id, held)) = entries::damaged_bytes(&self.state.entries) else {
            return Ok(());
        };
        if others.cannot_restore(&self.state.entries, id.index, snapshot) {
            return Err(damaged_for_good(id));
        }
        let (noted, damage) = (self.noted(), format!("entry {id} is damaged"));
        let wal = self.log.for_repair(&damage)?;
        let lost = wal.lose_from(id.index, held, noted);
        self.verdict = Verdict::Suspect(lost.map_err(|error| error.to_string())?);
        self.state.lose_from(id.index);
        self.notes.push(cut_off(id));
        Ok(())
    }

    /// The suspicion so far.
    fn noted(&self) -> Option<Suspicion> {
        match self.verdict {
            Verdict::Suspect(suspicion) => Some(suspicion),
            Verdict::Clean | Verdict::TornTail { .. } => None,
        }
    }

    /// Only term and vote can be read. The rest counts as lost: the other nodes have it.
    fn lose_all(&mut self) -> Result<(), String> {
        let noted = self.noted();
        let wal = self.log.for_repair("no snapshot fits the log")?;
        let lost = wal.lose_all(noted).map_err(|error| error.to_string())?;
        self.verdict = Verdict::Suspect(lost);
        (self.state.base, self.state.entries) = (Index(0), Vec::new());
        Ok(())
    }
}

impl Disk {
    /// Opens the data directory.
    pub fn open(options: &NodeOptions, checked: &ValidOptions) -> Result<Disk, NodeError> {
        let dir = DataDir::lock(&options.data)?;
        // `raftwerk recover` may have been interrupted after its commit point.
        let finished = switch::finish(&options.data);
        finished.map_err(|error| data(&options.data, &error))?;
        let found = dir.identity()?;
        let expected = begin::identity(options, found.as_ref())?;
        if let Some(found) = &found {
            dir.check(found, &expected)?;
        }
        let (urls, moved) = urls(&dir, checked)?;
        let (identity, log, recovered) = open_log(options, found, expected, &dir)?;
        let Recovered { state, verdict } = recovered;
        let folder = dir.snapshots_path();
        let files = DirFiles::new(&folder).map_err(|error| data(&folder, &error))?;
        let mut opened = OpenLog {
            log,
            state,
            verdict,
            folder: Folder::new(files, options.cluster),
            notes: dir.note.iter().cloned().collect(),
        };
        let others = Others {
            me: NodeId(options.id),
            noted: dir.members(),
            addresses: urls.len() > 1,
        };
        let loaded = opened.load(&others);
        let (snapshot, store) = loaded.map_err(|why| data(&folder, &why))?;
        opened
            .lose_damaged(&others, snapshot.as_ref())
            .map_err(|why| data(&dir.log_path(), &why))?;
        let alone = others.none_votes(&opened.state.entries, snapshot.as_ref());
        let applied = applied::read(&dir.applied_path());
        let is_new = opened.state.hard_state == HardState::default() && snapshot.is_none();
        let founders = identity.founders.iter().copied();
        let asks: Vec<u64> = founders.filter(|id| is_new && *id != options.id).collect();
        if is_new && !options.join.is_empty() && identity.founders.contains(&options.id) {
            return Err(NodeError::Data(format!(
                "{} was created by a start with --initial-cluster and holds no data: delete it, \
                 then start the node with --join again",
                options.data.display()
            )));
        }
        if is_new && dir.forgot()?.is_empty() {
            info!("{}", begins(&options.data, &asks));
        }
        let is_blank = snapshot.is_none() && opened.state.entries.is_empty();
        let is_blank = is_new || (is_blank && opened.noted().is_none());
        let (condition, text) = describe(&opened.verdict);
        let durable = Durable {
            hard_state: opened.state.hard_state,
            snapshot,
            entries: opened.state.entries,
            condition,
        };
        Ok(Disk {
            removed: dir.removed()?,
            alone,
            asks,
            is_blank,
            applied,
            dir,
            identity,
            log: opened.log,
            folder: opened.folder,
            durable,
            store,
            urls,
            moved,
            notes: opened.notes,
            condition: text,
        })
    }

    /// This node's greeting.
    pub fn hello(&self, options: &NodeOptions, checked: &ValidOptions, boot: u64) -> PeerHello {
        PeerHello {
            cluster: options.cluster,
            node: NodeId(options.id),
            boot,
            disk: self.identity.disk_id(),
            to: NodeId(0),
            founders: founders_sum(self.identity.founders.iter().copied()),
            url: checked.urls[&options.id].to_string(),
        }
    }

    /// Logs what was found.
    pub fn say(&self) {
        let (hard, entries) = (self.durable.hard_state, self.durable.entries.len());
        let snapshot = match &self.durable.snapshot {
            Some(meta) => format!("a snapshot up to {}", meta.last),
            None => "no snapshot".to_string(),
        };
        info!(
            "raftwerk {}: {snapshot}, {entries} log entries, term {}; log: {}",
            env!("CARGO_PKG_VERSION"),
            hard.term,
            self.condition
        );
        self.notes.iter().for_each(|note| warn!("{note}"));
    }
}

fn data(place: &Path, error: &dyn Display) -> NodeError {
    NodeError::Data(format!("{}: {error}", place.display()))
}

/// Opens a log of this node. If the disk is full, the reserve is released first.
fn open_wal(
    options: &NodeOptions,
    files: DirFiles,
) -> Result<(Wal<DirFiles>, Recovered), WalError> {
    let opening = record::Opening {
        format: record::FORMAT,
        cluster: options.cluster,
        node: NodeId(options.id),
    };
    let open = || Wal::open(files.clone(), opening, Sizes::default());
    match open() {
        Err(error) if error.is_full() && free_reserve(&files) => open(),
        opened => opened,
    }
}

/// Opens the log of `main`, or starts it in a new directory. Returns the identity of the node, too.
fn open_log(
    options: &NodeOptions,
    found: Option<Identity>,
    expected: Identity,
    dir: &DataDir,
) -> Result<(Identity, Log, Recovered), NodeError> {
    let path = dir.log_path();
    let files = DirFiles::new(&path).map_err(|error| data(&path, &error))?;
    if retired::is_retired(&files).map_err(|error| data(&path, &error))? {
        let identity = found.ok_or_else(|| data(&path, &NO_IDENTITY))?;
        let (shared, recovered) = shared::open_main(options)?;
        retired::clear(&files).map_err(|error| data(&path, &error))?;
        return Ok((identity, Log::Shared(shared), recovered));
    }
    let (mut wal, mut recovered) = open_wal(options, files).map_err(|error| data(&path, &error))?;
    let state = &mut recovered.state;
    let identity = match found {
        Some(_) if *state == State::default() => {
            return Err(data(
                &path,
                &"the log is empty, although this node has run before: its files were deleted. \
                  Remove the node from the cluster, and start a new one with an id that was never \
                  used",
            ));
        }
        Some(identity) => identity,
        None => {
            begin(options, &expected, &mut wal, state).map_err(|why| data(&path, &why))?;
            // Last: an identity proves that there was a log.
            dir.write_identity(&expected)?;
            expected
        }
    };
    Ok((identity, Log::Own(wal), recovered))
}

/// URLs by node id.
type Urls = BTreeMap<u64, PeerUrl>;

/// The URLs of all nodes: those of the options, then those that earlier runs learned. Also returns
/// the learned URLs that differ from the options.
fn urls(dir: &DataDir, checked: &ValidOptions) -> Result<(Urls, Urls), NodeError> {
    let (mut urls, mut moved) = (checked.urls.clone(), Urls::new());
    let tls = urls.values().any(|url| url.tls);
    for (id, text) in dir.addresses()? {
        let mut url = PeerUrl::parse(&text).map_err(|why| {
            NodeError::Data(format!("addresses.json cannot be used: node {id}: {why}"))
        })?;
        // The cluster may have run without TLS before.
        url.tls |= tls;
        match urls.get(&id) {
            Some(given) if *given != url => drop(moved.insert(id, url)),
            Some(_) => {}
            None => drop(urls.insert(id, url)),
        }
    }
    Ok((urls, moved))
}
