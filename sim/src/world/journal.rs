//! Records random faults and workload operations as timed actions, so that a run can be replayed
//! without its fault plan and workload.

use super::World;
use crate::faults::{AdminAction, AdminRequest, Fault};
use crate::intervention::Intervention;
use crate::run::Act;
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

    pub(super) fn note(&mut self, what: Intervention) {
        let at = self.now - self.born;
        self.journal.iter_mut().for_each(|journal| {
            let what = what.clone();
            journal.push(Act { at, what });
        });
    }

    /// Records the start of a planned fault.
    pub(super) fn note_fault(&mut self, fault: Fault) {
        let what = match fault {
            Fault::Partition(0) => return,
            Fault::Crash(node) | Fault::Restart(node) | Fault::Die(node) => {
                Intervention::Crash(node)
            }
            Fault::Fill(node, left) => Intervention::FillDisk { node, left },
            Fault::Freeze(node) => Intervention::Freeze(node),
            Fault::Cut(from, to) => Intervention::Cut { from, to },
            Fault::CutBoth(from, to) => {
                self.note(Intervention::Cut { from, to });
                let (from, to) = (to, from);
                Intervention::Cut { from, to }
            }
            Fault::Clog(from, to) => Intervention::Clog { from, to },
            Fault::Isolate(node) => Intervention::Isolate(node),
            Fault::Partition(set) => Intervention::CutOff(self.set(set)),
            Fault::TimeOut(node) => Intervention::TimeOut(node),
            Fault::Stall(node) => Intervention::StallDisk(node),
            Fault::FailDisk(node) => Intervention::FailDisk(node),
            Fault::Rate(node, rate) => Intervention::RunClock { node, rate },
            Fault::Jump(node, by) => Intervention::JumpClock { node, by },
            // Recorded in `grant`, because the action depends on the leader's membership.
            Fault::Admin(_) | Fault::Urge(_) | Fault::Exchange(_) => return,
            Fault::Wipe(node) => Intervention::Wipe(node),
            Fault::Rot(node, before) => Intervention::Rot { node, before },
            Fault::Misdirect(node, before) => Intervention::Misdirect { node, before },
            Fault::LoseWrite(node) => Intervention::LoseWrite(node),
            Fault::RotVote(node) => Intervention::RotVote(node),
            Fault::RotSnapshot(node) => Intervention::RotSnapshot(node),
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
                    self.note(Intervention::FreeDisk(node));
                }
                return self.note_return(node);
            }
            Fault::FailDisk(node) => {
                if self.nodes[node as usize - 1].failing {
                    self.note(Intervention::MendDisk(node));
                }
                return self.note_return(node);
            }
            Fault::Partition(0) => return,
            Fault::Cut(from, to) => Intervention::Restore { from, to },
            Fault::CutBoth(from, to) => {
                self.note(Intervention::Restore { from, to });
                let (from, to) = (to, from);
                Intervention::Restore { from, to }
            }
            Fault::Clog(from, to) if self.network.is_clogged(from, to) => {
                Intervention::Unclog { from, to }
            }
            Fault::Clog(..) => return,
            Fault::Isolate(node) => Intervention::Reconnect(node),
            Fault::Partition(set) => Intervention::Rejoin(self.set(set)),
            Fault::Stall(node) => Intervention::ResumeDisk(node),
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
            Crashed => self.note(Intervention::Restart(node)),
            Frozen => self.note(Intervention::Thaw(node)),
            _ => {}
        }
    }

    /// Records an admin request. For a membership change, `target` is the new membership.
    pub(super) fn note_request(&mut self, request: AdminRequest, target: Option<&Members>) {
        let what = match (request.what, target) {
            (AdminAction::Transfer(to), _) => Intervention::Transfer {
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
