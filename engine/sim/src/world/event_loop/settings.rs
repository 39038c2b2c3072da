//! Settings that users can change during a run: link quality, timeouts and cluster size.
//!
//! Changes apply to the running world. The initial setup is kept.

use super::{GroupMut, GroupView};
use crate::base::action::ActionError;
use crate::base::setup::MILLION;
use crate::world::machine::Machine;
use crate::world::node::{Node, Presence};
use raftwerk_core::{Span, Timing};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::view::NodeCondition::Crashed;
use raftwerk_wire::view::{LinkQuality, RunSettings, Timeouts};
use std::sync::Arc;

/// Maximum message delay and timeout in microseconds: one minute.
const MAX_DURATION: u64 = 60_000_000;

impl GroupView<'_> {
    /// The current settings.
    #[must_use]
    pub fn settings(self) -> RunSettings {
        let network = self.initial_setup.network;
        let overrides = &self.world.network.overrides;
        let links = overrides.all().unwrap_or(LinkQuality {
            delay_min: network.delay_min,
            delay_max: network.delay_max,
            loss_per_million: network.loss_per_million,
            duplicate_per_million: network.duplicate_per_million,
        });
        RunSettings {
            links,
            link_overrides: overrides.per_link(),
            links_changed: !overrides.is_default(),
            timeouts: Timeouts {
                election_min: self.setup.timing.election_min.0,
                election_max: self.setup.timing.election_max.0,
                heartbeat: self.setup.timing.heartbeat.0,
            },
            timeouts_changed: self.setup.timing != self.initial_setup.timing,
        }
    }
}

impl GroupMut<'_> {
    pub(super) fn validate_link_quality(
        &self,
        link: Option<(u64, u64)>,
        quality: Option<&LinkQuality>,
    ) -> Result<(), ActionError> {
        link.map_or(Ok(()), |(a, b)| self.validate_link(a, b))?;
        let Some(quality) = quality else {
            return Ok(());
        };
        if quality.delay_min > quality.delay_max || quality.delay_max > MAX_DURATION {
            return Err(ActionError::InvalidDelay);
        }
        if quality.loss_per_million.max(quality.duplicate_per_million) > MILLION {
            return Err(ActionError::InvalidLossRate);
        }
        Ok(())
    }

    /// The timing with the given timeouts, or the initial timing for `None`.
    fn timing_with(&self, timeouts: Option<&Timeouts>) -> Timing {
        timeouts.map_or(self.initial_setup.timing, |timeouts| Timing {
            election_min: Span(timeouts.election_min),
            election_max: Span(timeouts.election_max),
            heartbeat: Span(timeouts.heartbeat),
            ..self.initial_setup.timing
        })
    }

    pub(super) fn validate_timeouts(&self, timeouts: Option<&Timeouts>) -> Result<(), ActionError> {
        let timing = self.timing_with(timeouts);
        let election_min = timing.election_min.0;
        let election_max = timing.election_max.0;
        let heartbeat = timing.heartbeat.0;
        if timing == self.setup.timing {
            Err(ActionError::TimeoutsUnchanged)
        } else if heartbeat == 0 || election_max.max(heartbeat) > MAX_DURATION {
            Err(ActionError::TimeoutOutOfRange)
        } else if election_min < 2 * heartbeat {
            Err(ActionError::ElectionTimeoutTooShort(heartbeat))
        } else if election_max <= election_min {
            Err(ActionError::EmptyTimeoutRange(election_min))
        } else {
            let mut setup = (*self.setup).clone();
            setup.timing = timing;
            setup.validate().map_err(ActionError::InvalidTimeouts)
        }
    }

    /// Sets the timeouts. Nodes read them only at startup, so all running nodes restart.
    pub(super) fn set_timeouts(&mut self, timeouts: Option<&Timeouts>) {
        Arc::make_mut(&mut self.setup).timing = self.timing_with(timeouts);
        self.restart_running_nodes();
    }

    /// Turns on adaptive timeouts. Like the timeouts themselves, they need a restart.
    pub(super) fn adapt_timeouts(&mut self) {
        Arc::make_mut(&mut self.setup).adaptive_timeouts = true;
        self.restart_running_nodes();
    }

    fn restart_running_nodes(&mut self) {
        for node_index in 0..self.nodes.len() {
            if self.nodes[node_index].condition != Crashed {
                self.crash(self.nodes[node_index].id);
                self.boot(node_index);
            }
        }
    }

    pub(super) fn validate_join(&self, node: u64) -> Result<(), ActionError> {
        let next = self.setup.nodes + 1;
        if next > self.setup.max_id() {
            return Err(ActionError::TooManyNodes(self.setup.max_id()));
        }
        if node != next {
            return Err(ActionError::WrongNodeId(next));
        }
        Ok(())
    }

    /// Starts a new node with an empty disk. During a partition it joins the latest leader's side,
    /// because it would otherwise bridge the partition.
    pub(super) fn join(&mut self, node: u64) {
        let setup = Arc::make_mut(&mut self.setup);
        setup.nodes = node;
        // `spares` counts the nodes that are not initial members.
        setup.spares += 1;
        let node_index = self.nodes.len();
        let machine = Machine {
            // Either all machines run an event loop or none does.
            runs_event_loop: self.world.machines[0].runs_event_loop,
            ..Machine::new(&self.setup, NodeId(node))
        };
        self.world.machines.push(machine);
        self.add_node(Node::new(&self.setup, node));
        self.nodes[node_index].presence = Presence::Present;
        // If there has never been a leader, join the side of node 1.
        let neighbor = self.newest_leader().unwrap_or(1);
        self.world.network.add_machine(neighbor);
        self.boot(node_index);
    }
}
