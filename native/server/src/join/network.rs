//! Sends a lifecycle's requests to other nodes.

use super::temporary_server::HEADER;
use crate::logging;
use crate::options::NodeOptions;
use axum::http::Method;
use futures_util::future::join_all;
use raftwerk_api::random_secret;
use raftwerk_channels::clock;
use raftwerk_core::{Span, Time};
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::DiscoveryRound;
use raftwerk_node::admission::lifecycle::driver::{AddError, Network, Survey};
use raftwerk_node::admission::node_key::{Exchange, Opening};
use raftwerk_peers::proofs;
use raftwerk_peers::seeds::{self, Seed, read_status};
use raftwerk_wire::client::{MemberChange, Problem, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::time::Duration;
use tracing::{info, warn};

pub struct Sockets {
    client: Client,
    uses_tls: bool,
    listens_on_ipv4: bool,
    span: tracing::Span,
}

impl Sockets {
    pub(super) fn new(options: &NodeOptions, client: Client) -> Sockets {
        Sockets {
            client,
            uses_tls: options.listen_tls,
            listens_on_ipv4: options.listen.is_ipv4(),
            span: logging::node(options.id),
        }
    }
}

impl Network for Sockets {
    type Address = Seed;

    fn now(&self) -> Time {
        clock::now()
    }

    async fn sleep(&self, span: Span) {
        tokio::time::sleep(Duration::from_micros(span.0)).await;
    }

    fn info(&self, message: &str) {
        info!(parent: &self.span, "{message}");
    }

    fn warn(&self, message: &str) {
        warn!(parent: &self.span, "{message}");
    }

    async fn resolve(&self, urls: &[String]) -> (Vec<Seed>, Vec<String>) {
        seeds::resolve(urls, self.uses_tls).await
    }

    async fn survey(&self, urls: &[String]) -> Survey<Seed> {
        let (seeds, unreachable) = self.resolve(urls).await;
        let mut round = DiscoveryRound {
            unreachable,
            ..DiscoveryRound::default()
        };
        let mut addresses = Vec::new();
        let requests = seeds
            .iter()
            .map(|seed| seed.request(&self.client, Method::GET, "/v1/cluster", &[]));
        let is_same_family = |seed: &Seed| seed.address.is_ipv4() == self.listens_on_ipv4;
        for (seed, response) in seeds.iter().zip(join_all(requests).await) {
            // Only a node that has no ID yet sends this header.
            let header = response
                .as_ref()
                .ok()
                .and_then(|response| response.headers.get(HEADER));
            if let Some(unassigned) =
                header.and_then(|json| serde_json::from_slice(json.as_bytes()).ok())
            {
                round.unassigned.push(unassigned);
                continue;
            }
            // A host name may resolve to both an IPv4 and an IPv6 address for each node, although the
            // nodes listen on only one. Assume that they use the same family as this node, and do not
            // report an address of the other family as unreachable.
            let is_duplicate = !is_same_family(seed)
                && seeds
                    .iter()
                    .any(|other| other.url == seed.url && is_same_family(other));
            match response.and_then(|response| read_status(&response)) {
                Ok(status) => {
                    round.members.push(status);
                    addresses.push(seed.clone());
                }
                Err(_) if is_duplicate => {}
                Err(err) => round.unreachable.push(format!("{seed}: {err}")),
            }
        }
        Survey { round, addresses }
    }

    async fn status(&self, node: &Seed) -> Result<Status, String> {
        let status = node.status(&self.client).await;
        status.map_err(|err| err.to_string())
    }

    async fn is_ready(&self, node: &Seed) -> bool {
        let response = node
            .request(&self.client, Method::GET, "/readyz", &[])
            .await;
        response.is_ok_and(|response| response.status.is_success())
    }

    async fn request_challenge(&self, url: &PeerUrl, id: NodeId) -> Option<Exchange> {
        let opening = Opening::one_way(id, &random_secret());
        proofs::request_challenge(&self.client, url, opening).await
    }

    async fn reserve_id(&self, node: &Seed) -> Result<NodeId, String> {
        let response = node
            .request(&self.client, Method::POST, "/v1/cluster/ids", &[])
            .await;
        let response = response.map_err(|err| err.to_string())?;
        match serde_json::from_slice::<Problem>(&response.body) {
            Ok(problem) => Err(problem.detail),
            Err(_) => serde_json::from_slice(&response.body)
                .map_err(|_| format!("it returned {} without an id", response.status)),
        }
    }

    async fn add_member(&self, node: &Seed, id: NodeId, url: &str) -> Result<(), AddError> {
        let url = url.to_string();
        let body = serde_json::to_vec(&MemberChange::Add { id, url }).unwrap_or_default();
        let response = node
            .request(&self.client, Method::POST, "/v1/cluster/members", &body)
            .await;
        let response = response.map_err(|err| AddError::Temporary(err.to_string()))?;
        if response.status.is_success() {
            return Ok(());
        }
        Err(match serde_json::from_slice::<Problem>(&response.body) {
            Ok(problem) => AddError::Rejected(problem.error_kind(), problem.detail),
            Err(_) => AddError::Temporary(format!("it returned {}", response.status)),
        })
    }
}
