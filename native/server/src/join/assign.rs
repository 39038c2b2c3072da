//! Gets an id and a cluster for a node without `--id`, by driving a [`Search`]. Afterwards the node
//! starts as if flags had named them.

use super::{lobby, record};
use crate::limits::JOIN;
use crate::logging;
use crate::options::{ClusterInfo, NodeOptions};
use crate::start::open_for_probes;
use axum::http::Method;
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{DataDir, new_id};
use raftwerk_net::client::Client;
use raftwerk_node::admission::Newcomer;
use raftwerk_node::admission::joining::{Assignment, Decision, Search, UrlTaken, check_url};
use raftwerk_peers::seeds::Seed;
use raftwerk_wire::client::{Problem, Status};
use raftwerk_wire::problem::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// Pause between two rounds.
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
        founders,
        urls,
    } = assignment;
    if is_new {
        let number = u128::from_str_radix(&cluster, 16);
        let number = number
            .map_err(|_| NodeError::Data(format!("{cluster:?} is not a valid cluster ID")))?;
        (options.id, options.cluster) = (id, ClusterId(number));
    } else if cluster != options.cluster.to_string() {
        // `raftwerk recover` has made another cluster of it.
        return Ok(());
    }
    if founders.contains(&id) {
        options.names.founder_seeds = std::mem::take(&mut options.join);
    }
    let knows_newer = options.data.join("addresses.json").exists();
    let urls = if knows_newer { Vec::new() } else { urls };
    options.cluster_info = Some(ClusterInfo { founders, urls });
    Ok(())
}

async fn obtain(options: &NodeOptions, socket: &TcpListener) -> Result<Assignment, NodeError> {
    // A certificate names the address of a node, so any id will do.
    let with_id = NodeOptions {
        id: 1,
        ..options.clone()
    };
    let checked = with_id.check().map_err(NodeError::Options)?;
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.note {
        warn!(parent: &logging::node(0), "{note}");
    }
    let tls = with_id.certificates(&checked)?;
    // The wait has no limit, so files may be renewed, and closed connections must be forgotten.
    if let Some(tls) = &tls {
        logging::node(0).in_scope(|| tls.follow());
    }
    let probes = open_for_probes(&mut options.listen_metrics_urls.clone(), tls.as_ref())?;
    let tls = tls.filter(|_| options.listen_tls);
    let record = record::read(&options.data)?.map_or_else(|| record::new(false), Ok)?;
    record::write(&record, &options.data)?;
    let search = Search {
        record,
        url: options.advertise.clone().unwrap_or_default(),
        expect: options.placement.expect,
        cluster: (!options.names.any_cluster).then_some(options.cluster),
    };
    let (shown, state) = watch::channel(search.shown());
    let driver = Driver {
        options,
        client: Client::of_node(tls.clone()),
        search,
        shown,
    };
    lobby::serve(socket, tls, probes, state, driver.run())
        .await
        .map_err(|why| NodeError::Listen(format!("cannot listen: {why}")))?
}

/// Gives a search its network and its disk.
struct Driver<'a> {
    options: &'a NodeOptions,
    client: Client,
    search: Search,
    shown: watch::Sender<Newcomer>,
}

/// The result of a round, or what the node waits for.
type Round = Result<Assignment, String>;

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
        let (until, mut logged) = (Instant::now() + JOIN, String::new());
        loop {
            match self.round().await? {
                Ok(assignment) => {
                    self.search.record.assignment = Some(assignment.clone());
                    record::write(&self.search.record, &self.options.data)?;
                    let span = logging::node(assignment.id);
                    info!(parent: &span, "assigned a node ID by cluster {}", assignment.cluster);
                    return Ok(assignment);
                }
                Err(why) if self.options.placement.expect.is_none() && Instant::now() >= until => {
                    return Err(NodeError::Options(vec![format!(
                        "cannot join: this node {why}"
                    )]));
                }
                Err(why) if why != logged => {
                    info!(parent: &logging::node(0), "{why}");
                    logged = why;
                }
                Err(_) => {}
            }
            sleep(PAUSE).await;
        }
    }

    async fn round(&mut self) -> Result<Round, NodeError> {
        let (survey, seeds) = lobby::survey(self.options, &self.client).await;
        let drawn = ClusterId(new_id()?.into());
        Ok(match self.search.decide(&survey, drawn) {
            Decision::Wait(why) => Err(why),
            Decision::Plan(plan, line) => {
                self.search.record.plan = plan;
                record::write(&self.search.record, &self.options.data)?;
                self.shown.send_replace(self.search.shown());
                Err(line.to_string())
            }
            Decision::AskForId(members) => {
                let members = members.into_iter();
                let members = members.map(|at| (&seeds[at], &survey.members[at]));
                let members = Vec::from_iter(members);
                match self.own_member(&members) {
                    Ok(Some(assignment)) => Ok(assignment),
                    Ok(None) => self.ask_for_id(members).await,
                    Err(err) => {
                        return Err(NodeError::Options(vec![format!("cannot join: {err}")]));
                    }
                }
            }
            Decision::Start(assignment) => Ok(assignment),
        })
    }

    /// The ID that `member add` registered for this node's URL. Fails if the URL belongs to a member that
    /// has run before.
    fn own_member(&self, members: &[(&Seed, &Status)]) -> Result<Option<Assignment>, UrlTaken> {
        // With --expect, nodes add themselves, and reuse the addresses of dead ones.
        if self.search.expect.is_some() {
            return Ok(None);
        }
        // A member that any node has seen may have voted, so its ID cannot go to an empty disk.
        let added = |status: &Status| {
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
            if let Some(id) = added(status)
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
    async fn ask_for_id(&self, members: Vec<(&Seed, &Status)>) -> Round {
        let mut why = String::new();
        for (seed, status) in members {
            match self.reserve_id(seed).await {
                Ok(id) => return Ok(Assignment::new(id, status)),
                Err(error) => {
                    why = format!(
                        "waits for an id from cluster {}: {seed}: {error}",
                        status.cluster
                    );
                }
            }
        }
        Err(why)
    }

    async fn reserve_id(&self, seed: &Seed) -> Result<u64, ReserveError> {
        let response = seed
            .ask(&self.client, Method::POST, "/v1/cluster/ids", &[])
            .await?;
        match serde_json::from_slice::<Problem>(&response.body) {
            Ok(problem) if problem.error_kind() == ErrorKind::NoSuchPath => Err(ReserveError::Unsupported),
            Ok(problem) => Err(ReserveError::Rejected(problem.detail)),
            Err(_) => serde_json::from_slice(&response.body)
                .map_err(|_| ReserveError::InvalidResponse(response.status)),
        }
    }
}
