//! Discovers the addresses of unreachable members by asking other nodes.
//!
//! Two nodes that joined concurrently do not know each other's addresses, and after all nodes have
//! moved, each knows only old ones. So while a member is disconnected, this node sends `GET
//! /v1/cluster` to every address that it knows. It is enough for one side to find
//! the other, which then learns the address from the handshake. Rounds are bounded, and back off
//! while they find nothing.
//!
//! The responses also list the node IDs that were ever used. So a node also queries every member
//! after it starts, and after a snapshot replaces its log entries.

use super::Peers;
use crate::seeds::{self, Seed};
use futures_util::future::join_all;
use raftwerk_channels::clock::shared_ticks;
use raftwerk_node::admission::candidate_addresses;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The delay before the first round of queries, and the interval for checking connections.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum delay between rounds.
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// The maximum number of URLs to query per round.
const URLS_PER_ROUND: usize = 16;

/// Runs discovery until the task is aborted.
pub(super) async fn run(peers: Arc<Peers>) {
    let mut unreachable = BTreeSet::new();
    let mut rotation_offset = 0;
    let mut backoff = POLL_INTERVAL;
    let mut next_round = None;
    let mut ticks = shared_ticks(POLL_INTERVAL);
    loop {
        let now = ticks.tick().await;
        peers.maintain_keys();
        let before = std::mem::replace(&mut unreachable, unreachable_members(&peers));
        add_new_members(&peers, &unreachable);
        if !unreachable.is_subset(&before) {
            // A member has just disconnected. It usually reconnects quickly, so wait before
            // querying.
            backoff = POLL_INTERVAL;
            next_round = Some(now + POLL_INTERVAL);
        }
        // The responses also list the node IDs that were ever used, which must not be reused.
        let should_query = !unreachable.is_empty() || peers.roster.awaits_id_reports();
        if should_query && next_round.is_none_or(|next| now >= next) {
            let urls = peers.known_addresses();
            // Rotate through the URLs, so that successive rounds cover all of them.
            let first = rotation_offset % urls.len().max(1);
            let count = urls.len().min(URLS_PER_ROUND);
            let round = urls.iter().cycle().skip(first).take(count);
            rotation_offset += URLS_PER_ROUND;
            join_all(round.map(|url| query(&peers, url, &unreachable))).await;
            next_round = Some(Instant::now() + backoff);
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }
}

/// Dials new members at the URL with which they were added. They cannot announce an address before
/// they have a key, and an impostor's status must not decide where that key goes.
fn add_new_members(peers: &Arc<Peers>, unreachable: &BTreeSet<NodeId>) {
    if unreachable.is_empty() || peers.requires_tls() || peers.stance().accepts_unproven() {
        return;
    }
    let settings = peers.settings.get();
    for id in unreachable {
        let url = settings.member_urls.get(id);
        if let Some(url) = url.and_then(|url| PeerUrl::parse(url).ok()) {
            // At the peer limit, a later round tries again.
            let _ = peers.add_peer(*id, &url);
        }
    }
}

/// Queries all nodes that a URL resolves to, and records the addresses of unreachable members.
async fn query(peers: &Arc<Peers>, url: &str, unreachable: &BTreeSet<NodeId>) {
    let (seeds, _) = seeds::resolve(&[url.to_string()], peers.requires_tls()).await;
    let queries = seeds.iter().map(|seed| async move {
        if let Ok(status) = seed.status(&peers.client).await {
            learn_used_ids(peers, &seed.url, &status);
            learn_addresses(peers, &url_of(seed, &status), &status, unreachable);
        }
    });
    join_all(queries).await;
}

/// The URL to record for the node that responded at `seed`. That is the seed's URL if the node
/// advertises the same one. Any other host name may resolve to several nodes, so the IP address is
/// used instead.
fn url_of(seed: &Seed, status: &Status) -> String {
    let url = seed.url.to_string();
    let mut members = status.members.iter();
    if members.any(|member| member.id == status.node && member.url == url) {
        url
    } else {
        seed.direct_url().to_string()
    }
}

/// The members that are not connected. Until the membership is known, the configured peers count as
/// members.
fn unreachable_members(peers: &Peers) -> BTreeSet<NodeId> {
    let me = peers.hello.node;
    let members = peers.roster.members();
    // A node that is not a member has no need to find the members.
    if members.as_ref().is_some_and(|all| !all.contains(&me)) {
        return BTreeSet::new();
    }
    let mut unreachable = members.unwrap_or_else(|| peers.links.ids().collect());
    unreachable.remove(&me);
    for link in peers.links.connected() {
        unreachable.remove(&link.id);
    }
    unreachable
}

/// Learns the used IDs from the status of the node at `url`.
fn learn_used_ids(peers: &Peers, url: &PeerUrl, status: &Status) {
    let link = peers.links.find(status.node);
    let is_connected_there = link.is_some_and(|link| link.is_up() && link.url() == *url);
    let is_believed = url.tls || peers.stance().accepts_reported_ids(is_connected_there);
    if is_believed && status.cluster == peers.hello.cluster.to_string() {
        let used_ids = status.used_ids.clone();
        peers.roster.merge_reported_ids(status.node, used_ids);
    }
}

/// Learns addresses from the status of the node at a URL.
fn learn_addresses(peers: &Arc<Peers>, url: &str, status: &Status, unreachable: &BTreeSet<NodeId>) {
    if status.cluster != peers.hello.cluster.to_string() {
        return;
    }
    for (id, mut url) in candidate_addresses(url, status, unreachable) {
        // A member that is still migrating to TLS advertises `http://`, which will stop working.
        url.tls |= peers.requires_tls();
        match peers.links.find(id) {
            Some(link) => link.add_candidate(&url),
            // Ignore the error if the peer limit is reached. A later round tries again.
            None if peers.requires_tls() || peers.stance().accepts_reported_address() => {
                drop(peers.add_peer(id, &url));
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::{LogId, Members, Membership};
    use raftwerk_wire::ids::ReplicaId;

    #[tokio::test]
    async fn every_member_is_asked_for_used_ids() {
        let harness = harness();
        let peers = &harness.peers;
        peers.roster.set_membership(Membership {
            id: LogId::new(1, 1),
            members: Members::of_voters([1, 2, 3].map(ReplicaId)),
        });
        // Delivers a node's report, and returns whether any member has yet to report.
        let is_waiting_after_report = |node: u64, used_ids: &[[u64; 2]]| {
            let status = Status {
                cluster: peers.hello.cluster.to_string(),
                node: NodeId(node),
                used_ids: used_ids.to_vec(),
                ..Status::default()
            };
            let url = PeerUrl::parse("https://127.0.0.1:1").unwrap();
            learn_used_ids(peers, &url, &status);
            peers.roster.awaits_id_reports()
        };
        // This is node 1. Nodes 2 and 3 report the IDs that were ever used, as inclusive intervals.
        assert!(is_waiting_after_report(2, &[[1, 3]]));
        assert!(
            is_waiting_after_report(3, &[]),
            "an empty report does not count"
        );
        assert!(!is_waiting_after_report(3, &[[1, 3], [5, 5]]));
        assert_eq!(peers.roster.used_ids().0, [[1, 3], [5, 5]]);
        peers.roster.reset_id_reports();
        assert!(peers.roster.awaits_id_reports());
    }
}
