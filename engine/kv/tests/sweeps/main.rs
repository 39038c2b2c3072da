//! Property tests that run many random programs, which are too slow for plain `cargo test`.
//! Run them with `cargo test -p raftwerk-kv --test sweeps`.

#[path = "../store/generators.rs"]
mod generators;
#[path = "../store/log.rs"]
mod log;
#[path = "../store/model.rs"]
mod model;
mod properties;

use log::{ENABLE_MVCC, Log, NO_LEASE, NO_LIMIT};
