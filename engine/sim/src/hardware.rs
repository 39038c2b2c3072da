//! Simulated devices. They know nothing about the nodes that use them.
//!
//! | file | content |
//! |---|---|
//! | `network` | delay, loss, duplication, reordering, cuts |
//! | `disk` | ordered writes, group sync, loss in a crash |
//! | `cache` | a volatile write cache that acknowledges fsyncs early |
//! | `snapshot` | a serialized state machine; hosts send it in chunks |
//! | `clock` | a node's local clock |

pub(crate) mod cache;
pub(crate) mod clock;
pub(crate) mod disk;
pub(crate) mod network;
pub(crate) mod snapshot;
