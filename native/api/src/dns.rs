//! `--dns`: serves DNS records from the keys under `/skydns/`, like CoreDNS's etcd plugin.
//!
//! | file | contents |
//! |---|---|
//! | `sockets` | the UDP and TCP listeners, and their limits |
//! | `reply` | parses a query and encodes its response |
//! | `records` | builds DNS records from services |
//! | `service` | maps names to keys, and parses their values |
//! | `cluster` | the names of the cluster's own nodes |
//! | `expiry` | lower bounds on remaining lease TTLs |
//! | `audit` | reports invalid records as a health problem |
//! | `source` | reads all of this from the group `main` |
//!
//! Responses need no leader, but resolvers must not keep those of a node that may be cut off. A TTL
//! also ends before any lease of the response expires. Queries are never forwarded to another name
//! server.

mod audit;
mod cluster;
mod expiry;
mod records;
mod reply;
mod service;
mod sockets;
mod source;

pub(crate) use source::serve;

use cluster::NodeUrls;
pub use service::{RECORD_BYTES, key_of};
pub use sockets::Sockets;

use raftwerk_kv::Store;
use std::net::IpAddr;

/// The domain of the nodes, and of services that are registered without one.
pub const DOMAIN: &str = "raftwerk.internal";

/// The data that the DNS server reads from a node. Methods return `None` if it is unavailable.
pub(crate) trait DnsSource: Send + Sync + 'static {
    /// A copy of the local store, which may be stale.
    fn local_store(&self) -> impl Future<Output = Option<Store>> + Send;
    /// Whether the local store may lack more than the last few seconds of writes.
    fn may_be_outdated(&self) -> bool;
    /// The URLs of all members.
    fn node_urls(&self) -> impl Future<Output = Option<Vec<NodeUrls>>> + Send;
    /// A lease's remaining TTL in whole seconds, according to the leader.
    fn seconds_left(&self, lease: i64) -> impl Future<Output = Option<u64>> + Send;
    /// Counts a query for its client.
    fn count_query(&self, _client: IpAddr) {}
}
