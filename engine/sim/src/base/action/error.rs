//! The reasons for which an action is rejected.

use super::Op;
use crate::base::setup::{MAX_CLOCK_JUMP, MAX_CLOCK_RATE};
use crate::base::text::t;
use raftwerk_core::Refusal;
use raftwerk_wire::explain;
use raftwerk_wire::view::ms;
use std::fmt;

/// Why an action is not possible in the current state. A rejected action changes nothing.
///
/// It displays as one sentence for the user, in the current language where the catalog has it.
/// Unless noted otherwise, a variant's number is the node's ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ActionError {
    /// The node does not exist. The second number is the highest node ID.
    NoSuchNode(u64, u64),
    /// The node is a spare that has not started yet.
    NotJoined(u64),
    /// The node's ID was retired when its disk was wiped.
    Wiped(u64),
    /// The node is crashed or frozen.
    NotRunning(u64),
    /// The node is down already.
    AlreadyCrashed(u64),
    /// Only a crashed node can restart.
    NotCrashed(u64),
    /// Only a frozen node can be resumed.
    NotFrozen(u64),
    /// A leader has no election timer.
    NoElectionTimer(u64),
    /// Only a leader has a heartbeat timer.
    NoHeartbeatTimer(u64),
    /// The node's core rejects the leadership transfer or membership change.
    Rejected(u64, Refusal),
    /// A recorded proposal is stored as a delta against the proposing node's cluster settings, and
    /// this node now has different settings.
    StaleProposal(u64),

    /// The node's disk has no fsync in progress.
    NoPendingWrite(u64),
    /// The node's disk is stalled already.
    DiskAlreadyStalled(u64),
    /// The node's disk is not stalled.
    DiskNotStalled(u64),
    /// The node's next write is set to fail already.
    DiskAlreadyFailing(u64),
    /// The node's next write is not set to fail.
    DiskNotFailing(u64),
    /// The node's disk has no space limit.
    DiskNotFull(u64),
    /// The node has no snapshot to corrupt.
    NoSnapshot(u64),
    /// No spare node ID is left for the machine to return with.
    NoSpareNode,
    /// Losing the node's data would leave some membership without a quorum.
    QuorumWouldBeLost(u64),
    /// Too few nodes could vote while the node waits for its log to be repaired.
    ElectionWouldBeImpossible(u64),

    /// No message with this ID is in flight.
    NoSuchMessage(u64),
    /// The message with this ID is held already.
    MessageAlreadyHeld(u64),
    /// The message with this ID is not held.
    MessageNotHeld(u64),
    /// Both ends of the link are the same node.
    LinkToSelf(u64),
    /// The link from the first node to the second is clogged.
    LinkClogged(u64, u64),
    /// The link from the first node to the second is not clogged.
    LinkNotClogged(u64, u64),
    /// A partition lists the node twice.
    DuplicateNode(u64),
    /// A partition lists no nodes.
    EmptyPartition,
    /// A link's delay range is empty or too long.
    InvalidDelay,
    /// A link's loss or duplication rate is above 100%.
    InvalidLossRate,

    /// The clock rate is zero or too high.
    InvalidClockRate,
    /// The clock jump is too long.
    InvalidClockJump,
    /// The nodes have these timeouts already.
    TimeoutsUnchanged,
    /// A timeout is zero or too long.
    TimeoutOutOfRange,
    /// The minimum election timeout is below twice this heartbeat interval, in microseconds.
    ElectionTimeoutTooShort(u64),
    /// The maximum election timeout is not above this minimum, in microseconds.
    EmptyTimeoutRange(u64),
    /// The timeouts would make the setup invalid, for these reasons.
    InvalidTimeouts(Vec<String>),
    /// The world has reached its limit of this many nodes.
    TooManyNodes(u64),
    /// A new node must have this ID.
    WrongNodeId(u64),

    /// The client with the first number does not exist. The second is the number of clients.
    NoSuchClient(u64, u64),
    /// The client with this ID is still waiting for this operation.
    ClientBusy(u64, Op),
    /// The store would reject the operation, for this reason.
    InvalidOperation(String),

    /// The range has too few keys to choose a split point.
    TooFewKeysToSplit,
    /// The sharded cluster has used all machine IDs.
    TooManyMachines,
    /// The machine does not exist, or has left the sharded cluster.
    NoSuchMachine,
    /// The machine is crashed or frozen.
    MachineNotRunning,
    /// A sharded cluster does not support the fault, or not in its current state.
    FaultNotPossible,
    /// The action is one that only a test [`Platform`](crate::Platform) can perform on a machine,
    /// such as failing a real file write, and no installed platform performed it.
    NoEffect,
    /// A write to a sharded cluster could not start: all simulated clients are busy, or the key is
    /// invalid.
    WriteNotStarted,

    /// A [`Simulation`](crate::Simulation) of another crate rejected the action with this message.
    Custom(String),
}

