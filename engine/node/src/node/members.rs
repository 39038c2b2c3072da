//! Membership changes of `main` at its leader, with availability checks ([`safety`]).
//!
//! A failed check may be temporary, so it is repeated for a while: an earlier change finishes, a
//! new learner connects, or a live voter responds within an election timeout.

use super::tasks::TaskId;
use super::{AttemptId, Caller, Environment, MAIN, Node, Output, Recipient};
use crate::forward::REQUEST_TIMEOUT;
use crate::members::{MembershipError, safety};
use crate::placement::TaskOutcome;
use crate::request::{AdminOutcome, AdminRequest, ReplicaRequest, Reply};
use raftwerk_core::trace::Role;
use raftwerk_core::{Outcome, Refusal, Span, Time};
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::view::NodeView;

/// The delay before a rejected change is rechecked.
const RECHECK_DELAY: Span = Span::millis(20);

/// How long a change waits for its checks to pass. The rest of the request timeout is for the
/// change itself.
const MAX_WAIT: Span = Span::millis(3_000);

/// The limit on waiting for a majority of the voters to respond. It is below [`MAX_WAIT`], because
/// a live voter responds within an election timeout, while a new node may still be connecting.
const MAX_QUORUM_WAIT: Span = Span::millis(1_000);

/// Who requested a change.
#[derive(Clone)]
pub(super) enum ChangeRequester<C> {
    Caller(C),
    Attempt(AttemptId),
    Task(TaskId),
}

/// A membership change in progress.
#[derive(Clone)]
pub(super) struct PendingMemberChange<C> {
    /// Matches the replica's reply to this change ([`Recipient::Change`]).
    number: u64,
    request: ChangeRequest,
    requester: ChangeRequester<C>,
    requested_at: Time,
    /// A voter counts as responsive only if it has responded since this time. An earlier response
    /// may come from a node that has just died.
    responsive_since: Time,
    state: State,
}

#[derive(Clone)]
enum State {
    /// The safety checks run at this time.
    Due(Time),
    /// The change is queued at the replica of `main`, or in progress there.
    Submitted,
    Ended(AdminOutcome),
}

impl<C> PendingMemberChange<C> {
    pub fn due(&self) -> Time {
        match (&self.state, &self.requester) {
            (State::Due(due), _) => *due,
            // The outcome is reported at once.
            (State::Ended(_), _) => Time(0),
            // A placement task has no timeout of its own.
            (State::Submitted, ChangeRequester::Task(_)) => self.requested_at + REQUEST_TIMEOUT,
            // The core always completes it, and the caller has its own timeout.
            (State::Submitted, ChangeRequester::Caller(_) | ChangeRequester::Attempt(_)) => {
                Time::NEVER
            }
        }
    }

    /// How long after the request a failed safety check is repeated before the change is rejected.
    /// Returns `None` if the operator's `force` flag overrides the check.
    fn max_wait(&self, err: &MembershipError, leader: &NodeView) -> Option<Span> {
        // The leader sets its CheckQuorum timer one period before the timer is due.
        let timer = leader.check_quorum.unwrap_or_default();
        let check_quorum_period = Span(timer.due.saturating_sub(timer.set));
        Some(match err {
            MembershipError::UnreachableVoter(_) | MembershipError::NoMajority { .. }
                if self.request.force =>
            {
                return None;
            }
            MembershipError::NoMajority { .. } => {
                // A live voter responds within one CheckQuorum period.
                check_quorum_period.min(MAX_QUORUM_WAIT)
            }
            MembershipError::UnreachableVoter(_) | MembershipError::Pending(_) => MAX_WAIT,
            // Any other error rejects the change at once.
            _ => Span(0),
        })
    }
}

impl<C: Caller> Node<C> {
    /// Changes the members of `main`, if this node leads it. Ends with an [`Output::MembersChanged`].
    pub(super) fn change_members(&mut self, now: Time, request: ChangeRequest, caller: C) {
        self.begin_change(now, request, ChangeRequester::Caller(caller));
    }

    pub(super) fn begin_change(
        &mut self,
        now: Time,
        request: ChangeRequest,
        requester: ChangeRequester<C>,
    ) {
        self.member_changes.push(PendingMemberChange {
            // Any unique number will do, so take one from the counter of task IDs.
            number: self.tasks.new_id().0,
            request,
            requester,
            requested_at: now,
            responsive_since: now,
            state: State::Due(now),
        });
        self.has_work = true;
    }

