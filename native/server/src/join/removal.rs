//! Detects that a running node without `--id` was removed, so that it can rejoin.
//!
//! The leader does not notify a learner that was offline, so the node polls. It discards its data
//! only once the removal is known to be committed.

use super::address::stored_urls;
use crate::options::NodeOptions;
use axum::http::Method;
use futures_util::future::join_all;
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::{has_removed, is_committed};
use raftwerk_peers::seeds::{self, Seed};
use raftwerk_wire::client::Status;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until the cluster's leader confirms that this node's removal is committed. The node then
/// gives up its data, so a stale or uncommitted membership is not enough.
///
/// Returns the URLs of the remaining members.
pub async fn wait(options: &NodeOptions, client: &Client) -> Vec<String> {
    let mut peer_urls = stored_urls(&options.data);
    let mut saved_urls = Vec::new();
    let own_url = options.advertise.as_slice();
    loop {
        sleep(POLL_INTERVAL).await;
        // Start with this node's own status. If it follows a leader and knows of no removal, it is
        // still a member, and there is no need to ask other nodes.
        let mut known = statuses(options, client, own_url).await;
        if let Some((_, local)) = known
            .iter()
            .find(|(_, local)| local.leader.is_some() && !local.removed)
        {
            // A removed node forgets its peers, so remember them now.
            peer_urls = member_urls(local);
            continue;
        }
        // With `--bootstrap`, no flag names another node.
        let seeds = if options.bootstrap {
            // The node may be stopped before a leader has confirmed its removal.
            if peer_urls != saved_urls && save_peers(options, peer_urls.clone()).await {
                saved_urls.clone_from(&peer_urls);
            }
            peer_urls.clone()
        } else {
            options.seeds()
        };
        known.extend(statuses(options, client, &seeds).await);
        // The leader may not be among the `--join` nodes, so look up its URL in their statuses.
        let leaders = known.iter().filter_map(|(_, status)| {
            let leader = status
                .members
                .iter()
                .find(|member| Some(member.id) == status.leader)?;
            Some(leader.url.clone())
        });
        let leaders = Vec::from_iter(leaders.collect::<BTreeSet<_>>());
        for (seed, status) in statuses(options, client, &leaders).await {
            if has_removed(&status, options.id)
                && is_removal_committed(&seed, client, &status).await
            {
                return member_urls(&status);
            }
        }
    }
}

/// Records where this node can rejoin. Returns whether that succeeded.
async fn save_peers(options: &NodeOptions, urls: Vec<String>) -> bool {
    let data = options.data.clone();
    let saved = spawn_blocking(move || super::record::set_former_peers(&data, urls));
    matches!(saved.await, Ok(Ok(())))
}

fn member_urls(status: &Status) -> Vec<String> {
    let urls = status.members.iter().map(|member| member.url.clone());
    urls.filter(|url| !url.is_empty()).collect()
}

/// The statuses of this cluster's nodes that respond at `urls`.
async fn statuses(options: &NodeOptions, client: &Client, urls: &[String]) -> Vec<(Seed, Status)> {
    let (seeds, _) = seeds::resolve(urls, options.listen_tls).await;
    let responses = join_all(seeds.iter().map(|seed| seed.status(client))).await;
    let responses = seeds
        .into_iter()
        .zip(responses)
        .filter_map(|(seed, status)| Some((seed, status.ok()?)));
    responses
        .filter(|(_, status)| status.cluster == options.cluster.to_string())
        .collect()
}

/// Whether `leader` still has a quorum, and has committed the removal. Its status `before` shows
/// the removal but not the index of that entry, so the whole log as of `before` must be committed.
async fn is_removal_committed(leader: &Seed, client: &Client, before: &Status) -> bool {
    let ready = leader.request(client, Method::GET, "/readyz", &[]).await;
    if !ready.is_ok_and(|response| response.status.is_success()) {
        return false;
    }
    // Under load, the commit index always trails the last index. So give the leader time to commit,
    // and compare its new commit index with the earlier last index.
    sleep(POLL_INTERVAL / 4).await;
    let now = leader.status(client).await;
    now.is_ok_and(|now| is_committed(before, &now))
}
