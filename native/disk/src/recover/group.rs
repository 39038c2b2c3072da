//! Reads one group from a surviving directory, and writes the first snapshot of its replacement.

use super::RecoverError;
use crate::identity::{group_cluster_id, snapshot_dir_name};
use crate::snapshots::boot;
use crate::snapshots::directory::{SnapshotDir, SnapshotError};
use crate::wal::inspect::ReadOnly;
use crate::wal::{DirFiles, MAIN, State};
use raftwerk_core::{
    ClusterId, Entry, EntryBody, HardState, Index, LogId, Members, Membership, SnapshotMeta, Term,
    Write, WriteSeq,
};
use raftwerk_kv::{Command, CommandResult, Request, Store};
use raftwerk_node::settings::Settings;
use raftwerk_wire::entries;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::snapshot::set_length_and_hash;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

/// A group's state after loading its snapshot and applying its whole log.
pub struct GroupState {
    /// The state machine.
    pub store: Store,
    /// The last entry that was applied to `store`.
    pub last: LogId,
    /// The last index in the snapshot.
    pub(super) covered: Index,
    /// The newest membership in the snapshot or the log.
    pub(super) membership: Membership,
    /// A message for each loss of acknowledged data.
    pub(super) lost: Vec<String>,
    /// The replica's ID, for a range.
    pub(super) replica: ReplicaId,
    term: Term,
}

impl GroupState {
    /// Reads the snapshot in the directory at `path`, and applies the log.
    pub(crate) fn read(
        path: &Path,
        cluster: ClusterId,
        group: GroupId,
        log: &State,
    ) -> Result<GroupState, RecoverError> {
        // Start with the entries that an earlier start found to be lost to corruption, if any.
        let mut lost = Vec::from_iter(log.suspicion.map(suspicion));
        let files = ReadOnly(path.join(snapshot_dir_name(group)));
        let dir = SnapshotDir::new(files, group_cluster_id(cluster, group));
        let (meta, mut store) = load_newest_snapshot(&dir, log, &mut lost)?;
        let snapshot_last = meta.as_ref().map_or(LogId::ORIGIN, |meta| meta.last);
        let mut membership = meta.map_or_default(|meta| meta.membership);
        let mut last = snapshot_last;
        let mut settings = Settings::of(&store);
        for entry in entries_after(log, snapshot_last, &mut lost) {
            match &entry.body {
                EntryBody::Command(bytes) if Request::is_newer(bytes) => {
                    return Err(RecoverError::NewerEntry(entry.id));
                }
                // As in a running node, `main` skips commands that its current settings reject.
                EntryBody::Command(bytes) if group != MAIN || settings.admit(bytes, &store) => {
                    let timestamp = 0;
                    store.apply(entry.id.index.0, timestamp, bytes);
                    // Decode the settings again only if this command has changed them.
                    if store
                        .settings()
                        .is_some_and(|(revision, _)| *revision != settings.revision)
                    {
                        settings = Settings::of(&store);
                    }
                }
                EntryBody::Membership(members) => {
                    membership = Membership {
                        id: entry.id,
                        members: (**members).clone(),
                    };
                }
                EntryBody::Command(_) | EntryBody::Noop => {}
            }
            last = entry.id;
        }
        Ok(GroupState {
            store,
            last,
            covered: snapshot_last.index,
            membership,
            lost,
            replica: log.replica.id,
            term: log.hard_state.term.max(last.term),
        })
    }

    /// Orders replicas by how up to date their logs are (paper, section 5.4.1).
    pub(super) fn rank(&self) -> (Term, Index) {
        (self.last.term, self.last.index)
    }

    /// The replicas that differ from their group's majority, according to this state of `main`.
    pub(crate) fn diverged_replicas(&self) -> BTreeSet<(GroupId, ReplicaId)> {
        let mut all = BTreeSet::new();
        for (group, divergence) in Settings::of(&self.store).diverged {
            all.extend(divergence.replicas.into_iter().map(|id| (group, id)));
        }
        all
    }

    /// Replaces the settings of `main` by applying one more entry.
    pub(super) fn set_settings(&mut self, settings: &Settings) -> Result<(), RecoverError> {
        let value = serde_json::to_vec(settings).expect("settings are serializable");
        let expect = settings.revision;
        let value = value.into();
        let entry = Request::from(Command::SetSettings { expect, value }).encode();
        self.last.index = self.last.index.next();
        let timestamp = 0;
        match self.store.apply(self.last.index.0, timestamp, &entry) {
            CommandResult::Compared {
                succeeded: true, ..
            } => Ok(()),
            _ => Err(RecoverError::SettingsTooLarge),
        }
    }

    /// Advances the store's revision with `next_revision`, and writes the store under `path` as the
    /// snapshot of a single-member group. Returns the WAL write that installs that snapshot.
    pub(super) fn bootstrap(
        &mut self,
        path: &Path,
        cluster: ClusterId,
        group: GroupId,
        member: ReplicaId,
        next_revision: impl Fn(u64) -> u64,
    ) -> io::Result<Write> {
        self.store.skip_to(next_revision(self.store.revision()));
        let state = self.store.encode();
        let mut meta = SnapshotMeta {
            last: self.last,
            membership: Membership {
                id: self.last,
                members: Members::of_voters([member]),
            },
            bytes: 0,
            hash: 0,
        };
        set_length_and_hash(&mut meta, &state);
        let files = DirFiles::new(&path.join(snapshot_dir_name(group)))?;
        SnapshotDir::new(files, group_cluster_id(cluster, group)).write(&meta, &state)?;
        Ok(Write {
            seq: WriteSeq(0),
            install: Some(meta.into()),
            hard_state: Some(HardState {
                term: self.term,
                vote: None,
            }),
            cut_from: None,
            append: [].into(),
            trim_to: None,
            must_sync: true,
        })
    }
}

/// Loads the newest readable snapshot, and adds a message to `lost` for each unreadable one.
fn load_newest_snapshot(
    dir: &SnapshotDir<ReadOnly>,
    log: &State,
    lost: &mut Vec<String>,
) -> Result<(Option<SnapshotMeta>, Store), RecoverError> {
    let failed = RecoverError::Snapshots;
    for (name, last) in dir.candidates(log.installed).map_err(failed)? {
        match boot::load(dir, &name, last).map_err(failed)? {
            Ok((meta, store)) => return Ok((Some(meta), store)),
            // The log still has all the entries of this snapshot.
            Err(SnapshotError::Corrupt(_))
                if log.base == Index(0) && log.last_index() >= last.index => {}
            Err(err) => lost.push(format!("the snapshot {name} cannot be used: {err}")),
        }
    }
    Ok((None, Store::new()))
}

/// The entries after the snapshot, up to the first missing or corrupt one. If there is such an
/// entry, a message about it is added to `lost`.
fn entries_after<'a>(log: &'a State, snapshot_last: LogId, lost: &mut Vec<String>) -> &'a [Entry] {
    let entries = &log.entries;
    if log.base > snapshot_last.index {
        lost.push(format!(
            "the log starts after entry {}, and no readable snapshot covers the earlier entries: \
             the state ends with entry {}",
            log.base, snapshot_last.index
        ));
        return &[];
    }
    let from = entries
        .iter()
        .position(|entry| entry.id.index > snapshot_last.index);
    let rest = &entries[from.unwrap_or(entries.len())..];
    match entries::first_corrupt(rest) {
        None => rest,
        Some(id) => {
            lost.push(format!("entry {id} is damaged: the state ends before it"));
            let intact_len = rest.iter().position(|entry| entry.id == id);
            &rest[..intact_len.unwrap_or(0)]
        }
    }
}
