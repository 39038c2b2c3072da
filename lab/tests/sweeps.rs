//! Tests that simulate many seeds, which are too slow for plain `cargo test`.
//! Run them with `cargo test -p raftwerk-lab --test sweeps`.

mod profiles;
