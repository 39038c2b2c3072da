//! The follower's side of InstallSnapshot (paper 7 and Figure 13; thesis 5).
//!
//! - A snapshot at or below `commitIndex` is ignored.
//! - If the log contains the snapshot's last entry, the log is kept (Figure 13, rule 6).
//! - Otherwise the snapshot atomically replaces the whole log (rule 7).
//!
//! A snapshot is acknowledged and loaded only once it is durable, and is never installed while the
//! state machine is applying entries.

use crate::io::{Fence, Output};
use crate::log::Log;
use crate::message::Body;
use crate::raft::Raft;
use crate::snapshot::StagedSnapshot;
use crate::state::State;
use crate::time::Time;
use crate::trace::{
    Cause, CommitReason, FollowerReason, Held, IgnoreReason, InstallReason, Kind, SnapshotUseless,
};
use crate::types::{Index, Lane, Match, NodeId, Round, SnapshotMeta};

/// Whether a received snapshot is needed.
enum SnapshotNeed {
    /// The node already has everything that the snapshot covers.
    Useless(SnapshotUseless),
    /// The log ends before the snapshot, or conflicts with it.
    Needed(InstallReason),
}

impl Raft {
    /// Handles the announcement of a snapshot, which also counts as a heartbeat. The host receives
    /// the data separately.
    pub(crate) fn on_snapshot_offer(
        &mut self,
        from: NodeId,
        lane: Lane,
        round: Round,
        meta: &SnapshotMeta,
    ) {
        if self.is_second_leader(from) {
            return self.fence(Fence::TwoLeaders);
        }
        if !meta.is_valid() || meta.last.term > self.hard_state.term {
            return self.ignore(from, IgnoreReason::Malformed);
        }
        self.follow(from);

        // Record the replication session (`lane`) and heartbeat round. If either is new,
        // `note_contact` schedules an AppendEntries result. Undo that, because the `SnapshotReply`
        // echoes both.
        let reply_was_due = self.ack.reply_due;
        self.note_contact(lane, round);
        self.ack.reply_due = reply_was_due;
        self.ack.offer_reply_due = true;
        if let SnapshotNeed::Useless(reason) = self.assess_snapshot(meta)
            && !self.is_installing()
        {
            self.ignore_snapshot(meta, reason);
            // The leader has every entry that this node knows to be committed (paper 5.4), so the
            // logs match up to the commit index.
            self.record_match(self.commit_index);
        }
    }

    /// Reports that a complete [snapshot](crate#snapshots) has arrived, with the `lane` and `meta`
    /// from the leader's `Stream` output. Keep it apart from the current snapshot until a `Write`
    /// installs it or a `Discard` releases it.
    ///
    /// A duplicate of the snapshot that is being installed gets no `Discard`. If you store each
    /// arrival separately, delete the remaining copies with that `meta` at [`Output::Install`].
    pub fn staged(&mut self, now: Time, lane: Lane, meta: SnapshotMeta) {
        self.begin_input(now, Cause::Snapshot(meta.last));
        if self.fenced.is_some() {
            return;
        }
        if !meta.is_valid() || meta.last.term > lane.term {
            let from = self.leader.unwrap_or_default();
            self.snapshots.discarded.push(meta);
            return self.ignore(from, IgnoreReason::Malformed);
        }
        // Ignore a duplicate of the snapshot that is being installed, and do not tell the host to
        // discard it. The host identifies received snapshots by `meta`, so it could delete the copy
        // that the pending write needs.
        if self.is_installing() && self.snapshots.latest.as_ref() == Some(&meta) {
            return;
        }
        // For the same reason, cancel any queued `Discard` of an earlier copy of this snapshot.
        self.snapshots.discarded.retain(|queued| *queued != meta);
        // Only the latest arrival is kept, so discard a different snapshot that is still waiting.
        let old = self.snapshots.staged.replace(StagedSnapshot { lane, meta });
        let new = self.snapshots.staged.as_ref().map(|staged| &staged.meta);
        if let Some(old) = old.filter(|old| Some(&old.meta) != new) {
            self.snapshots.discarded.push(old.meta);
        }
    }

    /// Installs or discards the received (staged) snapshot, if that can be decided yet. It runs
    /// before the other outputs are built.
    pub(crate) fn decide_staged(&mut self) {
        let Some(staged) = &self.snapshots.staged else {
            return;
        };
        // The snapshot travels apart from messages, so it can arrive before this node has seen its
        // sender's term. Installing it then could make the log end in a term above `currentTerm`,
        // so wait. Also wait for any install in progress.
        if staged.lane.term > self.hard_state.term || self.is_installing() {
            return;
        }
        let verdict = match &self.state {
            State::Leader(_) => SnapshotNeed::Useless(SnapshotUseless::Leading),
            _ => self.assess_snapshot(&staged.meta),
        };
        // Wait until the state machine has applied the entries that it was given.
        let busy = self.last_applied < self.last_delivered;
        if matches!(verdict, SnapshotNeed::Needed(_)) && busy {
            return;
        }
        let Some(StagedSnapshot { meta, .. }) = self.snapshots.staged.take() else {
            return;
        };
        match verdict {
            SnapshotNeed::Useless(reason) => {
                self.ignore_snapshot(&meta, reason);
                self.snapshots.discarded.push(meta);
            }
            SnapshotNeed::Needed(reason) => self.install(meta, reason),
        }
    }

