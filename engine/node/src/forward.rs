//! Request routing and retries.
//!
//! Each call of a [`Node`](crate::Node) has a `Retry`. The node performs its next `RetryStep` and reports
//! failed attempts. A successful reply ends the request.
//!
//! **Requests for the leader** are tried at the leader that this node knows: at its own replica, or by
//! forwarding. What follows depends on the [`AttemptOutcome`] of the attempt and the [`Effect`] of the request:
//!
//! | the attempt                | may be executed twice | any other write          |
//! |----------------------------|-----------------------|--------------------------|
//! | was permanently rejected   | fail                  | fail                     |
//! | was certainly not executed | try again             | try again                |
//! | may have been executed     | try again             | fail: outcome unknown    |
//!
//! - Once a write may have been executed, a later rejection is never reported as "no effect".
//! - *Try again*: at once when a leader of a later term is known, and after [`RETRY_DELAY`] in any case,
//!   since the same leader may accept the request now: a transfer of leadership was abandoned, or a
//!   connection works again. [`RetryWindow`] says for how long.
//! - A request that a peer has forwarded to this node gets one attempt, at the local replica. Two
//!   nodes that each think the other is the leader would otherwise send it back and forth.
//!
//! **Reads that any replica serves** stay at this node. There are two kinds: a ReadIndex read asks
//! the leader for its commit index, and a quorum read asks a majority and needs no leader.
//!
//! - If the leader is lost during the read or no quorum responds, the read is retried at once. A
//!   node that has only missed a few heartbeats finds the same leader again.
//! - If the core rejects a ReadIndex read because it knows no leader, the read waits for a leader.

mod outcome;
mod pending;
#[cfg(test)]
mod tests;

pub use outcome::AttemptOutcome;
pub use pending::Pending;

use raftwerk_core::{Span, Time};
use raftwerk_wire::ids::NodeId;

/// The timeout of an attempt at the local replica.
pub const REQUEST_TIMEOUT: Span = Span::millis(5_000);

/// The timeout of a forwarded attempt. It is shorter than `REQUEST_TIMEOUT`, so that this node can
/// still respond to its own client in time.
pub const FORWARD_TIMEOUT: Span = Span::millis(4_500);

/// How long a request waits if no leader is known, since an election may be about to finish.
pub const LEADERLESS_TIMEOUT: Span = Span::millis(1_000);

/// A request with [`RetryWindow::Election`] waits this long, as in etcd.
pub const ELECTION_WAIT: Span = Span::millis(7_000);

/// Pause before a request is sent to the same leader again.
pub const RETRY_DELAY: Span = Span::millis(200);

/// How long a forwarded request queues at an overloaded leader before its sender has to resend it.
pub const FORWARDED_QUEUE_WAIT: Span = Span::millis(1_000);

/// The pause while a replica or peer catches up.
const CATCH_UP_DELAY: Span = Span::millis(20);

// `RetryStep::Wait { term, .. }` ends early once a leader is known whose term is higher than
// `term`. The next two constants are special values of that field.

/// No leader has a higher term, so the wait never ends early.
const IGNORE_NEW_LEADERS: u64 = u64::MAX;

/// Every leader has a higher term, so the wait ends as soon as any leader is known.
const UNTIL_ANY_LEADER: u64 = 0;

/// How long to wait for an in-flight response from a deposed leader.
pub const DEPOSED_LEADER_GRACE: Span = Span::millis(100);

/// The leader of a group as far as this node knows. A term has at most one leader (paper 5.2), so a
/// leader in a later term deposes any earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The term, or 0 before the core has reported one.
    pub term: u64,
    /// The leader's node ID, if known.
    pub leader: Option<NodeId>,
}

impl Leadership {
    /// Whether a leader is known in a term after `term`.
    #[must_use]
    pub fn is_after(self, term: u64) -> bool {
        self.leader.is_some() && self.term > term
    }
}

