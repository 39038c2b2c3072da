//! Test hooks that the web UI does not expose: inspecting cores, messages and responses, forging
//! messages, faking fsyncs, and reporting violations from external checkers.

use super::{GroupMut, GroupView, World};
use crate::base::action::Op;
use crate::hardware::network::{Content, Endpoint};
use crate::world::checks::Check;

use crate::world::node_events::{HostState, NodeEvent};
use raftwerk_core::Message;
use raftwerk_kv::{Command, Store};
use raftwerk_node::settings::Settings;

impl GroupMut<'_> {
    /// Makes a client send an arbitrary command, for which there is no [`Op`]. The usual session,
    /// retries and checks apply. The client's history shows the command as a put of the key
    /// `label`. It is not recorded for replay.
    ///
    /// # Panics
    /// If the client does not exist or is not idle.
    pub fn submit(&mut self, client: u64, node: u64, label: &str, command: Command) {
        let client_index = client as usize - 1;
        let op = Op::Put {
            key: label.to_string(),
            value: String::new(),
        };
        let (client, mut env) =
            self.world.groups[self.index].client_and_env(client_index, self.world.now);
        if let Some((node, request)) = client.start_with(&mut env, node, op, Some(command)) {
            self.send_request(client_index, node, request);
        }
        self.schedule_client(client_index);
    }

    /// Takes the replica events since the last call, in order, as (node, event, store after the
    /// event). Empty unless [`Setup::as_server`](crate::Setup::as_server) is set.
    pub fn take_node_events(&mut self) -> Vec<(u64, NodeEvent, Store)> {
        self.checks.node_events.take()
    }

    /// The watches of a node; `None` until it has started
    /// [`as_server`](crate::Setup::as_server). After a crash they stay until the next start.
    pub fn host_state(&mut self, node: u64) -> Option<&mut HostState> {
        let node_index = usize::try_from(node.checked_sub(1)?).ok()?;
        self.nodes.get_mut(node_index)?.host_state.as_deref_mut()
    }

    /// Makes a node's disk keep its last `syncs` acknowledged fsyncs in a volatile cache.
    ///
    /// # Panics
    /// If there is no such node.
    pub fn set_volatile_syncs(&mut self, node: u64, syncs: u32) {
        let disk = &mut self.nodes[node as usize - 1].disk;
        *disk = std::mem::take(disk).with_volatile_cache(syncs);
    }

    /// Gives a node's disk its own fsync latency, from `min` to `max` microseconds, until the faults
    /// stop. It is not recorded for replay.
    ///
    /// # Panics
    /// If there is no such node.
    pub fn set_sync_latency(&mut self, node: u64, min: u64, max: u64) {
        self.nodes[node as usize - 1].sync_latency = Some((min, max));
    }

    /// Mutes the built-in checks, so that only external checkers report violations.
    pub fn mute_checks(&mut self) {
        self.checks.muted = true;
    }

    /// Reports that a fault-free cluster has no leader, or the wrong leader.
    pub fn report_unavailable(&mut self, detail: String) {
        self.checks.fail(Check::Availability, detail);
    }

    /// Reports an inconsistent client history.
    pub fn report_history(&mut self, detail: String) {
        self.checks.fail(Check::History, detail);
    }

    /// Reports a trace event that the Raft paper does not allow.
    pub fn report_refinement(&mut self, detail: String) {
        self.checks.fail(Check::Refinement, detail);
    }
}

impl<'a> GroupView<'a> {
    /// Whether a message from one node would get through to another now.
    #[must_use]
    pub fn reaches(self, from: u64, to: u64) -> bool {
        let [from, to] = [from, to].map(|id| self.nodes[id as usize - 1].machine_id);
        !self
            .world
            .network
            .is_cut(Endpoint::Node(from.0), Endpoint::Node(to.0))
            && !self.world.network.is_clogged(from.0, to.0)
    }

    /// The settings that a running node has applied, if it runs
    /// [`as_server`](crate::Setup::as_server).
    #[must_use]
    pub fn settings_of(self, node: u64) -> Option<&'a Settings> {
        Some(self.replica(node)?.replica()?.settings()?)
    }

    /// In-flight Raft messages, oldest first, as (ID, is held, message).
    pub fn messages(self) -> impl Iterator<Item = (u64, bool, &'a Message)> {
        let in_flight = self.world.network.in_flight(self.index).into_iter();
        in_flight.filter_map(|envelope| match &envelope.content {
            Content::Peer(message) => Some((envelope.id, envelope.is_held(), message)),
            _ => None,
        })
    }

    /// The IDs of in-flight snapshot chunks that are not held.
    #[must_use]
    pub fn chunks(self) -> Vec<u64> {
        let in_flight = self.world.network.in_flight(self.index).into_iter();
        let chunks = in_flight.filter(|envelope| matches!(envelope.content, Content::Chunk(_)));
        let unheld = chunks.filter(|envelope| !envelope.is_held());
        unheld.map(|envelope| envelope.id).collect()
    }
}

impl World {
    /// Modifies in-flight messages, which checksums rule out on a real network.
    pub fn forge(&mut self, mut change: impl FnMut(&mut Message)) {
        self.network.forge(|content| {
            if let Content::Peer(message) = content {
                change(message);
            }
        });
    }
}
