//! Polls the cluster's metrics once a second while they are shown, and fetches only the missing samples.

use crate::base::browser::real_now;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::base::units::format_coarse;
use crate::source::host::Host;
use crate::source::live::health_log::{HealthLog, sentence, sentences};
use crate::source::live::http::send;
use crate::source::live::requests::{Request, describe_problem, problem};
use crate::source::live::{Live, browser_now, endpoint};
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::metrics::{ClusterMetrics, HISTORY_SECONDS, MetricsSample};
use raftwerk_wire::problem::ErrorKind;
use serde::Deserialize;
use std::rc::Rc;

/// The time between requests (milliseconds).
const POLL_INTERVAL: f64 = 1_000.0;
/// How often a user without the root role checks whether they have gained it (milliseconds).
const ROLE_CHECK_INTERVAL: f64 = 10_000.0;
/// A poll time that never comes.
const NEVER: f64 = f64::INFINITY;
/// The most recent samples are fetched again, because a node may have reported them late.
const OVERLAP_SECONDS: u64 = 4;
/// Older metrics no longer describe the present (microseconds).
const MAX_AGE: u64 = 5_000_000;

/// The latest statistics, and the schedule for fetching them.
#[derive(Default)]
pub struct Poller {
    pub cached: Rc<CachedStats>,
    /// When the next request is due.
    next_poll: f64,
    /// The [`endpoint::epoch`] of the last request, or `None` while it is in flight.
    epoch: Option<u64>,
}

/// What the user's credentials allow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    /// Everything. This is also the case without authentication.
    #[default]
    Root,
    /// The user is valid, but lacks the root role.
    KeysOnly,
}

/// What any user may know about the cluster. The fields are those of `GET /v1/cluster`.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct ClusterInfo {
    pub cluster: Option<String>,
    pub user: Option<String>,
    pub members: Vec<MemberAddress>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct MemberAddress {
    pub id: u64,
    pub url: String,
}

/// The accumulated metrics responses.
#[derive(Clone, Debug, Default)]
pub struct CachedStats {
    /// The last response, merged with the samples of earlier ones.
    pub stats: Option<ClusterMetrics>,
    pub info: ClusterInfo,
    pub health_log: Rc<HealthLog>,
    /// Why the last request failed.
    pub error: Option<String>,
    /// Whether the last request got no response at all.
    pub is_unreachable: bool,
    pub access: Access,
    /// When the last successful response arrived, on the timeline's clock.
    pub arrived: u64,
    /// The timeline's clock minus the cluster's clock (microseconds).
    clock_offset: i64,
}

impl CachedStats {
    /// The statistics, unless they are too old to describe the present.
    #[must_use]
    pub fn current(&self) -> Option<&ClusterMetrics> {
        let is_current = self.access == Access::Root && self.age_if_stale().is_none();
        self.stats.as_ref().filter(|_| is_current)
    }

    /// The sentence for one of the problems, which covers the equal warnings of other nodes.
    #[must_use]
    pub fn describe(&self, problem: &HealthProblem) -> String {
        let mut all = self
            .stats
            .iter()
            .flat_map(|stats| sentences(&stats.problems));
        all.find(|(first, _)| *first == problem)
            .map_or_else(|| sentence(problem), |(_, merged)| merged)
    }

    /// The cluster's clock minus the timeline's (microseconds).
    #[must_use]
    pub fn unix_offset(&self) -> i64 {
        self.clock_offset.saturating_neg()
    }

    /// The midpoint of a one-second sample, on the timeline clock.
    #[must_use]
    pub fn timeline_time(&self, sample: &MetricsSample) -> u64 {
        let unix_micros = sample.at.saturating_mul(1_000_000).saturating_add(500_000);
        unix_micros.saturating_add_signed(self.clock_offset)
    }

    /// The formatted age of the metrics, if they are out of date.
    #[must_use]
    pub fn age_if_stale(&self) -> Option<String> {
        let age = browser_now().saturating_sub(self.arrived);
        (age > MAX_AGE).then(|| format_coarse(age))
    }

    /// Returns the cache updated with a new response.
    fn with_response(&self, mut new: ClusterMetrics, arrived: u64) -> CachedStats {
        // The browser's clock minus the cluster's, in microseconds. `taken` is in milliseconds.
        let mut offset = (arrived as i64).wrapping_sub(new.taken.wrapping_mul(1_000) as i64);
        if let Some(old) = &self.stats {
            // The smallest offset includes the least network delay, so keep it. A large change
            // means that a clock was adjusted, and the old offset no longer applies.
            if offset.abs_diff(self.clock_offset) < MAX_AGE {
                offset = offset.min(self.clock_offset);
            }
            new.seconds = merge_samples(&old.seconds, &new.seconds, new.taken / 1_000);
            // An unreachable node reports no version, so keep its last known one.
            for node in new.nodes.iter_mut().filter(|node| node.version.is_empty()) {
                if let Some(before) = old.nodes.iter().find(|before| before.id == node.id) {
                    node.version = before.version.clone();
                }
            }
        }
        let members = new.nodes.iter().map(|member| MemberAddress {
            id: member.id,
            url: member.url.clone(),
        });
        CachedStats {
            info: ClusterInfo {
                cluster: new.cluster.clone(),
                user: new.user.clone(),
                members: members.collect(),
            },
            health_log: Rc::new(self.health_log.with_response(&new, offset)),
            stats: Some(new),
            error: None,
            is_unreachable: false,
            access: Access::Root,
            arrived,
            clock_offset: offset,
        }
    }
}

