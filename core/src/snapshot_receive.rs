//! Receiving a snapshot: deciding whether it is needed, and replacing the log by it.
//!
//! Paper 7 and figure 13; thesis 5. Guarantees: a snapshot at or below the commit index changes
//! nothing (trap S2); one whose last entry is in the log keeps the tail (S2); any other replaces
//! the whole log (S1), in one step with the write that says so (S3). Nothing is acknowledged, or
//! loaded into the state machine, before the disk has it; and nothing is installed while the state
//! machine is busy (S9).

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
enum Verdict {
    /// It is not.
    Useless(SnapshotUseless),
    /// It is: the log ends before it, or contradicts it.
    Needed(InstallReason),
}

impl Raft {
    // -------------------------------------------------------------- the inputs

    /// The leader offers a snapshot, because it no longer has the entries that are missing here. An
    /// offer counts as a heartbeat (trap E8). The bytes are sent separately.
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
        if !meta.is_sound() || meta.last.term > self.hard_state.term {
            return self.ignore(from, IgnoreReason::Malformed);
        }
        self.follow(from);
        // The reply to the offer echoes the round, so no other reply is due for it.
        let owed = self.ack.reply_due;
        self.note_contact(lane, round);
        self.ack.reply_due = owed;
        self.ack.offer_reply_due = true;
        if let Verdict::Useless(why) = self.judge(meta)
            && !self.is_installing()
        {
            self.ignore_snapshot(meta, why);
            // Entries committed here are in the log of every leader of this term (paper 5.4).
            self.prove(self.commit);
        }
    }

    /// A snapshot that was streamed here is complete, verified, and on disk beside the log. `lane`
    /// came with the bytes. This ends in `Install` or `Discard`, perhaps not at once.
    pub fn staged(&mut self, now: Time, lane: Lane, meta: SnapshotMeta) {
        self.enter(now, Cause::Snapshot(meta.last));
        if self.fenced.is_some() {
            return;
        }
        if !meta.is_sound() || meta.last.term > lane.term {
            let from = self.leader.unwrap_or_default();
            self.snapshots.discarded.push(meta);
            return self.ignore(from, IgnoreReason::Malformed);
        }
        // A late report of the host: this snapshot is already being installed.
        if self.is_installing() && self.snapshots.latest.as_ref() == Some(&meta) {
            return;
        }
        let old = self.snapshots.staged.replace(StagedSnapshot { lane, meta });
        let new = self.snapshots.staged.as_ref().map(|staged| &staged.meta);
        if let Some(old) = old.filter(|old| Some(&old.meta) != new) {
            self.snapshots.discarded.push(old.meta);
        }
    }

    // ------------------------------------------------------------ the decision

    /// Installs or discards a staged snapshot, if that can be decided yet. Called early in a drain.
    pub(crate) fn decide_staged(&mut self) {
        let Some(staged) = &self.snapshots.staged else {
            return;
        };
        // This node must have reached the leader's term, or the last entry of the snapshot could be
        // newer than the term. And only one snapshot is installed at a time.
        if staged.lane.term > self.hard_state.term || self.is_installing() {
            return;
        }
        let verdict = match &self.state {
            State::Leader(_) => Verdict::Useless(SnapshotUseless::Leading),
            _ => self.judge(&staged.meta),
        };
        // The state machine first finishes what it was given (trap S9).
        let busy = self.applied < self.applying;
        if matches!(verdict, Verdict::Needed(_)) && busy {
            return;
        }
        let Some(StagedSnapshot { meta, .. }) = self.snapshots.staged.take() else {
            return;
        };
        match verdict {
            Verdict::Useless(why) => {
                self.ignore_snapshot(&meta, why);
                self.snapshots.discarded.push(meta);
            }
            Verdict::Needed(reason) => self.install(meta, reason),
        }
    }

    fn judge(&self, meta: &SnapshotMeta) -> Verdict {
        let (last, commit) = (meta.last, self.commit);
        if last.index <= commit {
            return Verdict::Useless(SnapshotUseless::Committed { commit });
        }
        match self.log.term_at(last.index) {
            Some(term) if term == last.term => Verdict::Useless(SnapshotUseless::InLog),
            Some(mine) => Verdict::Needed(InstallReason::Conflict { mine }),
            None => {
                let end = self.log.last();
                Verdict::Needed(InstallReason::Ahead { end })
            }
        }
    }

    /// A snapshot that is not needed still proves that its last entry is committed. If that entry
    /// is in the log, so is everything before it.
    fn ignore_snapshot(&mut self, meta: &SnapshotMeta, why: SnapshotUseless) {
        let last = meta.last;
        self.trace(|_| Kind::SnapshotIgnored { last, why });
        if why == SnapshotUseless::InLog {
            self.commit_by_snapshot(meta);
        }
    }

    fn commit_by_snapshot(&mut self, meta: &SnapshotMeta) {
        let (from, to) = (self.commit, meta.last.index);
        self.commit = to;
        self.leader_commit = self.leader_commit.max(to);
        let reason = CommitReason::Snapshot(meta.last);
        self.trace(|_| Kind::Committed { from, to, reason });
    }

    /// Replaces the log by the snapshot in memory; the next write does so on disk.
    fn install(&mut self, meta: SnapshotMeta, reason: InstallReason) {
        let (last, committed, term) = (meta.last, self.commit, self.hard_state.term);
        assert!(
            last.index > committed && last.term <= term,
            "an installed snapshot is ahead of what is committed, and not of the term"
        );
        if !matches!(self.state, State::Follower) {
            // Its log is about to be replaced, so votes for the old one do not count.
            self.become_follower(term, None, FollowerReason::InstallsSnapshot);
        }
        let removed = self.log.last().index.0 - self.log.base().index.0;
        let before = self.membership().map(|membership| membership.id);
        self.trace(|_| Kind::InstallingSnapshot {
            last,
            reason,
            removed,
        });
        self.log = Log::after(&meta);
        self.snapshots.evicted.clear();
        self.durability.install(meta.clone(), committed);
        // The leader of this term has everything that was committed before it (paper 5.4).
        self.proven = Match {
            leader_term: term,
            index: last.index,
        };
        self.commit_by_snapshot(&meta);
        self.snapshots.replace(meta, &self.config.limits);
        if self.membership().map(|membership| membership.id) != before {
            self.note_membership(false);
        }
        if let Some(to) = self.leader {
            let (received, durable) = (last.index, self.durability.index);
            let what = Held::Acknowledgement {
                to,
                received,
                durable,
            };
            self.trace(|_| Kind::HeldForDisk { what });
        }
    }

    // ---------------------------------------------------------- after the disk

    /// Whether the disk must still replace the log by a snapshot.
    pub(crate) fn is_installing(&self) -> bool {
        self.durability.index < self.log.base().index
    }

    /// The disk has reported; `before` is how far it was. If that completed the install of a
    /// snapshot, the leader gets a reply.
    pub(crate) fn answer_if_installed(&mut self, before: Index) {
        let (base, durable) = (self.log.base().index, self.durability.index);
        if before >= base || durable < base {
            return;
        }
        self.ack.offer_reply_due = true;
        if let Some(to) = self.leader {
            let received = self.proven.index;
            let what = Held::Acknowledgement {
                to,
                received,
                durable,
            };
            self.trace(|_| Kind::Released { what });
        }
    }

    /// Answers an offer with the position up to which the log on disk agrees with the leader's.
    pub(crate) fn answer_offer(&mut self, leader: NodeId, durable: Index) {
        self.ack.acknowledged = self.ack.acknowledged.max(durable);
        let (lane, round) = (self.ack.lane, self.ack.round);
        self.send(
            leader,
            Body::SnapshotReply {
                lane,
                round,
                matched: durable,
            },
        );
    }

    /// Asks the host to load a snapshot that is in force on disk.
    pub(crate) fn drain_install(&mut self) {
        if self.applying >= self.snapshots.last().index || self.is_installing() {
            return;
        }
        let Some(meta) = self.snapshots.latest.clone() else {
            return;
        };
        let last = meta.last;
        self.applying = last.index;
        self.trace(|_| Kind::SnapshotInstalled { last });
        let meta = meta.into();
        self.outputs.push(|| Output::Install { meta });
    }

    /// Whether entries may be handed out: not while a snapshot is about to replace them, nor while
    /// one waits for the state machine to finish.
    pub(crate) fn may_apply(&self) -> bool {
        let overtaken = self.applying < self.snapshots.last().index;
        let waited_for = self.snapshots.staged.is_some() && self.applied < self.applying;
        !overtaken && !waited_for
    }
}
