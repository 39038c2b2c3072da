//! The claims for trace events.

use super::{Claim, NamedEntry, Narrator, Removed, deviation};
use crate::model::entry::Copies;
use raftwerk_core::trace::{
    Cause, CommitReason, Event, FollowerReason, IgnoreReason, Kind, ReadProof, Role,
};
use raftwerk_sim::{Action, Observed};
use raftwerk_wire::view::EventView;

impl<'a> Narrator<'a> {
    /// Whether the user fired the election timer, so that the time it had run means nothing.
    pub(super) fn is_forced_timeout(&self, event_index: usize) -> bool {
        let step = self.sources.events[event_index].step;
        let mut actions = self.sources.actions.iter();
        actions.any(|action| {
            action.position == step && matches!(action.action, Some(Action::TimeOut(_)))
        })
    }

    /// The siblings of an event: all events of the same simulation step on the same
    /// node, including that event itself.
    pub(super) fn sibling_events(&self, event_index: usize) -> impl Iterator<Item = &'a Kind> {
        let events = self.sources.events;
        let is_sibling = move |other: &&EventView| {
            (other.step, other.event.node)
                == (events[event_index].step, events[event_index].event.node)
        };
        let before = events[..event_index].iter().rev().take_while(is_sibling);
        before
            .chain(events[event_index..].iter().take_while(is_sibling))
            .map(|view| &view.event.kind)
    }

    /// The claim for an event that `nodes` share. `None` if the event's own explanation serves.
    pub(super) fn event(&self, event_index: usize, nodes: Vec<u64>) -> Option<Claim> {
        let Event {
            node,
            term,
            kind,
            cause,
            ..
        } = &self.sources.events[event_index].event;
        let node = node.0;
        let term = term.0;
        Some(match kind {
            // `Cause::Link` marks a pre-vote that starts before the timeout, because the connection
            // to the leader was lost. Any other pre-vote has no special wording.
            Kind::StartedPreVote { .. } => {
                let Cause::Link(leader) = cause else {
                    return None;
                };
                Claim::EarlyPreVote {
                    node,
                    leader: leader.0,
                }
            }
            // The wording names the timeout, so it applies only if the same step reports one.
            Kind::StartedElection { .. } => {
                let waited = self
                    .sibling_events(event_index)
                    .find_map(|kind| match kind {
                        Kind::ElectionTimedOut { waited, .. } => Some(waited.0),
                        _ => None,
                    })?;
                let timeout = (!self.is_forced_timeout(event_index)).then_some(waited);
                Claim::Election {
                    node,
                    term,
                    timeout,
                }
            }
            Kind::GrantedVote { to, pre: false, .. } => Claim::Voted {
                nodes,
                to: to.0,
                term,
            },
            Kind::MembershipInForce {
                id,
                members,
                rolled_back: false,
            } if members.is_joint() => Claim::Joint {
                node,
                index: id.index.0,
            },
            Kind::BecameLeader { votes } => {
                let (own, voters): (Vec<u64>, Vec<u64>) = self
                    .valid_votes(event_index, votes)
                    .into_iter()
                    .partition(|voter| *voter == node);
                if own.is_empty() || voters.is_empty() {
                    return None;
                }
                Claim::Elected { node, term, voters }
            }
            Kind::BecameFollower {
                was: Role::Leader,
                reason: FollowerReason::HigherTerm { from, theirs, .. },
            } => Claim::Deposed {
                node,
                term: theirs.0,
                from: from.0,
            },
            Kind::Ignored {
                from,
                reason: IgnoreReason::StaleTerm { theirs, .. },
            } => Claim::StaleTerm {
                nodes,
                from: from.0,
                stale: theirs.0,
                term,
            },
            Kind::AppendedCommand { id, .. } => {
                let entry = self.entry_at(event_index, id.index.0);
                let is_repeated = self.is_repeated(event_index, &entry);
                Claim::Appended {
                    node,
                    entry,
                    is_repeated,
                }
            }
            // A follower has appended `new` entries, which end at index `last`.
            Kind::AcceptedAppend { last, new, .. } => {
                let first = (last.0 + 1).saturating_sub(*new as u64);
                Claim::Accepted {
                    nodes,
                    entries: self.entries(event_index, first, last.0),
                    copies: self.copies(event_index),
                }
            }
            Kind::CutLog {
                at, mine, removed, ..
            } => {
                // The same step appends the entries that replace the deleted ones.
                let leader = self
                    .sibling_events(event_index)
                    .find_map(|kind| match kind {
                        Kind::AcceptedAppend { leader, last, .. } if last >= at => Some(leader.0),
                        _ => None,
                    });
                let index = at.0;
                let deleted = self
                    .deleted_entries(event_index)
                    .unwrap_or_else(|| Removed {
                        named: vec![NamedEntry {
                            index,
                            contents: self.known_entry(index, mine.0),
                        }],
                        more: removed.saturating_sub(1),
                        committed: None,
                        retried: Vec::new(),
                    });
                match leader {
                    Some(leader) => Claim::Overwritten {
                        node,
                        leader,
                        index,
                        deleted,
                    },
                    None => Claim::Truncated { node, deleted },
                }
            }
            Kind::Committed { from, to, reason } => match reason {
                // The leader commits. `matched` holds each voter's matchIndex.
                CommitReason::Quorum { matched } => {
                    let holders = matched.iter().filter(|(_, index)| index >= to);
                    Claim::Committed {
                        node,
                        entries: self.entries(event_index, from.0 + 1, to.0),
                        acknowledged: holders.map(|(id, _)| id.0).collect(),
                        all: matched.len(),
                    }
                }
                // A follower learns the commit index from its leader.
                CommitReason::Leader(_) => Claim::Learned {
                    nodes,
                    entry: self.entry_at(event_index, to.0),
                },
                CommitReason::Snapshot(_) => return None,
            },
            // The event names a heartbeat round even if the leader has not waited for it.
            Kind::ReadConfirmed {
                proof: ReadProof::Round(_),
                index,
                reads,
            } if self.broken_rule == Some(deviation::NO_READ_ROUND) => Claim::ReadIndex {
                node,
                index: index.0,
                reads: *reads,
            },
            Kind::ReadConfirmed {
                proof: ReadProof::Round(_),
                ..
            } if self.broken_rule.is_none() => Claim::Confirmed { node },
            _ => return None,
        })
    }

    /// The copies of the last entry that a follower has accepted, as the simulator counted them.
    fn copies(&self, event_index: usize) -> Option<Copies> {
        let view = &self.sources.events[event_index];
        let mut observations = self.observations.iter();
        observations.find_map(|seen| match seen.kind {
            Observed::Copies { count, all } if seen.position == view.step => {
                Some(Copies::new(count, all, self.broken_rule.is_none()))
            }
            _ => None,
        })
    }
}
