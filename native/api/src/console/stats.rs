//! `GET /v1/figures`: the console's metrics on requests, nodes, ranges, leases, watchers, users and
//! alarms.
//!
//! The receiving node collects the statistics of every member (`node_stats`) and merges them. Each
//! node takes one sample per second (`sampler`). Key and user names require the `root` role. The
//! supervisor key of `raftwerk play` does not grant that, because its web UI may have no user.

mod health;
mod node_stats;
mod outages;
mod sampler;
mod top;

pub use node_stats::{NodeStats, node_stats_handler};
pub(crate) use sampler::{Sampler, is_client_request};
pub use top::top_handler;

use crate::auth::login::Credentials;
use crate::console::{collect, credentials};
use crate::http::call::HttpCall;
use crate::http::response::{HttpResult, large_json};
use crate::limits::{JSON_BODY_BYTES, STATS_TIMEOUT};
use crate::service::ranges::leader_of;
use crate::service::users::RequiredAccess;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, header};
use futures_util::future::join;
use raftwerk_channels::history::Timestamp;
use raftwerk_channels::stats::{GroupSample, Sample, by_second, groups, seconds, total};
use raftwerk_disk::limits::SNAPSHOT_BYTES;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::access::Caller;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::client::health::PEER_UNREACHABLE;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::metrics::{
    ClusterMetrics, HISTORY_SECONDS, MAX_LISTED, NodeMetrics, RangeMetrics,
};
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::routes::Route;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// A range's request rate is averaged over this many seconds.
const RATE_SECONDS: usize = 3;
/// A second is omitted until all nodes have had this long to record it.
const SAMPLE_DELAY_MS: u64 = 300;

/// `GET /v1/figures?seconds=`.
/// Collects the statistics of every member, assesses their health, and merges them.
pub async fn cluster_stats_handler(
    State(sampler): State<Arc<Sampler>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let _permit = permit(&sampler.node.permits.stats)?;
    let wanted = wanted_seconds(&call)?;
    // `None` if the caller may not see the names of keys and users. It then gets only the numbers.
    let viewer = sampler.root_caller(&call).await;
    let may_see_names = viewer.is_some();
    // Fetch enough samples to average the request rates. The newest two seconds may be cut off
    // below, because not every node has recorded them yet.
    let fetched_seconds = wanted.max(RATE_SECONDS as u64) + 2;
    // Fix the end of the charts first, so that waiting for an unresponsive node does not move it.
    let end_second = Timestamp::now().date.saturating_sub(SAMPLE_DELAY_MS) / 1_000;
    let status = sampler.groups.main.status().await?;
    let settings = sampler.node.settings();
    let members = status.members.iter().map(|member| member.id);
    let others = Vec::from_iter(members.filter(|id| *id != sampler.node.id));
    let main = &sampler.groups.main;
    let caller = viewer.clone().unwrap_or_default();
    let target = format!("{}?seconds={fetched_seconds}", Route::NodeStatistics.path());
    let credentials = credentials(main, &caller, &call.headers);
    let collected = collect(
        main,
        &credentials,
        &others,
        &target,
        STATS_TIMEOUT,
        NodeStats::decode,
    );
    let (local, collected) = join(
        sampler.local_stats(fetched_seconds, may_see_names),
        collected,
    )
    .await;
    let has_unresponsive_node = collected.iter().any(Option::is_none);
    // An unresponsive node gets an empty entry with only its ID.
    let mut all_stats = Vec::from_iter(collected.into_iter().map(Option::unwrap_or_default));
    for (stats, id) in all_stats.iter_mut().zip(others) {
        stats.node.id = id.0;
    }
    let mut local = local?;
    // Every node has a replica of `main`, so its leases are listed even without a leader.
    if may_see_names {
        node_stats::add_leases(&sampler.groups.main, &mut local).await;
    }
    all_stats.push(local);
    all_stats.sort_by_key(|stats| stats.node.id);

    let mut metrics = ClusterMetrics {
        taken: Timestamp::now().date,
        hidden: !may_see_names,
        cluster: Some(sampler.node.cluster.clone()),
        user: match &viewer {
            Some(Caller::User(name, ..)) => Some(name.clone()),
            _ => None,
        },
        ..from_settings(&settings, may_see_names)
    };
    let voters = status
        .members
        .iter()
        .filter(|member| member.kind == "voter");
    let voters = Vec::from_iter(voters.map(|member| member.id.0));
    health::assess_nodes(
        &mut metrics,
        &all_stats,
        &voters,
        status.leader.map(|id| id.0),
    );
    let changes = all_stats.iter().flat_map(|stats| &stats.link_changes);
    metrics.outages = Some(outages::find(changes.copied().collect(), metrics.taken));
    let mut samples = Vec::new();
    for mut stats in all_stats {
        // If a node is down, every other node reports that it cannot reach a peer. Drop those
        // duplicates, because the unresponsive node is already a problem of its own.
        let problems = &mut stats.node.problems;
        problems.retain(|problem| !(has_unresponsive_node && problem.kind == PEER_UNREACHABLE));
        add_lists(&mut metrics, &stats);
        samples.extend(stats.samples);
        let url = sampler
            .node
            .published_url(NodeId(stats.node.id))
            .unwrap_or_default();
        let member = settings.members.get(&NodeId(stats.node.id));
        let name = member
            .map(|member| member.name.clone())
            .filter(|name| !name.is_empty());
        metrics.nodes.push(NodeMetrics {
            name,
            url,
            ..stats.node
        });
    }
    metrics
        .watched
        .sort_by(|(a, a_count), (b, b_count)| (b_count, a).cmp(&(a_count, b)));
    metrics.watched.truncate(MAX_LISTED);
    samples.retain(|sample| sample.at < end_second);
    let view = raftwerk_wire::ranges::RangesView::clone(&sampler.node.handle.view());
    let sampler = Arc::clone(&sampler);
    large_json(node_stats::json_bytes(&samples), move || {
        let mut samples = by_second(samples);
        metrics.ranges = sampler.range_metrics(&settings, &samples);
        // Describe what is wrong with each range, and then turn that into health problems.
        metrics.advise(&view, SNAPSHOT_BYTES);
        health::assess_ranges(&mut metrics);
        // Drop the extra seconds that were fetched only to average the request rates.
        let samples = samples.split_off(&end_second.saturating_sub(wanted));
        metrics.seconds = seconds(&samples);
        metrics
    })
    .await
}

