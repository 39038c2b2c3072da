//! The replies of the event loop, and the channels that carry them.

use crate::watches::Watcher;

use raftwerk_kv::{KeyValue, Lease, RangeResult, Store, StoreError};
use raftwerk_node::unapplied::Unapplied;
use raftwerk_node::watches::OpenWatchError;
use raftwerk_wire::client::Status;
use raftwerk_wire::lease::LeaseList;
use raftwerk_wire::view::NodeView;
use tokio::sync::oneshot;

/// Carries a status. The receiver fills in the connections of the members.
pub type StatusReply = oneshot::Sender<Box<Status>>;
/// Carries a view.
pub type ViewReply = oneshot::Sender<Box<NodeView>>;

/// The result of a read.
#[derive(Debug)]
pub struct ReadResult {
    /// The query's result.
    pub result: QueryResult,
    /// Some of the keys are migrating or have migrated, so the result lacks them.
    pub missing: Option<StoreError>,
    /// Revision of the store.
    pub revision: u64,
    /// Term of the node.
    pub term: u64,
    /// For a stale read: an upper bound on its age in milliseconds, if known.
    pub age_ms: Option<u64>,
}

/// A lease as the leader knows it.
#[derive(Debug)]
pub struct LeaseState {
    /// The lease as it was granted.
    pub lease: Lease,
    /// The remaining TTL in whole seconds.
    pub seconds_left: u64,
    /// The attached keys, up to one more than a list can hold, so that truncation is detectable.
    pub items: Vec<KeyValue>,
}

/// What the store holds for a query.
#[derive(Debug)]
pub enum QueryResult {
    /// The result of a barrier.
    Nothing,
    /// The remaining TTL of a lease.
    LeaseTime(TimeToLive),
    /// Keys at a revision, or why it cannot be read.
    Range(Result<RangeResult, StoreError>),
    /// The lease to renew or change. `None` if it has expired or was revoked.
    LeaseGrant(Option<Lease>),
    /// A restore or migration in progress may still bring the lease.
    Undecided(StoreError),
    /// A lease with its TTL and keys. `None` if it has expired or was revoked.
    Lease(Option<LeaseState>),
    /// A page of leases.
    Leases(LeaseList),
    /// The reader of a new watch.
    Watcher(Result<Watcher, OpenWatchError>),
    /// The whole store.
    All(Box<Store>),
    /// The store and its unapplied log entries. `None` while a snapshot is replacing both.
    AllWithLog(Option<(Box<Store>, Unapplied)>),
}

/// The remaining TTL of a lease, which only the leader knows.
#[derive(Debug)]
pub struct TimeToLive {
    /// `None` if the lease does not exist.
    pub seconds: Option<u64>,
    /// Other groups may have copies of the lease.
    pub has_copies: bool,
}
