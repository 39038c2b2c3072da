//! One node: its replicas, the requests that are on their way to one or wait for a lock, its part in the
//! cluster, and the placement of ranges.
//!
//! | file           | content                                                              |
//! |----------------|----------------------------------------------------------------------|
//! | `io`           | its options, what callers ask for, and what the driver has to do     |
//! | `groups`       | its replicas, and the leader of each group                           |
//! | `calls`        | each request goes to a replica that can serve it, here or elsewhere  |
//! | `rerouting`    | a request that an old map or a hand-over has refused waits           |
//! | `locks`        | the calls that wait for a lock, and what they leave behind           |
//! | `leases`       | shared leases follow the lease log in `main`                         |
//! | `admitting`    | whether it takes part in its cluster                                 |
//! | `tasks`        | what placement asks of `main` and of the ranges                      |
//! | `members`      | a change of the members is examined before it is made                |
//! | `confirmation` | `main` confirms the map again and again, or the ranges pause         |

mod admitting;
mod calls;
mod confirmation;
mod groups;
mod io;
mod leases;
mod locks;
mod members;
mod rerouting;
mod tasks;
#[cfg(test)]
mod tests;

pub use calls::holder;
pub use groups::{Recipient, Work};
pub use io::{
    Attempt, AttemptId, Call, Caller, ChangeError, Copying, Environment, Failure, LockStep,
    Options, Output, OwnReplica,
};
pub use rerouting::Rerouting;

use crate::admission::{Admission, PeerSet};
use crate::placement::{self, MemberState, Placement, Refusal};
use crate::settings::Settings;
use calls::Calls;
use confirmation::Confirmation;
use groups::Group;
use locks::Locks;
use members::Examination;
use raftwerk_core::{NodeId, Time};
use raftwerk_wire::ranges::RangesView;
use raftwerk_wire::record;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use tasks::Tasks;

/// The number of the group that has the settings, and all keys outside the ranges.
pub const MAIN: u32 = 0;

/// See the module. `C` is whatever the driver needs to deliver a reply to a caller.
///
/// The driver [`start`](Self::start)s the replica of `main`, and then repeats these steps. Between two
/// rounds it sleeps until new input, the [`deadline`](Self::deadline), or that of a replica.
///
/// 1. Pass on what has happened to the node: a [`call`](Self::call), the end of an attempt, a
///    [report](Self::hear).
/// 2. [`advance`](Self::advance), and carry out every output of [`poll`](Self::poll).
/// 3. Give a turn to each replica that has input, as [`Replica`](crate::Replica) describes. The driver
///    reaches it as `node[group]`, except for [`input`](Self::input), [`request`](Self::request),
///    [`advance_replica`](Self::advance_replica), [`poll_replica`](Self::poll_replica) and
///    [`poll_reply`](Self::poll_reply), which the node has to see. Then go back to 2.
#[derive(Clone)]
pub struct Node<C> {
    id: u64,
    /// By their numbers, `main` first.
    groups: Vec<Group<C>>,
    calls: Calls<C>,
    paused: rerouting::Paused<C>,
    locks: Locks<C>,
    placement: Placement,
    tasks: Tasks<C>,
    examinations: Vec<Examination<C>>,
    confirmation: Confirmation,
    admission: Admission,
    /// The core of `main` was told that the node has lost its data.
    is_shut_out: bool,
    peer_set: PeerSet,
    /// The revision of the settings whose map placement has.
    settings_revision: u64,
    replica_steps: ReplicaSteps,
    /// Something has happened that [`advance`](Self::advance) has yet to see.
    has_news: bool,
    view_has_changed: bool,
    outputs: VecDeque<Output<C>>,
    #[cfg(feature = "sabotage")]
    fault: Option<crate::Fault>,
}

impl<C: fmt::Debug> fmt::Debug for Node<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.groups.iter().map(|group| &group.replica))
            .finish()
    }
}

/// Whether the replicas of this node match its map.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplicaSteps {
    Done,
    Due,
    /// The driver is carrying one out.
    Running,
}

impl<C: Caller> Node<C> {
    /// A node that has just started, and runs no replica yet.
    #[must_use]
    pub fn new(options: Options) -> Node<C> {
        Node {
            id: options.placement.id,
            groups: vec![Group::default()],
            calls: Calls::default(),
            paused: VecDeque::new(),
            locks: Locks::default(),
            tasks: Tasks::new(&options),
            examinations: Vec::new(),
            confirmation: Confirmation::new(options.confirmed_for),
            peer_set: PeerSet::new(options.admission.is_removed()),
            admission: options.admission,
            is_shut_out: false,
            settings_revision: 0,
            replica_steps: ReplicaSteps::Done,
            has_news: false,
            view_has_changed: false,
            outputs: VecDeque::new(),
            #[cfg(feature = "sabotage")]
            fault: options.placement.fault,
            placement: Placement::new(options.placement),
        }
    }

    /// Before the first round: the log holds this replica of a range, or the note that it was destroyed.
    pub fn restore(&mut self, group: u32, replica: record::Replica) {
        self.placement.restore(group, replica);
    }

    /// The step of the last [`Output::Replica`] is done.
    pub fn replica_step_done(&mut self) {
        (self.replica_steps, self.has_news) = (ReplicaSteps::Due, true);
        self.pass_confirmation_on();
    }

