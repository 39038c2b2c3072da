//! The nodes that a command talks to: a list of endpoints, of which one gets the request.
//!
//! With several endpoints, all of them are probed at the same time (`probe`), and their answers
//! decide which one gets the request. So a node that hangs costs only a moment.
//!
//! Guarantees: a write goes to a second node only if the first one certainly did not execute it. A
//! request that certainly did nothing is repeated until the time limit. One that can never succeed
//! fails at once. [`Endpoints::repeating`] also retries a write whose outcome is unknown; if it then
//! fails, the outcome stays unknown.

mod failures;
mod probe;

use super::output::{Failure, complain};
use failures::Failures;
use futures_util::future::BoxFuture;
use hyper::body::Bytes;
use hyper::http::{HeaderMap, HeaderValue, Method, StatusCode};
use raftwerk_api::limits::LEADERLESS;
use raftwerk_net::client::stream::{ResponseStream, begin};
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_net::tls::ClientTlsOptions;
use raftwerk_server::options::urls::complete;
use raftwerk_wire::client::{HEADER_CLUSTER, Problem};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use serde::de::DeserializeOwned;
use std::fmt::Display;
use std::io::IsTerminal;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause before a request that did nothing is sent again.
pub const PAUSE: Duration = Duration::from_millis(100);
/// After this time the command prints what it is waiting for.
const SILENCE: Duration = Duration::from_secs(2);

/// The last attempt starts this long before the time limit, since a node without a leader waits for
/// one before it answers that it did nothing.
const LAST: Duration = LEADERLESS.saturating_add(Duration::from_millis(500));

/// Kinds of refusals that another attempt would only repeat, although nothing was done.
const FINAL: [ErrorKind; 2] = [ErrorKind::TimeLimit, ErrorKind::Suspect];
/// Kinds of refusals of a node that needs its operator: only another node can help.
const OUT: [ErrorKind; 3] = [ErrorKind::Removed, ErrorKind::EmptyDisk, ErrorKind::Fenced];

/// The endpoints of one command.
#[derive(Clone, Debug)]
pub struct Endpoints {
    urls: Vec<String>,
    /// The one that gets the first attempt, without a probe.
    first: Option<String>,
    /// Applies to requests other than `GET`.
    effect: Effect,
    client: Client,
    limits: Limits,
    /// Headers of every request.
    pub credentials: HeaderMap,
    /// The first cluster that has given its id. Later requests name it, so that no other serves them.
    cluster: Arc<OnceLock<HeaderValue>>,
}

/// What a request does, which determines whether it can be retried after a lost response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Read,
    IdempotentWrite,
    Write,
}

/// How one attempt at one node ended.
enum Attempt {
    Answered(Response),
    /// For good: it was refused, or its outcome is unknown.
    Failed(Failure),
    /// It is safe to retry on any node.
    Retry(Failure),
}

impl Endpoints {
    /// These endpoints, with a time limit in seconds.
    ///
    /// # Errors
    /// There is none, or one cannot be used.
    pub fn new(urls: &[String], seconds: i64) -> Result<Endpoints, Failure> {
        let urls = urls.iter().map(|url| complete(url));
        let urls: Vec<String> = urls.filter(|url| !url.is_empty()).collect();
        if urls.is_empty() {
            let why = "there is no endpoint; set --endpoint or RAFTWERK_ENDPOINT";
            return Err(Failure::new("no_endpoint", why));
        }
        for url in &urls {
            raftwerk_net::client::check(url)
                .map_err(|err| Failure::new("bad_endpoint", err.to_string()))?;
        }
        let total = Duration::from_secs(u64::try_from(seconds).unwrap_or(1));
        let limits = Limits {
            total,
            ..Limits::default()
        };
        Ok(Endpoints {
            urls,
            credentials: HeaderMap::new(),
            cluster: Arc::default(),
            first: None,
            effect: Effect::Write,
            client: Client::default(),
            limits,
        })
    }

    /// The same endpoints, reached with these certificates.
    ///
    /// # Errors
    /// A file cannot be used, or is missing.
    pub fn secured(self, tls: &ClientTlsOptions) -> Result<Endpoints, Failure> {
        let https = self.urls.iter().find(|url| url.starts_with("https://"));
        let client = match (https, &tls.cacert) {
            (Some(url), None) => Err(format!("{url} needs --cacert to verify the server")),
            _ => Client::of_command(tls).map_err(|err| err.to_string()),
        };
        let client = client.map_err(|why| Failure::new("bad_endpoint", why))?;
        Ok(Endpoints { client, ..self })
    }

