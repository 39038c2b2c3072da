//! Obtains a node ID and a cluster ID for a node without `--id`, by driving a [`Discovery`]. The node
//! then starts as if both had been given as flags.

use super::{discovery, record};
use crate::limits::JOIN_TIMEOUT;
use crate::logging;
use crate::options::{ClusterInfo, NodeOptions};
use crate::systemd;
use axum::http::Method;
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::identity::generate_id;
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::{Assignment, Discovery, JoinDecision, stands_by};
use raftwerk_peers::seeds::Seed;
use raftwerk_wire::client::{Problem, Status};
use raftwerk_wire::ids::NodeId;
use std::net::TcpListener;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// Stands for the ID of a node that has none yet. Real IDs start at 1.
const NO_ID: NodeId = NodeId(0);

/// The delay between discovery rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);

/// Fills in the node ID, the cluster ID and the members for a node that was started without `--id`.
/// These make up its assignment, which it obtains on its first start and then reads from
/// `joining.json`.
///
/// # Errors
/// The data directory cannot be used, or a node without `--expect` finds no cluster in time.
pub async fn complete(options: &mut NodeOptions, socket: &TcpListener) -> Result<(), NodeError> {
    // The ID is already known if the data directory has an identity from an earlier run.
    let needs_id = options.id == NO_ID;
    let assignment = match record::read(&options.data)?.and_then(|record| record.assignment) {
        Some(assignment) => assignment,
        None if needs_id => obtain(options, socket).await?,
        None => return Ok(()),
    };
    if !needs_id && !assignment.applies_to(options.cluster) {
        return Ok(());
    }
    if !assignment.must_join() {
        options.join.clear();
    }
    let Assignment {
        id,
        cluster,
        initial_members,
        urls,
    } = assignment;
    if needs_id {
        // The assignment has the cluster ID in hexadecimal.
        let number = u128::from_str_radix(&cluster, 16);
        let number = number
            .map_err(|_| NodeError::Data(format!("{cluster:?} is not a valid cluster ID")))?;
        options.id = id;
        options.cluster = ClusterId(number);
    }
    // Any URLs in `addresses.json` are newer than those in the assignment, so they take precedence.
    let has_stored_urls = options.data.join("addresses.json").exists();
    let urls = if has_stored_urls { Vec::new() } else { urls };
    options.cluster_info = Some(ClusterInfo {
        initial_members,
        urls,
    });
    Ok(())
}

/// Runs discovery until this node has an ID, while a temporary server responds on `socket`.
async fn obtain(options: &NodeOptions, socket: &TcpListener) -> Result<Assignment, NodeError> {
    // Checking the options and loading the certificates both need a node ID. A placeholder is
    // enough, because a certificate names the node's address and not its ID.
    let with_id = NodeOptions {
        id: NodeId(1),
        ..options.clone()
    };
    let checked = with_id.check().map_err(NodeError::Options)?;
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.permission_warning {
        warn!(parent: &logging::node(NO_ID), "{note}");
    }
    let (tls, probes) = discovery::open(&logging::node(NO_ID), &with_id, &checked)?;
    // Resume from the `joining.json` of an earlier attempt, or else start as a new node.
    let url = &checked.urls[&with_id.id];
    let record = record::read(&options.data)?.map_or_else(|| record::for_url(url), Ok)?;
    record::write(&record, &options.data)?;
    let discovery = Discovery {
        state: record,
        url: options.advertise.clone().unwrap_or_default(),
        expect: options.placement.expect,
        cluster: options.names.flags.cluster,
        join: options.names.join_flag.clone(),
        resolved_join: options.names.resolved_join.clone(),
        ..Discovery::default()
    };
    // The other nodes may be started only after systemd has reported this one as ready. But if the
    // wait has a deadline, missing it must count as a failed start.
    if discovery.waits_indefinitely() {
        systemd::notify_ready(&logging::node(NO_ID));
    }
    // The temporary server shows this state to other nodes that are also looking for a cluster.
    let published = watch::Sender::new(discovery.clone());
    let state = published.clone();
    let driver = Driver {
        options,
        client: Client::for_node(tls.clone()),
        discovery,
        published,
    };
    discovery::serve(socket, tls, probes, Some(state), driver.run())
        .await
        .map_err(|err| NodeError::Listen(format!("cannot listen: {err}")))?
}

/// Performs the network and disk I/O for a [`Discovery`].
struct Driver<'a> {
    options: &'a NodeOptions,
    client: Client,
    discovery: Discovery,
    /// The temporary server's copy. It has only durable state, and collects the claims.
    published: watch::Sender<Discovery>,
}

/// The node has no ID yet. This is not a failure: the text is a log line that says what it awaits.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Waiting(String);

/// A discovery round either assigns this node an ID, or makes it wait for the next round.
type RoundOutcome = Result<Assignment, Waiting>;

