//! How a new node obtains its ID and cluster.
//!
//! A node without `--id` polls all addresses that it knows in rounds. It requests an ID from a cluster
//! that it discovers, or else takes part in a bootstrap. Each step is persisted before it is
//! published, so the node may crash at any time.

mod conflicts;
mod referral;
mod removal;
mod state;

pub use conflicts::{IdTaken, UrlTaken, check_id, check_url};
pub use referral::{Referral, referrals};
pub(super) use referral::{is_caught_up, leader_url};
pub(super) use removal::is_former_member;
pub use removal::{has_removed, is_committed};
pub use state::{Assignment, JoinState};

use super::bootstrap::{self, BootstrapStep};
use super::exclusion::join_advice;
use super::rivals::is_well_formed;
use super::seniority::creation_time;
use super::{BootstrapPlan, Introduction, UnassignedNode};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ids::NodeId;

/// The limit on the addresses that a removed node keeps, and on the referrals in one round.
const MAX_ADDRESSES: usize = 64;

/// Whether a node that is not a member stays out, because joining would grow a cluster of fixed size.
#[must_use]
pub fn stands_by(expect: Option<u8>, keep_size: bool, is_preemptible: bool) -> bool {
    expect.is_some() && keep_size && is_preemptible
}

/// The responses from the `--join` addresses in one round.
#[derive(Clone, Debug, Default)]
pub struct DiscoveryRound {
    /// Nodes that belong to a cluster.
    pub members: Vec<Status>,
    /// Nodes without a cluster, possibly including this one.
    pub unassigned: Vec<UnassignedNode>,
    /// Addresses without a usable response, each with the error.
    pub unreachable: Vec<String>,
}

/// The action after a polling round.
#[derive(Clone, Debug)]
pub enum JoinDecision {
    /// Do nothing, for this reason.
    Wait(String),
    /// Persist this bootstrap plan (`None` withdraws the plan) before other nodes can see it, and
    /// log the message.
    Plan(Option<BootstrapPlan>, &'static str),
    /// Request an ID from the nodes at these indexes of [`DiscoveryRound::members`], which belong
    /// to one cluster. Try one node at a time, because each successful request uses up an ID.
    /// Persist the first ID that is received.
    RequestId(Vec<usize>),
    /// Persist this assignment, and start.
    Start(Assignment),
    /// Exit, because another member has this node's URL.
    Refuse(UrlTaken),
}

/// A new node's search for its cluster.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    /// Its persistent state.
    pub state: JoinState,
    /// Its URL.
    pub url: String,
    /// `--expect`: the number of nodes needed to bootstrap.
    pub expect: Option<u8>,
    /// `--cluster`: the only cluster that it may join.
    pub cluster: Option<ClusterId>,
    /// The `--join` addresses.
    pub join: Vec<String>,
    /// The same with IP addresses, which members advertise by default.
    pub resolved_join: Vec<String>,
    /// See [`Lifecycle::is_protected`](super::lifecycle::Lifecycle::is_protected).
    pub is_protected: bool,
    /// The last cluster that has responded in this run.
    pub seen_cluster: Option<String>,
    /// The last node that has looked for a member at this address, preferably a leader.
    pub claim: Option<Introduction>,
}

