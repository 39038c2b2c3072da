//! Routes each call to a replica that can serve it, and retries it by the rules in [`crate::forward`].
//!
//! A call is always in one step, either an attempt or a wait. Each step has its own ID, so late replies
//! are ignored.

mod table;

pub(super) use table::{CallOwner, Calls};

use super::members::ChangeRequester;
use super::{
    AttemptError, AttemptId, AttemptResult, Call, Caller, Environment, LocalReplicaPolicy, Node,
    Output, Recipient,
};
use crate::access::OverfullPrefixes;
use crate::alarms::check_at_leader;
use crate::forward::{
    AttemptOutcome, DEPOSED_LEADER_GRACE, Effect, Executor, Leadership, RequestError, Retry,
    RetryStep,
};
use crate::request::{AdminRequest, ReadError, ReplicaRequest, Reply, WriteOutcome};
use raftwerk_core::trace::Role;
use raftwerk_core::{ReadPath, Refusal, Time};
use raftwerk_kv::{Command, Request};
use raftwerk_wire::client::{ChangeRequest, Problem};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::KeyRange;
use table::{CallState, OpenCall, StepResult};

/// The best node for a read that any replica of a range can serve. `is_reachable` takes a node ID,
/// and `is_diverged` a replica ID.
pub fn best_replica_node(
    range: &KeyRange,
    leader: Option<NodeId>,
    is_reachable: impl Fn(NodeId) -> bool,
    is_diverged: impl Fn(ReplicaId) -> bool,
) -> Option<NodeId> {
    let reachable = range
        .replicas
        .iter()
        .filter(|replica| is_reachable(replica.node) && !is_diverged(replica.id));
    // Prefer a replica that is not being added, then one that is not being removed, then the
    // leader.
    let best = reachable.min_by_key(|replica| {
        (
            replica.arriving,
            replica.leaving,
            Some(replica.node) != leader,
        )
    });
    best.map(|replica| replica.node)
}

/// Whether a call's result comes from the leader's store. A change of the settings does not count,
/// because a diverged leader must still be able to record the result of a comparison.
fn needs_intact_leader(call: &Call) -> bool {
    match call.request.unguarded() {
        ReplicaRequest::Write(entry) => !Request::decode(entry)
            .is_ok_and(|request| matches!(request.command, Command::SetSettings { .. })),
        ReplicaRequest::Admin(_) => false,
        _ => call.policy.executor != Executor::Local,
    }
}

impl<C: Caller> Node<C> {
    /// The caller of an attempt in progress, unless the node made the call itself.
    #[must_use]
    pub fn caller(&self, attempt: AttemptId) -> Option<&C> {
        match &self.calls.open.get(&attempt)?.owner {
            CallOwner::Caller(caller) => Some(caller),
            _ => None,
        }
    }

    /// Ends a forwarded attempt. Returns the caller if the driver should deliver this result to it.
    pub fn complete(&mut self, attempt: AttemptId, result: AttemptResult) -> Option<C> {
        match result {
            AttemptResult::Replied(reply) => self.on_reply(attempt, reply),
            AttemptResult::Succeeded => match self.calls.remove(attempt)?.owner {
                CallOwner::Caller(caller) => Some(caller),
                _ => unreachable!("the node's own calls need a decoded reply"),
            },
            AttemptResult::Resend => {
                let open = self.calls.open.get(&attempt)?;
                assert_eq!(open.call.policy.effect, Effect::None);
                if let CallState::Forwarded { node, .. } = open.state {
                    self.outputs.push_back(open.forward(attempt, node));
                }
                None
            }
            AttemptResult::Failed(outcome, failure) => {
                self.fail(attempt, outcome, AttemptError::Reported(failure));
                None
            }
        }
    }

    /// Handles a replica's reply to an attempt. Returns the caller if the reply is final.
    pub(super) fn on_reply(&mut self, attempt: AttemptId, reply: &Reply) -> Option<C> {
        let open = self.calls.remove(attempt)?;
        let step_result = match open.failure_of(reply) {
            Some(outcome) => {
                StepResult::Failed(outcome, Box::new(AttemptError::Replied(reply.clone())))
            }
            None => match open.owner {
                CallOwner::Caller(caller) => return Some(caller),
                _ => StepResult::Succeeded(Box::new(reply.clone())),
            },
        };
        self.calls.ready.push_back((open, step_result));
        self.has_work = true;
        None
    }

