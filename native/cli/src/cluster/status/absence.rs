//! Explains a member that gave no status, from what the other members report.
//!
//! Through a forwarded port or a balancer, this command reaches only some members. That says nothing
//! about the others, so only a member that its peers have lost too gets advice to start or replace it.

use super::{NoStatus, Row};
use raftwerk_wire::client::MemberStatus;
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeSet;

/// The kind of problem for every member that gave no status.
pub(super) const UNREACHABLE: &str = "unreachable";

/// What the members that gave a status say about one that did not.
#[derive(Default)]
pub(super) struct PeerReports {
    pub connected: Vec<NodeId>,
    disconnected: Vec<NodeId>,
    /// A newer member with the same URL.
    successor: Option<NodeId>,
}

impl PeerReports {
    pub fn about(member: &MemberStatus, rows: &[Row]) -> PeerReports {
        let mut peers = PeerReports::default();
        let reports = rows.iter().flat_map(|row| &row.report);
        for report in reports.filter(|report| report.exclusion.is_none() && !report.removed) {
            match report.members.iter().find(|seen| seen.id == member.id) {
                Some(seen) if seen.connected => peers.connected.push(report.node),
                Some(_) => peers.disconnected.push(report.node),
                None => {}
            }
        }
        let others = rows.iter().map(|row| &row.member);
        let newer = others.filter(|other| other.id > member.id && other.url == member.url);
        let newest = newer.map(|other| other.id).max();
        peers.successor = newest.filter(|_| !member.url.is_empty());
        peers
    }

    fn is_lost(&self) -> bool {
        self.connected.is_empty() && !self.disconnected.is_empty()
    }

    /// The problem of member `id`, which gave no status for this `reason`.
    pub fn problem(&self, id: NodeId, reason: &NoStatus) -> HealthProblem {
        // A node that is starting responds before it has any peer connection.
        let has_responded = matches!(reason, NoStatus::Failed(_)) && self.successor.is_none();
        let (message, remedy) = if self.is_lost() && !has_responded {
            let remedy = match self.successor {
                Some(new) => format!(
                    "Node {new} has its address. If that is its replacement, run `raftwerk member \
                     remove {id}`."
                ),
                None => "Start it, check the network, or replace it.".to_string(),
            };
            let peers = nodes(&self.disconnected);
            (format!("it is unreachable, also from {peers}"), remedy)
        } else if let NoStatus::Failed(error) = reason {
            let message = format!("it responds with an error: {error}");
            (message, "Check its log.".to_string())
        } else if let NoStatus::WrongPassword = reason {
            let remedy = "Check the password, and whether this node has caught up.";
            (reason.to_string(), remedy.to_string())
        } else if let NoStatus::NeedsUser = reason {
            let remedy = "Use --user NAME --password-file FILE.";
            ("it requires authentication".to_string(), remedy.to_string())
        } else {
            let mut message = "this command cannot reach it".to_string();
            if !self.connected.is_empty() {
                message += &format!(", but it is connected to {}", nodes(&self.connected));
            }
            let remedy = "To check it too, add an address that leads to it to --endpoint, or run \
                          this command where its URL works.";
            (message, remedy.to_string())
        };
        let problem = Severity::Degraded.problem(UNREACHABLE, &message, &remedy);
        problem.on(id)
    }
}

/// Explains the problem `no_leader`, if the members that gave a status cannot reach a majority. They
/// cannot tell whether the others are down, or they themselves are cut off.
pub(super) fn explain_no_leader(problem: &mut HealthProblem, rows: &[Row]) {
    let voters = || rows.iter().filter(|row| row.member.kind == "voter");
    let lost = voters().filter(|row| row.peers.is_lost());
    let lost = Vec::from_iter(lost.map(|row| row.member.id));
    if lost.is_empty() || 2 * lost.len() < voters().count() {
        return;
    }
    let witnesses = voters().flat_map(|row| row.peers.disconnected.iter().copied());
    let witnesses = Vec::from_iter(BTreeSet::from_iter(witnesses));
    problem.message = format!(
        "No majority here: {} cannot reach {}",
        nodes(&witnesses),
        nodes(&lost)
    );
    problem.remedy = "If they are down, start them. If they are running, check the network, and \
                      use one of them meanwhile. If their data is lost, see `raftwerk help recover`."
        .to_string();
}

/// "node 1", or "nodes 1, 2 and 3".
pub(super) fn nodes(ids: &[NodeId]) -> String {
    match &Vec::from_iter(ids.iter().map(ToString::to_string))[..] {
        [] => "no node".to_string(),
        [only] => format!("node {only}"),
        [first @ .., last] => format!("nodes {} and {last}", first.join(", ")),
    }
}
