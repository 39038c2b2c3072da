//! Changes the members of `main` at its leader, unless the cluster would stop ([`outlook`]).
//!
//! An objection may be temporary, so a change is rechecked for a while: an earlier change finishes, a
//! new learner connects, and every live voter responds within an election timeout.

use super::tasks::TaskId;
use super::{AttemptId, Caller, Environment, MAIN, Node, Output, Recipient};
use crate::forward::REQUEST;
use crate::members::{Objection, outlook};
use crate::placement::Ending;
use crate::request::{AdminOutcome, AdminRequest, Reply, Request};
use raftwerk_core::trace::Role;
use raftwerk_core::{Outcome, Refusal, Span, Time};
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::view::NodeView;

/// The delay before a rejected change is rechecked.
const LOOK_AGAIN: Span = Span::millis(20);

/// A change waits this long for an objection to pass. The rest of the time of a request is for the change
/// itself.
const PATIENCE: Span = Span::millis(3_000);

/// And at most this long for silent voters.
const SILENCE: Span = Span::millis(1_000);

/// Who wants a change.
#[derive(Clone)]
pub(super) enum Asker<C> {
    Caller(C),
    Attempt(AttemptId),
    Task(TaskId),
}

/// A change that has not ended.
#[derive(Clone)]
pub(super) struct Examination<C> {
    number: u64,
    wish: ChangeRequest,
    asker: Asker<C>,
    asked: Time,
    /// Only later responses from voters count, because an earlier one may come from a node that has
    /// just died.
    since: Time,
    state: State,
}

#[derive(Clone)]
enum State {
    Due(Time),
    /// The core has it.
    Begun,
    Ended(AdminOutcome),
}

impl<C> Examination<C> {
    pub fn due(&self) -> Time {
        match (&self.state, &self.asker) {
            (State::Due(due), _) => *due,
            (State::Ended(_), _) => Time(0),
            (State::Begun, Asker::Task(_)) => self.asked + REQUEST,
            // The core ends it in any case, and the caller has a time limit of its own.
            (State::Begun, Asker::Caller(_) | Asker::Attempt(_)) => Time::NEVER,
        }
    }

    /// For how long an objection may pass; `None`: it is overruled.
    fn patience(&self, why: &Objection, leader: &NodeView) -> Option<Span> {
        let timer = leader.check_quorum.unwrap_or_default();
        Some(match why {
            Objection::SilentVoter(_) | Objection::NoMajority { .. } if self.wish.force => {
                return None;
            }
            Objection::NoMajority { .. } => Span(timer.due.saturating_sub(timer.set)).min(SILENCE),
            Objection::SilentVoter(_) | Objection::Pending(_) => PATIENCE,
            _ => Span(0),
        })
    }
}

impl<C: Caller> Node<C> {
    /// Changes the members of `main`, if this node leads it. Ends with an [`Output::MembersChanged`].
    pub(super) fn change_members(&mut self, now: Time, wish: ChangeRequest, caller: C) {
        self.begin_change(now, wish, Asker::Caller(caller));
    }

    pub(super) fn begin_change(&mut self, now: Time, wish: ChangeRequest, asker: Asker<C>) {
        self.examinations.push(Examination {
            number: self.tasks.new_id().0,
            wish,
            asker,
            asked: now,
            since: now,
            state: State::Due(now),
        });
        self.is_dirty = true;
    }

    /// The replica of `main` has ended a change.
    pub(super) fn change_replied(&mut self, number: u64, reply: &Reply) {
        let change = self.examinations.iter_mut().find(|it| it.number == number);
        if let (Some(change), Reply::Admin(outcome)) = (change, reply) {
            change.state = State::Ended(outcome.clone());
        }
    }

    /// Lets the changes that are due go on.
    pub(super) fn examine_changes(&mut self, now: Time, world: &impl Environment) {
        let due: Vec<_> = self
            .examinations
            .extract_if(.., |it| it.due() <= now)
            .collect();
        for mut change in due {
            let is_abandoned = match &change.asker {
                Asker::Caller(caller) => caller.is_gone(now),
                Asker::Attempt(attempt) => self.calls.is_abandoned(now, *attempt),
                Asker::Task(_) => false,
            };
            if is_abandoned {
                continue;
            }
            change.state = match std::mem::replace(&mut change.state, State::Begun) {
                State::Due(_) => self.examine(now, &change, world),
                // Another change came first, or this leader has only just been elected.
                State::Ended(AdminOutcome::Refused(Refusal::ChangePending | Refusal::NotReady))
                    if now.since(change.asked) < PATIENCE =>
                {
                    change.since = now + LOOK_AGAIN;
                    State::Due(change.since)
                }
                State::Ended(outcome) => {
                    self.end_change(now, change.asker, outcome);
                    continue;
                }
                State::Begun => State::Ended(AdminOutcome::Refused(Refusal::TimedOut)),
            };
            self.is_dirty |= change.due() <= now;
            self.examinations.push(change);
        }
    }

    /// At a follower, the core rejects it.
    fn examine(&mut self, now: Time, change: &Examination<C>, world: &impl Environment) -> State {
        let (main, what) = (&self[MAIN], &change.wish.change);
        let leader = NodeView::of(main.raft(), main.store(), now.0, 0);
        if leader.role == Role::Leader
            && let Err(why) = outlook::examine(&leader, what, &world.used_ids(), change.since.0)
            && let Some(timeout) = change.patience(&why, &leader)
        {
            return match now.since(change.asked) < timeout {
                true => State::Due(now + LOOK_AGAIN),
                false => State::Ended(AdminOutcome::Impossible(why)),
            };
        }
        let request = Request::Admin(AdminRequest::Change(what.clone()));
        self.enqueue(MAIN, request, Recipient::Change(change.number));
        State::Begun
    }

    fn end_change(&mut self, now: Time, asker: Asker<C>, outcome: AdminOutcome) {
        match (asker, outcome) {
            (Asker::Attempt(attempt), outcome) => {
                if let Some(caller) = self.replied(attempt, &Reply::Admin(outcome.clone())) {
                    self.outputs
                        .push_back(Output::MembersChanged(caller, outcome));
                }
            }
            (Asker::Caller(caller), outcome) => {
                self.outputs
                    .push_back(Output::MembersChanged(caller, outcome));
            }
            (Asker::Task(task), AdminOutcome::Ended(end))
                if matches!(end.outcome, Outcome::Committed(_)) =>
            {
                self.end_task(now, task, Ok(Ending::Done));
            }
            (Asker::Task(task), _) => self.end_task(now, task, Ok(Ending::Failed)),
        }
    }
}
