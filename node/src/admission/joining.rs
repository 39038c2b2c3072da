//! How a new node obtains its ID and cluster, and how it learns that it was removed.
//!
//! A node without `--id` polls the `--join` addresses in rounds. It requests an ID from a cluster
//! that it discovers, or else takes part in a bootstrap. Each step is persisted before it is
//! published, so the node may crash at any time.

use super::bootstrap::{self, BootstrapStep};
use super::{BootstrapPlan, UnassignedNode, UsedIds};
use raftwerk_core::ClusterId;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The persistent join state of a node without `--id`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct JoinState {
    /// A random number that identifies the node until it has an ID.
    pub token: u64,
    /// The node was removed from an existing cluster, so it must not bootstrap another.
    pub was_member: bool,
    /// The plan that it has proposed or accepted.
    pub plan: Option<BootstrapPlan>,
    /// The result, once discovery is complete.
    pub assignment: Option<Assignment>,
    /// The node created the cluster in `assignment` by itself, with `--bootstrap`.
    #[serde(default)]
    pub created_cluster: bool,
    /// Where a removed node rejoins if it has `--bootstrap` instead of `--join`.
    #[serde(default)]
    pub former_peers: Vec<String>,
}

/// The identity that a new node would otherwise get from flags.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// Its ID.
    pub id: NodeId,
    /// Its cluster, in hexadecimal.
    pub cluster: String,
    /// The cluster's initial members.
    #[serde(rename = "founders")]
    pub initial_members: Vec<NodeId>,
    /// The URLs of other members.
    pub urls: Vec<(NodeId, String)>,
}

impl Assignment {
    /// Assigns `id` in the cluster that `status` describes.
    #[must_use]
    pub fn new(id: NodeId, status: &Status) -> Assignment {
        let known = status
            .members
            .iter()
            .filter(|member| !member.url.is_empty());
        Assignment {
            id,
            cluster: status.cluster.clone(),
            initial_members: status.initial_members.clone(),
            urls: known
                .map(|member| (member.id, member.url.clone()))
                .collect(),
        }
    }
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
}

impl Discovery {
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
    pub fn decide(&self, round: &DiscoveryRound, random_cluster_id: ClusterId) -> JoinDecision {
        if round.members.is_empty() {
            self.bootstrap(round, random_cluster_id)
        } else {
            self.join(&round.members)
        }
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
        let required = self.cluster.map(|cluster| cluster.to_string());
        let matches_cluster = |index: &usize| {
            required
                .as_ref()
                .is_none_or(|required| members[*index].cluster == *required)
        };
        let mut candidates: Vec<usize> = (0..members.len()).filter(matches_cluster).collect();
        let mut clusters = candidates.iter().map(|index| &members[*index].cluster);
        let Some(first) = clusters.next() else {
            let required = required.unwrap_or_default();
            return JoinDecision::Wait(format!(
                "none of the discovered nodes belongs to cluster {required}: check --cluster"
            ));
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
                "waits for an id from cluster {first}: it has no leader"
            ));
        }
        JoinDecision::RequestId(candidates)
    }
}

/// Why a new node cannot use its `--id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdTaken {
    /// The member at this URL has it.
    InUse(NodeId, String),
    /// A former member had it.
    Used(NodeId),
}

impl fmt::Display for IdTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IdTaken::InUse(id, url) => write!(f, "id {id} belongs to the node at {url}")?,
            IdTaken::Used(id) => {
                write!(
                    f,
                    "id {id} belonged to a node that was removed from the cluster"
                )?;
            }
        }
        f.write_str("; a new node needs an --id that was never used")
    }
}

/// Checks a new node's `--id` against a member's status. A node that was added manually before it
/// started is already listed under its own URL.
///
/// # Errors
///
/// Another node has or had the ID.
pub fn check_id(id: NodeId, local_url: &str, status: &Status) -> Result<(), IdTaken> {
    let known = status.members.iter().find(|member| member.id == id);
    match known.map(|member| member.url.as_str()) {
        Some(url) if url.is_empty() || url == local_url.trim_end_matches('/') => Ok(()),
        Some(url) => Err(IdTaken::InUse(id, url.to_string())),
        None if was_used(id, status) => Err(IdTaken::Used(id)),
        None => Ok(()),
    }
}

/// A new node's URL belongs to another member, which has probably lost its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlTaken {
    /// That member.
    pub owner: NodeId,
    /// Its URL.
    pub url: String,
}

