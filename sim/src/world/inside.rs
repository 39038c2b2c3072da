//! What a laboratory sees and does beyond what a person can: it reads cores, messages and answers,
//! forges messages, lets disks lie, and reports what its own checks found.

use super::World;
use crate::checks::{Check, ModelChange};
use crate::clients::{Env, FinishedOperation};
use crate::intervention::Op;
use crate::network::{Content, Place};

use crate::node_events::{HostState, NodeEvent};
use crate::watch::Onlooker;
use raftwerk_core::{Message, Raft, Time};
use raftwerk_kv::{Command, Store};
use raftwerk_node::settings::Settings;

impl World {
    /// The core of a node, while it runs.
    #[must_use]
    pub fn raft(&self, node: u64) -> Option<&Raft> {
        let place = usize::try_from(node.checked_sub(1)?).ok()?;
        self.nodes.get(place)?.raft()
    }

    /// The store of a node, while it runs.
    #[must_use]
    pub fn store(&self, node: u64) -> Option<&Store> {
        let place = usize::try_from(node.checked_sub(1)?).ok()?;
        self.nodes.get(place)?.store()
    }

    /// The change that the plain state machine made after so many others.
    #[must_use]
    pub fn model_change(&self, number: usize) -> Option<ModelChange<'_>> {
        self.checks.model_change(number)
    }

    /// The term of the entry that is committed at an index.
    #[must_use]
    pub fn committed_term(&self, index: u64) -> Option<u64> {
        self.checks.committed_term(index)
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
        let (now, setup, checks) = (self.now, &*self.setup, &mut self.checks);
        let env = &mut Env { now, setup, checks };
        if let Some((node, request)) = self.clients[at].start_with(env, node, op, Some(command)) {
            self.send_request(at, node, request);
        }
        self.arrange_client(at);
    }

    /// Whether a message from one node would get through to another now.
    #[must_use]
    pub fn reaches(&self, from: u64, to: u64) -> bool {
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
        let place = usize::try_from(node.checked_sub(1)?).ok()?;
        Some(self.nodes.get(place)?.replica()?.settings()?)
    }

    /// The watches of a node; `None` until it has started
    /// [`as_server`](crate::Setup::as_server). After a crash they stay until the next start.
    pub fn host_state(&mut self, node: u64) -> Option<&mut HostState> {
        let place = usize::try_from(node.checked_sub(1)?).ok()?;
        self.nodes.get_mut(place)?.host_state.as_deref_mut()
    }

    /// What a node's own clock shows at a moment of the world.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn own_time(&self, node: u64, at: Time) -> Time {
        self.nodes[node as usize - 1].time(at.0)
    }

    /// Messages between nodes that are on their way, oldest first: their numbers, whether they are
    /// held, and the messages.
    pub fn messages(&self) -> impl Iterator<Item = (u64, bool, &Message)> {
        let flights = self.network.flights().into_iter();
        flights.filter_map(|flight| match &flight.content {
            Content::Peer(message) => Some((flight.id, flight.is_held(), message)),
            _ => None,
        })
    }

    /// The numbers of the snapshot chunks that are on their way and not held.
    #[must_use]
    pub fn chunks(&self) -> Vec<u64> {
        let flights = self.network.flights().into_iter();
        let chunks = flights.filter(|flight| matches!(flight.content, Content::Chunk(_)));
        let moving = chunks.filter(|flight| !flight.is_held());
        moving.map(|flight| flight.id).collect()
    }

    /// The last operation that a client finished.
    #[must_use]
    pub fn last_operation(&self, client: u64) -> Option<&FinishedOperation> {
        self.client(client)?.done.back()
    }

    /// The index that the node had applied when it served the last read of a client.
    #[must_use]
    pub fn read_at(&self, client: u64) -> u64 {
        self.client(client).map_or(0, |client| client.read_at)
    }

    /// Whether the newest hand-over has turned away the write of a client. An older refusal proves nothing:
    /// another attempt may have been executed since.
    pub(crate) fn is_held(&self, client: u64) -> bool {
        let began = self.checks.hand_over_began();
        self.client(client)
            .is_some_and(|client| client.held_at > began)
    }

    /// The operation that a client waits for, and when it began.
    #[must_use]
    pub fn open_operation(&self, client: u64) -> Option<(&Op, u64)> {
        let current = self.client(client)?.current.as_ref()?;
        Some((&current.op, current.started))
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
