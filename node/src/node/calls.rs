//! Routes each call to a replica that can serve it, and retries it by the rules in [`crate::forward`].
//!
//! A call is always in one step, either an attempt or a wait. Each step has its own ID, so late replies
//! are ignored.

mod table;

pub(super) use table::{Calls, Owner};

use super::members::Asker;
use super::{
    AttemptId, AttemptResult, Call, Caller, Environment, Failure, Node, Output, OwnReplica,
    Recipient,
};
use crate::forward::{Effect, End, Executor, GRACE, Leadership, Outcome, Retry, Step};
use crate::request::{AdminRequest, ReadError, Reply, Request, WriteOutcome};
use raftwerk_core::{ReadPath, Refusal, Time};
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::ranges::KeyRange;
use table::{Open, State, Stepped};

/// The best node for a read that any replica of a range can serve.
pub fn holder(
    range: &KeyRange,
    leader: Option<u64>,
    is_reachable: impl Fn(u64) -> bool,
) -> Option<u64> {
    let reachable = range
        .replicas
        .iter()
        .filter(|replica| is_reachable(replica.node));
    let best = reachable.min_by_key(|replica| {
        (
            replica.arriving,
            replica.leaving,
            Some(replica.node) != leader,
        )
    });
    best.map(|replica| replica.node)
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
            AttemptResult::Resend => {
                let open = self.calls.open.get(&attempt)?;
                assert_eq!(open.call.policy.effect, Effect::None);
                if let State::At { node, .. } = open.state {
                    self.outputs.push_back(open.forward(attempt, node));
                }
                None
            }
            AttemptResult::Failed(outcome, failure) => {
                self.fail(attempt, outcome, Failure::Reported(failure));
                None
            }
        }
    }

    /// Handles a replica's reply to an attempt. Returns the caller if the reply is final.
    pub(super) fn replied(&mut self, attempt: AttemptId, reply: &Reply) -> Option<C> {
        let open = self.calls.remove(attempt)?;
        let stepped = match open.failure_of(reply) {
            Some(outcome) => Stepped::Failed(outcome, Box::new(Failure::Replied(reply.clone()))),
            None => match open.owner {
                Owner::Caller(caller) => return Some(caller),
                _ => Stepped::Succeeded(Box::new(reply.clone())),
            },
        };
        self.calls.stepped.push_back((open, stepped));
        self.is_dirty = true;
        None
    }

    pub(super) fn begin_call(&mut self, call: Call, owner: Owner<C>) {
        self.calls.new.push_back((call, owner));
        self.is_dirty = true;
    }

    fn fail(&mut self, attempt: AttemptId, outcome: Outcome, failure: Failure) {
        self.end_step(attempt, Stepped::Failed(outcome, Box::new(failure)));
    }

    fn end_step(&mut self, id: AttemptId, result: Stepped) {
        if let Some(open) = self.calls.remove(id) {
            self.calls.stepped.push_back((open, result));
            self.is_dirty = true;
        }
    }

    /// Fails an attempt whose local replica is not running. Another replica may be the leader.
    pub(super) fn not_begun(&mut self, attempt: AttemptId) {
        let open = self.calls.open.get(&attempt);
        let outcome = match open.map(|open| open.call.policy.executor) {
            Some(Executor::Here) => Outcome::Rejected,
            _ => Outcome::NotExecuted,
        };
        self.fail(attempt, outcome, Failure::Stopped(false));
    }

    /// Fails the attempts at a local replica that has stopped.
    pub(super) fn end_attempts_at(&mut self, group: u32) {
        for (id, state) in self.calls.of_group(group) {
            if let State::Here = state {
                self.fail(id, Outcome::Unknown, Failure::Stopped(true));
            }
        }
    }

    /// Handles a leader change: waiting calls retry now, and calls at the deposed leader get a
    /// short grace period.
    pub(super) fn wake_calls(&mut self, now: Time, group: u32, known: Leadership) {
        for (id, state) in self.calls.of_group(group) {
            match state {
                State::Waiting { term } if known.is_after(term) => {
                    self.end_step(id, Stepped::WaitIsOver);
                }
                State::At { term, .. } if known.is_after(term) => {
                    let mut open = self.calls.remove(id).expect("the call is open");
                    open.state = State::Replaced;
                    open.due = open.due.min(now + GRACE);
                    self.calls.insert(id, open);
                }
                _ => {}
            }
        }
    }

    /// Handles timeouts, resumes calls whose step has ended, and starts new calls.
    pub(super) fn advance_calls(&mut self, now: Time, env: &impl Environment) {
        while let Some((_, id)) = self
            .calls
            .timers
            .first()
            .copied()
            .filter(|timer| timer.0 <= now)
        {
            self.time_out(id);
        }
        while let Some((_, id)) = self.calls.throttle.next().filter(|timer| timer.0 <= now) {
            let open = self.calls.remove(id).expect("a throttled call is open");
            self.resume_call(now, open, Stepped::BackoffIsOver, env);
        }
        while let Some((open, stepped)) = self.calls.stepped.pop_front() {
            self.resume_call(now, open, stepped, env);
        }
        while let Some((call, owner)) = self.calls.new.pop_front() {
            if !self.admission.takes_part() {
                self.end_call(
                    now,
                    owner,
                    Err(End::Failed(Box::new(Failure::Outside))),
                    env,
                );
                continue;
            }
            self.start_call(now, call, owner, env);
        }
    }

    pub(super) fn start_call(
        &mut self,
        now: Time,
        call: Call,
        owner: Owner<C>,
        env: &impl Environment,
    ) {
        let local_id = (call.replica != OwnReplica::None).then_some(self.id);
        let mut retry = Retry::new(now, local_id, call.policy);
        let step = retry.next(now, self.target_of(&call, env));
        let open = Open {
            attempted: now,
            queue_until: now + call.queue_for,
            call,
            owner,
            retry,
            state: State::Here,
            due: Time::NEVER,
        };
        self.take_step(now, Box::new(open), step, env);
    }

    fn time_out(&mut self, id: AttemptId) {
        let failure = match self.calls.open[&id].state {
            State::Waiting { .. } => return self.end_step(id, Stepped::WaitIsOver),
            State::Backoff => return self.end_step(id, Stepped::BackoffIsOver),
            State::Throttled => {
                let overloaded = Reply::Write(WriteOutcome::Refused(Refusal::Overloaded));
                return self.fail(id, Outcome::Rejected, Failure::Replied(overloaded));
            }
            State::Here => Failure::TimedOut,
            State::Replaced => Failure::Replaced,
            State::At { node, .. } => {
                self.outputs.push_back(Output::Silent(node));
                Failure::Silent
            }
        };
        self.fail(id, Outcome::Unknown, failure);
    }

    /// Picks a call's next step from the result of its last one.
    fn resume_call(
        &mut self,
        now: Time,
        mut open: Box<Open<C>>,
        result: Stepped,
        env: &impl Environment,
    ) {
        if open.is_gone(now) {
            return;
        }
        let known = self.target_of(&open.call, env);
        let step = match result {
            Stepped::Succeeded(reply) => return self.end_call(now, open.owner, Ok(*reply), env),
            Stepped::WaitIsOver => open.retry.next(now, known),
            Stepped::BackoffIsOver => open.retry.waited(now, known, now.since(open.attempted)),
            Stepped::Failed(_, failure) if open.backs_off(now, &failure) => {
                return self.calls.back_off(now, open);
            }
            // A client decides whether to retry on overload, but an internal task has no client, so
            // it retries here.
            Stepped::Failed(_, failure)
                if matches!(open.owner, Owner::Task(_)) && failure.is_overload() =>
            {
                open.retry.failed(now, known, Outcome::NotExecuted, failure)
            }
            // In a range, the core's leader hint is a replica ID, not a node ID.
            Stepped::Failed(Outcome::NotLeader(_), failure) if open.call.group != super::MAIN => {
                open.retry
                    .failed(now, known, Outcome::NotLeader(known), failure)
            }
            Stepped::Failed(outcome, failure) => open.retry.failed(now, known, outcome, failure),
        };
        self.take_step(now, open, step, env);
    }

    /// Performs a step: forwards the request, queues it locally, waits, or ends the call.
    fn take_step(
        &mut self,
        now: Time,
        mut open: Box<Open<C>>,
        step: Step<Box<Failure>>,
        env: &impl Environment,
    ) {
        let group = open.call.group;
        // Only a write with a session waits after an attempt that may have been executed.
        let may_be_executed = open.call.policy.effect == Effect::Idempotent;
        let (state, until) = match step {
            Step::End(end) if open.call.falls_back => {
                return self.fall_back(now, *open, end, env);
            }
            Step::End(end) => return self.end_call(now, open.owner, Err(end), env),
            Step::Wait { .. } if !may_be_executed && self.view().map.is_retired(group) => {
                let end = End::Failed(Box::new(Failure::Retired));
                return self.end_call(now, open.owner, Err(end), env);
            }
            Step::Wait { until, term } => (State::Waiting { term }, until),
            Step::At { node, term, until } => (State::At { node, term }, until),
            Step::Here { .. }
                if !matches!(open.state, State::Throttled)
                    && self.calls.throttle.delays(now, &open.call) =>
            {
                (State::Throttled, open.queue_until)
            }
            Step::Here { until } => (State::Here, until),
        };
        let id = self.calls.next_id();
        open.state = state;
        open.attempted = now;
        open.due = until;
        if let State::At { node, .. } = state {
            self.outputs.push_back(open.forward(id, node));
        }
        self.calls.insert(id, open);
        match state {
            State::Here => self.attempt_locally(now, id),
            // The next leader may have been elected during the previous attempt.
            State::Waiting { term } if self.group(group).leader.is_after(term) => {
                self.end_step(id, Stepped::WaitIsOver)
            }
            _ => {}
        }
    }

    /// See [`Call::falls_back`]. If ReadIndex fails too, the caller gets the original error.
    fn fall_back(
        &mut self,
        now: Time,
        mut open: Open<C>,
        mut end: End<Box<Failure>>,
        env: &impl Environment,
    ) {
        let starting = Reply::Read(Err(ReadError::Starting));
        if let Request::Read { path, .. } = &mut open.call.request {
            if path.is_some() {
                end = End::Failed(Box::new(Failure::Replied(starting)));
            } else if let End::Failed(failure) = &end
                && matches!(&**failure, Failure::Replied(reply) if *reply == starting)
            {
                *path = Some(ReadPath::Follower);
                return self.begin_call(open.call, open.owner);
            }
        }
        self.end_call(now, open.owner, Err(end), env);
    }

    /// Queues a call at the local replica, if the settings that authorized it are still current.
    fn attempt_locally(&mut self, now: Time, id: AttemptId) {
        let call = self.calls.open[&id].call.clone();
        let Call { group, force, .. } = call;
        if matches!(call.replica, OwnReplica::Only(replica) if !self.runs(group, replica)) {
            return self.not_begun(id);
        }
        if call.settings.is_some() && call.settings != self[super::MAIN].current_settings() {
            return self.fail(id, Outcome::Rejected, Failure::StaleSettings);
        }
        let settings = self[super::MAIN].settings();
        if call.is_anonymous && settings.is_some_and(|settings| settings.access.enabled) {
            return self.fail(id, Outcome::Rejected, Failure::StaleSettings);
        }
        let request = match call.guard {
            Some(guard) => Request::Guarded(guard, Box::new(call.request)),
            None => call.request,
        };
        if call.policy.executor != Executor::Direct
            && let Request::Admin(AdminRequest::Change(change)) = request
        {
            self.begin_change(now, ChangeRequest { change, force }, Asker::Attempt(id));
        } else if !self.enqueue(group, request, Recipient::Attempt(id)) {
            self.not_begun(id);
        }
    }

    /// The node to send a call to: the leader, or for [`Executor::Any`], the best reachable
    /// replica.
    fn target_of(&mut self, call: &Call, env: &impl Environment) -> Leadership {
        let mut known = self.group(call.group).leader;
        if call.policy.executor == Executor::Any {
            let is_reachable = |node| node == self.id || env.is_reachable(node);
            let range = self.view().map.group(call.group);
            let best = range.and_then(|range| holder(range, known.leader, is_reachable));
            known.leader = best.or(known.leader);
        }
        known
    }

    fn end_call(
        &mut self,
        now: Time,
        owner: Owner<C>,
        result: Result<Reply, End<Box<Failure>>>,
        env: &impl Environment,
    ) {
        match (owner, result) {
            (Owner::Caller(caller), Err(end)) => self.outputs.push_back(Output::Ended(caller, end)),
            (Owner::Caller(_), Ok(_)) => unreachable!("`replied` returns this caller"),
            (Owner::Task(task), result) => self.task_replied(now, task, result, env),
            (Owner::Cleanup(number), result) => self.cleanup_ended(now, number, result),
            (Owner::Expiry(group), result) => self.expiry_ended(now, group, result.err()),
            (Owner::Rerouted(rerouted), result) => self.map_read(now, rerouted, result.is_ok()),
            (Owner::Confirmation, result) => self.confirmation_ended(now, result.is_ok()),
        }
    }
}
