//! Joins a running cluster.
//!
//! Before it starts, a new node fetches the initial members and the current members' URLs. After it
//! starts, it requests to be added as a learner, which the autopilot or an operator may promote. A
//! restarted node reads this information from its data directory instead, and `raftwerk_peers`
//! rediscovers the URLs if no peer is reachable.
//!
//! A node without `--id` first obtains one (`assign`). If it is later removed (`monitor`), it
//! archives its data and joins as a new node. `raftwerk_node::admission` has the rules.

pub mod address;
pub mod archive;
pub mod assign;
pub mod bootstrap;
mod discovery;
pub mod monitor;
pub mod moved;
pub mod record;

use crate::limits::{JOIN_RETRY_DELAY, JOIN_TIMEOUT};
use crate::logging;
use crate::options::{ClusterInfo, NodeOptions};
use axum::http::Method;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::progress::Progress;
use raftwerk_core::ClusterId;
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::{UrlTaken, check_id};
use raftwerk_node::admission::{AfterRejection, Applicant, JoinRequest};
use raftwerk_peers::Peers;
use raftwerk_peers::seeds::{self, Seed};
use raftwerk_wire::client::{MemberChange, Problem, Status};
use raftwerk_wire::problem::ErrorKind;
use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// A new member logs a warning if no leader has contacted it within this time.
const LEADER_CONTACT_WARNING: Duration = Duration::from_secs(10);

/// Fetches the cluster's members through `--join`. Returns `None` if this node has run before.
/// Meanwhile, a temporary server responds to probes on `socket`.
///
/// # Errors
/// No node responds in time, or the responding node belongs to another cluster.
pub async fn fetch_cluster_info(
    options: &NodeOptions,
    client: &Client,
    socket: &TcpListener,
) -> Result<Option<ClusterInfo>, NodeError> {
    if options.data.join("identity.json").exists() {
        return Ok(None);
    }
    if other_join_urls(options).is_empty() {
        let message = "--join lists only this node; specify existing cluster members";
        return Err(NodeError::Options(vec![message.to_string()]));
    }
    let checked = options.check().map_err(NodeError::Options)?;
    let (tls, probes) = discovery::open(&logging::node(options.id), options, &checked)?;
    discovery::serve(socket, tls, probes, None, poll_members(options, client))
        .await
        .map_err(|err| NodeError::Listen(format!("cannot listen: {err}")))?
        .map(Some)
}

/// Queries the `--join` addresses until a member responds.
async fn poll_members(options: &NodeOptions, client: &Client) -> Result<ClusterInfo, NodeError> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let mut logged = false;
    loop {
        // Query concurrently, because nodes that are also starting do not respond yet.
        let mut requests = JoinSet::new();
        let (seeds, mut failures) =
            seeds::resolve(&other_join_urls(options), options.listen_tls).await;
        for seed in seeds {
            let client = client.clone();
            requests.spawn(async move { (seed.status(&client).await, seed.to_string()) });
        }
        while let Some(task_result) = requests.join_next().await {
            match task_result {
                Ok((Ok(status), url)) => match trustworthy_status(options, client, status).await {
                    Ok(status) => return cluster_info(options, &url, status),
                    Err(err) => failures.push(format!("{url}: {err}")),
                },
                Ok((Err(err), url)) => failures.push(format!("{url}: {err}")),
                Err(err) => failures.push(err.to_string()),
            }
        }
        let reasons = failures.join("; ");
        if !logged {
            let seconds = JOIN_TIMEOUT.as_secs();
            info!(parent: &logging::node(options.id), "no --join address has responded yet; retrying for \
                                                       {seconds} s: {reasons}");
            logged = true;
        }
        if Instant::now() >= deadline {
            return Err(NodeError::Options(vec![format!(
                "cannot join the cluster: no --join address responded: {reasons}"
            )]));
        }
        sleep(JOIN_RETRY_DELAY).await;
    }
}

/// The URLs of `--join` without this node's own, since all nodes may be started with the same list.
fn other_join_urls(options: &NodeOptions) -> Vec<String> {
    let urls = options.join.iter().map(|url| url.trim_end_matches('/'));
    let own_url = options
        .advertise
        .as_deref()
        .map(|own_url| own_url.trim_end_matches('/'));
    let other_join_urls = urls.filter(|url| Some(*url) != own_url);
    other_join_urls.map(str::to_string).collect()
}

/// This node's URL seems taken, and no leader is reachable to confirm it.
#[derive(Debug, thiserror::Error)]
#[error("no leader confirms whether {} still belongs to member {}", .0.url, .0.owner)]
struct UnconfirmedOwner(UrlTaken);

