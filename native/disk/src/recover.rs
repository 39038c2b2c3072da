//! Makes a new cluster of one node from the last data directory that is left (`raftwerk recover`).
//!
//! There are two steps. [`Survivor::read`] reads everything and changes nothing.
//! [`Survivor::create_cluster`] writes the state as the first snapshot of a new cluster, and puts
//! it in the place of the old files in one step that a crash cannot interrupt (`switch`). The
//! cluster id is new, so no node of the old cluster can take part, whatever it still knows.
//!
//! Every entry in the log is kept. The last ones may never have been acknowledged, but any of them
//! may have been, and no other node is left to ask. Clients may also have seen revisions that this
//! node never got, so the new cluster goes on far above its last one.

pub mod switch;
#[cfg(test)]
mod tests;

use crate::backup::revision_after_loss;
use crate::identity::{Addresses, DataDir, FORMAT, Identity, new_id};
use crate::older_versions;
use crate::snapshots::boot;
use crate::snapshots::folder::Folder;
use crate::wal::inspect::{Ending, LogContent, ReadOnly, inspect_log};
use crate::wal::{DirFiles, MAIN, Sizes, Wal};
use raftwerk_core::{
    ClusterId, Entry, EntryBody, HardState, Index, LogId, Members, Membership, NodeId,
    SnapshotMeta, Term, Write, WriteSeq,
};
use raftwerk_kv::{Request, Store};
use raftwerk_wire::entries;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::record::{self, Opening};
use raftwerk_wire::snapshot::sign;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// What a data directory contains, as far as it can be read.
pub struct Survivor {
    path: PathBuf,
    _dir: DataDir,
    /// The node that owns it.
    pub identity: Identity,
    /// The state that results from the snapshot and the log.
    pub store: Store,
    /// The last entry in that state.
    pub last: LogId,
    /// The old cluster had certainly committed everything up to here.
    pub committed: Index,
    /// The newest members on record.
    pub members: Members,
    /// Their addresses.
    pub addresses: Addresses,
    /// Whether the node knew that it had been removed.
    pub removed: bool,
    /// How long ago its log was last written.
    pub silent: Option<Duration>,
    /// What it had promised to keep and has lost, one sentence each.
    pub lost: Vec<String>,
    term: Term,
}

impl Survivor {
    /// Reads a directory that no node is using, without changing anything in it.
    ///
    /// # Errors
    /// It contains nothing from which a cluster could be made.
    pub fn read(path: &Path) -> Result<Survivor, String> {
        let place = path.display();
        if !path.join("identity.json").exists() {
            return Err(format!(
                "{place} is not the data directory of a node: it has no identity.json"
            ));
        }
        let dir = DataDir::lock(path).map_err(|error| error.to_string())?;
        let identity = dir.identity().map_err(|error| error.to_string())?;
        let identity = identity.ok_or("identity.json is gone")?;
        let files = ReadOnly(path.join("log"));
        if older_versions::ranges::is_due(path) {
            return Err(has_ranges(path));
        }
        let log = inspect_log(&files).map_err(|error| error.to_string())?;
        if log.groups.len() > 1 {
            return Err(has_ranges(path));
        }
        let mut lost = lost_by(&log);
        let cluster = identity.cluster_id();
        let cluster = cluster.ok_or("identity.json contains no valid cluster id")?;
        let folder = Folder::new(ReadOnly(path.join("snapshots")), cluster);
        let (meta, mut store) = newest(&folder, &log, &mut lost)?;
        let covered = meta.as_ref().map_or(LogId::ORIGIN, |meta| meta.last);
        let noted = dir.members();
        let mut named = [noted.clone(), meta.map(|meta| meta.membership)]
            .into_iter()
            .flatten()
            .max_by_key(Membership::index)
            .unwrap_or_default();
        let mut last = covered;
        for entry in following(&log, covered, &mut lost) {
            match &entry.body {
                EntryBody::Command(bytes) if Request::is_newer(bytes) => {
                    return Err(format!(
                        "entry {} was written by a newer version of raftwerk: use that version",
                        entry.id
                    ));
                }
                EntryBody::Command(bytes) => drop(store.apply(entry.id.index.0, 0, bytes)),
                EntryBody::Membership(members) if entry.id.index > named.index() => {
                    named = Membership {
                        id: entry.id,
                        members: (**members).clone(),
                    };
                }
                EntryBody::Membership(_) | EntryBody::Noop => {}
            }
            last = entry.id;
        }
        if last.index == Index(0) {
            let why = if lost.is_empty() {
                "the node had not received any yet".to_string()
            } else {
                lost.join("; ")
            };
            return Err(format!("{place} holds no data that can be read: {why}"));
        }
        Ok(Survivor {
            path: path.to_path_buf(),
            identity,
            store,
            last,
            committed: noted.map_or(covered.index, |noted| noted.index().max(covered.index)),
            members: named.members,
            addresses: dir.addresses().unwrap_or_default(),
            removed: dir.removed().unwrap_or_default(),
            silent: silent(&path.join("log"), &log),
            lost,
            term: log.main().hard_state.term.max(last.term),
            _dir: dir,
        })
    }

