//! Chooses the endpoint that gets the request: the leader if it answers, else a node that follows
//! one.
//!
//! All endpoints are probed at the same time, again and again until the choice is made. A probe
//! changes nothing, so it can be repeated.

use super::{Endpoints, PAUSE};
use raftwerk_net::client::Response;
use raftwerk_wire::client::Status;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// A node that knows no leader gets the request only if no better one answers within this time.
const GRACE: Duration = Duration::from_millis(100);
/// A follower gets the request after this time even if another endpoint is silent. The silent one
/// may be the leader: the outcome of a write that is forwarded to it would be unknown. A little
/// more than an election later, there is another leader.
const ELECTION: Duration = Duration::from_millis(1_200);
/// A node that has not answered by then is probed again, on another connection.
const ANSWER: Duration = Duration::from_secs(2);

/// How good an endpoint is for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It refused the request a moment ago.
    Refused,
    /// It answers.
    Answers,
    /// It knows a leader.
    Follows,
    Leads,
}

/// What the probes of one endpoint have shown.
#[derive(Clone, Debug)]
enum Health {
    Silent,
    /// It cannot serve the request, and why.
    Unusable(String),
    Usable(Rank),
}

/// The endpoint to ask. `refused` is the one that refused the request a moment ago.
///
/// # Errors
/// No endpoint answered in time, with the reason of each.
pub async fn choose<'a>(
    to: &'a Endpoints,
    refused: Option<&str>,
    until: Instant,
) -> Result<&'a str, String> {
    let start = Instant::now();
    let mut health = vec![Health::Silent; to.urls.len()];
    let mut asking = JoinSet::new();
    for at in 0..to.urls.len() {
        asking.spawn(probe(to.clone(), at, Duration::ZERO));
    }
    let mut wait = until;
    // These tasks are never cancelled, so a join fails only if one panics, which ends the wait.
    while let Ok(Some(Ok((at, answer)))) = timeout_at(wait, asking.join_next()).await {
        health[at] = match answer {
            Health::Usable(_) if refused == Some(to.urls[at].as_str()) => {
                Health::Usable(Rank::Refused)
            }
            answer => answer,
        };
        let silent = health.iter().any(|one| matches!(one, Health::Silent));
        wait = match best(&health) {
            Some((_, Rank::Leads)) => break,
            Some((_, Rank::Follows)) if !silent => break,
            Some((_, Rank::Follows)) => until.min(start + ELECTION),
            Some(_) => wait.min(Instant::now() + GRACE),
            None => until,
        };
        asking.spawn(probe(to.clone(), at, PAUSE));
    }
    match best(&health) {
        Some((at, _)) => Ok(&to.urls[at]),
        None => Err(reasons(to, &health)),
    }
}

fn best(health: &[Health]) -> Option<(usize, Rank)> {
    let usable = health.iter().enumerate().filter_map(|(at, one)| match one {
        Health::Usable(rank) => Some((at, *rank)),
        Health::Silent | Health::Unusable(_) => None,
    });
    // Of equals the first: `max_by_key` returns the last.
    usable.rev().max_by_key(|(_, rank)| *rank)
}

fn reasons(to: &Endpoints, health: &[Health]) -> String {
    let lines = to.urls.iter().zip(health).map(|(url, one)| match one {
        Health::Unusable(why) => format!("{url}: {why}"),
        Health::Silent | Health::Usable(_) => format!("{url}: no response"),
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Probes one endpoint, after a pause.
async fn probe(to: Endpoints, at: usize, pause: Duration) -> (usize, Health) {
    sleep(pause).await;
    let url = format!("{}/v1/cluster", to.urls[at]);
    let health = match to.ask_one(&url, ANSWER).await {
        Ok(answer) => judge(&answer),
        Err(why) => Health::Unusable(why.to_string()),
    };
    (at, health)
}

fn judge(answer: &Response) -> Health {
    if super::nothing_done(answer.status) {
        return Health::Unusable(super::refusal(answer).detail);
    }
    // A server that is not a node may still forward requests to one.
    let Ok(status) = serde_json::from_slice::<Status>(&answer.body) else {
        return Health::Usable(Rank::Answers);
    };
    Health::Usable(match status.leader {
        _ if status.removed => Rank::Answers,
        Some(leader) if leader == status.node => Rank::Leads,
        Some(_) => Rank::Follows,
        None => Rank::Answers,
    })
}
