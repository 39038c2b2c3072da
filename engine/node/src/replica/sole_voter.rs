//! When the only voter of a group may campaign.
//!
//! A sole voter needs no vote, so Raft cannot stop it if its log is wrong about being alone. That
//! happens when `--bootstrap` turns a wiped member into a new cluster, and when a node runs on a disk
//! image from before the others joined. Its former peers must reach it before it acknowledges a write:
//!
//! ```text
//! start --- waits for former peers ---> elects itself, without waiting for its election timeout
//!                     |
//!                     | a peer shows a newer log
//!                     v
//!           outdated: follows and votes, but campaigns by no timer, also after a restart
//!                     |
//!                     | its log reaches that position, or has other voters
//!                     v
//!           an ordinary member
//! ```
//!
//! # What shows a newer log
//!
//! | The peer sends           | It proves                | Why it is no false alarm                       |
//! |--------------------------|--------------------------|------------------------------------------------|
//! | AppendEntries, snapshot  | An entry of its own term | A leader that removes itself has the same term |
//! | RequestVote, pre-vote    | Its last entry           | It can win with this node's vote               |
//! | An introduction          | Its `commitIndex`        | Nothing commits without the sole voter         |
//!
//! A connection or a higher term proves nothing, because a removed member can have both. Nor does a
//! learner's last entry, which a leader sends before its own fsync. One false alarm remains: the leader
//! that removed itself campaigns again with uncommitted entries, and is switched off before it wins.

use super::Replica;
use raftwerk_core::trace::{Role, Timer};
use raftwerk_core::{AppendResult, Body, Index, LogId, Message, Span, Time};

#[derive(Clone, Debug, Default)]
pub(super) struct SoleVoter {
    /// The end of the wait for former peers.
    first_election: Option<Time>,
    /// The newest position that a peer has shown while this replica was the only voter.
    newer_log: Option<LogId>,
    /// The node has yet to persist `newer_log`.
    is_unsaved: bool,
}

impl SoleVoter {
    pub(super) fn deadline(&self) -> Time {
        self.first_election.unwrap_or(Time::NEVER)
    }

    /// No peer could reach a process that was paused.
    pub(super) fn on_resumed(&mut self, pause: Span) {
        self.first_election = self.first_election.map(|due| due + pause);
    }
}

impl<C> Replica<C> {
    /// Call when the replica starts. Former peers need `contact_time` to reach it, and `newer_log` is
    /// the persisted result of [`Self::take_newer_log`].
    pub(crate) fn await_former_peers(
        &mut self,
        now: Time,
        contact_time: Span,
        newer_log: Option<LogId>,
    ) {
        if !self.options.guards_sole_voter {
            return;
        }
        self.sole_voter.newer_log = newer_log;
        if self.is_sole_voter() {
            // With lease reads, a leader that was removing itself may still rely on this node's promise.
            let promise_end = self.raft.view().quiet().unwrap_or(now);
            self.sole_voter.first_election = Some(promise_end.max(now + contact_time));
        }
    }

    fn is_sole_voter(&self) -> bool {
        let view = self.raft.view();
        view.membership().is_some_and(|latest| {
            latest.members.voters == [view.id()] && !latest.members.is_joint()
        })
    }

    /// Whether this replica's log makes it the only voter, although a peer has shown a newer log.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        let newer_log = self.sole_voter.newer_log;
        newer_log.is_some_and(|position| position > self.raft.view().last()) && self.is_sole_voter()
    }

    pub(super) fn may_campaign(&self, now: Time) -> bool {
        let is_waiting = self.sole_voter.first_election.is_some_and(|due| now < due);
        !is_waiting && !self.is_outdated()
    }

    /// Starts the first election once it is due, unless a peer has made contact.
    pub(super) fn campaign_alone_if_due(&mut self, now: Time) {
        if now < self.sole_voter.deadline() {
            return;
        }
        self.sole_voter.first_election = None;
        let view = self.raft.view();
        let is_leaderless = view.role() == Role::Follower && view.leader().is_none();
        if is_leaderless && self.is_sole_voter() && self.may_campaign(now) {
            self.raft.fire(now, Timer::Election);
        }
    }

    /// Call before the core receives `message`.
    pub(super) fn note_newer_log(&mut self, message: &Message) {
        let position = match message.body {
            Body::Append { .. } | Body::SnapshotOffer { .. } => LogId {
                term: message.term,
                index: Index(0),
            },
            Body::PreVote { last, .. } | Body::Vote { last, .. } => last,
            _ => return,
        };
        let view = self.raft.view();
        // The core ignores the messages of a range's group from before a recovery.
        if position > view.last()
            && (message.cluster, message.to) == (view.config().cluster, view.id())
        {
            self.record_newer_log(position);
        }
    }

    /// Handles the `commitIndex` in a peer's introduction.
    pub(crate) fn on_peer_commit(&mut self, index: Index) {
        let last = self.raft.view().last();
        if index > last.index {
            // Terms never decrease along a log.
            self.record_newer_log(LogId { index, ..last });
        }
    }

    fn record_newer_log(&mut self, position: LogId) {
        if self.options.guards_sole_voter
            && Some(position) > self.sole_voter.newer_log
            && self.is_sole_voter()
        {
            self.sole_voter.newer_log = Some(position);
            self.sole_voter.is_unsaved = true;
        }
    }

    /// The position to persist, if it has changed. It has no effect once the log has reached it.
    pub(crate) fn take_newer_log(&mut self) -> Option<LogId> {
        if !self.sole_voter.is_unsaved {
            return None;
        }
        self.sole_voter.is_unsaved = false;
        self.sole_voter.newer_log
    }

    /// Makes an outdated replica's rejection say that it knows of its loss. A leader resends entries
    /// that a follower has acknowledged only after such a report.
    pub(super) fn admit_lost_entries(&self, message: &mut Message) {
        if let Body::AppendReply { result, .. } = &mut message.body
            && let AppendResult::Refused { probe, hint } = *result
            && self.is_outdated()
        {
            *result = AppendResult::Lacking { probe, hint };
        }
    }
}
