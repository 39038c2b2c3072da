//! The tests of the core through its public interface, in one program: so they are compiled once and run
//! side by side. `cargo test -p raftwerk-core traps::` runs those of one file.

mod autopilot;
mod eviction;
mod failover;
mod regressions;
mod installs;
mod kit;
mod membership;
mod snapshot_send;
mod paper;
mod sabotage;
mod snapshots;
mod suspect;
mod timers;
mod trace;
mod transfer;
mod traps;
mod views;
