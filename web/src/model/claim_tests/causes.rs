//! Checks the causes that the feed gives for setbacks, losses and failed elections, and the
//! nodes that the headline blames.

use super::truth::{Timeout, Truth, has, has_majority_vote, running};
use crate::model::narration::{Removed, Setback};
use raftwerk_core::NodeId;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::{Action, Defeat, FailedElection, Obstacle, World};
use raftwerk_wire::view::NodeCondition;

/// Whether a node exchanges messages with `reached` of `all` voters, and they are no majority.
fn reaches_minority(world: &World, node: u64, reached: usize, all: usize) -> bool {
    let group = world.main();
    let members = &group
        .raft(node)
        .unwrap()
        .view()
        .membership()
        .unwrap()
        .members;
    let is_reached = |id: &&NodeId| {
        id.0 == node
            || (running(world, id.0).is_some()
                && group.reaches(node, id.0)
                && group.reaches(id.0, node))
    };
    2 * reached <= all
        && [&members.voters, &members.outgoing].iter().any(|voters| {
            (voters.iter().filter(is_reached).count(), voters.len()) == (reached, all)
        })
}

impl Truth {
    pub fn remember_obstacles(&mut self) {
        if let Some(Action::Request { client, .. }) = &self.action {
            self.obstacles.remove(client);
        }
        for client in 1..=self.group().setup().clients {
            let met = self
                .group()
                .obstacle(client)
                .filter(|met| self.obstacle_holds(*met));
            let known = self.obstacles.entry(client).or_default();
            known.extend(met);
            known.dedup();
        }
    }

    pub fn remember_timeouts(&mut self) {
        for view in self.world.last_step_events() {
            let node = view.event.node.0;
            let Some((_, term, _)) = self.group().node_status(node) else {
                continue;
            };
            match view.event.kind {
                Kind::ElectionTimedOut { .. } => {
                    let unheard = self
                        .nodes()
                        .filter(|other| !self.group().reaches(*other, node));
                    let linked = self.nodes().filter(|other| {
                        let mut relays = self.nodes().filter(|id| self.running(*id).is_some());
                        relays.any(|id| self.is_open(node, id) && self.is_open(id, *other))
                    });
                    self.timeouts.push(Timeout {
                        node,
                        term,
                        is_forced: self.action == Some(Action::TimeOut(node)),
                        has_quorum: self.has_quorum(node),
                        unheard: unheard.collect(),
                        linked: linked.collect(),
                    });
                }
                Kind::BecameFollower {
                    was: Role::Leader, ..
                } => _ = self.deposed.insert((node, term)),
                _ => {}
            }
        }
    }

    /// Whether `by` timed out for the reason in `sentence`, and thereby began a term that deposed
    /// `old`. This reads the words, because they may say more than the typed reason behind them.
    pub fn blame_holds(&self, old: u64, by: u64, sentence: &str) -> bool {
        self.timeouts.iter().any(|timeout| {
            let is_unheard = !timeout.is_forced && timeout.unheard.contains(&old);
            let reasons = [
                ("was made to time out", timeout.is_forced),
                ("cut off", !timeout.linked.contains(&old)),
                ("reached no majority", !timeout.has_quorum),
                ("could not hear", is_unheard),
                ("heard no heartbeat", !timeout.is_forced),
            ];
            let mut given = reasons.iter().filter(|(words, _)| sentence.contains(words));
            let reason_holds = given.clone().count() > 0 && given.all(|(_, holds)| *holds);
            timeout.node == by && reason_holds && self.deposed.contains(&(old, timeout.term))
        })
    }

    /// Whether a client's operation has met this obstacle.
    pub fn has_met(&self, client: u64, cause: Setback) -> bool {
        self.obstacles[&client].contains(&cause)
    }

