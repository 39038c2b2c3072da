//! `status` queries all members concurrently. `health` checks whether a node is alive.
//!
//! An endpoint may be stale or no longer a member. So `status` queries every endpoint, then the
//! members that they list, and trusts the most up-to-date node (see `rank`). Endpoints outside that
//! node's cluster are reported as problems.

mod absence;
mod survey;
mod table;

use crate::base::output::{Failure, Output};
use crate::client::endpoints::{Endpoints, failure_from_response};
use absence::PeerReports;
use raftwerk_wire::client::health::{HealthProblem, Severity, failing_writes};
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::MAIN;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use survey::{Survey, member_url};
use tokio::task::JoinSet;

/// A node's status, or the reason why it is unavailable.
type Report = Result<Status, NoStatus>;

#[derive(Clone)]
enum NoStatus {
    NeedsUser,
    WrongPassword,
    /// A node has responded that it cannot work.
    Failed(String),
    Other(String),
}

impl fmt::Display for NoStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NoStatus::NeedsUser => "authentication required: use --user NAME --password-file FILE",
            NoStatus::WrongPassword => "the user name or the password is wrong",
            NoStatus::Failed(reason) | NoStatus::Other(reason) => reason,
        })
    }
}

/// One member, and its own report.
struct Row {
    member: MemberStatus,
    report: Report,
    /// Empty if there is a report.
    peers: PeerReports,
}

/// The cluster, as its nodes describe it.
struct Overview {
    /// The URL and the status of the most up-to-date node.
    freshest_url: String,
    freshest: Status,
    rows: Vec<Row>,
    /// Endpoints that are not members of this cluster, each with the reason.
    non_members: Vec<(String, String)>,
}

/// `status`. Also returns whether the cluster has no problems other than warnings.
pub async fn status(endpoints: &Endpoints) -> Result<(Output, bool), Failure> {
    let overview = Overview::gather(endpoints, Survey::of_endpoints(endpoints).await?).await;
    let mut output = Output {
        json: overview.json(),
        plain: overview.render().into_bytes(),
        note: None,
    };
    for (field, list) in [
        ("leaderless_ranges", &overview.freshest.leaderless_ranges),
        ("range_advice", &overview.freshest.range_advice),
    ] {
        if !list.is_empty() {
            output.json[field] = json!(list);
        }
    }
    if let Some(voters) = overview.freshest.shrunk_from {
        output.json["shrunk_from"] = json!(voters);
    }
    Ok((output, overview.is_healthy()))
}

/// `health`: one live endpoint is enough, and each is asked once.
pub async fn health(endpoints: &Endpoints) -> Result<Output, Failure> {
    let mut queries = JoinSet::new();
    for url in endpoints.urls().iter().cloned() {
        let endpoints = endpoints.clone();
        queries.spawn(async move {
            let result = endpoints
                .get_once(&format!("{url}/healthz"), endpoints.timeout())
                .await;
            match result {
                Ok(response) if response.status.is_success() => Ok(url),
                Ok(response) => Err(format!(
                    "{url}: {}",
                    failure_from_response(&response).detail
                )),
                Err(err) => Err(format!("{url}: {err}")),
            }
        });
    }
    let mut reasons = Vec::new();
    while let Some(Ok(response)) = queries.join_next().await {
        match response {
            Ok(from) => {
                let line = format!("{from} is alive");
                return Ok(Output::line(json!({ "from": from, "alive": true }), line));
            }
            Err(err) => reasons.push(err),
        }
    }
    Err(Failure::new("unreachable", reasons.join("\n")))
}

/// Orders nodes by how up to date their view of the cluster is.
fn rank(status: &Status) -> impl Ord + use<> {
    let is_active_member =
        status.exclusion.is_none() && !status.removed && is_member(status, status.node);
    let leads = status.leader == Some(status.node);
    (
        is_active_member,
        status.leader.is_some(),
        status.term,
        leads,
        status.commit,
    )
}

/// The URL and status of the most up-to-date node, optionally restricted to one cluster.
fn most_up_to_date(reports: &BTreeMap<String, Report>, cluster: Option<&str>) -> (String, Status) {
    let report = reports
        .iter()
        .filter_map(|(url, report)| Some((url, report.as_ref().ok()?)));
    let report =
        report.filter(|(_, status)| cluster.is_none_or(|cluster| status.cluster == cluster));
    let freshest = report.max_by_key(|(_, status)| rank(status));
    freshest.map_or_else(Default::default, |(url, status)| {
        (url.clone(), status.clone())
    })
}

fn is_member(status: &Status, node: NodeId) -> bool {
    status.members.iter().any(|member| member.id == node)
}

