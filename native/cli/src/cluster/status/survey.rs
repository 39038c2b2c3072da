//! Queries nodes for their status concurrently, and decides how long to wait for them.
//!
//! A distant node and a dead one are both silent at first. The command waits briefly for every node,
//! and until `--timeout` for a member to which its peers are still connected.

use super::{NoStatus, Report};
use crate::base::output::Failure;
use crate::client::endpoints::{Endpoints, failure_from_response};
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::problem::ErrorKind;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

/// How long to wait for nodes that may be dead.
const BRIEF_WAIT: Duration = Duration::from_secs(2);
/// After a successful response, how long to wait for the remaining nodes.
const STRAGGLER_WAIT: Duration = Duration::from_millis(700);
/// The delay before retrying when no endpoint responded.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The reports so far, and the queries in flight.
pub(super) struct Survey {
    /// By URL. A node that has yet to respond has an error.
    pub reports: BTreeMap<String, Report>,
    /// The URLs that have a query in flight.
    pending: BTreeSet<String>,
    queries: JoinSet<(String, Report)>,
    started: Instant,
}

impl FromIterator<(String, Report)> for Survey {
    fn from_iter<T: IntoIterator<Item = (String, Report)>>(reports: T) -> Survey {
        Survey {
            reports: reports.into_iter().collect(),
            pending: BTreeSet::new(),
            queries: JoinSet::new(),
            started: Instant::now(),
        }
    }
}

impl Survey {
    /// Queries all endpoints, retrying until at least one responds.
    pub async fn of_endpoints(endpoints: &Endpoints) -> Result<Survey, Failure> {
        let mut survey = Survey::from_iter([]);
        let deadline = survey.started + endpoints.timeout();
        loop {
            survey.query(endpoints, endpoints.urls().to_vec()).await;
            let errors = survey.reports.iter().map(|(url, report)| {
                let reason = report.as_ref().err()?;
                Some((reason, format!("{url}: {reason}")))
            });
            let Some(errors) = errors.collect::<Option<Vec<_>>>() else {
                return Ok(survey);
            };
            for (reason, line) in &errors {
                if matches!(reason, NoStatus::NeedsUser | NoStatus::WrongPassword) {
                    return Err(Failure::new("unauthenticated", line.clone()));
                }
            }
            let retry_at = Instant::now() + RETRY_INTERVAL;
            if retry_at >= deadline {
                let lines = Vec::from_iter(errors.into_iter().map(|(_, line)| line)).join("\n");
                let message =
                    format!("no endpoint responded, so the cluster state is unknown:\n{lines}");
                return Err(Failure::new("unreachable", message));
            }
            sleep_until(retry_at).await;
        }
    }

    /// Queries nodes, and waits briefly. Queries that take longer stay in flight.
    pub async fn query(&mut self, endpoints: &Endpoints, urls: Vec<String>) {
        let mut awaited = BTreeSet::from_iter(urls.clone());
        urls.into_iter().for_each(|url| self.start(endpoints, url));
        let remaining = endpoints.timeout().saturating_sub(self.started.elapsed());
        let mut until = Instant::now() + remaining.clamp(STRAGGLER_WAIT, BRIEF_WAIT);
        while !awaited.is_empty()
            && let Some(url) = self.receive(until).await
        {
            if awaited.remove(&url) && self.reports[&url].is_ok() {
                until = until.min(Instant::now() + STRAGGLER_WAIT);
            }
        }
    }

    /// Waits a little longer if a member of `cluster` is running and may still respond. Returns
    /// whether it did.
    pub async fn wait_for_distant_member(
        &mut self,
        endpoints: &Endpoints,
        cluster: &Status,
    ) -> bool {
        let deadline = self.started + endpoints.timeout();
        if Instant::now() >= deadline || !self.expects_member(cluster) {
            return false;
        }
        let until = deadline.min(Instant::now() + STRAGGLER_WAIT);
        if self.receive(until).await.is_none() {
            // The peers of a node that has just frozen need a moment to notice.
            let witnesses = self.reports.iter().filter(|(_, report)| report.is_ok());
            for url in Vec::from_iter(witnesses.map(|(url, _)| url.clone())) {
                self.start(endpoints, url);
            }
        }
        true
    }

    fn expects_member(&self, cluster: &Status) -> bool {
        let reports = self.reports.values().flatten();
        let reports = Vec::from_iter(reports.filter(|report| report.cluster == cluster.cluster));
        let is_missing = |member: &&MemberStatus| {
            let mut seen = reports.iter().flat_map(|report| &report.members);
            reports.iter().all(|report| report.node != member.id)
                && seen.any(|seen| seen.id == member.id && seen.connected)
        };
        let mut silent = self.pending.iter();
        silent.any(|url| {
            let is_at_url = |member: &MemberStatus| member_url(member) == url;
            // Any other endpoint, such as a forwarded port, may lead to any member.
            let is_advertised = cluster.members.iter().any(is_at_url);
            let mut missing = cluster.members.iter().filter(is_missing);
            self.reports[url].is_err() && missing.any(|member| !is_advertised || is_at_url(member))
        })
    }

    fn start(&mut self, endpoints: &Endpoints, url: String) {
        if !self.pending.insert(url.clone()) {
            return;
        }
        let silent = Err(NoStatus::Other("it does not respond".into()));
        self.reports.entry(url.clone()).or_insert(silent);
        let endpoints = endpoints.without_connect_timeout();
        self.queries.spawn(async move {
            let report = query_status(&endpoints, &url).await;
            (url, report)
        });
    }

    /// Records the next response, and returns its URL.
    async fn receive(&mut self, until: Instant) -> Option<String> {
        let finished = timeout_at(until, self.queries.join_next()).await.ok()??;
        let (url, report) = finished.expect("a status query does not panic");
        self.pending.remove(&url);
        if report.is_ok() || self.reports[&url].is_err() {
            self.reports.insert(url.clone(), report);
        }
        Some(url)
    }
}

pub(super) fn member_url(member: &MemberStatus) -> &str {
    member.url.trim_end_matches('/')
}

async fn query_status(endpoints: &Endpoints, url: &str) -> Report {
    let url = format!("{url}/v1/cluster");
    let response = endpoints.get_once(&url, endpoints.timeout()).await;
    let response = response.map_err(|err| NoStatus::Other(err.to_string()))?;
    if response.status == 401 {
        return Err(match endpoints.credentials {
            Some(_) => NoStatus::WrongPassword,
            None => NoStatus::NeedsUser,
        });
    }
    if !response.status.is_success() {
        use ErrorKind::{Fenced, Starting, Stopping, Unhealthy};
        let failure = failure_from_response(&response);
        return Err(match failure.server_error {
            Some(Fenced | Starting | Stopping | Unhealthy) => NoStatus::Failed(failure.detail),
            _ => NoStatus::Other(failure.detail),
        });
    }
    let status = serde_json::from_slice(&response.body);
    status
        .map_err(|err| NoStatus::Other(format!("the response is not from a Raftwerk node: {err}")))
}
