//! Shared data formats: peer frames, WAL records, API bodies, error kinds, the range map and the view
//! types that the web UI renders.
//!
//! This crate encodes and decodes, but performs no I/O. Released formats must stay readable.
//!
//! | file       | between                                              |
//! |------------|------------------------------------------------------|
//! | `view`     | a host (simulated or live) and the web UI            |
//! | `explain`  | a trace event and a reader                           |
//! | `partitions` | cut links and the web UI                           |
//! | `observe`  | a live node, its supervisor, and the web UI          |
//! | `recording` | the nodes and a web UI that is opened later         |
//! | `metrics`  | the nodes and a console                              |
//! | `top`      | the nodes and an operator: clients and folders       |
//! | `client`   | a client and any node, over HTTP                     |
//! | `routes`   | a client and any node: HTTP routes and their policy  |
//! | `problem`  | a client and any node: the kinds of errors           |
//! | `grpc`     | an etcd client and any node: statuses                |
//! | `access`   | a client and any node: bodies of users and roles     |
//! | `lease`    | a client and any node: bodies of leases              |
//! | `frame`    | two nodes, over WebSocket                            |
//! | `ids`      | all crates: the IDs of nodes, groups and replicas    |
//! | `newer`    | a node and what a newer version of it wrote          |
//! | `encoding` | users' files or URLs, and any crate                  |
//! | `entries`  | a node and its log: are entries intact and readable? |
//! | `ranges`   | all nodes: the map of ranges, and its rules          |
//! | `reason`   | a placement decision and a reader                    |
//! | `record`   | a node and its own log file                          |
//! | `snapshot` | a node and its own snapshot files                    |
//! | `transaction` | a client and any node: bodies of transactions     |
//! | `watch`    | a node and a client: events of a watch               |

pub mod access;
pub mod client;
pub mod encoding;
pub mod entries;
mod event_json;
pub mod explain;
pub mod frame;
pub mod grpc;
pub mod ids;
#[cfg(test)]
mod layers;
pub mod lease;
mod message_view;
pub mod metrics;
pub mod newer;
mod node_view;
pub mod observe;
pub mod partitions;
pub mod peer_url;
pub mod problem;
#[cfg(not(feature = "mutants"))]
pub mod ranges;
pub mod reason;
pub mod record;
pub mod recording;
pub mod routes;
pub mod snapshot;
pub mod text;
pub mod top;
pub mod transaction;
pub mod view;
pub mod watch;

// Mutation tests replace the modules marked above with patched copies.
#[cfg(feature = "mutants")]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));
