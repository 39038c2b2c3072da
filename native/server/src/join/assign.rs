//! Gets an id and a cluster for a node without `--id`: from a cluster that it sees, or else by
//! `founding` one. Afterwards the node starts as if flags had named them.

use super::founding::{self, Newcomer, Plan, Step};
use super::lobby::{self, Survey};
use super::record::{Assignment, Record};
use crate::limits::JOIN;
use crate::logging;
use crate::options::{ClusterInfo, NodeOptions};
use axum::http::Method;
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{DataDir, new_id};
use raftwerk_net::client::Client;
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
    let assignment = match Record::read(&options.data)?.and_then(|record| record.assignment) {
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
            .map_err(|_| NodeError::Data(format!("{cluster:?} is not the id of a cluster")))?;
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
    let tls = with_id
        .certificates(&checked)?
        .filter(|_| options.listen_tls);
    let record = Record::read(&options.data)?.map_or_else(|| Record::new(false), Ok)?;
    record.write(&options.data)?;
    let may_found = options.names.any_cluster && !record.was_member;
    let (shown, state) = watch::channel(Newcomer {
        token: record.token,
        url: options.advertise.clone().unwrap_or_default(),
        expect: options.placement.expect.filter(|_| may_found),
        plan: record.plan.clone(),
    });
    let client = Client::of_node(tls.clone());
    let search = Search {
        options,
        client,
        record,
        shown,
    };
    tokio::select! {
        assignment = search.run() => assignment,
        Err(why) = lobby::serve(socket, tls, state) => Err(NodeError::Listen(format!("cannot listen: {why}"))),
    }
}

/// A node that looks for its cluster.
struct Search<'a> {
    options: &'a NodeOptions,
    client: Client,
    record: Record,
    shown: watch::Sender<Newcomer>,
}

/// The result of a round, or what the node waits for.
type Round = Result<Assignment, String>;

impl Search<'_> {
    async fn run(mut self) -> Result<Assignment, NodeError> {
        let (until, mut logged) = (Instant::now() + JOIN, String::new());
        loop {
            let survey = Survey::take(self.options, &self.client).await;
            let round = if survey.members.is_empty() {
                self.found(survey)?
            } else {
                self.join(survey.members).await
            };
            match round {
                Ok(assignment) => {
                    self.record.assignment = Some(assignment.clone());
                    self.record.write(&self.options.data)?;
                    let span = logging::node(assignment.id);
                    info!(parent: &span, "got its id in cluster {}", assignment.cluster);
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

    fn found(&mut self, mut survey: Survey) -> Result<Round, NodeError> {
        survey
            .newcomers
            .retain(|other| other.token != self.record.token);
        let step = founding::step(&self.shown.borrow(), &survey.newcomers, &survey.silent);
        let (plan, line) = match step {
            Step::Wait(why) => return Ok(Err(why)),
            Step::Found(plan) => {
                let url = |other: Newcomer| Some((plan.id_of(other.token)?, other.url));
                return Ok(Ok(Assignment {
                    id: 1,
                    urls: survey.newcomers.into_iter().filter_map(url).collect(),
                    founders: (1..=plan.founders.len() as u64).collect(),
                    cluster: plan.cluster,
                }));
            }
            Step::Propose(founders) => {
                let cluster = ClusterId(new_id().map_err(NodeError::Fenced)?.into()).to_string();
                (Some(Plan { cluster, founders }), founding::PROPOSED)
            }
            Step::Accept(plan) => (Some(plan), founding::AGREED),
            Step::DropPlan => (None, "begins again: the nodes have changed"),
        };
        // On disk before any other node sees it.
        self.record.plan.clone_from(&plan);
        self.record.write(&self.options.data)?;
        self.shown.send_modify(|me| me.plan = plan);
        Ok(Err(line.to_string()))
    }

    async fn join(&self, mut members: Vec<(Seed, Status)>) -> Round {
        if let Some(plan) = &self.record.plan
            && let Some(id) = plan.id_of(self.record.token)
            && let Some((_, status)) = members
                .iter()
                .find(|(_, status)| status.cluster == plan.cluster)
        {
            return Ok(assignment(id, status));
        }
        let given = self.options.cluster.to_string();
        members.retain(|(_, status)| self.options.names.any_cluster || status.cluster == given);
        let Some((_, first)) = members.first() else {
            return Err(format!(
                "found only nodes of another cluster than {given}: check --cluster"
            ));
        };
        if let Some((_, other)) = members
            .iter()
            .find(|(_, other)| other.cluster != first.cluster)
        {
            return Err(format!(
                "found the clusters {} and {}: choose one with --cluster",
                first.cluster, other.cluster
            ));
        }
        let mut why = "it has no leader".to_string();
        // One after the other, since each answer uses up an id.
        for (seed, status) in members.iter().filter(|(_, status)| status.leader.is_some()) {
            match self.reserve_id(seed).await {
                Ok(id) => return Ok(assignment(id, status)),
                Err(error) => why = format!("{seed}: {error}"),
            }
        }
        Err(format!(
            "waits for an id from cluster {}: {why}",
            first.cluster
        ))
    }

    async fn reserve_id(&self, seed: &Seed) -> Result<u64, String> {
        let answer = seed
            .ask(&self.client, Method::POST, "/v1/cluster/ids", &[])
            .await?;
        match serde_json::from_slice::<Problem>(&answer.body) {
            Ok(problem) if problem.error_kind() == ErrorKind::NoSuchPath => {
                Err("its version assigns no ids: upgrade it, or use --id and --cluster".to_string())
            }
            Ok(problem) => Err(problem.detail),
            Err(_) => serde_json::from_slice(&answer.body)
                .map_err(|_| format!("it answered {} without an id", answer.status)),
        }
    }
}

fn assignment(id: u64, status: &Status) -> Assignment {
    let known = status
        .members
        .iter()
        .filter(|member| !member.url.is_empty());
    Assignment {
        id,
        cluster: status.cluster.clone(),
        founders: status.founders.clone(),
        urls: known
            .map(|member| (member.id, member.url.clone()))
            .collect(),
    }
}
