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
//! | file          | content                                                           |
//! |---------------|-------------------------------------------------------------------|
//! | `setup`       | the parameters of a run, and presets                              |
//! | `action`      | external actions on a run                                         |
//! | `rng`         | one seed, with a random stream per purpose and owner              |
//! | `queue`       | future events, ordered by (time, sequence)                        |
//! | `network`     | delay, loss, duplication, reordering, cuts                        |
//! | `disk`        | ordered writes, group sync, loss in a crash                       |
//! | `snapshot`    | a serialized state machine; hosts send it in chunks               |
//! | `cache`       | a volatile write cache that acknowledges fsyncs early             |
//! | `clock`       | a node's local clock                                              |
//! | `machine`     | a process and its connections; `group`: one Raft group            |
//! | `node`        | a replica's host: its disk, snapshots and apply latency           |
//! | `node_events` | replica events for the lab's workloads                            |
//! | `clients`     | sessions, timeouts, retries, hints; `workload`: random operations |
//! | `faults`      | random faults and when they end                                   |
//! | `world`       | the cluster and its event loop; start reading here                |
//! | `checks`      | invariants, checked after every event                             |
//! | `heal`        | ends all faults and checks liveness                               |
//! | `history`     | snapshots, seek, branches, trace events; `timeline`: a summary    |
//! | `run`         | a setup and its actions; `replay`                                 |
//! | `recording`   | the file and link formats                                         |
//! | `trail`       | the state hashes of a run                                         |
//! | `transact`    | compare-and-set as a transaction                                  |
//! | `view`        | views for the web UI; `operations`: client views                  |
//! | `scenario`    | scripts that serve as lessons and golden tests                    |
//! | `ranges`      | a sharded cluster's operator, writers and cross-group checks      |

mod action;
mod cache;
mod checks;
mod clients;
mod clock;
mod disk;
mod faults;
mod group;
mod heal;
mod history;
mod machine;
mod network;
mod node;
mod node_events;
mod operations;
mod queue;
pub mod ranges;
mod recording;
mod replay;
mod rng;
mod run;
pub mod scenario;
mod setup;
mod shared;
mod snapshot;
pub mod text;
mod timeline;
mod trail;
mod transact;
mod view;
mod workload;
mod world;

pub use action::{Action, ActionError, Op};
pub use checks::describe_check;
#[cfg(feature = "mutants")]
pub use checks::statements;
pub use checks::{ModelChange, SAFETY_CHECKS, Violation};
pub use clients::{FinishedOperation, OperationOutcome};
pub use faults::FaultCounts;
pub use group::{Group, GroupMut, GroupView};
pub use heal::{HEALING_EVENTS, HEALING_TIME, heal};
pub use history::{
    BranchInfo, History, HistoryError, MAX_POSITION, MessageCache, MessageInFlight, MessageOutcome,
    Simulation, TracedMessage,
};
pub use node_events::{HostState, NodeEvent};
pub use recording::{
    Annotation, LessonProgress, MAX_ANNOTATION_CHARS, MAX_FILE, RecordedAction, RecordedBranch,
    Recording, RecordingError, SavedPosition, URL_FRAGMENT, decode_token, encode_token,
    text::{decode, strip_code_fence},
    too_large_message,
};
pub use rng::{Purpose, Stream};
pub use run::{Claim, PANIC, Run, TimedAction};
pub use setup::{
    Bursts, Churn, ClientTimeouts, Clocks, Clogs, CorruptionPlan, DiskModel, FaultPlan, HostModel,
    MAX_CLIENTS, MAX_NODES, NetworkModel, SPACE_RESERVE, Setup, SnapshotModel, Workload,
};
#[cfg(feature = "mutants")]
pub use setup::{CoreMutant, HostMutant};
pub use timeline::{
    Defeat, FailedElection, Lane, LossCause, MAX_MARKS, MAX_SPANS, MarkSubject, MessageKind, Note,
    Observation, Observations, Observed, Obstacle, Span, SplitVote, Timeline, TimelineMarker,
    TimelineMarkerKind,
};
pub use trail::{state_hashes, state_hashes_digest};
pub use view::PeerMessage;
pub use world::{CallEvent, Counts, HostAction, LockInput, Platform, SnapshotFiles, World};
