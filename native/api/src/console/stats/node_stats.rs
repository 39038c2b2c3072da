//! One node's contribution to the cluster's metrics. The work is bounded regardless of the amount
//! of data.

use super::outages::LinkReport;
use super::{permit, wanted_seconds};
use crate::console::stats::Sampler;
use crate::encoding::bytes::key_text;
use crate::http::call::HttpCall;
use crate::http::response::{HttpResult, large_json};
use crate::limits::{JSON_BODY_BYTES, STATS_TIMEOUT};
use crate::service::group::GroupHandle;
use axum::body::Body;
use axum::extract::State;
use axum::http::Request;
use raftwerk_channels::history::Timestamp;
use raftwerk_channels::stats::Sample;
use raftwerk_kv::{Keys, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::Status;
use raftwerk_wire::metrics::{LEASE_KEYS, LeaseMetrics, MAX_COUNTED, MAX_LISTED, NodeMetrics};
use raftwerk_wire::top::ClientLoad;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::timeout;

/// A smaller clock difference may be only the message's transit time.
const CLOCK_TOLERANCE_MS: u64 = 2_000;
/// The same for link changes, which are compared between nodes at a finer scale than samples.
const LINK_CLOCK_TOLERANCE_MS: u64 = 250;

/// The typical size of a sample's JSON, without its groups.
const SAMPLE_JSON_BYTES: usize = 320;
/// The same for each of its groups.
const GROUP_JSON_BYTES: usize = 80;

/// The statistics that a node sends to the node that collects them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeStats {
    /// When it was sent, in milliseconds since the Unix epoch on the sender's clock.
    pub sent: u64,
    pub samples: Vec<Sample>,
    pub node: NodeMetrics,
    /// Its term, if it leads `main`.
    pub leader_term: Option<u64>,
    /// The leader of `main`, according to this node.
    pub leader: Option<u64>,
    /// The members that it cannot send to.
    pub unreachable: Vec<u64>,
    /// When its links went up and down.
    pub link_changes: Vec<LinkReport>,
    /// The number of leases in the ranges that it leads.
    pub lease_count: u64,
    /// The first [`MAX_LISTED`] of those leases.
    pub leases: Vec<LeaseMetrics>,
    /// The number of watches on each of the most watched keys, prefixes or intervals.
    pub watched: BTreeMap<String, u64>,
    /// The totals of its busiest clients, if they were requested. 0.11.0 sends none.
    pub clients: Option<Vec<ClientLoad>>,
}

impl NodeStats {
    /// Decodes a response that has just arrived.
    pub fn decode(body: &[u8]) -> Option<NodeStats> {
        let mut stats: NodeStats = serde_json::from_slice(body).ok()?;
        stats.correct_clock_skew();
        Some(stats)
    }

    fn add_leases(&mut self, store: &Store, range: Option<&str>) {
        self.lease_count += store.leases().take(MAX_COUNTED).count() as u64;
        let name_prefix = range.map_or_else(String::new, |name| format!("{name}:"));
        for lease in store.leases().take(MAX_LISTED - self.leases.len()) {
            let keys = || store.keys_of_lease(lease.id);
            self.leases.push(LeaseMetrics {
                name: format!("{name_prefix}{}", lease.id),
                seconds: lease.seconds,
                count: keys().take(MAX_COUNTED).count() as u64,
                keys: Vec::from_iter(keys().take(LEASE_KEYS).map(|key| key_text(key).into())),
            });
        }
    }

    /// Shifts the samples and link changes to this node's clock, if the sender's clock differs.
    fn correct_clock_skew(&mut self) {
        let now = Timestamp::now().date;
        if now.abs_diff(self.sent) > LINK_CLOCK_TOLERANCE_MS {
            for change in &mut self.link_changes {
                change.at = now.saturating_sub(self.sent.saturating_sub(change.at));
            }
        }
        if now.abs_diff(self.sent) > CLOCK_TOLERANCE_MS {
            // How far the sender's clock is behind this node's, rounded to whole seconds.
            let behind = (i128::from(now) - i128::from(self.sent) + 500).div_euclid(1_000) as i64;
            for sample in &mut self.samples {
                sample.at = sample.at.saturating_add_signed(behind);
            }
        }
    }
}

/// `GET /v1/cluster/figures?seconds=&clients=`, which only nodes send.
pub async fn node_stats_handler(
    State(sampler): State<Arc<Sampler>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let _permit = permit(&sampler.node.permits.peer_stats)?;
    // Only a caller that may see the names of keys gets the leases and watched keys.
    let with_names = sampler.root_caller(&call).await.is_some();
    if call.parameters()?.flag("clients")? {
        let stats = NodeStats {
            clients: with_names.then(|| sampler.node.clients.totals()),
            ..NodeStats::default()
        };
        return large_json(/* expected_bytes */ 0, move || stats).await;
    }
    let stats = sampler
        .local_stats(wanted_seconds(&call)?, with_names)
        .await?;
    large_json(json_bytes(&stats.samples), move || stats).await
}

/// The approximate size of these samples in JSON, which is also a measure of the work to merge them.
pub(super) fn json_bytes(samples: &[Sample]) -> usize {
    let bytes = |sample: &Sample| SAMPLE_JSON_BYTES + GROUP_JSON_BYTES * sample.groups.len();
    samples.iter().map(bytes).sum()
}

