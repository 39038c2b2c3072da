//! Tests of the core's public API, in one binary so that they are linked once. `cargo test -p
//! raftwerk-core traps::` runs one module.

mod adaptive;
mod autopilot;
mod eviction;
mod failover;
mod installs;
mod kit;
mod leader_commit;
mod membership;
mod mutants;
mod paper;
mod regressions;
mod serialization;
mod snapshot_send;
mod snapshots;
mod suspect;
mod timers;
mod trace;
mod transfer;
mod traps;
mod views;
