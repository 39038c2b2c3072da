//! Samples this node's activity once per second, for the console's charts.

use crate::auth::checks::Users;
use crate::http::node_selection;
use crate::service::groups::GroupRouter;
use crate::service::local_node::LocalNode;
use axum::body::Body;
use axum::http::Request;
use futures_util::future::join;
use raftwerk_channels::history::Timestamp;
use raftwerk_channels::stats::usage::Usage;
use raftwerk_channels::stats::{GroupSample, History, Sample};
use raftwerk_wire::client::HEADER_FORWARDED;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The interval between disk and memory measurements.
const USAGE_INTERVAL: Duration = Duration::from_secs(5);

/// A node's recent activity samples and resource usage.
pub(crate) struct Sampler {
    pub(super) node: Arc<LocalNode>,
    pub(super) groups: Arc<GroupRouter>,
    pub(super) users: Arc<Users>,
    data: PathBuf,
    history: Mutex<History>,
    usage: Mutex<Usage>,
}

impl Sampler {
    /// Creates a sampler for the node whose data directory is `data`.
    pub fn new(groups: Arc<GroupRouter>, users: Arc<Users>, data: PathBuf) -> Sampler {
        Sampler {
            node: Arc::clone(&groups.node),
            groups,
            users,
            data,
            history: Mutex::default(),
            usage: Mutex::default(),
        }
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn usage(&self) -> Usage {
        *self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Measures disk and memory usage. It runs separately from sampling, because a disk may hang.
    async fn measure_usage_periodically(&self) {
        loop {
            let data = self.data.clone();
            if let Ok(usage) = spawn_blocking(move || Usage::measure(&data)).await {
                *self.usage.lock().unwrap_or_else(PoisonError::into_inner) = usage;
            }
            sleep(USAGE_INTERVAL).await;
        }
    }
}

/// Whether a request counts in this node's charts: it concerns keys or leases, and no other node
/// counts it.
pub fn is_client_request(node: &LocalNode, request: &Request<Body>) -> bool {
    let path = request.uri().path();
    let routes = ["/v1/kv", "/v1/txn", "/v1/leases"];
    routes.iter().any(|route| path.starts_with(route))
        && !request.headers().contains_key(HEADER_FORWARDED)
        && !matches!(node_selection::target_url(node, request), Ok(Some(_)))
}

impl Sampler {
    /// Takes a sample at every wall-clock second. Never returns.
    pub(crate) async fn run(&self) {
        let sampling = async {
            let mut counters = BTreeMap::new();
            loop {
                sleep(Duration::from_millis(1_000 - Timestamp::now().date % 1_000)).await;
                let sample = self.sample(&mut counters);
                self.history().push(sample);
            }
        };
        join(sampling, self.measure_usage_periodically()).await;
    }

    /// Samples the second that just ended. `counters` holds each group's revision, applied index
    /// and read count from the previous sample, and is updated.
    fn sample(&self, counters: &mut BTreeMap<u32, [u64; 3]>) -> Sample {
        let settings = self.node.settings();
        let before = std::mem::take(counters);
        let replicas = settings.ranges.ranges.iter().filter_map(|range| {
            let replica = self.node.peers.groups.get(range.group).replica()?;
            Some((
                range.group,
                Arc::clone(&replica.inbox),
                Arc::clone(&replica.metrics),
            ))
        });
        let main = self.groups.main.local();
        let all = [(
            raftwerk_node::node::MAIN,
            Arc::clone(&main.inbox),
            Arc::clone(&main.metrics),
        )]
        .into_iter()
        .chain(replicas);
        let groups = all.map(|(group, inbox, metrics)| {
            let progress = inbox.progress();
            let revision = progress.revision();
            let applied = progress.applied();
            // Count only client reads, and not those that the node makes for itself.
            let reads = metrics
                .reads
                .get()
                .saturating_sub(metrics.internal_reads.get());
            let [old_revision, old_applied, old_reads] = before
                .get(&group)
                .map_or([revision, applied, reads], |old| *old);
            // `reads` can drop briefly, because an internal read may be subtracted before it is
            // counted. Remember the highest value, so that the rebound does not look like a client
            // read.
            counters.insert(group, [revision, applied, reads.max(old_reads)]);
            // After a restore or a recovery, one log entry skips many revisions. So count at most
            // one write per applied entry.
            let entries = applied.saturating_sub(old_applied);
            GroupSample {
                group,
                keys: progress.keys(),
                bytes: progress.bytes(),
                writes: revision.saturating_sub(old_revision).min(entries),
                reads: reads.saturating_sub(old_reads),
            }
        });
        Sample {
            node: self.node.id,
            // The 100 ms margin tolerates a timer that fires slightly early.
            at: ((Timestamp::now().date + 100) / 1_000).saturating_sub(1),
            requests: self.node.activity.requests.take(),
            failed: self.node.activity.failed.swap(0, Relaxed),
            syncs: self.node.activity.syncs.take(),
            groups: groups.collect(),
        }
    }
}
