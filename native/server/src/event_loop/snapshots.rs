//! Connects the replica to the snapshot thread, which does everything slow: it writes the store,
//! decodes a received snapshot before the core sees it, and frees stores that are replaced.

use super::iteration::Iteration;
use raftwerk_core::{LogId, SnapshotMeta, Time};
use raftwerk_disk::snapshots::Report;
use raftwerk_kv::Store;
use raftwerk_node::Input;
use raftwerk_node::node::Step;
use tracing::{info, warn};

impl Iteration<'_> {
    /// Handles a report of the snapshot thread.
    pub(super) fn snapshot_report(&mut self, now: Time, report: Report) {
        match report {
            Report::Taken(meta) => {
                let last = meta.last;
                info!("wrote a snapshot up to {last}, {} bytes", meta.bytes);
                self.input(now, Input::SnapshotTaken(*meta));
                self.own.snapshots.in_force(last);
                self.own.metrics.taken.inc();
            }
            Report::NotTaken(reason) => {
                warn!("could not write a snapshot, so the log keeps growing: {reason}");
                self.input(now, Input::SnapshotFailed);
                self.own.metrics.not_taken.inc();
            }
            Report::Staged { lane, meta, store } => {
                if let Some(store) = store {
                    self.forget_staged(&meta);
                    self.own.staged.push(((*meta).clone(), *store));
                }
                if self.own.staged.iter().any(|(staged, _)| *staged == *meta) {
                    self.input(now, Input::Staged(lane, *meta));
                }
            }
            Report::Note(line) => warn!("{line}"),
        }
    }

    pub(super) fn forget_staged(&mut self, meta: &SnapshotMeta) {
        for (_, store) in self.own.staged.extract_if(.., |(staged, _)| staged == meta) {
            self.own.snapshots.forget(store);
        }
    }

    /// Removes a staged snapshot, and returns its last entry and store.
    pub(super) fn take_staged(&mut self, meta: &SnapshotMeta) -> (LogId, Store) {
        let position = self
            .own
            .staged
            .iter()
            .position(|(staged, _)| staged == meta);
        let position = position.expect("the core installs only what was staged");
        (meta.last, self.own.staged.swap_remove(position).1)
    }

    /// Replaces the store with a snapshot that is now durable on disk.
    pub(super) fn install(&mut self, now: Time, last: LogId, store: Store) {
        if self.is_main() {
            self.peers.levels.note_store(&store);
            self.peers.roster.note_missed();
        }
        let revision = store.revision();
        self.own.host.revision = revision;
        self.step(now, Step::Install(store.into()));
        self.own.snapshots.in_force(last);
        self.own.applied.reached(last);
        self.own.metrics.installed.inc();
        info!("installed a snapshot up to {last}, revision {revision}");
    }
}
