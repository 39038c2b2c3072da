//! Real processes for the tests of the server, those of the page, and the benchmarks. Each ends when its
//! handle is dropped, also when a test panics. The suites in Python have `launcher.py`.
//!
//! It depends on no other crate of ours, since the server's tests must be built without the feature
//! `sabotage`, and those of the page with it.

mod cluster;
mod ports;
mod process;
#[cfg(unix)]
mod signals;

pub use cluster::Cluster;
pub use ports::{Port, free_port};
pub use process::Process;
#[cfg(unix)]
pub use signals::{Signal, kill_other};
