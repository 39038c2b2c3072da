//! Integration tests of in-process nodes on real sockets: the API, forwarding, restarts, fault
//! injection, peer handshakes and the event stream.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod api;
mod bootstrap;
#[path = "../common/mod.rs"]
mod common;
mod copied;
mod corruption;
mod faults;
mod figures;
mod full;
mod health;
mod inspect;
mod launcher;
mod load;
mod members;
mod moved;
mod observe;
mod past;
mod peers;
mod proxies;
mod survivor;
mod users;