/// Returns `status`, or fetches the leader's if it has to confirm a conflict.
async fn trustworthy_status(
    options: &NodeOptions,
    client: &Client,
    status: Status,
) -> Result<Status, UnconfirmedOwner> {
    let is_leader = |status: &Status| status.leader == Some(status.node);
    let own_url = options.advertise.as_deref().unwrap_or_default();
    let conflict = applicant(options).unconfirmed_conflict(options.cluster, own_url, &status);
    let Some(taken) = conflict else {
        return Ok(status);
    };
    let leader = status
        .members
        .iter()
        .filter(|member| Some(member.id) == status.leader);
    let leader_urls = Vec::from_iter(leader.map(|member| member.url.clone()));
    let (leader_addresses, _failures) = seeds::resolve(&leader_urls, options.listen_tls).await;
    for seed in leader_addresses {
        if let Ok(status) = seed.status(client).await
            && is_leader(&status)
        {
            return Ok(status);
        }
    }
    Err(UnconfirmedOwner(taken))
}

fn applicant(options: &NodeOptions) -> Applicant {
    Applicant {
        id: options.id,
        has_assigned_id: options.names.cluster_assigns_id,
        has_expect: options.placement.expect.is_some(),
    }
}

/// Extracts the members from the status of the node at `url`, after checking the cluster ID and
/// that this node's ID and URL are free.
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
    free.map_err(|err| NodeError::Options(vec![err.to_string()]))?;
    let unused = applicant(options).check_url(own_url, &status);
    unused.map_err(|err| NodeError::Options(vec![format!("cannot join: {err}")]))?;
    let members = status.members.into_iter();
    let members = members.filter(|member| member.id != options.id && !member.url.is_empty());
    Ok(ClusterInfo {
        initial_members: status.initial_members,
        urls: members.map(|member| (member.id, member.url)).collect(),
    })
}