/// The side effect of a request, which determines whether it can be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Safe to repeat: a read or a lease renewal.
    None,
    /// A write with a session and sequence number, which the store deduplicates.
    Idempotent,
    /// It must not be executed twice.
    Once,
}

/// How long a request is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryWindow {
    /// For [`FORWARD_TIMEOUT`], or for [`LEADERLESS_TIMEOUT`] if no leader was known until then.
    Short,
    /// For [`ELECTION_WAIT`], unless an attempt may have been executed. This is for etcd clients,
    /// which never retry a write, and expect the server to wait through an election.
    Election,
    /// Like `Election` while a leader is known, and like `Short` otherwise.
    WithLeader,
}

/// Who may execute a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Executor {
    /// The leader, wherever it is.
    Leader,
    /// The local replica, if it leads. For requests that a peer has forwarded.
    LocalLeader,
    /// The local replica, in any role.
    Local,
    /// Any remote replica, because this node has none. Retried like a leader.
    Any,
    /// The local replica, exactly as in the Raft paper: one attempt, with no timeout, no check that
    /// the node is admitted, and no safety check of a membership change. Rejections go to the
    /// caller, which has to find the leader itself.
    Direct,
}

/// How a request is routed and retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Who may execute it.
    pub executor: Executor,
    /// Whether it can be repeated.
    pub effect: Effect,
    /// How long to retry.
    pub retry_window: RetryWindow,
}

/// What the node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RetryStep<E> {
    /// Try the replica on this node.
    Local {
        /// Without a reply by then, the outcome is unknown.
        until: Time,
    },
    /// Forward the request. Once a leader of a later term is known, wait only for
    /// [`DEPOSED_LEADER_GRACE`], and then treat the outcome as unknown. The old leader may be
    /// frozen or disconnected, and would keep the client waiting for nothing.
    Forward {
        /// The leader.
        node: NodeId,
        /// Its term.
        term: u64,
        /// Without a reply by then, the outcome is unknown.
        until: Time,
    },
    /// Wait, then call [`Retry::next`].
    Wait {
        /// The end of the wait.
        until: Time,
        /// Stop waiting once a leader of a later term is known.
        term: u64,
    },
    /// Give up.
    GiveUp(RequestError<E>),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError<E> {
    /// The error of one of the attempts.
    Failed(E),
    /// No leader is known. The request had no effect.
    NoLeader,
    /// A peer has forwarded the request to this node, which does not lead. The request had no
    /// effect. Includes the leader, if known.
    NotLeader(Option<NodeId>),
}

/// The retry state of one request. `E` is the driver's opaque error.
#[derive(Clone, Debug)]
pub(crate) struct Retry<E> {
    policy: Policy,
    /// This node, unless it has no replica of the group.
    local_id: Option<NodeId>,
    arrived: Time,
    /// Attempt timeouts count from this time.
    timeout_start: Time,
    /// Whether the last attempt was forwarded.
    was_forwarded: bool,
    /// The latest term with a known leader, or 0 if there was none.
    last_leader_term: u64,
    /// Whether any leader was known since the request arrived.
    had_leader: bool,
    /// The error to report if no further attempt is made.
    final_error: Option<RequestError<E>>,
    /// Whether an earlier attempt had an unknown outcome.
    may_be_executed: bool,
}

impl<E> Retry<E> {
    /// `local_id` is this node's ID, if it has a replica of the group.
    #[must_use]
    pub fn new(now: Time, local_id: Option<NodeId>, policy: Policy) -> Retry<E> {
        Retry {
            policy,
            local_id,
            arrived: now,
            timeout_start: now,
            was_forwarded: false,
            last_leader_term: 0,
            had_leader: false,
            final_error: None,
            may_be_executed: false,
        }
    }

