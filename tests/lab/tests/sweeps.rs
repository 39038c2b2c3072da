//! Tests that simulate many seeds, which are too slow for plain `cargo test`.
//! Run them with `cargo test -p raftwerk-lab --test sweeps`.

#[path = "sweeps/explore.rs"]
mod explore;
mod profiles;
#[path = "sweeps/scripts.rs"]
mod scripts;
mod search;
#[path = "sweeps/shrink.rs"]
mod shrink;
