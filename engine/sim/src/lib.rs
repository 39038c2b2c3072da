//! A deterministic simulator: networks, disks, clocks, clients and faults around real nodes.
//!
//! Invariants are checked after every event, and a seed replays identically on every platform. The
//! simulator implements no Raft or store logic of its own.
//!
//! To run a world, create a [`Setup`], then call `World::new(&setup)` and `step()` as often as
//! needed; `main().violation()` returns any failed check. To explore a run interactively, use
//! [`History`], which adds stepping back, seeking and branches. [`state_hashes`] lets you compare a
//! seed's run across platforms, event by event.
//!
//! Terms used throughout the crate:
//!
//! | term      | meaning                                                                   |
//! |-----------|---------------------------------------------------------------------------|
//! | machine   | one computer and its server process, named by its node ID in `main`       |
//! | group     | one Raft group: `main`, which stores the range map, or a key range's      |
//! | replica   | a member of one group; in a single-group run, simply a *node*             |
//! | host      | the simulated disk, clock and event loop around one replica               |
//! | range map | the routing table: each range's keys, its group and its replicas          |
//! | drain     | polling a replica until it has no more outputs, and performing them       |
//! | journal   | the actions that replay a group's run                                     |
//! | platform  | a test layer beneath the processes, such as real files                    |
//!
//! The web UI runs on this crate, and `raftwerk-lab` uses it to search for violations.
//!
//! Each layer uses only those listed before it. `scenario` and `ranges` do not use each other.
//!
//! | layer      | content                                                              |
//! |------------|----------------------------------------------------------------------|
//! | `base`     | setups, actions, random streams and the event queue                  |
//! | `hardware` | networks, disks and clocks                                           |
//! | `world`    | nodes, clients, faults, checks and the event loop; start here        |
//! | `history`  | seeking, branches, timelines, and the file and link formats          |
//! | `scenario` | scripts that serve as lessons and golden tests                       |
//! | `ranges`   | a sharded cluster's operator, writers and cross-group checks         |

mod base;
mod hardware;
mod history;
#[cfg(test)]
mod layers;
pub mod ranges;
pub mod scenario;
mod world;

pub use base::action::{Action, ActionError, Op, TimedAction};
pub use base::fault_counts::FaultCounts;
pub use base::rng::{Purpose, Stream};
pub use base::setup::{
    Bursts, Churn, ClientTimeouts, Clocks, Clogs, CorruptionPlan, DiskModel, FaultPlan, HostModel,
    MAX_CLIENTS, MAX_NODES, NetworkModel, SPACE_RESERVE, Setup, SnapshotModel, Workload,
};
#[cfg(feature = "mutants")]
pub use base::setup::{CoreMutant, HostMutant};
pub use base::text;
pub use base::token::{decode_token, encode_token};
pub use history::recording::text::strip_code_fence;
pub use history::recording::{
    Annotation, LessonProgress, MAX_ANNOTATION_CHARS, MAX_FILE, RecordedAction, RecordedBranch,
    Recording, RecordingError, SavedPosition, URL_FRAGMENT, too_large_message,
};
pub use history::run::{Claim, PANIC, Run};
pub use history::timeline::{
    Defeat, FailedElection, Lane, LossCause, MAX_MARKS, MAX_SPANS, MarkSubject, MessageKind, Note,
    Observation, Observations, Observed, Span, SplitVote, Timeline, TimelineMarker,
    TimelineMarkerKind,
};
pub use history::trail::state_hashes;
pub use history::{
    BranchInfo, History, HistoryError, MAX_POSITION, MessageCache, MessageInFlight, MessageOutcome,
    Simulation, TracedMessage,
};
pub use world::World;
pub use world::checks::describe_check;
#[cfg(feature = "mutants")]
pub use world::checks::statements;
pub use world::checks::{ModelChange, SAFETY_CHECKS, Violation};
pub use world::clients::{FinishedOperation, OperationOutcome};
pub use world::event_loop::{CallEvent, Counts, HostAction, LockInput, Platform, SnapshotFiles};
pub use world::group::{Group, GroupMut, GroupView};
pub use world::heal::{HEALING_EVENTS, HEALING_TIME, heal};
pub use world::node_events::{HostState, NodeEvent};
pub use world::obstacles::Obstacle;
pub use world::view::PeerMessage;
