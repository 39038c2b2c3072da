//! Routes each call to a replica that can serve it, and retries it by the rules in [`crate::forward`].
//!
//! A call is always in one step, either an attempt or a wait. Each step has its own ID, so late replies
//! are ignored.

use super::members::Asker;
use super::rerouting::Refused;
use super::tasks::TaskId;
use super::{
    Attempt, AttemptId, AttemptResult, Call, Caller, Environment, Failure, Node, Output,
    OwnReplica, Recipient,
};
use crate::forward::{
    Effect, End, Executor, FORWARDED_QUEUE_WAIT, GRACE, Leadership, Outcome, Retry, Step,
};
use crate::request::{AdminOutcome, AdminRequest, Reply, Request, WriteOutcome};
use raftwerk_core::{Span, Time};
use raftwerk_kv::{Answer, StoreError};
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::ranges::KeyRange;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The delay before a write is offered to a full log again.
const BACKOFF: Span = Span::millis(10);
/// The minimum spacing of such retries, so that a large backlog cannot saturate the event loop.
const BACKOFF_SPACING: Span = Span(50);

/// For whom a call is made.
#[derive(Clone)]
pub(super) enum Owner<C> {
    Caller(C),
    Task(TaskId),
    Confirmation,
    Refused(Box<Refused<C>>),
    /// The call for a lock that has this number.
    Cleanup(u64),
    /// The expiry of this group's shared leases.
    Expiry(u32),
    #[cfg(feature = "sabotage")]
    Nobody,
}

/// The calls in progress. The driver limits how many of its callers wait.
#[derive(Clone)]
pub(super) struct Calls<C> {
    /// Those that have yet to take their first step.
    new: VecDeque<(Call, Owner<C>)>,
    open: BTreeMap<AttemptId, Box<Open<C>>>,
    /// When the step of each ends.
    timers: BTreeSet<(Time, AttemptId)>,
    /// Those whose step has ended, and how.
    stepped: VecDeque<(Box<Open<C>>, Stepped)>,
    last_id: u64,
    /// When the latest backoff ends.
    last_backoff: Time,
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
            has_new_leaders: false,
        }
    }
}

#[derive(Clone)]
struct Open<C> {
    call: Call,
    owner: Owner<C>,
    retry: Retry<Box<Failure>>,
    state: State,
    due: Time,
    /// When the last attempt began.
    attempted: Time,
    /// After this time, overload is reported to the caller.
    queue_until: Time,
}

#[derive(Clone, Copy)]
enum State {
    /// The replica on this node has its request, or gets it in its next turn.
    Here,
    /// It waits for room in the log.
    Backoff,
    /// It was forwarded to the leader of a term.
    At { node: u64, term: u64 },
    /// The same, and a later leader is known.
    Replaced,
    /// It waits for a leader of a later term.
    Waiting { term: u64 },
}

#[derive(Clone)]
enum Stepped {
    Answered(Box<Reply>),
    Failed(Outcome, Box<Failure>),
    BackoffIsOver,
    WaitIsOver,
}

impl<C: Caller> Calls<C> {
    pub fn deadline(&self) -> Time {
        self.timers.first().map_or(Time::NEVER, |(due, _)| *due)
    }

    /// Whether nobody waits for the reply to an attempt any more.
    pub fn is_abandoned(&self, now: Time, attempt: AttemptId) -> bool {
        self.open.get(&attempt).is_none_or(|open| open.is_gone(now))
    }

    fn next_id(&mut self) -> AttemptId {
        self.last_id += 1;
        AttemptId(self.last_id)
    }

    fn back_off(&mut self, now: Time, mut open: Box<Open<C>>) {
        self.last_backoff = (self.last_backoff + BACKOFF_SPACING).max(now + BACKOFF);
        (open.state, open.due) = (State::Backoff, self.last_backoff.min(open.queue_until));
        let id = self.next_id();
        self.insert(id, open);
    }

    fn insert(&mut self, id: AttemptId, open: Box<Open<C>>) {
        if open.due != Time::NEVER {
            self.timers.insert((open.due, id));
        }
        self.open.insert(id, open);
    }

    fn remove(&mut self, id: AttemptId) -> Option<Box<Open<C>>> {
        let open = self.open.remove(&id)?;
        self.timers.remove(&(open.due, id));
        Some(open)
    }