    /// Whether the attempt that has just ended failed for this reason. A timeout is no reason while
    /// the request is stuck.
    pub fn attempt_failed_for(&self, client: u64, cause: Setback) -> bool {
        match (
            self.group().last_failure(client),
            self.before.main().obstacle(client),
        ) {
            (Some((_, Obstacle::NoResponse)), Some(stuck)) => {
                stuck == cause && self.has_met(client, cause)
            }
            (Some((_, Obstacle::NoResponse)), None) => {
                cause.1 == Obstacle::NoResponse || self.has_met(client, cause)
            }
            (failure, _) => failure.is_some_and(|(_, response)| response == cause.1),
        }
    }

    pub fn obstacle_holds(&self, (node, obstacle): Setback) -> bool {
        match (obstacle, self.running(node)) {
            (Obstacle::Down, None) => self.condition(node) != NodeCondition::Frozen,
            (Obstacle::Frozen, None) => self.condition(node) == NodeCondition::Frozen,
            (Obstacle::NoMajority { reached, all }, Some(_)) => {
                reaches_minority(&self.world, node, reached, all)
            }
            (Obstacle::StalledDisk, Some(_)) => self.group().has_hidden_faults(),
            (Obstacle::NewLeader, Some(view)) => view.term_at(view.commit()) != Some(view.term()),
            (Obstacle::NoLeader, Some(view)) => view.leader().is_none_or(|NodeId(id)| {
                self.running(id).is_none() || !self.is_open(node, id) || !self.has_quorum(id)
            }),
            (Obstacle::Behind, Some(view)) => view
                .reads()
                .iter()
                .any(|read| read.index > Some(view.applied())),
            _ => false,
        }
    }

    /// Whether the last event has removed the entries from a node's log.
    pub fn removal_holds(&self, node: u64, removed: &Removed) -> bool {
        removed.named.iter().enumerate().all(|(at, named)| {
            named.contents.as_ref().is_some_and(|entry| {
                let is_committed = self.group().committed_term(entry.index) == Some(entry.term);
                has(&self.before, node, entry)
                    && !self.has(node, entry)
                    && removed
                        .committed
                        .is_none_or(|count| is_committed == (at < count))
            })
        })
    }

    pub fn defeat_holds(&self, node: u64, election: &FailedElection) -> bool {
        let term = election.term;
        let candidate = self.before.main().raft(node).unwrap().view();
        let voters = &candidate.membership().unwrap().members;
        let reason_holds = match &election.reason {
            Defeat::Crashed => self.running(node).is_none(),
            Defeat::Restarted => self.running(node).is_some() && self.action.is_some(),
            Defeat::SlowDisk { timeout } => {
                let mut events = self.world.last_step_events().iter();
                let mut voters = self.nodes().filter_map(|id| running(&self.before, id));
                events.any(|view| {
                    matches!(view.event.kind, Kind::ElectionTimedOut { waited, .. } if waited.0 == *timeout)
                }) && voters.any(|voter| voter.vote() == Some(NodeId(node)) && voter.writing() > 0)
            }
            Defeat::NoMajority { reached, all } => {
                reaches_minority(&self.before, node, *reached, *all)
            }
            Defeat::LogBehind => self
                .nodes()
                .filter_map(|id| running(&self.before, id))
                .any(|view| view.last() > candidate.last()),
            Defeat::SplitVote(rivals) => {
                rivals.len() > 1
                    && !has_majority_vote(&self.before, term)
                    && rivals
                        .iter()
                        .all(|id| self.votes.contains(&(*id, term, *id)))
            }
            Defeat::StalledDisk => self.group().has_hidden_faults(),
            Defeat::TooFewVotes => {
                voters.is_joint()
                    || 2 * candidate
                        .votes()
                        .iter()
                        .filter(|(id, granted)| *granted && voters.is_voter(*id))
                        .count()
                        <= voters.voters.len()
                    || candidate.writing() > 0
            }
            Defeat::LaterTerm => self.highest[&node].1 > term,
        };
        reason_holds && (election.is_pre_vote || self.led.iter().all(|(_, won)| *won != term))
    }
}
