//! Connects the replica to the snapshot thread, which does everything slow: it writes the store,
//! decodes a received snapshot before the core sees it, and frees stores that are replaced.

use super::iteration::Iteration;
use raftwerk_core::{LogId, SnapshotMeta, Time};
use raftwerk_disk::snapshots::SnapshotEvent;
use raftwerk_kv::Store;
use raftwerk_node::ReplicaInput;
use raftwerk_node::node::ReplicaWork;
use tracing::{info, warn};

impl Iteration<'_> {
    /// Handles a report of the snapshot thread.
    pub(super) fn on_snapshot_event(&mut self, now: Time, report: SnapshotEvent) {
        match report {
            SnapshotEvent::Taken(meta, stamp) => {
                let last = meta.last;
                info!("wrote a snapshot up to {last}, {} bytes", meta.bytes);
                self.input(now, ReplicaInput::SnapshotTaken(*meta));
                self.driver.log.on_snapshot(Ok((last, stamp)));
                // The core now knows this snapshot, so older ones can be deleted.
                self.driver.snapshots.set_active(last);
                self.driver.metrics.snapshots_taken.inc();
            }
            SnapshotEvent::Failed(reason) => {
                warn!("could not write a snapshot, so the log keeps growing: {reason}");
                self.input(now, ReplicaInput::SnapshotFailed);
                self.driver.log.on_snapshot(Err(reason));
                self.driver.metrics.snapshots_failed.inc();
            }
            // A snapshot from the leader is staged: verified and on disk, but not installed. Keep
            // its decoded store until the core installs or discards it. `lane` is the replication
            // session in which the snapshot arrived.
            SnapshotEvent::Staged { lane, meta, store } => {
                if let Some(store) = store {
                    self.drop_staged(&meta);
                    self.driver.staged_snapshots.push(((*meta).clone(), *store));
                }
                // If the leader sends the same snapshot again, this event is repeated without the
                // store. The core may have installed or discarded the snapshot since, and must not
                // be offered a snapshot whose store is gone.
                let has_store = self
                    .driver
                    .staged_snapshots
                    .iter()
                    .any(|(staged, _)| *staged == *meta);
                if has_store {
                    self.input(now, ReplicaInput::Staged(lane, *meta));
                }
            }
            SnapshotEvent::Warning(line) => warn!("{line}"),
        }
    }

    /// Frees the store of a staged snapshot, if it is still there.
    pub(super) fn drop_staged(&mut self, meta: &SnapshotMeta) {
        for (_, store) in self
            .driver
            .staged_snapshots
            .extract_if(.., |(staged, _)| staged == meta)
        {
            self.driver.snapshots.drop_in_background(store);
        }
    }

    /// Removes a staged snapshot, and returns its last entry and store.
    pub(super) fn take_staged(&mut self, meta: &SnapshotMeta) -> (LogId, Store) {
        let position = self
            .driver
            .staged_snapshots
            .iter()
            .position(|(staged, _)| staged == meta);
        let position = position.expect("the core installs only what was staged");
        (
            meta.last,
            self.driver.staged_snapshots.swap_remove(position).1,
        )
    }

    /// Replaces the store with a snapshot that is now durable on disk.
    pub(super) fn install(&mut self, now: Time, last: LogId, store: Store) {
        if self.is_main() {
            // The snapshot may skip membership changes, so ask the other members again which node
            // IDs have been used.
            self.peers.roster.reset_id_reports();
        }
        let revision = store.revision();
        self.driver.host.counted_revision = revision;
        self.step(now, ReplicaWork::Install(store.into()));
        self.driver.snapshots.set_active(last);
        self.driver.applied_tracker.set_applied(last);
        self.driver.metrics.snapshots_installed.inc();
        info!("installed a snapshot up to {last}, revision {revision}");
    }
}
