//! Known traps, by their ids (E elections, R replication, L reads, D disk).
//!
//! `TRAPS.md` has one line for each id. It names the tests that hold the trap, or says what it
//! waits for; `table` checks the page. Schedules that were once wrong are in `found.rs`.

mod staleness;
mod disk;
mod message_validation;
mod elections;
mod flow;
mod lease_boundaries;
mod leases;
mod partial_partitions;
mod log;
mod pre_vote;
mod quorum;
mod quorum_members;
mod reads;
mod recovery;
mod table;
mod votes;
