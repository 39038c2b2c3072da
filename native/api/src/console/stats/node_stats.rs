//! What one node contributes to the figures of its cluster. The work has limits that do not depend on
//! the data.

use super::{permit, wanted_seconds};
use crate::console::stats::Sampler;
use crate::http::query::bytes::key_text;
use crate::limits::{JSON_BODY_BYTES, STATS_PEER_REQUESTS, STATS_TIMEOUT};
use crate::service::group::GroupHandle;
use crate::{HttpCall, HttpResult, large_json};
use axum::body::Body;
use axum::extract::State;
use axum::http::Request;
use raftwerk_channels::history::Timestamp;
use raftwerk_channels::stats::Sample;
use raftwerk_kv::{Keys, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::Status;
use raftwerk_wire::metrics::{LEASE_KEYS, LeaseMetrics, MAX_COUNTED, MAX_LISTED, NodeMetrics};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// A smaller difference between two clocks may be the time that a message took (milliseconds).
const SAME_TIME: u64 = 2_000;
/// So many watchers of each store are looked at.
const WATCHERS: usize = 1_000;

/// Parts under way. They have permits of their own: two nodes that collect must not refuse each other.
static PERMITS: Semaphore = Semaphore::const_new(STATS_PEER_REQUESTS);

/// What a node sends to another.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeStats {
    /// When it was sent, in milliseconds since 1970 by the clock of the sender.
    pub sent: u64,
    pub samples: Vec<Sample>,
    pub node: NodeMetrics,
    /// Its term, if it leads `main`. Releases up to 0.4.0 omit this and the next two fields.
    pub leader_term: Option<u64>,
    /// The leader of `main`, according to this node.
    pub leader: Option<u64>,
    /// The members that it cannot send to.
    pub unreachable: Vec<u64>,
    /// The leases of the ranges that it leads.
    pub lease_count: u64,
    pub leases: Vec<LeaseMetrics>,
    pub watched: BTreeMap<String, u64>,
}

impl NodeStats {
    /// Decodes a response that has just arrived.
    pub fn decode(body: &[u8]) -> Option<NodeStats> {
        let mut part: NodeStats = serde_json::from_slice(body).ok()?;
        part.set_to_own_clock();
        Some(part)
    }

    fn add_leases(&mut self, store: &Store, range: Option<&str>) {
        self.lease_count += store.leases().take(MAX_COUNTED).count() as u64;
        let range = range.map_or_else(String::new, |name| format!("{name}:"));
        for lease in store.leases().take(MAX_LISTED - self.leases.len()) {
            let keys = || store.keys_of_lease(lease.id);
            self.leases.push(LeaseMetrics {
                name: format!("{range}{}", lease.id),
                seconds: lease.seconds,
                count: keys().take(MAX_COUNTED).count() as u64,
                keys: Vec::from_iter(keys().take(LEASE_KEYS).map(|key| key_text(key).into())),
            });
        }
    }

    /// Dates the samples by the clock of this node, if that of the sender is set differently.
    fn set_to_own_clock(&mut self) {
        let now = Timestamp::now().date;
        if now.abs_diff(self.sent) > SAME_TIME {
            let ahead = (i128::from(now) - i128::from(self.sent) + 500).div_euclid(1_000) as i64;
            for sample in &mut self.samples {
                sample.at = sample.at.saturating_add_signed(ahead);
            }
        }
    }
}

/// `GET /v1/cluster/figures?seconds=`, which only nodes send.
pub async fn part(State(sampler): State<Arc<Sampler>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let _permit = permit(&PERMITS)?;
    let with_names = sampler.viewer(&call).await.is_some();
    let part = sampler.part(wanted_seconds(&call)?, with_names).await?;
    large_json(part).await
}

/// What the status of a node says about it.
fn described(status: &Status) -> NodeMetrics {
    let mut problems = status.all_problems();
    // The console attributes each problem to the node that reports it.
    problems.retain(|problem| problem.node.is_none_or(|node| node == status.node));
    let worst = problems
        .iter()
        .find(|it| it.node.is_some() && !it.concerns_peer());
    NodeMetrics {
        id: status.node,
        version: status.version.clone(),
        trouble: worst.map_or(String::new(), |it| {
            format!("S{}: {}.", status.node, it.message)
        }),
        remedy: worst.map_or(String::new(), |it| it.remedy.clone()),
        problems,
        ..NodeMetrics::default()
    }
}

impl Sampler {
    /// The part of this node, with the samples of so many seconds.
    pub(super) async fn part(&self, seconds: u64, with_names: bool) -> Result<NodeStats, ApiError> {
        let status = crate::monitor::health::status(&self.groups.main).await?;
        let usage = self.usage();
        let members = status.members.iter();
        let unreachable = members.filter(|member| !member.connected && member.last_error.is_some());
        let mut part = NodeStats {
            node: NodeMetrics {
                disk_used: usage.disk_used,
                disk_free: usage.disk_free,
                memory: usage.memory,
                quota: self.node.quota_bytes.unwrap_or(0),
                ..described(&status)
            },
            leader_term: (status.leader == Some(status.node)).then_some(status.term),
            leader: status.leader,
            unreachable: unreachable.map(|member| member.id).collect(),
            ..NodeStats::default()
        };
        let settings = self.node.settings();
        let ranges = settings.ranges.ranges.iter();
        let replicas = Vec::from_iter(ranges.filter_map(|one| self.groups.with_replica(one.group)));
        for group in [&self.groups.main].into_iter().chain(&replicas) {
            part.node.watches += group.local().metrics.watches.get();
            if with_names {
                add_watched(group, &mut part);
            }
            let leads = group.leader.borrow().leader == Some(self.node.id);
            if with_names && leads && group.range.is_some() {
                add_leases(group, &mut part).await;
            }
        }
        part.sent = Timestamp::now().date;
        let first = (part.sent / 1_000).saturating_sub(seconds);
        part.samples = self.history().since(first);
        Ok(part)
    }
}

/// Adds what is watched in this store.
fn add_watched(group: &GroupHandle, part: &mut NodeStats) {
    for keys in group.local().inbox.progress().watches().keys(WATCHERS) {
        let label = label(&keys);
        if part.watched.len() < MAX_LISTED || part.watched.contains_key(&label) {
            *part.watched.entry(label).or_default() += 1;
        }
    }
}

/// Adds the leases of this store.
pub async fn add_leases(group: &GroupHandle, part: &mut NodeStats) {
    group.local().metrics.console_reads.inc();
    if let Ok(Ok(store)) = timeout(STATS_TIMEOUT / 2, group.store(false)).await {
        part.add_leases(
            &store,
            group.range.as_ref().map(|range| range.name.as_str()),
        );
    }
}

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

    #[test]
    fn samples_of_a_node_with_another_clock_are_dated_by_this_one() {
        for (ahead, expected) in [(0, 5_000), (3_600_000, 1_400), (-60_000, 5_060)] {
            let mut part = NodeStats {
                sent: Timestamp::now().date.saturating_add_signed(ahead),
                ..NodeStats::default()
            };
            part.samples.push(Sample {
                at: 5_000,
                ..Sample::default()
            });
            part.set_to_own_clock();
            assert!(part.samples[0].at.abs_diff(expected) <= 1, "{part:?}");
        }
    }
}
