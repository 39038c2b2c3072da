//! `raftwerk play` as a person starts it: real processes, real signals, real disk.
//!
//! Nothing here measures time: waiting is polling with a generous bound.

mod faults;
mod http;
mod refused;
mod supervisor;
mod waits;
mod watch;
