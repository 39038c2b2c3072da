//! What the processes of a cluster send to each other, beside the messages of Raft: signs of life, the
//! reports of leaders, and the writes that they forward.
//!
//! As over TCP, a write and its reply wait while one of the machines is frozen or cut off. If a connection
//! breaks, the sender does not know the outcome, and its write may still arrive much later.

use super::Cluster;
use super::machine::LATELY;
use crate::node::Caller;
use raftwerk_node::forward::{End, Executor, Outcome, RetryWindow};
use raftwerk_node::node::{AttemptId, AttemptResult, Call, Failure, Input};
use raftwerk_node::{Reply, Request};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::LeaderReport;
use raftwerk_wire::view::NodeCondition::Crashed;

/// In a storm of hand-overs, at least so many of a million forwarded writes find their connection broken.
const BROKEN_PER_MILLION: u32 = 40_000;
/// How late such a write may arrive, microseconds.
const LATEST: u64 = 3_000_000;

/// Something on its way from one machine to another.
#[derive(Clone)]
pub(super) struct Letter {
    from: u64,
    to: u64,
    due: u64,
    attempt: AttemptId,
    /// The life of the machine that has made that attempt.
    life: u64,
    content: Content,
}

#[derive(Clone)]
pub(super) enum Content {
    /// For the leader of this group.
    Request(u32, Request),
    Reply(Reply),
    NoReply(Outcome),
}

impl Content {
    /// The answer to a forwarded request whose call has ended like this.
    pub fn of(end: End<Box<Failure>>) -> Content {
        let End::Failed(failure) = end else {
            return Content::NoReply(Outcome::NotExecuted);
        };
        match *failure {
            Failure::Replied(reply) => Content::Reply(reply),
            Failure::Stopped(false) | Failure::Retired => Content::NoReply(Outcome::NotExecuted),
            _ => Content::NoReply(Outcome::Unknown),
        }
    }
}

impl Cluster {
    /// A machine sends one frame to every other in each tick, which is also its sign of life.
    pub(super) fn send_frames(&mut self, from: usize, reports: &[LeaderReport]) {
        let now = self.now;
        for to in (0..self.machines.len()).filter(|to| *to != from) {
            let is_lost = self.luck.chance(self.setup.network.loss_per_million);
            if is_lost || !self.machines[from].reaches(&self.machines[to]) {
                continue;
            }
            self.machines[to].contacts[from] = now + LATELY;
            self.tell(to, Input::Reports(from as u64 + 1, reports.to_vec()));
        }
    }

    /// A process sends a request of its own to the leader of a group.
    pub(super) fn forward(&mut self, at: usize, to: u64, attempt: AttemptId, request: Content) {
        if self.machine(to).condition == Crashed {
            return self.fail(at, attempt, Outcome::NotExecuted);
        }
        let least = u32::from(self.storms_hand_overs()) * BROKEN_PER_MILLION;
        let mut due = self.now;
        if self
            .luck
            .chance(self.setup.network.loss_per_million.max(least))
        {
            self.fail(at, attempt, Outcome::Unknown);
            due += self.luck.below(LATEST) >> self.luck.below(8);
        }
        let (from, life) = (self.machines[at].id, self.machines[at].life);
        self.letters.push(Letter {
            from,
            to,
            due,
            attempt,
            life,
            content: request,
        });
    }

    /// A process answers a request that was forwarded to it.
    pub(super) fn send_back(&mut self, at: usize, caller: &Caller, content: Content) {
        if let Caller::Forwarded {
            from: to,
            life,
            attempt,
        } = *caller
        {
            let (from, due) = (self.machines[at].id, self.now);
            self.letters.push(Letter {
                from,
                to,
                due,
                attempt,
                life,
                content,
            });
        }
    }

    /// Sends the replies of the last tick, and delivers all that can arrive.
    pub(super) fn deliver_letters(&mut self) {
        for place in 0..self.places() {
            for replica in 0..self.group_at(place).seats.len() {
                let group = self.group_at(place);
                let at = group.seats[replica].node as usize - 1;
                for (caller, reply) in std::mem::take(&mut group.world.nodes[replica].replies) {
                    self.send_back(at, &caller, Content::Reply(reply));
                }
            }
        }
        for letter in std::mem::take(&mut self.letters) {
            let (from, to) = (self.machine(letter.from), self.machine(letter.to));
            if self.now >= letter.due && from.reaches(to) {
                self.deliver(letter);
            } else if to.condition != Crashed && !from.is_gone {
                self.letters.push(letter);
            }
        }
    }

    /// Whether a letter is on its way that will arrive unless something happens.
    pub(super) fn has_letters(&self) -> bool {
        let arrives = |it: &Letter| self.machine(it.from).reaches(self.machine(it.to));
        self.letters.iter().any(arrives)
    }

    fn deliver(&mut self, letter: Letter) {
        let Letter {
            from,
            attempt,
            life,
            ..
        } = letter;
        let at = letter.to as usize - 1;
        // Each life numbers its attempts anew.
        let is_awaited = life == self.machines[at].life;
        let process = self.process(at).expect("it was reached");
        match letter.content {
            Content::Request(group, request) => {
                let mut call = Call::new(group, request, RetryWindow::Short);
                call.policy.executor = Executor::LeaderHere;
                self.tell(
                    at,
                    Input::Call(
                        call,
                        Caller::Forwarded {
                            from,
                            life,
                            attempt,
                        },
                    ),
                );
            }
            Content::Reply(reply) if is_awaited => {
                drop(process.complete(attempt, AttemptResult::Replied(&reply)))
            }
            Content::NoReply(outcome) if is_awaited => self.fail(at, attempt, outcome),
            Content::Reply(_) | Content::NoReply(_) => {}
        }
    }

    pub(super) fn fail(&mut self, at: usize, attempt: AttemptId, outcome: Outcome) {
        let kind = match outcome {
            Outcome::Unknown => ErrorKind::OutcomeUnknown,
            _ => ErrorKind::NoLeader,
        };
        let process = self.process(at).expect("it runs");
        process.complete(
            attempt,
            AttemptResult::Failed(outcome, Problem::new(kind, "no reply")),
        );
    }
}
