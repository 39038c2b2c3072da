//! Sends a command's requests to one of its endpoints, with retries and failover.
//!
//! Several endpoints are probed concurrently (see `probe`), so a hung node causes only a short
//! delay.
//!
//! A write is sent to a second node only if the first definitely did not execute it. A request that
//! had no effect is retried until the timeout, and a permanent error fails immediately.
//! [`Endpoints::idempotent`] also retries a write whose outcome is unknown; if it then fails, the
//! outcome stays unknown.

mod failures;
mod probe;

use crate::base::output::{Failure, print_stderr};
use crate::client::credentials::Credentials;
use failures::Failures;
use futures_util::future::BoxFuture;
use hyper::body::Bytes;
use hyper::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use raftwerk_api::limits::LEADERLESS_TIMEOUT;
use raftwerk_net::client::stream::{ResponseStream, open_stream};
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_net::tls::ClientTlsOptions;
use raftwerk_server::options::urls::complete;
use raftwerk_wire::client::{HEADER_CLUSTER, JSON_WITH_BASE64, Problem};
use raftwerk_wire::problem::{ErrorKind, may_have_executed};
use raftwerk_wire::ranges::HEADER_RANGE;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::io::IsTerminal;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay before retrying a request that had no effect.
pub const RETRY_DELAY: Duration = Duration::from_millis(100);
/// After this long, the command prints why it is still waiting.
const REPORT_DELAY: Duration = Duration::from_secs(2);

/// The last attempt starts this long before the timeout, because a node without a leader waits for
/// one before it rejects the request.
const LAST_ATTEMPT_MARGIN: Duration = LEADERLESS_TIMEOUT.saturating_add(Duration::from_millis(500));

/// Errors that a retry would only repeat, although the request had no effect: a leadership transfer
/// has timed out, or its target is recovering from log corruption.
const PERMANENT_ERRORS: [ErrorKind; 2] = [ErrorKind::TimeLimit, ErrorKind::Suspect];
/// Errors of a node that was removed, has wrong data or none, or has stopped after a fatal error.
/// Only another node can serve the request.
pub const NODE_ERRORS: [ErrorKind; 4] = [
    ErrorKind::Removed,
    ErrorKind::Diverged,
    ErrorKind::EmptyDisk,
    ErrorKind::Fenced,
];

/// The endpoints of one command.
#[derive(Clone, Debug)]
pub struct Endpoints {
    urls: Vec<String>,
    /// The endpoint to try first, without probing.
    preferred_url: Option<String>,
    /// Applies to requests other than `GET`.
    effect: Effect,
    client: Client,
    limits: Limits,
    /// The headers sent with every request, such as the selected range.
    pub request_headers: HeaderMap,
    /// The login, unless `request_headers` has a token instead.
    pub credentials: Option<Arc<Credentials>>,
    /// The first cluster ID seen in a response. Later requests send it, so that no other cluster
    /// serves them.
    cluster: Arc<OnceLock<HeaderValue>>,
}

/// What a request does, which determines whether it can be retried after a lost response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Read,
    IdempotentWrite,
    Write,
}

/// The result of one attempt at one node.
enum Attempt {
    Success(Response),
    /// A final failure: the request was rejected, or its outcome is unknown.
    Failed(Failure),
    /// It is safe to retry on any node.
    Retry(Failure),
}

