//! The client API on the supervisor's port: each request is forwarded to a running node.
//!
//! It goes to the leader if one is known, otherwise to any running node; `?node=N` asks that node
//! and no other. The rule is that of a node: a request that was certainly not sent is tried
//! at the next node. One that may have been accepted is repeated only if that does no harm;
//! otherwise its outcome is reported as unknown at once. The supervisor does not wait for a node
//! that was frozen, has ended or no longer leads. A backup may be long: once it has begun, its
//! pieces are passed on as they arrive, and if it breaks off, so does the answer.

use super::board::Board;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::response::{IntoResponse, Response};
use raftwerk_api::limits::GRACE;
use raftwerk_api::{is_idempotent, unknown};
use raftwerk_channels::leadership;
use raftwerk_net::client::stream::{ResponseStream, begin};
use raftwerk_net::client::{Client, ClientError, Limits};
use raftwerk_net::problem::ApiError;
use raftwerk_net::proxy::{pass_back, passed, take_node};
use raftwerk_net::request_body;
use raftwerk_wire::problem::ErrorKind;

use raftwerk_wire::view::NodeCondition;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Largest body that is forwarded; the node checks the exact limit.
const BODY_BYTES: usize = raftwerk_api::limits::TXN_BYTES + (64 << 10);
/// How many nodes are tried for one request.
const TRIES: usize = 3;
/// Time limit for all tries together: a little more than a node takes to report a timeout.
const TOTAL: Duration = Duration::from_secs(6);
/// The same for a long answer until it begins; also the longest silence within it.
const SILENCE: Duration = Duration::from_secs(30);
/// Longest wait for a connection to a node.
const CONNECT: Duration = Duration::from_secs(1);
/// Largest answer that is returned.
const ANSWER_BYTES: usize = 16 << 20;

/// What the handler needs.
#[derive(Clone)]
pub struct Forwarder {
    /// Knows which nodes run, and which one leads.
    pub board: Arc<Board>,
    /// Connections to nodes.
    pub client: Client,
}

/// Forwards a request of the client API to a node, and returns the answer.
pub async fn forward(State(to): State<Forwarder>, request: Request) -> Response {
    let answer = to.forward(request, false).await;
    answer.unwrap_or_else(IntoResponse::into_response)
}

/// The same for a `GET` whose answer may be longer than [`ANSWER_BYTES`].
pub async fn forward_long(State(to): State<Forwarder>, request: Request) -> Response {
    let answer = to.forward(request, true).await;
    answer.unwrap_or_else(IntoResponse::into_response)
}

/// A request that is being forwarded.
struct ForwardedRequest {
    method: Method,
    path: String,
    headers: HeaderMap,
    body: Bytes,
    /// The answer is passed on while it arrives.
    long: bool,
    until: Instant,
}

impl Forwarder {
    async fn forward(&self, request: Request, long: bool) -> Result<Response, ApiError> {
        let (parts, body) = request.into_parts();
        let (pinned, query) = take_node(parts.uri.query().unwrap_or(""))?;
        let body = request_body::read_limited(body, BODY_BYTES).await?;
        let request = ForwardedRequest {
            method: parts.method,
            path: format!("{}{query}", parts.uri.path()),
            headers: passed(&parts.headers),
            body,
            long,
            until: Instant::now() + if long { SILENCE } else { TOTAL },
        };
        self.try_each(pinned, &request).await
    }

    async fn try_each(
        &self,
        pinned: Option<u64>,
        request: &ForwardedRequest,
    ) -> Result<Response, ApiError> {
        let reads = matches!(request.method, Method::GET | Method::HEAD);
        let twice = is_idempotent(&request.method, &request.path, &request.headers);
        let (mut asked, mut lost) = (Vec::new(), None);
        while asked.len() < TRIES && Instant::now() < request.until {
            let node = match pinned {
                Some(node) if asked.is_empty() => Some(self.pinned(node)?),
                Some(_) => None,
                None => self.order().into_iter().find(|node| !asked.contains(node)),
            };
            let Some(node) = node else { break };
            asked.push(node);
            match self.ask(node, request).await {
                // A refusal says nothing about an earlier try that may have been accepted.
                Ok(answer) if lost.is_some() && answer.status().is_server_error() => {}
                Ok(answer) => return Ok(answer),
                Err(ClientError::NotSent(_)) => {}
                Err(ClientError::Unknown(why)) if twice => lost = Some(why),
                Err(ClientError::Unknown(why)) => return Err(unknown(&request.path, &why)),
                Err(ClientError::Invalid(why)) => {
                    return Err(ApiError::new(ErrorKind::BadRequest, why));
                }
                Err(why @ ClientError::TooLarge { .. }) => {
                    return Err(ApiError::new(ErrorKind::AnswerTooLarge, why.to_string()));
                }
            }
        }
        Err(match lost {
            Some(_) if reads => ApiError::read_timeout(),
            Some(why) => unknown(&request.path, &why),
            None if asked.is_empty() => ApiError::new(
                ErrorKind::NoNode,
                "no node is running. Nothing was done; restart one in the web UI",
            ),
            None => ApiError::new(
                ErrorKind::Unreachable,
                "no node could be reached. Nothing was done; try again shortly",
            ),
        })
    }

