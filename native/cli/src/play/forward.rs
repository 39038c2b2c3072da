//! Chooses the node for each request on the supervisor's port: the one in `?node=N`, or else the leader
//! and then any running node. A request fails over only if it was not sent or is idempotent.

use super::event_hub::EventHub;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use raftwerk_api::http::reverse_proxy::ProxyRequest;
use raftwerk_api::limits::GRACE;
use raftwerk_channels::leadership;
use raftwerk_net::budget::share;
use raftwerk_net::client::{Client, ClientError};
use raftwerk_net::open_files::SocketLimits;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_wire::client::{HEADER_NODE, Problem};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::view::NodeCondition;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

/// Largest body that is forwarded; the node checks the exact limit.
const MAX_BODY_BYTES: usize = raftwerk_wire::access::MAX_ACCESS_FILE_BYTES + (64 << 10);
/// The maximum number of nodes tried for one request.
const MAX_ATTEMPTS: usize = 3;
/// The timeout for all attempts together, slightly longer than a node's own request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
/// For a streaming response, the timeout for its headers and the longest gap within its body.
const STREAM_TIMEOUT: Duration = Duration::from_secs(30);

/// Proxies client requests to the nodes.
#[derive(Clone)]
pub struct Forwarder {
    /// Knows which nodes run, and which one leads.
    pub hub: Arc<EventHub>,
    /// Connections to nodes.
    pub client: Client,
}

/// Forwards a client API request to a node and returns its response.
pub async fn forward(State(forwarder): State<Forwarder>, request: Request) -> Response {
    let response = forwarder.forward(request).await;
    response.unwrap_or_else(IntoResponse::into_response)
}

/// Limits the number of proxied watches. Each watch uses two sockets in this process, one to the
/// client and one to the node, so watches can take at most half of the client sockets.
static WATCHES: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(SocketLimits::current().clients / 4));

/// Proxies a watch until its node freezes or exits. The client then resumes at another node.
pub async fn watch(State(forwarder): State<Forwarder>, request: Request) -> Response {
    let Ok(permit) = WATCHES.try_acquire() else {
        share::capacity().watches.report();
        let message =
            "too many watches are open on this port; close one or connect directly to a node";
        return Limit::Watches.overloaded(message).into_response();
    };
    let response = forward(State(forwarder.clone()), request).await;
    let node = response.headers().get(HEADER_NODE);
    let node = node.and_then(|node| node.to_str().ok()?.parse().ok());
    let Some(node) = node.filter(|_| response.status().is_success()) else {
        return response;
    };
    let down = async move {
        forwarder.wait_until_down(node).await;
        drop(permit);
    };
    response.map(|body| Body::from_stream(body.into_data_stream().take_until(down)))
}

/// Filters the response to a retry, after an earlier attempt whose outcome is unknown. Returns
/// `None` for an error that would suggest that nothing was done, although the earlier attempt may
/// have been applied.
async fn if_conclusive(response: Response, is_write: bool) -> Option<Response> {
    let status = response.status();
    if status.is_server_error() {
        return None;
    }
    if !is_write || !status.is_client_error() {
        return Some(response);
    }
    // The status is not enough: 404 can mean a missing key or a missing range.
    let (head, body) = response.into_parts();
    let body = to_bytes(body, MAX_BODY_BYTES).await.ok()?;
    let problem: Problem = serde_json::from_slice(&body).ok()?;
    if may_reject_only_the_retry(problem.error_kind()) {
        return None;
    }
    Some(Response::from_parts(head, Body::from(body)))
}

/// Whether this error can reject a retried write although an earlier attempt was applied. A node
/// returns these errors before it checks the client's session for a duplicate, and their causes
/// (permissions, ranges, members or the connection) can change between attempts.
fn may_reject_only_the_retry(kind: ErrorKind) -> bool {
    use ErrorKind::{AcrossRanges, BrokenBody, NoSuchRange, NotLeader, SlowBody, TooOld};
    let is_denied = matches!(kind.status(), 401 | 403);
    is_denied
        || matches!(
            kind,
            NoSuchRange | AcrossRanges | TooOld | NotLeader | SlowBody | BrokenBody
        )
}

impl Forwarder {
    /// Tries up to [`MAX_ATTEMPTS`] nodes, moving on only if the request is safe to repeat.
    async fn forward(&self, request: Request) -> Result<Response, ApiError> {
        let is_write = !request.method().is_safe();
        let request = ProxyRequest::read(request, MAX_BODY_BYTES).await?;
        let deadline = Instant::now()
            + if request.is_streaming() {
                STREAM_TIMEOUT
            } else {
                REQUEST_TIMEOUT
            };
        let mut tried = Vec::new();
        let mut failure = None;
        while tried.len() < MAX_ATTEMPTS && Instant::now() < deadline {
            // A request with `?node=N` gets one attempt. Other requests move on to the next untried
            // node.
            let node = match request.node {
                Some(node) if tried.is_empty() => Some(self.require_running(node)?),
                Some(_) => None,
                None => self
                    .candidates()
                    .into_iter()
                    .find(|node| !tried.contains(node)),
            };
            let Some(node) = node else { break };
            tried.push(node);
            // An earlier attempt may have been executed although its response was lost. An error
            // from this attempt would wrongly tell the client that nothing happened, so in that case
            // only a conclusive response is returned.
            let is_outcome_unknown = matches!(failure, Some(ClientError::Unknown(_)));
            match self.attempt(node, &request, deadline).await {
                Ok(response) if is_outcome_unknown => {
                    if let Some(response) = if_conclusive(response, is_write).await {
                        return Ok(response);
                    }
                }
                Ok(response) => return Ok(response),
                // This attempt was not sent. Keep an earlier error, because that attempt's outcome
                // may be unknown.
                Err(error @ (ClientError::NotSent(_) | ClientError::Invalid(_))) => {
                    failure = failure.or(Some(error))
                }
                Err(error @ ClientError::Unknown(_)) if request.is_idempotent() => {
                    failure = Some(error)
                }
                Err(error) => return Err(request.error(error)),
            }
        }
        Err(match failure {
            Some(error) => request.error(error),
            None => ApiError::new(
                ErrorKind::NoNode,
                "no node is running. Nothing was done; restart one in the web UI",
            ),
        })
    }

