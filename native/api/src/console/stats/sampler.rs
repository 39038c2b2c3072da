//! Samples this node's activity once per second, for the console's charts.

use crate::http::node_selection;
use crate::service::groups::GroupRouter;
use crate::service::local_node::LocalNode;
use crate::service::users::Users;
use axum::body::Body;
use axum::http::Request;
use futures_util::future::join;
use parking_lot::{Mutex, MutexGuard};
use raftwerk_channels::history::Timestamp;
use raftwerk_channels::stats::usage::Usage;
use raftwerk_channels::stats::{GroupSample, History, Sample};
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::routes::{Charts, Route};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The interval between disk and memory measurements.
const USAGE_INTERVAL: Duration = Duration::from_secs(5);

/// A group's running totals. A sample reports how much they grew in one second.
#[derive(Clone, Copy)]
struct Counters {
    revision: u64,
    applied: u64,
    client_reads: u64,
}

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
        self.history.lock()
    }

    pub(super) fn usage(&self) -> Usage {
        *self.usage.lock()
    }

    /// Measures disk and memory usage. It runs separately from sampling, because a disk may hang.
    async fn measure_usage_periodically(&self) {
        loop {
            let data = self.data.clone();
            if let Ok(usage) = spawn_blocking(move || Usage::measure(&data)).await {
                *self.usage.lock() = usage;
            }
            sleep(USAGE_INTERVAL).await;
        }
    }
}

/// Whether a request counts in this node's charts: it concerns keys or leases, and no other node
/// counts it.
pub fn is_client_request(node: &LocalNode, route: Route, request: &Request<Body>) -> bool {
    route.policy().charts == Charts::Timed
        && !request.headers().contains_key(HEADER_FORWARDED)
        && !matches!(node_selection::target(node, route, request), Ok(Some(_)))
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
                self.node.clients.end_second();
            }
        };
        join(sampling, self.measure_usage_periodically()).await;
    }

    /// Samples the second that just ended. `counters` holds each group's totals at the previous
    /// sample, and is updated.
    fn sample(&self, counters: &mut BTreeMap<GroupId, Counters>) -> Sample {
        let settings = self.node.settings();
        let previous_counters = std::mem::take(counters);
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
            let internal_reads = &metrics.internal_reads;
            let mut new = Counters {
                revision: progress.revision(),
                applied: progress.applied(),
                client_reads: metrics.reads.get().saturating_sub(internal_reads.get()),
            };
            let old = previous_counters.get(&group).copied().unwrap_or(new);
            // A read that the node makes for itself may appear in `internal_reads` before `reads`,
            // so the difference can drop briefly. Ignore the drop, or the rebound would look like a
            // client read.
            new.client_reads = new.client_reads.max(old.client_reads);
            counters.insert(group, new);
            // After a restore or a recovery, one log entry skips many revisions. So count at most
            // one write per applied entry.
            let entries = new.applied.saturating_sub(old.applied);
            GroupSample {
                group,
                keys: progress.keys(),
                bytes: progress.bytes(),
                writes: new.revision.saturating_sub(old.revision).min(entries),
                reads: new.client_reads - old.client_reads,
            }
        });
        Sample {
            node: self.node.id.0,
            // The Unix time of the second that just ended. The 100 ms margin tolerates a timer
            // that fires slightly early.
            at: ((Timestamp::now().date + 100) / 1_000).saturating_sub(1),
            requests: self.node.activity.requests.take(),
            failed: self.node.activity.failed.swap(0, Relaxed),
            syncs: self.node.activity.syncs.take(),
            groups: groups.collect(),
        }
    }
}