/// Why a member did not reserve a node ID.
#[derive(Debug, thiserror::Error)]
enum ReserveError {
    #[error(transparent)]
    Request(#[from] raftwerk_peers::seeds::SeedError),
    #[error("{0}")]
    Rejected(String),
    #[error("it returned {0} without an id")]
    InvalidResponse(axum::http::StatusCode),
}

impl Driver<'_> {
    async fn run(mut self) -> Result<Assignment, NodeError> {
        if stands_by(
            self.options.placement.expect,
            self.options.placement.keep_size,
            self.options.placement.preemptible,
        ) {
            info!(
                parent: &logging::node(NO_ID),
                "standing by: this node is not a member, and --keep-size keeps it from joining"
            );
            return std::future::pending().await;
        }
        let deadline = Instant::now() + JOIN_TIMEOUT;
        // A cluster that had a member at this address dials it within this time.
        let quiet_until = Instant::now() + 3 * ROUND_INTERVAL;
        let mut last_logged = String::new();
        loop {
            match self.round().await? {
                Ok(assignment) => {
                    self.discovery.state.assignment = Some(assignment.clone());
                    record::write(&self.discovery.state, &self.options.data)?;
                    let span = logging::node(assignment.id);
                    info!(parent: &span, "assigned a node ID by cluster {}", assignment.cluster);
                    return Ok(assignment);
                }
                Err(waiting_for)
                    if !self.discovery.waits_indefinitely() && Instant::now() >= deadline =>
                {
                    return Err(NodeError::Options(vec![format!(
                        "cannot join: this node {waiting_for}"
                    )]));
                }
                Err(Waiting(waiting_for))
                    if waiting_for != last_logged
                        && (self.discovery.expect.is_some() || Instant::now() >= quiet_until) =>
                {
                    info!(parent: &logging::node(NO_ID), "{waiting_for}");
                    last_logged = waiting_for;
                }
                Err(_) => {}
            }
            sleep(ROUND_INTERVAL).await;
        }
    }

    /// Polls the known addresses once, and acts on the result.
    async fn round(&mut self) -> Result<RoundOutcome, NodeError> {
        let mut survey =
            discovery::survey(self.options, &self.client, &self.discovery.addresses()).await;
        self.discovery
            .claim
            .clone_from(&self.published.borrow().claim);
        let referrals = self.discovery.referrals(&survey.round);
        survey.follow(self.options, &self.client, referrals).await;
        // Used only if this node ends up proposing a new cluster.
        let new_cluster_id = ClusterId(generate_id()?.into());
        Ok(match self.discovery.decide(&survey.round, new_cluster_id) {
            JoinDecision::Wait(waiting_for) => Err(Waiting(waiting_for)),
            // No cluster exists yet. This node has adopted or withdrawn a plan, which lists the
            // initial members of a new one. Other nodes will rely on the plan, so save it first.
            JoinDecision::Plan(plan, log_message) => {
                self.discovery.state.plan = plan;
                record::write(&self.discovery.state, &self.options.data)?;
                self.published.send_replace(self.discovery.clone());
                Err(Waiting(log_message.to_string()))
            }
            // A cluster exists. `indexes` are the positions of its members in the survey.
            JoinDecision::RequestId(indexes) => {
                let address_and_status =
                    |index: usize| (&survey.seeds[index], &survey.round.members[index]);
                let members = Vec::from_iter(indexes.into_iter().map(address_and_status));
                self.request_id(members).await
            }
            JoinDecision::Refuse(err) => {
                return Err(NodeError::Options(vec![format!("cannot join: {err}")]));
            }
            JoinDecision::Start(assignment) => Ok(assignment),
        })
    }

    /// Reserves a new ID.
    async fn request_id(&self, members: Vec<(&Seed, &Status)>) -> RoundOutcome {
        let mut last_failure = String::new();
        for (seed, status) in members {
            match self.reserve_id(seed).await {
                Ok(id) => return Ok(Assignment::new(id, status)),
                Err(error) => {
                    last_failure = format!(
                        "waits for an id from cluster {}: {seed}: {error}",
                        status.cluster
                    );
                }
            }
        }
        Err(Waiting(last_failure))
    }

    async fn reserve_id(&self, seed: &Seed) -> Result<NodeId, ReserveError> {
        let response = seed
            .request(&self.client, Method::POST, "/v1/cluster/ids", &[])
            .await?;
        match serde_json::from_slice::<Problem>(&response.body) {
            Ok(problem) => Err(ReserveError::Rejected(problem.detail)),
            // The body is not an error report, so it should be the ID.
            Err(_) => serde_json::from_slice(&response.body)
                .map_err(|_| ReserveError::InvalidResponse(response.status)),
        }
    }
}
