//! Obtains a node ID and a cluster ID for a node without `--id`, by driving a [`Discovery`]. The node
//! then starts as if both had been given as flags.

use super::{discovery, record};
use crate::limits::JOIN_TIMEOUT;
use crate::logging;
use crate::options::{ClusterInfo, NodeOptions};
use crate::start::open_for_probes;
use crate::systemd;
use axum::http::Method;
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{DataDir, generate_id};
use raftwerk_net::client::Client;
use raftwerk_node::admission::UnassignedNode;
use raftwerk_node::admission::joining::{Assignment, Discovery, JoinDecision, UrlTaken, check_url};
use raftwerk_peers::seeds::Seed;
use raftwerk_wire::client::{Problem, Status};
use raftwerk_wire::problem::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// The delay between discovery rounds.
const PAUSE: Duration = Duration::from_millis(200);

/// Completes the options of a node without `--id`.
///
/// # Errors
/// The data directory cannot be used, or a node without `--expect` finds no cluster in time.
pub async fn complete(options: &mut NodeOptions, socket: &TcpListener) -> Result<(), NodeError> {
    let is_new = options.id == 0;
    let assignment = match record::read(&options.data)?.and_then(|record| record.assignment) {
        Some(assignment) => assignment,
        None if is_new => obtain(options, socket).await?,
        None => return Ok(()),
    };
    let Assignment {
        id,
        cluster,
        initial_members,
        urls,
    } = assignment;
    if is_new {
        let number = u128::from_str_radix(&cluster, 16);
        let number = number
            .map_err(|_| NodeError::Data(format!("{cluster:?} is not a valid cluster ID")))?;
        options.id = id;
        options.cluster = ClusterId(number);
    } else if cluster != options.cluster.to_string() {
        // `raftwerk recover` has since created a new cluster from this data, so the recorded
        // assignment no longer applies.
        return Ok(());
    }
    // An initial member need not ask to be added. It uses `--join` only to find its peers.
    if initial_members.contains(&id) {
        options.names.bootstrap_seeds = std::mem::take(&mut options.join);
    }
    // The URLs that the node has learned since are newer than those in the assignment.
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
        id: 1,
        ..options.clone()
    };
    let checked = with_id.check().map_err(NodeError::Options)?;
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.permission_warning {
        warn!(parent: &logging::node(0), "{note}");
    }
    let tls = with_id.certificates(&checked)?;
    // The wait for an ID may be unbounded. So start the task that reloads renewed certificates, and
    // that stops tracking closed connections.
    if let Some(tls) = &tls {
        logging::node(0).in_scope(|| tls.watch_files());
    }
    let probes = open_for_probes(&mut options.listen_metrics_urls.clone(), tls.as_ref())?;
    let tls = tls.filter(|_| options.listen_tls);
    let was_member = false;
    let record = record::read(&options.data)?.map_or_else(|| record::new(was_member), Ok)?;
    record::write(&record, &options.data)?;
    // With --expect, tell systemd now that the node is ready, because the nodes that it waits for
    // may be started only after that. Without --expect, the wait has a deadline, and missing it
    // must count as a failed start.
    if options.placement.expect.is_some() {
        systemd::notify_ready(&logging::node(0));
    }
    let search = Discovery {
        state: record,
        url: options.advertise.clone().unwrap_or_default(),
        expect: options.placement.expect,
        cluster: (!options.names.accepts_any_cluster).then_some(options.cluster),
    };
    let (published, state) = watch::channel(search.published_state());
    let driver = Driver {
        options,
        client: Client::for_node(tls.clone()),
        search,
        published,
    };
    discovery::serve(socket, tls, probes, state, driver.run())
        .await
        .map_err(|err| NodeError::Listen(format!("cannot listen: {err}")))?
}

/// Performs the network and disk I/O for a [`Discovery`].
struct Driver<'a> {
    options: &'a NodeOptions,
    client: Client,
    search: Discovery,
    published: watch::Sender<UnassignedNode>,
}

/// The node has no ID yet. This is not a failure: the text is a log line that says what it awaits.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Waiting(String);

/// The result of a discovery round.
type Round = Result<Assignment, Waiting>;

