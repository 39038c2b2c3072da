//! The calls in progress, with their states and timers.

use crate::access::OverfullPrefixes;
use crate::forward::{AttemptOutcome, Executor, FORWARDED_QUEUE_WAIT, Retry};
use crate::node::rerouting::Rerouted;
use crate::node::tasks::TaskId;
use crate::node::throttle::Throttle;
use crate::node::{Attempt, AttemptError, AttemptId, Call, Caller, Output};
use crate::request::{AdminOutcome, Reply, WriteOutcome};
use raftwerk_core::{Span, Time};
use raftwerk_kv::{CommandResult, StoreError};
use raftwerk_wire::ids::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The delay before a write is offered to a full log again.
const BACKOFF: Span = Span::millis(10);
/// The minimum spacing of such retries, so that a large backlog cannot saturate the event loop.
const BACKOFF_SPACING: Span = Span(50);

/// Who receives a call's result.
#[derive(Clone)]
pub(in crate::node) enum CallOwner<C> {
    Caller(C),
    Task(TaskId),
    /// The periodic check that this node's range map is current.
    Confirmation,
    /// A request that waits for a current range map, to be routed again.
    Rerouted(Box<Rerouted<C>>),
    /// The lock call with this number, which is deleting its key after it ended without the lock.
    Cleanup(u64),
    /// This group, which is asking `main` to end its overdue shared leases.
    Expiry(GroupId),
}

/// The calls in progress. The driver limits how many of its callers wait.
#[derive(Clone)]
pub(in crate::node) struct Calls<C> {
    /// Calls that have not started yet.
    pub(super) new: VecDeque<(Call, CallOwner<C>)>,
    pub(super) open: BTreeMap<AttemptId, Box<OpenCall<C>>>,
    /// The deadline of each call's current step.
    pub(super) timers: BTreeSet<(Time, AttemptId)>,
    /// Calls whose step has ended, with its result.
    pub(super) ready: VecDeque<(Box<OpenCall<C>>, StepResult)>,
    last_id: u64,
    /// When the latest backoff ends.
    last_backoff: Time,
    /// The attempt that has a prefix to itself while it is open. See [`OverfullPrefixes`].
    prefix_holders: BTreeMap<(GroupId, String), AttemptId>,
    pub throttle: Throttle,
    /// Some group has a new leader, about which its calls have yet to be told.
    pub has_new_leaders: bool,
}

impl<C> Default for Calls<C> {
    fn default() -> Calls<C> {
        Calls {
            new: VecDeque::new(),
            open: BTreeMap::new(),
            timers: BTreeSet::new(),
            ready: VecDeque::new(),
            last_id: 0,
            last_backoff: Time(0),
            prefix_holders: BTreeMap::new(),
            throttle: Throttle::default(),
            has_new_leaders: false,
        }
    }
}

#[derive(Clone)]
pub(super) struct OpenCall<C> {
    pub(super) call: Call,
    pub(super) owner: CallOwner<C>,
    pub(super) retry: Retry<Box<AttemptError>>,
    pub(super) state: CallState,
    pub(super) deadline: Time,
    /// When the last attempt began.
    pub(super) attempt_started: Time,
    /// After this time, overload is reported to the caller.
    pub(super) queue_until: Time,
}

#[derive(Clone, Copy)]
pub(super) enum CallState {
    /// It is queued or running at the local replica.
    Local,
    /// It waits in the [`Throttle`].
    Throttled,
    /// It waits for capacity in the log.
    Backoff,
    /// It was forwarded to the leader of a term.
    Forwarded { node: NodeId, term: u64 },
    /// It was forwarded, and a later leader is now known.
    LeaderDeposed,
    /// It waits for a leader of a later term.
    Waiting { term: u64 },
}

#[derive(Clone)]
pub(super) enum StepResult {
    Succeeded(Box<Reply>),
    Failed(AttemptOutcome, Box<AttemptError>),
    /// The write has waited in the [`Throttle`], or for capacity in the log.
    QueuingEnded,
    /// The call has waited for a leader, or for the delay before a retry.
    WaitElapsed,
}

impl<C: Caller> Calls<C> {
    pub fn deadline(&self) -> Time {
        let due = |next: Option<(Time, AttemptId)>| next.map_or(Time::NEVER, |(due, _)| due);
        due(self.timers.first().copied()).min(due(self.throttle.next()))
    }

    /// Whether the attempt's caller has stopped waiting.
    pub fn is_abandoned(&self, now: Time, attempt: AttemptId) -> bool {
        self.open
            .get(&attempt)
            .is_none_or(|open| open.is_abandoned(now))
    }

    /// Drops one open call whose owner matches, without a result. Returns false if there is none.
    pub fn cancel(&mut self, matches: impl Fn(&CallOwner<C>) -> bool) -> bool {
        let id = self.open.iter().find(|(_, open)| matches(&open.owner));
        id.map(|(id, _)| *id)
            .and_then(|id| self.remove(id))
            .is_some()
    }

