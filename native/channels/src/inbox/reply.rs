//! The replies of the event loop, and the channels that carry them.

use crate::watches::Watcher;

use raftwerk_kv::{Compacted, KeyValue, Lease, RangeResult, Store, StoreError};
use raftwerk_node::unapplied::Unapplied;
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
    /// Set if this Raft group cannot serve all the requested keys, such as during or after their
    /// migration to another group.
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
    /// The attached keys. If there are more than a response may list, this holds one extra key,
    /// from which the caller can tell that the list is truncated.
    pub items: Vec<KeyValue>,
}

/// What the store holds for a query.
#[derive(Debug)]
pub enum QueryResult {
    /// The result of a barrier, a read that only waits until the replica is up to date.
    Nothing,
    /// The remaining TTL of a lease.
    LeaseTime(TimeToLive),
    /// Keys at a revision, or why it cannot be read.
    Range(Result<RangeResult, StoreError>),
    /// The lease to renew or change. `None` if it has expired or was revoked.
    LeaseGrant(Option<Lease>),
    /// The store cannot tell yet whether the lease exists, because a restore or a key migration is
    /// in progress. Holds the error for the client.
    Undecided(StoreError),
    /// A lease with its TTL and keys. `None` if it has expired or was revoked.
    Lease(Option<LeaseState>),
    /// A page of leases.
    Leases(LeaseList),
    /// The reader of a new watch.
    Watcher(Result<Watcher, Compacted>),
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
    /// Key migrations may have copied the lease to other Raft groups.
    pub has_copies: bool,
}
