//! The ways to and from the event loop: its inboxes, and what it publishes.
//!
//! The event loop owns the node with its replicas, and no other task touches those. Handlers and the
//! connections of peers put their work into the inbox, and read the rest of this crate without waiting
//! for the loop. So they need not depend on the crate that runs it.
//!
//! | module               | is                                                          |
//! |----------------------|-------------------------------------------------------------|
//! | `inbox`              | what each replica receives, and how it answers              |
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

pub mod clock;
pub mod error;
pub mod figures;
pub mod inbox;
pub mod leadership;
pub mod limits;
pub mod members;
pub mod memory;
pub mod metrics;
pub mod node;
pub mod observe;
pub mod past;
mod progress;
pub mod settings;
pub mod watches;