    /// The steps of the calls of a group.
    fn of_group(&self, group: u32) -> Vec<(AttemptId, State)> {
        let own = self.open.iter().filter(|(_, it)| it.call.group == group);
        own.map(|(id, open)| (*id, open.state)).collect()
    }
}

impl<C: Caller> Open<C> {
    fn is_gone(&self, now: Time) -> bool {
        match &self.owner {
            Owner::Caller(caller) => caller.is_gone(now),
            Owner::Refused(refused) => refused.caller.is_gone(now),
            _ => false,
        }
    }

    /// A peer that rejects a request without queuing it first has hit some other limit.
    fn backs_off(&self, now: Time, why: &Failure) -> bool {
        let was_queued =
            matches!(self.state, State::Here) || now.since(self.attempted) >= FORWARDED_QUEUE_WAIT;
        why.is_overload() && was_queued && now < self.queue_until
    }

    /// What a reply proves; `None`: it is the answer.
    fn judge(&self, reply: &Reply) -> Option<Outcome> {
        match reply {
            _ if self.call.policy.executor == Executor::Direct => None,
            // The store refuses this before it looks at sessions, so an earlier attempt may have been executed.
            Reply::Write(WriteOutcome::Applied(write))
                if write.answer == Answer::Refused(StoreError::Importing) =>
            {
                Some(Outcome::Refused)
            }
            Reply::Write(outcome) => Outcome::of_write(outcome),
            Reply::Read(permit) => {
                let needs_leader = self.call.policy.executor != Executor::Here;
                permit.err().map(|why| Outcome::of_read(why, needs_leader))
            }
            Reply::Admin(AdminOutcome::Refused(why)) => Some(Outcome::of_refusal(*why)),
            Reply::Admin(_) => None,
        }
    }
}

/// The best node for a read that any replica of a range can serve.
pub fn holder(range: &KeyRange, leader: Option<u64>, answers: impl Fn(u64) -> bool) -> Option<u64> {
    let reachable = range.replicas.iter().filter(|one| answers(one.node));
    let best = reachable.min_by_key(|one| (one.arriving, one.leaving, Some(one.node) != leader));
    best.map(|one| one.node)
}

impl<C: Caller> Node<C> {
    /// The caller of an attempt in progress, unless the node made the call itself.
    #[must_use]
    pub fn caller(&self, attempt: AttemptId) -> Option<&C> {
        match &self.calls.open.get(&attempt)?.owner {
            Owner::Caller(caller) => Some(caller),
            _ => None,
        }
    }

    /// Ends a forwarded attempt. Returns the caller if the driver should deliver this result to it.
    pub fn complete(&mut self, attempt: AttemptId, result: AttemptResult) -> Option<C> {
        match result {
            AttemptResult::Replied(reply) => self.replied(attempt, reply),
            AttemptResult::Succeeded => match self.calls.remove(attempt)?.owner {
                Owner::Caller(caller) => Some(caller),
                _ => unreachable!("the node's own calls need a decoded reply"),
            },
            AttemptResult::Failed(outcome, why) => {
                self.fail(attempt, outcome, Failure::Reported(why));
                None
            }
        }
    }

    /// A replica has replied to an attempt. Returns the caller if that is its answer.
    pub(super) fn replied(&mut self, attempt: AttemptId, reply: &Reply) -> Option<C> {
        let open = self.calls.remove(attempt)?;
        let stepped = match open.judge(reply) {
            Some(outcome) => Stepped::Failed(outcome, Box::new(Failure::Replied(reply.clone()))),
            None => match open.owner {
                Owner::Caller(caller) => return Some(caller),
                _ => Stepped::Answered(Box::new(reply.clone())),
            },
        };
        self.calls.stepped.push_back((open, stepped));
        self.has_news = true;
        None
    }

    pub(super) fn begin_call(&mut self, call: Call, owner: Owner<C>) {
        self.calls.new.push_back((call, owner));
        self.has_news = true;
    }

    fn fail(&mut self, attempt: AttemptId, outcome: Outcome, why: Failure) {
        self.end_step(attempt, Stepped::Failed(outcome, Box::new(why)));
    }

    fn end_step(&mut self, id: AttemptId, how: Stepped) {
        if let Some(open) = self.calls.remove(id) {
            self.calls.stepped.push_back((open, how));
            self.has_news = true;
        }
    }

