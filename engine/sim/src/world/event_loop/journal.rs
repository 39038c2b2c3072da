//! Records random faults and workload operations as timed actions, so that a run can be replayed
//! without its fault plan and workload.

use super::{GroupMut, World};
use crate::base::action::{Action, TimedAction};
use crate::base::setup::Setup;
use crate::world::faults::{AdminAction, AdminRequest, Fault};
use raftwerk_core::Members;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen};

impl World {
    /// Creates a world that records its actions. For `traced`, see [`World::traced`].
    #[must_use]
    pub fn recorded(setup: &Setup, traced: bool) -> World {
        let mut world = World::start(setup, traced);
        world.main_mut().journal = Some(Vec::new());
        world
    }
}

impl GroupMut<'_> {
    /// Appends an action to the group's journal, if it has one.
    pub(super) fn record_action(&mut self, action: Action) {
        let time = self.world.now - self.created_at;
        if let Some(journal) = &mut self.journal {
            journal.push(TimedAction { at: time, action });
        }
    }

    /// Records the start of a planned fault.
    pub(super) fn record_fault_start(&mut self, fault: Fault) {
        let action = match fault {
            // An empty set of nodes cuts no links.
            Fault::Partition(0) => return,
            Fault::Crash(node) | Fault::Restart(node) | Fault::FailPermanently(node) => {
                Action::Crash(node)
            }
            Fault::FillDisk(node, left) => Action::FillDisk { node, left },
            Fault::Freeze(node) => Action::Freeze(node),
            Fault::Cut(from, to) => Action::Cut { from, to },
            Fault::CutBoth(from, to) => {
                self.record_action(Action::Cut { from, to });
                let (from, to) = (to, from);
                Action::Cut { from, to }
            }
            Fault::Clog(from, to) => Action::Clog { from, to },
            Fault::Isolate(node) => Action::Isolate(node),
            Fault::Partition(node_bits) => Action::CutOff(self.nodes_in(node_bits)),
            Fault::TimeOut(node) => Action::TimeOut(node),
            Fault::Stall(node) => Action::StallDisk(node),
            Fault::FailDisk(node) => Action::FailDisk(node),
            Fault::ClockRate(node, rate) => Action::SetClockRate { node, rate },
            Fault::ClockJump(node, by) => Action::JumpClock { node, by },
            // Recorded in `send_admin_request`, because the action depends on the leader's
            // membership.
            Fault::Admin(_) | Fault::BurstTransfer(_) | Fault::Replace(_) => return,
            Fault::Wipe(node) => Action::Wipe(node),
            Fault::CorruptRecord(node, before) => Action::CorruptRecord { node, before },
            Fault::Misdirect(node, before) => Action::Misdirect { node, before },
            Fault::LoseWrite(node) => Action::LoseWrite(node),
            Fault::CorruptVote(node) => Action::CorruptVote(node),
            Fault::CorruptSnapshot(node) => Action::CorruptSnapshot(node),
        };
        self.record_action(action);
    }

    /// Records the action that undoes a planned fault. Faults that take effect at once have none.
    pub(super) fn record_fault_end(&mut self, fault: Fault) {
        let action = match fault {
            Fault::Crash(node) | Fault::Freeze(node) | Fault::Restart(node) => {
                return self.record_node_return(node);
            }
            // A node exits when a write fails, so these two faults may also end with a restart.
            Fault::FillDisk(node, _) => {
                if self.nodes[node as usize - 1].disk.free_bytes.is_some() {
                    self.record_action(Action::FreeDisk(node));
                }
                return self.record_node_return(node);
            }
            Fault::FailDisk(node) => {
                if self.nodes[node as usize - 1].fails_next_write {
                    self.record_action(Action::RepairDisk(node));
                }
                return self.record_node_return(node);
            }
            // An empty set of nodes cuts no links.
            Fault::Partition(0) => return,
            Fault::Cut(from, to) => Action::Restore { from, to },
            Fault::CutBoth(from, to) => {
                self.record_action(Action::Restore { from, to });
                let (from, to) = (to, from);
                Action::Restore { from, to }
            }
            Fault::Clog(from, to) if self.world.network.is_clogged(from, to) => {
                Action::Unclog { from, to }
            }
            Fault::Clog(..) => return,
            Fault::Isolate(node) => Action::Reconnect(node),
            Fault::Partition(node_bits) => Action::Rejoin(self.nodes_in(node_bits)),
            Fault::Stall(node) => Action::ResumeDisk(node),
            Fault::TimeOut(_)
            | Fault::Admin(_)
            | Fault::BurstTransfer(_)
            | Fault::FailPermanently(_) => return,
            Fault::Wipe(_) | Fault::Replace(_) | Fault::CorruptRecord(..) => return,
            Fault::Misdirect(..) | Fault::LoseWrite(_) => return,
            Fault::CorruptVote(_) | Fault::CorruptSnapshot(_) => return,
            Fault::ClockRate(..) | Fault::ClockJump(..) => return,
        };
        self.record_action(action);
    }

    /// Records the action that brings a crashed or frozen node back, unless it is gone for good.
    fn record_node_return(&mut self, node: u64) {
        if self.world.faults.failed_node() == Some(node)
            || !self.nodes[node as usize - 1].is_present()
        {
            return;
        }
        match self.nodes[node as usize - 1].condition {
            Crashed => self.record_action(Action::Restart(node)),
            Frozen => self.record_action(Action::Thaw(node)),
            _ => {}
        }
    }

    /// Records an admin request. For a membership change, `target` is the new membership.
    pub(super) fn record_admin_request(&mut self, request: AdminRequest, target: Option<&Members>) {
        let action = match (request.action, target) {
            (AdminAction::Transfer(to), _) => Action::Transfer {
                node: request.leader,
                to,
            },
            (_, Some(members)) => super::calls::reconfigure(request.leader, members),
            _ => return,
        };
        self.record_action(action);
    }

    /// The node IDs in a bit set.
    fn nodes_in(&self, bits: u64) -> Vec<u64> {
        let nodes = 1..=self.setup.nodes;
        nodes.filter(|node| bits & (1 << node) != 0).collect()
    }
}