    /// Handles the reply from the replica of `main`.
    pub(super) fn on_member_change_reply(&mut self, number: u64, reply: &Reply) {
        let change = self
            .member_changes
            .iter_mut()
            .find(|change| change.number == number);
        if let (Some(change), Reply::Admin(outcome)) = (change, reply) {
            change.state = State::Ended(outcome.clone());
        }
    }

    /// Advances each membership change that is due: checks and submits it, schedules a retry, or
    /// reports its outcome. A change whose client has stopped waiting is dropped.
    pub(super) fn advance_member_changes(&mut self, now: Time, env: &impl Environment) {
        let due: Vec<_> = self
            .member_changes
            .extract_if(.., |change| change.due() <= now)
            .collect();
        for mut change in due {
            let is_abandoned = match &change.requester {
                ChangeRequester::Caller(caller) => caller.is_abandoned(now),
                ChangeRequester::Attempt(attempt) => self.calls.is_abandoned(now, *attempt),
                ChangeRequester::Task(_) => false,
            };
            if is_abandoned {
                continue;
            }
            change.state = match std::mem::replace(&mut change.state, State::Submitted) {
                State::Due(_) => self.check_and_submit(now, &change, env),
                // Another change came first, or this leader has only just been elected. Neither
                // lasts long, so retry. The repeated safety check needs fresh responses from the
                // voters.
                State::Ended(AdminOutcome::Rejected(
                    Refusal::ChangePending | Refusal::NotReady,
                )) if now.since(change.requested_at) < MAX_WAIT => {
                    change.responsive_since = now + RECHECK_DELAY;
                    State::Due(change.responsive_since)
                }
                State::Ended(outcome) => {
                    self.end_change(now, change.requester, outcome);
                    continue;
                }
                // A submitted change is due only when its timeout has passed without a reply.
                State::Submitted => State::Ended(AdminOutcome::Rejected(Refusal::TimedOut)),
            };
            self.has_work |= change.due() <= now;
            self.member_changes.push(change);
        }
    }

    /// Checks that a change is safe for the cluster's availability, and queues it for Raft. A
    /// failed check is repeated for a while, because a node may respond soon. A follower skips the
    /// checks, because Raft rejects the change there anyway.
    fn check_and_submit(
        &mut self,
        now: Time,
        change: &PendingMemberChange<C>,
        env: &impl Environment,
    ) -> State {
        let main = &self[MAIN];
        let requested = &change.request.change;
        // The checks do not look at log entries, so the view lists none.
        let shown_entries = 0;
        let view = NodeView::of(main.raft(), main.store(), now.0, shown_entries);
        if view.role == Role::Leader
            && let Err(err) =
                safety::check_change(&view, requested, &env.used_ids(), change.responsive_since.0)
            && let Some(timeout) = change.max_wait(&err, &view)
        {
            return match now.since(change.requested_at) < timeout {
                true => State::Due(now + RECHECK_DELAY),
                false => State::Ended(AdminOutcome::Invalid(err)),
            };
        }
        let request = ReplicaRequest::Admin(AdminRequest::Change(requested.clone()));
        self.enqueue(MAIN, request, Recipient::Change(change.number));
        State::Submitted
    }

    fn end_change(&mut self, now: Time, requester: ChangeRequester<C>, outcome: AdminOutcome) {
        match (requester, outcome) {
            (ChangeRequester::Attempt(attempt), outcome) => {
                if let Some(caller) = self.on_reply(attempt, &Reply::Admin(outcome.clone())) {
                    self.outputs
                        .push_back(Output::MembersChanged(caller, outcome));
                }
            }
            (ChangeRequester::Caller(caller), outcome) => {
                self.outputs
                    .push_back(Output::MembersChanged(caller, outcome));
            }
            (ChangeRequester::Task(task), AdminOutcome::Completed(result))
                if matches!(result.outcome, Outcome::Committed(_)) =>
            {
                self.end_task(now, task, Ok(TaskOutcome::Done));
            }
            (ChangeRequester::Task(task), _) => self.end_task(now, task, Ok(TaskOutcome::Failed)),
        }
    }
}
