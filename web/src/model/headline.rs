//! The headline, which states the cluster's situation, and the line below it, which explains it or
//! suggests the next step. Both are made of typed claims, which `claim_tests` checks against the simulator.

mod advice;
mod claim;
mod recent;

pub use advice::Advice;
pub use claim::Claim;

use crate::model::entry::{self, CommittedLog, Copies};
use crate::model::foresight::Foresight;
use crate::model::membership;
use crate::model::narration::Sources;
use crate::model::nodes::{self, condition, is_cut};
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action, History, TimelineMarker};
use raftwerk_wire::view::{ClusterView, EntryView, NodeCondition, NodeView};
use recent::Recent;

/// The button to highlight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suggestion {
    Write,
    /// Write through this node, even if it is not the newest leader.
    WriteTo(u64),
    Read,
    Crash,
    Partition,
    Heal,
}

/// The faults that the headline no longer suggests, because the user has tried them or they are not
/// allowed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tried {
    pub crash: bool,
    pub partition: bool,
}

impl Tried {
    #[must_use]
    pub fn of(faults: &[TimelineMarker]) -> Tried {
        let actions = || faults.iter().flat_map(|fault| &fault.action);
        Tried {
            crash: actions().any(|action| matches!(action, Action::Crash(_))),
            partition: actions().any(|action| {
                matches!(
                    action,
                    Action::Partition(_) | Action::Isolate(_) | Action::CutOff(_)
                )
            }),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Headline {
    pub title: Claim,
    /// Explain the title.
    pub details: Vec<Claim>,
    /// The next step.
    pub advice: Option<Advice>,
}

impl Headline {
    #[must_use]
    pub fn of(sources: &Sources, foresight: Foresight, tried: Tried) -> Headline {
        let view = sources.view;
        let recent = &Recent::of(sources);
        let situation = Situation {
            view,
            committed: &CommittedLog::of(view),
            is_live: sources.simulation.is_none(),
            foresight,
            recent,
        };
        let (title, mut details) = match situation.leaders()[..] {
            [] | [_] if let Some(tie) = situation.split_vote() => tie,
            [] => situation.without_leader(),
            [leader] if situation.has_quorum(leader) => situation
                .repairing(leader)
                .unwrap_or_else(|| situation.healthy(leader)),
            [leader] => situation.without_quorum(leader),
            [newest, older, ..] => situation.several_leaders(newest, older),
        };
        if let Some(cause) = situation.cause(&title) {
            details = vec![cause];
        }
        Headline {
            title,
            details,
            advice: situation.next_step(tried),
        }
    }

    #[must_use]
    pub fn of_run(history: &History) -> Headline {
        Sources::with(history, |sources| {
            Headline::of(
                &sources,
                Foresight::of(history.world()),
                Tried::of(sources.actions),
            )
        })
    }

    /// The details in the reader's language. May be empty.
    #[must_use]
    pub fn detail(&self) -> String {
        Vec::from_iter(self.details.iter().map(Claim::text)).join(" ")
    }
}

/// A title and its details.
type Description = (Claim, Vec<Claim>);

/// Queries on a cluster view, from which the headline is built.
#[derive(Clone, Copy)]
struct Situation<'a> {
    view: &'a ClusterView,
    committed: &'a CommittedLog,
    /// Whether the view comes from real nodes instead of the simulator.
    is_live: bool,
    foresight: Foresight,
    recent: &'a Recent,
}

/// Whether the voters that `counts` accepts are a majority in a node's configuration, of both
/// voter sets during joint consensus.
fn is_quorum(node: &NodeView, counts: impl Fn(u64) -> bool) -> bool {
    let is_majority =
        |voters: &[u64]| voters.iter().filter(|id| counts(**id)).count() > voters.len() / 2;
    is_majority(&node.voters) && (node.outgoing.is_empty() || is_majority(&node.outgoing))
}

fn ids<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Vec<u64> {
    nodes.map(|node| node.id).collect()
}

/// A claim about a list of nodes, unless the list is empty.
fn about(nodes: Vec<u64>, claim: impl FnOnce(Vec<u64>) -> Claim) -> Option<Claim> {
    (!nodes.is_empty()).then(|| claim(nodes))
}

impl<'a> Situation<'a> {
    fn node(self, id: u64) -> Option<&'a NodeView> {
        self.view
            .nodes
            .iter()
            .find(|card| card.id == id)?
            .view
            .as_ref()
    }

    /// The nodes that are up and have not halted.
    fn running(self) -> impl Iterator<Item = &'a NodeView> {
        let cards = self.view.nodes.iter();
        let up = cards.filter(|card| card.condition == NodeCondition::Up);
        up.filter_map(|card| card.view.as_ref())
            .filter(|node| node.fenced.is_none())
    }