impl Overview {
    /// Builds the overview from a `survey` of the user's endpoints. The most up-to-date node may
    /// list further members, so those are queried too, until no new member appears.
    async fn gather(endpoints: &Endpoints, mut survey: Survey) -> Overview {
        let (mut freshest_url, mut freshest) =
            most_up_to_date(&survey.reports, /* cluster */ None);
        loop {
            let member_urls = freshest.members.iter().map(member_url);
            let unqueried: Vec<String> = member_urls
                .filter(|url| !url.is_empty() && !survey.reports.contains_key(*url))
                .map(str::to_string)
                .collect();
            if !unqueried.is_empty() {
                survey.query(endpoints, unqueried).await;
            } else if !survey.wait_for_distant_member(endpoints, &freshest).await {
                break;
            }
            (freshest_url, freshest) = most_up_to_date(&survey.reports, Some(&freshest.cluster));
        }
        let reports = survey.reports;
        // A report counts for a member only if it comes from that node of this cluster.
        let row = |member: &MemberStatus| {
            let report = reports.get(member_url(member)).cloned();
            let report =
                report.unwrap_or_else(|| Err(NoStatus::Other("its address is unknown".into())));
            let report = report.and_then(|status| {
                let node = status.node;
                let cluster = &status.cluster;
                let mismatch = if *cluster != freshest.cluster {
                    format!("this address belongs to node {node} of cluster {cluster}")
                } else if node != member.id {
                    format!("this address belongs to node {node}")
                } else {
                    return Ok(status);
                };
                Err(NoStatus::Other(mismatch))
            });
            // An endpoint may lead to the member by another way, such as a forwarded port.
            let report = report.or_else(|reason| {
                let mut all = reports.values().flatten();
                let is_own = |status: &&Status| {
                    status.cluster == freshest.cluster && status.node == member.id
                };
                all.find(is_own).cloned().ok_or(reason)
            });
            Row {
                member: member.clone(),
                report,
                peers: PeerReports::default(),
            }
        };
        let mut rows: Vec<Row> = freshest.members.iter().map(row).collect();
        rows.sort_by_key(|row| row.member.id);
        for index in 0..rows.len() {
            if rows[index].report.is_err() {
                rows[index].peers = PeerReports::about(&rows[index].member, &rows);
            }
        }
        let non_members = endpoints.urls().iter().filter_map(|url| {
            let message = non_member_reason(&freshest, reports.get(url)?.as_ref().ok()?)?;
            Some((url.clone(), message))
        });
        Overview {
            non_members: non_members.collect(),
            freshest_url,
            freshest,
            rows,
        }
    }

    /// All problems, most severe first. Cluster-wide ones come from the most up-to-date node.
    fn problems(&self) -> Vec<HealthProblem> {
        let mut all = self.freshest.all_problems();
        all.retain(|problem| problem.node.is_none());
        if let Some(problem) = all.iter_mut().find(|problem| problem.kind == "no_leader") {
            absence::explain_no_leader(problem, &self.rows);
        }
        let cluster_wide = all.clone();
        all.extend(self.rows.iter().flat_map(Row::problems));
        // If node 3 is down, every other node also reports that it cannot reach node 3. Drop those
        // reports, because the row of node 3 already shows the cause.
        for report in self.rows.iter().flat_map(|row| &row.report) {
            let redundant = self.redundant_peer_problems(report);
            all.retain(|problem| !redundant.contains(problem));
            all.extend(missing_leaders(report, &cluster_wide));
        }
        for (url, message) in &self.non_members {
            all.push(Severity::Degraded.problem(
                "wrong_endpoint",
                &format!("{url}: {message}"),
                "Use only members' addresses in --endpoint.",
            ));
        }
        failing_writes::add_causes(&mut all);
        all.sort();
        all.dedup();
        all
    }

    /// Returns the problems in `report` that are redundant, because they concern another member and
    /// the status table already shows their cause.
    fn redundant_peer_problems(&self, report: &Status) -> Vec<HealthProblem> {
        // The table explains a problem with a member that is unreachable, has a replication error,
        // or has no row because it is no longer in the cluster.
        let is_explained = |member: &&MemberStatus| {
            let row = self.rows.iter().find(|row| row.member.id == member.id);
            row.is_none_or(|row| !row.is_running() || row.member.last_error.is_some())
        };
        let explained_members = report.members.iter().filter(is_explained);
        explained_members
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
        let non_members = self.non_members.iter();
        let non_members: Vec<Value> = non_members
            .map(|(url, reason)| json!({ "url": url, "trouble": reason }))
            .collect();
        json!({
            "cluster": self.freshest.cluster,
            "from": self.freshest_url,
            "leader": self.freshest.leader,
            "level": self.freshest.level,
            "removed": self.freshest.removed,
            "nodes": nodes,
            "healthy": self.is_healthy(),
            "problems": self.problems(),
            "strangers": non_members,
        })
    }
}

/// Reports a node that has no contact with the leader of a Raft group. Nothing is reported if the
/// node does not participate in the cluster, or if `cluster_wide` already reports a missing leader.
fn missing_leaders(report: &Status, cluster_wide: &[HealthProblem]) -> Option<HealthProblem> {
    let is_cluster_wide = |kind| cluster_wide.iter().any(|problem| problem.kind == kind);
    let groups = if report.exclusion.is_some() || report.removed || is_cluster_wide("no_leader") {
        return None;
    } else if report.leader.is_none() {
        MAIN.to_string()
    } else if !report.leaderless_ranges.is_empty() && !is_cluster_wide("range_no_leader") {
        report.leaderless_ranges.join(", ")
    } else {
        return None;
    };
    let message = format!("it does not hear the leader of {groups}");
    let problem = Severity::Degraded.problem("not_ready", &message, "Check its connections.");
    Some(problem.on(report.node))
}

/// Why the node at an endpoint is not part of the cluster that `freshest` describes.
fn non_member_reason(freshest: &Status, report: &Status) -> Option<String> {
    let node = report.node;
    if report.cluster != freshest.cluster {
        return Some(format!("node {node} belongs to cluster {}", report.cluster));
    }
    if report.removed {
        // Only the node knows whether it will rejoin by itself.
        return Some(match &report.exclusion {
            Some(advice) => format!("node {node} was removed, and reports: {advice}"),
            None => format!("node {node} was removed from the cluster; stop it"),
        });
    }
    (!is_member(freshest, node)).then(|| format!("node {node} is not a member of the cluster"))
}

#[cfg(test)]
mod tests;
