//! Formats `status` as a summary line and a table of members.

use super::absence::{UNREACHABLE, nodes};
use super::{NoStatus, Overview, Row};
use crate::base::output;
use raftwerk_wire::client::MemberStatus;
use raftwerk_wire::client::health::summary::summarize;
use raftwerk_wire::client::health::{HealthProblem, Severity, WRITES_FAILING, failing_writes};
use serde_json::{Value, json};

#[rustfmt::skip]
const HEADER: [&str; 11] =
    ["node", "type", "role", "term", "leader", "commit", "applied", "last index", "revision", "feature level", "url"];

impl Overview {
    /// The human-readable status: a summary line, the member table and one line per problem.
    pub(super) fn render(&self) -> String {
        let problems = self.problems();
        let mut leader_summary = match self.freshest.leader {
            Some(leader) => format!("the leader is node {leader}"),
            None => "NO LEADER: writes and linearizable reads fail".to_string(),
        };
        let failing = problems.iter().find(|it| it.kind == WRITES_FAILING);
        if let Some(problem) = failing.filter(|_| self.freshest.leader.is_some()) {
            leader_summary += &format!(", but {}", failing_writes::effect(problem));
        }
        let mut text = format!("cluster {}: {leader_summary}\n", self.freshest.cluster);
        text.push_str(&table(&self.rows));
        for summary in summarize(&problems, &nodes) {
            let problem = summary.problem;
            let is_unchecked = |row: &Row| {
                Some(row.member.id) == problem.node
                    && row.is_running()
                    && !matches!(row.report, Err(NoStatus::Failed(_)))
            };
            let severity = match problem.kind.as_str() {
                // It fails the check, but the cluster may well be healthy.
                UNREACHABLE if self.rows.iter().any(is_unchecked) => "NOT CHECKED: ".to_string(),
                // Scripts match these lines from their start.
                "not_participating" | "range_no_leader" | "range_unavailable"
                | "wrong_endpoint" => String::new(),
                _ => format!("{:?}: ", problem.severity).to_uppercase(),
            };
            let merged = HealthProblem {
                message: summary.message,
                ..problem.clone()
            };
            text.push_str(&format!("{severity}{merged}\n"));
        }
        for report in self.rows.iter().flat_map(|row| &row.report) {
            text.extend(
                report
                    .insecure_warning
                    .iter()
                    .map(|reason| format!("WARNING: {reason}\n")),
            );
        }
        text.extend(self.shrink_notice());
        text.extend(self.disk_full_warning());
        text
    }

    /// Warns if the cluster will lose quorum once the nodes with full disks exhaust their reserves.
    fn disk_full_warning(&self) -> Option<String> {
        let voters = || self.rows.iter().filter(|row| row.member.kind == "voter");
        let is_full = |row: &&Row| row.report.as_ref().is_ok_and(|report| report.disk_full);
        let full: Vec<String> = voters()
            .filter(is_full)
            .map(|row| row.member.id.to_string())
            .collect();
        let healthy = voters().filter(|row| row.is_running() && !is_full(row));
        let loses_quorum = 2 * healthy.count() <= voters().count();
        (loses_quorum && !full.is_empty()).then(|| {
            format!(
                "WARNING: the cluster is about to stop. It will lose quorum when these nodes \
                 exhaust their disk reserves: {}. Free disk space on them\n",
                full.join(", ")
            )
        })
    }

    /// This is not a health problem, because stopping nodes is also a way to scale down.
    fn shrink_notice(&self) -> Option<String> {
        let before = self.freshest.shrunk_from?;
        let now = self.freshest.voter_count();
        Some(format!(
            "NOTE: the cluster has shrunk by itself from {before} voters to {now}, so it tolerates \
             fewer failures. To grow it again, start the missing nodes or add others. \
             --keep-size prevents shrinking\n"
        ))
    }
}

impl Row {
    /// Whether the member has given its status, or is connected to one that has.
    pub(super) fn is_running(&self) -> bool {
        self.report.is_ok() || !self.peers.connected.is_empty()
    }

    pub(super) fn json(&self) -> Value {
        let MemberStatus {
            id,
            url,
            kind,
            level,
            ..
        } = &self.member;
        match &self.report {
            Ok(status) => json!({
                "id": id, "url": url, "kind": kind, "level": level, "reachable": true, "status": status,
                "trouble": self.notes(),
            }),
            Err(err) => json!({
                "id": id, "url": url, "kind": kind, "level": level, "reachable": false, "error": err.to_string(),
                "connected_to": self.peers.connected,
            }),
        }
    }

    /// The problems of this member, as it and the most up-to-date node see them.
    pub(super) fn problems(&self) -> Vec<HealthProblem> {
        let id = self.member.id;
        let mut all = match &self.report {
            Ok(report) => report.all_problems(),
            Err(reason) => vec![self.peers.problem(id, reason)],
        };
        // Drop cluster-wide problems, which do not belong to this row.
        all.retain(|problem| problem.node.is_some());
        if let Some(reason) = &self.member.last_error
            && self.is_running()
        {
            let problem = Severity::Degraded.problem("replication", reason, "Check its log.");
            all.push(problem.on(id));
        }
        all
    }

    /// Notes for the member's table row: its own problems, except for warnings and problems with
    /// other members. That a node does not participate is omitted too, since the role column shows it.
    fn notes(&self) -> Vec<String> {
        let problems = self.problems().into_iter();
        problems
            .filter(|problem| {
                problem.severity != Severity::Warning
                    && !["not_participating", WRITES_FAILING].contains(&problem.kind.as_str())
            })
            .filter(|problem| problem.node == Some(self.member.id) && !problem.concerns_peer())
            .map(|problem| problem.message)
            .collect()
    }

    fn cells(&self) -> Vec<String> {
        let MemberStatus { id, url, kind, .. } = &self.member;
        let level = match self.member.level {
            // The feature level is not known yet.
            0 => "-".to_string(),
            level => level.to_string(),
        };
        let mut cells = vec![id.to_string(), kind.clone()];
        match &self.report {
            Ok(report) => {
                let leader = report.leader.map_or("-".to_string(), |id| id.to_string());
                let role = match report.exclusion {
                    Some(_) => "not participating".to_string(),
                    None => report.role.clone(),
                };
                cells.extend([role, report.term.to_string(), leader]);
                let numbers = [report.commit, report.applied, report.last, report.revision];
                cells.extend(numbers.map(|number| number.to_string()));
                cells.push(level);
                let notes = self.notes().join("; ");
                cells.push(match notes.as_str() {
                    "" => url.clone(),
                    notes => format!("{url}  ({notes})"),
                });
            }
            Err(err) => {
                let (state, note) = if self.is_running() {
                    let peers = nodes(&self.peers.connected);
                    (
                        "connected",
                        format!("according to {peers}; from here: {err}"),
                    )
                } else {
                    ("not reachable", err.to_string())
                };
                cells.push(state.to_string());
                // The term, leader, commit index, applied index, last index and revision are
                // unknown.
                cells.extend(std::iter::repeat_n("-".to_string(), 6));
                cells.push(level);
                cells.push(format!("{url}  ({note})"));
            }
        }
        cells
    }
}

pub(super) fn table(rows: &[Row]) -> String {
    output::table(&HEADER, rows.iter().map(Row::cells))
}
