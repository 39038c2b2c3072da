//! The observe stream: what a live node reports about itself, over WebSocket as JSON.
//!
//! A node numbers its reports from 1 within one life of its process (`boot` names the life). A
//! stream opens with [`ReportKind::Hello`] and a full [`ReportKind::View`]; a subscriber that names
//! the last number it has gets the rest from the ring buffer, or [`ReportKind::Gap`] when that is
//! gone. The supervisor's stream on its own port carries the same, relayed per node as
//! [`FromSupervisor`], because the page must survive the death of any node.

use crate::view::{EventView, MessageView, NodeCondition, NodeView};
use serde::{Deserialize, Serialize};

/// One item of a node's stream.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The node.
    pub node: u64,
    /// Life of its process: drawn at start.
    pub boot: u64,
    /// Number in this life; 0 for `Hello`, `View` and `Gap`, which are not kept.
    pub number: u64,
    /// The node's own clock, microseconds.
    pub clock: u64,
    /// What it says.
    #[serde(rename = "told")]
    pub kind: ReportKind,
}

/// What a node reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportKind {
    /// First item of every stream.
    Hello {
        /// Version of this protocol.
        protocol: u32,
        /// Cluster id in hexadecimal.
        cluster: String,
        /// Members and the URL at which each is reached, as (id, url).
        members: Vec<(u64, String)>,
        /// Whether `/v1/chaos` is open.
        chaos: bool,
        /// A warning if other machines can reach the node and it lacks TLS or users.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        unguarded: String,
    },
    /// The whole state of the node, sent at the start and after changes, at most 20 a second.
    View(Box<NodeView>),
    /// A transition with its reason.
    Event(Box<EventView>),
    /// It sent a message.
    Sent {
        /// Number the sender gave it; with the sender's id and boot it names the message.
        serial: u64,
        /// Receiver.
        to: u64,
        /// What it says.
        content: MessageView,
    },
    /// A message arrived.
    Received {
        /// Number the sender gave it.
        serial: u64,
        /// Sender.
        from: u64,
        /// The sender's boot.
        boot: u64,
    },
    /// A message was not handed to the network: link down, cut, or queue full.
    Dropped {
        /// Number it had.
        serial: u64,
        /// Receiver.
        to: u64,
        /// Why, in words.
        why: String,
    },
    /// The peers this node cannot send to because chaos cut them.
    Cuts {
        /// Peers it does not send to.
        to: Vec<u64>,
    },
    /// Numbers that are no longer kept.
    Gap {
        /// First number missing.
        from: u64,
        /// Last number missing.
        to: u64,
    },
}

/// One item of the supervisor's stream (`/v1/observe` on the port of `raftwerk play`).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FromSupervisor {
    /// State of all processes: at the start and after each change.
    Processes {
        /// As (node id, condition, process id if running, URL).
        nodes: Vec<ProcessView>,
        /// Whether the page may ask for faults.
        chaos: bool,
    },
    /// Relayed from a node, word for word.
    Node(Box<Report>),
    /// What a node said before this page came, word for word: the last `Hello`, `View` and
    /// `Cuts` of each node, sent to a page when it connects.
    Kept {
        /// Milliseconds since the supervisor heard it.
        age_ms: u64,
        /// What it said.
        #[serde(rename = "tell")]
        report: Box<Report>,
    },
    /// The supervisor's connection to a node's stream went up or down.
    Stream {
        /// The node.
        node: u64,
        /// Whether it is connected now.
        connected: bool,
    },
}

/// One supervised process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessView {
    /// The node in it.
    pub node: u64,
    /// Its state, as the supervisor knows it.
    pub condition: NodeCondition,
    /// Process id while it runs.
    pub pid: Option<u32>,
    /// Where the node is reached.
    pub url: String,
}

/// Body of `POST /v1/chaos`.
///
/// Nodes inject network faults and election timeouts. Process faults require `raftwerk play`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "fault", rename_all = "snake_case", deny_unknown_fields)]
pub enum Chaos {
    /// Kill the process (SIGKILL).
    Crash {
        /// Node ID.
        node: u64,
    },
    /// Restart the process with its existing data.
    Restart {
        /// Node ID.
        node: u64,
    },
    /// Suspend the process (SIGSTOP).
    Freeze {
        /// Node ID.
        node: u64,
    },
    /// Resume the process (SIGCONT).
    Thaw {
        /// Node ID.
        node: u64,
    },
    /// Drop all messages from one node to another, in one direction.
    Cut {
        /// Sender node ID.
        from: u64,
        /// Recipient node ID.
        to: u64,
    },
    /// Undo a cut.
    Restore {
        /// Sender node ID.
        from: u64,
        /// Recipient node ID.
        to: u64,
    },
    /// Partition the network. Unlisted nodes form one additional group.
    Partition {
        /// Node IDs in each group.
        groups: Vec<Vec<u64>>,
    },
    /// Undo every cut.
    // With braces, since serde ignores the fields of a unit variant: `"node": 2` would heal all.
    Heal {},
    /// Trigger a node's election timeout.
    TimeOut {
        /// Node ID.
        node: u64,
    },
}
