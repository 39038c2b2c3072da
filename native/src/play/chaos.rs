//! `POST /v1/chaos` of the supervisor: real faults on real processes.
//!
//! Faults of a process (crash, restart, freeze, thaw) are carried out with signals. Faults of links
//! and timers are passed to the nodes. Cuts are remembered: a node that was down or frozen receives
//! them when it answers again. Guarantees: the answer says what was done and what is still to come,
//! and never reports as done what was not.

use super::cuts::{Cuts, Orders, PartitionError, partition};
use super::fleet::{Fleet, FleetError};
use super::say;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use raftwerk_api::limits::JSON_BODY_BYTES;
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::problem::ApiError;
use raftwerk_net::request_body;
use raftwerk_wire::client::Problem;
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::view::NodeCondition;
use serde::Serialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::JoinSet;

/// A node carries out an order within this time.
const ORDER: Duration = Duration::from_secs(2);
/// A node that was started answers within this time.
const START: Duration = Duration::from_secs(30);

/// Carries out faults.
#[derive(Clone)]
pub struct FaultHandler {
    fleet: Arc<Fleet>,
    client: Client,
    cuts: Arc<Mutex<Cuts>>,
}

/// The answer.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct FaultReport {
    /// What was done, one sentence each.
    done: Vec<String>,
    /// What will be done as soon as a node can do it.
    pending: Vec<String>,
}

/// `POST /v1/chaos`.
pub async fn chaos(State(handler): State<FaultHandler>, body: Body) -> Result<Response, ApiError> {
    let body = request_body::read_limited(body, JSON_BODY_BYTES).await?;
    let fault: Chaos = serde_json::from_slice(&body).map_err(|why| ApiError::bad_fault(&why))?;
    let done = handler.carry_out(fault).await?;
    let form = [(header::CONTENT_TYPE, "application/json")];
    let text = serde_json::to_vec(&done).expect("sentences make JSON");
    Ok((form, text).into_response())
}

impl FaultHandler {
    /// A handler that has cut no links yet.
    #[must_use]
    pub fn new(fleet: Arc<Fleet>, client: Client) -> FaultHandler {
        FaultHandler {
            fleet,
            client,
            cuts: Arc::default(),
        }
    }

    async fn carry_out(&self, fault: Chaos) -> Result<FaultReport, ApiError> {
        match fault {
            Chaos::Crash { node } => {
                let pid = self.fleet.crash(node).await?;
                Ok(one(format!("node {node}: killed process {pid}")))
            }
            Chaos::Restart { node } => self.restart(node).await,
            Chaos::Freeze { node } => {
                let pid = self.fleet.freeze(node)?;
                Ok(one(format!("node {node}: froze process {pid}")))
            }
            Chaos::Thaw { node } => {
                let pid = self.fleet.thaw(node)?;
                self.catch_up(node);
                Ok(one(format!("node {node}: process {pid} continues")))
            }
            Chaos::Cut { from, to } => self.link(from, to, true).await,
            Chaos::Restore { from, to } => self.link(from, to, false).await,
            Chaos::Partition { groups } => {
                let wanted = partition(&self.fleet.ids(), &groups)?;
                let what = format!("the network is split: {} directions are cut", wanted.len());
                self.replace(wanted, what).await
            }
            Chaos::Heal {} => {
                self.replace(BTreeSet::new(), "every link is open".to_string())
                    .await
            }
            Chaos::TimeOut { node } => self.time_out(node).await,
        }
    }

    async fn restart(&self, node: u64) -> Result<FaultReport, ApiError> {
        let mut cuts = self.cuts.lock().await;
        let pid = self.fleet.restart(node)?;
        cuts.forgotten(node);
        self.catch_up(node);
        Ok(one(format!("node {node}: started as process {pid}")))
    }

    /// Sends a node its cuts as soon as it answers.
    fn catch_up(&self, node: u64) {
        let handler = self.clone();
        tokio::spawn(async move {
            if !handler.fleet.answers(node, START).await {
                return;
            }
            let mut cuts = handler.cuts.lock().await;
            if handler.send_orders(&mut cuts, &[node]).await.is_err() {
                say(&format!(
                    "Node {node} did not apply the link faults; heal the network or cut the links \
                     again."
                ));
            }
        });
    }

    async fn link(&self, from: u64, to: u64, cut: bool) -> Result<FaultReport, ApiError> {
        for node in [from, to] {
            self.fleet
                .condition(node)
                .ok_or(FleetError::NoSuchNode(node))?;
        }
        if from == to {
            let detail = format!("node {from} has no link to itself");
            return Err(ApiError::new(ErrorKind::BadFault, detail));
        }
        let mut cuts = self.cuts.lock().await;
        let new = if cut {
            cuts.cut((from, to))
        } else {
            cuts.restore((from, to))
        };
        let pending = self.send_orders(&mut cuts, &[from]).await?;
        let state = if cut { "cut" } else { "open" };
        let when = if new { "is" } else { "was already" };
        let done = vec![format!("the link from {from} to {to} {when} {state}")];
        Ok(FaultReport { done, pending })
    }

    async fn replace(
        &self,
        wanted: BTreeSet<(u64, u64)>,
        what: String,
    ) -> Result<FaultReport, ApiError> {
        let mut cuts = self.cuts.lock().await;
        cuts.replace(wanted);
        let pending = self.send_orders(&mut cuts, &self.fleet.ids()).await?;
        Ok(FaultReport {
            done: vec![what],
            pending,
        })
    }

