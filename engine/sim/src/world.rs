//! A cluster at one moment, and the event that leads to the next. It keeps no past.
//!
//! | file | content |
//! |---|---|
//! | `event_loop` | the [`World`] and its events; start reading here |
//! | `machine` | a process and its connections |
//! | `group` | one Raft group |
//! | `node` | a replica's host: its disk, snapshots and apply latency |
//! | `node_events` | replica events for the lab's workloads |
//! | `clients` | sessions, timeouts, retries, hints |
//! | `workload` | random operations |
//! | `obstacles` | why a node does not serve a request |
//! | `faults` | random faults and when they end |
//! | `checks` | invariants, checked after every event |
//! | `heal` | ends all faults and checks liveness |
//! | `view` | views for the web UI |
//! | `operations` | views of clients |

pub(crate) mod checks;
pub(crate) mod clients;
pub(crate) mod event_loop;
pub(crate) mod faults;
pub(crate) mod group;
pub(crate) mod heal;
pub(crate) mod machine;
pub(crate) mod node;
pub(crate) mod node_events;
pub(crate) mod obstacles;
pub(crate) mod operations;
pub(crate) mod view;
pub(crate) mod workload;

pub use event_loop::World;