    /// The first step, or the step after a wait.
    pub fn next(&mut self, now: Time, leadership: Leadership) -> RetryStep<E> {
        let is_retry = self.final_error.is_some();
        if is_retry && now >= self.retry_deadline(leadership) {
            return self.give_up();
        }
        // A request that may wait through an election gets a full timeout for each attempt, until
        // one of them may have been executed.
        if self.policy.retry_window != RetryWindow::Short && !self.may_be_executed {
            self.timeout_start = now;
        }
        self.record_leader(leadership);
        let is_remote = leadership.leader.is_some() && leadership.leader != self.local_id;
        // Forward at once if another node is known to lead. Trying the local replica first would
        // only return the same leader as a hint, one loop iteration later.
        if self.local_id.is_none() || (is_remote && self.policy.executor == Executor::Leader) {
            return self.forward_to_leader(now, leadership);
        }
        self.was_forwarded = false;
        let timeout = match self.policy.executor {
            Executor::Direct => return RetryStep::Local { until: Time::NEVER },
            Executor::Local => FORWARD_TIMEOUT,
            Executor::Leader | Executor::LocalLeader | Executor::Any => REQUEST_TIMEOUT,
        };
        let until = self.timeout_start + timeout;
        RetryStep::Local { until }
    }

    /// The step after an attempt that was only queued. Queue time does not count against the timeouts.
    pub fn after_queuing(
        &mut self,
        now: Time,
        leadership: Leadership,
        queued_for: Span,
    ) -> RetryStep<E> {
        self.arrived = self.arrived + queued_for;
        self.timeout_start = self.timeout_start + queued_for;
        self.next(now, leadership)
    }

    /// The step after a failed attempt: retry now, wait and retry, or give up. `leadership` is the
    /// group's leader as far as this node knows.
    pub fn after_failure(
        &mut self,
        now: Time,
        leadership: Leadership,
        outcome: AttemptOutcome,
        error: E,
    ) -> RetryStep<E> {
        let Policy {
            executor,
            effect,
            retry_window,
        } = self.policy;
        let error = RequestError::Failed(error);
        // The first matching rule applies. Only a request that is safe to repeat is retried after
        // an unknown outcome.
        match outcome {
            _ if executor == Executor::Direct => RetryStep::GiveUp(error),
            // The replica may be ready soon. Wait for that if the request has a long retry window.
            AttemptOutcome::Unready
                if retry_window != RetryWindow::Short && !self.may_be_executed =>
            {
                self.record_error(error);
                self.wait(now, leadership, CATCH_UP_DELAY, IGNORE_NEW_LEADERS)
            }
            // A request without side effects reports its latest error.
            AttemptOutcome::Unready | AttemptOutcome::Rejected if effect == Effect::None => {
                RetryStep::GiveUp(error)
            }
            // A write reports the error of an earlier attempt if that one may have been executed.
            AttemptOutcome::Unready | AttemptOutcome::Rejected => {
                self.record_error(error);
                self.give_up()
            }
            _ if executor == Executor::Local => self.retry_read(now, leadership, outcome, error),
            // Follow the local replica's leader hint at once. After a remote node's hint, pause
            // first, so that nodes with outdated hints cannot cause a busy loop.
            AttemptOutcome::NotLeader(hint)
                if !self.was_forwarded && now < self.retry_deadline(hint) =>
            {
                self.forward_to_leader(now, hint)
            }
            AttemptOutcome::NotLeader(_) => {
                self.retry_later(now, leadership, RequestError::NoLeader)
            }
            AttemptOutcome::NotExecuted => {
                // A leader existed, even if it is gone now. `retry_deadline` then allows more time
                // than for a group that had no leader at all.
                self.had_leader = true;
                self.retry_later(now, leadership, error)
            }
            AttemptOutcome::Unknown if effect == Effect::Once => RetryStep::GiveUp(error),
            AttemptOutcome::Unknown => {
                self.record_error(error);
                self.had_leader = true;
                self.may_be_executed = true;
                self.pause(now, leadership)
            }
        }
    }