    /// One try at one node.
    async fn ask(&self, node: u64, request: &ForwardedRequest) -> Result<Response, ClientError> {
        let Some((_, url)) = self.board.fleet().condition(node) else {
            return Err(ClientError::NotSent(format!("there is no node {node}")));
        };
        let url = format!("{url}{}", request.path);
        let limits = Limits {
            connect: CONNECT,
            total: request.until.saturating_duration_since(Instant::now()),
            body: ANSWER_BYTES,
        };
        // The length of the answer comes from its body, which a `HEAD` loses at the end.
        let method = match request.method {
            Method::HEAD => Method::GET,
            ref other => other.clone(),
        };
        let (headers, body) = (request.headers.clone(), request.body.clone());
        let sent = async {
            if request.long {
                let begun = begin(&self.client, &url, headers, limits).await?;
                return Ok(begun.map_or_else(pass_back, pass_on));
            }
            let answer = self.client.request(method, &url, headers, body, limits);
            answer.await.map(pass_back)
        };
        tokio::select! {
            answer = sent => answer,
            why = self.hopeless(node) => Err(ClientError::Unknown(why)),
        }
    }

    /// Returns once there is no hope for an answer of a node, with the reason.
    async fn hopeless(&self, node: u64) -> String {
        let why = tokio::select! {
            () = self.is_down(node) => format!("node {node} was frozen or exited during the \
                                                request"),
            () = self.overtaken(node) => {
                format!("the request went to node {node}, but another leader has since been \
                         elected")
            }
        };
        sleep(GRACE).await;
        why
    }

    /// Returns once a node is frozen or has ended.
    pub(super) async fn is_down(&self, node: u64) {
        let fleet = self.board.fleet();
        let mut changes = fleet.changes();
        let up = || matches!(fleet.condition(node), Some((NodeCondition::Up, _)));
        while up() {
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns once another node leads in a later term. A node that does not lead watches the
    /// leader itself, and answers in any case.
    async fn overtaken(&self, node: u64) {
        let mut news = self.board.leaderships();
        let known = *news.borrow();
        if known.leader != Some(node) {
            return std::future::pending().await;
        }
        leadership::after(&mut news, known.term).await;
    }

    /// Running nodes, the leader first.
    fn order(&self) -> Vec<u64> {
        let processes = self.board.fleet().processes();
        let up = processes
            .iter()
            .filter(|process| process.condition == NodeCondition::Up);
        let mut up: Vec<u64> = up.map(|process| process.node).collect();
        let leader = self.board.leadership().leader;
        up.sort_by_key(|&node| Some(node) != leader);
        up
    }

    fn pinned(&self, node: u64) -> Result<u64, ApiError> {
        let is = match self.board.fleet().condition(node) {
            None => {
                let detail = format!("there is no node {node}");
                return Err(ApiError::new(ErrorKind::NoSuchNode, detail));
            }
            Some((NodeCondition::Up, _)) => return Ok(node),
            Some((NodeCondition::Frozen, _)) => "frozen",
            Some(_) => "down",
        };
        let detail = format!("node {node} is {is}. Nothing was done; try another node");
        Err(ApiError::new(ErrorKind::NodeDown, detail))
    }
}

/// An answer that is still on its way.
fn pass_on(answer: ResponseStream) -> Response {
    let mut headers = passed(&answer.headers);
    let length = answer.length.map(HeaderValue::from);
    headers.extend(length.map(|length| (header::CONTENT_LENGTH, length)));
    let mut response = Response::new(answer.into_body());
    *response.headers_mut() = headers;
    response
}
