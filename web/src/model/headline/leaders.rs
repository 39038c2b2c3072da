//! The headline while one or more nodes lead.

use super::recent::Disruption;
use super::situation::{Situation, about, ids};
use super::{Claim, Description};
use crate::model::entry;
use crate::model::foresight::Foresight;
use raftwerk_wire::view::{CommandKind, EntryView, NodeView};
use std::collections::BTreeMap;

impl<'a> Situation<'a> {
    /// A write that the leader is about to overwrite on a follower, with that follower and the
    /// first index at which their logs differ.
    pub(super) fn conflict(self, leader: &'a NodeView) -> Option<(u64, u64, &'a EntryView)> {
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
    pub(super) fn repairing(self, leader: &'a NodeView) -> Option<Description> {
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
            let lost = self.lost_writes(leader, &entry);
            if !nodes.is_empty() && lost.contains(&entry) {
                let details = vec![Claim::NeverCommitted { lost: lost.clone() }];
                return Some((Claim::Replaced { nodes, lost, node }, details));
            }
        }
        if let Some(Disruption { old, .. }) = self.disruption() {
            return Some((Claim::Unseated { old, node, term }, Vec::new()));
        }
        // No write was lost, so report only the step-down.
        let old = deposed?;
        Some((Claim::Deposed { old, node, term }, self.down_nodes()))
    }

    /// An overwritten write and the others that its term has lost, oldest first. A write that a client
    /// with a session has repeated at `leader` is not lost.
    fn lost_writes(self, leader: &'a NodeView, overwritten: &EntryView) -> Vec<EntryView> {
        let is_gone = |write: &&EntryView| {
            let mut kept = self.running().flat_map(|node| &node.log.entries);
            write.term == overwritten.term
                && entry::is_write(write)
                && !kept.any(|other| (other.index, other.term) == (write.index, write.term))
        };
        let others = self.recent.removed.iter().filter(is_gone);
        let by_index = BTreeMap::from_iter(
            others
                .chain([overwritten])
                .map(|write| (write.index, write)),
        );
        let first = by_index.keys().next().copied().unwrap_or(0);
        let is_repeated = |lost: &EntryView| {
            self.writes(leader)
                .any(|write| write.index >= first && entry::label(write) == entry::label(lost))
        };
        let lost = by_index.into_values().filter(|write| !is_repeated(write));
        lost.cloned().collect()
    }

    /// Names the running nodes whose link to the leader is broken.
    fn broken_links(self, leader: &'a NodeView) -> Vec<Claim> {
        let with_directions = |count: usize| {
            ids(self.running().filter(|node| {
                let directions = [
                    self.passes(leader.id, node.id),
                    self.passes(node.id, leader.id),
                ];
                directions.iter().filter(|passes| **passes).count() == count
            }))
        };
        let has_detour = |id: &u64| {
            self.connected(leader)
                .any(|node| self.is_open(node.id, *id))
        };
        let (link_cut, cut_off) = with_directions(0).into_iter().partition(has_detour);
        let leader = leader.id;
        let claims = [
            about(cut_off, |nodes| Claim::CutOff { leader, nodes }),
            about(link_cut, |nodes| Claim::LinkCut { leader, nodes }),
            about(with_directions(1), |nodes| Claim::OneWay { leader, nodes }),
        ];
        claims.into_iter().flatten().collect()
    }

    /// The only leader has a quorum, and may be replicating a write.
    pub(super) fn healthy(self, leader: &'a NodeView) -> Description {
        if let Some(description) = self.uncommitted_majority(leader) {
            return description;
        }
        let node = leader.id;
        let term = leader.term;
        let mut details = self.down_nodes();
        let failed = self
            .recent
            .predecessor
            .filter(|old| !self.may_run(*old) && !self.is_live && self.keeps_rules());
        details.extend(failed.map(|old| Claim::TookOver { old, node }));
        details.extend(self.broken_links(leader));
        let title = if let Some(write) = self.undecided_write(leader) {
            let entry = write.clone();
            if write.term < term && self.keeps_rules() {
                let entry = write.clone();
                details = vec![Claim::EarlierTerm { entry, term }];
            }
            Claim::Replicating { node, term, entry }
        } else if let Some(write) = self.last_committed_write(leader) {
            let entry = write.clone();
            Claim::Committed { node, term, entry }
        } else {
            Claim::Leads { node, term }
        };
        (title, details)
    }