impl Endpoints {
    /// Creates endpoints with a command timeout in seconds.
    ///
    /// # Errors
    /// The list is empty or has an invalid URL.
    pub fn new(urls: &[String], seconds: i64) -> Result<Endpoints, Failure> {
        let urls = urls.iter().map(|url| complete(url));
        let urls: Vec<String> = urls.filter(|url| !url.is_empty()).collect();
        if urls.is_empty() {
            let message = "there is no endpoint; set --endpoint or RAFTWERK_ENDPOINT";
            return Err(Failure::new("no_endpoint", message));
        }
        // A comma in a password splits its URL. Report the part in which the password can be hidden.
        let with_login = urls.iter().find(|url| url.contains('@'));
        for url in with_login.into_iter().chain(&urls) {
            raftwerk_net::client::check(url)
                .map_err(|err| Failure::new("bad_endpoint", err.to_string()))?;
            check_port(url)?;
        }
        raftwerk_net::client::connect::enable_localhost_fallback();
        let total = Duration::from_secs(u64::try_from(seconds).unwrap_or(1));
        let limits = Limits {
            total,
            ..Limits::default()
        };
        Ok(Endpoints {
            urls,
            request_headers: HeaderMap::new(),
            credentials: None,
            cluster: Arc::default(),
            preferred_url: None,
            effect: Effect::Write,
            client: Client::default(),
            limits,
        })
    }

    /// Configures TLS.
    ///
    /// # Errors
    /// A required certificate file is missing or invalid.
    pub fn with_tls(self, tls: &ClientTlsOptions) -> Result<Endpoints, Failure> {
        let https = self.urls.iter().find(|url| url.starts_with("https://"));
        let client = match (https, &tls.cacert) {
            (Some(url), None) => Err(format!("{url} needs --cacert to verify the server")),
            _ => Client::for_cli(tls).map_err(|err| err.to_string()),
        };
        let client = client.map_err(|reason| Failure::new("bad_endpoint", reason))?;
        Ok(Endpoints { client, ..self })
    }

    /// Restricts requests to one URL, with a different timeout. This undoes [`Self::idempotent`] and
    /// [`Self::read_only`].
    pub fn only(&self, url: &str, total: Duration) -> Endpoints {
        Endpoints {
            urls: vec![url.to_string()],
            preferred_url: None,
            effect: Effect::Write,
            limits: Limits {
                total,
                ..self.limits
            },
            ..self.clone()
        }
    }

    /// The same endpoints, for a request that the node may delay on purpose.
    pub fn with_extra_time(&self, extra: Duration) -> Endpoints {
        let mut endpoints = self.clone();
        endpoints.limits.total += extra;
        endpoints
    }

    /// The same endpoints, but connecting may take the whole timeout.
    pub fn without_connect_timeout(&self) -> Endpoints {
        let mut endpoints = self.clone();
        endpoints.limits.connect = endpoints.limits.total;
        endpoints
    }

    /// The endpoint URLs.
    pub fn urls(&self) -> &[String] {
        &self.urls
    }

    /// The HTTP client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The command timeout.
    pub fn timeout(&self) -> Duration {
        self.limits.total
    }

    /// Tries `url` first without probing, which speeds up a series of small requests.
    pub fn preferring(&self, url: &str) -> Endpoints {
        Endpoints {
            preferred_url: Some(url.to_string()),
            ..self.clone()
        }
    }

    /// Marks writes as idempotent, so that they are retried after an unknown outcome.
    pub fn idempotent(&self) -> Endpoints {
        Endpoints {
            effect: Effect::IdempotentWrite,
            ..self.clone()
        }
    }

    /// The same endpoints, for a `POST` that changes nothing.
    pub fn read_only(&self) -> Endpoints {
        Endpoints {
            effect: Effect::Read,
            ..self.clone()
        }
    }

    /// The same endpoints, for lists whose binary values are needed only in base64.
    pub fn accepting_base64(&self) -> Endpoints {
        let mut endpoints = self.clone();
        let media_type = HeaderValue::from_static(JSON_WITH_BASE64);
        endpoints.request_headers.insert(header::ACCEPT, media_type);
        endpoints
    }

    /// The selected range, if any.
    pub fn range(&self) -> Option<&HeaderValue> {
        self.request_headers.get(HEADER_RANGE)
    }

    /// The same endpoints with another range selected. `None` routes by key.
    pub fn in_range(&self, range: Option<HeaderValue>) -> Endpoints {
        let mut endpoints = self.clone();
        match range {
            Some(range) => endpoints.request_headers.insert(HEADER_RANGE, range),
            None => endpoints.request_headers.remove(HEADER_RANGE),
        };
        endpoints
    }

