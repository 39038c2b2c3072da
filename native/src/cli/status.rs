//! `status`: asks every member for its status, at the same time. `health`: whether a node is alive.
//!
//! Endpoints may be behind, or not part of the cluster any more. So all of them are asked, then the
//! members that they name, and the node that knows most (`rank`) decides. Endpoints that are not
//! part of its cluster are listed.

mod table;

use super::endpoints::Endpoints;
use super::older_versions::unreported_problems;
use super::output::{Failure, Output};
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ranges::MAIN;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

/// A node answers within this time, or counts as not reachable.
const PATIENCE: Duration = Duration::from_secs(2);
/// Once one has answered, the next answer must come within this time.
const LAG: Duration = Duration::from_millis(700);
/// Pause before all are asked again when none answered.
const PAUSE: Duration = Duration::from_millis(100);

/// The status of a node, or why there is none.
type Report = Result<Status, NoStatus>;

#[derive(Clone)]
enum NoStatus {
    NeedsUser,
    Other(String),
}

impl fmt::Display for NoStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NoStatus::NeedsUser => "authentication required: use --user NAME:PASSWORD",
            NoStatus::Other(why) => why,
        })
    }
}

/// One member, and its own report.
struct Row {
    member: MemberStatus,
    report: Report,
}

/// The cluster, as its nodes describe it.
struct Overview {
    /// The node that knew most, and its status.
    from: String,
    best: Status,
    rows: Vec<Row>,
    /// Endpoints that are not members, or nodes of another cluster, with what is wrong.
    strangers: Vec<(String, String)>,
}

/// `status`. Also returns whether the cluster has no problems other than warnings.
pub async fn status(to: &Endpoints) -> Result<(Output, bool), Failure> {
    let mut overview = Overview::from(to, endpoints(to).await?).await;
    let unreported = unreported_problems(to, &overview.from, &overview.best).await;
    overview.best.problems.extend(unreported);
    let mut output = Output {
        json: overview.json(),
        plain: overview.words().into_bytes(),
        note: None,
    };
    for (field, list) in [
        ("leaderless_ranges", &overview.best.leaderless_ranges),
        ("range_advice", &overview.best.range_advice),
    ] {
        if !list.is_empty() {
            output.json[field] = json!(list);
        }
    }
    Ok((output, overview.is_healthy()))
}

/// `health`: one live endpoint is enough, and each is asked once.
pub async fn health(to: &Endpoints) -> Result<Output, Failure> {
    let mut asking = JoinSet::new();
    for url in to.urls().iter().cloned() {
        let to = to.clone();
        asking.spawn(async move {
            let asked = to.ask_one(&format!("{url}/healthz"), to.patience()).await;
            match asked {
                Ok(answer) if answer.status.is_success() => Ok(url),
                Ok(answer) => Err(format!("{url}: it returned {}", answer.status)),
                Err(why) => Err(format!("{url}: {why}")),
            }
        });
    }
    let mut reasons = Vec::new();
    while let Some(Ok(answer)) = asking.join_next().await {
        match answer {
            Ok(from) => {
                let line = format!("{from} is alive");
                return Ok(Output::line(json!({ "from": from, "alive": true }), line));
            }
            Err(why) => reasons.push(why),
        }
    }
    Err(Failure::new("unreachable", reasons.join("\n")))
}

/// The reports of the endpoints. They are asked again until one answers.
async fn endpoints(to: &Endpoints) -> Result<BTreeMap<String, Report>, Failure> {
    let until = Instant::now() + to.patience();
    loop {
        let answers = ask_all(to, to.urls().iter().cloned()).await;
        if answers.values().any(Result::is_ok) {
            return Ok(answers);
        }
        for (url, report) in &answers {
            if let Err(why @ NoStatus::NeedsUser) = report {
                return Err(Failure::new("unauthenticated", format!("{url}: {why}")));
            }
        }
        if Instant::now() + PAUSE >= until {
            let reasons = answers.iter().filter_map(|(url, report)| {
                let why = report.as_ref().err()?;
                Some(format!("{url}: {why}"))
            });
            let reasons = reasons.collect::<Vec<_>>().join("\n");
            let why = format!("no endpoint responded, so the cluster state is unknown:\n{reasons}");
            return Err(Failure::new("unreachable", why));
        }
        sleep(PAUSE).await;
    }
}

