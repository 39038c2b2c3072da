//! The replicated state machine: an MVCC key-value store with transactions, leases and client sessions.
//!
//! It follows etcd v3 semantics, and knows neither the time nor the leader. Replicas that apply the
//! same entries produce identical responses, snapshots and digests on every platform.
//! For that reason this crate never reads a clock, draws a random number, uses a float, iterates over
//! a hash map, or hashes or encodes a `usize`. Sessions follow section 6.3 of the Raft thesis.
//!
//! Reading order: [`Command`] and [`Request`] (the content of an entry), [`Transaction`], [`CommandResult`]
//! (the result), [`Range`] (reads), [`Store`] (the rules), [`Watch`] (changes), [`ImportStep`]
//! (restoring), [`MigrationStep`] (moving keys to another store), then the helpers: versions, leases,
//! sessions, snapshot, table, codec, digest.
//!
//! **History.** A revision is one entry that changed something. Every version can be read, and every
//! change watched, back to the compaction revision, which [`Command::Compact`] raises. This begins with
//! the first request of format 4: older members know only the latest changes. Until the first request
//! of format 6, the store also compacts itself ([`MAX_KEPT_CHANGES`], [`MAX_KEPT_BYTES`]). From then
//! on its host has to bound the history ([`Store::history_bytes`], [`Store::compaction_step`]).
//!
//! **Version skew.** [`CommandResult::Malformed`] means that this build cannot read an entry. A newer
//! build would execute it, so a replica that gets this result must halt
//! ([`Request::is_newer`]), and a new version of requests may be proposed only once the previous
//! release understands it.
//!
//! ```
//! use raftwerk_kv::{Command, CommandResult, Request, Store};
//!
//! let mut store = Store::new();
//! let entry = Request::from(Command::put("colour", "blue")).encode();
//! assert_eq!(store.apply(1, 0, &entry), CommandResult::Put { revision: 2, previous: None });
//! assert_eq!(&*store.get(b"colour").unwrap().value, b"blue");
//! ```

mod codec;
mod command;
mod deletions;
mod digest;
mod entry;
mod history;
mod import;
pub mod labels;
mod lease_checkpoint;
#[cfg(not(feature = "mutants"))]
mod lease_log;
mod leases;
mod limits;
mod migrated;
#[cfg(not(feature = "mutants"))]
mod migration;
mod payload;
mod range;
mod record;
mod result;
mod session;
#[cfg(not(feature = "mutants"))]
mod snapshot;
mod store;
mod table;
mod transaction;
mod versions;
mod watch;

// Mutation tests replace the modules marked above with patched copies.
#[cfg(feature = "mutants")]
include!(concat!(env!("OUT_DIR"), "/mutated.rs"));
#[cfg(feature = "mutants")]
#[path = "../mutants/switch.rs"]
pub mod mutants;
#[cfg(feature = "mutants")]
extern crate self as raftwerk_kv;

pub use codec::DecodeError;
pub use result::{CommandResult, KeyValue, StoreError};
/// Whether this build contains mutants. Must be false in a server.
pub const SABOTAGE: bool = cfg!(feature = "mutants");

pub use command::{Command, CommandError, Detail, Expect, Payload, Request, SessionTag, keys_of};
pub use entry::{
    IMPORT_VERSION, LEASE_LOG_VERSION, MIGRATED_VERSION, REQUEST_VERSION, SETTINGS_VERSION,
    TRANSACTION_VERSION,
};
pub use history::{Change, Changes, Compacted};
pub use import::ImportStep;
pub use lease_checkpoint::LeaseCheckpoint;
pub use lease_log::{LeaseLog, LeaseRecord, LeaseStep, SharedLease};
pub use leases::{Copies, Lease};
pub use limits::{
    Capacities, Limits, MAX_ALL_OPERATIONS, MAX_HISTORY_BYTES, MAX_HISTORY_CHANGES, MAX_KEPT_BYTES,
    MAX_KEPT_CHANGES, MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES, MAX_LEASE_RECORDS, MAX_LEASE_SECONDS,
    MAX_MIGRATED_INTERVALS, MAX_OPERATIONS, MAX_SESSION_CACHE_BYTES, MAX_SESSIONS,
    MAX_SHORT_KEY_BYTES, MAX_TRANSACTION_BYTES, MAX_VALUE_BYTES,
};
pub use migration::{ChunkCursor, MigrationChunk, MigrationStep};
pub use range::{Keys, Order, Range, RangeResult};
pub use session::SessionInfo;
pub use store::{
    Branches, COMPACTION_STEP, DecodedEntry, Folder, Page, SizeChanges, Store, history_allowance,
};
pub use transaction::{Compare, Operation, OperationResult, Put, Relation, Target, Transaction};
pub use versions::DeletedKeys;
pub use watch::{EVENT_BYTES, Event, Update, Watch, Watchers};
