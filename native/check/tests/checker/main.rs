//! Tests of the checker: its verdicts on an in-process Raft, and its handling of real programs.

#![allow(clippy::unwrap_used)]

#[path = "../common/mod.rs"]
mod common;
mod explanations;
mod model;
mod programs;
mod quirks;
mod scorecard;
mod verdicts;
