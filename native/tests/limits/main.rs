//! Real nodes stay within their memory and connection limits under heavy load.
//!
//! These tests keep a debug build busy encoding large values, while the server's request timeouts still
//! apply. They run one per core, unlike the `processes` tests, which mostly wait.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "../common/mod.rs"]
mod common;
mod fleet;
#[path = "../launcher/mod.rs"]
mod launcher;
mod leaks;
mod memory;
mod permits;
