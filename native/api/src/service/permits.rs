//! The permits and shortages of one node. Those that divide the process's memory or cores are
//! statics instead, such as the budgets in [`raftwerk_net::budget`].

use super::watch_memory::WatchMemory;
use crate::limits::{
    BACKUPS, ETCD_CALLS, HISTORY_REQUESTS, LARGE_MERGES, MAX_SCANS, SHARED_RENEWALS,
    STATS_PEER_REQUESTS, STATS_REQUESTS,
};
use raftwerk_net::pace::{Capacity, Shortage};
use std::sync::Arc;
use tokio::sync::Semaphore;

pub struct NodePermits {
    /// What the node's listeners and connections share.
    pub capacity: Arc<Capacity>,
    pub etcd_calls: Arc<Semaphore>,
    pub watches: Arc<WatchMemory>,
    /// The renewals of keep-alive streams that have used up their own permits.
    pub renewals: Arc<Semaphore>,
    /// The etcd API's hashes read the whole store, so a node computes one at a time.
    pub etcd_hashes: Arc<Semaphore>,
    /// The same for the digests of replica comparisons.
    pub digests: Arc<Semaphore>,
    pub backups: Arc<Semaphore>,
    /// Reported while a backup waits for a permit.
    pub backup_shortage: Arc<Shortage>,
    /// The key browser's scans.
    pub scans: Arc<Semaphore>,
    /// Lists that merge large pages of several ranges.
    pub large_merges: Arc<Semaphore>,
    /// Requests that hold the event histories of all nodes.
    pub histories: Semaphore,
    /// Requests that hold the statistics of all nodes.
    pub stats: Semaphore,
    /// Peers have their own limit, so that two nodes that collect at once cannot reject each other.
    pub peer_stats: Semaphore,
}

impl Default for NodePermits {
    fn default() -> NodePermits {
        let shared = |count| Arc::new(Semaphore::new(count));
        NodePermits {
            capacity: Arc::default(),
            etcd_calls: shared(ETCD_CALLS),
            watches: Arc::default(),
            renewals: shared(SHARED_RENEWALS),
            etcd_hashes: shared(1),
            digests: shared(1),
            backups: shared(BACKUPS),
            backup_shortage: Arc::default(),
            scans: shared(MAX_SCANS),
            large_merges: shared(LARGE_MERGES),
            histories: Semaphore::new(HISTORY_REQUESTS),
            stats: Semaphore::new(STATS_REQUESTS),
            peer_stats: Semaphore::new(STATS_PEER_REQUESTS),
        }
    }
}
