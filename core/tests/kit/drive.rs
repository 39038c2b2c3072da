//! Methods that drive and inspect a test cluster.

use super::{CLUSTER_ID, Cluster, Input};
use raftwerk_core::trace::{Kind, Role, Timer};
use raftwerk_core::*;

impl Cluster {
    /// Delivers the messages in flight that match `predicate`, and returns how many arrived.
    pub fn deliver_if(&mut self, predicate: impl Fn(&Message) -> bool) -> usize {
        let messages = std::mem::take(&mut self.messages);
        let (picked, remaining): (Vec<_>, Vec<_>) = messages.into_iter().partition(&predicate);
        self.messages = remaining;
        let arrived = picked.into_iter().map(|message| self.deliver(message));
        arrived.filter(|arrived| *arrived).count()
    }

    /// Delivers one message unless its link is blocked. Returns whether it arrived.
    pub fn deliver(&mut self, message: Message) -> bool {
        let link = (message.from.0, message.to.0);
        let arrives = !self.blocked_links.contains(&link) && self.nodes.contains_key(&link.1);
        if arrives {
            self.feed(link.1, [Input::Receive(message)]);
        }
        arrives
    }

    /// Delivers everything until nothing is in flight.
    pub fn deliver_all(&mut self) {
        for _ in 0..1_000 {
            let has_transfer = self.auto_deliver_snapshots && !self.snapshot_transfers.is_empty();
            if has_transfer {
                self.deliver_snapshot();
            }
            if self.deliver_if(|_| true) == 0 && self.messages.is_empty() && !has_transfer {
                return;
            }
        }
        panic!("the network never becomes idle");
    }

    /// Runs the cluster in steps of 5 ms, firing timers and delivering all messages.
    pub fn run_for(&mut self, span: Span) {
        let end = self.now + span;
        while self.now < end {
            self.now = self.now + Span::millis(5);
            self.expire_due();
            self.deliver_all();
        }
    }

