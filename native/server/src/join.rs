//! Joining a running cluster: what a new node asks for before and after it starts.
//!
//! Before: who the first members were, and the URLs of the current members. After: to be added as a
//! learner; the autopilot or an operator may promote it later. A node that has run before knows all
//! that from its data directory and does not ask. If it then reaches no other node, `raftwerk_peers`
//! asks for it.
//!
//! A node without `--id` first gets one (`assign`). When it is removed (`removal`), it sets its data
//! `aside` and begins again. The decisions are those of `raftwerk_node::admission::joining`.

pub mod address;
pub mod aside;
pub mod assign;
mod lobby;
pub mod record;
pub mod removal;

use crate::limits::{JOIN, JOIN_PAUSE};
use crate::logging;
use crate::options::{ClusterInfo, NodeOptions};
use axum::http::Method;
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_net::client::Client;
use raftwerk_node::admission::Joining;
use raftwerk_node::admission::joining::{UrlTaken, check_id, check_url};
use raftwerk_peers::Peers;
use raftwerk_peers::seeds::{self, Seed};
use raftwerk_wire::client::{MemberChange, Problem, Status};
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// A new member that no leader has reached by then logs a warning.
const UNREACHED: Duration = Duration::from_secs(10);

/// Asks the cluster about itself; `None`: this node has run before and does not ask.
///
/// # Errors
/// This node is new, and no other node answers in time, or one of another cluster does.
pub async fn ask(options: &NodeOptions, client: &Client) -> Result<Option<ClusterInfo>, NodeError> {
    if options.data.join("identity.json").exists() {
        return Ok(None);
    }
    if others(options).is_empty() {
        let why = "--join lists only this node; specify existing cluster members";
        return Err(NodeError::Options(vec![why.to_string()]));
    }
    let until = Instant::now() + JOIN;
    let mut logged = false;
    loop {
        // All at once: those that start at the same moment do not answer each other yet.
        let mut questions = JoinSet::new();
        let (seeds, mut failures) = seeds::resolve(&others(options), options.listen_tls).await;
        for seed in seeds {
            let client = client.clone();
            questions.spawn(async move { (seed.status(&client).await, seed.to_string()) });
        }
        while let Some(asked) = questions.join_next().await {
            match asked {
                Ok((Ok(status), url)) => match deciding_status(options, client, status).await {
                    Ok(status) => return cluster_info(options, &url, status).map(Some),
                    Err(err) => failures.push(format!("{url}: {err}")),
                },
                Ok((Err(why), url)) => failures.push(format!("{url}: {why}")),
                Err(why) => failures.push(why.to_string()),
            }
        }
        let why = failures.join("; ");
        if !logged {
            let seconds = JOIN.as_secs();
            warn!(parent: &logging::node(options.id), "no --join address has responded yet; retrying for \
                                                       {seconds} s: {why}");
            logged = true;
        }
        if Instant::now() >= until {
            return Err(NodeError::Options(vec![format!(
                "cannot join the cluster: no --join address responded: {why}"
            )]));
        }
        sleep(JOIN_PAUSE).await;
    }
}

/// The URLs of `--join` without this node's own, since all nodes may be started with the same list.
fn others(options: &NodeOptions) -> Vec<String> {
    let urls = options.join.iter().map(|url| url.trim_end_matches('/'));
    let own = options
        .advertise
        .as_deref()
        .map(|own| own.trim_end_matches('/'));
    let others = urls.filter(|url| Some(*url) != own);
    others.map(str::to_string).collect()
}

/// This node's URL seems taken, and no leader is reachable to confirm it.
#[derive(Debug, thiserror::Error)]
#[error("no leader confirms whether {} still belongs to member {}", .0.url, .0.owner)]
struct UnconfirmedOwner(UrlTaken);