    pub(super) fn begin_call(&mut self, call: Call, owner: CallOwner<C>) {
        self.calls.new.push_back((call, owner));
        self.has_work = true;
    }

    fn fail(&mut self, attempt: AttemptId, outcome: AttemptOutcome, failure: AttemptError) {
        self.end_step(attempt, StepResult::Failed(outcome, Box::new(failure)));
    }

    fn end_step(&mut self, id: AttemptId, result: StepResult) {
        if let Some(open) = self.calls.remove(id) {
            self.calls.ready.push_back((open, result));
            self.has_work = true;
        }
    }

    /// Fails an attempt whose local replica is not running. That is final for a call that only the
    /// local replica may execute. Other calls can be retried, because another replica may lead.
    pub(super) fn fail_unstarted(&mut self, attempt: AttemptId) {
        let open = self.calls.open.get(&attempt);
        let outcome = match open.map(|open| open.call.policy.executor) {
            Some(Executor::Local) => AttemptOutcome::Rejected,
            _ => AttemptOutcome::NotExecuted,
        };
        let was_submitted = false;
        self.fail(attempt, outcome, AttemptError::Stopped(was_submitted));
    }

    /// Fails the attempts at a local replica that has stopped.
    pub(super) fn fail_local_attempts(&mut self, group: GroupId) {
        for (id, state) in self.calls.of_group(group) {
            if let CallState::Local = state {
                let was_submitted = true;
                self.fail(
                    id,
                    AttemptOutcome::Unknown,
                    AttemptError::Stopped(was_submitted),
                );
            }
        }
    }

