//! The calls in progress, with their states and timers.

use crate::forward::{Executor, FORWARDED_QUEUE_WAIT, Outcome, Retry};
use crate::node::rerouting::Rerouted;
use crate::node::tasks::TaskId;
use crate::node::throttle::Throttle;
use crate::node::{Attempt, AttemptId, Call, Caller, Failure, Output};
use crate::request::{AdminOutcome, Reply, WriteOutcome};
use raftwerk_core::{Span, Time};
use raftwerk_kv::{Answer, StoreError};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The delay before a write is offered to a full log again.
const BACKOFF: Span = Span::millis(10);
/// The minimum spacing of such retries, so that a large backlog cannot saturate the event loop.
const BACKOFF_SPACING: Span = Span(50);

/// Who receives a call's result.
#[derive(Clone)]
pub(in crate::node) enum Owner<C> {
    Caller(C),
    Task(TaskId),
    Confirmation,
    Rerouted(Box<Rerouted<C>>),
    /// The cleanup of the lock call with this number.
    Cleanup(u64),
    /// The expiry of this group's shared leases.
    Expiry(u32),
}

/// The calls in progress. The driver limits how many of its callers wait.
#[derive(Clone)]
pub(in crate::node) struct Calls<C> {
    /// Calls that have not started yet.
    pub(super) new: VecDeque<(Call, Owner<C>)>,
    pub(super) open: BTreeMap<AttemptId, Box<Open<C>>>,
    /// The deadline of each call's current step.
    pub(super) timers: BTreeSet<(Time, AttemptId)>,
    /// Calls whose step has ended, with its result.
    pub(super) stepped: VecDeque<(Box<Open<C>>, Stepped)>,
    last_id: u64,
    /// When the latest backoff ends.
    last_backoff: Time,
    pub throttle: Throttle,
    pub has_new_leaders: bool,
}

impl<C> Default for Calls<C> {
    fn default() -> Calls<C> {
        Calls {
            new: VecDeque::new(),
            open: BTreeMap::new(),
            timers: BTreeSet::new(),
            stepped: VecDeque::new(),
            last_id: 0,
            last_backoff: Time(0),
            throttle: Throttle::default(),
            has_new_leaders: false,
        }
    }
}

#[derive(Clone)]
pub(super) struct Open<C> {
    pub(super) call: Call,
    pub(super) owner: Owner<C>,
    pub(super) retry: Retry<Box<Failure>>,
    pub(super) state: State,
    pub(super) due: Time,
    /// When the last attempt began.
    pub(super) attempted: Time,
    /// After this time, overload is reported to the caller.
    pub(super) queue_until: Time,
}

#[derive(Clone, Copy)]
pub(super) enum State {
    /// It is queued or running at the local replica.
    Here,
    /// It waits in the [`Throttle`].
    Throttled,
    /// It waits for capacity in the log.
    Backoff,
    /// It was forwarded to the leader of a term.
    At { node: u64, term: u64 },
    /// It was forwarded, and a later leader is now known.
    Replaced,
    /// It waits for a leader of a later term.
    Waiting { term: u64 },
}

#[derive(Clone)]
pub(super) enum Stepped {
    Succeeded(Box<Reply>),
    Failed(Outcome, Box<Failure>),
    BackoffIsOver,
    WaitIsOver,
}

impl<C: Caller> Calls<C> {
    pub fn deadline(&self) -> Time {
        let due = |next: Option<(Time, AttemptId)>| next.map_or(Time::NEVER, |(due, _)| due);
        due(self.timers.first().copied()).min(due(self.throttle.next()))
    }

    /// Whether the attempt's caller has stopped waiting.
    pub fn is_abandoned(&self, now: Time, attempt: AttemptId) -> bool {
        self.open.get(&attempt).is_none_or(|open| open.is_gone(now))
    }

    /// Drops one open call whose owner matches, without a result. Returns false if there is none.
    pub fn cancel(&mut self, matches: impl Fn(&Owner<C>) -> bool) -> bool {
        let id = self.open.iter().find(|(_, open)| matches(&open.owner));
        id.map(|(id, _)| *id)
            .and_then(|id| self.remove(id))
            .is_some()
    }

    pub(super) fn next_id(&mut self) -> AttemptId {
        self.last_id += 1;
        AttemptId(self.last_id)
    }

    pub(super) fn back_off(&mut self, now: Time, mut open: Box<Open<C>>) {
        self.last_backoff = (self.last_backoff + BACKOFF_SPACING).max(now + BACKOFF);
        open.state = State::Backoff;
        open.due = self.last_backoff.min(open.queue_until);
        let id = self.next_id();
        self.insert(id, open);
    }

    pub(super) fn insert(&mut self, id: AttemptId, open: Box<Open<C>>) {
        if open.due != Time::NEVER {
            self.timers.insert((open.due, id));
        }
        match open.state {
            State::Here => self.throttle.start(&open.call),
            State::Throttled => self.throttle.enqueue(id, &open.call),
            _ => {}
        }
        self.open.insert(id, open);
    }

    pub(super) fn remove(&mut self, id: AttemptId) -> Option<Box<Open<C>>> {
        let open = self.open.remove(&id)?;
        self.timers.remove(&(open.due, id));
        if let State::Here | State::Throttled = open.state {
            self.throttle.remove(id, &open.call);
        }
        Some(open)
    }

    /// The current step of each call to a group.
    pub(super) fn of_group(&self, group: u32) -> Vec<(AttemptId, State)> {
        let in_group = self
            .open
            .iter()
            .filter(|(_, open)| open.call.group == group);
        in_group.map(|(id, open)| (*id, open.state)).collect()
    }
}

impl<C: Caller> Open<C> {
    pub(super) fn is_gone(&self, now: Time) -> bool {
        match &self.owner {
            Owner::Caller(caller) => caller.is_gone(now),
            Owner::Rerouted(rerouted) => rerouted.caller.is_gone(now),
            _ => false,
        }
    }

    pub(super) fn forward(&self, id: AttemptId, node: u64) -> Output<C> {
        Output::Forward(Attempt {
            id,
            group: self.call.group,
            node,
            request: self.call.request.clone(),
            is_own: !matches!(self.owner, Owner::Caller(_)),
        })
    }

    /// Whether to retry an overloaded write after a backoff. A peer that rejects a request without
    /// queuing it first has hit a different limit.
    pub(super) fn backs_off(&self, now: Time, err: &Failure) -> bool {
        let was_queued =
            matches!(self.state, State::Here) || now.since(self.attempted) >= FORWARDED_QUEUE_WAIT;
        err.is_overload() && was_queued && now < self.queue_until
    }

    /// How an attempt has failed, or `None` if this reply is final.
    pub(super) fn failure_of(&self, reply: &Reply) -> Option<Outcome> {
        match reply {
            _ if self.call.policy.executor == Executor::Direct => None,
            // The store rejects this before it checks sessions, so an earlier attempt may have been
            // executed.
            Reply::Write(WriteOutcome::Applied(write))
                if write.answer == Answer::Refused(StoreError::Importing) =>
            {
                Some(Outcome::Rejected)
            }
            Reply::Write(outcome) => Outcome::of_write(outcome),
            Reply::Read(permit) => {
                let needs_leader = self.call.policy.executor != Executor::Here;
                permit.err().map(|err| Outcome::of_read(err, needs_leader))
            }
            Reply::Admin(AdminOutcome::Refused(err)) => Some(Outcome::of_rejection(*err)),
            Reply::Admin(_) => None,
        }
    }
}