/// Requests to be added as a learner, and retries until this node is a member.
///
/// # Errors
/// This ID or URL belongs to another member.
pub async fn join_cluster(
    options: NodeOptions,
    peers: &Peers,
    progress: &Progress,
    joining: JoinRequest,
) -> Result<(), NodeError> {
    let client = &peers.client;
    let applicant = applicant(&options);
    // These remember what was logged, so that a repeated failure is logged only once.
    let mut logged_resolve_errors = BTreeSet::new();
    let mut last_error_by_url = BTreeMap::new();
    let change = MemberChange::Add {
        id: options.id,
        url: options.advertise.clone().unwrap_or_default(),
    };
    let body = serde_json::to_vec(&change).unwrap_or_default();
    // `Unconfirmed` means that the node has restarted, and its log lists it as a learner.
    let may_be_member = joining == JoinRequest::Unconfirmed;
    loop {
        // The entry that added this node before its restart may never have been committed, so the
        // node asks to be added again. It can stop asking if it turns out to be a member.
        if may_be_member && peers.roster.is_member() {
            return Ok(());
        }
        // Send concurrently, so that a hung node delays nothing. The request is idempotent.
        let mut requests = JoinSet::new();
        let (mut seeds, failures) =
            seeds::resolve(&peers.known_addresses(), options.listen_tls).await;
        // A host name may also resolve to this node's own address.
        seeds.retain(|seed| Some(seed.to_string()) != options.advertise);
        for reason in failures {
            if logged_resolve_errors.insert(reason.clone()) {
                info!("{reason}");
            }
        }
        for seed in seeds {
            let client = client.clone();
            let body = body.clone();
            let own_url = options.advertise.clone().unwrap_or_default();
            requests.spawn(async move {
                let added = async {
                    // Another cluster may have taken over the address.
                    check_cluster(&client, &seed, options.cluster).await?;
                    add(&client, &seed, applicant, &own_url, body).await
                };
                (added.await, seed.to_string())
            });
        }
        let mut errors = Vec::new();
        while let Some(task_result) = requests.join_next().await {
            let Ok((added, url)) = task_result else {
                continue;
            };
            let retry_reason = match added {
                Ok(()) => {
                    info!("joined the cluster");
                    return wait_for_leader(&options, peers, progress).await;
                }
                Err(AddError::Rejected(kind, reason)) => {
                    match applicant.on_rejected(joining, kind) {
                        AfterRejection::Retry => reason,
                        AfterRejection::Done => return Ok(()),
                        AfterRejection::Fail if kind == ErrorKind::UrlInUse => {
                            return Err(NodeError::Options(vec![format!("cannot join: {reason}")]));
                        }
                        AfterRejection::Fail => {
                            return Err(NodeError::Data(format!("cannot join: {reason}")));
                        }
                    }
                }
                Err(AddError::Temporary(reason)) => reason,
            };
            errors.push((url, retry_reason));
        }
        for (url, retry_reason) in errors {
            if last_error_by_url.get(&url) != Some(&retry_reason) {
                info!("asked {url} to add this node: {retry_reason}");
                last_error_by_url.insert(url, retry_reason);
            }
        }
        sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Why a node was not added.
enum AddError {
    /// A retry may succeed, possibly at another node.
    Temporary(String),
    /// A member has responded with this error.
    Rejected(ErrorKind, String),
}

/// Fails unless the node at `seed` belongs to `own_cluster`.
async fn check_cluster(
    client: &Client,
    seed: &Seed,
    own_cluster: ClusterId,
) -> Result<(), AddError> {
    let peer_cluster = seed
        .status(client)
        .await
        .map_err(|err| AddError::Temporary(err.to_string()))?
        .cluster;
    if peer_cluster == own_cluster.to_string() {
        return Ok(());
    }
    Err(AddError::Temporary(format!(
        "it belongs to cluster {peer_cluster}, and this node to {own_cluster}"
    )))
}

/// Sends the request to add this node to one address.
async fn add(
    client: &Client,
    seed: &Seed,
    applicant: Applicant,
    url: &str,
    body: Vec<u8>,
) -> Result<(), AddError> {
    let response = seed
        .request(client, Method::POST, "/v1/cluster/members", &body)
        .await;
    let response = response.map_err(|err| AddError::Temporary(err.to_string()))?;
    if response.status.is_success() {
        return Ok(());
    }
    Err(match serde_json::from_slice::<Problem>(&response.body) {
        Ok(problem) if problem.error_kind() == ErrorKind::Unauthenticated => {
            let status = seed
                .status(client)
                .await
                .map_err(|err| AddError::Temporary(err.to_string()))?;
            match applicant.on_unauthenticated(url, &status) {
                Some(advice) => AddError::Temporary(advice),
                None => return Ok(()),
            }
        }
        Ok(problem) => AddError::Rejected(problem.error_kind(), problem.detail),
        Err(_) => AddError::Temporary(format!("it returned {}", response.status)),
    })
}

/// Waits until a leader has sent the membership to this newly added node.
///
/// Fails if a peer has seen this node ID with a different data directory. That means that the node
/// has lost its data, and it can never take part under this ID.
async fn wait_for_leader(
    options: &NodeOptions,
    peers: &Peers,
    progress: &Progress,
) -> Result<(), NodeError> {
    let warn_at = Instant::now() + LEADER_CONTACT_WARNING;
    let mut warned = false;
    let records = &peers.records;
    while peers.roster.members().is_none() {
        if !warned && Instant::now() >= warn_at {
            if progress.has_seen_leader() {
                info!("still waiting for the leader's snapshot or log");
            } else {
                let url = options.advertise.as_deref().unwrap_or_default();
                warn!(
                    "no leader has reached this node yet. Peers connect to {url}; check --advertise \
                     and --listen"
                );
            }
            warned = true;
        }
        if let Some(reason) = records.not_admitted()
            && records.has_lost_data()
        {
            return Err(NodeError::Data(reason.to_string()));
        }
        sleep(JOIN_RETRY_DELAY).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;
    use raftwerk_wire::ids::NodeId;

    /// A restart must not depend on the `--join` nodes, because they may be down.
    #[tokio::test]
    async fn restarted_node_contacts_no_peer() {
        let dir = tempfile::tempdir().expect("create a directory");
        std::fs::write(dir.path().join("identity.json"), "{}").expect("writable");
        let other = TcpListener::bind("127.0.0.1:0").expect("a free port");
        other.set_nonblocking(true).expect("a socket");
        let address = other.local_addr().expect("bound");
        let data = dir.path().to_path_buf();
        let mut options = NodeOptions::new(NodeId(4), data, ClusterId(1), Vec::new());
        options.join = vec![format!("http://{address}")];
        assert_eq!(
            fetch_cluster_info(
                &options,
                &Client::default(),
                &TcpListener::bind("127.0.0.1:0").expect("a free port")
            )
            .await
            .expect("a restart needs no peer"),
            None
        );
        assert!(other.accept().is_err(), "the node connected to a peer");
    }
}
