//! Starts real processes for server tests, browser tests and benchmarks. Each process stops when its
//! handle is dropped, even if a test panics. The Python suites use `launcher.py` instead.
//!
//! This crate depends on no other workspace crate, because server tests must be built without the
//! `mutants` feature and some browser tests with it.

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
