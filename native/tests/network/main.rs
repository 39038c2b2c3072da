//! Discovery by name, and the DNS server. Each test runs real processes in a private network, and queries
//! them with `dig` and `getent`.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "../common/mod.rs"]
mod common;
mod dns;
mod joining;
#[path = "../launcher/mod.rs"]
mod launcher;
mod namespaces;