/// Returns `status`, or the leader's if this node's URL seems taken. A lagging node may still list a member
/// that was removed.
async fn deciding_status(
    options: &NodeOptions,
    client: &Client,
    status: Status,
) -> Result<Status, UnconfirmedOwner> {
    let leads = |status: &Status| status.leader == Some(status.node);
    let Err(taken) = check_own_url(options, &status) else {
        return Ok(status);
    };
    if leads(&status) || status.cluster != options.cluster.to_string() {
        return Ok(status);
    }
    let leader = status
        .members
        .iter()
        .filter(|it| Some(it.id) == status.leader);
    let leader = Vec::from_iter(leader.map(|it| it.url.clone()));
    for seed in seeds::resolve(&leader, options.listen_tls).await.0 {
        if let Ok(status) = seed.status(client).await
            && leads(&status)
        {
            return Ok(status);
        }
    }
    Err(UnconfirmedOwner(taken))
}

/// With `--expect`, the leader removes a dead owner.
fn check_own_url(options: &NodeOptions, status: &Status) -> Result<(), UrlTaken> {
    if options.placement.expect.is_some() {
        return Ok(());
    }
    let own_url = options.advertise.as_deref().unwrap_or_default();
    check_url(Some(options.id), own_url, &status.members)
}

fn cluster_info(
    options: &NodeOptions,
    url: &str,
    status: Status,
) -> Result<ClusterInfo, NodeError> {
    let cluster = options.cluster.to_string();
    if status.cluster != cluster {
        return Err(NodeError::Options(vec![format!(
            "the node at {url} belongs to cluster {}, but --cluster is {cluster}",
            status.cluster
        )]));
    }
    let own_url = options.advertise.as_deref().unwrap_or_default();
    let free = check_id(options.id, own_url, &status);
    free.map_err(|why| NodeError::Options(vec![why.to_string()]))?;
    let unused = check_own_url(options, &status);
    unused.map_err(|err| NodeError::Options(vec![format!("cannot join: {err}")]))?;
    let members = status.members.into_iter();
    let members = members.filter(|member| member.id != options.id && !member.url.is_empty());
    Ok(ClusterInfo {
        founders: status.founders,
        urls: members.map(|member| (member.id, member.url)).collect(),
    })
}

/// Asks to be added as a learner, until this node is a member.
///
/// # Errors
/// It can never be a member with this id.
pub async fn enter(options: NodeOptions, peers: &Peers, joining: Joining) -> Result<(), NodeError> {
    let (client, mut said) = (&peers.client, BTreeMap::new());
    let change = MemberChange::Add {
        id: options.id,
        url: options.advertise.clone().unwrap_or_default(),
    };
    let body = serde_json::to_vec(&change).unwrap_or_default();
    loop {
        if joining == Joining::Unconfirmed && peers.roster.is_member() {
            return Ok(());
        }
        // All at once: a node that hangs delays nothing, and a second request changes nothing.
        let mut questions = JoinSet::new();
        let (mut seeds, failures) = seeds::resolve(&others(&options), options.listen_tls).await;
        seeds.retain(|seed| Some(seed.to_string()) != options.advertise);
        for why in failures {
            if said.insert(why.clone(), String::new()).is_none() {
                info!("{why}");
            }
        }
        for seed in seeds {
            let (client, body) = (client.clone(), body.clone());
            questions.spawn(async move {
                let added = async {
                    // A new node has just checked that. Since this one did, `raftwerk recover` may
                    // have begun another cluster at the same address.
                    if joining == Joining::Unconfirmed {
                        check_cluster(&client, &seed, options.cluster).await?;
                    }
                    add(&client, &seed, options.id, body).await
                };
                (added.await, seed.to_string())
            });
        }
        while let Some(asked) = questions.join_next().await {
            match asked {
                Ok((Ok(()), _)) => {
                    info!("joined the cluster");
                    return wait_for_leader(&options, peers).await;
                }
                // It has moved or was removed since, and a leader will contact it.
                Ok((Err(Refusal::Permanent(_)), _)) if joining == Joining::Unconfirmed => {
                    return Ok(());
                }
                // With --expect, the leader removes the dead owner.
                Ok((Err(Refusal::UrlInUse(err)), _)) if options.placement.expect.is_none() => {
                    return Err(NodeError::Options(vec![format!("cannot join: {err}")]));
                }
                Ok((Err(Refusal::Permanent(why)), _)) if !options.names.assigned_id => {
                    return Err(NodeError::Data(format!("cannot join: {why}")));
                }
                // An assigned id is this node's own. The cluster has yet to learn its new address, or
                // has removed it, which `removal` finds out.
                Ok((
                    Err(Refusal::Temporary(why) | Refusal::Permanent(why) | Refusal::UrlInUse(why)),
                    url,
                )) => {
                    let line = format!("asked {url} to add this node: {why}");
                    if said.insert(url, why.clone()) != Some(why) {
                        info!("{line}");
                    }
                }
                Err(_) => {}
            }
        }
        sleep(JOIN_PAUSE).await;
    }
}

