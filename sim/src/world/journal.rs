//! Records random faults and workload operations as timed actions, so that a run can be replayed
//! without its fault plan and workload.

use super::World;
use crate::action::Action;
use crate::faults::{AdminAction, AdminRequest, Fault};
use crate::run::TimedAction;
use crate::setup::Setup;
use raftwerk_core::Members;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen};

impl World {
    /// Creates a world that records its actions. For `traced`, see [`World::traced`].
    #[must_use]
    pub fn recorded(setup: &Setup, traced: bool) -> World {
        let mut world = World::start(setup, traced);
        world.journal = Some(Vec::new());
        world
    }

    pub(super) fn note(&mut self, what: Action) {
        let at = self.now - self.born;
        self.journal.iter_mut().for_each(|journal| {
            let what = what.clone();
            journal.push(TimedAction { at, what });
        });
    }

    /// Records the start of a planned fault.
    pub(super) fn note_fault(&mut self, fault: Fault) {
        let what = match fault {
            Fault::Partition(0) => return,
            Fault::Crash(node) | Fault::Restart(node) | Fault::Die(node) => Action::Crash(node),
            Fault::Fill(node, left) => Action::FillDisk { node, left },
            Fault::Freeze(node) => Action::Freeze(node),
            Fault::Cut(from, to) => Action::Cut { from, to },
            Fault::CutBoth(from, to) => {
                self.note(Action::Cut { from, to });
                let (from, to) = (to, from);
                Action::Cut { from, to }
            }
            Fault::Clog(from, to) => Action::Clog { from, to },
            Fault::Isolate(node) => Action::Isolate(node),
            Fault::Partition(set) => Action::CutOff(self.set(set)),
            Fault::TimeOut(node) => Action::TimeOut(node),
            Fault::Stall(node) => Action::StallDisk(node),
            Fault::FailDisk(node) => Action::FailDisk(node),
            Fault::Rate(node, rate) => Action::RunClock { node, rate },
            Fault::Jump(node, by) => Action::JumpClock { node, by },
            // Recorded in `grant`, because the action depends on the leader's membership.
            Fault::Admin(_) | Fault::Urge(_) | Fault::Exchange(_) => return,
            Fault::Wipe(node) => Action::Wipe(node),
            Fault::Rot(node, before) => Action::Rot { node, before },
            Fault::Misdirect(node, before) => Action::Misdirect { node, before },
            Fault::LoseWrite(node) => Action::LoseWrite(node),
            Fault::RotVote(node) => Action::RotVote(node),
            Fault::RotSnapshot(node) => Action::RotSnapshot(node),
        };
        self.note(what);
    }

    /// Records the end of a planned fault.
    pub(super) fn note_end(&mut self, fault: Fault) {
        let what = match fault {
            Fault::Crash(node) | Fault::Freeze(node) | Fault::Restart(node) => {
                return self.note_return(node);
            }
            Fault::Fill(node, _) => {
                if self.nodes[node as usize - 1].disk.room.is_some() {
                    self.note(Action::FreeDisk(node));
                }
                return self.note_return(node);
            }
            Fault::FailDisk(node) => {
                if self.nodes[node as usize - 1].failing {
                    self.note(Action::RepairDisk(node));
                }
                return self.note_return(node);
            }
            Fault::Partition(0) => return,
            Fault::Cut(from, to) => Action::Restore { from, to },
            Fault::CutBoth(from, to) => {
                self.note(Action::Restore { from, to });
                let (from, to) = (to, from);
                Action::Restore { from, to }
            }
            Fault::Clog(from, to) if self.network.is_clogged(from, to) => {
                Action::Unclog { from, to }
            }
            Fault::Clog(..) => return,
            Fault::Isolate(node) => Action::Reconnect(node),
            Fault::Partition(set) => Action::Rejoin(self.set(set)),
            Fault::Stall(node) => Action::ResumeDisk(node),
            Fault::TimeOut(_) | Fault::Admin(_) | Fault::Urge(_) | Fault::Die(_) => return,
            Fault::Wipe(_) | Fault::Exchange(_) | Fault::Rot(..) => return,
            Fault::Misdirect(..) | Fault::LoseWrite(_) => return,
            Fault::RotVote(_) | Fault::RotSnapshot(_) => return,
            Fault::Rate(..) | Fault::Jump(..) => return,
        };
        self.note(what);
    }

    fn note_return(&mut self, node: u64) {
        if self.faults.gone() == Some(node) || !self.nodes[node as usize - 1].is_here() {
            return;
        }
        match self.nodes[node as usize - 1].condition {
            Crashed => self.note(Action::Restart(node)),
            Frozen => self.note(Action::Thaw(node)),
            _ => {}
        }
    }

    /// Records an admin request. For a membership change, `target` is the new membership.
    pub(super) fn note_request(&mut self, request: AdminRequest, target: Option<&Members>) {
        let what = match (request.what, target) {
            (AdminAction::Transfer(to), _) => Action::Transfer {
                node: request.at,
                to,
            },
            (_, Some(members)) => super::calls::reconfigure(request.at, members),
            _ => return,
        };
        self.note(what);
    }

    fn set(&self, bits: u64) -> Vec<u64> {
        let nodes = 1..=self.setup.nodes;
        nodes.filter(|node| bits & (1 << node) != 0).collect()
    }
}
