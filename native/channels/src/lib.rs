//! The event loop's bounded input queues, and the state and metrics that it publishes.
//!
//! Request handlers and peer connections reach the node only through this crate. It makes no
//! decision about a request, except to reject it when a queue is full.
//!
//! | module | contents |
//! |---|---|
//! | `inbox` | each replica's input queue and reply types |
//! | `call`, `forwarding` | a request in the event loop, and its wire form between nodes |
//! | `leadership` | the known leader |
//! | `progress` | a replica's applied index and role |
//! | `settings` | the applied cluster settings |
//! | `node` | node-wide input, and the node's view of the ranges |
//! | `watches` | open watches, and the store copies that they read |
//! | `observe`, `history` | events for the web UI: live, and the last ten minutes |
//! | `metrics`, `stats` | statistics for Prometheus and for the console |
//! | `members` | the member list of a status response |
//! | `memory` | the memory limit, and whether it has been reached |
//! | `clock`, `error` | the shared clock, and fatal errors |

pub mod call;
pub mod clock;
pub mod error;
pub mod forwarding;
pub mod history;
pub mod inbox;
pub mod leadership;
pub mod limits;
pub mod members;
pub mod memory;
pub mod metrics;
pub mod node;
pub mod observe;
pub mod progress;
pub mod redaction;
pub mod settings;
pub mod stats;
pub mod watches;
