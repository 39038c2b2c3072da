//! HTTP from the page: one request, one answer, and a time limit.

use super::requests::{
    Outcome, Reply, Request, check_expected_value, conditional_write, describe_problem, initial,
    no_response_outcome, parse_outcome,
};
use crate::app::host::Host;
use crate::text::t;
use raftwerk_sim::Op;
use raftwerk_wire::client::{HEADER_AGE, HEADER_NODE, HEADER_REVISION, ReadMode};
use raftwerk_wire::observe::Chaos;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::recording::{ClusterRecording, Window};
use std::fmt;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortController, Headers, RequestInit, Response};

/// How long the page waits for an answer (milliseconds): a little more than the supervisor takes
/// to say that it took too long.
pub const TIMEOUT_MS: u32 = 7_000;

/// Why a request has no answer.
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
    fn from(why: HttpError) -> String {
        why.to_string()
    }
}

/// Where faults are asked for.
const CHAOS: &str = "v1/chaos?everywhere=true";
/// Where the ranges are read and changed.
pub const RANGES: &str = "v1/ranges";

/// Carries out an operation of a client and says how it ended.
pub async fn execute(op: &Op, node: u64) -> Outcome {
    let reply = match send(&initial(op, node)).await {
        Ok(reply) => reply,
        Err(why) => return no_response_outcome(op, &why.to_string()),
    };
    let Op::CompareAndSet {
        key,
        expect: Some(expect),
        value,
    } = op
    else {
        return parse_outcome(op, &reply);
    };
    match check_expected_value(expect, &reply) {
        Err(end) => end,
        Ok(revision) => match send(&conditional_write(key, value, &revision, node)).await {
            Ok(reply) => parse_outcome(op, &reply),
            Err(why) => no_response_outcome(op, &why.to_string()),
        },
    }
}

/// All of a value as a node has it, which may be old; or why it cannot be read.
pub async fn value(key: String, node: u64) -> String {
    let mode = ReadMode::Stale;
    match send(&initial(&Op::Get { key, mode }, node)).await {
        Ok(reply) if reply.status == 200 => reply.body,
        Ok(reply) => describe_problem(&reply),
        Err(why) => why.to_string(),
    }
}

/// What the nodes kept of the last minutes; `None`: this server has no such route, or no time.
pub async fn fetch_history(window: Option<Window>) -> Option<ClusterRecording> {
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
    let reply = send(&request).await.ok()?;
    serde_json::from_str(&reply.body).ok()
}

/// Asks for a fault.
///
/// # Errors
/// Why it was not carried out, in words.
pub async fn fault(fault: &Chaos) -> Result<(), String> {
    let body = serde_json::to_string(fault).map_err(|error| error.to_string())?;
    let request = Request {
        method: "POST",
        // A node that serves the page passes it on; a supervisor does so anyway.
        path: CHAOS.to_string(),
        body: Some(body),
    };
    let reply = send(&request).await?;
    match reply.status {
        200..=299 => Ok(()),
        403 => Err(t!("effect.chaos_disabled").to_string()),
        _ => Err(describe_problem(&reply)),
    }
}

/// Sends a request; the answer with whatever status it has.
pub async fn send(request: &Request) -> Result<Reply, HttpError> {
    send_to_range(request, None).await
}

/// The same for a request that names its range, if there are ranges.
pub async fn send_to_range(request: &Request, range: Option<&str>) -> Result<Reply, HttpError> {
    send_bytes(request, range, request.body.as_deref().map(str::as_bytes)).await
}

/// The same with this body, which need not be text.
pub async fn send_bytes(
    request: &Request,
    range: Option<&str>,
    body: Option<&[u8]>,
) -> Result<Reply, HttpError> {
    let range = range.map(|range| (HEADER_RANGE, range));
    send_with(request, range.as_slice(), body).await
}

/// The same with any headers.
pub async fn send_with(
    request: &Request,
    headers: &[(&str, &str)],
    body: Option<&[u8]>,
) -> Result<Reply, HttpError> {
    if let Some(refusal) = request.local_rejection() {
        return Ok(refusal);
    }
    let abort = AbortController::new().ok();
    let timer = abort
        .clone()
        .map(|abort| gloo_timers::callback::Timeout::new(TIMEOUT_MS, move || abort.abort()));
    let result = transfer(request, headers, body, abort.as_ref()).await;
    drop(timer);
    result.map_err(|error| {
        if abort.is_some_and(|abort| abort.signal().aborted()) {
            HttpError::Timeout
        } else if error.is_instance_of::<js_sys::TypeError>() {
            HttpError::ConnectionFailed
        } else {
            HttpError::Failed
        }
    })
}

async fn transfer(
    request: &Request,
    given: &[(&str, &str)],
    body: Option<&[u8]>,
    abort: Option<&AbortController>,
) -> Result<Reply, JsValue> {
    let init = RequestInit::new();
    init.set_method(request.method);
    if let Some(abort) = abort {
        init.set_signal(Some(&abort.signal()));
    }
    let headers = Headers::new()?;
    // A node has a sign-in form. This keeps the browser's own dialog from blocking the request.
    if Host::is_node() {
        headers.set("x-requested-with", "XMLHttpRequest")?;
    }
    for (name, value) in given {
        headers.set(name, value)?;
    }
    if let Some(body) = body {
        let kind = if request.path == CHAOS || request.path == RANGES {
            "application/json"
        } else {
            "application/octet-stream"
        };
        headers.set("content-type", kind)?;
        init.set_body(&js_sys::Uint8Array::from(body));
    }
    init.set_headers(&headers);
    let window = web_sys::window().ok_or(JsValue::NULL)?;
    let answer = JsFuture::from(window.fetch_with_str_and_init(&request.path, &init)).await?;
    let answer: Response = answer.dyn_into()?;
    let header = |name: &str| answer.headers().get(name).ok().flatten();
    let mut reply = Reply {
        status: answer.status(),
        body: String::new(),
        revision: header(HEADER_REVISION),
        node: header(HEADER_NODE),
        range: header(HEADER_RANGE),
        age: header(HEADER_AGE),
    };
    // `text()` would drop a byte order mark, and a comparison would then hold for another value.
    let body = JsFuture::from(answer.array_buffer()?).await?;
    let body = js_sys::Uint8Array::new(&body).to_vec();
    reply.body = String::from_utf8_lossy(&body).into_owned();
    Ok(reply)
}
