//! Tests `raftwerk play` with real processes, signals and disks.
//!
//! No test depends on timing: waits poll with a generous timeout.

mod errors;
mod faults;
mod http;
mod permissions;
#[path = "../cluster/users/routes.rs"]
#[expect(dead_code, reason = "the supervisor serves no etcd methods")]
mod routes;
mod supervisor;
mod unwatched;
mod waits;
mod watch;
