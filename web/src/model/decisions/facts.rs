//! What S3 knows: its own state, and the next message that it receives.

use super::YOU;
use crate::base::text::t;
use crate::model::entry;
use raftwerk_sim::History;
use raftwerk_wire::view::{ClusterView, EntryView, MessageView, NodeView, PeerView};
use std::collections::BTreeSet;

#[derive(Clone, Debug)]
pub struct Facts {
    pub you: NodeView,
    pub message_id: Option<u64>,
    /// The node that sent the message. `None` for a client.
    pub sender: Option<u64>,
    /// Empty if there is no message.
    pub message: MessageView,
    /// The read index that the message reports.
    pub read_index: u64,
    /// The message's heartbeat round.
    round: u64,
}

impl Facts {
    pub fn of(history: &History) -> Facts {
        let view = history.view(history.now());
        let from_nodes = (view.flights.iter())
            .filter(|flight| flight.to == YOU && !flight.lost && !flight.held)
            .map(|flight| (flight.due, flight.id, Some(flight.from), &flight.content));
        let from_clients = (view.client_flights.iter())
            .filter(|flight| flight.node == YOU && !flight.content.reply)
            .map(|flight| (flight.due, flight.id, None, &flight.content));
        let next = from_nodes
            .chain(from_clients)
            .min_by_key(|(due, id, ..)| (*due, *id));
        let message = next.map_or_default(|(.., content)| content.clone());
        Facts {
            you: your_node(&view).clone(),
            message_id: next.map(|(_, id, ..)| id),
            sender: next.and_then(|(_, _, sender, _)| sender),
            round: number(&message, t!("field.round")),
            read_index: number(&message, t!("field.read_index")),
            message,
        }
    }

    pub fn sender_name(&self) -> String {
        names(self.sender)
    }

    /// A field of the message, by its name in Figure 2.
    pub fn field(&self, name: &str) -> u64 {
        number(&self.message, name)
    }

    /// The term of S3's entry at an index, or 0 if it has none.
    pub fn term_at(&self, index: u64) -> u64 {
        entry_at(&self.you, index).map_or(0, |entry| entry.term)
    }

    pub fn label_at(&self, index: u64) -> &str {
        entry_at(&self.you, index).map_or("", entry::label)
    }

    /// The last index that an AppendEntries request covers.
    pub fn request_end(&self) -> u64 {
        self.field("prevLogIndex") + self.message.entries as u64
    }

    /// The index of S3's first entry after prevLogIndex that the request does not carry. These
    /// requests have one entry.
    pub fn first_not_in_request(&self) -> u64 {
        let carried = self.message.last_entry.as_ref();
        let is_stored = carried.is_some_and(|entry| self.term_at(entry.index) == entry.term);
        self.request_end() + u64::from(is_stored)
    }

    /// The index of the last client write in S3's log.
    pub fn last_write(&self) -> u64 {
        let write = self
            .you
            .log
            .entries
            .iter()
            .rfind(|entry| entry::is_write(entry));
        write.map_or(0, |entry| entry.index)
    }

    /// The content of S3's state machine, such as `x=1`.
    pub fn state(&self) -> String {
        let item = self.you.store.items.first();
        item.map_or_else(String::new, |item| format!("{}={}", item.key, item.value))
    }

    /// The nodes whose votes S3 has counted so far.
    pub fn votes(&self) -> Vec<u64> {
        let granted = self
            .you
            .votes
            .iter()
            .filter(|vote| vote.granted == Some(true));
        granted.map(|vote| vote.node).collect()
    }

    /// The leader's nextIndex for the sender.
    pub fn next_index(&self) -> u64 {
        let sender = self
            .you
            .peers
            .iter()
            .find(|peer| Some(peer.id) == self.sender);
        sender.map_or(0, |peer| peer.next)
    }

    /// The matchIndex that the message reports for this peer.
    pub fn reported_match(&self, peer: &PeerView) -> Option<u64> {
        self.message
            .match_index
            .filter(|_| Some(peer.id) == self.sender)
    }

    /// The nodes known to store an entry, counting this message.
    pub fn copies(&self, index: u64) -> BTreeSet<u64> {
        self.you_and(|peer| self.reported_match(peer).unwrap_or(peer.matched) >= index)
    }

    /// The nodes that have confirmed S3 as leader since the read arrived, counting this message.
    pub fn confirmations(&self) -> BTreeSet<u64> {
        let needed = self.you.reads.iter().find_map(|read| read.round);
        self.you_and(|peer| {
            let is_sender = Some(peer.id) == self.sender;
            let round = if is_sender { self.round } else { peer.round };
            needed.is_some_and(|needed| round >= needed)
        })
    }

    fn you_and(&self, counts: impl Fn(&PeerView) -> bool) -> BTreeSet<u64> {
        let peers = self.you.peers.iter().filter(|peer| counts(peer));
        peers.map(|peer| peer.id).chain([YOU]).collect()
    }
}

/// A numeric field, or 0 if this kind of message lacks it. A round has the form `r2`.
fn number(message: &MessageView, name: &str) -> u64 {
    let field = message.fields.iter().find(|(field, _)| field == name);
    field
        .and_then(|(_, value)| value.trim_start_matches('r').parse().ok())
        .unwrap_or(0)
}

pub fn your_node(view: &ClusterView) -> &NodeView {
    let card = &view.nodes[YOU as usize - 1];
    card.view.as_ref().expect("a simulated node has a view")
}

pub fn entry_at(node: &NodeView, index: u64) -> Option<&EntryView> {
    node.log.entries.iter().find(|entry| entry.index == index)
}

/// A list such as `S1, S3`.
pub fn names(nodes: impl IntoIterator<Item = u64>) -> String {
    Vec::from_iter(nodes.into_iter().map(|node| format!("S{node}"))).join(", ")
}
