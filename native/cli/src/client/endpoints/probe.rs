//! Chooses the endpoint for a request: the leader if it responds, otherwise a follower.
//!
//! All endpoints are probed concurrently and repeatedly until one is chosen. Probes are read-only.

use super::{Endpoints, RETRY_DELAY};
use anyhow::{Result, anyhow};
use raftwerk_net::client::{ClientError, Response};
use raftwerk_peers::seeds::prefer_no_wait;
use raftwerk_wire::client::Status;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// How long to wait for a better endpoint before using a node that knows no leader.
const LEADERLESS_WAIT: Duration = Duration::from_millis(100);
/// How long to wait for an unresponsive endpoint before using a follower. The unresponsive node may
/// be the leader. If the follower forwarded a write to that node, the outcome would be unknown. This
/// wait is slightly longer than an election, so the follower knows a new leader by then.
const ELECTION_WAIT: Duration = Duration::from_millis(1_200);
/// A node that does not respond within this time counts as down.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// An endpoint's suitability for a request, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The endpoint failed the previous attempt, so it is used again only as a last resort.
    Rejected,
    /// The endpoint responds but knows no leader.
    Reachable,
    /// The endpoint knows a leader.
    Follower,
    Leader,
}

/// The latest probe result for one endpoint.
#[derive(Clone, Debug)]
enum Health {
    Pending,
    /// It cannot serve the request, for this reason.
    Unusable(String),
    Usable(Rank),
}

/// Returns the best endpoint. `rejected_by` is the endpoint that rejected the previous attempt.
///
/// # Errors
/// No endpoint responded in time. The message lists the reason for each.
pub async fn choose<'a>(
    endpoints: &'a Endpoints,
    rejected_by: Option<&str>,
    deadline: Instant,
) -> Result<&'a str> {
    let start = Instant::now();
    let mut health = vec![Health::Pending; endpoints.urls.len()];
    let mut probes = JoinSet::new();
    for index in 0..endpoints.urls.len() {
        probes.spawn(probe(endpoints.clone(), index, Duration::ZERO));
    }
    let mut wait_until = deadline;
    // These tasks are never cancelled, so a join fails only if one panics, which ends the wait.
    while let Ok(Some(Ok((index, result)))) = timeout_at(wait_until, probes.join_next()).await {
        health[index] = match result {
            Health::Usable(_) if rejected_by == Some(endpoints.urls[index].as_str()) => {
                Health::Usable(Rank::Rejected)
            }
            result => result,
        };
        let any_pending = health.iter().any(|state| matches!(state, Health::Pending));
        // A leader is chosen at once. With only a follower, wait for the endpoints that have not
        // responded, since the leader may be among them. If the best endpoint knows no leader or has
        // rejected the previous attempt, wait briefly. With no usable endpoint, wait until the deadline.
        wait_until = match best(&health) {
            Some((_, Rank::Leader)) => break,
            Some((_, Rank::Follower)) if !any_pending => break,
            Some((_, Rank::Follower)) => deadline.min(start + ELECTION_WAIT),
            Some(_) => wait_until.min(Instant::now() + LEADERLESS_WAIT),
            None => deadline,
        };
        // Probe this endpoint again, because its state may improve during the wait.
        probes.spawn(probe(endpoints.clone(), index, RETRY_DELAY));
    }
    match best(&health) {
        Some((index, _)) => Ok(&endpoints.urls[index]),
        None => Err(anyhow!(reasons(endpoints, &health))),
    }
}

fn best(health: &[Health]) -> Option<(usize, Rank)> {
    let usable = health
        .iter()
        .enumerate()
        .filter_map(|(index, state)| match state {
            Health::Usable(rank) => Some((index, *rank)),
            Health::Pending | Health::Unusable(_) => None,
        });
    // Reverse so that the first endpoint wins a tie: `max_by_key` returns the last maximum.
    usable.rev().max_by_key(|(_, rank)| *rank)
}

fn reasons(endpoints: &Endpoints, health: &[Health]) -> String {
    let lines = endpoints
        .urls
        .iter()
        .zip(health)
        .map(|(url, state)| match state {
            Health::Unusable(reason) => format!("{url}: {reason}"),
            Health::Pending | Health::Usable(_) => format!("{url}: no response"),
        });
    lines.collect::<Vec<_>>().join("\n")
}

impl Endpoints {
    /// Fetches the status of the node at `url`, to learn whether it runs. The node does not test its
    /// disk first, because that can take longer than [`PROBE_TIMEOUT`].
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn probe_status(&self, url: &str) -> Result<Response, ClientError> {
        let mut endpoints = self.clone();
        prefer_no_wait(&mut endpoints.request_headers);
        let url = format!("{url}/v1/cluster");
        endpoints.get_once(&url, PROBE_TIMEOUT).await
    }
}

/// Probes one endpoint, after a pause.
async fn probe(endpoints: Endpoints, index: usize, pause: Duration) -> (usize, Health) {
    sleep(pause).await;
    let health = match endpoints.probe_status(&endpoints.urls[index]).await {
        Ok(response) => classify(&response),
        Err(err) => Health::Unusable(err.to_string()),
    };
    (index, health)
}

fn classify(response: &Response) -> Health {
    if super::had_no_effect(response.status) {
        return Health::Unusable(super::failure_from_response(response).detail);
    }
    // A server that is not a node may still forward requests to one.
    let Ok(status) = serde_json::from_slice::<Status>(&response.body) else {
        return Health::Usable(Rank::Reachable);
    };
    Health::Usable(match status.leader {
        _ if status.removed => Rank::Reachable,
        Some(leader) if leader == status.node => Rank::Leader,
        Some(_) => Rank::Follower,
        None => Rank::Reachable,
    })
}