impl fmt::Display for ActionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::NoSuchNode(node, last) => t!("error.no_node", node, last),
            Self::NotJoined(node) => t!("error.not_there_yet", node),
            Self::Wiped(node) => t!("error.disk_was_wiped", node),
            Self::NotRunning(node) => t!("error.not_running", node),
            Self::AlreadyCrashed(node) => t!("error.already_crashed", node),
            Self::NotCrashed(node) => t!("error.not_crashed", node),
            Self::NotFrozen(node) => t!("error.not_frozen", node),
            Self::NoElectionTimer(node) => t!("error.leader_no_election_timer", node),
            Self::NoHeartbeatTimer(node) => {
                format!("S{node} does not lead; only leaders have heartbeats.")
            }
            Self::Rejected(node, reason) => {
                t!("error.rejected", node, why = explain::refusal(*reason))
            }
            Self::StaleProposal(node) => t!("error.stale_map", node),

            Self::NoPendingWrite(node) => format!("The disk of S{node} has nothing to write."),
            Self::DiskAlreadyStalled(node) => format!("The disk of S{node} hangs already."),
            Self::DiskNotStalled(node) => format!("The disk of S{node} does not hang."),
            Self::DiskAlreadyFailing(node) => {
                format!("The disk of S{node} is about to fail already.")
            }
            Self::DiskNotFailing(node) => format!("The disk of S{node} is not about to fail."),
            Self::DiskNotFull(node) => format!("The disk of S{node} has space."),
            Self::NoSnapshot(node) => format!("S{node} has no snapshot."),
            Self::NoSpareNode => "There is no new node left to replace it.".into(),
            Self::QuorumWouldBeLost(node) => format!("Without S{node} no majority would be left."),
            Self::ElectionWouldBeImpossible(node) => {
                format!("Without S{node} no leader could be elected.")
            }

            Self::NoSuchMessage(id) => t!("error.message_not_way_any", id),
            Self::MessageAlreadyHeld(id) => t!("error.message_held_already", id),
            Self::MessageNotHeld(id) => t!("error.message_not_held", id),
            Self::LinkToSelf(node) => format!("S{node} has no link to itself."),
            Self::LinkClogged(from, to) => t!("error.link_clogged", from, to),
            Self::LinkNotClogged(from, to) => t!("error.link_not_clogged", from, to),
            Self::DuplicateNode(node) => format!("S{node} is named twice; name each node once."),
            Self::EmptyPartition => "Name at least one node, for example 1 2 | 3 4 5.".into(),
            Self::InvalidDelay => t!("error.delay").into(),
            Self::InvalidLossRate => t!("error.loss_rate").into(),

            Self::InvalidClockRate => {
                format!("A clock runs at 1 to {MAX_CLOCK_RATE} parts of a million.")
            }
            Self::InvalidClockJump => {
                format!("A clock jumps {MAX_CLOCK_JUMP} microseconds at most.")
            }
            Self::TimeoutsUnchanged => t!("error.nodes_have_these_timeouts").into(),
            Self::TimeoutOutOfRange => t!("error.choose_times_above_zero").into(),
            Self::ElectionTimeoutTooShort(heartbeat) => t!(
                "error.short_timeout",
                heartbeat = ms(*heartbeat),
                least = ms(2 * heartbeat)
            ),
            Self::EmptyTimeoutRange(min) => t!("error.timeout_range", least = ms(*min)),
            Self::InvalidTimeouts(reasons) => t!("error.timeouts", why = reasons.join("; ")),
            Self::TooManyNodes(count) => t!("error.too_many_nodes", count),
            Self::WrongNodeId(next) => format!("The next new node is S{next}."),

            Self::NoSuchClient(client, clients) => t!("error.no_client", client, clients),
            Self::ClientBusy(client, op) => t!("error.client_busy", client, op),
            Self::InvalidOperation(reason) => format!("This cannot be asked: {reason}."),

            Self::TooFewKeysToSplit => t!("error.too_few_keys").into(),
            Self::TooManyMachines => "The simulator has no more ids for nodes. Start again.".into(),
            Self::NoSuchMachine => "There is no such node.".into(),
            Self::MachineNotRunning => "The node is not running.".into(),
            Self::FaultNotPossible => "This fault cannot be injected now.".into(),
            Self::NoEffect => "This action has no effect now.".into(),
            Self::WriteNotStarted => "No client is free, or the key is not valid.".into(),

            Self::Custom(message) => message.clone(),
        })
    }
}

impl std::error::Error for ActionError {}

/// Lets `?` turn the error into the message that a UI or report shows.
impl From<ActionError> for String {
    fn from(err: ActionError) -> String {
        err.to_string()
    }
}
