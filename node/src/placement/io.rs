//! The options of placement, and what it asks of its node.

use raftwerk_core::Span;
use raftwerk_kv::{Answer, Command, Piece, PieceCursor};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ranges::{LeaderReport, RangeChange, RangeMap, Step};

/// What a node is told at its start.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Its id.
    pub id: u64,
    /// Its zone; empty if it has none.
    pub zone: String,
    /// The size below which the cluster does not shrink, if it scales by itself.
    pub floor: Option<usize>,
    /// Ranges to add if they are missing, once this node leads `main`.
    pub ranges: Vec<RangeChange>,
    /// New ranges get a span, and take their interval from `main` in a migration. The playground does
    /// neither: its links and lessons rely on a range being added in one step.
    pub migrates_new_ranges: bool,
    /// The highest replica ID that placement assigns in a range. The playground can draw only a few.
    pub max_replica_id: Option<u64>,
    /// How long things take.
    pub timing: Timing,
}

/// How long a node waits for what.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timing {
    /// How often it reports the ranges that it leads, and looks whether placement has work to do.
    pub round: Span,
    /// A report counts for this long.
    pub report_lifetime: Span,
    /// A node that has answered for this long is given load.
    pub stable_after: Span,
    /// A node that has been silent for this long is replaced.
    pub dead_after: Span,
    /// A range waits this long before it returns to its preferred leader, which may have handed
    /// over because it is stopping.
    pub return_after: Span,
    /// A change of the map is repeated for this long while other changes come between.
    pub retry: Span,
    /// A node that wants to leave waits this long for one move.
    pub leave: Span,
    /// And this long for a leader, or for enough other nodes that answer.
    pub leave_blocked: Span,
}

/// A member of `main`, as the driver finds it.
#[derive(Clone, Copy, Debug)]
pub struct MemberState {
    /// The node.
    pub id: u64,
    /// It votes in `main`.
    pub voter: bool,
    /// It has given a sign of life lately.
    pub answers: bool,
}

/// Names a piece of work of a node, from its first task to its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub(super) u64);

/// What the node has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Carry out a task, and report its end with [`Placement::ended`](super::Placement::ended). Every task
    /// must end, if only by a time limit.
    Task(JobId, Task),
    /// Ask a replica on this node for a step. Its next report shows the outcome.
    Steer {
        /// The range.
        group: u32,
        /// The replica, which leads it.
        replica: u64,
        /// What to ask for.
        step: Step,
    },
    /// Let the replica of this new range campaign, unless it has seen a term.
    Campaign(u32),
    /// Send these reports to all other nodes. They may be lost.
    Reports(Vec<LeaderReport>),
    /// The request of an operator has ended.
    Reply(JobId, Result<(), Refusal>),
    /// Stop the node although it is still a member, for this reason.
    CannotLeave(JobId, &'static str),
    /// Log what was done, and why.
    Info(String),
    /// Log that a range of the options cannot be added, and why.
    RangeNotAdded(String),
}

/// Work that takes time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Pass the applied map to [`Placement::set_map`](super::Placement::set_map), and then the members to
    /// [`Placement::set_members`](super::Placement::set_members).
    Look,
    /// Wait until this node has applied all that `main` has committed by now; then look.
    Confirm,
    /// Make this the map of the cluster, if it is the next generation.
    Propose(RangeMap),
    /// Change the members of `main`.
    ChangeMembers(MemberChange),
    /// Transfer the leadership of `main` to this node.
    HandOver(u64),
    /// Let this group execute a command; 0 is `main`. Ends with [`Ending::Answered`].
    Write(u32, Command),
    /// Call [`Store::piece`](raftwerk_kv::Store::piece) at a replica on this node. Ends with
    /// [`Ending::Piece`].
    ReadPiece {
        /// Its group.
        group: u32,
        /// The hand-over.
        id: u64,
        /// Where the piece starts.
        from: PieceCursor,
    },
}

/// How a task has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It is done.
    Done,
    /// Another change of the map came before the proposed one.
    OldMap,
    /// The proposed map has a new range where `main` has keys.
    KeysExist,
    /// The proposed map has a new range, whose revisions would be lower than those of `main`.
    HasHistory,
    /// It failed, or its outcome is unknown. The node knows why.
    Failed,
    /// The store has given this answer.
    Answered(Answer),
    /// These keys were read.
    Piece(Piece),
}

/// Why a request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It is not possible, for this reason.
    Impossible(String),
    /// Other changes of the map kept coming between.
    OldMap,
    /// Its last task has failed.
    Failed,
}