    /// The replica that was to get the request of an attempt does not run. Another one may lead.
    pub(super) fn not_begun(&mut self, attempt: AttemptId) {
        let open = self.calls.open.get(&attempt);
        let outcome = match open.map(|open| open.call.policy.executor) {
            Some(Executor::Here) => Outcome::Refused,
            _ => Outcome::NotExecuted,
        };
        self.fail(attempt, outcome, Failure::Stopped(false));
    }

    /// The replica of a group has stopped, and will not reply.
    pub(super) fn end_attempts_at(&mut self, group: u32) {
        for (id, state) in self.calls.of_group(group) {
            if let State::Here = state {
                self.fail(id, Outcome::Unknown, Failure::Stopped(true));
            }
        }
    }

    /// A group has another leader.
    pub(super) fn wake_calls(&mut self, now: Time, group: u32, known: Leadership) {
        for (id, state) in self.calls.of_group(group) {
            match state {
                State::Waiting { term } if known.is_after(term) => {
                    self.end_step(id, Stepped::WaitIsOver);
                }
                State::At { term, .. } if known.is_after(term) => {
                    let mut open = self.calls.remove(id).expect("it was just listed");
                    let grace = Span(GRACE.0 / open.call.pace);
                    (open.state, open.due) = (State::Replaced, open.due.min(now + grace));
                    self.calls.insert(id, open);
                }
                _ => {}
            }
        }
    }

    /// Ends the steps whose time is over, and lets all calls without a step take their next one.
    pub(super) fn advance_calls(&mut self, now: Time, world: &impl Environment) {
        while let Some((_, id)) = self.calls.timers.first().copied().filter(|it| it.0 <= now) {
            self.time_out(id);
        }
        while let Some((open, stepped)) = self.calls.stepped.pop_front() {
            self.go_on(now, open, stepped, world);
        }
        while let Some((call, owner)) = self.calls.new.pop_front() {
            if !self.admission.takes_part() {
                self.end_call(
                    now,
                    owner,
                    Err(End::Failed(Box::new(Failure::Outside))),
                    world,
                );
                continue;
            }
            self.start_call(now, call, owner, world);
        }
    }

    pub(super) fn start_call(
        &mut self,
        now: Time,
        call: Call,
        owner: Owner<C>,
        world: &impl Environment,
    ) {
        let (own, paced) = (
            (call.replica != OwnReplica::None).then_some(self.id),
            Time(now.0 * call.pace),
        );
        let mut retry = Retry::new(paced, own, call.policy);
        #[cfg(feature = "sabotage")]
        {
            retry = retry.with_fault(self.fault);
        }
        let step = retry.next(paced, self.known(&call, world));
        let open = Open {
            attempted: now,
            queue_until: now + call.queue_for,
            call,
            owner,
            retry,
            state: State::Here,
            due: Time::NEVER,
        };
        self.take_step(now, Box::new(open), step, world);
    }

    fn time_out(&mut self, id: AttemptId) {
        let why = match self.calls.open[&id].state {
            State::Waiting { .. } => return self.end_step(id, Stepped::WaitIsOver),
            State::Backoff => return self.end_step(id, Stepped::BackoffIsOver),
            State::Here => Failure::TimedOut,
            State::Replaced => Failure::Replaced,
            State::At { node, .. } => {
                self.outputs.push_back(Output::Silent(node));
                Failure::Silent
            }
        };
        self.fail(id, Outcome::Unknown, why);
    }

    fn go_on(&mut self, now: Time, mut open: Box<Open<C>>, how: Stepped, world: &impl Environment) {
        if open.is_gone(now) {
            return;
        }
        let (known, paced) = (self.known(&open.call, world), Time(now.0 * open.call.pace));
        let step = match how {
            Stepped::Answered(reply) => return self.end_call(now, open.owner, Ok(*reply), world),
            Stepped::WaitIsOver => open.retry.next(paced, known),
            Stepped::BackoffIsOver => open.retry.waited(paced, known, now.since(open.attempted)),
            Stepped::Failed(_, why) if open.backs_off(now, &why) => {
                return self.calls.back_off(now, open);
            }
            // A client decides by itself whether it waits for room. The node has nobody to tell.
            Stepped::Failed(_, why)
                if matches!(open.owner, Owner::Task(_)) && why.is_overload() =>
            {
                open.retry.failed(paced, known, Outcome::NotExecuted, why)
            }
            // The hint of a range's core names a replica, not a node.
            Stepped::Failed(Outcome::NotLeader(_), why) if open.call.group != super::MAIN => open
                .retry
                .failed(paced, known, Outcome::NotLeader(known), why),
            Stepped::Failed(outcome, why) => open.retry.failed(paced, known, outcome, why),
        };
        self.take_step(now, open, step, world);
    }

