//! `GET /v1/figures`: charts, nodes, ranges, leases, watchers, users and alarms, for a console.
//!
//! The node asked collects the part of every member (`part`) and adds them up. Every node takes a
//! sample each second (`sampler`). Names of keys and users are only for a caller with the role `root`:
//! `raftwerk play` asks for a page that may have no user, and its own key does not count for them.

mod health;
mod node_stats;
mod sampler;

pub use node_stats::{NodeStats, part};
pub(crate) use sampler::{Sampler, is_client_request};

use crate::auth::checks::RequiredAccess;
use crate::auth::login::Credentials;
use crate::console::{collect, credentials};
use crate::http::ranges::leader_of;
use crate::limits::{JSON_BODY_BYTES, STATS_REQUESTS, STATS_TIMEOUT};
use crate::{HttpCall, HttpResult, large_json};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, header};
use futures_util::future::join;
use raftwerk_channels::history::Timestamp;
use raftwerk_channels::stats::{GroupSample, Sample, by_second, groups, seconds, total};
use raftwerk_disk::limits::SNAPSHOT_BYTES;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_node::settings::{Alarm, Settings};
use raftwerk_wire::client::health::PEER_UNREACHABLE;
use raftwerk_wire::metrics::{
    ClusterMetrics, HISTORY_SECONDS, MAX_LISTED, NodeMetrics, RangeMetrics,
};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The route on which nodes exchange their parts.
pub const PEER_STATS_PATH: &str = "/v1/cluster/figures";

/// The rate of a range is the mean of so many seconds.
const RATE_SECONDS: usize = 3;
/// A second is left out until all nodes have had this long to record it (milliseconds).
const SETTLE: u64 = 300;

/// Answers under way that hold the parts of all nodes.
static PERMITS: Semaphore = Semaphore::const_new(STATS_REQUESTS);

/// `GET /v1/figures?seconds=`.
pub async fn figures(State(sampler): State<Arc<Sampler>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let _permit = permit(&PERMITS)?;
    let (wanted, viewer) = (wanted_seconds(&call)?, sampler.viewer(&call).await);
    let asked = wanted.max(RATE_SECONDS as u64) + 2;
    // Before the parts are taken: the wait for a silent node must not move it.
    let end = Timestamp::now().date.saturating_sub(SETTLE) / 1_000;
    let status = sampler.groups.main.status().await?;
    let settings = sampler.node.settings();
    let members = status.members.iter().map(|member| member.id);
    let others = Vec::from_iter(members.filter(|id| *id != sampler.node.id));
    let (main, caller) = (&sampler.groups.main, viewer.clone().unwrap_or_default());
    let target = format!("{PEER_STATS_PATH}?seconds={asked}");
    let credentials = credentials(main, &caller, &call.headers);
    let collected = collect(
        main,
        &credentials,
        &others,
        &target,
        STATS_TIMEOUT,
        NodeStats::decode,
    );
    let (own, collected) = join(sampler.part(asked, viewer.is_some()), collected).await;
    let has_silent_node = collected.iter().any(Option::is_none);
    let mut parts = Vec::from_iter(collected.into_iter().map(Option::unwrap_or_default));
    for (part, id) in parts.iter_mut().zip(others) {
        part.node.id = id;
    }
    let mut own = own?;
    // Every node has `main`, whose leader may be gone.
    if viewer.is_some() {
        node_stats::add_leases(&sampler.groups.main, &mut own).await;
    }
    parts.push(own);
    parts.sort_by_key(|part| part.node.id);

    let mut figures = ClusterMetrics {
        taken: Timestamp::now().date,
        hidden: viewer.is_none(),
        cluster: Some(sampler.node.cluster.clone()),
        user: match &viewer {
            Some(Caller::User(name, _)) => Some(name.clone()),
            _ => None,
        },
        ..from_settings(&settings, viewer.is_some())
    };
    let voters = status.members.iter().filter(|it| it.kind == "voter");
    let voters = Vec::from_iter(voters.map(|member| member.id));
    health::assess_nodes(&mut figures, &parts, &voters, status.leader);
    let mut samples = Vec::new();
    for mut part in parts {
        // The console already shows the silent node, which would explain these.
        let problems = &mut part.node.problems;
        problems.retain(|problem| !(has_silent_node && problem.kind == PEER_UNREACHABLE));
        add_lists(&mut figures, &part);
        samples.extend(part.samples);
        let url = sampler.node.url(part.node.id).unwrap_or_default();
        figures.nodes.push(NodeMetrics { url, ..part.node });
    }
    samples.retain(|sample| sample.at < end);
    let mut samples = by_second(samples);
    figures.ranges = sampler.range_figures(&settings, &samples);
    let view = raftwerk_wire::ranges::RangesView::clone(&sampler.node.handle.view());
    figures.advise(&view, SNAPSHOT_BYTES);
    health::assess_ranges(&mut figures);
    let samples = samples.split_off(&end.saturating_sub(wanted));
    figures.seconds = seconds(&samples);
    large_json(figures).await
}

