//! Checks the facts in a headline.

use super::truth::{Truth, has_majority_vote, logged};
use crate::model::entry::Copies;
use crate::model::headline::Claim;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{EntryView, NodeCondition};

impl Truth {
    pub fn headline_holds(&self, claim: &Claim) -> bool {
        let group = self.group();
        let leaders = self.leaders();
        let leads = |node: &u64, term: &u64| self.term_led(*node) == Some(*term);
        let has_role =
            |node: &u64, role| self.running(*node).is_some_and(|view| view.role() == role);
        let is_committed = |entry: &EntryView| self.is_committed(entry.index, entry.term);
        let running = || self.nodes().filter(|node| self.running(*node).is_some());
        let directions =
            |a: u64, b: u64| usize::from(group.reaches(a, b)) + usize::from(group.reaches(b, a));
        let reached = |node: u64| {
            running().filter(move |other| *other != node && group.reaches(node, *other))
        };
        let is_newest = |count: &usize, node: &u64| {
            leaders.len() == *count
                && leaders
                    .iter()
                    .all(|other| self.term_led(*other) <= self.term_led(*node))
        };
        let is_majority_size = |node: u64, needed: &usize, all: &usize| {
            let members = self.members(node);
            self.keeps_rules()
                && !members.is_joint()
                && members.voters.len() == *all
                && *needed == all / 2 + 1
        };
        let is_gone = |entry: &EntryView| {
            self.nodes().any(|node| self.has_ever_had(node, entry))
                && !running().any(|node| self.has(node, entry))
        };
        match claim {
            // The simulator knows every node.
            Claim::LeaderUnknown => false,
            Claim::NoLeader | Claim::TimersRun | Claim::NothingCommits => leaders.is_empty(),
            Claim::TooFewRunning => {
                leaders.is_empty() && !running().any(|node| self.is_quorum(node, |_| true))
            }
            Claim::NoSideHasMajority => {
                leaders.is_empty()
                    && running().any(|node| self.is_quorum(node, |_| true))
                    && !running().any(|node| self.has_quorum(node))
            }
            Claim::PreVote { nodes } => {
                leaders.is_empty() && nodes.iter().all(|node| has_role(node, Role::PreCandidate))
            }
            Claim::Election { nodes, term } => {
                let campaigns = |node: &u64| {
                    has_role(node, Role::Candidate) && group.node_status(*node).unwrap().1 == *term
                };
                leaders.is_empty() && nodes.iter().all(campaigns)
            }
            Claim::LeaderCrashed { node } | Claim::LeaderFrozen { node } => {
                let expected = if matches!(claim, Claim::LeaderCrashed { .. }) {
                    NodeCondition::Crashed
                } else {
                    NodeCondition::Frozen
                };
                leaders.is_empty()
                    && self.condition(*node) == expected
                    && self.led.iter().any(|(old, _)| old == node)
            }
            Claim::VotesNeeded { needed, all } => running().any(|node| {
                !has_role(&node, Role::Follower) && is_majority_size(node, needed, all)
            }),
            Claim::Down { nodes } => nodes.iter().all(|node| {
                self.running(*node).is_none() && self.condition(*node) != NodeCondition::Frozen
            }),
            Claim::Frozen { nodes } => nodes
                .iter()
                .all(|node| self.condition(*node) == NodeCondition::Frozen),
            Claim::CutOff { leader, nodes } | Claim::LinkCut { leader, nodes } => {
                nodes.iter().all(|node| {
                    let has_detour = running()
                        .any(|other| self.is_open(*leader, other) && self.is_open(other, *node));
                    directions(*leader, *node) == 0
                        && has_detour == matches!(claim, Claim::LinkCut { .. })
                })
            }
            Claim::OneWay { leader, nodes } => {
                nodes.iter().all(|node| directions(*leader, *node) == 1)
            }
            Claim::Leads { node, term } | Claim::Stale { node, term } => leads(node, term),
            Claim::SplitVote { term } => self.is_split(*term),
            Claim::NextTerm { term } => self.is_split(term - 1),
            Claim::SlowNetwork {
                round_trip,
                timeout,
            } => {
                let settings = group.settings();
                let mut links = running()
                    .flat_map(|a| running().map(move |b| (a, b)))
                    .map(|(a, b)| settings.link(a, b));
                round_trip > timeout
                    && *timeout == settings.timeouts.election_min
                    && links.any(|link| link.delay_min + link.delay_max == *round_trip)
            }
            Claim::Unseated { old, node, term } => {
                leads(node, term)
                    && self.has_quorum(*old)
                    && self.led.iter().any(|(id, led)| id == old && led < term)
            }
            Claim::Disrupted { old, by, .. } => {
                !group.setup().switches.pre_vote && self.blame_holds(*old, *by, &claim.text())
            }
            Claim::MessageLoss {
                per_million,
                is_everywhere,
            } => {
                let settings = group.settings();
                let links = running().flat_map(|a| reached(a).map(move |b| (a, b)));
                let losses =
                    Vec::from_iter(links.map(|(a, b)| settings.link(a, b).loss_per_million));
                losses.iter().max() == Some(per_million)
                    && (losses.iter().min() == Some(per_million)) == *is_everywhere
            }
            Claim::Redirected { node, to } => {
                node != to && self.led.iter().any(|(leader, _)| leader == to)
            }
            Claim::TookOver { old, node } => {
                leaders == [*node]
                    && self.running(*old).is_none()
                    && self.has_stepped_down(*old)
                    && self.timeouts.iter().any(|timeout| timeout.node == *node)
            }
            Claim::RequestLost { node, label } => (1..=group.setup().clients).any(|client| {
                group
                    .pending_operation(client)
                    .is_some_and(|(op, _)| op.label() == *label)
                    && self.has_met(client, (*node, raftwerk_sim::Obstacle::Down))
            }),
            Claim::Committed { node, term, entry } => {
                leads(node, term) && self.has(*node, entry) && is_committed(entry)
            }
            Claim::Replicating { node, term, entry } => {
                leads(node, term) && self.has(*node, entry) && !is_committed(entry)
            }
            Claim::EarlierTerm { entry, term } => {
                self.keeps_rules() && entry.term < *term && !is_committed(entry)
            }
            Claim::UncommittedMajority {
                node,
                entry,
                count,
                all,
            } => {
                self.copies(*node, entry) == (*count, *all)
                    && 2 * count > *all
                    && !is_committed(entry)
            }
            Claim::Reaches { node, others } => reached(*node).count() == *others,
            Claim::Unanswered { node, others } => {
                let responding = reached(*node).filter(|other| group.reaches(*other, *node));
                responding.count() == *others && reached(*node).count() > *others
            }
            Claim::CommitNeeds { node, needed, all } => is_majority_size(*node, needed, all),
            Claim::Challenged { node, candidate } => {
                let campaigns =
                    has_role(candidate, Role::Candidate) || has_role(candidate, Role::PreCandidate);
                leaders == [*node]
                    && !self.has_quorum(*node)
                    && !self.is_open(*node, *candidate)
                    && campaigns
            }
            Claim::CannotCommit { node, entry } => {
                leaders == [*node] && self.has(*node, entry) && !is_committed(entry)
            }
            Claim::NoMajority { node } => leaders == [*node] && !self.has_quorum(*node),
            Claim::SameTerm { node, other, term } => {
                node != other && leads(node, term) && leads(other, term)
            }
            Claim::Leaders { count, node } | Claim::OnlyOneCommits { count, node } => {
                is_newest(count, node)
            }
            Claim::NoneCommits { count } => leaders.len() == *count,
            Claim::HasCommitted { node, entry } => {
                self.has(*node, entry)
                    && self
                        .running(*node)
                        .is_some_and(|view| view.commit().0 >= entry.index)
            }
            Claim::WillOverwrite {
                node,
                term,
                entry,
                holder,
                deposed,
            } => {
                leads(node, term)
                    && self.has(*holder, entry)
                    && deposed.is_none_or(|old| self.has_stepped_down(old))
            }
            Claim::LogsDiffer {
                node,
                term,
                holder,
                index,
            } => {
                let entries =
                    logged(&self.world, *node, *index).zip(logged(&self.world, *holder, *index));
                leads(node, term)
                    && entries
                        .is_some_and(|(own, other)| is_committed(&own) && own.term != other.term)
            }
            Claim::Replaced { nodes, lost, node } => {
                let has_deleted =
                    |other: &u64| lost.iter().any(|entry| self.has_ever_had(*other, entry));
                leaders == [*node] && nodes.iter().all(has_deleted) && lost.iter().all(is_gone)
            }
            Claim::NeverCommitted { lost } => !lost.iter().any(is_committed),
            Claim::Survived { entry, lost } => {
                is_committed(entry)
                    && leaders.iter().all(|node| self.has(*node, entry))
                    && lost.iter().all(is_gone)
            }
            Claim::Durable { entry } => self.keeps_rules() && is_committed(entry),
            Claim::Deposed { old, node, term } => leads(node, term) && self.has_stepped_down(*old),
        }
    }

    /// Whether a term has several candidates, none with a majority of the votes, and no leader so far.
    pub fn is_split(&self, term: u64) -> bool {
        let candidates = self
            .nodes()
            .filter(|node| self.votes.contains(&(*node, term, *node)));
        candidates.count() > 1
            && !has_majority_vote(&self.world, term)
            && self.led.iter().all(|(_, won)| *won != term)
    }

    fn has_stepped_down(&self, node: u64) -> bool {
        self.term_led(node).is_none() && self.led.iter().any(|(old, _)| *old == node)
    }

    pub fn copies_hold(&self, node: u64, entry: &EntryView, copies: Copies) -> bool {
        self.copies(node, entry) == (copies.count, copies.all)
            && !self.members(node).is_joint()
            && copies
                .needed
                .is_none_or(|needed| self.keeps_rules() && needed == copies.all / 2 + 1)
    }
}
