//! Reads what a data directory contains, without changing anything (`raftwerk inspect`).
//!
//! It looks at everything that a starting node looks at, with the same code: identity, log,
//! snapshots, members. It names each place where something is damaged, and repairs nothing. It can
//! also read a directory that a node is using. It says so then, since files that are just being
//! written may look incomplete.

mod ranges;

pub use ranges::{Replica, Shared};

use crate::identity::{Addresses, Identity, check_layout, read_small};
use crate::older_versions::{self, note::NOTE};
use crate::snapshots::boot;
use crate::snapshots::folder::Folder;
use crate::wal::inspect::{Ending, LogContent, ReadOnly, inspect_log};
use crate::wal::{Files, State, TornTail, WalError};
use raftwerk_core::{ClusterId, EntryBody, Index, Membership, NodeId, SnapshotMeta};
use raftwerk_wire::entries;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::record::Opening;
use raftwerk_wire::view::EntryView;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

/// What a start does with a log whose snapshot is lost.
const EMPTIED: &str = "The next start discards the log and marks the node as suspect; if there is \
                       no other voter, the node refuses to start";

/// The content of a data directory.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Inspected {
    /// Whether a node is using it now.
    pub in_use: bool,
    /// The node that owns it; `None` if that is missing or cannot be read.
    pub identity: Option<Identity>,
    /// Whether the node knows that it was removed from the cluster.
    pub removed: bool,
    /// Current term.
    pub term: u64,
    /// The node that it voted for in this term.
    pub vote: Option<u64>,
    /// The log of `main`.
    pub log: Log,
    /// The other groups in the log, if the node has had a replica of a range.
    pub shared: Option<Shared>,
    /// Snapshots, the newest first.
    pub snapshots: Vec<Snapshot>,
    /// The newest members on record, and where they were found.
    pub members: Option<MembersRecord>,
    /// The addresses of other nodes that this one has learned.
    pub addresses: Addresses,
    /// What the node has lost and not recovered yet.
    pub suspect: Option<String>,
    /// Something that a newer version wrote: a node of this version refuses to start.
    pub newer: Option<String>,
    /// What is damaged, with its place.
    pub damage: Vec<Damage>,
    /// Copies of damaged files.
    pub kept: Vec<String>,
    /// The entries that were asked for.
    pub entries: Vec<EntryView>,
}

/// The log, as far as it can be read.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Log {
    /// The first entry.
    pub first: u64,
    /// The last entry; `first - 1` if there is none.
    pub last: u64,
    /// Term of the last entry; 0 if there is none.
    pub last_term: u64,
    /// Records that can be read.
    pub records: u64,
    /// Its files with their lengths, oldest first.
    pub files: Vec<(String, usize)>,
}

/// A snapshot.
#[derive(Clone, Debug, Serialize)]
pub struct Snapshot {
    /// Its file.
    pub name: String,
    /// The last entry that it covers.
    pub last: u64,
    /// That entry's term.
    pub term: u64,
    /// Bytes of the state in it.
    pub bytes: u64,
    /// Revision of the store in it.
    pub revision: u64,
    /// Keys of the store in it.
    pub keys: u64,
}

/// Members, and where they were found.
#[derive(Clone, Debug, Serialize)]
pub struct MembersRecord {
    /// `log`, `snapshot` or `members.json`.
    pub from: String,
    /// The entry that contains them.
    pub index: u64,
    /// Voters.
    pub voters: Vec<u64>,
    /// The voters before a change that is under way.
    pub outgoing: Vec<u64>,
    /// Learners.
    pub learners: Vec<u64>,
}

/// A place that is damaged.
#[derive(Clone, Debug, Serialize)]
pub struct Damage {
    /// The file, with the position in it if that is known.
    pub place: String,
    /// What is wrong, and what a node that starts would do about it.
    pub what: String,
}

/// Inspects a directory. `shown`: the log entries to show.
///
/// # Errors
/// It is not a data directory, or it cannot be read.
pub fn inspect(path: &Path, shown: Option<RangeInclusive<u64>>) -> Result<Inspected, String> {
    let place = path.display();
    if !path.is_dir() {
        return Err(format!("{place} is not a directory"));
    }
    std::fs::read_dir(path).map_err(|why| format!("{place} cannot be read: {why}"))?;
    if !path.join("identity.json").exists() && !path.join("log").is_dir() {
        return Err(format!(
            "{place} is not the data directory of a node: it has neither identity.json nor log"
        ));
    }
    check_layout(path).map_err(|newer| newer.to_string())?;
    let mut all = Inspected::default();
    let lock = lock(path).map_err(|error| format!("cannot lock {place}: {error}"))?;
    all.in_use = matches!(lock, Lock::Taken);
    all.small(path);
    let noted: Option<Membership> = all.read(path, "members.json");
    let log = all.read_log(path)?;
    all.log(&log);
    all.owner(path, &log);
    let snapshot = all.snapshots(path, &log)?;
    all.name_ranges_from(log.main());
    let covered = snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
    let behind = log.main().entries.iter();
    let behind = behind.filter(|entry| entry.id.index > covered);
    all.newer = entries::newer(behind).map(|newer| newer.to_string());
    all.members = newest(log.main(), snapshot.as_ref(), noted.as_ref());
    if let Some(shown) = shown {
        all.show_entries(&log, &shown);
    }
    Ok(all)
}