impl fmt::Display for UrlTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UrlTaken { owner, url } = self;
        write!(
            f,
            "{url} belongs to member {owner}. If that member's data still exists, start it with its \
             data directory. If the data is lost, run `raftwerk member remove {owner}`, start the \
             new node, and run `raftwerk member promote`. With etcdctl, run `member remove \
             {owner:x}` and `member add` before you start it. In a sharded cluster, first run \
             `raftwerk drain {owner}`"
        )
    }
}

/// Checks that no other member has the URL of a new node. `id` is `None` until the node has one.
///
/// Without this check, a member whose disk was wiped would join again as a learner with a new ID.
/// Its old ID would remain a voter that never responds, although its URL is reachable.
///
/// # Errors
/// Another member has it.
pub fn check_url(id: Option<NodeId>, url: &str, members: &[MemberStatus]) -> Result<(), UrlTaken> {
    let socket = |text: &str| {
        let url = PeerUrl::parse(text).ok()?;
        Some((url.host().to_ascii_lowercase(), url.port()))
    };
    let wanted = socket(url);
    let has_url = |member: &&MemberStatus| wanted.is_some() && socket(&member.url) == wanted;
    let mut owners = members.iter().filter(has_url);
    // Earlier releases let two members have the same URL. If this node is one of them, it must
    // still be able to restart.
    if owners.clone().any(|member| Some(member.id) == id) {
        return Ok(());
    }
    owners.next().map_or(Ok(()), |member| {
        Err(UrlTaken {
            owner: member.id,
            url: member.url.clone(),
        })
    })
}

fn was_used(id: NodeId, status: &Status) -> bool {
    UsedIds(status.used_ids.clone()).contains(id.0)
}

/// Whether `status` is from a leader whose latest membership no longer includes node `id`. That
/// membership may be uncommitted, so the node keeps its data until [`is_committed`] holds for a
/// later status of the same leader.
#[must_use]
pub fn has_removed(status: &Status, id: NodeId) -> bool {
    status.leader == Some(status.node)
        && was_used(id, status)
        && status.members.iter().all(|member| member.id != id)
}

/// Whether `now` is from the same leader and term as `before`, and that leader has committed all
/// entries that it had at the time of `before`.
#[must_use]
pub fn is_committed(before: &Status, now: &Status) -> bool {
    (now.node, now.term) == (before.node, before.term) && now.commit >= before.last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_taken_in_any_spelling_except_by_its_owner() {
        let member = |(id, url): (u64, &str)| MemberStatus {
            id: NodeId(id),
            url: url.to_string(),
            ..MemberStatus::default()
        };
        let members = [(1, "http://a:1"), (2, ""), (3, "http://a:1")].map(member);
        // Each case has the new node's ID and URL, and the member that already has that URL.
        for (id, url, owner) in [
            (None, "http://a:1", Some(1)),
            (Some(4), "https://A:01/", Some(1)),
            (Some(2), "http://a:1", Some(1)),
            (Some(3), "http://a:1", None),
            (Some(4), "http://a:2", None),
            (None, "", None),
        ] {
            let taken = check_url(id.map(NodeId), url, &members).err();
            assert_eq!(
                taken.map(|taken| taken.owner),
                owner.map(NodeId),
                "{id:?} {url}"
            );
        }
    }

    /// With `--expect 1`, a node that finds nobody proposes a cluster of its own. Once it has found
    /// a cluster it must join that one, even if it has to wait for a leader.
    #[test]
    fn a_node_that_could_bootstrap_waits_for_a_cluster_without_a_leader() {
        let discovery = Discovery {
            state: JoinState::default(),
            url: String::new(),
            expect: Some(1),
            cluster: None,
        };
        let decide = |round: &DiscoveryRound| discovery.decide(round, ClusterId(1));
        let mut round = DiscoveryRound::default();
        assert!(matches!(decide(&round), JoinDecision::Plan(Some(_), _)));
        round.members.push(Status::default());
        assert!(
            matches!(decide(&round), JoinDecision::Wait(reason) if reason.contains("no leader"))
        );
        // Now the discovered node knows a leader. `RequestId` names it by its index, 0.
        round.members[0].leader = Some(NodeId(1));
        assert!(matches!(decide(&round), JoinDecision::RequestId(members) if members == [0]));
    }
}
