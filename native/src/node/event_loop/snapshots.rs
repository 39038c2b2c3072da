//! Snapshots in the event loop: it provides the state for a new one, and installs the state of one
//! that was received (paper 7; traps S9, D5).
//!
//! The loop owns the state machine and the applied index, so both are copied and replaced together,
//! between two entries. Everything slow happens elsewhere: copies of the store share their
//! contents, and a received snapshot is decoded before the core sees it.

use super::EventLoop;
use super::schedule::Schedule;
use crate::clock;
use raftwerk_core::{Lane, NodeId, Output, SnapshotMeta, Streamed, Time};
use raftwerk_disk::snapshots::Report;
use raftwerk_kv::Store;
use tracing::{info, warn};

/// The snapshots that are due or in progress.
#[derive(Default)]
pub(super) struct SnapshotWork {
    /// A snapshot is due now.
    asked: bool,
    /// A snapshot is due when this schedule says so.
    schedule: Option<Schedule>,
    /// A snapshot is being written.
    taking: bool,
    /// Received snapshots that the core has neither installed nor discarded yet.
    staged: Vec<(SnapshotMeta, Store)>,
}

impl EventLoop {
    /// Handles the outputs of the core that are about snapshots.
    pub(super) fn snapshot_output(&mut self, output: Output) {
        match output {
            Output::TakeSnapshot { at_least } => {
                let view = self.parts.raft.view();
                let schedule = || Schedule::new(view, at_least, clock::now());
                self.snapshot_work.schedule.get_or_insert_with(schedule);
            }
            Output::Stream { to, meta, lane } => {
                let paths = self.parts.snapshots.paths(meta.last);
                self.parts
                    .peers
                    .stream(self.parts.group, to, lane, *meta, paths);
            }
            Output::Discard { meta } => {
                self.forget_staged(&meta);
                self.parts.snapshots.discard(*meta);
            }
            _ => {}
        }
    }

    /// The snapshot thread frees the stores, since that takes long for a large one.
    fn forget_staged(&mut self, meta: &SnapshotMeta) {
        let staged = &mut self.snapshot_work.staged;
        for (_, store) in staged.extract_if(.., |(staged, _)| staged == meta) {
            self.parts.snapshots.forget(store);
        }
    }

    /// A staged snapshot is in force on disk: its state replaces the store.
    pub(super) fn install(&mut self, meta: &SnapshotMeta) {
        let staged = &mut self.snapshot_work.staged;
        let place = staged.iter().position(|(staged, _)| staged == meta);
        let place = place.expect("the core installs only what was staged");
        let (SnapshotMeta { last, .. }, store) = staged.swap_remove(place);
        if self.is_main() {
            self.parts.peers.note_store(&store);
            self.parts.peers.note_missed();
        }
        let old = std::mem::replace(&mut self.store, store);
        // First, so that the watches do not hold the last copy of the old store.
        self.watches.publish(&self.store);
        self.parts.snapshots.forget(old);
        self.parts.snapshots.in_force(last);
        self.parts.applied.reached(last);
        self.parts.metrics.installed.inc();
        info!(
            "installed a snapshot up to {last}, revision {}",
            self.store.revision()
        );
    }

    /// Asks for a snapshot, although the core has not.
    pub(super) fn want_snapshot(&mut self) {
        let view = self.parts.raft.view();
        let covered = view.snapshot().map(|meta| meta.last.index);
        self.snapshot_work.asked |= covered.unwrap_or_default() < view.applied();
    }

    /// Starts a snapshot if one is due and none is being written.
    pub(super) fn begin_snapshot(&mut self, now: Time) {
        let applied = self.parts.raft.view().applied();
        let schedule = self.snapshot_work.schedule.as_mut();
        self.snapshot_work.asked |= schedule.is_some_and(|schedule| schedule.is_due(applied, now));
        if !self.snapshot_work.asked || self.snapshot_work.taking {
            return;
        }
        // `None` while a received snapshot is being installed.
        if let Some(meta) = self.parts.raft.snapshot_meta(applied) {
            self.parts.snapshots.take(meta, self.store.clone());
            (
                self.snapshot_work.asked,
                self.snapshot_work.schedule,
                self.snapshot_work.taking,
            ) = (false, None, true);
        }
    }

    /// Handles a report of the snapshot thread.
    pub(super) fn snapshot_report(&mut self, now: Time, report: Report) {
        match report {
            Report::Taken(meta) => {
                let last = meta.last;
                info!("wrote a snapshot up to {last}, {} bytes", meta.bytes);
                self.parts.raft.snapshotted(now, *meta);
                self.parts.snapshots.in_force(last);
                self.parts.metrics.taken.inc();
                self.snapshot_work.taking = false;
            }
            Report::NotTaken(why) => {
                warn!("could not write a snapshot, so the log keeps growing: {why}");
                self.parts.metrics.not_taken.inc();
                self.snapshot_work.taking = false;
            }
            Report::Staged { lane, meta, store } => {
                let known = |(staged, _): &(SnapshotMeta, Store)| *staged == *meta;
                if let Some(store) = store {
                    self.forget_staged(&meta);
                    self.snapshot_work.staged.push(((*meta).clone(), *store));
                }
                if self.snapshot_work.staged.iter().any(known) {
                    self.parts.raft.staged(now, lane, *meta);
                }
            }
            Report::Note(line) => warn!("{line}"),
        }
    }

    /// A transfer to a peer has ended. If this node's own file was damaged, a new snapshot is due.
    pub(super) fn streamed(
        &mut self,
        now: Time,
        to: NodeId,
        lane: Lane,
        outcome: Streamed,
        damaged: bool,
    ) {
        self.snapshot_work.asked |= damaged;
        self.parts.raft.streamed(now, to, lane, outcome);
    }
}