/// The lock of the directory.
enum Lock {
    /// Held by another process.
    Taken,
    /// Held by this process during the inspection, or there is no lock file.
    Held { _file: Option<File> },
}

fn lock(path: &Path) -> io::Result<Lock> {
    let file = match File::open(path.join("lock")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(Lock::Held { _file: None });
        }
        opened => opened?,
    };
    match file.try_lock() {
        Ok(()) => Ok(Lock::Held { _file: Some(file) }),
        Err(TryLockError::WouldBlock) => Ok(Lock::Taken),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

impl Inspected {
    fn damaged(&mut self, place: impl Into<String>, what: impl Into<String>) {
        let (place, what) = (place.into(), what.into());
        self.damage.push(Damage { place, what });
    }

    /// Reads a small file. If it exists but cannot be used, that is damage.
    fn read<T: DeserializeOwned>(&mut self, path: &Path, name: &str) -> Option<T> {
        read_small(&path.join(name)).unwrap_or_else(|why| {
            self.damaged(name, format!("cannot be used: {why}"));
            None
        })
    }

    /// The small files.
    fn small(&mut self, path: &Path) {
        self.identity = self.read(path, "identity.json");
        self.removed = self.read(path, "removed.json").unwrap_or_default();
        self.addresses = self.read(path, "addresses.json").unwrap_or_default();
        for (id, url) in self.addresses.clone() {
            if let Err(why) = PeerUrl::parse(&url) {
                self.damaged(
                    "addresses.json",
                    format!("cannot be used, node {id}: {why}"),
                );
            }
        }
        let _met: Option<BTreeMap<u64, String>> = self.read(path, "peers.json");
        let _forgot: Option<Vec<u64>> = self.read(path, "forgot.json");
    }

    /// Checks that identity and log belong together, as a node does that starts.
    fn owner(&mut self, path: &Path, log: &LogContent) {
        let (state, hard) = (log.main(), log.main().hard_state);
        let Some(found) = &self.identity else {
            // A first start that died between the first entry and the identity is continued.
            let more = state.end().0 > 1 || hard.term.0 > 1 || hard.vote.is_some();
            if more && !path.join("identity.json").exists() {
                let why = "is missing, although there is a log: the node refuses to start";
                self.damaged("identity.json", why);
            }
            return;
        };
        let rotten = matches!(log.end, Ending::Rot { .. });
        let what = match log.opening {
            Some(one) if !owns(found, &one) => format!(
                "does not match the log, which belongs to node {} of cluster {}: the node \
                 refuses to start",
                one.node, one.cluster
            ),
            _ if *state == State::default() && !rotten => {
                "the node has run before, but the log is empty, so it was removed: the node \
                 refuses to start"
                    .to_string()
            }
            _ => return,
        };
        self.damaged("identity.json", what);
    }

    /// Reads the log, and lists the ranges in it.
    fn read_log(&mut self, path: &Path) -> Result<LogContent, String> {
        let failed =
            |folder: &str, error: WalError| format!("{}: {error}", path.join(folder).display());
        if older_versions::ranges::is_due(path) {
            let folder = older_versions::ranges::NESTED;
            let nested =
                older_versions::ranges::inspect(path).map_err(|error| failed(folder, error))?;
            self.ending(folder, &nested.log.end, true);
            if let Some(why) = nested.lost {
                self.damaged(folder, format!("{why}: the node refuses to start"));
            }
            self.ranges(path, &nested.log, nested.holds_main)?;
            if nested.holds_main {
                return Ok(nested.log);
            }
        }
        let log = inspect_log(&ReadOnly(path.join("log"))).map_err(|error| failed("log", error))?;
        self.ending("log", &log.end, false);
        if log.groups.len() > 1 {
            self.ranges(path, &log, true)?;
        }
        Ok(log)
    }

    /// Names the damage at the end of the log in a folder.
    fn ending(&mut self, folder: &str, end: &Ending, is_nested: bool) {
        match end {
            Ending::Clean => {}
            Ending::Torn(TornTail {
                file,
                offset,
                bytes,
            }) => self.damaged(
                format!("{folder}/{file}, byte {offset}"),
                format!(
                    "torn write: {bytes} bytes that were never acknowledged. The next start \
                     truncates them"
                ),
            ),
            Ending::Rot {
                file,
                offset,
                record,
                why,
                repairable,
            } => {
                let then = if is_nested {
                    "It may have contained a vote for any group: the node refuses to start"
                } else if *repairable {
                    "The next start truncates the log at this record and marks each affected \
                     group as suspect"
                } else {
                    "No later record contains the term and vote: the node refuses to start"
                };
                let what = format!("record {record} {why}, although it was acknowledged. {then}");
                self.damaged(format!("{folder}/{file}, byte {offset}"), what);
            }
        }
    }

    fn log(&mut self, log: &LogContent) {
        let state = log.main();
        if let Some(why) = &log.wrong_note {
            self.damaged(format!("log/{NOTE}"), why.to_string());
        }
        for entry in &state.entries {
            if let Some(id) = entries::damaged([entry]) {
                let place = format!("log, entry {id}");
                self.damaged(place, "its command is damaged: checksum mismatch");
            }
        }
        let last = state.entries.last();
        self.log = Log {
            first: state.base.0 + 1,
            last: state.end().0,
            last_term: last.map_or(0, |entry| entry.id.term.0),
            records: log.records,
            files: log.files.clone(),
        };
        self.term = state.hard_state.term.0;
        self.vote = state.hard_state.vote.map(|node| node.0);
        self.suspect = state.suspicion.map(suspicion);
    }

    /// Verifies each snapshot. Returns the newest that a node could start from.
    fn snapshots(&mut self, path: &Path, log: &LogContent) -> Result<Option<SnapshotMeta>, String> {
        let failed = |error: io::Error| format!("{}: {error}", path.join("snapshots").display());
        for part in ["log", "snapshots", older_versions::ranges::NESTED] {
            let names = ReadOnly(path.join(part)).names().map_err(failed)?;
            let kept = names.iter().filter(|name| name.starts_with("damaged-"));
            self.kept.extend(kept.map(|name| format!("{part}/{name}")));
        }
        let cluster = log.opening.map(|opening| opening.cluster);
        let cluster = cluster.or_else(|| self.identity.as_ref().and_then(Identity::cluster_id));
        let cluster = cluster.unwrap_or(ClusterId(0));
        let (all, newest) = self.verify(path, "snapshots", cluster, log.main())?;
        self.snapshots = all;
        let base = log.main().base;
        if newest.as_ref().map_or(Index(0), |meta| meta.last.index) < base {
            let what = format!(
                "it starts after entry {base}, and no usable snapshot covers the earlier entries. \
                 {EMPTIED}"
            );
            self.damaged("log", what);
        }
        Ok(newest)
    }

    /// The usable snapshots in a folder, and the newest of them. The others are damage.
    fn verify(
        &mut self,
        path: &Path,
        place: &str,
        cluster: ClusterId,
        log: &State,
    ) -> Result<(Vec<Snapshot>, Option<SnapshotMeta>), String> {
        let failed = |error: io::Error| format!("{}: {error}", path.join(place).display());
        let folder = Folder::new(ReadOnly(path.join(place)), cluster);
        let (mut all, mut newest) = (Vec::new(), None::<SnapshotMeta>);
        for (name, last) in folder.candidates(log.installed).map_err(failed)? {
            match boot::load(&folder, &name, last).map_err(failed)? {
                Ok((meta, store)) => {
                    if let Some((_, settings)) = store.settings() {
                        self.name_ranges(settings);
                    }
                    all.push(Snapshot {
                        name,
                        last: meta.last.index.0,
                        term: meta.last.term.0,
                        bytes: meta.bytes,
                        revision: store.revision(),
                        keys: store.keys() as u64,
                    });
                    if newest
                        .as_ref()
                        .is_none_or(|one| one.last.index < last.index)
                    {
                        newest = Some(meta);
                    }
                }
                Err(why) => self.damaged(format!("{place}/{name}"), why.to_string()),
            }
        }
        Ok((all, newest))
    }
}

/// Whether a log belongs to the node that the identity names.
fn owns(identity: &Identity, log: &Opening) -> bool {
    identity.node == log.node.0 && identity.cluster_id() == Some(log.cluster)
}

/// The newest members that the log, a snapshot or `members.json` names.
fn newest(
    log: &State,
    snapshot: Option<&SnapshotMeta>,
    noted: Option<&Membership>,
) -> Option<MembersRecord> {
    let logged = log
        .entries
        .iter()
        .rev()
        .find_map(|entry| match &entry.body {
            EntryBody::Membership(members) => Some(("log", entry.id.index.0, &**members)),
            EntryBody::Noop | EntryBody::Command(_) => None,
        });
    let covered = snapshot.map(|meta| &meta.membership);
    let covered = covered.map(|one| ("snapshot", one.index().0, &one.members));
    let noted = noted.map(|one| ("members.json", one.index().0, &one.members));
    let all = [noted, covered, logged].into_iter().flatten();
    let (from, index, members) = all.max_by_key(|(_, index, _)| *index)?;
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
    Some(MembersRecord {
        from: from.to_string(),
        index,
        voters: ids(&members.voters),
        outgoing: ids(&members.outgoing),
        learners: ids(&members.learners),
    })
}