    /// The same endpoints, for only the cluster with this ID.
    pub fn in_cluster(&self, cluster: HeaderValue) -> Endpoints {
        Endpoints {
            cluster: Arc::new(cluster.into()),
            ..self.clone()
        }
    }

    /// Sends a single `GET` to a full URL, without retries.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn get_once(&self, url: &str, total: Duration) -> Result<Response, ClientError> {
        self.send(Method::GET, url, Bytes::new(), total).await
    }

    /// Sends a request with retries and failover. Returns the endpoint that served it and the
    /// response.
    ///
    /// # Errors
    /// The request was rejected, its outcome is unknown, or the timeout expired.
    pub fn request<'a: 'b, 'b>(
        &'a self,
        method: Method,
        path: &'b str,
        body: Bytes,
    ) -> BoxFuture<'b, Result<(&'a str, Response), Failure>> {
        // Boxed, so that this state machine is compiled once instead of into every caller.
        Box::pin(async move {
            let start = Instant::now();
            let total = self.limits.total;
            // A write sent just before the timeout would only end with an unknown outcome.
            let last_attempt_start =
                start + total.saturating_sub(LAST_ATTEMPT_MARGIN.min(total / 2));
            let mut failures = Failures::new(self, path);
            let mut has_reported_delay = false;
            loop {
                // The first attempt goes to the preferred endpoint, if any. Otherwise, if there are
                // several endpoints, probe them to find the best.
                let url = match (&self.urls[..], &self.preferred_url) {
                    ([only], _) => only,
                    (_, Some(preferred)) if failures.last_url.is_none() => preferred,
                    _ => match probe::choose(self, failures.last_url, last_attempt_start).await {
                        Ok(url) => url,
                        Err(reasons) => return Err(failures.timed_out(Some(reasons.to_string()))),
                    },
                };
                let full_url = format!("{url}{path}");
                let remaining = total.saturating_sub(start.elapsed());
                let failure = match self
                    .attempt(&method, &full_url, body.clone(), remaining)
                    .await
                {
                    Attempt::Success(response) => return Ok((url, response)),
                    Attempt::Failed(failure) => return Err(failures.conclude(failure)),
                    Attempt::Retry(failure) => failure,
                };
                let is_last = Instant::now() + RETRY_DELAY >= last_attempt_start;
                // A lack of space rarely ends without an operator, who should not wait to learn of it.
                let should_report = failure.server_error == Some(ErrorKind::NoSpace)
                    || (start.elapsed() > REPORT_DELAY && std::io::stderr().is_terminal());
                if should_report && !has_reported_delay && !is_last {
                    print_stderr(&format!("still trying: {}", failure.detail));
                    has_reported_delay = true;
                }
                failures.add(url, failure);
                if is_last {
                    return Err(failures.timed_out(/* probe_errors */ None));
                }
                sleep(RETRY_DELAY).await;
            }
        })
    }

    /// Sends a `GET` with retries, and returns the streaming response once its headers arrive.
    ///
    /// # Errors
    /// The timeout expired, or the request was permanently rejected.
    pub fn open<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<ResponseStream, Failure>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.limits.total;
            let mut failures = Failures::new(self, path);
            loop {
                let url = match &self.urls[..] {
                    [only] => only.as_str(),
                    _ => match probe::choose(self, failures.last_url, deadline).await {
                        Ok(url) => url,
                        Err(reasons) => return Err(failures.timed_out(Some(reasons.to_string()))),
                    },
                };
                let headers = self.headers();
                // The outer error is a transport failure, and the inner one an HTTP error response.
                let failure = match open_stream(
                    &self.client,
                    &format!("{url}{path}"),
                    headers.clone(),
                    self.limits,
                )
                .await
                {
                    Ok(Ok(response)) => {
                        self.record_cluster_id(&response.headers);
                        return Ok(response);
                    }
                    Ok(Err(response))
                        if had_no_effect(response.status)
                            || self.has_new_password(&headers, &response)
                            || response.status == StatusCode::GATEWAY_TIMEOUT =>
                    {
                        failure_from_response(&response)
                    }
                    Ok(Err(response)) => return Err(failure_from_response(&response)),
                    Err(ClientError::Invalid(err)) if self.urls.len() == 1 => {
                        return Err(Failure::new("bad_endpoint", err));
                    }
                    Err(err) => Failure::new("unreachable", err.to_string()),
                };
                failures.add(url, failure);
                if Instant::now() + RETRY_DELAY >= deadline {
                    return Err(failures.timed_out(/* probe_errors */ None));
                }
                sleep(RETRY_DELAY).await;
            }
        })
    }

    /// Sends the request to one node, and decides whether a failure can be retried.
    async fn attempt(
        &self,
        method: &Method,
        url: &str,
        body: Bytes,
        remaining: Duration,
    ) -> Attempt {
        let effect = if method == Method::GET {
            Effect::Read
        } else {
            self.effect
        };
        // If the request can be repeated at another endpoint, this attempt gets only half of the
        // remaining time, in case its node hangs. It still gets `LAST_ATTEMPT_MARGIN`, which a node
        // without a leader needs to send its rejection.
        let remaining = if effect != Effect::Write && self.urls.len() > 1 {
            (remaining / 2).max(LAST_ATTEMPT_MARGIN).min(remaining)
        } else {
            remaining
        };
        let sent = self.send(method.clone(), url, body, remaining).await;
        let (mut failure, may_have_executed, is_transient) = match sent {
            Ok(response) if response.status.is_success() => {
                self.record_cluster_id(&response.headers);
                return Attempt::Success(response);
            }
            Ok(response) => (
                failure_from_response(&response),
                may_have_executed(response.status.as_u16(), problem(&response).as_ref()),
                self.is_transient(&response),
            ),
            Err(err) => {
                let may_have_executed =
                    matches!(err, ClientError::Unknown(_) | ClientError::TooLarge { .. });
                // A failed connection may work next time, but the other errors would only repeat.
                let is_transient = matches!(err, ClientError::NotSent(_) | ClientError::Unknown(_));
                (
                    failure_from_client_error(err),
                    may_have_executed,
                    is_transient,
                )
            }
        };
        failure.outcome_unknown = may_have_executed && effect != Effect::Read;
        // A write that may have been executed is retried only if it is idempotent.
        if is_transient && !(failure.outcome_unknown && effect == Effect::Write) {
            Attempt::Retry(failure)
        } else {
            Attempt::Failed(failure)
        }
    }

    /// Whether another attempt could succeed after this error response.
    fn is_transient(&self, response: &Response) -> bool {
        match problem(response).map(|problem| problem.error_kind()) {
            Some(kind) if PERMANENT_ERRORS.contains(&kind) => false,
            Some(kind) if NODE_ERRORS.contains(&kind) => self.urls.len() > 1,
            // Another membership change is in progress, so wait for it to complete.
            Some(ErrorKind::ChangePending) => true,
            _ => had_no_effect(response.status) || response.status == StatusCode::GATEWAY_TIMEOUT,
        }
    }

    async fn send(
        &self,
        method: Method,
        url: &str,
        body: Bytes,
        total: Duration,
    ) -> Result<Response, ClientError> {
        let limits = Limits {
            total,
            ..self.limits
        };
        let send = |headers| {
            self.client
                .request(method.clone(), url, headers, body.clone(), limits)
        };
        let headers = self.headers();
        let response = send(headers.clone()).await?;
        if self.has_new_password(&headers, &response) {
            return send(self.headers()).await;
        }
        Ok(response)
    }

    /// Whether `response` rejects the password that was `sent`, and its file now has another.
    fn has_new_password(&self, sent: &HeaderMap, response: &Response) -> bool {
        let (StatusCode::UNAUTHORIZED, Some(credentials)) = (response.status, &self.credentials)
        else {
            return false;
        };
        credentials.reload();
        self.headers().get(header::AUTHORIZATION) != sent.get(header::AUTHORIZATION)
    }

    /// All headers of the next request.
    pub fn headers(&self) -> HeaderMap {
        let mut headers = self.request_headers.clone();
        if let Some(credentials) = &self.credentials {
            headers
                .entry(header::AUTHORIZATION)
                .or_insert_with(|| credentials.header());
        }
        if let Some(cluster) = self.cluster.get() {
            headers.insert(HEADER_CLUSTER, cluster.clone());
        }
        headers
    }

    fn record_cluster_id(&self, response: &HeaderMap) {
        if let Some(cluster) = response.get(HEADER_CLUSTER) {
            self.cluster.get_or_init(|| cluster.clone());
        }
    }
}

