//! The tests of the laboratory, in one program, so that they are compiled once and run in parallel.
//! `cargo test -p raftwerk-lab scenarios::` runs those of one file.

mod cli;
mod clocks;
mod explore;
mod group_profiles;
mod late_yes;
mod linear;
mod profiles;
mod ranges;
mod refine;
mod sabotage;
mod scenarios;
mod scripts;
mod shrink;
mod transactions;
