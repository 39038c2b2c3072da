//! Validates actions. Each rejection has a one-sentence reason.

use super::World;
use super::actions::members;
use crate::action::{self, Action};
use crate::network::{Flight, Place};
use crate::node::Presence;
use crate::setup::MILLION;
use crate::text::t;
use raftwerk_core::NodeId;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::NodeCondition::{self, Crashed, Frozen, Up};

/// Maximum clock rate in parts per million: ten times the nominal rate.
const FASTEST: u32 = 10 * MILLION;
/// Maximum clock jump in microseconds: one hour.
const FARTHEST: u64 = 3_600_000_000;

impl World {
    pub(super) fn may(&self, what: &Action) -> Result<(), String> {
        match what {
            Action::Crash(node) => self.must_not_be(*node, Crashed, "error.already_crashed"),
            Action::Restart(node) => {
                self.require_present(*node)?;
                self.must_be(*node, Crashed, "error.not_crashed")
            }
            Action::Wipe(node) => self.may_wipe(*node),
            Action::Rot { node, .. } | Action::Misdirect { node, .. } | Action::LoseWrite(node) => {
                self.may_damage(*node)
            }
            Action::RotVote(node) => self.may_corrupt_vote(*node),
            Action::RotSnapshot(node) => self.may_corrupt_snapshot(*node),
            Action::Freeze(node) | Action::Confirm(node) => {
                self.must_be(*node, Up, "error.not_running")
            }
            Action::Propose { node, entry } => {
                self.must_be(*node, Up, "error.not_running")?;
                let entry = self
                    .store(*node)
                    .and_then(|store| action::entry::from_token(entry, store));
                entry.map(drop).ok_or_else(|| t!("error.stale_map", node))
            }
            Action::Thaw(node) => self.must_be(*node, Frozen, "error.not_frozen"),
            Action::TimeOut(node) => {
                self.must_be(*node, Up, "error.not_running")?;
                if self.nodes[*node as usize - 1].summary.role == Role::Leader {
                    return Err(t!("error.leader_no_election_timer", node));
                }
                Ok(())
            }
            Action::Heartbeat(node) => {
                self.must_be(*node, Up, "error.not_running")?;
                if self.nodes[*node as usize - 1].summary.role != Role::Leader {
                    return Err(format!(
                        "S{node} does not lead; only leaders have heartbeats."
                    ));
                }
                Ok(())
            }
            Action::CompleteWrite(node) => {
                self.must_be(*node, Up, "error.not_running")?;
                if !self.nodes[*node as usize - 1].is_syncing() {
                    return Err(format!("The disk of S{node} has nothing to write."));
                }
                Ok(())
            }
            Action::StallDisk(node) => self.must_stall(*node, false),
            Action::ResumeDisk(node) => self.must_stall(*node, true),
            Action::Isolate(node) | Action::Reconnect(node) => self.exists(*node),
            Action::Cut { from, to } | Action::Restore { from, to } => self.is_link(*from, *to),
            Action::Partition(groups) => self.may_split(groups),
            Action::Heal => Ok(()),
            Action::Drop(id) | Action::Duplicate(id) => self.on_the_way(*id).map(drop),
            Action::Deliver(id) => self.must_get_through(self.on_the_way(*id)?),
            Action::Clog { from, to } => self.must_clog(*from, *to, false),
            Action::Unclog { from, to } => self.must_clog(*from, *to, true),
            Action::Hold(id) => {
                if self.on_the_way(*id)?.is_held() {
                    Err(t!("error.message_held_already", id))
                } else {
                    Ok(())
                }
            }
            Action::Release(id) => {
                if self.on_the_way(*id)?.is_held() {
                    self.must_get_through(self.on_the_way(*id)?)
                } else {
                    Err(t!("error.message_not_held", id))
                }
            }
            Action::Transfer { node, to } => {
                self.must_be(*node, Up, "error.not_running")?;
                to.map_or(Ok(()), |to| self.exists(to))?;
                let to = to.map(NodeId);
                self.would(*node, |raft, now, ticket| raft.transfer(now, ticket, to))
            }
            Action::Reconfigure {
                node,
                voters,
                learners,
            } => {
                self.must_be(*node, Up, "error.not_running")?;
                let mut named = voters.iter().chain(learners);
                named.try_for_each(|node| self.exists(*node))?;
                let target = members(voters, learners);
                self.would(*node, |raft, now, ticket| {
                    raft.reconfigure(now, ticket, target)
                })
            }
            Action::Ask { client, node, op } => self.may_ask(*client, *node, op),
            Action::CutOff(group) | Action::Rejoin(group) => {
                self.may_split(std::slice::from_ref(group))
            }
            Action::FailDisk(node) => self.must_fail(*node, false),
            Action::RepairDisk(node) => self.must_fail(*node, true),
            Action::StopFaults | Action::StopTransientFaults => Ok(()),
            Action::Join(node) => self.may_join(*node),
            Action::Link { ends, quality } => self.may_set_link(*ends, quality.as_ref()),
            Action::Timeouts(timeouts) => self.may_wait(timeouts.as_ref()),
            Action::FillDisk { node, .. } => self.exists(*node),
            Action::FreeDisk(node) => {
                self.exists(*node)?;
                if self.nodes[*node as usize - 1].disk.room.is_none() {
                    return Err(format!("The disk of S{node} has space."));
                }
                Ok(())
            }
            Action::RunClock { node, rate } => {
                self.exists(*node)?;
                if !(1..=FASTEST).contains(rate) {
                    return Err(format!(
                        "A clock runs at 1 to {FASTEST} parts of a million."
                    ));
                }
                Ok(())
            }
            Action::JumpClock { node, by } => {
                self.exists(*node)?;
                if *by > FARTHEST {
                    return Err(format!("A clock jumps {FARTHEST} microseconds at most."));
                }
                Ok(())
            }
        }
    }

