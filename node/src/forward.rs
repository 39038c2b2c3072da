//! Where a request is tried, and when it is tried again (traps C3, C6).
//!
//! Each call of a [`Node`](crate::Node) has a `Retry`. The node performs its next `Step` and reports
//! failed attempts. A successful reply ends the request.
//!
//! **Requests for the leader** are tried at the leader that this node knows: at its own replica, or by
//! forwarding. What follows depends on the [`Outcome`] of the attempt and the [`Effect`] of the request:
//!
//! | the attempt                | may be executed twice | any other write          |
//! |----------------------------|-----------------------|--------------------------|
//! | was refused for good       | end                   | end                      |
//! | was certainly not executed | try again             | try again                |
//! | may have been executed     | try again             | end: the outcome is open |
//!
//! - Once a write may have been executed, no later refusal turns that into "nothing was done".
//! - *Try again*: at once when a leader of a later term is known, and after [`RETRY_DELAY`] in any case,
//!   since the same leader may accept the request now: a transfer of leadership was abandoned, or a
//!   connection works again. [`RetryWindow`] says for how long.
//! - A request that was forwarded is tried once, at this node, so that two nodes that take each other
//!   for the leader cannot send it in circles.
//!
//! **Reads that any replica serves** stay local. The core abandons one if it loses the leader or no
//! quorum responds. It is retried immediately: a quorum read needs no leader, and a node that missed a
//! few heartbeats finds the same leader again. If the core knows no leader, the read waits for one.

mod outcome;
mod pending;
#[cfg(test)]
mod tests;

pub use outcome::Outcome;
pub use pending::Pending;

use raftwerk_core::{Span, Time};

/// An attempt at this node's own replica ends within this time.
pub const REQUEST: Span = Span::millis(5_000);

/// The timeout of a forwarded attempt. It is shorter, so that this node still responds in time.
pub const FORWARD: Span = Span::millis(4_500);

/// A request waits this long if no leader is known when it arrives: one may be about to be elected, or
/// to be heard again.
pub const LEADERLESS: Span = Span::millis(1_000);

/// A request with [`RetryWindow::Election`] waits this long, as in etcd.
pub const ELECTION: Span = Span::millis(7_000);

/// Pause before a request is sent to the same leader again.
pub const RETRY_DELAY: Span = Span::millis(200);

/// How long a forwarded request queues at an overloaded leader before its sender has to resend it.
pub const FORWARDED_QUEUE_WAIT: Span = Span::millis(1_000);
/// Pause while a node catches up with what this one already knows.
const MOMENT: Span = Span::millis(20);

/// How long to wait for an in-flight response from a deposed leader.
pub const GRACE: Span = Span::millis(100);

/// A belief about the leader. Beliefs are ordered by their terms; a term has at most one leader
/// (paper 5.2), so a later term with a leader means that the earlier leader has lost its place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Term of the belief; 0 before the core has reported any.
    pub term: u64,
    /// The node that leads; `None`: unknown.
    pub leader: Option<u64>,
}

impl Leadership {
    /// Whether it names the leader of a later term than this one.
    #[must_use]
    pub fn is_after(self, term: u64) -> bool {
        self.leader.is_some() && self.term > term
    }
}

/// What executing a request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing that its client has to know of: a read, or the renewal of a lease.
    None,
    /// The same however often it is executed: a write with a session and a sequence number.
    Idempotent,
    /// It must not be executed twice.
    Once,
}

/// For how long attempts are begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryWindow {
    /// For [`FORWARD`], or for [`LEADERLESS`] if no leader was known until then.
    Short,
    /// For [`ELECTION`], as long as nothing was executed: the clients of etcd never repeat a write,
    /// and expect the server to wait.
    Election,
    /// The same while a leader is known, and short otherwise.
    WithLeader,
}

