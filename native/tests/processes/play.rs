//! Tests `raftwerk play` with real processes, signals and disks.
//!
//! No test depends on timing: waits poll with a generous timeout.

mod errors;
mod faults;
mod http;
mod supervisor;
mod waits;
mod watch;
