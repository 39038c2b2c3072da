//! Placement's options, tasks and outputs.

use raftwerk_core::{Index, Span};
use raftwerk_kv::{ChunkCursor, Command, CommandResult, MigrationChunk};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{LeaderReport, RangeChange, RangeMap, ReconfigureStep};

/// Placement's startup options.
#[derive(Clone, Debug, Default)]
pub struct PlacementConfig {
    /// The node ID.
    pub id: NodeId,
    /// The node's zone, or empty.
    pub zone: String,
    /// Whether the node may be taken away without notice.
    pub preemptible: bool,
    /// The minimum cluster size, if autoscaling is enabled.
    pub min_nodes: Option<usize>,
    /// The current number of voters is a minimum cluster size too. Without `min_nodes`, a
    /// `self_healing` cluster records this in the node's label, for all leaders.
    pub keeps_size: bool,
    /// This node knows that its cluster was created with `--bootstrap`, and records that in the
    /// range map for all future leaders.
    pub self_healing: bool,
    /// Replaces [`Timing::stable_after`] in such a cluster.
    pub self_healing_stable_after: Option<Span>,
    /// The core's autopilot manages the voters while this node leads, even in such a cluster.
    pub has_autopilot: bool,
    /// Ranges to add if they are missing, once this node leads `main`.
    pub ranges: Vec<RangeChange>,
    /// Whether a new range takes its interval from `main` in a key migration, and records the
    /// interval that it was split from. This is off in the browser playground, whose links and
    /// lessons rely on a range being added in one step.
    pub migrates_new_ranges: bool,
    /// The highest replica ID that placement assigns in a range. The playground can draw only a few.
    pub max_replica_id: Option<u64>,
    /// Intervals and timeouts.
    pub timing: Timing,
}

/// Placement's intervals and timeouts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timing {
    /// How often a node sends leader reports and checks for placement work.
    pub round: Span,
    /// How long a leader report is valid.
    pub report_lifetime: Span,
    /// How long a node must be reachable before it is given replicas.
    pub stable_after: Span,
    /// How long a node must be unreachable before it is replaced.
    pub dead_after: Span,
    /// How long a lagging member may acknowledge nothing before its health suffers. `None` in the
    /// playground, whose links rely on health being reachability.
    pub stalled_after: Option<Span>,
    /// The delay before leadership returns to a range's preferred leader. That node may have given
    /// up leadership because it is about to stop.
    pub return_after: Span,
    /// How long a map change is retried after conflicts with concurrent changes.
    pub retry: Span,
    /// How long a leaving node waits for one replica move.
    pub leave: Span,
    /// How long a leaving node waits for a leader, or for enough reachable nodes.
    pub leave_blocked: Span,
}

/// The current state of a member of `main`.
#[derive(Clone, Copy, Debug)]
pub struct MemberState {
    /// The node.
    pub id: NodeId,
    /// It votes in `main`.
    pub voter: bool,
    /// It has responded recently.
    pub is_reachable: bool,
    /// The new node that runs at its address, if it is unreachable.
    pub replacement: Option<NodeId>,
    /// Its `matchIndex`, if this node leads and the member lacks committed entries.
    pub lags_at: Option<Index>,
    /// It can acknowledge nothing until this node has finished writing a snapshot.
    pub awaits_snapshot: bool,
    /// The group whose snapshot it is receiving from this node, and how far the transfer is.
    pub transfer_position: Option<(GroupId, u64)>,
    /// This node leads, and the member has not acknowledged the latest membership entry.
    pub lacks_membership: bool,
}

/// Identifies a job, which is a sequence of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub(super) u64);

/// What placement needs its node to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementOutput {
    /// Run a task, and report the outcome with [`Placement::on_task_end`](super::Placement::on_task_end). Every
    /// task must end, if only by timeout.
    Task(JobId, Task),
    /// Submit a membership change or leadership transfer to a range that this node leads. There is
    /// no reply: the leader's next report shows the outcome.
    Reconfigure {
        /// The range.
        group: GroupId,
        /// The leader's replica ID.
        replica: ReplicaId,
        /// The membership change or leadership transfer.
        step: ReconfigureStep,
    },
    /// Let the local replica of this new range start an election, unless one has already been held.
    Campaign(GroupId),
    /// Send these reports to all other nodes. They may be lost.
    Reports(Vec<LeaderReport>),
    /// An operator's request has finished.
    Reply(JobId, Result<(), PlacementError>),
    /// Stop the node although it is still a member, for this reason.
    CannotLeave(JobId, &'static str),
    /// Log this at info level.
    Info(String),
    /// Log why a range from the options cannot be added.
    RangeNotAdded(String),
}

/// An asynchronous step of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Pass the applied map to [`Placement::set_map`](super::Placement::set_map), and then the members to
    /// [`Placement::set_members`](super::Placement::set_members).
    RefreshView,
    /// Wait until this node has applied everything that `main` has committed, then refresh the
    /// view.
    ReadBarrier,
    /// Write this range map, if it is the next generation.
    Propose(RangeMap),
    /// Change the members of `main`.
    ChangeMembers(MemberChange),
    /// Transfer the leadership of `main` to the node with this ID.
    TransferLeadership(NodeId),
    /// Execute a command in this group (0 is `main`). Ends with [`TaskOutcome::Applied`].
    Write(GroupId, Command),
    /// Call [`Store::migration_chunk`](raftwerk_kv::Store::migration_chunk) at a replica on this node. Ends with
    /// [`TaskOutcome::Chunk`].
    ReadChunk {
        /// Its group.
        group: GroupId,
        /// The migration ID.
        id: u64,
        /// Where the chunk starts.
        from: ChunkCursor,
    },
}

/// The outcome of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskOutcome {
    /// The task succeeded.
    Done,
    /// A concurrent change replaced the map first.
    StaleMap,
    /// The proposed map has a new range where `main` has keys.
    KeysExist,
    /// The proposed map has a new range, which would start at revision 1, although `main` is
    /// already past that revision.
    MainHasHistory,
    /// The task failed, or its outcome is unknown. The node has the error.
    Failed,
    /// The store's result.
    Applied(CommandResult),
    /// The chunk that was read.
    Chunk(MigrationChunk),
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementError {
    /// The request is invalid, for this reason.
    Impossible(String),
    /// Concurrent map changes kept winning.
    StaleMap,
    /// Its last task has failed.
    Failed,
}
