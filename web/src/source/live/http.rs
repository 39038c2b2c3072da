//! An HTTP client on top of `fetch`, with a timeout.

use super::endpoint::{self, Target};
use super::requests::{
    Outcome, Reply, Request, describe_problem, no_response_outcome, parse_outcome, problem,
    read_request, request_for,
};
use crate::base::text::t;
use crate::source::host::Host;
use gloo_events::EventListener;
use raftwerk_sim::Op;
use raftwerk_wire::client::{
    HEADER_AGE, HEADER_CLUSTER, HEADER_NODE, HEADER_REVISION, Problem, ReadMode, console,
};
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::recording::{ClusterRecording, Window};
use std::fmt;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortController, AbortSignal, Headers, RequestInit, Response};

/// The request timeout. It is slightly longer than the supervisor's, whose error is more specific.
pub const TIMEOUT_MS: u32 = 7_000;
/// For recordings and bulk operations, which can take megabytes per request.
const LARGE_TIMEOUT_MS: u32 = 30_000;

/// The reason why a request got no response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum HttpError {
    Timeout,
    /// The connection was refused or cut.
    ConnectionFailed,
    Failed,
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HttpError::Timeout => f.write_str(&t!("outcome.timeout", seconds = TIMEOUT_MS / 1_000)),
            HttpError::ConnectionFailed => f.write_str(t!("outcome.connection_failed")),
            HttpError::Failed => f.write_str(t!("outcome.request_failed")),
        }
    }
}

impl From<HttpError> for String {
    fn from(err: HttpError) -> String {
        err.to_string()
    }
}

/// The fault injection endpoint.
const CHAOS: &str = "v1/chaos?everywhere=true";
const TRANSFER: &str = "v1/cluster/transfer";
/// The endpoint that lists and changes ranges.
pub const RANGES: &str = "v1/ranges";

/// Executes a client operation through `node` and returns its outcome.
pub async fn execute(op: &Op, node: u64) -> Outcome {
    let Some(request) = request_for(op, node) else {
        return (t!("effect.playground_only").to_string(), "failed");
    };
    match send(&request).await {
        Ok(reply) => parse_outcome(op, &reply),
        Err(err) => no_response_outcome(op, &err.to_string()),
    }
}

/// Reads a key's full value from `node` with a stale read. Returns an error message if that fails.
pub async fn value(key: String, node: u64) -> String {
    match send(&read_request(key.as_bytes(), ReadMode::Stale, node)).await {
        Ok(reply) if reply.status == 200 => reply.body,
        Ok(reply) => describe_problem(&reply),
        Err(err) => err.to_string(),
    }
}

/// Fetches the nodes' recent history. Returns `None` if the request fails.
pub async fn fetch_history(window: Option<Window>) -> Option<ClusterRecording> {
    // The ages in `Window` are microseconds.
    let query = window.map_or(String::new(), |Window { max_age, min_age }| {
        format!(
            "?max_age_ms={}&min_age_ms={}",
            max_age / 1_000,
            min_age / 1_000
        )
    });
    let request = Request {
        method: "GET",
        path: format!("v1/past{query}"),
        body: None,
    };
    let reply = send_large(&request, &[]).await.ok()?;
    serde_json::from_str(&reply.body).ok()
}

/// Injects a fault. If `required` lists nodes, it is no error that others cannot be reached.
///
/// # Errors
/// A message for the user if the request failed or was rejected.
pub async fn fault(fault: &Chaos, required: &[u64]) -> Result<(), String> {
    let body = serde_json::to_string(fault).map_err(|error| error.to_string())?;
    let request = Request {
        method: "POST",
        // This path sets `everywhere=true`, which makes the receiving node forward the fault to its
        // peers.
        path: CHAOS.to_string(),
        body: Some(body),
    };
    let reply = send(&request).await?;
    let problem = problem(&reply);
    let are_optional = |failed: &[u64]| !failed.iter().any(|node| required.contains(node));
    let is_sufficient = problem.error_kind() == ErrorKind::NotEverywhere
        && !required.is_empty()
        && problem.nodes.as_deref().is_some_and(are_optional);
    match reply.status {
        200..=299 => Ok(()),
        _ if is_sufficient => Ok(()),
        _ if problem.error_kind() == ErrorKind::ChaosDisabled => {
            Err(t!("effect.chaos_disabled").to_string())
        }
        _ => Err(describe_problem(&reply)),
    }
}