    /// Makes this node the only member of a new cluster. The old files are kept as
    /// `before-recovery`. Returns the revision at which it goes on.
    ///
    /// # Errors
    /// The disk fails. The directory is unchanged, unless the error says otherwise.
    pub fn create_cluster(mut self, cluster: ClusterId) -> Result<u64, String> {
        let node = NodeId(self.identity.node);
        self.store
            .skip_to(revision_after_loss(self.store.revision()));
        let state = self.store.encode();
        let mut meta = SnapshotMeta {
            last: self.last,
            membership: Membership {
                id: self.last,
                members: Members::of_voters([node]),
            },
            bytes: 0,
            hash: 0,
        };
        sign(&mut meta, &state);
        let identity = Identity {
            format: FORMAT,
            cluster: cluster.to_string(),
            node: node.0,
            disk: format!("{:016x}", new_id()?),
            founders: vec![node.0],
        };
        let new = switch::begin(&self.path).map_err(|error| unchanged(&error))?;
        let write = || -> Result<(), String> {
            let failed = |error: &dyn Display| unchanged(error);
            let files = DirFiles::new(&new.join("snapshots")).map_err(|error| failed(&error))?;
            let written = Folder::new(files, cluster).write(&meta, &state);
            written.map_err(|error| failed(&error))?;
            let files = DirFiles::new(&new.join("log")).map_err(|error| failed(&error))?;
            let opening = Opening {
                format: record::FORMAT,
                cluster,
                node,
            };
            let opened = Wal::open(files, opening, Sizes::default());
            let (mut log, _) = opened.map_err(|error| failed(&error))?;
            let begun = log.append(&[(MAIN, first(self.term, meta.clone()))]);
            begun.map_err(|error| failed(&error))?;
            switch::write_identity(&new, &identity).map_err(|error| failed(&error))
        };
        if let Err(why) = write() {
            let _ = std::fs::remove_dir_all(&new);
            return Err(why);
        }
        switch::commit(&self.path).map_err(|error| unchanged(&error))?;
        switch::finish(&self.path).map(|_| self.store.revision()).map_err(|error| {
            format!(
                "{error}. The new files are complete, but not all of them are in their places. Run \
                 the same command again to finish"
            )
        })
    }
}

/// Why a directory of a cluster with ranges is not recovered, and what to do instead.
#[must_use]
pub fn has_ranges(path: &Path) -> String {
    format!(
        "{} belongs to a cluster with ranges, which one node cannot recover. Start the nodes that \
         are left, save main and each range with `raftwerk backup FILE --read stale --uncommitted \
         --range NAME`, and restore the files to a new cluster. If several nodes hold a range, \
         save it at each of them, and use the file whose log ends in the highest term, \
         and among those at the highest index; `backup` prints both",
        path.display()
    )
}

fn unchanged(error: &dyn Display) -> String {
    format!("{error}. The directory was not changed")
}

/// The acknowledged entries that the log has lost.
fn lost_by(log: &LogContent) -> Vec<String> {
    let mut lost = Vec::new();
    if let Ending::Rot { file, offset, .. } = &log.end {
        lost.push(format!(
            "the log is damaged in {file} at byte {offset}: entries after {} cannot be read",
            log.main().end()
        ));
    }
    lost.extend(log.main().suspicion.map(suspicion));
    lost
}

/// The newest snapshot that can be read, and its state.
fn newest(
    folder: &Folder<ReadOnly>,
    log: &LogContent,
    lost: &mut Vec<String>,
) -> Result<(Option<SnapshotMeta>, Store), String> {
    let failed = |error: std::io::Error| format!("the snapshots cannot be read: {error}");
    for (name, last) in folder.candidates(log.main().installed).map_err(failed)? {
        match boot::load(folder, &name, last).map_err(failed)? {
            Ok((meta, store)) => return Ok((Some(meta), store)),
            Err(why) => lost.push(format!("the snapshot {name} cannot be used: {why}")),
        }
    }
    Ok((None, Store::new()))
}

/// The entries that follow the snapshot, up to the first that is missing or damaged.
fn following<'a>(log: &'a LogContent, covered: LogId, lost: &mut Vec<String>) -> &'a [Entry] {
    let entries = &log.main().entries;
    if log.main().base > covered.index {
        lost.push(format!(
            "the log begins after entry {}, and no readable snapshot contains what was before: the \
             state ends with entry {}",
            log.main().base,
            covered.index
        ));
        return &[];
    }
    let from = entries
        .iter()
        .position(|entry| entry.id.index > covered.index);
    let rest = &entries[from.unwrap_or(entries.len())..];
    match entries::damaged(rest) {
        None => rest,
        Some(id) => {
            lost.push(format!("entry {id} is damaged: the state ends before it"));
            let whole = rest.iter().position(|entry| entry.id == id);
            &rest[..whole.unwrap_or(0)]
        }
    }
}

/// The first write of the new log: a snapshot that contains everything before.
fn first(term: Term, meta: SnapshotMeta) -> Write {
    Write {
        seq: WriteSeq(0),
        install: Some(meta.into()),
        hard_state: Some(HardState { term, vote: None }),
        cut_from: None,
        append: [].into(),
        trim_to: None,
        must_sync: true,
    }
}

/// How long ago anything was written to the log.
fn silent(folder: &Path, log: &LogContent) -> Option<Duration> {
    let times = log.files.iter().filter_map(|(name, _)| {
        let about = folder.join(name).metadata().ok()?;
        about.modified().ok()
    });
    SystemTime::now().duration_since(times.max()?).ok()
}