    /// Only one of them, with another time limit.
    pub fn only(&self, url: &str, total: Duration) -> Endpoints {
        Endpoints {
            urls: vec![url.to_string()],
            first: None,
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
        let mut to = self.clone();
        to.limits.total += extra;
        to
    }

    /// All of them.
    pub fn urls(&self) -> &[String] {
        &self.urls
    }

    /// What connects to them.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// How long a command may take.
    pub fn patience(&self) -> Duration {
        self.limits.total
    }

    /// The same endpoints, for many small requests: this one, which answered a moment ago, is tried
    /// first.
    pub fn first(&self, url: &str) -> Endpoints {
        Endpoints {
            first: Some(url.to_string()),
            ..self.clone()
        }
    }

    /// The same endpoints, for writes that do no harm if they are executed twice.
    pub fn repeating(&self) -> Endpoints {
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

    /// The selected range, if any.
    pub fn range(&self) -> Option<&HeaderValue> {
        self.credentials.get(HEADER_RANGE)
    }

    /// The same endpoints with another range selected. `None` routes by key.
    pub fn in_range(&self, range: Option<HeaderValue>) -> Endpoints {
        let mut to = self.clone();
        match range {
            Some(range) => to.credentials.insert(HEADER_RANGE, range),
            None => to.credentials.remove(HEADER_RANGE),
        };
        to
    }

    /// Asks one URL, once.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ask_one(&self, url: &str, total: Duration) -> Result<Response, ClientError> {
        self.send(Method::GET, url, Bytes::new(), total).await
    }

    /// Asks the endpoint that answers first; returns the endpoint and its answer.
    ///
    /// # Errors
    /// It was refused, its outcome is not known, or nothing could be done within the time limit.
    pub fn ask<'a: 'b, 'b>(
        &'a self,
        method: Method,
        path: &'b str,
        body: Bytes,
    ) -> BoxFuture<'b, Result<(&'a str, Response), Failure>> {
        // Boxed, so that this state machine is compiled once instead of into every caller.
        Box::pin(async move {
            let (start, total) = (Instant::now(), self.limits.total);
            // The outcome of a write that is sent at the last moment would only be unknown.
            let last_start = start + total.saturating_sub(LAST.min(total / 2));
            let (mut failures, mut reported) = (Failures::new(self, path), false);
            loop {
                let url = match (&self.urls[..], &self.first) {
                    ([only], _) => only,
                    (_, Some(first)) if failures.last_url.is_none() => first,
                    _ => match probe::choose(self, failures.last_url, last_start).await {
                        Ok(url) => url,
                        Err(reasons) => return Err(failures.timed_out(Some(reasons))),
                    },
                };
                let full = format!("{url}{path}");
                let left = total.saturating_sub(start.elapsed());
                let failure = match self.attempt(&method, &full, body.clone(), left).await {
                    Attempt::Answered(answer) => return Ok((url, answer)),
                    Attempt::Failed(failure) => return Err(failures.conclude(failure)),
                    Attempt::Retry(failure) => failure,
                };
                let is_last = Instant::now() + PAUSE >= last_start;
                if !reported
                    && !is_last
                    && start.elapsed() > SILENCE
                    && std::io::stderr().is_terminal()
                {
                    complain(&format!("still trying: {}", failure.detail));
                    reported = true;
                }
                failures.add(url, failure);
                if is_last {
                    return Err(failures.timed_out(None));
                }
                sleep(PAUSE).await;
            }
        })
    }

    /// Requests a path whose answer is too long for memory, and returns it as soon as it begins.
    ///
    /// # Errors
    /// No endpoint answers within the time limit, or the request was refused for good.
    pub fn open<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Result<ResponseStream, Failure>> {
        Box::pin(async move {
            let until = Instant::now() + self.limits.total;
            let mut failures = Failures::new(self, path);
            loop {
                let url = match &self.urls[..] {
                    [only] => only.as_str(),
                    _ => match probe::choose(self, failures.last_url, until).await {
                        Ok(url) => url,
                        Err(reasons) => return Err(failures.timed_out(Some(reasons))),
                    },
                };
                let failure = match begin(
                    &self.client,
                    &format!("{url}{path}"),
                    self.headers(),
                    self.limits,
                )
                .await
                {
                    Ok(Ok(answer)) => {
                        self.note_cluster(&answer.headers);
                        return Ok(answer);
                    }
                    Ok(Err(answer))
                        if nothing_done(answer.status)
                            || answer.status == StatusCode::GATEWAY_TIMEOUT =>
                    {
                        refusal(&answer)
                    }
                    Ok(Err(answer)) => return Err(refusal(&answer)),
                    Err(ClientError::Invalid(why)) if self.urls.len() == 1 => {
                        return Err(Failure::new("bad_endpoint", why));
                    }
                    Err(why) => Failure::new("unreachable", why.to_string()),
                };
                failures.add(url, failure);
                if Instant::now() + PAUSE >= until {
                    return Err(failures.timed_out(None));
                }
                sleep(PAUSE).await;
            }
        })
    }

    /// One attempt at one node.
    async fn attempt(&self, method: &Method, url: &str, body: Bytes, left: Duration) -> Attempt {
        let effect = if method == Method::GET {
            Effect::Read
        } else {
            self.effect
        };
        // Leave time for another node, but let this one report that it has no leader.
        let left = if effect != Effect::Write && self.urls.len() > 1 {
            (left / 2).max(LAST).min(left)
        } else {
            left
        };
        let sent = self.send(method.clone(), url, body, left).await;
        let (mut failure, may_have_executed, is_transient) = match sent {
            Ok(answer) if answer.status.is_success() => {
                self.note_cluster(&answer.headers);
                return Attempt::Answered(answer);
            }
            Ok(answer) => (
                refusal(&answer),
                may_have_executed(&answer),
                self.is_transient(&answer),
            ),
            Err(ClientError::NotSent(why)) => (Failure::new("unreachable", why), false, true),
            Err(ClientError::Unknown(why)) => (Failure::new("unreachable", why), true, true),
            Err(ClientError::Invalid(why)) => (Failure::new("bad_answer", why), false, false),
            Err(why @ ClientError::TooLarge { .. }) => {
                (Failure::new("bad_answer", why.to_string()), true, false)
            }
        };
        failure.unknown = may_have_executed && effect != Effect::Read;
        if is_transient && !(failure.unknown && effect == Effect::Write) {
            Attempt::Retry(failure)
        } else {
            Attempt::Failed(failure)
        }
    }

    /// Whether another attempt could succeed after this error response.
    fn is_transient(&self, answer: &Response) -> bool {
        match problem(answer).map(|problem| problem.error_kind()) {
            Some(kind) if FINAL.contains(&kind) => false,
            Some(kind) if OUT.contains(&kind) => self.urls.len() > 1,
            Some(ErrorKind::ChangePending) => true,
            _ => nothing_done(answer.status) || answer.status == StatusCode::GATEWAY_TIMEOUT,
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
        self.client
            .request(method, url, self.headers(), body, limits)
            .await
    }

    fn headers(&self) -> HeaderMap {
        let mut headers = self.credentials.clone();
        if let Some(cluster) = self.cluster.get() {
            headers.insert(HEADER_CLUSTER, cluster.clone());
        }
        headers
    }

    fn note_cluster(&self, answer: &HeaderMap) {
        if let Some(cluster) = answer.get(HEADER_CLUSTER) {
            self.cluster.get_or_init(|| cluster.clone());
        }
    }
}