/// Merges samples and drops those older than ten minutes. Of two samples for the same second, the one with
/// more requests wins, because it covers more nodes.
fn merge_samples(old: &[MetricsSample], new: &[MetricsSample], now: u64) -> Vec<MetricsSample> {
    let is_kept = |sample: &&MetricsSample| sample.at <= now && now - sample.at <= HISTORY_SECONDS;
    let mut all: Vec<MetricsSample> = old.iter().filter(is_kept).copied().collect();
    for sample in new {
        let at = all.partition_point(|existing| existing.at < sample.at);
        match all.get_mut(at).filter(|existing| existing.at == sample.at) {
            Some(existing) if existing.requests > sample.requests => {}
            Some(existing) => *existing = *sample,
            None => all.insert(at, *sample),
        }
    }
    all
}

/// Requests new statistics if it is time.
pub fn poll(poller: &Handle<Poller>, live: &Live) {
    // Poll even if the event stream is down. The server may have rejected the stream for lack
    // of permission, which only this request reveals.
    let status = live.status();
    let has_cluster = Host::current() == Host::Cluster || endpoint::node().is_some();
    let may_be_rejected = has_cluster && status.total == 0 || live.disconnected_for().is_some();
    let has_moved = poller
        .borrow()
        .epoch
        .is_some_and(|epoch| epoch != endpoint::epoch());
    if (has_moved || poller.borrow().next_poll <= real_now())
        && (Host::is_node() || may_be_rejected || status.connected_nodes > 0)
    {
        // Send no other request until `fetch` has finished and scheduled the next one.
        poller.borrow_mut().next_poll = NEVER;
        poller.borrow_mut().epoch = None;
        wasm_bindgen_futures::spawn_local(fetch(poller.clone()));
    }
}

async fn fetch(poller: Handle<Poller>) {
    let cached = poller.borrow().cached.clone();
    let missing_seconds = browser_now().saturating_sub(cached.arrived) / 1_000_000;
    let request = Request {
        method: "GET",
        path: format!(
            "v1/figures?seconds={}",
            (missing_seconds + OVERLAP_SECONDS).min(HISTORY_SECONDS)
        ),
        body: None,
    };
    let mut access = cached.access;
    let mut next_poll = real_now() + POLL_INTERVAL;
    let epoch = Some(endpoint::epoch());
    let response = send(&request).await;
    let is_unreachable = response.is_err();
    let mut info = cached.info.clone();
    let result = match response {
        Ok(reply) if reply.status == 200 => {
            serde_json::from_str(&reply.body).map_err(|_| t!("live.other_version").to_string())
        }
        Ok(reply) => {
            match reply.status {
                403 if cached.stats.is_some()
                    && problem(&reply).error_kind() == ErrorKind::Denied =>
                {
                    endpoint::on_demoted()
                }
                403 => {
                    access = Access::KeysOnly;
                    info = fetch_info().await.unwrap_or(info);
                    next_poll = real_now() + ROLE_CHECK_INTERVAL;
                }
                // This server is not a cluster.
                404 => next_poll = NEVER,
                _ if problem(&reply).error_kind() == ErrorKind::OtherCluster => {
                    endpoint::on_other_cluster()
                }
                _ => {}
            }
            Err(t!("console.metrics_failed", why = describe_problem(&reply)))
        }
        Err(err) => Err(t!("console.metrics_failed", why = err)),
    };
    let cached = Rc::new(match result {
        Ok(metrics) => cached.with_response(metrics, browser_now()),
        Err(problem) => CachedStats {
            info,
            error: Some(problem),
            is_unreachable,
            access,
            ..CachedStats::clone(&cached)
        },
    });
    // Under a supervisor, a user without the event stream learns the cluster ID only here.
    if !cached
        .info
        .cluster
        .as_deref()
        .is_none_or(endpoint::accept_cluster)
    {
        endpoint::on_other_cluster();
    }
    poller.replace(Poller {
        cached,
        next_poll,
        epoch,
    });
}

async fn fetch_info() -> Option<ClusterInfo> {
    let request = Request {
        method: "GET",
        path: "v1/cluster".to_string(),
        body: None,
    };
    serde_json::from_str(&send(&request).await.ok()?.body).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_keeps_ten_minutes_and_the_fuller_sample() {
        let seconds = |all: &[(u64, u64)]| {
            let second = |&(at, requests)| MetricsSample {
                at,
                requests,
                ..MetricsSample::default()
            };
            Vec::from_iter(all.iter().map(second))
        };
        // Samples are (second, requests). At second 704, second 1 is too old and second 9,000 is in
        // the future.
        let old = seconds(&[(1, 5), (700, 9), (702, 1), (9_000, 1)]);
        let new = seconds(&[(700, 2), (701, 3), (702, 4), (703, 5)]);
        let expected = seconds(&[(700, 9), (701, 3), (702, 4), (703, 5)]);
        assert_eq!(merge_samples(&old, &new, 704), expected);
    }
}
