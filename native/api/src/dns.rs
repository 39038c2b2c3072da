//! `--dns`: answers from the keys below `/skydns/`, as CoreDNS does with its etcd plugin.
//!
//! | file      | is                                              |
//! |-----------|-------------------------------------------------|
//! | `sockets` | UDP and TCP, and their limits                   |
//! | `reply`   | from the bytes of a question to those of a reply |
//! | `records` | the DNS records that services make              |
//! | `service` | the keys, and which of them a name stands for   |
//! | `cluster` | the names of the cluster's own nodes            |
//! | `expiry`  | how long leases are certain to last             |
//! | `audit`   | reports invalid records as a health problem     |
//! | `source`  | how all this is read from the group `main`      |
//!
//! Guarantees: an answer needs no leader; its time to live ends before any of its leases expires; no
//! question is passed on to another name server.

mod audit;
mod cluster;
mod expiry;
mod records;
mod reply;
mod service;
mod sockets;
mod source;

pub(crate) use audit::DNS_RECORD_INVALID;
pub(crate) use source::serve;

use cluster::NodeUrls;
pub use service::{RECORD_BYTES, key_of};
pub use sockets::Sockets;

use raftwerk_kv::Store;

/// The domain of the nodes, and of services that are registered without one.
pub const DOMAIN: &str = "raftwerk.internal";

/// What DNS needs from a node. `None`: it does not know at the moment.
pub(crate) trait Source: Send + Sync + 'static {
    /// Its store as it is.
    fn local_store(&self) -> impl Future<Output = Option<Store>> + Send;
    /// The members.
    fn node_urls(&self) -> impl Future<Output = Option<Vec<NodeUrls>>> + Send;
    /// Whole seconds that the leader still gives a lease.
    fn seconds_left(&self, lease: i64) -> impl Future<Output = Option<u64>> + Send;
}