/// Statuses that prove that a node did nothing, so that another one may be asked.
fn nothing_done(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::MISDIRECTED_REQUEST
    )
}

/// Whether a write may have taken effect despite this error response.
fn may_have_executed(answer: &Response) -> bool {
    // Only a node can rule it out. A proxy may have forwarded the write before it gave up.
    let is_ruled_out = problem(answer).is_some_and(|problem| {
        nothing_done(answer.status) || problem.error_kind() == ErrorKind::Timeout
    });
    answer.status.is_server_error() && !is_ruled_out
}

/// `None`: the error does not come from a node but from something else, such as a proxy.
fn problem(answer: &Response) -> Option<Problem> {
    serde_json::from_slice(&answer.body).ok()
}

/// The refusal of a node.
fn refusal(answer: &Response) -> Failure {
    let status = answer.status;
    let problem = problem(answer).unwrap_or_else(|| {
        let why = format!("the server returned {status}; is this endpoint a Raftwerk node?");
        Problem::new(ErrorKind::Unrecognized(status.as_u16()), why)
    });
    let kind = problem.error_kind();
    Failure {
        unknown: false,
        answer: Some(kind),
        kind: problem.kind,
        detail: problem.detail,
    }
}

/// The JSON of a successful answer.
///
/// # Errors
/// See [`not_understood`].
pub fn read<T: DeserializeOwned>(answer: &Response) -> Result<T, Failure> {
    serde_json::from_slice(&answer.body).map_err(not_understood)
}

/// The error for a success without a usable body: a write may have been done.
pub fn not_understood(why: impl Display) -> Failure {
    let detail = format!("cannot decode the response: {why}; is this endpoint a Raftwerk node?");
    Failure {
        unknown: true,
        answer: Some(ErrorKind::Unrecognized(StatusCode::OK.as_u16())),
        ..Failure::new("bad_answer", detail)
    }
}

/// A key or prefix as part of a URL.
pub fn encode(bytes: &[u8]) -> String {
    let mut encoded = String::with_capacity(bytes.len());
    for byte in bytes {
        if byte.is_ascii_alphanumeric() || b"-_~".contains(byte) {
            encoded.push(char::from(*byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}

#[cfg(test)]
mod tests;