impl Discovery {
    /// The addresses to query in the first half of a round.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        [self.join.clone(), self.state.addresses()].concat()
    }

    /// The addresses to query in the second half. Append their responses to the round's members.
    #[must_use]
    pub fn referrals(&self, round: &DiscoveryRound) -> Vec<Referral> {
        let eligible = round
            .members
            .iter()
            .filter(|status| self.may_join(&status.cluster));
        let mut found = referrals(eligible.clone());
        // Only the voters together know whether a member with this URL has ever run.
        let lists_own_url = |status: &&Status| {
            status
                .members
                .iter()
                .any(|member| self.seems_registered(member))
        };
        if let Some(status) = eligible.clone().find(lists_own_url) {
            let voters = status
                .members
                .iter()
                .filter(|member| member.kind == "voter");
            found.extend(voters.map(|voter| Referral {
                url: voter.url.clone(),
                cluster: status.cluster.clone(),
            }));
        }
        if let Some(claim) = &self.claim
            && self.may_follow(claim)
            && eligible
                .filter(|status| status.exclusion.is_none())
                .all(|status| status.cluster == claim.cluster && status.leader.is_none())
        {
            found.push(Referral {
                url: claim.url.clone(),
                cluster: claim.cluster.clone(),
            });
        }
        found
    }

    /// Whether the flags or the directory name the caller's cluster. A wiped member knows only
    /// `--join`, which may be down. Any other empty node may just be reusing an address.
    fn may_follow(&self, claim: &Introduction) -> bool {
        // Without a key, it cannot check the caller, who would then get its clients' requests.
        if self.is_protected || self.state.is_protected {
            return false;
        }
        let is_named = claim.lists(&self.join) || claim.lists(&self.resolved_join);
        self.state.cluster.is_some() || (claim.leads && !claim.is_probe && is_named)
    }

    /// Handles a connection attempt or probe, which a node without an ID cannot accept. Callers take
    /// turns, so only a better one replaces the claim that the log names.
    pub fn on_introduction(&mut self, theirs: Introduction) {
        let is_better = self.claim.as_ref().is_none_or(|known| match theirs.leads {
            true => known.cluster == theirs.cluster || self.may_follow(&theirs),
            false => !known.leads && self.may_follow(&theirs),
        });
        if theirs.knew_member
            && is_better
            && self.may_join(&theirs.cluster)
            && is_well_formed(&theirs.cluster, &theirs.url)
        {
            self.claim = Some(theirs);
        }
    }

    /// Whether the search has no deadline. Otherwise a long wait suggests a wrong `--join`.
    #[must_use]
    pub fn waits_indefinitely(&self) -> bool {
        self.expect.is_some() || self.state.was_member
    }

    fn required_cluster(&self) -> Option<String> {
        let flag = self.cluster.map(|cluster| cluster.to_string());
        self.state.cluster.clone().or(flag)
    }

    fn may_join(&self, cluster: &str) -> bool {
        self.required_cluster()
            .is_none_or(|required| required == cluster)
    }

    /// The state to publish to other new nodes.
    #[must_use]
    pub fn published_state(&self) -> UnassignedNode {
        let may_bootstrap = self.cluster.is_none() && !self.state.was_member;
        UnassignedNode {
            token: self.state.token,
            url: self.url.clone(),
            expect: self.expect.filter(|_| may_bootstrap),
            plan: self.state.plan.clone(),
        }
    }

    /// Decides what to do after a round. `random_cluster_id` is used if this node proposes a new cluster.
    #[must_use]
    pub fn decide(&mut self, round: &DiscoveryRound, random_cluster_id: ClusterId) -> JoinDecision {
        let mut decision = self.evaluate(round, random_cluster_id);
        if let JoinDecision::Wait(reason) = &mut decision
            && let Some(claim) = self.claim.as_ref().filter(|claim| !self.may_follow(claim))
            && round
                .members
                .iter()
                .all(|status| status.cluster != claim.cluster)
        {
            let Introduction { cluster, url, .. } = claim;
            *reason += &format!(
                ". Cluster {cluster} had a member at this address, and is calling from {url}. To \
                 join it, restart this node with --join {url}"
            );
        }
        decision
    }

    fn evaluate(&mut self, round: &DiscoveryRound, random_cluster_id: ClusterId) -> JoinDecision {
        if let Some(status) = round.members.last() {
            self.seen_cluster = Some(status.cluster.clone());
            return self.join(&round.members);
        }
        let knows_of_cluster = self.state.was_member
            || self.seen_cluster.is_some()
            || self.claim.as_ref().is_some_and(|claim| {
                self.may_follow(claim)
                    || claim.lists(&self.join)
                    || claim.lists(&self.resolved_join)
            });
        if knows_of_cluster && self.published_state().expect.is_none() {
            let advice = join_advice(!self.join.is_empty());
            let reason =
                format!("cannot reach the existing cluster. Start its members, or {advice}");
            let lines = [&[reason], &round.unreachable[..]].concat();
            return JoinDecision::Wait(lines.join("; "));
        }
        self.bootstrap(round, random_cluster_id)
    }

    /// No cluster was discovered, so takes the next step toward bootstrapping one.
    fn bootstrap(&self, round: &DiscoveryRound, random_cluster_id: ClusterId) -> JoinDecision {
        let mut others = round.unassigned.clone();
        others.retain(|other| other.token != self.state.token);
        match bootstrap::step(&self.published_state(), &others, &round.unreachable) {
            BootstrapStep::Wait(reason) => JoinDecision::Wait(reason),
            BootstrapStep::Propose(tokens) => {
                let cluster = random_cluster_id.to_string();
                JoinDecision::Plan(
                    Some(BootstrapPlan {
                        cluster,
                        member_tokens: tokens,
                    }),
                    bootstrap::PROPOSED,
                )
            }
            BootstrapStep::Accept(plan) => JoinDecision::Plan(Some(plan), bootstrap::AGREED),
            BootstrapStep::DropPlan => {
                JoinDecision::Plan(None, "restarting bootstrap: the nodes have changed")
            }
            BootstrapStep::Bootstrap(plan) => {
                // Only the proposer gets here. It becomes node 1, and a node's position in the plan
                // is its ID.
                let url = |other: UnassignedNode| Some((plan.id_of(other.token)?, other.url));
                JoinDecision::Start(Assignment {
                    id: NodeId(1),
                    urls: others.into_iter().filter_map(url).collect(),
                    initial_members: (1..=plan.member_tokens.len() as u64).map(NodeId).collect(),
                    cluster: plan.cluster,
                    absent: Vec::new(),
                })
            }
        }
    }

    /// Picks the cluster to join, given the `members` of existing clusters that have responded.
    fn join(&self, members: &[Status]) -> JoinDecision {
        // This node accepted a bootstrap plan that lists it, and the proposer has since started
        // that cluster. The plan already assigns this node's ID.
        if let Some(plan) = &self.state.plan
            && let Some(id) = plan.id_of(self.state.token)
            && let Some(status) = members.iter().find(|status| status.cluster == plan.cluster)
        {
            return JoinDecision::Start(Assignment::new(id, status));
        }
        // Otherwise, the discovered members must belong to exactly one eligible cluster.
        // Referrals come last, and are tried first.
        let mut candidates = Vec::from_iter((0..members.len()).rev());
        candidates.retain(|index| self.may_join(&members[*index].cluster));
        // A second cluster that has yielded must not keep nodes from joining the first.
        let is_serving = |index: &usize| members[*index].exclusion.is_none();
        if candidates.iter().any(is_serving) {
            candidates.retain(is_serving);
        }
        let advice = join_advice(!self.join.is_empty());
        let mut clusters = candidates.iter().map(|index| &members[*index].cluster);
        let Some(first) = clusters.next() else {
            let required = self.required_cluster().unwrap_or_default();
            return JoinDecision::Wait(match self.state.cluster {
                Some(_) => format!(
                    "found only another cluster, {}, but its data directory belongs to cluster \
                     {required}. Start that cluster's members, or {advice}. To change clusters, \
                     move the directory aside",
                    members[0].cluster
                ),
                None => format!(
                    "none of the discovered nodes belongs to cluster {required}: check --cluster"
                ),
            });
        };
        if let Some(other) = clusters.find(|other| *other != first) {
            return JoinDecision::Wait(format!(
                "found the clusters {first} and {other}: choose one with --cluster"
            ));
        }
        // Reserving an ID is a write, so only a member that knows a leader can do it.
        candidates.retain(|index| members[*index].leader.is_some());
        if candidates.is_empty() {
            return JoinDecision::Wait(format!(
                "waits for an id from cluster {first}: it has no leader. If this lasts, start \
                 its members, or {advice}"
            ));
        }
        candidates.retain(|index| is_caught_up(&members[*index]));
        if candidates.is_empty() {
            return JoinDecision::Wait(format!(
                "waits for an id from cluster {first}: no node that responds has caught up with \
                 the leader. If this lasts, {advice}"
            ));
        }
        let statuses = Vec::from_iter(candidates.iter().map(|index| &members[*index]));
        self.check_registration(&statuses)
            .unwrap_or(JoinDecision::RequestId(candidates))
    }

    fn seems_registered(&self, member: &MemberStatus) -> bool {
        member.kind == "learner"
            && member.level == 0
            && member.url == self.url.trim_end_matches('/')
    }

    /// Handles a member that has this node's URL: takes its ID if `member add` has registered it
    /// for this node, and refuses to join if it has run before.
    fn check_registration(&self, statuses: &[&Status]) -> Option<JoinDecision> {
        // With --expect, nodes add themselves, so a member with this URL is a dead node whose
        // address was reused. Its ID must not be taken over.
        if self.expect.is_some() {
            return None;
        }
        // A lagging node may still list a removed member.
        let newest = statuses
            .iter()
            .max_by_key(|status| (status.term, status.last))?;
        // A process that has run with the ID may have voted, which this empty disk would not
        // remember. A member's feature level is 0 until the responding node has connected to it.
        let has_run = |id| {
            let mut members = statuses.iter().flat_map(|status| &status.members);
            members.any(|member| member.id == id && member.level != 0)
        };
        // A leader that has just restarted may not have applied the setting yet.
        let is_self_healing = newest.self_healing || creation_time(&newest.cluster).is_some();
        // There, a dead member may have this URL, and members that came later have never seen it.
        let has_responded = |id| statuses.iter().any(|status| status.node == id);
        let would_be_known = |id| {
            let mut voters = newest
                .members
                .iter()
                .filter(|member| member.kind == "voter");
            voters.all(|voter| voter.id < id && has_responded(voter.id))
        };
        let registered = newest.members.iter().find(|member| {
            self.seems_registered(member)
                && !has_run(member.id)
                && (!is_self_healing || would_be_known(member.id))
        });
        if let Some(member) = registered {
            return Some(JoinDecision::Start(Assignment::new(member.id, newest)));
        }
        // A self-healing cluster replaces that member by itself.
        let taken = check_url(None, &self.url, &newest.members).err();
        taken.filter(|_| !is_self_healing).map(JoinDecision::Refuse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    /// With `--expect 1`, a node that finds nobody proposes a cluster of its own. Once it has found
    /// a cluster it must join that one, even if it has to wait for a leader.
    #[test]
    fn a_node_that_could_bootstrap_waits_for_a_cluster_without_a_leader() {
        let mut discovery = Discovery {
            expect: Some(1),
            ..Discovery::default()
        };
        let mut decide = |round: &DiscoveryRound| discovery.decide(round, ClusterId(1));
        let mut round = DiscoveryRound::default();
        assert_matches!(decide(&round), JoinDecision::Plan(Some(_), _));
        round.members.push(Status::default());
        assert_matches!(decide(&round), JoinDecision::Wait(reason) if reason.contains("no leader"));
        // The discovered node hears from a leader, but its log is from before that one joined.
        let member = |id| MemberStatus {
            id,
            ..MemberStatus::default()
        };
        let status = &mut round.members[0];
        status.leader = Some(NodeId(1));
        status.members.push(member(status.node));
        assert_matches!(decide(&round), JoinDecision::Wait(reason) if reason.contains("caught up"));
        // Now it has caught up. `RequestId` names it by its index, 0.
        round.members[0].members.push(member(NodeId(1)));
        assert_matches!(decide(&round), JoinDecision::RequestId(members) if members == [0]);
    }
}