    /// Fires what is due on every node.
    pub fn expire_due(&mut self) {
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            if self.nodes[&id].raft.deadline() <= self.now {
                self.feed(id, [Input::ExpireTimers]);
            }
        }
    }

    /// Advances the clock and fires due timers, but delivers no messages.
    pub fn advance_clock(&mut self, span: Span) {
        self.now = self.now + span;
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.feed_one(id, Input::ExpireTimers)
                .expect("this input cannot fail");
        }
    }

    /// Makes a node the leader, and delivers all resulting messages.
    pub fn elect(&mut self, id: u64) {
        self.fire_election_timer(id);
        self.deliver_all();
        assert_eq!(self.view(id).role(), Role::Leader, "S{id} wins");
    }

    /// Makes a node the leader, but leaves its first AppendEntries in flight.
    pub fn elect_without_replicating(&mut self, id: u64) {
        self.fire_election_timer(id);
        // Four steps deliver the pre-votes, their replies, the vote requests and their replies.
        for _ in 0..4 {
            self.deliver_if(|message| !matches!(message.body, Body::Append { .. }));
        }
        assert_eq!(self.view(id).role(), Role::Leader, "S{id} wins");
    }

    pub fn fire_election_timer(&mut self, id: u64) {
        self.feed(id, [Input::Fire(Timer::Election)]);
    }

    pub fn fire_heartbeat_timer(&mut self, id: u64) {
        self.feed(id, [Input::Fire(Timer::Heartbeat)]);
    }

    /// Proposes a command. The `ticket` identifies the request in its outcome.
    pub fn propose(&mut self, id: u64, ticket: Ticket, text: &str) -> Result<(), Refusal> {
        let command = Payload::from(text.as_bytes());
        self.feed(id, [Input::Propose(ticket, command)])[0]
    }

    pub fn read(&mut self, id: u64, ticket: Ticket, path: ReadPath) -> Result<(), Refusal> {
        self.feed(id, [Input::Read(ticket, path)])[0]
    }

    pub fn transfer(&mut self, id: u64, ticket: Ticket, to: Option<u64>) -> Result<(), Refusal> {
        self.feed_one(id, Input::Transfer(ticket, to.map(NodeId)))
    }

    pub fn reconfigure(&mut self, id: u64, ticket: Ticket, to: &Members) -> Result<(), Refusal> {
        self.feed_one(id, Input::Reconfigure(ticket, to.clone()))
    }

    /// Tells leader `id` to cancel the promotion of `node`. `by` only labels the trace event.
    pub fn call_off(&mut self, id: u64, by: Ticket, node: u64) {
        self.feed(id, [Input::CallOff(by, NodeId(node))]);
    }

    /// Delivers a handcrafted message.
    pub fn inject(&mut self, from: u64, to: u64, term: Term, body: Body) {
        let message = Message {
            cluster: CLUSTER_ID,
            from: NodeId(from),
            to: NodeId(to),
            term,
            body,
        };
        self.feed(to, [Input::Receive(message)]);
    }

    /// Makes `to` learn of a newer term, by sending it a vote rejection that has no other effect.
    pub fn announce_term(&mut self, from: u64, to: u64, term: Term) {
        self.inject(from, to, term, Body::VoteReply { granted: false });
    }

    /// Stops a node for the rest of the test. Messages to it are dropped.
    pub fn stop(&mut self, id: u64) {
        self.nodes.remove(&id);
    }

    /// Blocks all links between two groups, in both directions.
    pub fn partition(&mut self, left: &[u64], right: &[u64]) {
        for a in left {
            for b in right {
                self.blocked_links.insert((*a, *b));
                self.blocked_links.insert((*b, *a));
            }
        }
    }

    /// Restarts a node whose log is corrupt from index `from` on. Like a real host, this truncates
    /// the log and stores the range of lost entries (a `Suspicion`). If the node has not recovered
    /// from an earlier corruption yet, the stored range covers both.
    pub fn restart_corrupted(&mut self, id: u64, from: Index) {
        let disk = &mut self.nodes.get_mut(&id).expect("known node").disk;
        let last = disk.entries.last().map_or(Index(0), |last| last.id.index);
        let mut from = from;
        let mut to = last;
        disk.entries.retain(|entry| entry.id.index < from);
        if let Condition::Suspect(before) = disk.condition {
            from = from.min(before.from);
            to = to.max(before.to.unwrap_or_default());
        }
        disk.condition = Condition::Suspect(Suspicion {
            from,
            to: Some(to),
            since: disk.hard_state.term,
        });
        self.restart(id);
    }

    /// Like [`Cluster::restart_corrupted`], but the host does not know how many entries were lost.
    pub fn restart_with_unknown_loss(&mut self, id: u64, from: Index) {
        self.restart_corrupted(id, from);
        let disk = &mut self.nodes.get_mut(&id).expect("known node").disk;
        if let Condition::Suspect(suspicion) = &mut disk.condition {
            suspicion.to = None;
        }
        self.restart(id);
    }

    /// Whether a node is recovering from log corruption.
    pub fn is_suspect(&self, id: u64) -> bool {
        self.view(id).suspect().is_some()
    }

    pub fn leaders(&self) -> Vec<u64> {
        let leads = |id: &u64| self.view(*id).role() == Role::Leader;
        self.nodes.keys().copied().filter(leads).collect()
    }

    /// A leader's knowledge of one peer.
    pub fn peer(&self, leader: u64, peer: u64) -> Peer {
        let peers = self.view(leader).peers();
        let found = peers.into_iter().find(|p| p.id == NodeId(peer));
        found.expect("a leader knows its peers")
    }

    /// The ticket (request ID) and outcome of each completed request on a node, in order.
    pub fn outcomes(&self, id: u64) -> Vec<(u64, Outcome)> {
        let settled = self.node(id).completed.iter();
        settled
            .map(|(ticket, outcome)| (ticket.0, *outcome))
            .collect()
    }

    /// Members in effect at a node.
    pub fn members(&self, id: u64) -> Members {
        let membership = self.view(id).membership();
        membership.map_or_else(Members::default, |membership| membership.members.clone())
    }

    /// Commands applied by a node, as text.
    pub fn applied_commands(&self, id: u64) -> Vec<String> {
        let text = |entry: &Entry| match &entry.body {
            EntryBody::Command(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            _ => None,
        };
        self.nodes[&id].applied.iter().filter_map(text).collect()
    }

    /// The term of each entry in a node's in-memory log.
    pub fn log_terms(&self, id: u64) -> Vec<u64> {
        let tail = self.view(id).tail(1_000);
        tail.iter().map(|entry| entry.id.term.0).collect()
    }

    /// Whether a node's trace holds an event.
    pub fn has_event(&self, id: u64, predicate: impl Fn(&Kind) -> bool) -> bool {
        self.nodes[&id]
            .events
            .iter()
            .any(|event| predicate(&event.kind))
    }

    /// The number of elections won by the nodes since they last started.
    pub fn elections_won(&self) -> usize {
        let events = self.nodes.values().flat_map(|node| &node.events);
        let won = events.filter(|event| matches!(event.kind, Kind::BecameLeader { .. }));
        won.count()
    }

    /// Whether a message of this kind from one node to another is in flight.
    pub fn is_in_flight(&self, from: u64, to: u64, predicate: impl Fn(&Body) -> bool) -> bool {
        let link = (NodeId(from), NodeId(to));
        let mut messages = self.messages.iter();
        messages.any(|message| (message.from, message.to) == link && predicate(&message.body))
    }
}
