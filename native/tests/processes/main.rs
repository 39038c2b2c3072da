//! The `raftwerk` program as real processes: its commands, and nodes that real signals kill and freeze.
//! These tests are one program, so that they are linked once and wait side by side.
//!
//! Nothing here measures time: waiting is polling with a generous bound, and where a fault and
//! a request must meet, the meeting is tried again until they did.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod check;
mod commands;
#[path = "../common/mod.rs"]
mod common;
#[cfg(target_os = "linux")]
mod comparison;
mod contract;
mod copies;
mod frozen;
mod gateway;
mod joined;
#[path = "../launcher/mod.rs"]
mod launcher;
mod locks;
mod memory;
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
mod together;
mod upgrade;
mod used_ids;