fn permit(permits: &Semaphore) -> Result<SemaphorePermit<'_>, ApiError> {
    let why = "too many concurrent statistics requests; try again shortly";
    let taken = permits.try_acquire();
    taken.map_err(|_| ApiError::new(ErrorKind::Overloaded, why))
}

fn wanted_seconds(call: &HttpCall) -> Result<u64, ApiError> {
    let wanted = call.parameters()?.number("seconds")?;
    Ok(wanted.map_or(HISTORY_SECONDS, |wanted| wanted.min(HISTORY_SECONDS)))
}

/// Alarms and users, which every node knows.
fn from_settings(settings: &Settings, is_root: bool) -> ClusterMetrics {
    let raised = |kind| settings.alarms.iter().any(|(_, alarm)| *alarm == kind);
    let alarms = [(Alarm::NoSpace, "NOSPACE"), (Alarm::Corrupt, "CORRUPT")];
    let alarms = alarms.into_iter().filter(|(kind, _)| raised(*kind));
    let users = settings.access.users.iter().filter(|_| is_root);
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
fn add_lists(figures: &mut ClusterMetrics, part: &NodeStats) {
    figures.lease_count = figures.lease_count.saturating_add(part.lease_count);
    let room = MAX_LISTED - figures.leases.len();
    figures
        .leases
        .extend(part.leases.iter().take(room).cloned());
    for (keys, count) in &part.watched {
        let has_room = figures.watched.len() < MAX_LISTED;
        match figures.watched.iter_mut().find(|(known, _)| known == keys) {
            Some((_, known)) => *known = known.saturating_add(*count),
            None if has_room => figures.watched.push((keys.clone(), *count)),
            None => {}
        }
    }
}

impl Sampler {
    /// The caller, if it may see the names of keys and users.
    async fn viewer(&self, call: &HttpCall) -> Option<Caller> {
        if !self.node.local_settings.may_require_auth() {
            return Some(Caller::Anonymous);
        }
        self.groups.main.refresh_settings(false).await.ok()?;
        let shown = call.headers.get(header::AUTHORIZATION);
        let shown = Credentials::new(shown.map(HeaderValue::as_bytes), None, None);
        self.users.identify(shown, RequiredAccess::Root).await.ok()
    }

    fn range_figures(
        &self,
        settings: &Settings,
        samples: &BTreeMap<u64, Vec<Sample>>,
    ) -> Vec<RangeMetrics> {
        let recent = samples.values().rev().take(RATE_SECONDS);
        let recent: Vec<GroupSample> = recent.flat_map(|second| groups(second)).collect();
        let measured = |group: u32| {
            let own = || recent.iter().filter(|one| one.group == group);
            let mean = |of: fn(&GroupSample) -> u64| {
                total(own().map(of)).div_ceil(own().count().max(1) as u64)
            };
            let newest = own().next().copied().unwrap_or_default();
            RangeMetrics {
                keys: newest.keys,
                bytes: newest.bytes,
                writes: mean(|one| one.writes),
                reads: mean(|one| one.reads),
                ..RangeMetrics::default()
            }
        };
        let main = RangeMetrics {
            name: MAIN.to_string(),
            leader: self.groups.main.leader.borrow().leader.unwrap_or(0),
            ..measured(0)
        };
        let ranges = settings.ranges.ranges.iter().map(|range| RangeMetrics {
            name: range.name.clone(),
            interval: (range.from.clone(), range.to.clone()),
            leader: leader_of(&self.node, range),
            ..measured(range.group)
        });
        [main].into_iter().chain(ranges).collect()
    }
}