    /// Handles a leader change: waiting calls retry now, and calls at the deposed leader get a
    /// short grace period.
    pub(super) fn wake_calls(&mut self, now: Time, group: GroupId, leadership: Leadership) {
        for (id, state) in self.calls.of_group(group) {
            match state {
                CallState::Waiting { term } if leadership.is_after(term) => {
                    self.end_step(id, StepResult::WaitElapsed);
                }
                CallState::Forwarded { term, .. } if leadership.is_after(term) => {
                    let mut open = self.calls.remove(id).expect("the call is open");
                    open.state = CallState::LeaderDeposed;
                    open.deadline = open.deadline.min(now + DEPOSED_LEADER_GRACE);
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
            .filter(|(due, _)| *due <= now)
        {
            self.time_out(id);
        }
        while let Some((_, id)) = self.calls.throttle.next().filter(|(due, _)| *due <= now) {
            let open = self.calls.remove(id).expect("a throttled call is open");
            self.resume_call(now, open, StepResult::QueuingEnded, env);
        }
        while let Some((open, step_result)) = self.calls.ready.pop_front() {
            self.resume_call(now, open, step_result, env);
        }
        while let Some((call, owner)) = self.calls.new.pop_front() {
            // A backup of a cluster that has yielded is a stale read. The driver rejects other reads.
            let may_be_backup = || {
                self.admission.has_yielded()
                    && matches!(call.request, ReplicaRequest::Read { path: None, .. })
            };
            if !self.admission.is_participating() && !may_be_backup() {
                self.end_call(
                    now,
                    owner,
                    Err(RequestError::Failed(Box::new(AttemptError::NotAdmitted))),
                    env,
                );
                continue;
            }
            self.start_call(now, call, owner, env);
        }
    }

    /// Creates a call's retry state, and performs its first step.
    pub(super) fn start_call(
        &mut self,
        now: Time,
        call: Call,
        owner: CallOwner<C>,
        env: &impl Environment,
    ) {
        let local_id = (call.replica != LocalReplicaPolicy::None).then_some(self.id);
        let mut retry = Retry::new(now, local_id, call.policy);
        let step = retry.next(now, self.target_of(&call, env));
        let open = OpenCall {
            attempt_started: now,
            queue_until: now + call.queue_for,
            call,
            owner,
            retry,
            state: CallState::Local,
            deadline: Time::NEVER,
        };
        self.take_step(now, Box::new(open), step, env);
    }

    /// Ends a call's current step at its deadline. A timed-out attempt may have been executed.
    fn time_out(&mut self, id: AttemptId) {
        let failure = match self.calls.open[&id].state {
            CallState::Waiting { .. } => return self.end_step(id, StepResult::WaitElapsed),
            CallState::Backoff => return self.end_step(id, StepResult::QueuingEnded),
            CallState::Throttled => {
                let overloaded = Reply::Write(WriteOutcome::Rejected(Refusal::Overloaded));
                return self.fail(
                    id,
                    AttemptOutcome::Rejected,
                    AttemptError::Replied(overloaded),
                );
            }
            CallState::Local => AttemptError::TimedOut,
            CallState::LeaderDeposed => AttemptError::LeaderDeposed,
            CallState::Forwarded { node, .. } => {
                self.outputs.push_back(Output::PeerTimedOut(node));
                AttemptError::ForwardTimedOut
            }
        };
        self.fail(id, AttemptOutcome::Unknown, failure);
    }

    /// Picks a call's next step from the result of its last one.
    fn resume_call(
        &mut self,
        now: Time,
        mut open: Box<OpenCall<C>>,
        result: StepResult,
        env: &impl Environment,
    ) {
        if open.is_abandoned(now) {
            return;
        }
        let leadership = self.target_of(&open.call, env);
        let step = match result {
            StepResult::Succeeded(reply) => return self.end_call(now, open.owner, Ok(*reply), env),
            StepResult::WaitElapsed => open.retry.next(now, leadership),
            StepResult::QueuingEnded => {
                open.retry
                    .after_queuing(now, leadership, now.since(open.attempt_started))
            }
            StepResult::Failed(_, failure) if open.backs_off(now, &failure) => {
                return self.calls.back_off(now, open);
            }
            // A client decides whether to retry on overload, but an internal task has no client, so
            // it retries here.
            StepResult::Failed(_, failure)
                if matches!(open.owner, CallOwner::Task(_)) && failure.is_overload() =>
            {
                open.retry
                    .after_failure(now, leadership, AttemptOutcome::NotExecuted, failure)
            }
            // In a range, the core's leader hint is a replica ID and not a node ID. Replace the
            // hint with the leader that this node knows.
            StepResult::Failed(AttemptOutcome::NotLeader(_), failure)
                if open.call.group != super::MAIN =>
            {
                open.retry.after_failure(
                    now,
                    leadership,
                    AttemptOutcome::NotLeader(leadership),
                    failure,
                )
            }
            StepResult::Failed(outcome, failure) => {
                open.retry.after_failure(now, leadership, outcome, failure)
            }
        };
        self.take_step(now, open, step, env);
    }

    /// Performs a step: forwards the request, queues it locally, waits, or ends the call.
    fn take_step(
        &mut self,
        now: Time,
        mut open: Box<OpenCall<C>>,
        step: RetryStep<Box<AttemptError>>,
        env: &impl Environment,
    ) {
        let group = open.call.group;
        // An idempotent write (one with a session) is the only write that is retried after an
        // unknown outcome, so an earlier attempt of it may have been executed.
        let may_be_executed = open.call.policy.effect == Effect::Idempotent;
        let (state, until) = match step {
            RetryStep::GiveUp(err) if open.call.falls_back => {
                return self.fall_back(now, *open, err, env);
            }
            RetryStep::GiveUp(err) => return self.end_call(now, open.owner, Err(err), env),
            // The group was removed after its keys migrated, so it will never have a leader again.
            // Fail at once, unless that error would hide an attempt that may have been executed.
            RetryStep::Wait { .. } if !may_be_executed && self.view().map.is_retired(group) => {
                let err = RequestError::Failed(Box::new(AttemptError::Retired));
                return self.end_call(now, open.owner, Err(err), env);
            }
            RetryStep::Wait { until, term } => (CallState::Waiting { term }, until),
            RetryStep::Forward { node, term, until } => {
                (CallState::Forwarded { node, term }, until)
            }
            // A write is held back during a backup, or behind other large writes. If its state is
            // `Throttled`, the throttle has just released it, so it must not be queued again.
            RetryStep::Local { .. }
                if !matches!(open.state, CallState::Throttled)
                    && self.calls.throttle.delays(now, &open.call) =>
            {
                (CallState::Throttled, open.queue_until)
            }
            RetryStep::Local { until } => (CallState::Local, until),
        };
        let id = self.calls.next_id();
        open.state = state;
        open.attempt_started = now;
        open.deadline = until;
        if let CallState::Forwarded { node, .. } = state {
            self.outputs.push_back(open.forward(id, node));
        }
        self.calls.insert(id, open);
        match state {
            CallState::Local => self.attempt_locally(now, id, env),
            // The next leader may have been elected during the previous attempt.
            CallState::Waiting { term } if self.group(group).leadership.is_after(term) => {
                self.end_step(id, StepResult::WaitElapsed)
            }
            _ => {}
        }
    }

    /// Handles the failure of a call with [`Call::falls_back`] set. A stale read that failed
    /// because the replica is still starting is retried with ReadIndex. If that retry fails too,
    /// the caller gets the original `Starting` error.
    fn fall_back(
        &mut self,
        now: Time,
        mut open: OpenCall<C>,
        mut err: RequestError<Box<AttemptError>>,
        env: &impl Environment,
    ) {
        let starting = Reply::Read(Err(ReadError::Starting));
        // A stale read has no `path`. A read that has one is therefore the retry, which has failed.
        if let ReplicaRequest::Read { path, .. } = &mut open.call.request {
            if path.is_some() {
                err = RequestError::Failed(Box::new(AttemptError::Replied(starting)));
            } else if let RequestError::Failed(failure) = &err
                && matches!(&**failure, AttemptError::Replied(reply) if *reply == starting)
            {
                *path = Some(ReadPath::Follower);
                return self.begin_call(open.call, open.owner);
            }
        }
        self.end_call(now, open.owner, Err(err), env);
    }

    /// Queues a call at the local replica. Permissions were checked when the call arrived, and it
    /// may have waited since. It therefore fails with `StaleSettings` if that check may be
    /// outdated.
    fn attempt_locally(&mut self, now: Time, id: AttemptId, env: &impl Environment) {
        let call = self.calls.open[&id].call.clone();
        let Call { group, force, .. } = call;
        if matches!(call.replica, LocalReplicaPolicy::Only(replica) if !self.is_running(group, replica))
        {
            return self.fail_unstarted(id);
        }
        // A diverged leader is about to step down, so the call waits for its successor.
        if self.is_diverged(group, env)
            && self[group].raft().view().role() == Role::Leader
            && needs_intact_leader(&call)
        {
            // Nodes of every version retry a forwarded request after `NoLeader`.
            let detail = "the leader differs from the majority. Nothing was done; try again";
            let error = AttemptError::Reported(Problem::new(ErrorKind::NoLeader, detail));
            return self.fail(id, AttemptOutcome::NotExecuted, error);
        }
        // The caller's permissions were checked at a settings revision that this node cannot
        // confirm as current.
        if call.settings.is_some() && call.settings != self[super::MAIN].current_settings() {
            return self.fail(id, AttemptOutcome::Rejected, AttemptError::StaleSettings);
        }
        // The call has no user, and authentication has been enabled since it arrived.
        let settings = self[super::MAIN].settings();
        if call.is_anonymous && settings.is_some_and(|settings| settings.access.enabled) {
            return self.fail(id, AttemptOutcome::Rejected, AttemptError::StaleSettings);
        }
        // The applied settings may lag. While the call waited, this node may have received the
        // entry that enables authentication, or a snapshot that covers that entry, and then become
        // the leader. `auth_epoch` is a counter that rises in both cases.
        if let Some(epoch) = call.auth_epoch {
            if epoch != env.auth_epoch() {
                return self.fail(id, AttemptOutcome::Rejected, AttemptError::StaleSettings);
            }
            // A snapshot of `main` that is still loading may enable authentication, so retry later.
            let main = &self[super::MAIN];
            let leads_main = main.raft().view().role() == Role::Leader;
            if group == super::MAIN && leads_main && main.is_installing() {
                return self.fail(
                    id,
                    AttemptOutcome::NotExecuted,
                    AttemptError::LoadingSnapshot,
                );
            }
        }
        if let Some(error) = self.space_rejection(id, &call) {
            return self.fail(id, AttemptOutcome::Rejected, error);
        }
        let request = match call.guard {
            Some(guard) => ReplicaRequest::Guarded(guard, Box::new(call.request)),
            None => call.request,
        };
        // A membership change first passes the availability checks, except in a direct call.
        if call.policy.executor != Executor::Direct
            && let ReplicaRequest::Admin(AdminRequest::Change(change)) = request
        {
            self.begin_change(
                now,
                ChangeRequest { change, force },
                ChangeRequester::Attempt(id),
            );
        } else if !self.enqueue(group, request, Recipient::Attempt(id)) {
            self.fail_unstarted(id);
        }
    }

    /// The error for a client's write that exceeds a limit of the group, if this node leads it.
    fn space_rejection(&mut self, id: AttemptId, call: &Call) -> Option<AttemptError> {
        let ReplicaRequest::Write(entry) = call.request.unguarded() else {
            return None;
        };
        let replica = self.running(call.group)?;
        let settings = self[super::MAIN].settings()?;
        let checked = check_at_leader(
            settings,
            call.group,
            replica.store(),
            call.quota_bytes,
            entry,
        );
        if checked.as_ref().is_ok_and(OverfullPrefixes::is_empty)
            || replica.raft().view().role() != Role::Leader
            || self.caller(id).is_none()
        {
            return None;
        }
        // A write that has to wait backs off, as it does while the log is full.
        let overloaded = Reply::Write(WriteOutcome::Rejected(Refusal::Overloaded));
        match checked {
            Ok(prefixes) => (!self.calls.enter_prefixes(id, call.group, prefixes))
                .then_some(AttemptError::Replied(overloaded)),
            Err(problem) => Some(AttemptError::Reported(*problem)),
        }
    }

    /// The node to send a call to: the leader, or for [`Executor::Any`], the best reachable
    /// replica.
    fn target_of(&mut self, call: &Call, env: &impl Environment) -> Leadership {
        let mut leadership = self.group(call.group).leadership;
        if matches!(call.policy.executor, Executor::Leader | Executor::Any)
            && let Some(leader) = env.relayed_leader(call.group)
        {
            leadership.leader = Some(leader);
        } else if call.policy.executor == Executor::Any {
            let is_diverged = |replica| env.is_diverged(call.group, replica);
            let is_reachable = |node| node == self.id || env.is_reachable(node);
            let range = self.view().map.group(call.group);
            let best = range.and_then(|range| {
                best_replica_node(range, leadership.leader, is_reachable, is_diverged)
            });
            leadership.leader = best.or(leadership.leader);
        }
        leadership
    }

    /// Delivers a call's final result to the client or internal task that started it.
    fn end_call(
        &mut self,
        now: Time,
        owner: CallOwner<C>,
        result: Result<Reply, RequestError<Box<AttemptError>>>,
        env: &impl Environment,
    ) {
        match (owner, result) {
            (CallOwner::Caller(caller), Err(err)) => {
                self.outputs.push_back(Output::Failed(caller, err))
            }
            (CallOwner::Caller(_), Ok(_)) => unreachable!("`on_reply` returns this caller"),
            (CallOwner::Task(task), result) => self.on_task_reply(now, task, result, env),
            (CallOwner::Cleanup(number), result) => self.cleanup_ended(now, number, result),
            (CallOwner::Expiry(group), _) => self.expiry_ended(now, group),
            (CallOwner::Rerouted(rerouted), result) => {
                self.on_map_read(now, rerouted, result.is_ok())
            }
            (CallOwner::Confirmation, result) => self.on_confirmation_result(now, result.is_ok()),
        }
    }
}