/// Transfers the leadership of `range` or `main` to the node `to`, or to any other voter.
///
/// # Errors
/// A message for the user if the request failed or was rejected.
pub async fn transfer(range: Option<&str>, to: Option<u64>) -> Result<(), String> {
    let request = Request {
        method: "POST",
        path: TRANSFER.to_string(),
        body: to.map(|node| format!(r#"{{"to":{node}}}"#)),
    };
    let reply = send_to_range(&request, range).await?;
    match reply.status {
        200..=299 => Ok(()),
        _ => Err(describe_problem(&reply)),
    }
}

/// Sends a request. An HTTP error status is returned as `Ok`.
pub async fn send(request: &Request) -> Result<Reply, HttpError> {
    send_to_range(request, None).await
}

/// Like [`send`], but addressed to `range` if one is given.
pub async fn send_to_range(request: &Request, range: Option<&str>) -> Result<Reply, HttpError> {
    send_bytes(request, range, request.body.as_deref().map(str::as_bytes)).await
}

/// Like [`send_to_range`], but with a binary body.
pub async fn send_bytes(
    request: &Request,
    range: Option<&str>,
    body: Option<&[u8]>,
) -> Result<Reply, HttpError> {
    let range = range.map(|range| (HEADER_RANGE, range));
    send_with(request, range.as_slice(), body).await
}

/// Sends a request with the given headers and body, and aborts it after [`TIMEOUT_MS`].
pub async fn send_with(
    request: &Request,
    headers: &[(&str, &str)],
    body: Option<&[u8]>,
) -> Result<Reply, HttpError> {
    send_within(TIMEOUT_MS, request, headers, body).await
}

/// Like [`send`], but with headers, and more time for a large request or response.
pub async fn send_large(request: &Request, headers: &[(&str, &str)]) -> Result<Reply, HttpError> {
    let body = request.body.as_deref().map(str::as_bytes);
    send_within(LARGE_TIMEOUT_MS, request, headers, body).await
}

async fn send_within(
    timeout_ms: u32,
    request: &Request,
    headers: &[(&str, &str)],
    body: Option<&[u8]>,
) -> Result<Reply, HttpError> {
    if let Some(rejection) = request.local_rejection() {
        return Ok(rejection);
    }
    let send = async |target: &Target| attempt(target, timeout_ms, request, headers, body).await;
    // The UI's own files come from the page's server.
    if !request.path.starts_with("v1/") && !request.path.starts_with("v3/") {
        return send(&Target::default()).await;
    }
    if !console::is_route(&request.path) {
        return Err(HttpError::Failed);
    }
    let is_read = request.method == "GET";
    let target = match endpoint::settled_target().await {
        // A browser reports a refused connection like a cut one, which leaves the outcome unknown.
        Some(_) if !is_read && endpoint::is_lost() => return Ok(not_sent()),
        Some(target) => target,
        None if is_read => return Err(HttpError::ConnectionFailed),
        None => return Ok(not_sent()),
    };
    let epoch = endpoint::epoch();
    let result = send(&target).await;
    // A proxy's own 401 has no kind, and signing in to the cluster would not help.
    if let Ok(reply) = &result
        && reply.status == 401
        && problem(reply).error_kind() == ErrorKind::Unauthenticated
    {
        endpoint::on_rejected(epoch);
    }
    if result == Err(HttpError::ConnectionFailed) {
        endpoint::on_failure(&target.base);
        // Any other request may have taken effect, so only its caller can decide to repeat it.
        if is_read
            && let Some(next) = endpoint::settled_target().await
            && next.base != target.base
        {
            return send(&next).await;
        }
    }
    result
}

/// The response to a write that certainly had no effect, because no node is available.
#[must_use]
pub fn not_sent() -> Reply {
    let problem = Problem::new(ErrorKind::NoNode, t!("connection.not_sent"));
    Reply {
        status: problem.status,
        body: serde_json::to_string(&problem).unwrap_or_default(),
        ..Reply::default()
    }
}

/// Sends a request without a body to `target`, instead of the address in use.
pub async fn send_to(target: &Target, request: &Request) -> Result<Reply, HttpError> {
    attempt(target, TIMEOUT_MS, request, &[], None).await
}

/// Sends a request once. It ends early if the page leaves the target, which may be frozen.
async fn attempt(
    target: &Target,
    timeout_ms: u32,
    request: &Request,
    headers: &[(&str, &str)],
    body: Option<&[u8]>,
) -> Result<Reply, HttpError> {
    let controller = AbortController::new().map_err(|_| HttpError::Failed)?;
    let signal = controller.signal();
    let abort = move || controller.abort();
    let _timer = gloo_timers::callback::Timeout::new(timeout_ms, abort.clone());
    let abandoned = target.abandoned.as_ref();
    let _listener = abandoned.map(|signal| EventListener::new(signal, "abort", move |_| abort()));
    let result = fetch(target, request, headers, body, &signal).await;
    // Trunk reports a node that has died with an empty 500.
    if matches!(&result, Ok(reply) if reply.status == 500 && reply.body.is_empty())
        && target.cluster.is_some()
        && !endpoint::proxies().is_empty()
    {
        return Err(HttpError::ConnectionFailed);
    }
    result.map_err(|error| {
        if abandoned.is_some_and(AbortSignal::aborted) {
            HttpError::ConnectionFailed
        } else if signal.aborted() {
            HttpError::Timeout
        } else if error.is_instance_of::<js_sys::TypeError>() {
            HttpError::ConnectionFailed
        } else {
            HttpError::Failed
        }
    })
}

async fn fetch(
    target: &Target,
    request: &Request,
    extra_headers: &[(&str, &str)],
    body: Option<&[u8]>,
    abort: &AbortSignal,
) -> Result<Reply, JsValue> {
    let init = RequestInit::new();
    init.set_method(request.method);
    init.set_signal(Some(abort));
    // Without `include`, the browser presents no client certificate to another member.
    let credentials = if target.is_anonymous {
        "omit"
    } else {
        "include"
    };
    js_sys::Reflect::set(&init, &"credentials".into(), &credentials.into())?;
    let headers = Headers::new()?;
    if let Some(cluster) = &target.cluster {
        headers.set(HEADER_CLUSTER, cluster)?;
    }
    if let Some(token) = &target.token {
        headers.set("authorization", &format!("Bearer {token}"))?;
    }
    // A cluster has a sign-in form. This keeps the browser's own dialog from blocking the request.
    if Host::current() == Host::Cluster {
        headers.set("x-requested-with", "XMLHttpRequest")?;
    }
    for (name, value) in extra_headers {
        headers.set(name, value)?;
    }
    if let Some(body) = body {
        let content_type = if [CHAOS, RANGES, TRANSFER].contains(&request.path.as_str()) {
            "application/json"
        } else {
            "application/octet-stream"
        };
        headers.set("content-type", content_type)?;
        init.set_body(&js_sys::Uint8Array::from(body));
    }
    init.set_headers(&headers);
    let window = web_sys::window().ok_or(JsValue::NULL)?;
    let url = format!("{}{}", target.base, request.path);
    let response = JsFuture::from(window.fetch_with_str_and_init(&url, &init)).await?;
    let response: Response = response.dyn_into()?;
    let header = |name: &str| response.headers().get(name).ok().flatten();
    let mut reply = Reply {
        status: response.status(),
        body: String::new(),
        revision: header(HEADER_REVISION),
        node: header(HEADER_NODE),
        range: header(HEADER_RANGE),
        age: header(HEADER_AGE),
    };
    // Decode the bytes here, because `text()` drops a leading byte order mark. A compare-and-set
    // would then treat two different values as equal.
    let body = JsFuture::from(response.array_buffer()?).await?;
    let body = js_sys::Uint8Array::new(&body).to_vec();
    reply.body = String::from_utf8_lossy_owned(body);
    Ok(reply)
}