    fn on_the_way(&self, id: u64) -> Result<&Flight, String> {
        let found = self.network.find(id);
        found.ok_or_else(|| t!("error.message_not_way_any", id))
    }

    fn must_get_through(&self, flight: &Flight) -> Result<(), String> {
        match (flight.from, flight.to) {
            (Place::Node(from), Place::Node(to)) => self.must_clog(from, to, false),
            _ => Ok(()),
        }
    }

    pub(super) fn is_link(&self, from: u64, to: u64) -> Result<(), String> {
        self.exists(from)?;
        self.exists(to)?;
        if from == to {
            return Err(format!("S{from} has no link to itself."));
        }
        Ok(())
    }

    fn must_clog(&self, from: u64, to: u64, clogged: bool) -> Result<(), String> {
        self.is_link(from, to)?;
        match (self.network.is_clogged(from, to), clogged) {
            (true, false) => Err(t!("error.link_clogged", from, to)),
            (false, true) => Err(t!("error.link_not_clogged", from, to)),
            _ => Ok(()),
        }
    }

    fn exists(&self, node: u64) -> Result<(), String> {
        if (1..=self.setup.nodes).contains(&node) {
            return Ok(());
        }
        Err(t!("error.no_node", node, last = self.setup.nodes))
    }

    pub(super) fn require_present(&self, node: u64) -> Result<(), String> {
        self.exists(node)?;
        match self.nodes[node as usize - 1].presence {
            Presence::Here => Ok(()),
            Presence::NotYet => Err(t!("error.not_there_yet", node)),
            Presence::Wiped => Err(t!("error.disk_was_wiped", node)),
        }
    }

    fn must_be(&self, node: u64, wanted: NodeCondition, error: &'static str) -> Result<(), String> {
        self.exists(node)?;
        if self.nodes[node as usize - 1].condition == wanted {
            return Ok(());
        }
        Err(t!(error, node))
    }

    fn must_not_be(
        &self,
        node: u64,
        other: NodeCondition,
        error: &'static str,
    ) -> Result<(), String> {
        self.exists(node)?;
        if self.nodes[node as usize - 1].condition != other {
            return Ok(());
        }
        Err(t!(error, node))
    }

    fn must_stall(&self, node: u64, wanted: bool) -> Result<(), String> {
        self.exists(node)?;
        match (self.nodes[node as usize - 1].stalled, wanted) {
            (false, true) => Err(format!("The disk of S{node} does not hang.")),
            (true, false) => Err(format!("The disk of S{node} hangs already.")),
            _ => Ok(()),
        }
    }

    fn must_fail(&self, node: u64, wanted: bool) -> Result<(), String> {
        self.exists(node)?;
        match (self.nodes[node as usize - 1].failing, wanted) {
            (false, true) => Err(format!("The disk of S{node} is not about to fail.")),
            (true, false) => Err(format!("The disk of S{node} is about to fail already.")),
            _ => Ok(()),
        }
    }

    fn may_split(&self, groups: &[Vec<u64>]) -> Result<(), String> {
        let mut seen = Vec::new();
        for node in groups.iter().flatten() {
            self.exists(*node)?;
            if seen.contains(node) {
                return Err(format!("S{node} is named twice; name each node once."));
            }
            seen.push(*node);
        }
        if seen.is_empty() {
            return Err("Name at least one node, for example 1 2 | 3 4 5.".to_string());
        }
        Ok(())
    }

    fn may_ask(&self, client: u64, node: u64, op: &crate::Op) -> Result<(), String> {
        self.exists(node)?;
        let clients = self.setup.clients;
        if !(1..=clients).contains(&client) {
            return Err(t!("error.no_client", client, clients));
        }
        if let Some(current) = &self.clients[client as usize - 1].current {
            return Err(t!("error.client_busy", client, op = current.op));
        }
        op.validate()
    }
}