    /// Forwards to the known leader, or waits if there is no remote one.
    fn forward_to_leader(&mut self, now: Time, leadership: Leadership) -> RetryStep<E> {
        let remote_leader = leadership
            .leader
            .filter(|leader| Some(*leader) != self.local_id);
        match remote_leader {
            // A peer has forwarded this request already, and a request is not forwarded twice.
            _ if self.policy.executor == Executor::LocalLeader => {
                RetryStep::GiveUp(RequestError::NotLeader(remote_leader))
            }
            None => self.retry_later(now, leadership, RequestError::NoLeader),
            Some(node) => {
                self.record_leader(leadership);
                self.was_forwarded = true;
                let term = self.last_leader_term;
                let until = self.timeout_start + FORWARD_TIMEOUT;
                RetryStep::Forward { node, term, until }
            }
        }
    }

    /// Schedules a retry after an attempt that had no effect.
    fn retry_later(
        &mut self,
        now: Time,
        leadership: Leadership,
        err: RequestError<E>,
    ) -> RetryStep<E> {
        self.record_error(err);
        self.pause(now, leadership)
    }

    /// Waits before the next attempt. A request that a peer has forwarded fails instead, because
    /// retrying is up to that peer.
    fn pause(&mut self, now: Time, leadership: Leadership) -> RetryStep<E> {
        match self.policy.executor {
            Executor::LocalLeader => self.give_up(),
            _ => self.wait(now, leadership, RETRY_DELAY, self.last_leader_term),
        }
    }

    /// The step after a read has failed at the local replica, which may be a follower.
    fn retry_read(
        &mut self,
        now: Time,
        leadership: Leadership,
        outcome: AttemptOutcome,
        err: RequestError<E>,
    ) -> RetryStep<E> {
        // The attempt has timed out, so give up. An earlier rejection is the more informative
        // error.
        if outcome == AttemptOutcome::Unknown {
            return RetryStep::GiveUp(self.final_error.take().unwrap_or(err));
        }
        self.record_error(err);
        if outcome == AttemptOutcome::NotExecuted {
            // For example, the leader changed during the read. Retry at once.
            self.had_leader = true;
            self.next(now, leadership)
        } else if leadership.leader.is_some() {
            // The node may know the leader of a range before its replica does. Give the replica a
            // moment to learn it too.
            self.wait(now, leadership, CATCH_UP_DELAY, leadership.term)
        } else {
            self.wait(now, leadership, ELECTION_WAIT, UNTIL_ANY_LEADER)
        }
    }

    /// Waits for `pause`, or until the leader of a term after `term` is known. Gives up if the
    /// retry window has closed.
    fn wait(&mut self, now: Time, leadership: Leadership, pause: Span, term: u64) -> RetryStep<E> {
        let retry_deadline = self.retry_deadline(leadership);
        if now >= retry_deadline {
            return self.give_up();
        }
        let until = retry_deadline.min(now + pause);
        RetryStep::Wait { until, term }
    }

    /// The time after which no retry starts.
    fn retry_deadline(&self, leadership: Leadership) -> Time {
        let has_leader = leadership.leader.is_some();
        match self.policy.retry_window {
            _ if self.may_be_executed => self.timeout_start + FORWARD_TIMEOUT,
            RetryWindow::Election => self.arrived + ELECTION_WAIT,
            RetryWindow::WithLeader if has_leader => self.arrived + ELECTION_WAIT,
            _ if has_leader || self.had_leader => self.arrived + FORWARD_TIMEOUT,
            _ => self.arrived + LEADERLESS_TIMEOUT,
        }
    }

    fn record_leader(&mut self, leadership: Leadership) {
        if leadership.leader.is_some() {
            self.last_leader_term = self.last_leader_term.max(leadership.term);
            self.had_leader = true;
        }
    }

    /// Records the error to report on giving up. If an earlier attempt may have been executed, its
    /// error stays: a later rejection would wrongly tell the client that nothing was done.
    fn record_error(&mut self, err: RequestError<E>) {
        if !self.may_be_executed {
            self.final_error = Some(err);
        }
    }

    fn give_up(&mut self) -> RetryStep<E> {
        RetryStep::GiveUp(self.final_error.take().unwrap_or(RequestError::NoLeader))
    }
}