    /// The end of the guided path: which write has survived the faults, and which has not. `None`
    /// if there is something else to report.
    pub(super) fn conclusion(self, leader: &'a NodeView) -> Option<Description> {
        let (title, mut details) = self
            .repairing(leader)
            .unwrap_or_else(|| self.healthy(leader));
        let Claim::Committed { entry, .. } = &title else {
            return None;
        };
        let entry = entry.clone();
        let lost = self.view.lost.as_ref();
        // Lying disks lose committed writes, although no rule is broken.
        if self.foresight < Foresight::Progress || lost.is_some_and(|lost| lost.committed) {
            return None;
        }
        let durable = Claim::Durable {
            entry: entry.clone(),
        };
        let mut lost = lost.map_or(Vec::new(), |lost| self.lost_writes(leader, &lost.entry));
        // A client with a session may be about to repeat its write.
        lost.retain(|write| self.is_abandoned(write));
        if lost.is_empty() {
            details.push(durable);
            return Some((title, details));
        }
        let details = vec![durable, Claim::NeverCommitted { lost: lost.clone() }];
        // Only writes to one key compete with each other.
        lost.retain(|write| put_key(write).is_some() && put_key(write) == put_key(&entry));
        if lost.is_empty() {
            return Some((title, details));
        }
        Some((Claim::Survived { entry, lost }, details))
    }

    /// Whether the client has given up on the write behind an entry, or was told that it failed. An
    /// entry is only one attempt, so its own fate does not decide that.
    fn is_abandoned(self, entry: &EntryView) -> bool {
        let clients = self.view.clients.iter();
        let mut writes = clients
            .flat_map(|client| client.done.iter().chain(&client.current))
            .filter(|op| op.mode.is_none() && op.label == entry::label(entry))
            .peekable();
        writes.peek().is_some()
            && writes.all(|op| op.outcome.as_ref().is_some_and(|outcome| outcome != "ok"))
    }

    /// A leader's last pending write. Once its index is committed, it is either committed or doomed.
    fn undecided_write(self, leader: &'a NodeView) -> Option<&'a EntryView> {
        self.last_pending_write(leader)
            .filter(|write| write.index > self.view.committed)
    }

    /// Figure 8 (c): a majority stores a write of an earlier term, which does not commit it.
    fn uncommitted_majority(self, leader: &'a NodeView) -> Option<Description> {
        let node = leader.id;
        let term = leader.term;
        let write = self
            .undecided_write(leader)
            .filter(|write| write.term < term)?;
        let (needed, all) = self.quorum_size(leader)?;
        // Only copies on voters help to commit an entry.
        let voters = leader.voters.iter().filter_map(|id| self.node(*id));
        let count = voters
            .filter(|voter| voter.log.entries.contains(write))
            .count();
        let entry = write.clone();
        let title = Claim::UncommittedMajority {
            node,
            entry,
            count,
            all,
        };
        let entry = write.clone();
        (count >= needed).then(|| (title, vec![Claim::EarlierTerm { entry, term }]))
    }

    /// The only leader cannot exchange messages with a majority.
    pub(super) fn without_quorum(self, leader: &'a NodeView) -> Description {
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
    pub(super) fn several_leaders(self, newest: &'a NodeView, older: &NodeView) -> Description {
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
        if let Some(description) = self.uncommitted_majority(newest) {
            return description;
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

/// The key that an entry sets. An entry has it separately only if its label may have shortened it.
fn put_key(entry: &EntryView) -> Option<&str> {
    match entry.command_kind.as_deref() {
        Some(CommandKind::Put { key }) => Some(key),
        _ => Some(entry::label(entry).split_once('=')?.0),
    }
}
