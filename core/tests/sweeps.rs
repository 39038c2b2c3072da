//! Property tests with hundreds of random schedules, which are too slow for plain `cargo test`.
//! Run them with `cargo test -p raftwerk-core --test sweeps`.

mod kit;
mod properties;
