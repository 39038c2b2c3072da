//! The `raftwerk` program as a library: one node of a cluster, and (in `cli` and `play`) the
//! commands around it.
//!
//! The modules below stand in layers: each uses only its own layer and those above it in the list.
//! Reading order for a node: [`NodeOptions`] and [`run`] (its options and its life), `inbox` (what
//! the event loop receives), `node` (the event loop, which drives a `raftwerk_node::Replica`),
//! `raftwerk_disk` (the disk), `peers` (the other nodes), `api` (clients).
//!
//! | task            | thread                 | owns                                    |
//! |-----------------|------------------------|-----------------------------------------|
//! | loop            | `node::event_loop`     | the replica, views                      |
//! | log             | `flusher`              | log files                               |
//! | snapshots       | `snapshots`            | snapshot files                          |
//! | sockets         | tokio's threads        | connections; each queue has a limit     |
//! | log lines       | `logging`              | standard error                          |

// What every part may need.
pub mod admission;
pub mod clock;
pub mod error;
pub mod figures;
pub mod leadership;
pub mod limits;
pub mod logging;
pub mod metrics;
pub mod progress;
pub mod settings;
pub mod signals;
pub mod watches;

// The parts of a node, and how they reach its event loop.
pub mod dns;
pub mod inbox;
pub mod members;
pub mod observe;
pub mod options;
pub mod past;
pub mod peers;
pub mod records;
pub mod seeds;
pub mod ui;

// Clients, the node as a whole, and the commands.
pub mod api;
pub mod cli;
pub mod node;
pub mod play;
mod poll;

pub use error::NodeError;
pub use node::run;
pub use options::NodeOptions;
pub use raftwerk_net::{
    budget, client, forwarding, grpc, guard, open_files, problem, request_body, shutdown, tls,
};
pub use raftwerk_wire::peer_url;
// For callers of functions that take headers (`tests/decoders`).
#[doc(hidden)]
pub use axum::http;

// A server follows every rule: the switches that break one must not even be compiled in.
const _: () = assert!(
    !raftwerk_core::SABOTAGE && !raftwerk_kv::SABOTAGE,
    "build the server alone: another crate of this build asks for the feature `sabotage`"
);
