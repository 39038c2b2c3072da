//! Validates an action against the current state, before anything changes.

use super::GroupMut;
use super::actions::members;
use crate::base::action::{self, Action, ActionError, Op};
use crate::base::setup::{MAX_CLOCK_JUMP, MAX_CLOCK_RATE};
use crate::hardware::network::{Endpoint, Envelope};
use crate::world::node::{Node, Presence};
use raftwerk_core::NodeId;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen, Up};

fn ensure(condition: bool, err: ActionError) -> Result<(), ActionError> {
    if condition { Ok(()) } else { Err(err) }
}

impl GroupMut<'_> {
    /// Checks that an action is possible now. Executing it may then assume that its IDs exist.
    pub(super) fn validate_action(&self, action: &Action) -> Result<(), ActionError> {
        match *action {
            Action::Crash(id) => {
                let is_crashed = self.require_node(id)?.condition == Crashed;
                ensure(!is_crashed, ActionError::AlreadyCrashed(id))
            }
            Action::Restart(id) => {
                let is_crashed = self.require_present(id)?.condition == Crashed;
                ensure(is_crashed, ActionError::NotCrashed(id))
            }
            Action::Freeze(id) | Action::ConfirmMap(id) => self.require_running(id).map(drop),
            Action::Thaw(id) => {
                let is_frozen = self.require_node(id)?.condition == Frozen;
                ensure(is_frozen, ActionError::NotFrozen(id))
            }
            Action::Join(id) => self.validate_join(id),

            Action::TimeOut(id) => {
                let is_leader = self.require_running(id)?.summary.role == Role::Leader;
                ensure(!is_leader, ActionError::NoElectionTimer(id))
            }
            Action::Heartbeat(id) => {
                let is_leader = self.require_running(id)?.summary.role == Role::Leader;
                ensure(is_leader, ActionError::NoHeartbeatTimer(id))
            }
            Action::Timeouts(timeouts) => self.validate_timeouts(timeouts.as_ref()),
            Action::AdaptTimeouts => ensure(
                !self.setup.adaptive_timeouts,
                ActionError::TimeoutsUnchanged,
            ),
            Action::SetClockRate { node, rate } => {
                self.require_node(node)?;
                ensure(
                    (1..=MAX_CLOCK_RATE).contains(&rate),
                    ActionError::InvalidClockRate,
                )
            }
            Action::JumpClock { node, by } => {
                self.require_node(node)?;
                ensure(by <= MAX_CLOCK_JUMP, ActionError::InvalidClockJump)
            }

            Action::CompleteWrite(id) => ensure(
                self.require_running(id)?.is_syncing(),
                ActionError::NoPendingWrite(id),
            ),
            Action::StallDisk(id) => ensure(
                !self.require_node(id)?.stalled,
                ActionError::DiskAlreadyStalled(id),
            ),
            Action::ResumeDisk(id) => ensure(
                self.require_node(id)?.stalled,
                ActionError::DiskNotStalled(id),
            ),
            Action::FailDisk(id) => ensure(
                !self.require_node(id)?.fails_next_write,
                ActionError::DiskAlreadyFailing(id),
            ),
            Action::RepairDisk(id) => ensure(
                self.require_node(id)?.fails_next_write,
                ActionError::DiskNotFailing(id),
            ),
            Action::FillDisk { node, .. } => self.require_node(node).map(drop),
            Action::FreeDisk(id) => {
                let is_limited = self.require_node(id)?.disk.free_bytes.is_some();
                ensure(is_limited, ActionError::DiskNotFull(id))
            }
            Action::Wipe(id) => self.validate_wipe(id),
            Action::CorruptRecord { node, .. }
            | Action::Misdirect { node, .. }
            | Action::LoseWrite(node) => self.validate_log_corruption(node),
            Action::CorruptVote(id) => self.validate_vote_corruption(id),
            Action::CorruptSnapshot(id) => self.validate_snapshot_corruption(id),

            Action::Isolate(id) | Action::Reconnect(id) => self.require_node(id).map(drop),
            Action::Cut { from, to } | Action::Restore { from, to } => self.validate_link(from, to),
            Action::Partition(ref sides) => self.validate_partition(sides),
            Action::CutOff(ref side) | Action::Rejoin(ref side) => {
                self.validate_partition(std::slice::from_ref(side))
            }
            Action::Clog { from, to } => self.require_unclogged(from, to),
            Action::Unclog { from, to } => {
                self.validate_link(from, to)?;
                ensure(
                    self.world.network.is_clogged(from, to),
                    ActionError::LinkNotClogged(from, to),
                )
            }
            Action::Link { ends, quality } => self.validate_link_quality(ends, quality.as_ref()),

            Action::Drop(id) | Action::Duplicate(id) => self.require_in_flight(id).map(drop),
            Action::Deliver(id) => self.require_deliverable(self.require_in_flight(id)?),
            Action::Hold(id) => {
                let is_held = self.require_in_flight(id)?.is_held();
                ensure(!is_held, ActionError::MessageAlreadyHeld(id))
            }
            Action::Release(id) => {
                let envelope = self.require_in_flight(id)?;
                ensure(envelope.is_held(), ActionError::MessageNotHeld(id))?;
                self.require_deliverable(envelope)
            }

            Action::Transfer { node, to } => {
                self.require_running(node)?;
                if let Some(target) = to {
                    self.require_node(target)?;
                }
                let to = to.map(NodeId);
                self.dry_run(node, |raft, now, ticket| raft.transfer(now, ticket, to))
            }
            Action::Reconfigure {
                node,
                ref voters,
                ref learners,
            } => {
                self.require_running(node)?;
                for member in voters.iter().chain(learners) {
                    self.require_node(*member)?;
                }
                let target = members(voters, learners);
                self.dry_run(node, |raft, now, ticket| {
                    raft.reconfigure(now, ticket, target)
                })
            }
            Action::Propose { node, ref entry } => {
                self.require_running(node)?;
                // `entry` is encoded as a difference from the settings in the node's store.
                let store = self.as_view().store(node);
                let decoded = store.and_then(|store| action::entry::decode_delta(entry, store));
                ensure(decoded.is_some(), ActionError::StaleProposal(node))
            }
            Action::Request {
                client,
                node,
                ref op,
            } => self.validate_request(client, node, op),

            Action::Heal | Action::StopFaults | Action::StopTransientFaults => Ok(()),
        }
    }

    fn require_in_flight(&self, id: u64) -> Result<&Envelope, ActionError> {
        self.world
            .network
            .find(id)
            .ok_or(ActionError::NoSuchMessage(id))
    }

    /// Fails if the message's link is *clogged*, that is, queues its messages instead of delivering
    /// them. Client links never clog.
    fn require_deliverable(&self, envelope: &Envelope) -> Result<(), ActionError> {
        match (envelope.from, envelope.to) {
            (Endpoint::Node(from), Endpoint::Node(to)) => self.require_unclogged(from, to),
            _ => Ok(()),
        }
    }

    pub(super) fn validate_link(&self, from: u64, to: u64) -> Result<(), ActionError> {
        self.require_node(from)?;
        self.require_node(to)?;
        ensure(from != to, ActionError::LinkToSelf(from))
    }

    fn require_unclogged(&self, from: u64, to: u64) -> Result<(), ActionError> {
        self.validate_link(from, to)?;
        ensure(
            !self.world.network.is_clogged(from, to),
            ActionError::LinkClogged(from, to),
        )
    }

    /// The node with this ID, in any state.
    fn require_node(&self, id: u64) -> Result<&Node, ActionError> {
        let last_id = self.setup.nodes;
        ensure(
            (1..=last_id).contains(&id),
            ActionError::NoSuchNode(id, last_id),
        )?;
        Ok(&self.nodes[id as usize - 1])
    }

    /// The node with this ID, unless it is an unused spare or its disk was wiped.
    pub(super) fn require_present(&self, id: u64) -> Result<&Node, ActionError> {
        let node = self.require_node(id)?;
        match node.presence {
            Presence::Present => Ok(node),
            Presence::Spare => Err(ActionError::NotJoined(id)),
            Presence::Wiped => Err(ActionError::Wiped(id)),
        }
    }

    fn require_running(&self, id: u64) -> Result<&Node, ActionError> {
        let node = self.require_node(id)?;
        ensure(node.condition == Up, ActionError::NotRunning(id))?;
        Ok(node)
    }

    fn validate_partition(&self, sides: &[Vec<u64>]) -> Result<(), ActionError> {
        let mut seen = Vec::new();
        for &id in sides.iter().flatten() {
            self.require_node(id)?;
            ensure(!seen.contains(&id), ActionError::DuplicateNode(id))?;
            seen.push(id);
        }
        ensure(!seen.is_empty(), ActionError::EmptyPartition)
    }

    fn validate_request(&self, client: u64, node: u64, op: &Op) -> Result<(), ActionError> {
        self.require_node(node)?;
        let clients = self.setup.clients;
        ensure(
            (1..=clients).contains(&client),
            ActionError::NoSuchClient(client, clients),
        )?;
        if let Some(current) = &self.clients[client as usize - 1].current {
            return Err(ActionError::ClientBusy(client, current.op.clone()));
        }
        op.validate()
    }
}