    /// Like `running`, but a live node that does not report to the web UI may still be running.
    fn may_run(self, id: u64) -> bool {
        match condition(self.view, id) {
            NodeCondition::Up => self.node(id).is_none_or(|node| node.fenced.is_none()),
            NodeCondition::Unknown => true,
            NodeCondition::Crashed | NodeCondition::Frozen => false,
        }
    }

    /// The running leaders, highest term first.
    fn leaders(self) -> Vec<&'a NodeView> {
        let mut leaders = nodes::leaders(self.view);
        leaders.retain(|leader| leader.fenced.is_none());
        leaders
    }

    /// Members that have crashed, have halted or are frozen.
    fn down(self) -> Vec<u64> {
        let non_members = membership::non_members(self.view);
        let ids = self.view.nodes.iter().map(|card| card.id);
        ids.filter(|id| !non_members.contains(id) && !self.may_run(*id))
            .collect()
    }

    fn has_link_faults(self) -> bool {
        !self.view.cuts.is_empty() || !self.view.clogs.is_empty()
    }

    /// Whether messages pass in this direction.
    fn passes(self, from: u64, to: u64) -> bool {
        let mut clogs = self.view.clogs.iter();
        !is_cut(self.view, from, to) && !clogs.any(|clog| (clog.from, clog.to) == (from, to))
    }

    /// Whether the link between two nodes works in both directions.
    fn is_open(self, from: u64, to: u64) -> bool {
        self.passes(from, to) && self.passes(to, from)
    }

    /// The running nodes that can exchange messages with a node, including itself.
    fn connected(self, node: &'a NodeView) -> impl Iterator<Item = &'a NodeView> {
        self.running()
            .filter(move |other| self.is_open(node.id, other.id))
    }

    /// Whether a node can exchange messages with a majority.
    fn has_quorum(self, node: &NodeView) -> bool {
        is_quorum(node, |id| self.may_run(id) && self.is_open(node.id, id))
    }

    /// Whether a leader is certain to commit what it appends, unless it is deposed first.
    fn can_commit(self, leader: &'a NodeView) -> bool {
        self.foresight == Foresight::Progress
            && self.has_quorum(leader)
            && self.connected(leader).all(|node| node.term <= leader.term)
    }

    /// Whether a leader is certain not to commit `index`. Even without a quorum, it may have
    /// enough acknowledgments on their way.
    fn cannot_commit(self, leader: &NodeView, index: u64) -> bool {
        let may_acknowledge = |id: u64| {
            let has_matched = leader
                .peers
                .iter()
                .any(|peer| peer.id == id && peer.matched >= index);
            let is_in_flight = self.view.flights.iter().any(|message| {
                (message.from, message.to) == (id, leader.id)
                    && !message.lost
                    && message.content.term == leader.term
            });
            let may_respond = self.node(id).is_some_and(|node| {
                let gets_entry = self.passes(leader.id, id) || node.log.last >= index;
                self.may_run(id)
                    && node.term <= leader.term
                    && gets_entry
                    && self.passes(id, leader.id)
            });
            has_matched || is_in_flight || may_respond
        };
        // A membership change can make another set of nodes a quorum.
        let is_predictable = self.keeps_rules() && !self.is_live && leader.change.is_none();
        is_predictable && !is_quorum(leader, may_acknowledge)
    }

    fn keeps_rules(self) -> bool {
        self.foresight >= Foresight::Safety
    }

    /// The size of a majority and the number of voters, if one count describes the node's quorum.
    fn quorum_size(self, node: &NodeView) -> Option<(usize, usize)> {
        let all = node.voters.len();
        (self.keeps_rules() && node.outgoing.is_empty()).then_some((all / 2 + 1, all))
    }

    /// The candidates that can reach a majority and are furthest along: in the highest term, and
    /// past the pre-vote if any is.
    fn candidates(self) -> Vec<&'a NodeView> {
        let campaigns = |node: &&NodeView| {
            matches!(node.role, Role::Candidate | Role::PreCandidate) && self.has_quorum(node)
        };
        let stage = |node: &NodeView| (node.term, node.role);
        let furthest = self.running().filter(campaigns).map(stage).max();
        self.running()
            .filter(campaigns)
            .filter(|node| Some(stage(node)) == furthest)
            .collect()
    }

    /// A new leader's commitIndex lags, so this also asks what the other nodes know.
    fn is_committed(self, node: &NodeView, entry: &EntryView) -> bool {
        entry.index <= node.commit || self.committed.contains(entry)
    }

    fn last_committed_write(self, node: &'a NodeView) -> Option<&'a EntryView> {
        self.writes(node)
            .rfind(|entry| self.is_committed(node, entry))
    }

    fn last_pending_write(self, node: &'a NodeView) -> Option<&'a EntryView> {
        self.writes(node)
            .next_back()
            .filter(|entry| !self.is_committed(node, entry))
    }

    /// The client writes in a node's log. Yields nothing for a real cluster, whose entries change
    /// too fast to name in a headline.
    fn writes(self, node: &'a NodeView) -> impl DoubleEndedIterator<Item = &'a EntryView> {
        let entries = node.log.entries.iter();
        entries.filter(move |entry| !self.is_live && entry::is_write(entry))
    }

    fn is_committing_no_op(self, leader: &NodeView) -> bool {
        let is_pending = |entry: &EntryView| entry.kind == "noop" && entry.index > leader.commit;
        !self.is_live && leader.log.entries.last().is_some_and(is_pending)
    }

    /// For example "S5 is down. S4 is frozen."
    fn down_nodes(self) -> Vec<Claim> {
        let is_frozen = |id: &u64| condition(self.view, *id) == NodeCondition::Frozen;
        let (frozen, crashed): (Vec<u64>, Vec<u64>) = self.down().into_iter().partition(is_frozen);
        let crashed = about(crashed, |nodes| Claim::Down { nodes });
        let frozen = about(frozen, |nodes| Claim::Frozen { nodes });
        crashed.into_iter().chain(frozen).collect()
    }

    fn split_vote(self) -> Option<Description> {
        let term = self
            .recent
            .split_vote
            .as_ref()
            .filter(|_| self.keeps_rules())?
            .term;
        // Without the cluster's size, a candidate's "2 of 3 votes" reads as a majority.
        let needed = self
            .candidates()
            .first()
            .and_then(|node| self.votes_needed(node));
        let mut details = Vec::from_iter(needed);
        details.push(Claim::NextTerm { term: term + 1 });
        Some((Claim::SplitVote { term }, details))
    }

    fn votes_needed(self, candidate: &NodeView) -> Option<Claim> {
        let (needed, all) = self.quorum_size(candidate)?;
        let is_voter = candidate.voters.contains(&candidate.id);
        is_voter.then_some(Claim::VotesNeeded { needed, all })
    }

    /// The leader that was deposed although it reaches a majority, and the node that deposed it.
    fn disruption(self) -> Option<(u64, u64)> {
        let is_healthy = |old: u64| {
            self.running()
                .any(|node| node.id == old && self.has_quorum(node))
        };
        self.recent.disruption.filter(|(old, _)| is_healthy(*old))
    }

    /// Set if some node reaches a majority, but none does so within an election timeout.
    fn slow_network(self) -> Option<Claim> {
        let settings = self.view.settings.as_ref()?;
        let to_majority = |node: &NodeView| {
            let round_trip = |id: u64| {
                let link = settings.link(node.id, id);
                if id == node.id {
                    0
                } else {
                    link.delay_min + link.delay_max
                }
            };
            let suffices = |limit: &u64| {
                is_quorum(node, |id| {
                    self.may_run(id) && self.is_open(node.id, id) && round_trip(id) <= *limit
                })
            };
            self.running()
                .map(|peer| round_trip(peer.id))
                .filter(suffices)
                .min()
        };
        let round_trip = self.running().filter_map(to_majority).min()?;
        let timeout = settings.timeouts.election_min;
        (round_trip > timeout).then_some(Claim::SlowNetwork {
            round_trip,
            timeout,
        })
    }

    /// A cause that the picture does not show, and that matters more than the title's usual details.
    fn cause(self, title: &Claim) -> Option<Claim> {
        use Claim::*;
        let disrupted = || self.disruption().map(|(old, by)| Disrupted { old, by });
        match title {
            SplitVote { .. } | LeaderCrashed { .. } | PreVote { .. } => self.slow_network(),
            NoLeader | Election { .. } | Unseated { .. } => self.slow_network().or_else(disrupted),
            Leads { .. } | Committed { .. } => {
                self.recent.lost_request.as_ref().map(|op| RequestLost {
                    node: op.node,
                    label: op.label.clone(),
                })
            }
            _ => None,
        }
    }

    /// No node leads: there is no quorum, an election, or a wait for a timeout.
    fn without_leader(self) -> Description {
        // A node whose state is unknown may be the leader.
        let mut cards = self.view.nodes.iter();
        let has_unknown_node = cards.any(|card| card.condition == NodeCondition::Unknown);
        if has_unknown_node || self.view.nodes.is_empty() {
            return (Claim::LeaderUnknown, self.down_nodes());
        }
        if !self.running().any(|node| self.has_quorum(node)) && !self.voters_unknown() {
            let has_enough_nodes = |node| is_quorum(node, |id| self.may_run(id));
            let title = if self.running().any(has_enough_nodes) {
                Claim::NoSideHasMajority
            } else {
                Claim::TooFewRunning
            };
            // An entry in flight may be a configuration that needs fewer nodes.
            let mut messages = self.view.flights.iter();
            let is_settled = messages.all(|message| message.lost || message.content.entries == 0);
            let stall = (self.keeps_rules() && is_settled).then_some(Claim::NothingCommits);
            return (title, Vec::from_iter(stall));
        }
        let candidates = self.candidates();
        if let Some(first) = candidates.first() {
            let nodes = ids(candidates.iter().copied());
            let title = match first.role {
                Role::PreCandidate => Claim::PreVote { nodes },
                _ => Claim::Election {
                    nodes,
                    term: first.term,
                },
            };
            return (title, Vec::from_iter(self.votes_needed(first)));
        }
        // No election has started yet. Mention the previous leader if it has failed.
        let newest = self.running().max_by_key(|node| node.term);
        let previous = newest.and_then(|node| node.leader);
        let title = match previous.map(|id| (id, condition(self.view, id))) {
            Some((node, NodeCondition::Crashed)) => Claim::LeaderCrashed { node },
            Some((node, NodeCondition::Frozen)) => Claim::LeaderFrozen { node },
            _ => Claim::NoLeader,
        };
        (title, vec![Claim::TimersRun])
    }

    /// Whether nodes are running, but none has reported a configuration.
    fn voters_unknown(self) -> bool {
        self.running().next().is_some() && self.running().all(|node| node.voters.is_empty())
    }

    /// A write that the leader is about to overwrite on a follower, with that follower and the
    /// first index at which their logs differ.
    fn conflict(self, leader: &'a NodeView) -> Option<(u64, u64, &'a EntryView)> {
        let is_peer = |node: &&NodeView| leader.peers.iter().any(|peer| peer.id == node.id);
        let mut followers = self.connected(leader).filter(is_peer);
        let conflict = followers.find_map(|node| {
            let index = self.committed.first_conflict(node)?;
            let mut own = leader.log.entries.iter();
            own.find(|entry| entry.index == index && self.committed.contains(entry))?;
            let write = self.writes(node).find(|entry| entry.index >= index)?;
            Some((node.id, index, write))
        });
        conflict.filter(|_| self.can_commit(leader))
    }

    /// Describes a step-down and the overwrite that follows it.
    fn repairing(self, leader: &'a NodeView) -> Option<Description> {
        let node = leader.id;
        let term = leader.term;
        let deposed = self.recent.deposed.filter(|old| *old != node);
        // Before the overwrite: a connected node still has a conflicting write.
        if let Some((holder, index, write)) = self.conflict(leader) {
            let entry = write.clone();
            let title = Claim::WillOverwrite {
                node,
                term,
                entry,
                holder,
                deposed,
            };
            return Some((
                title,
                vec![Claim::LogsDiffer {
                    node,
                    term,
                    holder,
                    index,
                }],
            ));
        }
        // After the overwrite: nodes have truncated an uncommitted write for this leader.
        let lost = self
            .view
            .lost
            .as_ref()
            .filter(|lost| !lost.committed && self.keeps_rules());
        if let Some(entry) = lost.map(|lost| lost.entry.clone()) {
            let truncations = self
                .recent
                .truncations
                .iter()
                .filter(|view| view.event.term.0 == term);
            let nodes = entry::deleted_by(&entry, truncations);
            // A client with a session repeats its write at the new leader.
            let is_repeated = self.writes(leader).any(|write| {
                write.index >= entry.index && entry::label(write) == entry::label(&entry)
            });
            if !nodes.is_empty() && !is_repeated {
                let details = vec![Claim::NeverCommitted {
                    entry: entry.clone(),
                }];
                return Some((Claim::Replaced { nodes, entry, node }, details));
            }
        }
        if let Some((old, _)) = self.disruption() {
            return Some((Claim::Unseated { old, node, term }, Vec::new()));
        }
        // No write was lost, so report only the step-down.
        let old = deposed?;
        Some((Claim::Deposed { old, node, term }, self.down_nodes()))
    }

    /// Names the running nodes whose link to the leader is broken.
    fn broken_links(self, leader: u64) -> Vec<Claim> {
        let with_directions = |count: usize| {
            ids(self.running().filter(|node| {
                let directions = [self.passes(leader, node.id), self.passes(node.id, leader)];
                directions.iter().filter(|passes| **passes).count() == count
            }))
        };
        let cut_off = about(with_directions(0), |nodes| Claim::CutOff { leader, nodes });
        let one_way = about(with_directions(1), |nodes| Claim::OneWay { leader, nodes });
        cut_off.into_iter().chain(one_way).collect()
    }

    /// The only leader has a quorum, and may be replicating a write.
    fn healthy(self, leader: &'a NodeView) -> Description {
        let node = leader.id;
        let term = leader.term;
        // Once its index is committed, a write is either committed or doomed.
        let pending = self.last_pending_write(leader);
        if let Some(write) = pending.filter(|write| write.index > self.view.committed) {
            let entry = write.clone();
            let progress = self.replication_progress(leader, write);
            return (
                Claim::Replicating { node, term, entry },
                Vec::from_iter(progress),
            );
        }
        let mut details = self.down_nodes();
        let failed = self
            .recent
            .predecessor
            .filter(|old| !self.may_run(*old) && !self.is_live && self.keeps_rules());
        details.extend(failed.map(|old| Claim::TookOver { old, node }));
        let broken_links = self.broken_links(node);
        let title = match self.last_committed_write(leader) {
            Some(write) => {
                let index = write.index;
                let is_unaware = |other: &&NodeView| {
                    other.commit < index && leader.peers.iter().any(|peer| peer.id == other.id)
                };
                let unaware = ids(self.running().filter(is_unaware));
                if broken_links.is_empty() && failed.is_none() {
                    details.extend(about(unaware, |nodes| Claim::Unaware { nodes, index }));
                }
                Claim::Committed {
                    node,
                    term,
                    entry: write.clone(),
                }
            }
            None => Claim::Leads { node, term },
        };
        details.extend(broken_links);
        (title, details)
    }

    /// Counts a pending write's copies on voters, since no others help to commit it.
    fn replication_progress(self, leader: &'a NodeView, write: &EntryView) -> Option<Claim> {
        let node = leader.id;
        let entry = write.clone();
        if write.term < leader.term && self.keeps_rules() {
            return Some(Claim::EarlierTerm {
                entry,
                term: leader.term,
            });
        }
        // A joint configuration needs two majorities, which one count cannot describe.
        if !leader.outgoing.is_empty() {
            return None;
        }
        let voters = leader.voters.iter().filter_map(|id| self.node(*id));
        let count = voters
            .filter(|voter| voter.log.entries.contains(write))
            .count();
        let all = leader.voters.len();
        Some(if count > all / 2 && self.can_commit(leader) {
            Claim::AwaitingAcks {
                node,
                entry,
                count,
                all,
            }
        } else {
            let copies = Copies::new(count, all, self.keeps_rules());
            Claim::Copies {
                node,
                entry,
                copies,
            }
        })
    }

    /// The only leader cannot exchange messages with a majority.
    fn without_quorum(self, leader: &'a NodeView) -> Description {
        let node = leader.id;
        let cards = self.view.nodes.iter().map(|card| card.id);
        let reached = Vec::from_iter(
            cards.filter(|id| *id != node && self.may_run(*id) && self.passes(node, *id)),
        );
        let others = reached.iter().filter(|id| self.passes(**id, node)).count();
        let mut details = Vec::new();
        // Nodes that do not vote would make the counts look like a majority.
        if reached
            .iter()
            .chain([&node])
            .all(|id| leader.voters.contains(id))
        {
            details.push(if others < reached.len() {
                Claim::Unanswered { node, others }
            } else {
                Claim::Reaches { node, others }
            });
        }
        let size = self.quorum_size(leader);
        details.extend(size.map(|(needed, all)| Claim::CommitNeeds { node, needed, all }));
        let is_cut_off = |candidate: &&NodeView| !self.is_open(node, candidate.id);
        let stuck = self
            .last_pending_write(leader)
            .filter(|write| self.cannot_commit(leader, write.index));
        let title = match (self.candidates().into_iter().find(is_cut_off), stuck) {
            (Some(candidate), _) => Claim::Challenged {
                node,
                candidate: candidate.id,
            },
            (None, Some(write)) => Claim::CannotCommit {
                node,
                entry: write.clone(),
            },
            (None, None) => Claim::NoMajority { node },
        };
        (title, details)
    }

    /// Several nodes consider themselves leader.
    fn several_leaders(self, newest: &'a NodeView, older: &NodeView) -> Description {
        let node = newest.id;
        let term = newest.term;
        if older.term == term {
            return (
                Claim::SameTerm {
                    node,
                    other: older.id,
                    term,
                },
                Vec::new(),
            );
        }
        let leaders = self.leaders();
        let count = leaders.len();
        let is_stuck = |leader: &NodeView| self.cannot_commit(leader, leader.commit + 1);
        let are_older_stuck = leaders[1..].iter().all(|leader| is_stuck(leader));
        let title = if are_older_stuck && self.can_commit(newest) {
            Claim::OnlyOneCommits { count, node }
        } else if are_older_stuck && is_stuck(newest) {
            Claim::NoneCommits { count }
        } else {
            Claim::Leaders { count, node }
        };
        let own_write = self
            .last_committed_write(newest)
            .filter(|write| write.term == term);
        let progress = own_write.map(|write| Claim::HasCommitted {
            node,
            entry: write.clone(),
        });
        let stale = Claim::Stale {
            node: older.id,
            term: older.term,
        };
        (title, progress.into_iter().chain([stale]).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{Op, Setup};
    use raftwerk_wire::view::NodeCard;

    #[test]
    fn only_copies_on_voters_count() {
        let write = EntryView {
            index: 1,
            term: 1,
            kind: "command".to_string(),
            text: "x=1".to_string(),
            command: None,
        };
        // The write is on the leader S1, the learner S4 and the non-member S5.
        let card = |id: u64| {
            let mut node = NodeView {
                id,
                role: if id == 1 {
                    Role::Leader
                } else {
                    Role::Follower
                },
                term: 1,
                voters: vec![1, 2, 3],
                learners: vec![4],
                ..NodeView::default()
            };
            if [1, 4, 5].contains(&id) {
                node.log.entries.push(write.clone());
            }
            NodeCard {
                id,
                condition: NodeCondition::Up,
                view: Some(node),
                age: 0,
                last_event: None,
            }
        };
        let view = ClusterView {
            nodes: (1..=5).map(card).collect(),
            ..ClusterView::default()
        };
        let headline = Sources::with(&History::new(Setup::playground(5, 1)), |sources| {
            Headline::of(
                &Sources {
                    view: &view,
                    ..sources
                },
                Foresight::Safety,
                Tried::default(),
            )
        });
        assert_eq!(
            headline.detail(),
            "So far 1 of 3 nodes has it; 2 are needed."
        );
    }

    /// Isolates the leader, writes to it and heals the network, and checks the title at each stage.
    #[test]
    fn the_headline_follows_a_partition() {
        let nodes = 5;
        let seed = 1;
        let mut setup = Setup::playground(nodes, seed);
        let production = false;
        setup.switches = crate::model::setup::preset(setup.switches, production);
        // Without a session, the client does not repeat the write.
        setup.paper_log = true;
        let mut history = History::new(setup);
        // Steps the simulation until the title contains the expected text.
        let play_until = |history: &mut History, text: &str| {
            while !Headline::of_run(history).title.text().contains(text) {
                assert!(
                    history.forward() && history.position() < 5_000,
                    "never: {text}"
                );
            }
        };
        play_until(&mut history, "requesting votes in term 1");
        play_until(&mut history, "leads term 1");
        let node = history.world().main().newest_leader().unwrap();
        let write = |history: &mut History, client, value: &str| {
            let key = "x".to_string();
            let value = value.to_string();
            let op = Op::Put { key, value };
            history
                .act(Action::Request { client, node, op }, history.now())
                .unwrap();
        };
        write(&mut history, 1, "1");
        play_until(&mut history, "is replicating x=1");
        play_until(&mut history, "x=1 is committed");
        history.run_until(history.now() + 100_000, u64::MAX);
        // The isolated leader cannot commit, and the majority elects a second leader.
        history.act(Action::Isolate(node), history.now()).unwrap();
        write(&mut history, 1, "2");
        play_until(
            &mut history,
            &format!("S{node} still leads, but cannot commit x=2"),
        );
        play_until(&mut history, "Two leaders, but only");
        assert_eq!(
            Headline::of_run(&history).advice.unwrap().text(),
            "Press Heal to see what happens to x=2."
        );
        // After healing, the old leader steps down and loses its uncommitted write.
        history.run_until(history.now() + 100_000, u64::MAX);
        history.act(Action::Heal, history.now()).unwrap();
        play_until(
            &mut history,
            &format!("S{node} steps down, and x=2 will be overwritten"),
        );
        play_until(&mut history, &format!("x=2 is gone: S{node}"));
    }
}