    fn take_step(
        &mut self,
        now: Time,
        mut open: Box<Open<C>>,
        step: Step<Box<Failure>>,
        world: &impl Environment,
    ) {
        let (group, pace) = (open.call.group, open.call.pace);
        // Only a write with a session waits after an attempt that may have been executed.
        let may_be_executed = open.call.policy.effect == Effect::Idempotent;
        let (state, until) = match step {
            Step::End(end) => return self.end_call(now, open.owner, Err(end), world),
            Step::Wait { .. } if !may_be_executed && self.view().map.is_retired(group) => {
                let end = End::Failed(Box::new(Failure::Retired));
                return self.end_call(now, open.owner, Err(end), world);
            }
            Step::Wait { until, term } => (State::Waiting { term }, until),
            Step::At { node, term, until } => (State::At { node, term }, until),
            Step::Here { until } => (State::Here, until),
        };
        let (id, call) = (self.calls.next_id(), open.call.clone());
        (open.state, open.attempted, open.due) = (state, now, Time(until.0.div_ceil(pace)));
        let is_own = !matches!(open.owner, Owner::Caller(_));
        self.calls.insert(id, open);
        match state {
            State::Here => self.attempt_locally(now, id, call),
            State::At { node, .. } => self.outputs.push_back(Output::Forward(Attempt {
                id,
                group,
                node,
                request: call.request,
                is_own,
            })),
            // The next leader may have been elected during the previous attempt.
            State::Waiting { term } if self.group(group).leader.is_after(term) => {
                self.end_step(id, Stepped::WaitIsOver)
            }
            _ => {}
        }
    }

    fn attempt_locally(&mut self, now: Time, id: AttemptId, call: Call) {
        let Call { group, force, .. } = call;
        if matches!(call.replica, OwnReplica::Only(replica) if !self.runs(group, replica)) {
            return self.not_begun(id);
        }
        if call.settings.is_some() && call.settings != self[super::MAIN].current_settings() {
            return self.fail(id, Outcome::Refused, Failure::StaleSettings);
        }
        if call.policy.executor != Executor::Direct
            && let Request::Admin(AdminRequest::Change(change)) = call.request
        {
            self.begin_change(now, ChangeRequest { change, force }, Asker::Attempt(id));
        } else if !self.enqueue(group, call.request, Recipient::Attempt(id)) {
            self.not_begun(id);
        }
    }

    /// The node to which a call goes. For a read that any replica can serve, it need not lead.
    fn known(&mut self, call: &Call, world: &impl Environment) -> Leadership {
        let mut known = self.group(call.group).leader;
        if call.policy.executor == Executor::Any {
            let answers = |node| node == self.id || world.answers(node);
            let range = self.view().map.group(call.group);
            let best = range.and_then(|range| holder(range, known.leader, answers));
            known.leader = best.or(known.leader);
        }
        known
    }

    fn end_call(
        &mut self,
        now: Time,
        owner: Owner<C>,
        result: Result<Reply, End<Box<Failure>>>,
        world: &impl Environment,
    ) {
        match (owner, result) {
            (Owner::Caller(caller), Err(end)) => self.outputs.push_back(Output::Ended(caller, end)),
            (Owner::Caller(_), Ok(_)) => unreachable!("`replied` returns this caller"),
            (Owner::Task(task), result) => self.task_replied(now, task, result, world),
            (Owner::Cleanup(number), result) => self.cleanup_ended(now, number, result),
            (Owner::Expiry(group), result) => self.expiry_ended(now, group, result.err()),
            (Owner::Refused(refused), result) => self.map_read(now, refused, result.is_ok()),
            #[cfg(feature = "sabotage")]
            (Owner::Nobody, _) => {}
            (Owner::Confirmation, result) => self.confirmation_ended(now, result.is_ok()),
        }
    }
}
