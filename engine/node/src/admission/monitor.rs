//! How a running node learns that it was removed, is cut off, or is not where `--join` points.
//!
//! A leader does not notify a member that was offline, so the node polls. Every
//! [`Monitor::INTERVAL`], the lifecycle requests the status at [`Monitor::addresses`] and then at the
//! [`referrals`](super::joining::referrals), and passes the responses to [`Monitor::on_round`].

use super::exclusion::join_advice;
use super::joining::{has_removed, leader_url};
use raftwerk_core::{Span, Time};
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::{HealthProblem, Severity};

/// The kind of problem if `--join` leads only to another cluster.
pub const JOIN_OTHER_CLUSTER: &str = "join_other_cluster";

/// The kind of problem if no other member responds at any known address.
pub const CLUSTER_NOT_FOUND: &str = "cluster_not_found";

/// The interval between rounds while the node has a leader.
const SETTLED_INTERVAL: Span = Span::millis(5_000);

/// How long the other members may take to start.
const NOT_FOUND_AFTER: Span = Span::millis(30_000);

/// A running node's view of its place in the cluster.
#[derive(Clone, Debug, Default)]
pub struct Monitor {
    last_round: Option<Time>,
    alone_since: Option<Time>,
    has_join: bool,
    /// A `--join` address has responded as another node of this cluster.
    is_join_confirmed: bool,
    /// The other cluster that was last found through `--join`.
    other_cluster: Option<String>,
    /// The commit index of the first leader that responded in this run.
    leader_commit: Option<u64>,
}

fn is_settled(local: &Status) -> bool {
    local.leader.is_some() && !local.removed && !local.members.is_empty()
}

impl Monitor {
    /// How often the lifecycle calls [`Self::addresses`].
    pub const INTERVAL: Span = Span::millis(1_000);

    /// Selects the `--join` addresses and the other `known` ones to query, or skips the round.
    /// `local` is this node's status, with its members' URLs.
    pub fn addresses(
        &mut self,
        now: Time,
        local: &Status,
        join: &[String],
        known: Vec<String>,
    ) -> Option<(Vec<String>, Vec<String>)> {
        self.has_join = !join.is_empty();
        if !is_settled(local) {
            self.alone_since.get_or_insert(now);
            return Some((join.to_vec(), known));
        }
        self.alone_since = None;
        if self
            .last_round
            .is_some_and(|last| now.since(last) < SETTLED_INTERVAL)
        {
            return None;
        }
        self.last_round = Some(now);
        // Only an election corrects a node's view after a removal. A learner holds none. Nor does a
        // voter on an old disk, which hears from its leader and gets no entries.
        let mut members = local.members.iter();
        let is_voter = members.any(|member| member.id == local.node && member.kind == "voter");
        let is_current = local.leader == Some(local.node)
            || self.leader_commit.is_some_and(|seen| local.commit >= seen);
        let others = match leader_url(local) {
            _ if is_voter && is_current => Vec::new(),
            Some(leader) => vec![leader],
            // An old disk does not know a leader that joined later.
            None => known,
        };
        let join = if self.is_join_confirmed { &[] } else { join };
        Some((join.to_vec(), others))
    }

    /// Evaluates a round. `at_join` are the responses from `--join`, and `all` includes them.
    ///
    /// Returns the index in `all` of a leader that has removed this node. The removal is final if
    /// that leader then proves a quorum, and [`is_committed`](super::joining::is_committed) holds.
    pub fn on_round(
        &mut self,
        local: &Status,
        at_join: &[Status],
        all: &[Status],
    ) -> Option<usize> {
        let is_peer =
            |status: &Status| status.cluster == local.cluster && status.node != local.node;
        if at_join.iter().any(is_peer) {
            self.is_join_confirmed = true;
            self.other_cluster = None;
        } else if !at_join.is_empty() || local.members.len() > 1 {
            // A node that has stopped serving reports its own problem.
            let mut serving = at_join.iter().filter(|status| status.exclusion.is_none());
            let other = serving.find(|status| status.cluster != local.cluster);
            self.other_cluster = other.map(|status| status.cluster.clone());
            self.is_join_confirmed &= other.is_none();
        }
        if all.iter().any(is_peer) {
            self.alone_since = None;
        }
        let mut peers = all.iter().filter(|status| is_peer(status));
        if let Some(leader) = peers.find(|status| status.leader == Some(status.node)) {
            self.leader_commit.get_or_insert(leader.commit);
        }
        all.iter()
            .rposition(|status| is_peer(status) && has_removed(status, local.node))
    }

    /// What the log and the status should report.
    #[must_use]
    pub fn problem(&self, now: Time, local: &Status) -> Option<HealthProblem> {
        let own = &local.cluster;
        let problem = if let Some(other) = &self.other_cluster {
            let severity = if is_settled(local) && local.members.len() > 1 {
                Severity::Warning
            } else {
                Severity::Degraded
            };
            let message = format!(
                "--join names another cluster, {other}, and has no effect: its data directory \
                 belongs to cluster {own}"
            );
            let remedy = "To stay in this cluster, correct or drop --join. To join the other one, \
                          back up any keys that you need, stop the node, move its data directory \
                          aside and start it again.";
            severity.problem(JOIN_OTHER_CLUSTER, &message, remedy)
        } else if now.since(self.alone_since?) >= NOT_FOUND_AFTER && local.members.len() != 1 {
            let message = "no other member responds at any address that it knows";
            let remedy = format!(
                "If the cluster was recovered or restored elsewhere, stop this node. Otherwise \
                 check the other members and the network. If they have moved, {}.",
                join_advice(self.has_join)
            );
            Severity::Degraded.problem(CLUSTER_NOT_FOUND, message, &remedy)
        } else {
            return None;
        };
        Some(problem.on(local.node))
    }
}