/// Rejects a port without a host, and an invalid port. Both would connect to some host's default port.
fn check_port(url: &str) -> Result<(), Failure> {
    let uri: Uri = url.parse().unwrap_or_default();
    let Some(authority) = uri
        .authority()
        .filter(|authority| authority.port().is_none())
    else {
        return Ok(());
    };
    let message = if authority.as_str() != authority.host() {
        format!("the endpoint {authority} has an invalid port")
    } else if authority.host().bytes().all(|byte| byte.is_ascii_digit()) {
        format!(
            "the endpoint {authority} is not a host name; use HOST:{authority}, or :{authority} for this machine"
        )
    } else {
        return Ok(());
    };
    Err(Failure::new("bad_endpoint", message))
}

/// Whether the status says that another attempt, or another node, may serve the request.
fn had_no_effect(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::MISDIRECTED_REQUEST
    )
}

/// Parses a node's error body. Returns `None` if the error came from something else, such as a
/// proxy.
fn problem(response: &Response) -> Option<Problem> {
    serde_json::from_slice(&response.body).ok()
}

/// Converts the error of a request that got no usable response to a failure.
fn failure_from_client_error(err: ClientError) -> Failure {
    match err {
        ClientError::NotSent(reason) | ClientError::Unknown(reason) => {
            Failure::new("unreachable", reason)
        }
        ClientError::Invalid(reason) => Failure::new("bad_answer", reason),
        err @ ClientError::TooLarge { .. } => Failure::new("bad_answer", err.to_string()),
    }
}

