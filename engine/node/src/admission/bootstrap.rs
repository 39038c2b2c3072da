//! Cluster bootstrap: a two-phase commit in which new nodes only poll each other.
//!
//! In each round, a node polls all `--join` addresses. If all respond and there are at least
//! `--expect` nodes, the one with the lowest token proposes a plan, which the others accept
//! durably. The proposer bootstraps the cluster once *every* node that it sees has accepted. Until
//! then it may withdraw the plan, and only that releases the others.
//!
//! No node therefore supports two executed plans, whatever crashes occur. A split into two clusters
//! needs two disjoint groups of `--expect` nodes, or a lost data directory. The cost is that
//! bootstrap blocks on any unreachable address, and on a crashed proposer.

use raftwerk_wire::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Log messages.
pub const PROPOSED: &str = "has proposed bootstrapping a new cluster";
pub const AGREED: &str = "has agreed to bootstrap a new cluster";

/// A proposal for a new cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapPlan {
    /// The cluster ID, which is random for each proposal.
    pub cluster: String,
    /// The tokens of the initial members (see [`UnassignedNode::token`]). The first token belongs
    /// to the proposer, which becomes node 1, the second to node 2, and so on.
    #[serde(rename = "founders")]
    pub member_tokens: Vec<u64>,
}

impl BootstrapPlan {
    /// The ID of the node with this token, if it is an initial member.
    #[must_use]
    pub fn id_of(&self, token: u64) -> Option<NodeId> {
        let mut ids = self.member_tokens.iter().zip(1..);
        ids.find(|(member_token, _)| **member_token == token)
            .map(|(_, id)| id)
            .map(NodeId)
    }
}

/// The state that a node without an ID publishes to its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnassignedNode {
    /// A random number that identifies the node until it has an ID. It is stored in the data
    /// directory.
    pub token: u64,
    /// Its URL.
    pub url: String,
    /// The `--expect` value, or `None` if it only joins an existing cluster.
    pub expect: Option<u8>,
    /// The plan that it has proposed or accepted.
    pub plan: Option<BootstrapPlan>,
}

/// Every plan lists its proposer first, which gives that node this ID.
const PROPOSER_ID: NodeId = NodeId(1);

impl UnassignedNode {
    /// This node's plan, if this node has proposed it.
    fn proposal(&self) -> Option<&BootstrapPlan> {
        self.plan
            .as_ref()
            .filter(|plan| plan.id_of(self.token) == Some(PROPOSER_ID))
    }
}

/// The action after a polling round.
#[derive(Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Do nothing, for this reason.
    Wait(String),
    /// Propose the nodes with these tokens as the initial members.
    Propose(Vec<u64>),
    /// Persist another node's plan.
    Accept(BootstrapPlan),
    /// Withdraw this node's proposal, or forget one that its proposer has withdrawn.
    DropPlan,
    /// Every node has accepted this node's plan, so start the cluster.
    Bootstrap(BootstrapPlan),
}