/// Asks these nodes at the same time. Once one has answered, it does not wait long for those that
/// hang.
async fn ask_all(to: &Endpoints, urls: impl Iterator<Item = String>) -> BTreeMap<String, Report> {
    let patience = PATIENCE.min(to.patience());
    let mut until = Instant::now() + patience;
    let (mut answers, mut asking) = (BTreeMap::new(), JoinSet::new());
    for url in urls {
        answers.insert(
            url.clone(),
            Err(NoStatus::Other("it does not respond".into())),
        );
        let to = to.clone();
        asking.spawn(async move { (ask(&to, &url, patience).await, url) });
    }
    while let Ok(Some(Ok((report, url)))) = timeout_at(until, asking.join_next()).await {
        if report.is_ok() {
            until = until.min(Instant::now() + LAG);
        }
        answers.insert(url, report);
    }
    answers
}

async fn ask(to: &Endpoints, url: &str, patience: Duration) -> Report {
    let url = format!("{url}/v1/cluster");
    let answer = to.ask_one(&url, patience).await;
    let answer = answer.map_err(|why| NoStatus::Other(why.to_string()))?;
    if answer.status == 401 {
        return Err(NoStatus::NeedsUser);
    }
    if !answer.status.is_success() {
        return Err(NoStatus::Other(format!("it returned {}", answer.status)));
    }
    let status = serde_json::from_slice(&answer.body);
    status
        .map_err(|why| NoStatus::Other(format!("the response is not from a Raftwerk node: {why}")))
}

/// How much a node knows about the current cluster.
fn rank(status: &Status) -> impl Ord + use<> {
    let inside = status.outside.is_none() && !status.removed && is_member(status, status.node);
    let leads = status.leader == Some(status.node);
    (
        inside,
        status.leader.is_some(),
        status.term,
        leads,
        status.commit,
    )
}

/// The report of the node that knows most, in this cluster if one is named.
fn most(answers: &BTreeMap<String, Report>, cluster: Option<&str>) -> (String, Status) {
    let report = answers
        .iter()
        .filter_map(|(url, report)| Some((url, report.as_ref().ok()?)));
    let report =
        report.filter(|(_, status)| cluster.is_none_or(|cluster| status.cluster == cluster));
    let best = report.max_by_key(|(_, status)| rank(status));
    best.map_or_else(Default::default, |(url, status)| {
        (url.clone(), status.clone())
    })
}

fn is_member(status: &Status, node: u64) -> bool {
    status.members.iter().any(|member| member.id == node)
}

impl Overview {
    /// Asks the members that are not endpoints, until the node that knows most names no others.
    async fn from(to: &Endpoints, mut answers: BTreeMap<String, Report>) -> Overview {
        let place = |member: &MemberStatus| member.url.trim_end_matches('/').to_string();
        let (mut from, mut best) = most(&answers, None);
        loop {
            let places = best.members.iter().map(place);
            let unasked: Vec<String> = places
                .filter(|url| !url.is_empty() && !answers.contains_key(url))
                .collect();
            if unasked.is_empty() {
                break;
            }
            answers.extend(ask_all(to, unasked.into_iter()).await);
            (from, best) = most(&answers, Some(&best.cluster));
        }
        let row = |member: &MemberStatus| {
            let report = answers.get(&place(member)).cloned();
            let report =
                report.unwrap_or_else(|| Err(NoStatus::Other("its address is unknown".into())));
            let report = report.and_then(|status| {
                let (node, cluster) = (status.node, &status.cluster);
                match (node == member.id, *cluster == best.cluster) {
                    (true, true) => Ok(status),
                    (_, true) => Err(format!("this address belongs to node {node}")),
                    _ => Err(format!(
                        "this address belongs to node {node} of cluster {cluster}"
                    )),
                }
                .map_err(NoStatus::Other)
            });
            let member = member.clone();
            Row { member, report }
        };
        let mut rows: Vec<Row> = best.members.iter().map(row).collect();
        rows.sort_by_key(|row| row.member.id);
        let strangers = to.urls().iter().filter_map(|url| {
            let why = stranger(&best, answers.get(url)?.as_ref().ok()?)?;
            Some((url.clone(), why))
        });
        Overview {
            strangers: strangers.collect(),
            from,
            best,
            rows,
        }
    }