/// Converts a node's status to its entry in the console.
fn node_metrics(status: &Status) -> NodeMetrics {
    let mut problems = status.all_problems();
    // The console shows these problems as this node's, so drop those that concern another node.
    problems.retain(|problem| problem.node.is_none_or(|node| node == status.node));
    // Problems are sorted by severity, so the first one about this node itself is the worst.
    let worst = problems
        .iter()
        .find(|problem| problem.node.is_some() && !problem.concerns_peer());
    NodeMetrics {
        id: status.node.0,
        version: status.version.clone(),
        problem_summary: worst.map_or(String::new(), |problem| {
            format!("S{}: {}.", status.node, problem.message)
        }),
        remedy: worst.map_or(String::new(), |problem| problem.remedy.clone()),
        problems,
        ..NodeMetrics::default()
    }
}

impl Sampler {
    /// This node's statistics, with the samples of the last `seconds`. `with_names` adds the leases
    /// and watched keys.
    pub(super) async fn local_stats(
        &self,
        seconds: u64,
        with_names: bool,
    ) -> Result<NodeStats, ApiError> {
        crate::monitor::health::watch_disk(&self.node);
        let status = crate::monitor::health::status(&self.groups.main).await?;
        let usage = self.usage();
        let members = status.members.iter();
        let unreachable = members.filter(|member| !member.connected && member.last_error.is_some());
        let mut stats = NodeStats {
            node: NodeMetrics {
                disk_used: usage.disk_used,
                disk_free: usage.disk_free,
                memory: usage.memory,
                quota: self.node.quota_bytes.unwrap_or(0),
                ..node_metrics(&status)
            },
            leader_term: (status.leader == Some(status.node)).then_some(status.term),
            leader: status.leader.map(|id| id.0),
            unreachable: unreachable.map(|member| member.id.0).collect(),
            ..NodeStats::default()
        };
        let settings = self.node.settings();
        let ranges = settings.ranges.ranges.iter();
        let replicas =
            Vec::from_iter(ranges.filter_map(|range| self.groups.with_replica(range.group)));
        for group in [&self.groups.main].into_iter().chain(&replicas) {
            stats.node.watches += group.local().metrics.watches.get();
            // Only a range's leader reports its leases, so that each is listed once. The node that
            // collects the statistics adds the leases of `main` (`range` is `None`) itself.
            let leads = group.leader.borrow().leader == Some(self.node.id);
            if with_names && leads && group.range.is_some() {
                add_leases(group, &mut stats).await;
            }
        }
        if with_names {
            for (keys, count) in self.node.clients.most_watched(MAX_LISTED) {
                *stats.watched.entry(label(&keys)).or_default() += count;
            }
        }
        let changes = self.node.peers.links.changes();
        let now = std::time::Instant::now();
        stats.sent = Timestamp::now().date;
        for change in changes {
            let age = now.duration_since(change.at).as_millis() as u64;
            stats.link_changes.push(LinkReport {
                node: self.node.id.0,
                peer: change.peer,
                at: stats.sent.saturating_sub(age),
                is_up: change.is_up,
            });
        }
        let first = (stats.sent / 1_000).saturating_sub(seconds);
        stats.samples = self.history().since(first);
        Ok(stats)
    }
}

/// Adds the leases of this store.
pub async fn add_leases(group: &GroupHandle, stats: &mut NodeStats) {
    group.local().metrics.internal_reads.inc();
    if let Ok(Ok(store)) = timeout(STATS_TIMEOUT / 2, group.stale_store()).await {
        stats.add_leases(
            &store,
            group.range.as_ref().map(|range| range.name.as_str()),
        );
    }
}

/// Describes watched keys for the console: `key`, `prefix*`, or `from .. to`.
fn label(keys: &Keys) -> String {
    match keys {
        Keys::One(key) => key_text(key).into(),
        Keys::Between(from, _) | Keys::From(from) if *keys == Keys::prefix(from) => {
            format!("{}*", key_text(from))
        }
        // This is how etcd's clients ask for all keys.
        Keys::From(from) if **from == [0] => "*".to_string(),
        Keys::From(from) => format!("{} ..", key_text(from)),
        Keys::Between(from, to) => format!("{} .. {}", key_text(from), key_text(to)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_channels::stats::GroupSample;
    use raftwerk_wire::ranges::MAX_RANGES;
    use std::thread;

    #[tokio::test]
    async fn poll_is_encoded_inline_and_ten_minutes_are_not() {
        let sample = Sample {
            groups: vec![GroupSample::default(); MAX_RANGES],
            ..Sample::default()
        };
        for (seconds, expected) in [(5, "true"), (600, "false")] {
            let caller = thread::current().id();
            let is_inline = move || thread::current().id() == caller;
            let bytes = json_bytes(&vec![sample.clone(); seconds]);
            let body = large_json(bytes, is_inline).await.unwrap().into_body();
            let text = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn samples_are_shifted_to_the_local_clock() {
        // The sender's clock is `ahead` by some milliseconds. Its sample from second 5,000 is from
        // the `expected` second on the local clock.
        for (ahead, expected) in [(0, 5_000), (3_600_000, 1_400), (-60_000, 5_060)] {
            let mut stats = NodeStats {
                sent: Timestamp::now().date.saturating_add_signed(ahead),
                ..NodeStats::default()
            };
            stats.samples.push(Sample {
                at: 5_000,
                ..Sample::default()
            });
            stats.correct_clock_skew();
            assert!(stats.samples[0].at.abs_diff(expected) <= 1, "{stats:?}");
        }
    }
}
