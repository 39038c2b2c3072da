//! How new nodes agree to found one cluster: a two-phase commit in which they only read each other.
//!
//! In each round a node reads all nodes behind `--join`. If they all answer, and are at least
//! `--expect`, the one with the lowest token proposes a plan. The others accept it, on disk. The
//! proposer founds the cluster when *all* that it sees have accepted. Before that it may withdraw the
//! plan, and only that releases the others.
//!
//! So no node supports two plans that are carried out, however nodes crash. Two clusters need two
//! groups of `--expect` nodes whose lookups have no node in common, or a lost data directory. The price:
//! founding waits for every listed address, and for a proposer that has crashed.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Lines for the log.
pub const PROPOSED: &str = "has proposed bootstrapping a new cluster";
pub const AGREED: &str = "has agreed to bootstrap a new cluster";

/// A cluster that is proposed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Its id. Every proposal draws a new one.
    pub cluster: String,
    /// The tokens of the nodes 1, 2 and so on. The first is the proposer.
    pub founders: Vec<u64>,
}

impl Plan {
    /// The id of a node, if it is a first member.
    #[must_use]
    pub fn id_of(&self, token: u64) -> Option<u64> {
        let mut ids = self.founders.iter().zip(1..);
        ids.find(|(founder, _)| **founder == token)
            .map(|(_, id)| id)
    }
}

/// What a node without an id shows to the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Newcomer {
    /// A random number that stays with its data directory.
    pub token: u64,
    /// Its URL.
    pub url: String,
    /// `None`: it only joins a cluster that exists.
    pub expect: Option<u8>,
    /// The plan that it has proposed or accepted.
    pub plan: Option<Plan>,
}

impl Newcomer {
    fn proposal(&self) -> Option<&Plan> {
        self.plan
            .as_ref()
            .filter(|plan| plan.id_of(self.token) == Some(1))
    }
}

/// What a node does after a round.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing, for this reason.
    Wait(String),
    /// It proposes these first members.
    Propose(Vec<u64>),
    Accept(Plan),
    DropPlan,
    Found(Plan),
}

/// Decides after a round that found no cluster. `silent`: the names and addresses that did not answer.
pub fn step(me: &Newcomer, others: &[Newcomer], silent: &[String]) -> Step {
    let wait = |why: &str| Step::Wait(why.to_string());
    let Some(expect) = me.expect.map(usize::from) else {
        let why = "found no cluster to join. To bootstrap a new cluster, start new nodes with \
                   --expect and without --cluster";
        return Step::Wait([&[why.to_string()], silent].concat().join("; "));
    };
    if let Some(plan) = me.plan.as_ref().filter(|_| me.proposal().is_none()) {
        return match others
            .iter()
            .find(|other| plan.id_of(other.token) == Some(1))
        {
            Some(proposer) if proposer.plan != me.plan => Step::DropPlan,
            Some(_) => wait(AGREED),
            None => wait(
                "waiting for the node that started the bootstrap. If it is permanently lost and \
                 the cluster never started, stop all nodes and empty their data directories",
            ),
        };
    }
    let proposers = others.iter().filter(|other| other.proposal().is_some());
    let first = proposers.min_by_key(|other| other.token);
    let first = first.filter(|other| me.plan.is_none() || other.token < me.token);
    if let Some(plan) = first.and_then(Newcomer::proposal) {
        return Step::Accept(plan.clone());
    }
    if !silent.is_empty() {
        let silent = silent.join("; ");
        return Step::Wait(format!(
            "cannot bootstrap until all --join nodes respond: {silent}"
        ));
    }
    if let Some(other) = others.iter().find(|other| other.expect != me.expect) {
        return Step::Wait(format!(
            "cannot bootstrap: the node at {} has a different --expect value, or is waiting to \
             join an existing cluster",
            other.url
        ));
    }
    let tokens: BTreeSet<u64> = others.iter().chain([me]).map(|node| node.token).collect();
    match &me.plan {
        Some(plan) if !plan.founders.iter().all(|token| tokens.contains(token)) => Step::DropPlan,
        Some(plan) if others.iter().all(|other| other.plan == me.plan) => Step::Found(plan.clone()),
        Some(_) => wait(PROPOSED),
        None if tokens.len() < expect => Step::Wait(format!(
            "discovered {} of the {expect} nodes needed to bootstrap; all must be reachable \
             through --join",
            tokens.len()
        )),
        None if tokens.first() == Some(&me.token) => {
            Step::Propose(tokens.into_iter().take(expect).collect())
        }
        None => wait("discovered enough nodes to bootstrap a cluster"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::rng::Rng;

    /// Rounds overlap, so answers are old when they are used. For a while each lookup returns any
    /// majority of the nodes, and nodes are silent or crash. A founder is never seen to run.
    #[test]
    fn lookups_that_overlap_found_exactly_one_cluster() {
        for seed in 0..300 {
            let (mut rng, count) = (Rng::new(seed), [3, 5, 7][seed as usize % 3]);
            let mut draw = |below: usize| rng.below(below as u64) as usize;
            let new = |token| Newcomer {
                token,
                expect: Some(3),
                ..Newcomer::default()
            };
            let mut nodes: Vec<Newcomer> = (0..count as u64).map(new).collect();
            let mut rounds = vec![None; count];
            let mut founders = BTreeSet::new();
            for time in 0..3_000 {
                let (at, faults) = (draw(count), time < 2_000);
                if founders.contains(&at) || (faults && draw(30) == 0) {
                    rounds[at] = None;
                    continue;
                }
                let (unread, answers, silent) = rounds[at].get_or_insert_with(|| {
                    let mut listed: Vec<usize> = (0..count).filter(|other| *other != at).collect();
                    while faults && listed.len() > count / 2 && draw(4) > 0 {
                        listed.swap_remove(draw(listed.len()));
                    }
                    (listed, Vec::new(), Vec::new())
                });
                match unread.pop() {
                    Some(_) if faults && draw(10) == 0 => silent.push(String::new()),
                    Some(other) => answers.push(nodes[other].clone()),
                    None => {
                        match step(&nodes[at], answers, silent) {
                            Step::Wait(_) => {}
                            Step::Propose(founders) => {
                                let cluster = time.to_string();
                                nodes[at].plan = Some(Plan { cluster, founders });
                            }
                            Step::Accept(plan) => nodes[at].plan = Some(plan),
                            Step::DropPlan => nodes[at].plan = None,
                            Step::Found(_) => drop(founders.insert(at)),
                        }
                        rounds[at] = None;
                    }
                }
            }
            assert_eq!(founders.len(), 1, "seed {seed}: {nodes:?}");
        }
    }
}