    /// Sends the request to one node, and stops waiting if that node freezes, exits or is deposed.
    async fn attempt(
        &self,
        node: u64,
        request: &ProxyRequest,
        deadline: Instant,
    ) -> Result<Response, ClientError> {
        let Some(url) = self.hub.fleet().url(node) else {
            return Err(ClientError::NotSent(format!("there is no node {node}")));
        };
        let timeout = deadline.saturating_duration_since(Instant::now());
        tokio::select! {
            response = request.send(&self.client, &url, timeout) => response,
            reason = self.wait_until_lost(node) => Err(ClientError::Unknown(reason)),
        }
    }

    /// Waits until the node is no longer expected to respond, and returns the reason.
    async fn wait_until_lost(&self, node: u64) -> String {
        let message = tokio::select! {
            () = self.wait_until_down(node) => format!("node {node} was frozen or exited during the \
                                                request"),
            () = self.wait_until_deposed(node) => {
                format!("the request went to node {node}, but another leader has since been \
                         elected")
            }
        };
        // The node's response may already be on its way.
        sleep(GRACE).await;
        message
    }

    /// Waits until the node is frozen or has exited.
    async fn wait_until_down(&self, node: u64) {
        let fleet = self.hub.fleet();
        let mut changes = fleet.changes();
        while fleet.is_up(node) {
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until another node becomes leader in a later term. If `node` is not the leader, this
    /// never returns: a follower notices a new leader by itself, and always responds.
    async fn wait_until_deposed(&self, node: u64) {
        let mut updates = self.hub.leaderships();
        let known = *updates.borrow();
        if known.leader != Some(NodeId(node)) {
            return std::future::pending().await;
        }
        leadership::wait_for_leader_after(&mut updates, known.term).await;
    }

    /// Running nodes, the leader first.
    fn candidates(&self) -> Vec<u64> {
        let processes = self.hub.fleet().processes();
        let up = processes
            .iter()
            .filter(|process| process.condition == NodeCondition::Up);
        let mut up: Vec<u64> = up.map(|process| process.node).collect();
        let leader = self.hub.leadership().leader;
        up.sort_by_key(|&node| Some(node) != leader.map(|id| id.0));
        up
    }

    /// Checks that the node selected with `?node=N` is running.
    fn require_running(&self, node: u64) -> Result<u64, ApiError> {
        let state = match self.hub.fleet().condition(node) {
            None => {
                let detail = format!("there is no node {node}");
                return Err(ApiError::new(ErrorKind::NoSuchNode, detail));
            }
            Some(NodeCondition::Up) => return Ok(node),
            Some(NodeCondition::Frozen) => "frozen",
            Some(_) => "down",
        };
        let detail = format!("node {node} is {state}. Nothing was done; try another node");
        Err(ApiError::new(ErrorKind::NodeDown, detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a retry that fails with `kind`, after an attempt with an unknown outcome. Returns
    /// the error that is relayed to the client, or `None` if the outcome remains unknown.
    async fn relayed(kind: ErrorKind, is_write: bool) -> Option<ErrorKind> {
        let response = ApiError::new(kind, "detail").into_response();
        let response = if_conclusive(response, is_write).await?;
        assert_eq!(response.status().as_u16(), kind.status());
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        let problem: Problem = serde_json::from_slice(&body).unwrap();
        Some(problem.error_kind())
    }

    const WRITE: bool = true;
    const READ: bool = false;

    /// A node returns these errors before it checks whether a write is a duplicate. So they do not
    /// show whether the first attempt was applied, and must not reach the client of a write.
    #[tokio::test]
    async fn rejection_before_the_session_lookup_is_relayed_only_for_reads() {
        for kind in [
            ErrorKind::NoSuchRange,
            ErrorKind::AcrossRanges,
            ErrorKind::TooOld,
            ErrorKind::SlowBody,
            ErrorKind::Unauthenticated,
            ErrorKind::Denied,
        ] {
            assert_eq!(relayed(kind, WRITE).await, None, "{kind:?}");
            assert_eq!(relayed(kind, READ).await, Some(kind));
        }
    }

    #[tokio::test]
    async fn result_of_a_write_is_relayed() {
        for kind in [
            ErrorKind::NotFound,
            ErrorKind::UnknownLease,
            ErrorKind::PreconditionFailed,
            ErrorKind::StaleSequence,
            ErrorKind::BadKey,
        ] {
            assert_eq!(relayed(kind, WRITE).await, Some(kind));
        }
        let success = Response::new(Body::empty());
        assert!(if_conclusive(success, WRITE).await.is_some());
    }

    #[tokio::test]
    async fn server_error_is_never_conclusive() {
        for is_write in [false, true] {
            assert_eq!(relayed(ErrorKind::NoLeader, is_write).await, None);
        }
    }
}