    /// Does what is due. Call it after every turn of a replica, too.
    pub fn advance(&mut self, now: Time, world: &impl Environment) {
        self.follow_map();
        self.stay_in_touch(now);
        // Each part may give work to those before it.
        while self.deadline() <= now {
            self.has_news = false;
            self.next_replica_step(now);
            self.announce_leaders(now);
            self.advance_locks(now);
            self.advance_calls(now, world);
            self.end_pauses(now);
            self.examine_changes(now, world);
            self.confirm_map(now);
            self.advance_placement(now, world);
            // A round may be due at once again, if only because no time passes in here.
            if !self.has_news {
                break;
            }
        }
        if std::mem::take(&mut self.view_has_changed) {
            self.outputs.push_back(Output::View);
        }
    }

    /// The next thing to do.
    pub fn poll(&mut self) -> Option<Output<C>> {
        self.outputs.pop_front()
    }

    /// When [`advance`](Self::advance) is due. An idle cluster that does not use the map costs nothing.
    #[must_use]
    pub fn deadline(&self) -> Time {
        if self.has_news {
            return Time(0);
        }
        let examinations = self.examinations.iter().map(Examination::due);
        let due = self.calls.deadline().min(self.placement.deadline());
        let paused = self.paused.front().map_or(Time::NEVER, |(due, _)| *due);
        let due = due.min(paused).min(self.locks_due());
        examinations.fold(due.min(self.confirmation.due()), Time::min)
    }

    /// The cluster as this node saw it last.
    #[must_use]
    pub fn view(&self) -> &RangesView {
        self.placement.view()
    }

    /// Brings the [`view`](Self::view) up to date. False if this node knows no members yet.
    pub fn look(&mut self, now: Time, world: &impl Environment) -> bool {
        self.follow_map();
        self.report_own_ranges(now);
        let main = self[MAIN].raft().view();
        let Some(in_force) = main.membership() else {
            return false;
        };
        let state = |member: NodeId| MemberState {
            id: member.0,
            voter: in_force.members.voters.contains(&member),
            answers: member.0 == self.id || world.answers(member.0),
        };
        let members: Vec<MemberState> = in_force.members.all().into_iter().map(state).collect();
        let (leader, generation) = (main.leader().map(|id| id.0), self.view().map.generation);
        self.placement
            .set_members(now, generation, leader, &members);
        self.placement.set_disk_full(world.is_disk_full());
        self.view_has_changed = true;
        true
    }

    /// Whether this node is not in the middle of any change of the map or of the members.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.placement.is_idle() && self.examinations.is_empty()
    }

    /// Whether no leader has waited for a replica of this node, at some time since its start.
    pub fn has_caught_up(&mut self, now: Time) -> bool {
        self.follow_map();
        self.placement.has_caught_up(now)
    }

    /// The settings, as far as `main` has applied them here.
    fn settings(&self) -> Arc<Settings> {
        self[MAIN].settings().cloned().unwrap_or_default()
    }

    /// Gives placement the map that `main` has applied.
    fn follow_map(&mut self) {
        let revision = self[MAIN].settings().map_or(0, |now| now.revision);
        if std::mem::replace(&mut self.settings_revision, revision) == revision {
            return;
        }
        let settings = self.settings();
        self.placement.set_map(&settings.ranges);
        self.paused.iter_mut().for_each(|(due, _)| *due = Time(0));
        if !settings.ranges.is_unused() {
            self.confirmation.begin();
        }
        if self.replica_steps == ReplicaSteps::Done {
            self.replica_steps = ReplicaSteps::Due;
        }
        (self.has_news, self.view_has_changed) = (true, true);
    }

    fn next_replica_step(&mut self, now: Time) {
        if self.replica_steps != ReplicaSteps::Due {
            return;
        }
        self.replica_steps = match self.placement.next_replica_step(now) {
            Some((range, step)) => {
                self.outputs.push_back(Output::Replica(range.into(), step));
                ReplicaSteps::Running
            }
            None => ReplicaSteps::Done,
        };
    }

    fn advance_placement(&mut self, now: Time, world: &impl Environment) {
        if now >= self.placement.next_round() {
            self.report_own_ranges(now);
            self.view_has_changed = true;
        }
        self.placement.advance(now);
        while let Some(output) = self.placement.poll() {
            let output = match output {
                placement::Output::Task(job, task) => {
                    self.begin_task(now, job, task, world);
                    continue;
                }
                placement::Output::Steer {
                    group,
                    replica,
                    step,
                } => {
                    self.steer(group, replica, step);
                    continue;
                }
                placement::Output::Campaign(group) => {
                    self.campaign(group);
                    continue;
                }
                placement::Output::Reply(job, outcome) => {
                    self.answer_operator(job, outcome);
                    continue;
                }
                placement::Output::CannotLeave(job, why) => {
                    self.answer_operator(job, Err(Refusal::Impossible(why.to_string())));
                    Output::Warning(format!("stopping without leaving the cluster: {why}"))
                }
                placement::Output::Reports(reports) => Output::Reports(reports),
                placement::Output::Info(line) => Output::Info(line),
                placement::Output::RangeNotAdded(why) => {
                    Output::Warning(format!("--ranges: {why}. Nothing was changed"))
                }
            };
            self.outputs.push_back(output);
        }
    }
}