/// Why a node was not added.
enum Refusal {
    /// It may work later, or at another node.
    Temporary(String),
    /// The id belongs to another node.
    Permanent(String),
    /// The URL belongs to another member.
    UrlInUse(String),
}

async fn check_cluster(client: &Client, seed: &Seed, own: ClusterId) -> Result<(), Refusal> {
    let theirs = seed
        .status(client)
        .await
        .map_err(|err| Refusal::Temporary(err.to_string()))?
        .cluster;
    if theirs == own.to_string() {
        return Ok(());
    }
    Err(Refusal::Temporary(format!(
        "it belongs to cluster {theirs}, and this node to {own}"
    )))
}

async fn add(client: &Client, seed: &Seed, id: u64, body: Vec<u8>) -> Result<(), Refusal> {
    let answer = seed
        .ask(client, Method::POST, "/v1/cluster/members", &body)
        .await;
    let answer = answer.map_err(|err| Refusal::Temporary(err.to_string()))?;
    if answer.status.is_success() {
        return Ok(());
    }
    Err(match serde_json::from_slice::<Problem>(&answer.body) {
        Ok(problem) if matches!(problem.error_kind(), ErrorKind::IdUsed | ErrorKind::IdInUse) => {
            Refusal::Permanent(problem.detail)
        }
        Ok(problem) if problem.error_kind() == ErrorKind::UrlInUse => {
            Refusal::UrlInUse(problem.detail)
        }
        // Without TLS, a node cannot prove that it is one.
        Ok(problem) if problem.error_kind() == ErrorKind::Unauthenticated => {
            let status = seed
                .status(client)
                .await
                .map_err(|err| Refusal::Temporary(err.to_string()))?;
            if status.members.iter().any(|member| member.id == id) {
                return Ok(());
            }
            Refusal::Temporary(
                "authentication is enabled, so root must run `raftwerk member add`".into(),
            )
        }
        Ok(problem) => Refusal::Temporary(problem.detail),
        Err(_) => Refusal::Temporary(format!("it returned {}", answer.status)),
    })
}

/// Waits until a leader has sent the members. Until then, nodes that have met this id with another
/// disk may refuse this node for good.
async fn wait_for_leader(options: &NodeOptions, peers: &Peers) -> Result<(), NodeError> {
    let (late, mut warned) = (Instant::now() + UNREACHED, false);
    let disks = &peers.disks;
    while peers.roster.members().is_none() {
        if !warned && Instant::now() >= late {
            let url = options.advertise.as_deref().unwrap_or_default();
            warn!("no leader has reached this node yet. Peers connect to {url}; check --advertise");
            warned = true;
        }
        if let Some(why) = disks.outside().filter(|_| disks.has_forgotten()) {
            return Err(NodeError::Data(why.to_string()));
        }
        sleep(JOIN_PAUSE).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;
    use std::net::TcpListener;

    /// Otherwise a restart would wait for nodes that may be down.
    #[tokio::test]
    async fn a_node_that_has_lived_before_asks_nobody() {
        let place = tempfile::tempdir().expect("a folder");
        std::fs::write(place.path().join("identity.json"), "{}").expect("writable");
        let other = TcpListener::bind("127.0.0.1:0").expect("a free port");
        other.set_nonblocking(true).expect("a socket");
        let address = other.local_addr().expect("bound");
        let data = place.path().to_path_buf();
        let mut options = NodeOptions::new(4, data, ClusterId(1), Vec::new());
        options.join = vec![format!("http://{address}")];
        assert_eq!(
            ask(&options, &Client::default())
                .await
                .expect("nothing is wrong"),
            None
        );
        assert!(other.accept().is_err(), "nobody came");
    }
}
