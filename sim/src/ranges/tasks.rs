//! The tasks of a `Placement`, carried out in the worlds of the groups.

use super::{Cluster, OWN_CLIENTS, steps};
use crate::{Intervention, Op};
use raftwerk_core::{Members, NodeId, Time};
use raftwerk_node::members::target;
use raftwerk_node::placement::{Ending, JobId, Task};
use raftwerk_node::settings::hides_keys;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ranges::RangeMap;

/// The client of each group that sends the maps and the steps of all nodes, one at a time.
pub(super) const CLIENT: u64 = OWN_CLIENTS;
/// The time limit of a confirmation, and that of the other tasks; microseconds.
pub(super) const CONFIRM: u64 = 500_000;
const CHANGE: u64 = 2_000_000;

/// A task that has not ended.
#[derive(Clone)]
pub(super) struct Waiting {
    job: JobId,
    what: Wait,
    until: u64,
}

/// What a task waits for.
#[derive(Clone)]
enum Wait {
    /// The node reaches the leader of `main`, and has applied this index.
    Applied(u64),
    /// The client is free to propose this map.
    Client(RangeMap),
    /// The map of this number is accepted or refused.
    Verdict(usize),
    /// The client of a group is free to send this step.
    Step(u32, Op),
    /// It has an answer to that.
    Answer(u32, Op),
    /// The core of the node has ended its change to these members.
    Members(Members),
    /// It has ended its transfer.
    Transfer,
}

impl Cluster {
    pub(super) fn begin_task(&mut self, at: usize, job: JobId, task: Task) {
        let limit = if task == Task::Confirm {
            CONFIRM
        } else {
            CHANGE
        };
        match self.first_step(at, task) {
            Ok(what) => self.machines[at].tasks.push(Waiting {
                job,
                what,
                until: self.now + limit,
            }),
            Err(ending) => self.machines[at].node.ended(Time(self.now), job, ending),
        }
    }

    /// Ends the tasks of a node that are done or too late.
    pub(super) fn end_tasks(&mut self, at: usize) {
        for mut task in std::mem::take(&mut self.machines[at].tasks) {
            let ending = if self.now > task.until {
                Some(Ending::Failed)
            } else {
                self.next_step(at, &mut task.what)
            };
            let machine = &mut self.machines[at];
            match ending {
                Some(ending) => machine.node.ended(Time(self.now), task.job, ending),
                None => machine.tasks.push(task),
            }
        }
    }

    /// What a task waits for, or how it ends at once.
    fn first_step(&mut self, at: usize, task: Task) -> Result<Wait, Ending> {
        let node = at as u64 + 1;
        match task {
            Task::Look => Err(done_if(self.look(at))),
            Task::Confirm => Ok(Wait::Applied(self.world(0).committed())),
            Task::Propose(map) if hides_keys(self.map(), &map, &self.maps.store) => {
                Err(Ending::KeysExist)
            }
            Task::Propose(map) if self.lacks_ids(&map) => Err(Ending::Failed),
            Task::Propose(map) => {
                let mut wait = Wait::Client(map);
                self.next_step(at, &mut wait);
                Ok(wait)
            }
            Task::ChangeMembers(change) => self.change_members(node, &change).ok_or(Ending::Failed),
            Task::Write(group, step) => {
                let op = steps::carry(group, step);
                if self.holds_up(group, &op) {
                    return Err(Ending::Failed);
                }
                let mut wait = Wait::Step(group, op);
                self.next_step(at, &mut wait).map_or(Ok(wait), Err)
            }
            Task::ReadPiece { group, id, from } => Err(self
                .read_piece(at, group, id, from)
                .unwrap_or(Ending::Failed)),
            Task::HandOver(to) => {
                let transfer = Intervention::Transfer { node, to: Some(to) };
                let has_begun = self.groups[0].act(&transfer);
                has_begun.then_some(Wait::Transfer).ok_or(Ending::Failed)
            }
        }
    }

    fn next_step(&mut self, at: usize, wait: &mut Wait) -> Option<Ending> {
        let (node, main) = (at as u64 + 1, self.world(0));
        let raft = main.raft(node)?.view();
        match wait {
            Wait::Applied(index) => {
                let leader = self.machine(raft.leader()?.0);
                let is_confirmed = raft.applied().0 >= *index && self.machines[at].reaches(leader);
                is_confirmed.then(|| done_if(self.look(at)))
            }
            Wait::Client(map) => {
                if main.is_idle(CLIENT) {
                    let (number, op) = self.maps.propose(std::mem::take(map));
                    self.ask(0, CLIENT, node, op);
                    *wait = Wait::Verdict(number);
                }
                None
            }
            Wait::Verdict(number) => Some(match self.maps.verdict(*number)? {
                true => Ending::Done,
                false => Ending::OldMap,
            }),
            Wait::Step(group, op) => {
                let view = self.machines[at].view();
                let reported = view.report(*group).map(|report| report.replica);
                let first = view.map.group(*group).map(|range| range.replicas[0].id);
                let replica = reported.or(first).unwrap_or(node);
                if self.ask(*group, CLIENT, replica, op.clone()) {
                    *wait = Wait::Answer(*group, op.clone());
                }
                None
            }
            Wait::Answer(group, op) => {
                let world = self.world(*group);
                if world
                    .open_operation(CLIENT)
                    .is_some_and(|(open, _)| open == op)
                {
                    return None;
                }
                let is_last = world.last_operation(CLIENT)?.op == *op;
                let answer = self.answer(*group, CLIENT).filter(|_| is_last);
                Some(answer.cloned().map_or(Ending::Failed, Ending::Answered))
            }
            Wait::Members(wanted) => {
                let has_ended = raft.change().is_none();
                has_ended.then(|| done_if(main.members() == *wanted))
            }
            Wait::Transfer => {
                let has_ended = raft.transfer().is_none();
                has_ended.then(|| done_if(raft.leader() != Some(NodeId(node))))
            }
        }
    }

    fn read_piece(&mut self, at: usize, group: u32, id: u64, from: u64) -> Option<Ending> {
        let machine = &self.machines[at];
        let store = match machine.view().map.group(group) {
            Some(range) => self.world(group).store(range.on(machine.id)?.id)?,
            None => &self.maps.store,
        };
        // One key at a time, so that a person can watch.
        let bytes = u64::from(self.storms_hand_overs()) * self.setup.snapshots.chunk_bytes;
        let piece = store.piece(id, from, bytes)?;
        self.piece = (id, from, piece.clone());
        Some(Ending::Piece(piece))
    }

    fn change_members(&mut self, node: u64, change: &MemberChange) -> Option<Wait> {
        self.free_leader(node)?;
        let raft = self.world(0).raft(node)?.view();
        let wanted = target(&raft.membership()?.members, change, |_| false).ok()?;
        let has_begun = self.groups[0].act(&reconfigure(node, &wanted));
        self.totals.scalings += u64::from(has_begun);
        has_begun.then_some(Wait::Members(wanted))
    }

    /// Whether a map gives a range more ids than a world has.
    pub(super) fn lacks_ids(&self, map: &RangeMap) -> bool {
        map.ranges.iter().any(|range| range.last_replica > self.ids)
    }
}

fn done_if(is_done: bool) -> Ending {
    if is_done {
        Ending::Done
    } else {
        Ending::Failed
    }
}

/// Asks a leader for these members.
pub(super) fn reconfigure(node: u64, members: &Members) -> Intervention {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|id| id.0).collect();
    Intervention::Reconfigure {
        node,
        voters: ids(&members.voters),
        learners: ids(&members.learners),
    }
}
