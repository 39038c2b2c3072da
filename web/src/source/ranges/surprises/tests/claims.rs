//! Checks the facts of a tick against the replicas' and clients' state.

use super::{Run, nodes};
use crate::source::ranges::facts::Fact;
use crate::source::ranges::surprises::{Cause, Surprise};
use raftwerk_core::Refusal;
use raftwerk_core::trace::Role;
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{Defeat, FailedElection, LossCause, Obstacle};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::view::NodeCondition::{self, Crashed, Frozen, Up};
use raftwerk_wire::view::{ClusterView, CommandView, EntryView, NodeView, OperationView};

impl Run {
    pub(super) fn holds(&self, fact: &Fact) -> bool {
        let is = |node, condition| self.state.cluster.nodes().any(|is| is == (node, condition));
        match fact {
            Fact::Surprise(group, surprise) => self.truth(group).holds(surprise),
            Fact::MajorityLost(groups) => {
                groups.iter().all(|name| !self.truth(name).has_majority())
            }
            Fact::MajorityRegained(groups) => {
                groups.iter().all(|name| self.truth(name).has_majority())
            }
            Fact::Elected { node, group, term } => self
                .truth(group)
                .changes(node.0)
                .any(|(_, new)| (new.role, new.term) == (Role::Leader, *term)),
            Fact::Crashed { node, led } => {
                let has_led = |name: &String| {
                    self.truth(name)
                        .changes(node.0)
                        .any(|(old, _)| old.role == Role::Leader)
                };
                is(*node, Crashed) && led.iter().all(has_led)
            }
            Fact::Frozen(node) => is(*node, Frozen),
            Fact::Restarted(node) | Fact::Thawed(node) => is(*node, Up),
            Fact::Routed {
                group, operation, ..
            } => self.truth(group).operation(operation).is_some(),
            Fact::Appended {
                label,
                group,
                nodes,
            } => nodes.iter().all(|node| {
                self.truth(group)
                    .changes(*node)
                    .any(|(_, new)| copies(new, label).count() > 0)
            }),
            Fact::Answered { group, operation } => {
                let truth = self.truth(group);
                truth.operation(operation).is_some_and(|real| {
                    real.outcome.as_deref() == Some("ok")
                        && real.read == operation.read
                        && (real.mode.is_some() || truth.has_committed(&real.label))
                })
            }
            // These repeat an action, or quote the cluster.
            Fact::Requested(_)
            | Fact::Rejected(_)
            | Fact::Decided(_)
            | Fact::Stopped(_)
            | Fact::Joined(_)
            | Fact::Partitioned(..)
            | Fact::Healed
            | Fact::AlsoWritten(_) => true,
        }
    }

    fn truth(&self, name: &str) -> Truth<'_> {
        let cluster = &self.state.cluster;
        let mut groups = self.views.iter();
        let (group, views) = groups
            .find(|(group, _)| cluster.map().name_of(**group) == name)
            .unwrap_or_else(|| panic!("seed {}: no group is called {name:?}", self.seed));
        Truth {
            cluster,
            group: *group,
            views,
            before: &views[views.len().saturating_sub(2)],
            after: &views[views.len() - 1],
        }
    }
}

/// One group's states. Facts have node IDs, and these views have replica IDs.
struct Truth<'a> {
    cluster: &'a Cluster,
    group: GroupId,
    views: &'a [ClusterView],
    before: &'a ClusterView,
    after: &'a ClusterView,
}

fn condition(view: &ClusterView, replica: u64) -> NodeCondition {
    view.nodes[replica as usize - 1].condition
}

fn copies<'a>(replica: &'a NodeView, label: &'a str) -> impl Iterator<Item = &'a EntryView> {
    let entries = replica.log.entries.iter();
    entries.filter(
        move |entry| matches!(&entry.command, Some(CommandView::Write(own)) if own == label),
    )
}

