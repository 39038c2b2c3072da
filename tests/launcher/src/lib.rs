//! Real processes for the tests of the server and those of the page. Each ends when its handle is
//! dropped, also when a test panics.
//!
//! It depends on no other crate of ours, since the server's tests must be built without the feature
//! `sabotage`, and those of the page with it.

mod cluster;
mod ports;
mod process;

pub use cluster::Cluster;
pub use ports::{Port, free_port};
pub use process::{Process, Signal, kill_other};