/// Who may execute a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Executor {
    /// The leader, wherever it is.
    Leader,
    /// The replica on this node if it leads, since another node has forwarded the request.
    LeaderHere,
    /// The replica on this node, whether it leads or not.
    Here,
    /// Any replica on another node, since this one has none. It is tried like a leader.
    Any,
    /// The replica on this node, as in the Raft paper: one attempt without a timeout, admission or
    /// membership safety checks. The caller gets rejections, too, and finds the leader itself.
    Direct,
}

/// What the rule has to know about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Who may execute it.
    pub executor: Executor,
    /// What that does.
    pub effect: Effect,
    /// How long its client waits.
    pub retry_window: RetryWindow,
}

/// What the node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step<E> {
    /// Try the replica on this node.
    Here {
        /// Without a reply by then, the outcome is unknown.
        until: Time,
    },
    /// Forward the request. The outcome is also unknown [`GRACE`] after a leader of a later term is
    /// known: a frozen or disconnected leader would keep the client waiting for nothing.
    At {
        /// The leader.
        node: u64,
        /// Its term.
        term: u64,
        /// Without a reply by then, the outcome is unknown.
        until: Time,
    },
    /// Wait, and then ask for the next step.
    Wait {
        /// The end of the wait.
        until: Time,
        /// It ends earlier when a leader of a later term than this is known.
        term: u64,
    },
    /// Give up.
    End(End<E>),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End<E> {
    /// The error of one of the attempts.
    Failed(E),
    /// Nothing was done: there is no leader.
    NoLeader,
    /// Nothing was done: the request was forwarded, and this node does not lead. It may know who does.
    NotLeader(Option<u64>),
}

/// The attempts of one request. `E` is the driver's description of a failure, which is only kept.
#[derive(Clone, Debug)]
pub(crate) struct Retry<E> {
    policy: Policy,
    /// This node, unless it has no replica of the group.
    own: Option<u64>,
    arrived: Time,
    /// The time limit of attempts counts from here.
    counted_from: Time,
    /// Whether the last attempt was forwarded.
    is_elsewhere: bool,
    /// The term of the newest leader that was tried, and whether there was one to try.
    term: u64,
    had_leader: bool,
    /// What the client is told if no further attempt is made.
    end: Option<End<E>>,
    may_be_executed: bool,
}

impl<E> Retry<E> {
    /// For a request that arrives now. `own` is the id of this node, if it has a replica of the group.
    #[must_use]
    pub fn new(now: Time, own: Option<u64>, policy: Policy) -> Retry<E> {
        Retry {
            policy,
            own,
            arrived: now,
            counted_from: now,
            is_elsewhere: false,
            term: 0,
            had_leader: false,
            end: None,
            may_be_executed: false,
        }
    }

    /// The first step, and the one after a wait.
    pub fn next(&mut self, now: Time, known: Leadership) -> Step<E> {
        if self.end.is_some() && now >= self.limit(known) {
            return self.give_up();
        }
        if self.policy.retry_window != RetryWindow::Short && !self.may_be_executed {
            self.counted_from = now;
        }
        self.note(known);
        let is_other = known.leader.is_some() && known.leader != self.own;
        // The local replica would name the same leader, one loop iteration later.
        if self.own.is_none() || (is_other && self.policy.executor == Executor::Leader) {
            return self.follow(now, known);
        }
        self.is_elsewhere = false;
        let time = match self.policy.executor {
            Executor::Direct => return Step::Here { until: Time::NEVER },
            Executor::Here => FORWARD,
            Executor::Leader | Executor::LeaderHere | Executor::Any => REQUEST,
        };
        let until = self.counted_from + time;
        Step::Here { until }
    }

    /// The step after an attempt that was only queued. Queue time does not count against the timeouts.
    pub fn waited(&mut self, now: Time, known: Leadership, took: Span) -> Step<E> {
        (self.arrived, self.counted_from) = (self.arrived + took, self.counted_from + took);
        self.next(now, known)
    }

