//! The state of a cluster as the simulator or supervisor sees it.

use super::{ClientView, EntryView, InFlightClientMessage, InFlightMessage, NodeView, RunSettings};
use raftwerk_core::trace::Event;
use serde::{Deserialize, Serialize};

/// The state of a cluster at one instant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterView {
    /// The current time: simulated time, or the browser's in live mode.
    pub now: u64,
    /// Members in order of ID.
    pub nodes: Vec<NodeCard>,
    /// Raft messages in flight.
    pub flights: Vec<InFlightMessage>,
    /// Client requests and responses in flight.
    #[serde(default)]
    pub client_flights: Vec<InFlightClientMessage>,
    /// Directions that are cut, as (from, to).
    pub cuts: Vec<(u64, u64)>,
    /// Links that delay their messages without losing them.
    #[serde(default)]
    pub clogs: Vec<StalledLink>,
    /// The network partitions, if there is more than one.
    pub groups: Vec<PartitionView>,
    /// The clients to show.
    pub clients: Vec<ClientView>,
    /// State of each check.
    pub checks: Vec<CheckView>,
    /// The first violated check, if any.
    pub violation: Option<ViolationView>,
    /// The adjustable settings. Only the simulator has them.
    #[serde(default)]
    pub settings: Option<RunSettings>,
    /// The highest commit index on any node, or 0 if unknown.
    pub committed: u64,
    /// The most recent write that was overwritten. Only the simulator knows this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostEntry>,
}

/// A write that was in a log and has been overwritten.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostEntry {
    /// The original entry.
    pub entry: EntryView,
    /// Whether it had been committed, which correct Raft rules out.
    pub committed: bool,
}

/// A node's process state and its latest report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeCard {
    /// The node ID.
    pub id: u64,
    /// Process state as the host knows it.
    pub condition: NodeCondition,
    /// The node's latest report, if any.
    pub view: Option<NodeView>,
    /// Microseconds since the node itself reported it; 0 in the simulator.
    pub age: u64,
    /// The node's last event.
    pub last_event: Option<EventView>,
}

/// Process state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeCondition {
    /// Running.
    #[default]
    Up,
    /// Not running; only what is on disk remains.
    Crashed,
    /// Running but stopped (a long pause, SIGSTOP).
    Frozen,
    /// No contact with it.
    Unknown,
}

/// One direction of a link that is holding back its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StalledLink {
    /// The sender.
    pub from: u64,
    /// The receiver.
    pub to: u64,
    /// The number of held messages.
    pub held: usize,
}

/// A network partition, and whether it has a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionView {
    /// The nodes.
    pub nodes: Vec<u64>,
    /// Running voters among them.
    pub voters: usize,
    /// All voters of the cluster.
    pub of: usize,
    /// Whether they are a majority.
    pub quorum: bool,
}

/// One check and its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckView {
    /// Its name, such as `Election safety`.
    pub name: String,
    /// The invariant, in one sentence.
    pub statement: String,
    /// Whether it holds so far.
    pub holds: bool,
}

/// A violated check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViolationView {
    /// The check.
    pub check: String,
    /// The evidence.
    pub detail: String,
    /// Event number at which it was seen.
    pub event: u64,
}

/// A trace event with its position in the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EventView {
    /// Number, unique in the run (simulator) or on the node (live).
    pub id: u64,
    /// The simulation step that produced it, or the report number in live mode.
    pub step: u64,
    /// The event that led to it, if known: the one that sent the message that arrived, the
    /// write that completed, and so on.
    pub cause: Option<u64>,
    /// The event itself.
    #[serde(with = "crate::event_json")]
    pub event: Event,
}
