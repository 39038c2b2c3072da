//! Finds members that this node cannot reach, by asking other nodes for their addresses.
//!
//! Two nodes that joined at the same moment do not know of each other, and after all nodes have
//! moved every node knows only old addresses. So while a member is not connected, this node sends
//! `GET /v1/cluster` to those that are, and to the nodes of `--join`. The answer names the members
//! with their URLs. One of the two nodes is enough: the other learns from its greeting. Each round
//! is bounded, and the pause between rounds grows while they find nothing. The same answers say
//! which ids were ever used, so a node also asks every member after its start, and after a snapshot
//! has replaced entries.

use super::Peers;
use crate::seeds::{self, Seed};
use futures_util::future::join_all;
use raftwerk_wire::client::Status;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause before the first round of questions, and between two checks of the connections.
const SEEK_PAUSE: Duration = Duration::from_millis(250);

/// Longest pause between two rounds of questions.
const SEEK_LONGEST: Duration = Duration::from_secs(10);

/// How many URLs are asked in one round.
const SEEK_ASKED: usize = 8;

/// Runs until the task is aborted. `join`: nodes that may know more than the peers do.
pub(super) async fn seek(peers: Arc<Peers>, join: Vec<String>) {
    let (mut lost, mut asked) = (BTreeSet::new(), 0);
    let (mut pause, mut due) = (SEEK_PAUSE, Instant::now());
    loop {
        let before = std::mem::replace(&mut lost, lost_members(&peers));
        if !lost.is_subset(&before) {
            // Most members are connected within a moment, without any question.
            (pause, due) = (SEEK_PAUSE, Instant::now() + SEEK_PAUSE);
        }
        let asks = !lost.is_empty() || peers.roster.misses_ids();
        if asks && Instant::now() >= due {
            let connected = peers.links.connected().map(|link| link.url().to_string());
            let places = connected.chain(join.iter().cloned());
            let places: Vec<String> = places.filter(|url| *url != peers.hello.url).collect();
            let round = places.iter().cycle().skip(asked % places.len().max(1));
            let round = round.take(places.len().min(SEEK_ASKED));
            asked += SEEK_ASKED;
            join_all(round.map(|url| ask(&peers, url, &lost))).await;
            due = Instant::now() + pause;
            pause = (pause * 2).min(SEEK_LONGEST);
        }
        sleep(SEEK_PAUSE).await;
    }
}

/// Asks all nodes behind a URL at once, and notes the addresses of the lost members.
async fn ask(peers: &Arc<Peers>, url: &str, lost: &BTreeSet<u64>) {
    let tls = peers.hello.url.starts_with("https://");
    let (seeds, _) = seeds::resolve(&[url.to_string()], tls).await;
    let questions = seeds.iter().map(|seed| async move {
        if let Ok(status) = seed.status(&peers.client).await {
            learn_from(peers, &url_of(seed, &status), status, lost);
        }
    });
    join_all(questions).await;
}

/// The URL at which a node has answered. A name that it does not advertise may lead to other nodes, too.
fn url_of(seed: &Seed, status: &Status) -> String {
    let url = seed.url.to_string();
    let mut members = status.members.iter();
    if members.any(|member| member.id == status.node && member.url == url) {
        url
    } else {
        seed.direct_url().to_string()
    }
}

/// Members to which this node has no connection. Before it knows the members, these are the nodes
/// that it was given.
fn lost_members(peers: &Peers) -> BTreeSet<u64> {
    let (me, members) = (peers.hello.node.0, peers.roster.members());
    if members.as_ref().is_some_and(|all| !all.contains(&me)) {
        return BTreeSet::new();
    }
    let mut lost = members.unwrap_or_else(|| peers.links.ids().collect());
    lost.remove(&me);
    for link in peers.links.connected() {
        lost.remove(&link.id);
    }
    lost
}

/// Learns addresses and used ids from the status of the node at a URL.
fn learn_from(peers: &Arc<Peers>, url: &str, status: Status, lost: &BTreeSet<u64>) {
    if status.cluster != peers.hello.cluster.to_string() {
        return;
    }
    peers.roster.note_reported(status.node, status.used_ids);
    let members = status.members.into_iter();
    let members = members.map(|member| (member.id, member.url));
    // The address at which it answered works, whatever it says itpeers.
    for (id, url) in members.chain([(status.node, url.to_string())]) {
        let Some(url) = PeerUrl::parse(&url).ok().filter(|_| lost.contains(&id)) else {
            continue;
        };
        match peers.links.find(id) {
            Some(link) => link.may_be(&url),
            None => drop(peers.learn(id, &url)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::rig;
    use raftwerk_core::{LogId, Members, Membership, NodeId};

    #[tokio::test]
    async fn every_member_is_asked_which_ids_were_used() {
        let rig = rig();
        let peers = &rig.peers;
        peers.roster.note_members(Membership {
            id: LogId::new(1, 1),
            members: Members::of_voters([1, 2, 3].map(NodeId)),
        });
        let says = |node: u64, used_ids: &[[u64; 2]]| {
            let status = Status {
                cluster: peers.hello.cluster.to_string(),
                node,
                used_ids: used_ids.to_vec(),
                ..Status::default()
            };
            learn_from(peers, "http://127.0.0.1:1", status, &BTreeSet::new());
            peers.roster.misses_ids()
        };
        assert!(says(2, &[[1, 3]]));
        assert!(says(3, &[]), "it knows nothing");
        assert!(!says(3, &[[1, 3], [5, 5]]));
        assert_eq!(peers.roster.used().0, [[1, 3], [5, 5]]);
        peers.roster.note_missed();
        assert!(peers.roster.misses_ids());
    }
}
