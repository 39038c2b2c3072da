//! Discovery by name, the DNS server and mounted volumes. Each test runs real processes in private
//! namespaces. Names are queried with `dig` and `getent`.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "../common/mod.rs"]
mod common;
mod dns;
mod joining;
mod late;
#[path = "../launcher/mod.rs"]
mod launcher;
mod namespaces;
mod process_one;
mod volumes;
