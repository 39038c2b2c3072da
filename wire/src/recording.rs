//! The last minutes of a cluster, as its nodes kept them: the answer of `GET /v1/past`, and a file
//! that the page opens.
//!
//! Nodes keep events that matter, and their state from time to time. What a node did between two of
//! its states follows from its events ([`update`]).

mod window;

pub use window::Window;

use crate::observe::SupervisorEvent;
use crate::view::NodeView;
use raftwerk_core::trace::{Event, Kind, Role};
use serde::{Deserialize, Serialize};

/// Version of the format.
pub const VERSION: u32 = 1;

/// Longest time between two states that a running node keeps (microseconds).
pub const MAX_STATE_INTERVAL: u64 = 10_000_000;

/// A recording of recent cluster events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = ClusterPast))]
pub struct ClusterRecording {
    /// Format version. This field also identifies the file as a recording.
    pub past: u32,
    /// Cluster ID in hexadecimal.
    pub cluster: String,
    /// Collection time in Unix milliseconds.
    pub taken: u64,
    /// Events, oldest first.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Object>))]
    pub items: Vec<RecordingItem>,
    /// Present only in recordings written by `raftwerk check`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(ignore, value_type = Option<Object>))]
    pub check: Option<FailedCheck>,
    /// Present only in saved replays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(ignore, value_type = Option<Object>))]
    pub replay: Option<ReplayTarget>,
}

/// The part of a recording that a replay shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayTarget {
    /// What to look for.
    pub subject: ReplaySubject,
    /// Where the search starts, in microseconds before the end of the recording.
    pub age: u64,
}

/// What a replay is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplaySubject {
    /// An election, with the failure that caused it.
    Election {
        /// The term that was won.
        term: u64,
    },
    /// The first fault or recovery, with its consequences.
    Fault,
    /// The replication of a log entry.
    Write {
        /// The entry's index.
        index: u64,
    },
    /// The first read that a node served.
    Read {
        /// The node.
        node: u64,
    },
}

/// The failure that `raftwerk check` found, and the steps that led to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCheck {
    /// The violated rule, such as `AppendEntries 3`. Empty for a program error.
    pub rule: String,
    /// What the rule demands.
    pub headline: String,
    /// What the program did instead.
    pub detail: String,
    /// The URL query of the matching lesson, such as `lesson=figure-8`.
    pub lesson: Option<String>,
    /// One caption per step, oldest first.
    pub captions: Vec<Caption>,
}

/// One step of a checked program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caption {
    /// When the step is complete, in microseconds before the end of the recording.
    pub age: u64,
    /// What happened.
    pub text: String,
    /// The line that the program received.
    pub input: String,
    /// The lines that it sent.
    pub output: String,
    /// Its debug output.
    pub stderr: String,
}

/// Something that happened, or the state of a node at a moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecordingItem {
    /// Microseconds before `taken`.
    pub age: u64,
    /// What, as a page would have received it.
    pub item: SupervisorEvent,
}

/// How long an event is worth keeping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventPriority {
    /// As long as anything is: elections, leaders, members, starts and ends.
    Milestone,
    /// While there is room.
    Detail,
    /// It happens all the time.
    Routine,
}

/// How long an event is worth keeping.
#[must_use]
pub fn priority(kind: &Kind) -> EventPriority {
    match kind {
        Kind::Booted { .. }
        | Kind::BecameLeader { .. }
        | Kind::StartedElection { .. }
        | Kind::FoundLeader { .. }
        | Kind::TransferStarted { .. }
        | Kind::TransferAborted { .. }
        | Kind::Decided { .. }
        | Kind::ChangeStarted { .. }
        | Kind::ChangeAborted { .. }
        | Kind::AppendedMembership { .. }
        | Kind::MembershipInForce { .. }
        | Kind::MembershipCommitted { .. }
        | Kind::FoundRot { .. }
        | Kind::Trusted { .. }
        | Kind::Fenced { .. } => EventPriority::Milestone,
        // A pre-candidate that gives up was never more than a follower.
        Kind::BecameFollower {
            was: Role::Leader | Role::Candidate,
            ..
        } => EventPriority::Milestone,
        // Otherwise the voters of a new leader would still be shown in the old term.
        Kind::BecameFollower { .. } => EventPriority::Detail,
        Kind::Committed { .. }
        | Kind::CommitWithheld { .. }
        | Kind::AcceptedAppend { .. }
        | Kind::LeaseTaken { .. }
        | Kind::ReadFailed { .. } => EventPriority::Routine,
        kind if kind.is_landmark() => EventPriority::Detail,
        _ => EventPriority::Routine,
    }
}

/// Whether an event is a step of an election or a change of leader. Nodes do not sample around these.
#[must_use]
pub fn is_election(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::ElectionTimedOut { .. }
            | Kind::StartedPreVote { .. }
            | Kind::StartedElection { .. }
            | Kind::GrantedVote { .. }
            | Kind::RefusedVote { .. }
            | Kind::CountedVote { .. }
            | Kind::BecameLeader { .. }
            | Kind::BecameFollower { .. }
            | Kind::FoundLeader { .. }
            | Kind::TransferStarted { .. }
    )
}

/// Whether an event only reports that a heartbeat was accepted.
#[must_use]
pub fn is_heartbeat(kind: &Kind) -> bool {
    matches!(kind, Kind::AcceptedAppend { new: 0, .. })
}

/// Changes the state of a node as an event did, as far as a timeline shows it. Returns whether it
/// did.
pub fn update(view: &mut NodeView, event: &Event) -> bool {
    view.role = match &event.kind {
        Kind::BecameLeader { .. } => {
            view.leader = Some(event.node.0);
            Role::Leader
        }
        Kind::StartedElection { .. } => {
            view.leader = None;
            Role::Candidate
        }
        Kind::StartedPreVote { .. } => Role::PreCandidate,
        Kind::BecameFollower { .. } | Kind::Booted { .. } => {
            view.leader = None;
            Role::Follower
        }
        Kind::FoundLeader { leader } => {
            view.leader = Some(leader.0);
            view.role
        }
        Kind::MembershipInForce { members, .. } => {
            let ids = |nodes: &[raftwerk_core::NodeId]| nodes.iter().map(|node| node.0).collect();
            view.voters = ids(&members.voters);
            view.learners = ids(&members.learners);
            view.outgoing = ids(&members.outgoing);
            view.role
        }
        _ => return false,
    };
    // A node that takes part in a new term no longer waits to be let in.
    if event.term.0 > view.term {
        view.outside = None;
    }
    view.term = event.term.0;
    true
}
