//! The event loop's bounded input queues, and the state and metrics that it publishes.
//!
//! Request handlers and peer connections reach the node only through this crate. It makes no
//! decision about a request, except to reject it when a queue is full.
//!
//! | module               | is                                                          |
//! |----------------------|-------------------------------------------------------------|
//! | `inbox`              | what each replica receives, and how it answers              |
//! | `call`, `forwarding` | a request in the loop, and on its way to another node       |
//! | `leadership`         | the leader, as the loop believes                            |
//! | `progress`           | what it has applied, and its role                           |
//! | `settings`           | the settings that it has applied                            |
//! | `node`               | what the node as a whole receives, and its view of ranges   |
//! | `watches`            | the open watches, and the copies of the store that they read |
//! | `observe`, `past`    | its events for the page, as they happen and for ten minutes |
//! | `metrics`, `figures` | its numbers, for Prometheus and for the console             |
//! | `members`            | the members as a status lists them                          |
//! | `memory`             | the memory that the node may use, and whether it is full    |
//! | `clock`, `error`     | the time that all parts share, and why a node has to stop   |

pub mod call;
pub mod clock;
pub mod error;
pub mod figures;
pub mod forwarding;
pub mod inbox;
pub mod leadership;
pub mod limits;
pub mod members;
pub mod memory;
pub mod metrics;
pub mod node;
pub mod observe;
pub mod past;
pub mod progress;
pub mod settings;
pub mod watches;
