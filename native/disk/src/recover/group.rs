//! The state of one group in a directory that is recovered, and the first snapshot of the group that
//! replaces it.

use crate::identity::{cluster_of, snapshots_folder};
use crate::snapshots::boot;
use crate::snapshots::folder::Folder;
use crate::wal::inspect::ReadOnly;
use crate::wal::{DirFiles, MAIN, State};
use raftwerk_core::{
    ClusterId, Entry, EntryBody, HardState, Index, LogId, Members, Membership, NodeId,
    SnapshotMeta, Term, Write, WriteSeq,
};
use raftwerk_kv::{Answer, Command, Request, Store};
use raftwerk_node::settings::Settings;
use raftwerk_wire::entries;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::snapshot::sign;
use std::io;
use std::path::Path;

/// What results from the snapshot and the whole log of a group.
pub struct GroupState {
    /// The store.
    pub store: Store,
    /// The last entry in it.
    pub last: LogId,
    /// The last entry in the snapshot.
    pub(super) covered: Index,
    /// The newest members in either.
    pub(super) membership: Membership,
    /// What it had promised to keep and has lost, one sentence each.
    pub(super) lost: Vec<String>,
    /// Its id in the group, if that is a range.
    pub(super) replica: u64,
    term: Term,
}

impl GroupState {
    /// Reads the snapshot in the directory at `path`, and applies the log.
    pub(super) fn read(
        path: &Path,
        cluster: ClusterId,
        group: u32,
        log: &State,
    ) -> Result<GroupState, String> {
        let mut lost = Vec::from_iter(log.suspicion.map(suspicion));
        let files = ReadOnly(path.join(snapshots_folder(group)));
        let folder = Folder::new(files, cluster_of(cluster, group));
        let (meta, mut store) = newest(&folder, log, &mut lost)?;
        let covered = meta.as_ref().map_or(LogId::ORIGIN, |meta| meta.last);
        let mut membership = meta.map(|meta| meta.membership).unwrap_or_default();
        let (mut last, mut settings) = (covered, Settings::of(&store));
        for entry in following(log, covered, &mut lost) {
            match &entry.body {
                EntryBody::Command(bytes) if Request::is_newer(bytes) => {
                    return Err(format!(
                        "entry {} was written by a newer version of raftwerk: use that version",
                        entry.id
                    ));
                }
                EntryBody::Command(bytes) if group != MAIN || settings.admit(bytes, &store) => {
                    store.apply(entry.id.index.0, 0, bytes);
                    if store
                        .settings()
                        .is_some_and(|now| now.0 != settings.revision)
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
            covered: covered.index,
            membership,
            lost,
            replica: log.replica.id,
            term: log.hard_state.term.max(last.term),
        })
    }

    /// Which of two replicas is more up to date (paper 5.4.1).
    pub(super) fn rank(&self) -> (Term, Index) {
        (self.last.term, self.last.index)
    }

    /// Replaces the settings of `main`, as one more entry would.
    pub(super) fn set_settings(&mut self, settings: &Settings) -> Result<(), String> {
        let value = serde_json::to_vec(settings).expect("all keys are texts or numbers");
        let (expect, value) = (settings.revision, value.into());
        let entry = Request::from(Command::SetSettings { expect, value }).encode();
        self.last.index = self.last.index.next();
        match self.store.apply(self.last.index.0, 0, &entry) {
            Answer::Compared {
                succeeded: true, ..
            } => Ok(()),
            _ => Err("the new range map exceeds the settings size limit".to_string()),
        }
    }

    /// Writes the store, far above its last revision, as the snapshot of a group with one member into the
    /// directory at `path`. Returns the first write of its log.
    pub(super) fn found(
        &mut self,
        path: &Path,
        cluster: ClusterId,
        group: u32,
        member: NodeId,
        after_loss: impl Fn(u64) -> u64,
    ) -> io::Result<Write> {
        self.store.skip_to(after_loss(self.store.revision()));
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
        sign(&mut meta, &state);
        let files = DirFiles::new(&path.join(snapshots_folder(group)))?;
        Folder::new(files, cluster_of(cluster, group)).write(&meta, &state)?;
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

/// The newest snapshot that can be read, and its state.
fn newest(
    folder: &Folder<ReadOnly>,
    log: &State,
    lost: &mut Vec<String>,
) -> Result<(Option<SnapshotMeta>, Store), String> {
    let failed = |error: io::Error| format!("the snapshots cannot be read: {error}");
    for (name, last) in folder.candidates(log.installed).map_err(failed)? {
        match boot::load(folder, &name, last).map_err(failed)? {
            Ok((meta, store)) => return Ok((Some(meta), store)),
            Err(why) => lost.push(format!("the snapshot {name} cannot be used: {why}")),
        }
    }
    Ok((None, Store::new()))
}

/// The entries that follow the snapshot, up to the first that is missing or damaged.
fn following<'a>(log: &'a State, covered: LogId, lost: &mut Vec<String>) -> &'a [Entry] {
    let entries = &log.entries;
    if log.base > covered.index {
        lost.push(format!(
            "the log starts after entry {}, and no readable snapshot covers the earlier entries: \
             the state ends with entry {}",
            log.base, covered.index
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
