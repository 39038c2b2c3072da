//! The observe stream: a live node's reports about itself, as JSON over WebSocket.
//!
//! Reports are numbered from 1 within each process run, which `boot` identifies. A stream opens
//! with [`ReportKind::Hello`] and a full [`ReportKind::View`]. A subscriber that passes its last
//! number gets the rest from a ring buffer, or [`ReportKind::Gap`] if they were evicted. The
//! supervisor relays all nodes' streams as [`SupervisorEvent`], so that the web UI survives the loss
//! of any node.

use crate::view::{EventView, MessageView, NodeCondition, NodeView};
use serde::{Deserialize, Serialize};

/// One item of a node's stream.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The node.
    pub node: u64,
    /// A random ID of the node's process, new on every start.
    pub boot: u64,
    /// The sequence number within this boot. 0 for `Hello`, `View` and `Gap`, which are not
    /// buffered.
    pub number: u64,
    /// The node's own clock, microseconds.
    pub clock: u64,
    /// The content.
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
        /// Whether `/v1/chaos` is enabled.
        chaos: bool,
        /// A warning if the node is reachable over the network without TLS or authentication.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        #[serde(rename = "unguarded")]
        insecure_warning: String,
    },
    /// The node's full state, sent initially and after changes, at most 20 times per second.
    View(Box<NodeView>),
    /// A transition with its reason.
    Event(Box<EventView>),
    /// The node sent a message.
    Sent {
        /// The message's serial number, which is unique for a sender and boot.
        serial: u64,
        /// Receiver.
        to: u64,
        /// The message.
        content: MessageView,
    },
    /// A message arrived.
    Received {
        /// The sender's serial number for it.
        serial: u64,
        /// Sender.
        from: u64,
        /// The sender's boot.
        boot: u64,
    },
    /// A message was not sent, because the link was down or cut, or its queue was full.
    Dropped {
        /// The message's serial number.
        serial: u64,
        /// Receiver.
        to: u64,
        /// A human-readable reason.
        #[serde(rename = "why")]
        reason: String,
    },
    /// The outgoing links that fault injection has cut.
    Cuts {
        /// The peers at the other end.
        to: Vec<u64>,
    },
    /// Reports that were evicted from the buffer.
    Gap {
        /// The first missing number.
        from: u64,
        /// The last missing number.
        to: u64,
    },
}

/// One item of the supervisor's stream (`/v1/observe` on the port of `raftwerk play`).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SupervisorEvent {
    /// State of all processes: at the start and after each change.
    Processes {
        /// One entry per node.
        nodes: Vec<ProcessView>,
        /// Whether the web UI may inject faults.
        chaos: bool,
    },
    /// A node's report, relayed unchanged.
    Node(Box<Report>),
    /// A cached report. A new subscriber gets each node's last `Hello`, `View` and `Cuts`.
    #[serde(rename = "kept")]
    Cached {
        /// Milliseconds since the supervisor received it.
        age_ms: u64,
        /// The report.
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
    /// The node ID.
    pub node: u64,
    /// Its state, as the supervisor knows it.
    pub condition: NodeCondition,
    /// Process id while it runs.
    pub pid: Option<u32>,
    /// The node's URL.
    pub url: String,
}

/// Body of `POST /v1/chaos`.
///
/// Nodes inject crashes, network faults and election timeouts. Other faults require `raftwerk play`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "fault", rename_all = "snake_case", deny_unknown_fields)]
pub enum Chaos {
    /// Kill the process. Outside `raftwerk play`, it restarts after ten seconds.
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
