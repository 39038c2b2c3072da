//! Tests for known Raft pitfalls. A test's name starts with the pitfall's ID in `traps/TRAPS.md`.

mod disk;
mod elections;
mod flow;
mod lease_boundaries;
mod leases;
mod log;
mod message_validation;
mod partial_partitions;
mod pre_vote;
mod quorum;
mod quorum_members;
mod reads;
mod recovery;
mod staleness;
mod table;
mod votes;
