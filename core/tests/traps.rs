//! Known traps, by their ids (E elections, R replication, L reads, D disk).
//!
//! `TRAPS.md` has one line for each id. It names the tests that hold the trap, or says what it
//! waits for; `table` checks the page. Schedules that were once wrong are in `found.rs`.

mod ages;
mod disk;
mod door;
mod elections;
mod flow;
mod lease_ends;
mod leases;
mod links;
mod log;
mod pre_vote;
mod quorum;
mod quorum_members;
mod reads;
mod recovery;
mod table;
mod votes;