    /// Decides whether a snapshot must replace the log (Figure 13, rules 6 and 7).
    fn assess_snapshot(&self, meta: &SnapshotMeta) -> SnapshotNeed {
        let last = meta.last;
        let commit = self.commit_index;
        if last.index <= commit {
            return SnapshotNeed::Useless(SnapshotUseless::Committed { commit });
        }
        match self.log.term_at(last.index) {
            Some(term) if term == last.term => SnapshotNeed::Useless(SnapshotUseless::InLog),
            Some(mine) => SnapshotNeed::Needed(InstallReason::Conflict { mine }),
            None => {
                let end = self.log.last();
                SnapshotNeed::Needed(InstallReason::Ahead { end })
            }
        }
    }

    /// Skips a snapshot. If the log contains its last entry, that entry is now known to be
    /// committed.
    fn ignore_snapshot(&mut self, meta: &SnapshotMeta, reason: SnapshotUseless) {
        let last = meta.last;
        self.trace(|_| Kind::SnapshotIgnored { last, why: reason });
        if reason == SnapshotUseless::InLog {
            self.commit_by_snapshot(meta);
        }
    }

    /// Advances `commitIndex` to the snapshot's end, because a snapshot contains only committed
    /// entries.
    fn commit_by_snapshot(&mut self, meta: &SnapshotMeta) {
        let from = self.commit_index;
        let to = meta.last.index;
        self.commit_index = to;
        self.leader_commit = self.leader_commit.max(to);
        let reason = CommitReason::Snapshot(meta.last);
        self.trace(|_| Kind::Committed { from, to, reason });
    }

    /// Replaces the log by the snapshot in memory; the next write does so on disk.
    fn install(&mut self, meta: SnapshotMeta, reason: InstallReason) {
        let last = meta.last;
        let old_commit_index = self.commit_index;
        let term = self.hard_state.term;
        assert!(
            last.index > old_commit_index && last.term <= term,
            "an installed snapshot must end after the commit index, and not in a future term"
        );
        if !matches!(self.state, State::Follower) {
            // This node is campaigning. Its votes were granted for the log that is being replaced.
            self.become_follower(term, None, FollowerReason::InstallsSnapshot);
        }
        let removed_count = self.log.last().index.0 - self.log.base().index.0;
        let old_membership = self.membership().map(|membership| membership.id);
        self.trace(|_| Kind::InstallingSnapshot {
            last,
            reason,
            removed: removed_count,
        });
        self.log = Log::after(&meta);
        self.snapshots.evicted.clear();
        self.durability.install(meta.clone(), old_commit_index);
        // A snapshot holds only committed entries, and the leader of this term has all of them
        // (paper 5.4). So the log now matches that leader's up to the end of the snapshot.
        self.leader_match = Match {
            leader_term: term,
            index: last.index,
        };
        self.commit_by_snapshot(&meta);
        self.snapshots.replace(meta, &self.config.limits);
        if self.membership().map(|membership| membership.id) != old_membership {
            let rolled_back = false;
            self.note_membership(rolled_back);
        }

        // Trace that the acknowledgement now waits for the install to become durable.
        if let Some(to) = self.leader {
            let received = last.index;
            let durable = self.durability.index;
            let what = Held::Acknowledgement {
                to,
                received,
                durable,
            };
            self.trace(|_| Kind::HeldForDisk { what });
        }
    }

    /// Whether a received snapshot has replaced the log in memory, but is not durable yet. Only
    /// then does the in-memory log start beyond the last durable index.
    pub(crate) fn is_installing(&self) -> bool {
        self.durability.index < self.log.base().index
    }

    /// Schedules a reply to the leader if a completed write has made the snapshot durable.
    pub(crate) fn reply_if_installed(&mut self, previous_durable: Index) {
        // An install empties the log, whose base is then the snapshot's last entry.
        let base = self.log.base().index;
        let durable = self.durability.index;
        let just_became_durable = previous_durable < base && durable >= base;
        if !just_became_durable {
            return;
        }
        self.ack.offer_reply_due = true;

        // Trace that the acknowledgement no longer waits for the disk.
        if let Some(to) = self.leader {
            let received = self.leader_match.index;
            let what = Held::Acknowledgement {
                to,
                received,
                durable,
            };
            self.trace(|_| Kind::Released { what });
        }
    }

    /// Replies to a snapshot offer with the last durable index that matches the leader's log.
    pub(crate) fn reply_to_offer(&mut self, leader: NodeId, durable: Index) {
        self.ack.acknowledged = self.ack.acknowledged.max(durable);
        let lane = self.ack.lane;
        let round = self.ack.round;
        self.send(
            leader,
            Body::SnapshotReply {
                lane,
                round,
                matched: durable,
            },
        );
    }

    /// Tells the host to load an installed snapshot once it is durable (Figure 13, rule 8).
    pub(crate) fn drain_install(&mut self) {
        // Skip this if the state machine already has these entries, or the write is still pending.
        if self.last_delivered >= self.snapshots.last().index || self.is_installing() {
            return;
        }
        let Some(meta) = self.snapshots.latest.clone() else {
            return;
        };
        let last = meta.last;
        self.last_delivered = last.index;
        self.trace(|_| Kind::SnapshotInstalled { last });
        let meta = meta.into();
        self.outputs.push(|| Output::Install { meta });
    }

    /// Whether more entries may be handed to the state machine.
    pub(crate) fn may_apply(&self) -> bool {
        // An installed snapshot must be loaded before the entries that follow it.
        let awaits_load = self.last_delivered < self.snapshots.last().index;
        // A received (staged) snapshot can be installed only while the state machine is idle, so
        // let the state machine finish the entries that it already has.
        let awaits_install =
            self.snapshots.staged.is_some() && self.last_applied < self.last_delivered;
        !awaits_load && !awaits_install
    }
}