    pub(super) fn next_id(&mut self) -> AttemptId {
        self.last_id += 1;
        AttemptId(self.last_id)
    }

    /// Delays a write that found the leader's log full. Retries are spaced apart, so that the
    /// delayed writes do not all return at once.
    pub(super) fn back_off(&mut self, now: Time, mut open: Box<OpenCall<C>>) {
        self.last_backoff = (self.last_backoff + BACKOFF_SPACING).max(now + BACKOFF);
        open.state = CallState::Backoff;
        open.deadline = self.last_backoff.min(open.queue_until);
        let id = self.next_id();
        self.insert(id, open);
    }

    /// Whether an attempt may write to these prefixes now. If so, it holds those that it needs alone.
    pub(super) fn enter_prefixes(
        &mut self,
        id: AttemptId,
        group: GroupId,
        prefixes: OverfullPrefixes,
    ) -> bool {
        let holders = &mut self.prefix_holders;
        holders.retain(|_, holder| self.open.contains_key(holder));
        if prefixes
            .keys()
            .any(|prefix| holders.contains_key(&(group, prefix.clone())))
        {
            return false;
        }
        let held = prefixes
            .into_iter()
            .filter(|(_, is_exclusive)| *is_exclusive);
        holders.extend(held.map(|(prefix, _)| ((group, prefix), id)));
        true
    }

    pub(super) fn insert(&mut self, id: AttemptId, open: Box<OpenCall<C>>) {
        if open.deadline != Time::NEVER {
            self.timers.insert((open.deadline, id));
        }
        match open.state {
            CallState::Local => self.throttle.start(&open.call),
            CallState::Throttled => self.throttle.enqueue(id, &open.call),
            _ => {}
        }
        self.open.insert(id, open);
    }

    pub(super) fn remove(&mut self, id: AttemptId) -> Option<Box<OpenCall<C>>> {
        let open = self.open.remove(&id)?;
        self.timers.remove(&(open.deadline, id));
        if let CallState::Local | CallState::Throttled = open.state {
            self.throttle.remove(id, &open.call);
        }
        Some(open)
    }

    /// The current step of each call to a group.
    pub(super) fn of_group(&self, group: GroupId) -> Vec<(AttemptId, CallState)> {
        let in_group = self
            .open
            .iter()
            .filter(|(_, open)| open.call.group == group);
        in_group.map(|(id, open)| (*id, open.state)).collect()
    }
}

impl<C: Caller> OpenCall<C> {
    pub(super) fn is_abandoned(&self, now: Time) -> bool {
        match &self.owner {
            CallOwner::Caller(caller) => caller.is_abandoned(now),
            CallOwner::Rerouted(rerouted) => rerouted.caller.is_abandoned(now),
            _ => false,
        }
    }

    pub(super) fn forward(&self, id: AttemptId, node: NodeId) -> Output<C> {
        Output::Forward(Attempt {
            id,
            group: self.call.group,
            node,
            request: self.call.request.clone(),
            is_internal: !matches!(self.owner, CallOwner::Caller(_)),
        })
    }

    /// Whether to retry a write that was rejected as overloaded, after a backoff. That helps only
    /// if the cause was a full log. A remote leader with a full log queues a write for
    /// `FORWARDED_QUEUE_WAIT` before rejecting it, so a quicker rejection has another cause.
    pub(super) fn backs_off(&self, now: Time, err: &AttemptError) -> bool {
        let may_be_full_log = matches!(self.state, CallState::Local)
            || now.since(self.attempt_started) >= FORWARDED_QUEUE_WAIT;
        err.is_overload() && may_be_full_log && now < self.queue_until
    }

    /// How an attempt has failed, or `None` if this reply is final.
    pub(super) fn failure_of(&self, reply: &Reply) -> Option<AttemptOutcome> {
        match reply {
            _ if self.call.policy.executor == Executor::Direct => None,
            // During an import, the store rejects a write without checking whether its session has
            // already executed it. Treat that as a failed attempt, so that the client gets the
            // error of an earlier attempt that may have been executed.
            Reply::Write(WriteOutcome::Applied(write))
                if write.result == CommandResult::Rejected(StoreError::Importing) =>
            {
                Some(AttemptOutcome::Rejected)
            }
            Reply::Write(outcome) => AttemptOutcome::from_write(outcome),
            Reply::Read(permit) => {
                let needs_leader = self.call.policy.executor != Executor::Local;
                permit
                    .err()
                    .map(|err| AttemptOutcome::from_read(err, needs_leader))
            }
            Reply::Admin(AdminOutcome::Rejected(err)) => Some(AttemptOutcome::from_rejection(*err)),
            Reply::Admin(_) => None,
        }
    }
}