    /// The step after a failed attempt.
    pub fn failed(&mut self, now: Time, known: Leadership, outcome: Outcome, error: E) -> Step<E> {
        let Policy {
            executor,
            effect,
            retry_window,
        } = self.policy;
        let error = End::Failed(error);
        match outcome {
            _ if executor == Executor::Direct => Step::End(error),
            Outcome::Unready if retry_window != RetryWindow::Short && !self.may_be_executed => {
                self.remember(error);
                self.wait(now, known, MOMENT, u64::MAX)
            }
            Outcome::Unready | Outcome::Rejected if effect == Effect::None => Step::End(error),
            Outcome::Unready | Outcome::Rejected => {
                self.remember(error);
                self.give_up()
            }
            _ if executor == Executor::Here => self.read_again(now, known, outcome, error),
            Outcome::NotLeader(hint) if !self.is_elsewhere && now < self.limit(hint) => {
                self.follow(now, hint)
            }
            Outcome::NotLeader(_) => self.again(now, known, End::NoLeader),
            Outcome::NotExecuted => {
                self.had_leader = true;
                self.again(now, known, error)
            }
            Outcome::Unknown if effect == Effect::Once => Step::End(error),
            Outcome::Unknown => {
                self.remember(error);
                (self.had_leader, self.may_be_executed) = (true, true);
                self.pause(now, known)
            }
        }
    }

    /// Goes to the leader of this belief, which is not the replica on this node.
    fn follow(&mut self, now: Time, known: Leadership) -> Step<E> {
        let other = known.leader.filter(|leader| Some(*leader) != self.own);
        match other {
            _ if self.policy.executor == Executor::LeaderHere => Step::End(End::NotLeader(other)),
            None => self.again(now, known, End::NoLeader),
            Some(node) => {
                self.note(known);
                self.is_elsewhere = true;
                let (term, until) = (self.term, self.counted_from + FORWARD);
                Step::At { node, term, until }
            }
        }
    }

    /// After an attempt at the leader that had no effect.
    fn again(&mut self, now: Time, known: Leadership, why: End<E>) -> Step<E> {
        self.remember(why);
        self.pause(now, known)
    }

    fn pause(&mut self, now: Time, known: Leadership) -> Step<E> {
        match self.policy.executor {
            Executor::LeaderHere => self.give_up(),
            _ => self.wait(now, known, RETRY_DELAY, self.term),
        }
    }

    /// After an attempt of a read that stays here.
    fn read_again(&mut self, now: Time, known: Leadership, how: Outcome, why: End<E>) -> Step<E> {
        // After a timeout, an earlier rejection is the more informative error.
        if how == Outcome::Unknown {
            return Step::End(self.end.take().unwrap_or(why));
        }
        self.remember(why);
        if how == Outcome::NotExecuted {
            self.had_leader = true;
            self.next(now, known)
        } else if known.leader.is_some() {
            // The node may know the leader of a range before its replica does.
            self.wait(now, known, MOMENT, known.term)
        } else {
            self.wait(now, known, ELECTION, 0)
        }
    }

    fn wait(&mut self, now: Time, known: Leadership, pause: Span, term: u64) -> Step<E> {
        let limit = self.limit(known);
        if now >= limit {
            return self.give_up();
        }
        let until = limit.min(now + pause);
        Step::Wait { until, term }
    }

    /// No attempt but the first begins at this time or later.
    fn limit(&self, known: Leadership) -> Time {
        let has_leader = known.leader.is_some();
        match self.policy.retry_window {
            _ if self.may_be_executed => self.counted_from + FORWARD,
            RetryWindow::Election => self.arrived + ELECTION,
            RetryWindow::WithLeader if has_leader => self.arrived + ELECTION,
            _ if has_leader || self.had_leader => self.arrived + FORWARD,
            _ => self.arrived + LEADERLESS,
        }
    }

    fn note(&mut self, known: Leadership) {
        if known.leader.is_some() {
            (self.term, self.had_leader) = (self.term.max(known.term), true);
        }
    }

    /// A rejection proves nothing about an earlier attempt.
    fn remember(&mut self, why: End<E>) {
        if !self.may_be_executed {
            self.end = Some(why);
        }
    }

    fn give_up(&mut self) -> Step<E> {
        Step::End(self.end.take().unwrap_or(End::NoLeader))
    }
}
