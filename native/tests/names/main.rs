//! Joining by name, and DNS: real processes on a network of their own, judged by `dig` and `getent`.

#![cfg(target_os = "linux")]
// A test that cannot go on says so best by a panic at the place.
#![allow(clippy::unwrap_used)]

mod dns;
mod joining;
mod network;
