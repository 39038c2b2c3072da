//! Tests the `raftwerk` binary as real processes, including nodes that are killed and frozen by
//! signals. The tests share one binary, so that they link once and run concurrently.
//!
//! No test depends on timing. Waits poll with a generous timeout, and a test that needs a fault to
//! overlap a request repeats until it does.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod audit;
mod bootstrap;
mod check;
mod commands;
#[path = "../common/mod.rs"]
mod common;
#[cfg(target_os = "linux")]
mod comparison;
mod console;
mod contract;
mod copies;
mod discovery;
mod excluded;
mod files;
mod frozen;
mod gateway;
#[path = "../launcher/mod.rs"]
mod launcher;
mod locks;
mod membership;
mod node_key;
mod page;
mod play;
mod ranges;
mod reference;
mod released;
mod slow;
mod snapshots;
mod stopping;
mod unsafe_changes;
mod upgrade;
mod used_ids;
