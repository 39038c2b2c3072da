//! A common view of the messages in flight, whether between nodes or between a client and a node.

use crate::base::text::t;
use raftwerk_wire::view::{ClusterView, InFlightClientMessage, InFlightMessage, MessageView};

/// A message in flight.
#[derive(Clone, Copy, Debug)]
pub struct Message<'a> {
    /// The message's ID.
    pub id: u64,
    /// Sender and receiver.
    pub endpoints: Endpoints,
    /// The send time, in microseconds.
    pub sent: u64,
    /// The arrival time, if known.
    pub due: Option<u64>,
    /// Whether it is held until it is released.
    pub held: bool,
    /// Whether the network will drop it.
    pub lost: bool,
    /// Its type and fields.
    pub content: &'a MessageView,
}

impl Message<'_> {
    /// The labels of the sender and the receiver.
    #[must_use]
    pub fn endpoint_names(&self) -> (String, String) {
        let node = |id| format!("S{id}");
        let client = |id| format!("{} {id}", t!("client.name"));
        match self.endpoints {
            Endpoints::None => Default::default(),
            Endpoints::Link(from, to) => (node(from), node(to)),
            Endpoints::Request(from, to) => (client(from), node(to)),
            Endpoints::Response(to, from) => (node(from), client(to)),
        }
    }

    /// Its title, with the RPC names of the paper.
    #[must_use]
    pub fn title(&self) -> String {
        let content = self.content;
        let name = match content.kind.trim_end_matches("Reply") {
            "Append" => "AppendEntries",
            "Vote" => "RequestVote",
            "Snapshot" | "SnapshotOffer" => "InstallSnapshot",
            "SnapshotChunk" => t!("message.chunk"),
            other => other,
        };
        match (content.kind.as_str(), content.entries) {
            ("Append", 0) => t!("message.heartbeat", name),
            ("Append", count) => t!("message.entries", name, count),
            ("Answer", _) => t!("message.client_response").to_string(),
            ("Put" | "Get" | "Delete" | "CompareAndSet" | "OpenSession", _) => {
                t!("message.request", name)
            }
            _ if content.reply => t!("message.response", name),
            _ => name.to_string(),
        }
    }

    /// A one-line description.
    #[must_use]
    pub fn line(&self) -> String {
        format!("{}: {}", self.title(), self.route())
    }

    /// Its sender, receiver and term.
    #[must_use]
    pub fn route(&self) -> String {
        let (from, to) = self.endpoint_names();
        let term = self.content.term;
        if self.has_term() {
            t!("message.route_in_term", from, to, term)
        } else {
            t!("message.route", from, to)
        }
    }

    /// Whether it carries a term. Client requests do not.
    #[must_use]
    pub fn has_term(&self) -> bool {
        matches!(self.endpoints, Endpoints::Link(..)) || self.content.term > 0
    }
}

impl<'a> From<&'a InFlightMessage> for Message<'a> {
    fn from(flight: &'a InFlightMessage) -> Message<'a> {
        Message {
            id: flight.id,
            endpoints: Endpoints::Link(flight.from, flight.to),
            sent: flight.sent,
            due: flight.due,
            held: flight.held,
            lost: flight.lost,
            content: &flight.content,
        }
    }
}

impl<'a> From<&'a InFlightClientMessage> for Message<'a> {
    fn from(flight: &'a InFlightClientMessage) -> Message<'a> {
        let client = flight.client;
        let node = flight.node;
        Message {
            id: flight.id,
            endpoints: if flight.content.reply {
                Endpoints::Response(client, node)
            } else {
                Endpoints::Request(client, node)
            },
            sent: flight.sent,
            due: flight.due,
            held: flight.held,
            lost: flight.lost,
            content: &flight.content,
        }
    }
}

/// All messages in flight. Client messages come first, because there are few of them.
pub fn all(view: &ClusterView) -> impl Iterator<Item = Message<'_>> {
    let clients = view.client_flights.iter().map(Message::from);
    clients.chain(view.flights.iter().map(Message::from))
}

/// Finds a message in flight by ID.
#[must_use]
pub fn find(view: &ClusterView, id: u64) -> Option<Message<'_>> {
    all(view).find(|message| message.id == id)
}

/// The sender and receiver of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Endpoints {
    #[default]
    None,
    /// From node to node.
    Link(u64, u64),
    /// From a client to a node.
    Request(u64, u64),
    /// From a node back to a client, as (client, node).
    Response(u64, u64),
}