    /// Sends each node its orders, all at the same time. Returns what has to wait.
    async fn send_orders(
        &self,
        cuts: &mut MutexGuard<'_, Cuts>,
        nodes: &[u64],
    ) -> Result<Vec<String>, ApiError> {
        let (mut pending, mut at_work) = (Vec::new(), JoinSet::new());
        for &node in nodes {
            let orders = cuts.orders(node);
            if orders == Orders::default() {
                continue;
            }
            match self
                .fleet
                .condition(node)
                .ok_or(FleetError::NoSuchNode(node))?
                .0
            {
                NodeCondition::Up => {
                    let handler = self.clone();
                    at_work.spawn(async move { handler.order(node, orders).await });
                }
                NodeCondition::Frozen => pending.push(format!(
                    "node {node} is frozen; the change applies when it resumes"
                )),
                _ => pending.push(format!(
                    "node {node} is down; the change applies when it \
                                           restarts"
                )),
            }
        }
        let mut failed = None;
        while let Some(ended) = at_work.join_next().await {
            // Tasks are never cancelled here, and a panic prints its own message.
            let Ok((node, carried_out, error)) = ended else {
                continue;
            };
            for (to, cut) in carried_out {
                cuts.carried_out(node, to, cut);
            }
            failed = failed.or(error);
        }
        failed.map_or(Ok(pending), Err)
    }

    /// Sends one node its orders. Returns those that it carried out, and what went wrong.
    async fn order(self, node: u64, orders: Orders) -> (u64, Vec<(u64, bool)>, Option<ApiError>) {
        let mut carried_out = Vec::new();
        if !self.fleet.answers(node, ORDER).await {
            let detail =
                format!("node {node} does not respond; its links are set when it restarts");
            return (
                node,
                carried_out,
                Some(ApiError::new(ErrorKind::NoAnswer, detail)),
            );
        }
        let cut = orders
            .cut
            .into_iter()
            .map(|to| (to, true, Chaos::Cut { from: node, to }));
        let restore = orders
            .restore
            .into_iter()
            .map(|to| (to, false, Chaos::Restore { from: node, to }));
        for (to, cut, fault) in cut.chain(restore) {
            match self.send_fault(node, &fault).await {
                Ok(()) => carried_out.push((to, cut)),
                Err(error) => return (node, carried_out, Some(error)),
            }
        }
        (node, carried_out, None)
    }

    async fn time_out(&self, node: u64) -> Result<FaultReport, ApiError> {
        match self
            .fleet
            .condition(node)
            .ok_or(FleetError::NoSuchNode(node))?
            .0
        {
            NodeCondition::Up => {}
            NodeCondition::Frozen => {
                let why = format!("node {node} is frozen; thaw it first");
                return Err(FleetError::Refused(why).into());
            }
            _ => {
                return Err(
                    FleetError::Refused(format!("node {node} is down; restart it first")).into(),
                );
            }
        }
        self.send_fault(node, &Chaos::TimeOut { node }).await?;
        Ok(one(format!("node {node}: its election timer fired")))
    }

    /// Sends a fault to the node that has to carry it out.
    async fn send_fault(&self, node: u64, fault: &Chaos) -> Result<(), ApiError> {
        let (_, url) = self
            .fleet
            .condition(node)
            .ok_or(FleetError::NoSuchNode(node))?;
        let form = HeaderValue::from_static("application/json");
        let mut headers = HeaderMap::from_iter([(header::CONTENT_TYPE, form)]);
        raftwerk_api::login::supervisor::sign(&mut headers);
        let body = serde_json::to_vec(fault).expect("a fault has text keys only");
        let limits = Limits {
            connect: ORDER,
            total: ORDER,
            body: 1 << 16,
        };
        let url = format!("{url}/v1/chaos");
        let sent = self
            .client
            .request(Method::POST, &url, headers, body, limits)
            .await;
        let answer =
            sent.map_err(|why| ApiError::new(ErrorKind::NoAnswer, format!("node {node}: {why}")))?;
        if answer.status.is_success() {
            return Ok(());
        }
        let problem = serde_json::from_slice::<Problem>(&answer.body);
        let detail = problem.map_or_else(|_| answer.status.to_string(), |problem| problem.detail);
        let kind = match answer.status {
            StatusCode::CONFLICT => ErrorKind::Refused,
            _ => ErrorKind::RefusedByNode,
        };
        Err(ApiError::new(
            kind,
            format!("node {node} refused: {detail}"),
        ))
    }
}

fn one(done: String) -> FaultReport {
    FaultReport {
        done: vec![done],
        pending: Vec::new(),
    }
}

impl From<FleetError> for ApiError {
    fn from(cannot: FleetError) -> ApiError {
        match cannot {
            FleetError::NoSuchNode(node) => {
                let detail = format!("there is no node {node}");
                ApiError::new(ErrorKind::NoSuchNode, detail)
            }
            FleetError::Refused(why) => ApiError::new(ErrorKind::Refused, why),
            FleetError::Failed(why) => ApiError::new(ErrorKind::Failed, why),
        }
    }
}

impl From<PartitionError> for ApiError {
    fn from(error: PartitionError) -> ApiError {
        match error {
            PartitionError::NoSuchNode(node) => FleetError::NoSuchNode(node).into(),
            PartitionError::Twice(node) => {
                ApiError::new(ErrorKind::BadFault, format!("node {node} is listed twice"))
            }
        }
    }
}