    /// All problems, most severe first. Cluster-wide ones come from the most up-to-date node.
    fn problems(&self) -> Vec<HealthProblem> {
        let mut all = self.best.all_problems();
        all.retain(|problem| problem.node.is_none());
        let cluster_wide = all.clone();
        all.extend(self.rows.iter().flat_map(Row::problems));
        for report in self.rows.iter().flat_map(|row| &row.report) {
            let explained = self.explained_by_rows(report);
            all.retain(|problem| !explained.contains(problem));
            all.extend(missing_leaders(report, &cluster_wide));
        }
        for (url, why) in &self.strangers {
            all.push(Severity::Degraded.problem("wrong_endpoint", &format!("{url}: {why}"), ""));
        }
        all.sort();
        all.dedup();
        all
    }

    /// The problems with other members that a node reports, and that those members' rows already show.
    fn explained_by_rows(&self, report: &Status) -> Vec<HealthProblem> {
        let is_shown = |member: &&MemberStatus| {
            let row = self.rows.iter().find(|row| row.member.id == member.id);
            row.is_none_or(|row| row.report.is_err() || row.member.trouble.is_some())
        };
        let shown = report.members.iter().filter(is_shown);
        shown
            .filter_map(|member| report.peer_problem(member))
            .collect()
    }

    fn is_healthy(&self) -> bool {
        self.problems()
            .iter()
            .all(|problem| problem.severity == Severity::Warning)
    }

    fn json(&self) -> Value {
        let nodes: Vec<Value> = self.rows.iter().map(Row::json).collect();
        let strangers = self.strangers.iter();
        let strangers: Vec<Value> = strangers
            .map(|(url, why)| json!({ "url": url, "trouble": why }))
            .collect();
        json!({
            "cluster": self.best.cluster,
            "from": self.from,
            "leader": self.best.leader,
            "level": self.best.level,
            "removed": self.best.removed,
            "nodes": nodes,
            "healthy": self.is_healthy(),
            "problems": self.problems(),
            "strangers": strangers,
        })
    }
}

/// A node that lacks a leader which the rest of the cluster has cannot serve that group.
fn missing_leaders(report: &Status, cluster_wide: &[HealthProblem]) -> Option<HealthProblem> {
    let is_known = |kind| cluster_wide.iter().any(|problem| problem.kind == kind);
    let groups = if report.outside.is_some() || report.removed || is_known("no_leader") {
        return None;
    } else if report.leader.is_none() {
        MAIN.to_string()
    } else if !report.leaderless_ranges.is_empty() && !is_known("range_no_leader") {
        report.leaderless_ranges.join(", ")
    } else {
        return None;
    };
    let message = format!("it does not hear the leader of {groups}");
    let problem = Severity::Degraded.problem("not_ready", &message, "Check its connections.");
    Some(problem.on(report.node))
}

/// Why the node at an endpoint is not part of the cluster that `best` describes.
fn stranger(best: &Status, report: &Status) -> Option<String> {
    let node = report.node;
    if report.cluster != best.cluster {
        return Some(format!("node {node} belongs to cluster {}", report.cluster));
    }
    if report.removed {
        return Some(format!("node {node} was removed from the cluster; stop it"));
    }
    (!is_member(best, node)).then(|| format!("node {node} is not a member of the cluster"))
}

#[cfg(test)]
mod tests;
