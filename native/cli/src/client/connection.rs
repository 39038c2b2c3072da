//! Connects `raftwerk_bulk` to the command's endpoints and terminal.

use crate::base::output::Failure;
use crate::base::progress::Progress as Indicator;
use crate::client::endpoints::{Endpoints, RETRY_DELAY};
use hyper::http::Method;
use raftwerk_bulk::{Error, Phase, Progress, Request, Response, Transport};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use std::cell::RefCell;

const MAX_RETRIES: u32 = 3;

pub struct Connection<'a> {
    endpoints: &'a Endpoints,
    /// The endpoint that served the last request, or that request's error.
    last_result: RefCell<Option<Result<String, Failure>>>,
    indicator: RefCell<Option<Indicator>>,
}

impl<'a> Connection<'a> {
    pub fn new(endpoints: &'a Endpoints) -> Self {
        Connection {
            endpoints,
            last_result: RefCell::default(),
            indicator: RefCell::default(),
        }
    }

    /// Converts an operation's error. The caller adds whether anything was changed.
    pub fn failure(&self, err: &Error) -> Failure {
        let kind = err.kind();
        let (name, server_error) = match (err, self.last_result.take()) {
            // Only this client knows why a connection or TLS handshake failed.
            (Error::Request(_), Some(Err(last))) if last.server_error.is_none() => {
                return Failure::new(&last.kind, last.detail.trim_end_matches('.'));
            }
            (Error::Request(_), Some(Err(last))) => (last.kind, last.server_error),
            (Error::BadResponse, _) => ("bad_answer".into(), None),
            (Error::Ambiguous(_), _) => ("usage".into(), None),
            (
                Error::Request(_)
                | Error::Conflict(_)
                | Error::Denied(..)
                | Error::OverQuota { .. },
                _,
            ) => (kind.name().into(), Some(kind)),
            _ => (kind.name().into(), None),
        };
        let mut detail = err.to_string();
        if kind == ErrorKind::Unauthenticated {
            detail += "; sign in with --user";
        }
        Failure {
            server_error,
            ..Failure::new(&name, detail)
        }
    }
}

impl Transport for Connection<'_> {
    async fn send(&self, request: &Request) -> Result<Response, Problem> {
        let mut endpoints = match self.last_result.take() {
            Some(Ok(url)) => self.endpoints.preferring(&url),
            _ => self.endpoints.clone(),
        };
        if let Some(range) = &request.range {
            endpoints = endpoints.in_range(range.parse().ok());
        }
        if !request.is_write {
            endpoints = endpoints.read_only().accepting_base64();
        }
        let method = if request.body.is_some() {
            Method::POST
        } else {
            Method::GET
        };
        let path = format!("/{}", request.path);
        let body = request.body.clone().unwrap_or_default();
        match endpoints.request(method, &path, body.into()).await {
            Ok((url, response)) => {
                self.last_result.replace(Some(Ok(url.to_string())));
                let range = response.headers.get(HEADER_RANGE);
                Ok(Response {
                    range: range.and_then(|name| name.to_str().ok()).map(String::from),
                    body: response.body.into(),
                })
            }
            Err(failure) => {
                let kind = if failure.outcome_unknown {
                    ErrorKind::OutcomeUnknown
                } else {
                    failure.server_error.unwrap_or(ErrorKind::Unreachable)
                };
                let problem = Problem::new(kind, &failure.detail);
                self.last_result.replace(Some(Err(failure)));
                Err(problem)
            }
        }
    }

    async fn backoff(&self, failures: u32) -> bool {
        // `Endpoints` has already retried an unavailable cluster until `--timeout`.
        let has_timed_out =
            matches!(&*self.last_result.borrow(), Some(Err(last)) if is_unavailable(last));
        if has_timed_out || failures > MAX_RETRIES {
            return false;
        }
        tokio::time::sleep(RETRY_DELAY * failures).await;
        true
    }

    async fn progress(&self, progress: Progress) -> bool {
        if let (Phase::Writing, Some(total)) = (progress.phase, progress.total) {
            self.indicator
                .borrow_mut()
                .get_or_insert_with(|| Indicator::new("writing", "keys", total as u64))
                .update(progress.done as u64);
        }
        true
    }
}

fn is_unavailable(failure: &Failure) -> bool {
    !failure.outcome_unknown && failure.server_error.is_none_or(|kind| kind.status() >= 500)
}
