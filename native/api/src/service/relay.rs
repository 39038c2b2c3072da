//! Reaches the leader of a range through another replica while the direct link is down.
//!
//! ```text
//!   client --> node 3 --x-- node 2 (leader)
//!                 \          /
//!                    node 1
//! ```
//!
//! Node 3 cannot tell a broken link from a range without a leader, so it asks the other replicas.
//! Once node 1 has confirmed a leader, node 3 bypasses its own replica, proxies streams to node 1,
//! and has node 1 pass all other requests on. A request is relayed at most once, and only node 3
//! retries it.

use super::group::{GroupHandle, RequestContext, Served};
use super::messages::ForwardedOperation;
use crate::forwarding::errors::RequestKind;
use crate::forwarding::{ForwardedRequest, ForwardedResponse, Forwarder};
use crate::limits::FORWARD_TIMEOUT;
use crate::problems;
use crate::service::local_node::LocalNode;
use futures_util::future::join_all;
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_net::budget::OUTBOUND;
use raftwerk_net::problem::ApiError;
use raftwerk_peers::groups::Relay;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::KeyRange;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tracing::info;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a replica may take to confirm its leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends requests over its own connections. Each incoming connection has one, which keeps the
/// sender's traffic classes apart on the second hop.
pub struct Relayer(Mutex<Forwarder>);

impl Relayer {
    pub fn new(node: &LocalNode) -> Relayer {
        Relayer(Mutex::new(Forwarder::new(&node.peers, &node.handle.inbox)))
    }

    /// Passes another node's request on unchanged, so that the leader makes all checks.
    pub async fn pass_on(
        &self,
        node: NodeId,
        request: ForwardedRequest,
    ) -> Result<ForwardedResponse, ApiError> {
        let mut response = self.send(node, request, FORWARD_TIMEOUT).await?;
        let reservation = OUTBOUND.wait(response.result.len()).await;
        response.result = reservation.attach_to(response.result);
        Ok(response)
    }

    /// Sends a read to the replica on `host`. Only a leader is reached through a relay.
    pub async fn send_to_replica(
        &self,
        node: &LocalNode,
        host: NodeId,
        mut request: ForwardedRequest,
        limit: Duration,
    ) -> Result<ForwardedResponse, ApiError> {
        let relay = node.peers.groups.relay(GroupId(request.group));
        let relay = relay.filter(|relay| relay.leader == host);
        request.relay_to = relay.map(|relay| relay.leader.0);
        self.send(relay.map_or(host, |relay| relay.via), request, limit)
            .await
    }

    async fn send(
        &self,
        node: NodeId,
        request: ForwardedRequest,
        limit: Duration,
    ) -> Result<ForwardedResponse, ApiError> {
        let kind = match request.command.is_empty() && request.payload.is_empty() {
            true => RequestKind::Read,
            false => RequestKind::Write,
        };
        // This class receives large responses only as fast as memory becomes available.
        let class = TrafficClass::LargeReads;
        let response = self.0.lock().await.send_message(node, class, kind, request);
        let Ok(response) = timeout(limit, response).await else {
            self.0.lock().await.reconnect(node);
            return Err(kind.outcome_unknown("the leader did not respond in time"));
        };
        Ok(*response?)
    }
}

/// Serves [`ForwardedOperation::FindLeader`]. The read proves that the leader has a quorum, and that
/// this replica reaches it and has caught up.
pub async fn confirmed_leader(
    group: &GroupHandle,
    origin: RequestContext<'_>,
) -> Result<Served<NodeId>, ApiError> {
    let leader = || group.leader.borrow().leader.ok_or_else(problems::no_leader);
    // Do not wait for an election, which would delay the sender's other ranges.
    leader()?;
    let read = group.read(origin, Some(ReadPath::Follower), &ReadQuery::Barrier);
    Ok(read.await?.with(leader()?))
}

/// Keeps the relay of each range up to date. Never returns.
pub async fn run(main: &GroupHandle) {
    let node = &*main.node;
    let relayer = Relayer::new(node);
    let mut previous = BTreeMap::new();
    let mut applied = node.local_settings.subscribe();
    loop {
        if previous.is_empty() {
            // Do not wake a node that has no ranges.
            let _ = applied
                .wait_for(|settings| settings.ranges.groups().next().is_some())
                .await;
        }
        sleep(CHECK_INTERVAL).await;
        let settings = node.settings();
        let searches = Vec::from_iter(
            settings
                .ranges
                .groups()
                .map(|range| find(main, &relayer, range)),
        );
        let found = BTreeMap::from_iter(join_all(searches).await.into_iter().flatten());
        // A relay must be found twice in a row. After an election, another replica may simply
        // have learned of the leader first.
        for group in previous.keys() {
            let relay = found.get(group).copied();
            if node.peers.groups.get(*group).relay.send_replace(relay) != relay
                && let Some(KeyRange { name, .. }) = settings.ranges.group(*group)
            {
                match relay {
                    Some(Relay { via, .. }) => info!("reaching range {name} through node {via}"),
                    None => info!("no longer reaching range {name} through another node"),
                }
            }
        }
        previous = found;
    }
}

/// Finds a relay if the range needs one, and returns it with the range's group number.
async fn find(main: &GroupHandle, relayer: &Relayer, range: &KeyRange) -> Option<(GroupId, Relay)> {
    let node = &*main.node;
    let group = range.group;
    if !needs_relay(node, group) {
        return None;
    }
    let mut replicas = Vec::from_iter(
        range
            .replicas
            .iter()
            .filter(|replica| replica.node != node.id && has_link(node, replica.node)),
    );
    // A diverged replica can pass requests on, but serves no streams.
    let current = node.peers.groups.relay(group).map(|relay| relay.via);
    replicas.sort_by_key(|replica| {
        (
            node.local_settings.is_diverged(group, replica.id),
            Some(replica.node) != current,
        )
    });
    let envelope = main.envelope(RequestContext::NODE, ForwardedOperation::FindLeader);
    for replica in replicas {
        let via = replica.node;
        if let Ok(response) = relayer
            .send(via, envelope.message_for(group), CONFIRM_TIMEOUT)
            .await
            && let Ok(leader) = serde_json::from_slice::<NodeId>(&response.result)
            && leader != via
            && leader != node.id
        {
            return needs_relay(node, group).then_some((group, Relay { via, leader }));
        }
    }
    None
}

fn needs_relay(node: &LocalNode, group: GroupId) -> bool {
    let leader = node.peers.groups.get(group).leader.borrow().leader;
    let has_contact = leader.is_some_and(|leader| leader == node.id || has_link(node, leader))
        && node.handle.view().report(group).is_some();
    // A node that has lost contact with `main` pauses its ranges, because its map may be outdated.
    !has_contact && clock::now() < node.local_settings.confirmed_until()
}

fn has_link(node: &LocalNode, peer: NodeId) -> bool {
    node.is_connected_to(peer) && !node.peers.links.cuts().contains(&peer)
}