/// Takes the next step toward bootstrapping a cluster, after polling the `--join` addresses has
/// found no existing cluster. `local` is this node, `others` are the new nodes that responded, and
/// `unreachable` lists the addresses that did not.
///
/// The node with the lowest token (a random number that identifies it) proposes a plan with the
/// initial members. It starts the cluster once all the others have accepted the plan.
pub fn step(
    local: &UnassignedNode,
    others: &[UnassignedNode],
    unreachable: &[String],
) -> BootstrapStep {
    let wait = |reason: &str| BootstrapStep::Wait(reason.to_string());
    let Some(expect) = local.expect.map(usize::from) else {
        let reason = "found no cluster to join. To create one, start one node with --bootstrap, or \
                   all with --expect and without --cluster";
        return BootstrapStep::Wait([&[reason.to_string()], unreachable].concat().join("; "));
    };
    // A node that has accepted another node's plan is bound until the proposer withdraws it.
    if let Some(plan) = local.plan.as_ref().filter(|_| local.proposal().is_none()) {
        return match others
            .iter()
            .find(|other| plan.id_of(other.token) == Some(PROPOSER_ID))
        {
            Some(proposer) if proposer.plan != local.plan => BootstrapStep::DropPlan,
            Some(_) => wait(AGREED),
            None => wait(
                "waiting for the node that started the bootstrap. If it is permanently lost and \
                 the cluster never started, stop all nodes and move their data directories aside",
            ),
        };
    }
    // Accept the plan of the proposer with the lowest token. If this node has proposed a plan
    // itself, it gives that up only for a proposer with a lower token.
    let proposers = others.iter().filter(|other| other.proposal().is_some());
    let best_proposer = proposers.min_by_key(|other| other.token);
    let best_proposer =
        best_proposer.filter(|other| local.plan.is_none() || other.token < local.token);
    if let Some(plan) = best_proposer.and_then(UnassignedNode::proposal) {
        return BootstrapStep::Accept(plan.clone());
    }
    if !unreachable.is_empty() {
        let unreachable = unreachable.join("; ");
        return BootstrapStep::Wait(format!(
            "cannot bootstrap until all --join nodes respond: {unreachable}"
        ));
    }
    if let Some(other) = others.iter().find(|other| other.expect != local.expect) {
        return BootstrapStep::Wait(format!(
            "cannot bootstrap: the node at {} has a different --expect value, or is waiting to \
             join an existing cluster",
            other.url
        ));
    }
    let tokens: BTreeSet<u64> = others
        .iter()
        .chain([local])
        .map(|node| node.token)
        .collect();
    // Every address has responded. Any plan at this point is this node's own proposal.
    let names_missing_node = |plan: &BootstrapPlan| {
        let mut planned = plan.member_tokens.iter();
        planned.any(|token| !tokens.contains(token))
    };
    match &local.plan {
        Some(plan) if names_missing_node(plan) => BootstrapStep::DropPlan,
        Some(plan) if others.iter().all(|other| other.plan == local.plan) => {
            BootstrapStep::Bootstrap(plan.clone())
        }
        Some(_) => wait(PROPOSED),
        None if tokens.len() < expect => BootstrapStep::Wait(format!(
            "discovered {} of the {expect} nodes needed to bootstrap; all must be reachable \
             through --join",
            tokens.len()
        )),
        // The node with the lowest token proposes, and the others wait for its plan.
        None if tokens.first() == Some(&local.token) => {
            BootstrapStep::Propose(tokens.into_iter().take(expect).collect())
        }
        None => wait("discovered enough nodes to bootstrap a cluster"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::rng::Rng;

    /// Simulates new nodes that poll each other, one address per time step, so a response may be
    /// stale when it is used. Until time 2,000, a node may see only a random majority in a round,
    /// polls time out, and nodes crash. No node ever discovers a cluster that has started, so only
    /// the protocol prevents a second cluster.
    #[test]
    fn overlapping_lookups_bootstrap_one_cluster() {
        for seed in 0..300 {
            let mut rng = Rng::new(seed);
            let count = [3, 5, 7][seed as usize % 3];
            let mut random_below = |below: usize| rng.below(below as u64) as usize;
            let new = |token| UnassignedNode {
                token,
                expect: Some(3),
                ..UnassignedNode::default()
            };
            let mut nodes: Vec<UnassignedNode> = (0..count as u64).map(new).collect();
            // Each node's round in progress: (nodes left to poll, responses, unreachable
            // addresses).
            let mut rounds = vec![None; count];
            let mut bootstrappers = BTreeSet::new();
            for time in 0..3_000 {
                let node_index = random_below(count);
                let inject_faults = time < 2_000;
                // A node that has bootstrapped stops polling, and a crash discards the round.
                if bootstrappers.contains(&node_index) || (inject_faults && random_below(30) == 0) {
                    rounds[node_index] = None;
                    continue;
                }
                let (to_poll, responses, unreachable) =
                    rounds[node_index].get_or_insert_with(|| {
                        let mut listed: Vec<usize> =
                            (0..count).filter(|other| *other != node_index).collect();
                        // Hide some nodes, but keep a majority (counting the polling node).
                        while inject_faults && listed.len() > count / 2 && random_below(4) > 0 {
                            listed.swap_remove(random_below(listed.len()));
                        }
                        (listed, Vec::new(), Vec::new())
                    });
                // Poll one more address, or decide once the round is complete.
                match to_poll.pop() {
                    Some(_) if inject_faults && random_below(10) == 0 => {
                        unreachable.push(String::new())
                    }
                    Some(other) => responses.push(nodes[other].clone()),
                    None => {
                        match step(&nodes[node_index], responses, unreachable) {
                            BootstrapStep::Wait(_) => {}
                            BootstrapStep::Propose(tokens) => {
                                let cluster = time.to_string();
                                nodes[node_index].plan = Some(BootstrapPlan {
                                    cluster,
                                    member_tokens: tokens,
                                });
                            }
                            BootstrapStep::Accept(plan) => nodes[node_index].plan = Some(plan),
                            BootstrapStep::DropPlan => nodes[node_index].plan = None,
                            BootstrapStep::Bootstrap(_) => drop(bootstrappers.insert(node_index)),
                        }
                        rounds[node_index] = None;
                    }
                }
            }
            assert_eq!(bootstrappers.len(), 1, "seed {seed}: {nodes:?}");
        }
    }
}
