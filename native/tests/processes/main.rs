//! The `raftwerk` program as real processes: its commands, and nodes that real signals kill and freeze.
//! These tests are one program, so that they are linked once and wait side by side.
//!
//! Nothing here measures time: waiting is polling with a generous bound, and where a fault and
//! a request must meet, the meeting is tried again until they did.

// A test that cannot go on says so best by a panic at the place.
#![allow(clippy::unwrap_used)]

mod check;
mod commands;
#[path = "../common/mod.rs"]
mod common;
mod contract;
mod copies;
mod frozen;
mod gateway;
mod joined;
mod launcher;
mod locks;
#[cfg(target_os = "linux")]
mod memory;
mod names;
mod page;
mod permits;
mod play;
mod ranges;
mod reference;
mod released;
mod slips;
mod slow;
mod snapshots;
mod stopping;
mod storm;
mod together;
mod upgrade;
mod used_ids;