/// For each set of voters in which a replica reaches no majority: how many it reaches, and of how many.
fn minorities(view: &ClusterView, replica: &NodeView) -> Vec<(usize, usize)> {
    let is_reached =
        |id: &&u64| condition(view, **id) == Up && !view.cuts.contains(&(replica.id, **id));
    [&replica.voters, &replica.outgoing]
        .into_iter()
        .map(|voters| (voters.iter().filter(is_reached).count(), voters.len()))
        .filter(|(reached, all)| *all > 0 && 2 * reached <= *all)
        .collect()
}

impl Truth<'_> {
    fn node_of(&self, replica: u64) -> u64 {
        self.cluster.node_of(self.group, ReplicaId(replica)).0
    }

    /// A node's replicas before and after the tick.
    fn changes(&self, node: u64) -> impl Iterator<Item = (&NodeView, &NodeView)> {
        nodes(self.before)
            .zip(nodes(self.after))
            .filter(move |(old, _)| self.node_of(old.id) == node)
    }

    fn has_majority(&self) -> bool {
        // A restarted node counts at once, although it takes a moment to start its replicas.
        let is_up = |id: u64| {
            self.cluster
                .nodes()
                .any(|(node, is)| (node.0, is) == (self.node_of(id), Up))
        };
        let members = self.cluster.group(self.group).members();
        members.all().iter().any(|from| {
            let is_reached =
                |to: &&ReplicaId| is_up(to.0) && !self.after.cuts.contains(&(from.0, to.0));
            [&members.voters, &members.outgoing].iter().all(|voters| {
                voters.is_empty() || 2 * voters.iter().filter(is_reached).count() > voters.len()
            })
        })
    }

    fn is_committed(&self, entry: &EntryView) -> bool {
        self.cluster.group(self.group).committed_term(entry.index) == Some(entry.term)
    }

    fn has_committed(&self, label: &str) -> bool {
        let replicas = nodes(self.before).chain(nodes(self.after));
        replicas
            .flat_map(|replica| copies(replica, label))
            .any(|entry| self.is_committed(entry))
    }

    /// The client's own record of an operation.
    fn operation(&self, told: &OperationView) -> Option<&OperationView> {
        let clients = self.after.clients.iter();
        clients
            .flat_map(|client| client.current.iter().chain(&client.done))
            .find(|real| (real.started, &real.label) == (told.started, &told.label))
    }

    fn holds(&self, surprise: &Surprise) -> bool {
        let is_pending = |op: &OperationView| {
            self.operation(op)
                .is_some_and(|real| real.outcome.is_none() && self.node_of(real.node) == op.node)
        };
        match surprise {
            Surprise::Waits(op, cause) => {
                is_pending(op) && self.cause_holds(op, *cause, self.after.now)
            }
            // The new attempt belongs to another group.
            Surprise::Retried(op, Cause::Moved) => self.cause_holds(op, Cause::Moved, op.started),
            Surprise::Retried(op, cause) => {
                is_pending(op) && self.cause_holds(op, *cause, op.started)
            }
            Surprise::GivenUp(op, cause) => {
                let outcome = self.operation(op).and_then(|real| real.outcome.as_deref());
                matches!(outcome, Some("failed" | "unknown"))
                    && self.cause_holds(op, *cause, op.started)
            }
            Surprise::CommittedLate(label) => self.has_committed(label),
            Surprise::ChangeWaits => !self.has_majority(),
            Surprise::Deleted { node, label, cause } => self.changes(*node).any(|(old, new)| {
                let mut lost = copies(old, label).filter(|entry| !new.log.entries.contains(entry));
                lost.any(|entry| match cause {
                    LossCause::Conflict | LossCause::Snapshot => !self.is_committed(entry),
                    LossCause::Unsynced | LossCause::Disk => {
                        condition(self.after, new.id) == Crashed && entry.index > old.disk.durable
                    }
                })
            }),
            Surprise::Forgot { node, term, vote } => self.changes(*node).any(|(old, new)| {
                (old.term, old.vote.map(|id| self.node_of(id))) == (*term, *vote)
                    && (new.term, new.vote) < (old.term, old.vote)
                    && (old.disk.term, old.disk.vote) != (old.term, old.vote)
            }),
            Surprise::NoWinner(node, election) => self
                .changes(*node)
                .any(|(old, new)| self.defeat_holds(old, new, election)),
            Surprise::Resigned(node) => self.changes(*node).any(|(old, new)| {
                old.role == Role::Leader && new.role != Role::Leader && old.term == new.term
            }),
        }
    }

    /// Whether the cause has applied at some point since a time.
    fn cause_holds(&self, op: &OperationView, cause: Cause, since: u64) -> bool {
        let key = op.label.split('=').next().unwrap().as_bytes();
        let (node, obstacle) = match cause {
            Cause::Moved => return self.cluster.map().group_of(key) != self.group,
            Cause::NoMajority => return !self.has_majority(),
            Cause::NoReplica(node) => (node, Obstacle::Down),
            Cause::At(node, obstacle) => (node, obstacle),
        };
        let group = self.cluster.group(self.group);
        let applies = |view: &ClusterView, replica: &NodeView| match obstacle {
            Obstacle::Down => condition(view, replica.id) == Crashed,
            Obstacle::Frozen => condition(view, replica.id) == Frozen,
            Obstacle::NoMajority { reached, all } => {
                minorities(view, replica).contains(&(reached, all))
            }
            Obstacle::NewLeader => group.committed_term(replica.commit) != Some(replica.term),
            Obstacle::Deposed
            | Obstacle::Discarded
            | Obstacle::NoLeader
            | Obstacle::Rejected(Refusal::NotLeader { .. } | Refusal::LeaderLost) => {
                replica.role != Role::Leader
            }
            Obstacle::Rejected(Refusal::Transferring) => replica.transfer.is_some(),
            Obstacle::KeyMoving => !group.serves(key, replica.applied),
            Obstacle::NoResponse | Obstacle::Rejected(Refusal::TimedOut) => {
                let mut pending = view.clients.iter().flat_map(|client| &client.current);
                pending.any(|real| (real.started, real.node) == (op.started, replica.id))
            }
            // These runs have no disk faults, follower reads or overload.
            Obstacle::StalledDisk | Obstacle::Behind | Obstacle::Rejected(_) => false,
        };
        let mut recent = self.views.iter().filter(|view| view.now >= since);
        recent.any(|view| {
            nodes(view).any(|replica| self.node_of(replica.id) == node && applies(view, replica))
        })
    }

    fn defeat_holds(&self, old: &NodeView, new: &NodeView, election: &FailedElection) -> bool {
        let in_term = || {
            self.views
                .iter()
                .flat_map(nodes)
                .filter(|replica| replica.term == election.term)
        };
        let last = |replica: &NodeView| (replica.log.last_term, replica.log.last);
        let reason_holds = match &election.reason {
            Defeat::Crashed => condition(self.after, new.id) == Crashed,
            Defeat::NoMajority { reached, all } => {
                // A candidate counts itself even while it is frozen.
                let own = usize::from(condition(self.before, old.id) == Frozen);
                minorities(self.before, old).contains(&(reached - own, *all))
            }
            Defeat::LogBehind => nodes(self.before).any(|other| last(other) > last(old)),
            Defeat::SplitVote(rivals) => rivals.iter().all(|rival| {
                in_term().any(|voter| voter.vote.map(|id| self.node_of(id)) == Some(*rival))
            }),
            Defeat::TooFewVotes | Defeat::SlowDisk { .. } => {
                old.votes
                    .iter()
                    .filter(|vote| vote.granted == Some(true))
                    .count()
                    < old.votes_needed
            }
            Defeat::LaterTerm => new.term > election.term,
            Defeat::StalledDisk | Defeat::Restarted => false,
        };
        reason_holds
            && (election.is_pre_vote || in_term().all(|replica| replica.role != Role::Leader))
    }
}
