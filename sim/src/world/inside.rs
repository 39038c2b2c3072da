//! What a laboratory sees and does beyond what a person can: it reads cores, messages and answers,
//! forges messages, lets disks lie, and reports what its own checks found.

use super::World;
use crate::checks::Check;
use crate::intervention::Op;
use crate::network::{Content, Place};

use crate::node_events::{HostState, NodeEvent};
use crate::watch::Onlooker;
use raftwerk_core::{Message, Raft};
use raftwerk_kv::{Command, Store};
use raftwerk_node::settings::Settings;

impl World {
    /// The core of a node, while it runs.
    #[must_use]
    pub fn raft(&self, node: u64) -> Option<&Raft> {
        self.selected().raft(node)
    }

    /// The store of a node, while it runs.
    #[must_use]
    pub fn store(&self, node: u64) -> Option<&Store> {
        self.selected().store(node)
    }

    /// A client sends a command that no [`Op`] stands for, with the same session, retries and
    /// checks. Among its operations it appears as a put of `label`. No journal records it.
    ///
    /// # Panics
    /// If there is no such client, or it is not idle.
    pub fn submit(&mut self, client: u64, node: u64, label: &str, command: Command) {
        let at = client as usize - 1;
        let op = Op::Put {
            key: label.to_string(),
            value: String::new(),
        };
        let (client, mut env) = self.group.client_at(at, self.now);
        if let Some((node, request)) = client.start_with(&mut env, node, op, Some(command)) {
            self.send_request(at, node, request);
        }
        self.arrange_client(at);
    }

    /// Whether a message from one node would get through to another now.
    #[must_use]
    pub fn reaches(&self, from: u64, to: u64) -> bool {
        let [from, to] = [from, to].map(|id| self.nodes[id as usize - 1].machine);
        !self.network.is_cut(Place::Node(from), Place::Node(to))
            && !self.network.is_clogged(from, to)
    }

    /// What the replicas have done since the last call, in order: the node, the event, and the store
    /// right after it. Empty unless [`Setup::as_server`](crate::Setup::as_server) is set.
    pub fn take_node_events(&mut self) -> Vec<(u64, NodeEvent, Store)> {
        self.checks.node_events.take()
    }

    /// The settings that a running node has applied, if it runs [`as_server`](crate::Setup::as_server).
    #[must_use]
    pub fn settings_of(&self, node: u64) -> Option<&Settings> {
        Some(self.selected().replica(node)?.replica()?.settings()?)
    }

    /// The watches of a node; `None` until it has started
    /// [`as_server`](crate::Setup::as_server). After a crash they stay until the next start.
    pub fn host_state(&mut self, node: u64) -> Option<&mut HostState> {
        let place = usize::try_from(node.checked_sub(1)?).ok()?;
        self.nodes.get_mut(place)?.host_state.as_deref_mut()
    }

    /// Messages between nodes that are on their way, oldest first: their numbers, whether they are
    /// held, and the messages.
    pub fn messages(&self) -> impl Iterator<Item = (u64, bool, &Message)> {
        let flights = self.network.flights(self.index).into_iter();
        flights.filter_map(|flight| match &flight.content {
            Content::Peer(message) => Some((flight.id, flight.is_held(), message)),
            _ => None,
        })
    }

    /// The numbers of the snapshot chunks that are on their way and not held.
    #[must_use]
    pub fn chunks(&self) -> Vec<u64> {
        let flights = self.network.flights(self.index).into_iter();
        let chunks = flights.filter(|flight| matches!(flight.content, Content::Chunk(_)));
        let moving = chunks.filter(|flight| !flight.is_held());
        moving.map(|flight| flight.id).collect()
    }

    /// Changes messages on the way, which no network with checksums does.
    pub fn forge(&mut self, mut change: impl FnMut(&mut Message)) {
        self.network.forge(|content| {
            if let Content::Peer(message) = content {
                change(message);
            }
        });
    }

    /// From now on the disk of a node lies about so many syncs.
    ///
    /// # Panics
    /// If there is no such node.
    pub fn let_disk_lie(&mut self, node: u64, syncs: u32) {
        let disk = &mut self.nodes[node as usize - 1].disk;
        *disk = std::mem::take(disk).lying(syncs);
    }

    /// Sets the observer inside; returns the one before.
    pub fn watched_by(&mut self, onlooker: Option<Box<dyn Onlooker>>) -> Option<Box<dyn Onlooker>> {
        std::mem::replace(&mut self.onlooker, onlooker)
    }

    /// The observer inside.
    pub fn onlooker(&mut self) -> Option<&mut (dyn Onlooker + 'static)> {
        self.onlooker.as_deref_mut()
    }

    /// From now on the world's own checks are silent, and only judges report violations.
    pub fn mute_checks(&mut self) {
        self.checks.muted = true;
    }

    /// Reports that a calm world has no leader, or the wrong one.
    pub fn report_unavailable(&mut self, detail: String) {
        self.checks.fail(Check::Availability, detail);
    }

    /// Reports that the answers of the clients contradict each other.
    pub fn report_history(&mut self, detail: String) {
        self.checks.fail(Check::History, detail);
    }

    /// Reports that a watch returned something wrong.
    pub fn report_watch(&mut self, detail: String) {
        self.checks.fail(Check::Watches, detail);
    }

    /// Reports that a lease or a lock has not kept its promise.
    pub fn report_lease(&mut self, detail: String) {
        self.checks.fail(Check::Leases, detail);
    }

    /// Reports that the paper does not allow an event of the trace.
    pub fn report_refinement(&mut self, detail: String) {
        self.checks.fail(Check::Refinement, detail);
    }
}
