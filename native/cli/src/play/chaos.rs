//! The supervisor's `POST /v1/chaos`: injects faults into real processes.
//!
//! Process faults (crash, restart, freeze, thaw) use signals. Link and timer faults are forwarded
//! to the nodes. Link cuts are remembered, so a node that was down or frozen receives them once it
//! responds again. The response lists completed and pending changes separately.

use super::cuts::{Cuts, LinkChanges, LinkState, PartitionError, partition};
use super::fleet::{Fleet, FleetError};
use super::print_line;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use raftwerk_api::limits::JSON_BODY_BYTES;
use raftwerk_api::problems;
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

/// How long a node may take to apply a fault.
const FAULT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a restarted node may take to respond.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Applies faults to the supervised nodes.
#[derive(Clone)]
pub struct FaultHandler {
    fleet: Arc<Fleet>,
    client: Client,
    cuts: Arc<Mutex<Cuts>>,
}

/// The result of sending link changes to one node.
struct SyncOutcome {
    node: u64,
    /// The peers whose links the node has changed, each with the link's new state.
    applied: Vec<(u64, LinkState)>,
    error: Option<ApiError>,
}

/// The response body.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct FaultReport {
    /// One sentence per completed change.
    done: Vec<String>,
    /// Changes that are waiting for a node to restart or resume.
    pending: Vec<String>,
}

