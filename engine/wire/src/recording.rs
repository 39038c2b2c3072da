//! The cluster's recent history, as its nodes recorded it. It is the response of `GET /v1/past`,
//! and a file that the web UI can open.
//!
//! Nodes record notable events and periodic samples of their state. A node's state between two
//! samples is reconstructed from its events ([`update`]).

mod redaction;
mod window;

pub use window::Window;

use crate::observe::SupervisorEvent;
use crate::view::NodeView;
use raftwerk_core::trace::{Event, Kind, Role};
use serde::{Deserialize, Serialize};

/// Version of the format.
pub const VERSION: u32 = 1;

/// The maximum interval between two state samples of a running node, in microseconds.
pub const MAX_STATE_INTERVAL: u64 = 10_000_000;

/// A recording of recent cluster events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "openapi", schema(as = ClusterPast))]
pub struct ClusterRecording {
    /// Format version. This field also identifies the file as a recording.
    #[serde(rename = "past")]
    pub version: u32,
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

/// An event, or a sample of a node's state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecordingItem {
    /// Microseconds before the recording was collected.
    pub age: u64,
    /// The item, as the web UI would have received it live.
    pub item: SupervisorEvent,
}

/// An event's retention priority in the recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventPriority {
    /// Retained longest: elections, leader and membership changes, starts and halts.
    Milestone,
    /// Retained while the buffer has capacity.
    Detail,
    /// Frequent events, which have the lowest priority.
    Routine,
}

/// An event's retention priority.
#[must_use]
pub fn priority(kind: &Kind) -> EventPriority {
    match kind {
        // `Decided` is an autopilot decision, `FoundRot` is log corruption, `Trusted` is the
        // recovery from it, and `Fenced` is a halt.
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
        // A leader steps down, or a candidate gives up. A pre-candidate has started no election.
        Kind::BecameFollower {
            was: Role::Leader | Role::Candidate,
            ..
        } => EventPriority::Milestone,
        // A follower that moves to a new term also reports `BecameFollower`. If that event were
        // dropped, a replay would show the voters of a new leader in the old term.
        Kind::BecameFollower { .. } => EventPriority::Detail,
        Kind::Committed { .. }
        | Kind::CommitWithheld { .. }
        | Kind::AcceptedAppend { .. }
        | Kind::LeaseTaken { .. }
        | Kind::ReadFailed { .. } => EventPriority::Routine,
        // Other events that the Raft core considers notable, such as a rejected vote.
        kind if kind.is_landmark() => EventPriority::Detail,
        _ => EventPriority::Routine,
    }
}

/// Whether an event is a step of an election or a change of leader. A busy node normally reports
/// only a sample of its routine events, but suspends that sampling during an election.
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

/// Applies an event to a node's view, limited to what a timeline shows: role, term, leader and
/// members. Returns false, and leaves the view unchanged, for kinds of events that a timeline
/// ignores.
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
    // `exclusion` says why a node does not participate in its cluster. A node that has reached a
    // new term does participate.
    if event.term.0 > view.term {
        view.exclusion = None;
    }
    view.term = event.term.0;
    true
}