/// Why a member did not reserve a node ID.
#[derive(Debug, thiserror::Error)]
enum ReserveError {
    #[error(transparent)]
    Request(#[from] raftwerk_peers::seeds::SeedError),
    #[error("its version cannot assign node IDs: upgrade it, or use --id and --cluster")]
    Unsupported,
    #[error("{0}")]
    Rejected(String),
    #[error("it returned {0} without an id")]
    InvalidResponse(axum::http::StatusCode),
}

impl Driver<'_> {
    async fn run(mut self) -> Result<Assignment, NodeError> {
        let deadline = Instant::now() + JOIN_TIMEOUT;
        let mut logged = String::new();
        loop {
            match self.round().await? {
                Ok(assignment) => {
                    self.search.state.assignment = Some(assignment.clone());
                    record::write(&self.search.state, &self.options.data)?;
                    let span = logging::node(assignment.id);
                    info!(parent: &span, "assigned a node ID by cluster {}", assignment.cluster);
                    return Ok(assignment);
                }
                Err(waiting_for)
                    if self.options.placement.expect.is_none() && Instant::now() >= deadline =>
                {
                    return Err(NodeError::Options(vec![format!(
                        "cannot join: this node {waiting_for}"
                    )]));
                }
                Err(Waiting(waiting_for)) if waiting_for != logged => {
                    info!(parent: &logging::node(0), "{waiting_for}");
                    logged = waiting_for;
                }
                Err(_) => {}
            }
            sleep(PAUSE).await;
        }
    }

    /// Polls the `--join` addresses once, and acts on the result.
    async fn round(&mut self) -> Result<Round, NodeError> {
        let (survey, seeds) = discovery::survey(self.options, &self.client).await;
        let random_id = ClusterId(generate_id()?.into());
        Ok(match self.search.decide(&survey, random_id) {
            JoinDecision::Wait(waiting_for) => Err(Waiting(waiting_for)),
            // The plan for bootstrapping a new cluster has changed. Persist it before others see
            // it.
            JoinDecision::Plan(plan, line) => {
                self.search.state.plan = plan;
                record::write(&self.search.state, &self.options.data)?;
                self.published.send_replace(self.search.published_state());
                Err(Waiting(line.to_string()))
            }
            JoinDecision::RequestId(members) => {
                let members = members.into_iter();
                let members = members.map(|index| (&seeds[index], &survey.members[index]));
                let members = Vec::from_iter(members);
                match self.own_member(&members) {
                    Ok(Some(assignment)) => Ok(assignment),
                    Ok(None) => self.request_id(members).await,
                    Err(err) => {
                        return Err(NodeError::Options(vec![format!("cannot join: {err}")]));
                    }
                }
            }
            JoinDecision::Start(assignment) => Ok(assignment),
        })
    }

    /// Returns the ID that an operator has registered for this node's URL with `member add`, if
    /// any. `members` has the status of each member that responded. Fails if the URL belongs to a
    /// member that has run before.
    fn own_member(&self, members: &[(&Seed, &Status)]) -> Result<Option<Assignment>, UrlTaken> {
        // With --expect, nodes add themselves, so a member with this URL is a dead node whose
        // address was reused. Its ID must not be taken over.
        if self.search.expect.is_some() {
            return Ok(None);
        }
        // The ID may be used only if the member has never run. One that has run may have voted, and
        // this node's empty disk would not remember that vote. A member's feature level is 0 in the
        // status of a node to which it has never connected.
        let registered_id = |status: &Status| {
            let mut unstarted = status
                .members
                .iter()
                .filter(|member| member.kind == "learner" && member.level == 0);
            unstarted
                .find(|member| member.url == self.search.url.trim_end_matches('/'))
                .map(|member| member.id)
        };
        let has_seen = |status: &Status, id| {
            status
                .members
                .iter()
                .any(|member| member.id == id && member.level > 0)
        };
        for (_, status) in members {
            if let Some(id) = registered_id(status)
                && !members.iter().any(|(_, other)| has_seen(other, id))
            {
                return Ok(Some(Assignment::new(id, status)));
            }
        }
        // A lagging node may still list a removed member, so the newest status decides.
        let statuses = members.iter().map(|(_, status)| status);
        if let Some(newest) = statuses.max_by_key(|status| (status.term, status.last)) {
            check_url(None, &self.search.url, &newest.members)?;
        }
        Ok(None)
    }

    /// Reserves a new ID.
    async fn request_id(&self, members: Vec<(&Seed, &Status)>) -> Round {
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

    async fn reserve_id(&self, seed: &Seed) -> Result<u64, ReserveError> {
        let response = seed
            .request(&self.client, Method::POST, "/v1/cluster/ids", &[])
            .await?;
        match serde_json::from_slice::<Problem>(&response.body) {
            Ok(problem) if problem.error_kind() == ErrorKind::NoSuchPath => {
                Err(ReserveError::Unsupported)
            }
            Ok(problem) => Err(ReserveError::Rejected(problem.detail)),
            Err(_) => serde_json::from_slice(&response.body)
                .map_err(|_| ReserveError::InvalidResponse(response.status)),
        }
    }
}