/// `POST /v1/chaos`.
pub async fn chaos(State(handler): State<FaultHandler>, body: Body) -> Result<Response, ApiError> {
    let body = request_body::read_limited(body, JSON_BODY_BYTES).await?;
    let fault: Chaos = serde_json::from_slice(&body).map_err(|err| problems::bad_fault(&err))?;
    let done = handler.apply(fault).await?;
    let content_type = [(header::CONTENT_TYPE, "application/json")];
    let text = serde_json::to_vec(&done).expect("strings should serialize");
    Ok((content_type, text).into_response())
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

    /// Applies one fault to the node processes or their links, and describes the result.
    async fn apply(&self, fault: Chaos) -> Result<FaultReport, ApiError> {
        match fault {
            Chaos::Crash { node } => {
                let pid = self.fleet.crash(node).await?;
                Ok(completed(format!("node {node}: killed process {pid}")))
            }
            Chaos::Restart { node } => self.restart(node).await,
            Chaos::Freeze { node } => {
                let pid = self.fleet.freeze(node)?;
                Ok(completed(format!("node {node}: froze process {pid}")))
            }
            Chaos::Thaw { node } => {
                let pid = self.fleet.thaw(node)?;
                self.sync_links_when_up(node);
                Ok(completed(format!("node {node}: process {pid} continues")))
            }
            Chaos::Cut { from, to } => self.set_link(from, to, LinkState::Cut).await,
            Chaos::Restore { from, to } => self.set_link(from, to, LinkState::Open).await,
            Chaos::Partition { groups } => {
                let requested = partition(&self.fleet.ids(), &groups)?;
                let description = format!(
                    "the network is split: {} directions are cut",
                    requested.len()
                );
                self.replace_cuts(requested, description).await
            }
            Chaos::Heal {} => {
                self.replace_cuts(BTreeSet::new(), "every link is open".to_string())
                    .await
            }
            Chaos::TimeOut { node } => self.time_out(node).await,
        }
    }

    async fn restart(&self, node: u64) -> Result<FaultReport, ApiError> {
        self.fleet.wait_for_exit(node).await;
        let mut cuts = self.cuts.lock().await;
        let pid = self.fleet.restart(node)?;
        cuts.mark_restarted(node);
        self.sync_links_when_up(node);
        Ok(completed(format!("node {node}: started as process {pid}")))
    }

    /// Applies a node's pending link changes in the background once it responds.
    fn sync_links_when_up(&self, node: u64) {
        let handler = self.clone();
        tokio::spawn(async move {
            if !handler
                .fleet
                .wait_until_responsive(node, STARTUP_TIMEOUT)
                .await
            {
                return;
            }
            let mut cuts = handler.cuts.lock().await;
            if handler.sync_links(&mut cuts, &[node]).await.is_err() {
                print_line(&format!(
                    "Node {node} did not apply the link faults; heal the network or cut the links \
                     again."
                ));
            }
        });
    }

    /// Cuts or restores the link in one direction. The sending node applies the change.
    async fn set_link(
        &self,
        from: u64,
        to: u64,
        state: LinkState,
    ) -> Result<FaultReport, ApiError> {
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
        let (has_changed, state_name) = match state {
            LinkState::Cut => (cuts.cut((from, to)), "cut"),
            LinkState::Open => (cuts.restore((from, to)), "open"),
        };
        let pending = self.sync_links(&mut cuts, &[from]).await?;
        let verb = if has_changed { "is" } else { "was already" };
        let done = vec![format!("the link from {from} to {to} {verb} {state_name}")];
        Ok(FaultReport { done, pending })
    }

    /// Makes `requested` the complete set of cut links, and updates every node.
    async fn replace_cuts(
        &self,
        requested: BTreeSet<(u64, u64)>,
        description: String,
    ) -> Result<FaultReport, ApiError> {
        let mut cuts = self.cuts.lock().await;
        cuts.replace(requested);
        let pending = self.sync_links(&mut cuts, &self.fleet.ids()).await?;
        Ok(FaultReport {
            done: vec![description],
            pending,
        })
    }

    /// Applies pending link changes to these nodes concurrently. Returns a message for each node
    /// that is down or frozen.
    async fn sync_links(
        &self,
        cuts: &mut MutexGuard<'_, Cuts>,
        nodes: &[u64],
    ) -> Result<Vec<String>, ApiError> {
        let mut pending = Vec::new();
        let mut tasks = JoinSet::new();
        for &node in nodes {
            let changes = cuts.pending_changes(node);
            if changes == LinkChanges::default() {
                continue;
            }
            match self
                .fleet
                .condition(node)
                .ok_or(FleetError::NoSuchNode(node))?
            {
                NodeCondition::Up => {
                    let handler = self.clone();
                    tasks.spawn(async move { handler.send_link_changes(node, changes).await });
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
        let mut first_error = None;
        while let Some(joined) = tasks.join_next().await {
            // Tasks are never cancelled here, and a panic prints its own message.
            let Ok(outcome) = joined else {
                continue;
            };
            for (peer, state) in outcome.applied {
                cuts.mark_applied(outcome.node, peer, state);
            }
            first_error = first_error.or(outcome.error);
        }
        first_error.map_or(Ok(pending), Err)
    }

    /// Sends one node its link changes, and stops at the first error.
    async fn send_link_changes(self, node: u64, changes: LinkChanges) -> SyncOutcome {
        let mut outcome = SyncOutcome {
            node,
            applied: Vec::new(),
            error: None,
        };
        if !self.fleet.wait_until_responsive(node, FAULT_TIMEOUT).await {
            let detail =
                format!("node {node} does not respond; its links are set when it restarts");
            outcome.error = Some(ApiError::new(ErrorKind::NoAnswer, detail));
            return outcome;
        }
        let cut = changes.cut.into_iter().map(|to| (to, LinkState::Cut));
        let restore = changes.restore.into_iter().map(|to| (to, LinkState::Open));
        for (to, state) in cut.chain(restore) {
            let fault = match state {
                LinkState::Cut => Chaos::Cut { from: node, to },
                LinkState::Open => Chaos::Restore { from: node, to },
            };
            if let Err(error) = self.send_fault(node, &fault).await {
                outcome.error = Some(error);
                break;
            }
            outcome.applied.push((to, state));
        }
        outcome
    }

    /// Fires a running node's election timer.
    async fn time_out(&self, node: u64) -> Result<FaultReport, ApiError> {
        match self
            .fleet
            .condition(node)
            .ok_or(FleetError::NoSuchNode(node))?
        {
            NodeCondition::Up => {}
            NodeCondition::Frozen => {
                let message = format!("node {node} is frozen; thaw it first");
                return Err(FleetError::WrongState(message).into());
            }
            _ => {
                return Err(FleetError::WrongState(format!(
                    "node {node} is down; restart it first"
                ))
                .into());
            }
        }
        self.send_fault(node, &Chaos::TimeOut { node }).await?;
        Ok(completed(format!("node {node}: its election timer fired")))
    }

    /// Forwards a fault to the node that applies it.
    async fn send_fault(&self, node: u64, fault: &Chaos) -> Result<(), ApiError> {
        let url = self.fleet.url(node).ok_or(FleetError::NoSuchNode(node))?;
        let content_type = HeaderValue::from_static("application/json");
        let mut headers = HeaderMap::from_iter([(header::CONTENT_TYPE, content_type)]);
        raftwerk_api::auth::login::supervisor::sign(&mut headers);
        let body = serde_json::to_vec(fault).expect("a fault should serialize");
        let limits = Limits {
            connect: FAULT_TIMEOUT,
            total: FAULT_TIMEOUT,
            body: 1 << 16,
        };
        let url = format!("{url}/v1/chaos");
        let sent = self
            .client
            .request(Method::POST, &url, headers, body, limits)
            .await;
        let response =
            sent.map_err(|err| ApiError::new(ErrorKind::NoAnswer, format!("node {node}: {err}")))?;
        if response.status.is_success() {
            return Ok(());
        }
        let problem = serde_json::from_slice::<Problem>(&response.body);
        let detail = problem.map_or_else(|_| response.status.to_string(), |problem| problem.detail);
        // A node's 409 is relayed as 409 (`Refused`). Any other error becomes 502 (`RefusedByNode`).
        let kind = match response.status {
            StatusCode::CONFLICT => ErrorKind::Refused,
            _ => ErrorKind::RefusedByNode,
        };
        Err(ApiError::new(
            kind,
            format!("node {node} refused: {detail}"),
        ))
    }
}

fn completed(done: String) -> FaultReport {
    FaultReport {
        done: vec![done],
        pending: Vec::new(),
    }
}

impl From<FleetError> for ApiError {
    fn from(fleet_error: FleetError) -> ApiError {
        match fleet_error {
            FleetError::NoSuchNode(node) => {
                let detail = format!("there is no node {node}");
                ApiError::new(ErrorKind::NoSuchNode, detail)
            }
            FleetError::WrongState(reason) => ApiError::new(ErrorKind::Refused, reason),
            FleetError::Failed(reason) => ApiError::new(ErrorKind::Failed, reason),
        }
    }
}

impl From<PartitionError> for ApiError {
    fn from(error: PartitionError) -> ApiError {
        match error {
            PartitionError::NoSuchNode(node) => FleetError::NoSuchNode(node).into(),
            PartitionError::Duplicate(node) => {
                ApiError::new(ErrorKind::BadFault, format!("node {node} is listed twice"))
            }
        }
    }
}
