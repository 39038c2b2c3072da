//! The tests of the simulator's public interface, in one binary, so that they are compiled once and
//! run in parallel. `cargo test -p raftwerk-sim history::` runs one file's tests.

mod autopilot;
mod challenges;
mod failover;
mod history;
mod hosts;
mod lessons;
mod lying_disks;
mod members;
mod paper;
mod random;
mod ranges;
mod released_links;
mod rules;
mod sharded;
mod snapshots;
mod user_steps;
mod views;
mod world;

use random::random_run;
