//! Sample events of every kind.

mod election;
mod failures;
mod log;
mod members;
mod reads;
mod snapshots;

use raftwerk_core::LogId;

pub use election::election_kinds;
pub use failures::failure_kinds;
pub use log::log_kinds;
pub use members::{membership_kinds, transfer_kinds};
pub use reads::read_kinds;
pub use snapshots::snapshot_kinds;

pub fn id(term: u64, index: u64) -> LogId {
    LogId::new(term, index)
}
