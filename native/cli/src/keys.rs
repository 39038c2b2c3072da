//! Commands that read and write keys.

pub mod files;
pub mod kv;
pub mod txn;
pub mod watch;
