//! The lab's integration tests, in one binary so that they compile once and run in parallel.
//! `cargo test -p raftwerk-lab scenarios::` runs one file's tests.

mod cli;
mod clocks;
mod comparison;
mod explore;
mod late_pre_vote;
mod linear;
mod mutation;
mod ranges;
mod scenarios;
mod scripts;
mod search;
mod shrink;
mod trace_validation;
mod transactions;
