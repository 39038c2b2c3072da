//! Starts and ends the faults that the fault plan schedules.

use super::GroupMut;
use crate::hardware::disk::NextWrite;
use crate::world::faults::{ClusterState, Fault};
use crate::world::node::Node;
use raftwerk_wire::view::NodeCondition::{Crashed, Up};

impl GroupMut<'_> {
    /// Ends an expired fault or, if there is none, injects the next fault.
    pub(super) fn on_fault_due(&mut self) {
        let nodes = self.setup.nodes;
        if let Some(fault) = self.world.faults.take_expired(self.world.now) {
            self.record_fault_end(fault);
            match fault {
                Fault::Crash(node) | Fault::Freeze(node) | Fault::Restart(node) => {
                    self.restart_or_resume(node);
                }
                Fault::FillDisk(node, _) => {
                    self.nodes[node as usize - 1].disk.free_bytes = None;
                    self.restart_or_resume(node);
                }
                Fault::FailDisk(node) => {
                    self.nodes[node as usize - 1].fails_next_write = false;
                    self.restart_or_resume(node);
                }
                Fault::Stall(node) => self.set_disk_stalled(node, false),
                Fault::Clog(from, to) => self.unclog(from, to),
                // The remaining faults cut links.
                fault => self.restore_links(&fault.cut_links(nodes)),
            }
        } else {
            let count_nodes = |predicate: fn(&Node) -> bool| {
                self.nodes.iter().filter(|node| predicate(node)).count()
            };
            let state = ClusterState {
                nodes,
                leader: self.checks.newest_leader(),
                down: count_nodes(|node| node.condition != Up && node.is_present()) as u64,
                stalled: count_nodes(|node| node.stalled) as u64,
                leader_set: self.leader_set(),
            };
            if let Some(fault) = self.world.faults.draw(
                self.world.now,
                &self.world.groups[self.index].setup.faults,
                state,
            ) {
                self.inject(fault);
            }
        }
        self.schedule_faults();
    }

    /// Applies a fault and records it, unless the cluster could not tolerate it or it has no
    /// effect.
    fn inject(&mut self, fault: Fault) {
        let condition = |node: u64| self.nodes[node as usize - 1].condition;
        // Faults that destroy data must leave a quorum.
        let validation = match fault {
            Fault::Wipe(node) => self.validate_wipe(node),
            Fault::CorruptVote(node) => self.validate_vote_corruption(node),
            Fault::CorruptSnapshot(node) => self.validate_snapshot_corruption(node),
            Fault::CorruptRecord(node, _) | Fault::Misdirect(node, _) | Fault::LoseWrite(node) => {
                self.validate_log_corruption(node)
            }
            _ => Ok(()),
        };
        if validation.is_err() {
            return;
        }
        let has_no_effect = match fault {
            Fault::Crash(node) | Fault::Restart(node) | Fault::FailPermanently(node) => {
                condition(node) == Crashed
            }
            Fault::Freeze(node) | Fault::TimeOut(node) => condition(node) != Up,
            Fault::Clog(from, to) => self.world.network.is_clogged(from, to),
            _ => false,
        };
        if has_no_effect {
            return;
        }
        self.record_fault_start(fault);
        // An admin request counts as injected only if it was actually sent.
        if let Fault::Admin(request) | Fault::BurstTransfer(request) | Fault::Replace(request) =
            fault
        {
            let is_sent = self.send_admin_request(request);
            self.world.injected.count_if(fault.class(), is_sent);
            return;
        }
        self.world.injected.count(fault.class());
        match fault {
            // All three begin with a crash. They differ in when, or whether, the node starts again.
            Fault::Crash(node) | Fault::Restart(node) | Fault::FailPermanently(node) => {
                self.crash(node)
            }
            Fault::Freeze(node) => self.freeze(node),
            Fault::TimeOut(node) => self.time_out(node),
            Fault::Stall(node) => self.set_disk_stalled(node, true),
            Fault::Clog(from, to) => self.world.network.clog(from, to),
            Fault::FailDisk(node) => self.nodes[node as usize - 1].fails_next_write = true,
            Fault::Wipe(node) => self.wipe(node),
            Fault::CorruptRecord(node, distance_from_end) => {
                self.corrupt_record(node, distance_from_end)
            }
            Fault::Misdirect(node, records_between) => {
                self.corrupt_next_write(node, NextWrite::Misdirected(records_between))
            }
            Fault::LoseWrite(node) => self.corrupt_next_write(node, NextWrite::Lost),
            Fault::CorruptVote(node) => self.corrupt_vote(node),
            Fault::CorruptSnapshot(node) => self.corrupt_snapshot(node),
            Fault::FillDisk(node, free_bytes) => {
                self.nodes[node as usize - 1].disk.free_bytes = Some(free_bytes)
            }
            Fault::ClockRate(node, rate) => self.set_clock_rate(node, rate),
            Fault::ClockJump(node, jump) => self.jump_clock(node, jump),
            // The remaining faults cut links.
            fault => self.cut_links(&fault.cut_links(self.setup.nodes)),
        }
    }
}
