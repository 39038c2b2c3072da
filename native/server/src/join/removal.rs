//! Finds out that a running node without `--id` was removed, so that it can join anew.
//!
//! The leader does not notify a learner that was away, so the node asks. It gives up its data only on
//! proof that the removal is committed.

use crate::options::NodeOptions;
use axum::http::Method;
use futures_util::future::join_all;
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::{has_removed, is_committed};
use raftwerk_peers::seeds::{self, Seed};
use raftwerk_wire::client::Status;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// Pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns when this node was removed.
pub async fn wait(options: &NodeOptions, client: &Client) {
    let own_url = options.advertise.as_slice();
    loop {
        sleep(PAUSE).await;
        let mut known = statuses(options, client, own_url).await;
        if known
            .iter()
            .any(|(_, own)| own.leader.is_some() && !own.removed)
        {
            continue;
        }
        known.extend(statuses(options, client, &options.seeds()).await);
        // The leader may not be among the nodes of `--join`.
        let leaders = known.iter().filter_map(|(_, status)| {
            let leader = status
                .members
                .iter()
                .find(|member| Some(member.id) == status.leader)?;
            Some(leader.url.clone())
        });
        let leaders = Vec::from_iter(leaders.collect::<BTreeSet<_>>());
        for (seed, status) in statuses(options, client, &leaders).await {
            if has_removed(&status, options.id) && confirms(&seed, client, &status).await {
                return;
            }
        }
    }
}

/// The nodes of this cluster that answer at these URLs.
async fn statuses(options: &NodeOptions, client: &Client, urls: &[String]) -> Vec<(Seed, Status)> {
    let (seeds, _) = seeds::resolve(urls, options.listen_tls).await;
    let answers = join_all(seeds.iter().map(|seed| seed.status(client))).await;
    let answers = seeds
        .into_iter()
        .zip(answers)
        .filter_map(|(seed, status)| Some((seed, status.ok()?)));
    answers
        .filter(|(_, status)| status.cluster == options.cluster.to_string())
        .collect()
}

/// Whether a majority still follows that leader, and the log that it had is committed.
async fn confirms(leader: &Seed, client: &Client, before: &Status) -> bool {
    let ready = leader.ask(client, Method::GET, "/readyz", &[]).await;
    if !ready.is_ok_and(|answer| answer.status.is_success()) {
        return false;
    }
    // Under load, the end of the log is always a little ahead of the commit.
    sleep(PAUSE / 4).await;
    let now = leader.status(client).await;
    now.is_ok_and(|now| is_committed(before, &now))
}