/// Converts an error response to a failure.
pub fn failure_from_response(response: &Response) -> Failure {
    let status = response.status;
    let problem = problem(response).unwrap_or_else(|| {
        let message = format!("the server returned {status}; is this endpoint a Raftwerk node?");
        Problem::new(ErrorKind::Unrecognized(status.as_u16()), message)
    });
    let kind = problem.error_kind();
    Failure {
        outcome_unknown: false,
        server_error: Some(kind),
        kind: problem.kind,
        detail: problem.detail,
    }
}

/// Explains the error of a node that predates a command's route.
pub fn explain_missing_route(mut failure: Failure) -> Failure {
    if failure.server_error == Some(ErrorKind::NoSuchPath) {
        failure.detail +=
            "\nThe node may be too old for this command. Upgrade it, or use another --endpoint";
    }
    failure
}

/// Parses the JSON body of a successful response.
///
/// # Errors
/// See [`invalid_response`].
pub fn parse_json<T: DeserializeOwned>(response: &Response) -> Result<T, Failure> {
    serde_json::from_slice(&response.body).map_err(invalid_response)
}

/// The error for a successful response with an invalid body. A write may have been applied.
pub fn invalid_response(message: impl Display) -> Failure {
    let detail =
        format!("cannot decode the response: {message}; is this endpoint a Raftwerk node?");
    Failure {
        outcome_unknown: true,
        server_error: Some(ErrorKind::Unrecognized(StatusCode::OK.as_u16())),
        ..Failure::new("bad_answer", detail)
    }
}

#[cfg(test)]
mod tests;
