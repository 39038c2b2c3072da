//! Support code for the integration suites.
//!
//! A [`Cluster`] runs its nodes with the suite's `launcher` module: inside the test process for
//! `cluster`, and as child processes for the others. Tests talk to a node through a [`Client`], and
//! generate background traffic with a [`Workload`].

#![allow(dead_code, unused_imports, reason = "each suite uses a subset")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

pub mod backup;
mod client;
mod cluster;
pub mod grpc;
pub mod members;
mod wait;
mod workload;
mod writers;

pub use client::{Client, number, problem};
pub use cluster::Cluster;
pub use wait::{TIMEOUT, poll_pause, wait_blocking, wait_for, wait_until};
pub use workload::{Worker, Workload, sleep_up_to_ms};
pub use writers::Writers;

/// The argument with which `inspect` lists no log entries in its report.
pub const WITHOUT_ENTRIES: Option<std::ops::RangeInclusive<u64>> = None;