fn permit(permits: &Semaphore) -> Result<SemaphorePermit<'_>, ApiError> {
    let message = "too many concurrent statistics requests; try again shortly";
    let acquired = permits.try_acquire();
    acquired.map_err(|_| Limit::Console.overloaded(message))
}

fn wanted_seconds(call: &HttpCall) -> Result<u64, ApiError> {
    let wanted = call.parameters()?.number("seconds")?;
    Ok(wanted.map_or(HISTORY_SECONDS, |wanted| wanted.min(HISTORY_SECONDS)))
}

/// The alarms and users. They are in the replicated settings, so no other node has to be asked.
fn from_settings(settings: &Settings, may_see_names: bool) -> ClusterMetrics {
    let raised = |kind| settings.alarms.iter().any(|(_, alarm)| *alarm == kind);
    let alarms = [(Alarm::NoSpace, "NOSPACE"), (Alarm::Corrupt, "CORRUPT")];
    let alarms = alarms.into_iter().filter(|(kind, _)| raised(*kind));
    let users = settings.access.users.iter().filter(|_| may_see_names);
    let listed = users.clone().take(MAX_LISTED).map(|(name, user)| {
        let roles: Vec<&str> = user.roles.iter().map(String::as_str).collect();
        (name.clone(), roles.join(", "))
    });
    ClusterMetrics {
        alarms: alarms.map(|(_, name)| name.to_string()).collect(),
        users_enabled: settings.access.enabled,
        users: listed.collect(),
        user_count: users.count() as u64,
        ..ClusterMetrics::default()
    }
}

/// Adds the leases and watchers of one node.
fn add_lists(metrics: &mut ClusterMetrics, stats: &NodeStats) {
    metrics.lease_count = metrics.lease_count.saturating_add(stats.lease_count);
    let capacity = MAX_LISTED - metrics.leases.len();
    metrics
        .leases
        .extend(stats.leases.iter().take(capacity).cloned());
    for (keys, count) in &stats.watched {
        match metrics.watched.iter_mut().find(|(known, _)| known == keys) {
            Some((_, known)) => *known = known.saturating_add(*count),
            None => metrics.watched.push((keys.clone(), *count)),
        }
    }
}

impl Sampler {
    /// The caller, if it is root or authentication is disabled. Only such a caller may see the
    /// names of keys and users.
    async fn root_caller(&self, call: &HttpCall) -> Option<Caller> {
        if !self.node.local_settings.may_require_auth() {
            return Some(Caller::Anonymous);
        }
        self.groups.main.refresh_settings_if_stale().await.ok()?;
        let credentials = call.headers.get(header::AUTHORIZATION);
        let credentials = Credentials::new(
            credentials.map(HeaderValue::as_bytes),
            /* common_name */ None,
            /* from */ None,
        );
        self.users
            .identify(credentials, RequiredAccess::Root)
            .await
            .ok()
    }

    /// The size, request rates and leader of `main` and of each range.
    fn range_metrics(
        &self,
        settings: &Settings,
        samples: &BTreeMap<u64, Vec<Sample>>,
    ) -> Vec<RangeMetrics> {
        // Newest first. `samples` holds every node's sample for each second.
        let recent = samples.values().rev().take(RATE_SECONDS);
        let recent: Vec<GroupSample> = recent.flat_map(|second| groups(second)).collect();
        let measured = |group: GroupId| {
            let group_samples = || recent.iter().filter(|sample| sample.group == group);
            let mean = |field: fn(&GroupSample) -> u64| {
                total(group_samples().map(field)).div_ceil(group_samples().count().max(1) as u64)
            };
            let newest = group_samples().next().copied().unwrap_or_default();
            RangeMetrics {
                keys: newest.keys,
                bytes: newest.bytes,
                writes: mean(|sample| sample.writes),
                reads: mean(|sample| sample.reads),
                ..RangeMetrics::default()
            }
        };
        let main = RangeMetrics {
            name: MAIN.to_string(),
            leader: self
                .groups
                .main
                .leader
                .borrow()
                .leader
                .unwrap_or(NodeId(0))
                .0,
            ..measured(raftwerk_node::node::MAIN)
        };
        let ranges = settings.ranges.ranges.iter().map(|range| RangeMetrics {
            name: range.name.clone(),
            interval: (range.from.clone(), range.to.clone()),
            leader: leader_of(&self.node, range).0,
            ..measured(range.group)
        });
        [main].into_iter().chain(ranges).collect()
    }
}
