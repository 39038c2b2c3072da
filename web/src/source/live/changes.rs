//! Finds the membership changes and leadership transfers in a live cluster's history.
//!
//! One join makes every node report several events. They become one [`Change`], which is the
//! difference between two committed configurations. Any node's events suffice, because the leader's
//! may have died with it. All IDs are replica IDs until `text` translates them.

mod text;

use super::history::LiveHistory;
use super::node::shifted;
use raftwerk_core::trace::{Cause, ElectionReason, Kind, Role};
use raftwerk_core::{LogId, Members, NodeId};
use raftwerk_wire::metrics::Outage;
use raftwerk_wire::view::EventView;
use std::collections::BTreeMap;

/// Only the latest configurations, and as many transfers, are examined.
const MAX_CHANGES: usize = 40;
/// How far apart two reports of one moment may be dated. All times are in microseconds.
const CLOCK_ERROR: u64 = 1_000_000;
/// A member that has not answered its leader for this long is not responding.
const MIN_SILENCE: u64 = 1_000_000;
/// A response says nothing about a member's state this much later.
const MAX_CONTACT_AGE: u64 = 2_500_000;
/// Promotions that are this close share a sentence, and a snapshot this soon is part of a join.
const MERGE_WINDOW: u64 = 15_000_000;
/// A node whose links close this soon after it gave up its leadership was shutting down.
const SHUTDOWN_TIME: u64 = 2_000_000;

pub struct Change<'a> {
    pub at: u64,
    kind: ChangeKind,
    /// The event that dates the change.
    event: &'a EventView,
    /// The events that it consists of, oldest first.
    steps: Vec<&'a EventView>,
}

enum ChangeKind {
    Created(NodeId),
    Joined(NodeId),
    Promoted { nodes: Vec<NodeId>, voters: usize },
    Demoted(NodeId, Contact),
    Removed(NodeId, Contact),
    Transferred { from: NodeId, to: NodeId },
}

/// What the leader knew of a member when it changed the configuration.
#[derive(Clone, Copy)]
enum Contact {
    Responding,
    /// With the duration, unless the member never responded to this leader.
    Silent(Option<u64>),
    Unknown,
}

/// One node's switch to a configuration that is not joint.
struct Reconfiguration<'a> {
    event: &'a EventView,
    id: LogId,
    old: Members,
    new: &'a Members,
}

impl Change<'_> {
    /// Whether this is the leadership transfer of a node that then shut down, causing `outage`.
    #[must_use]
    pub fn explains(&self, outage: &Outage, history: &LiveHistory) -> bool {
        matches!(self.kind, ChangeKind::Transferred { from, .. } if from.0 == outage.node)
            && outage.peer.is_none()
            && outage.start.abs_diff(self.at) <= SHUTDOWN_TIME
            && outage.end.is_none_or(|end| end > self.at)
            && history
                .state_at(outage.node, self.at + SHUTDOWN_TIME)
                .is_none_or(|node| node.cuts.is_empty())
            && history
                .crash_at(outage.node, self.at + SHUTDOWN_TIME)
                .is_none()
    }
}

/// Whether such an event is only ever a step of something else, and so has no sentence of its own.
#[must_use]
pub fn is_step(kind: &Kind) -> bool {
    is_leader_step(kind)
        || matches!(
            kind,
            Kind::MembershipInForce { rolled_back: false, .. }
                // A node that has joined or restarted tells the leader where its log ends.
                | Kind::RefusedAppend { mine: None, .. }
        )
}

fn is_leader_step(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::Decided { .. }
            | Kind::ChangeStarted { .. }
            | Kind::LearnerCaughtUp { .. }
            | Kind::AppendedMembership { .. }
            | Kind::MembershipCommitted { .. }
    )
}

/// A node resends old events on a new stream, so an event may be older than its position.
fn time(view: &EventView) -> u64 {
    view.step.min(view.event.at.0)
}

/// The changes up to `moment`, oldest first.
#[must_use]
pub fn find(history: &LiveHistory, moment: u64) -> Vec<Change<'_>> {
    let records = history
        .nodes()
        .flat_map(|(_, node)| node.events().notable());
    let mut events = Vec::from_iter(records.map(|record| &*record.event));
    events.sort_by_key(|view| (time(view), view.step));
    let mut changes = Vec::new();
    for switch in reconfigurations(history, &events)
        .into_values()
        .rev()
        .take(MAX_CHANGES)
        .rev()
    {
        changes.extend(switch.changes(history, &events));
    }
    let newest_first = events.iter().rev();
    changes.extend(
        newest_first
            .filter_map(|view| leader_change(view, &events))
            .take(MAX_CHANGES),
    );
    changes.retain(|change| change.at <= moment);
    changes.sort_by_key(|change| change.at);
    changes.dedup_by(merge_promotions);
    changes
}

/// The configurations that were new when a node reported them, by log index and term.
fn reconfigurations<'a>(
    history: &LiveHistory,
    events: &[&'a EventView],
) -> BTreeMap<(u64, u64), Reconfiguration<'a>> {
    let mut found = BTreeMap::new();
    let mut in_force = BTreeMap::new();
    let mut leaders = BTreeMap::new();
    for view in events {
        if let Kind::AppendedMembership { id, .. } = view.event.kind {
            leaders.insert(id.term, view.event.node);
        }
    }
    for &event in events {
        let Kind::MembershipInForce {
            id,
            members: new,
            rolled_back,
        } = &event.event.kind
        else {
            continue;
        };
        if new.is_joint() {
            continue;
        }
        let node = event.event.node;
        let before = time(event).saturating_sub(CLOCK_ERROR);
        let old = in_force
            .insert(node, new)
            .cloned()
            .or_else(|| reported_members(history, node, time(event)));
        // A node that catches up passes through configurations that were committed long ago.
        let is_old = history
            .most_current_state(before)
            .is_some_and(|view| view.commit >= id.index.0);
        // The same holds for those from before it joined, even if no other node's history remains.
        let old = old.filter(|old| old.contains(node) || new.contains(node));
        let key = (id.index.0, id.term.0);
        let is_best_report = leaders.get(&id.term) == Some(&node) || !found.contains_key(&key);
        if let Some(old) = old.filter(|old| old != new && is_best_report && !is_old && !rolled_back)
        {
            found.insert(
                key,
                Reconfiguration {
                    event,
                    id: *id,
                    old,
                    new,
                },
            );
        }
    }
    found
}

/// The oldest configuration in a node's states, if it predates `moment`. Of a joint configuration, this
/// is the old half.
fn reported_members(history: &LiveHistory, node: NodeId, moment: u64) -> Option<Members> {
    let (_, node_history) = history.nodes().find(|(id, _)| *id == node.0)?;
    let earlier = node_history
        .states()
        .iter()
        .take_while(|state| state.at < moment);
    let view = earlier
        .filter_map(|state| state.node.reported_state())
        .find(|view| !view.voters.is_empty())?;
    let voters = if view.outgoing.is_empty() {
        &view.voters
    } else {
        &view.outgoing
    };
    let others = view
        .learners
        .iter()
        .chain(&view.voters)
        .filter(|id| !voters.contains(id));
    let mut members = Members::of_voters(voters.iter().copied().map(NodeId));
    members.learners = others.copied().map(NodeId).collect();
    members.learners.sort_unstable();
    Some(members)
}

impl<'a> Reconfiguration<'a> {
    /// One change for each member that it affects. Empty until it is committed.
    fn changes(&self, history: &LiveHistory, events: &[&'a EventView]) -> Vec<Change<'a>> {
        let commits = events.iter().filter(|view| {
            matches!(view.event.kind, Kind::MembershipCommitted { id } if id.term == self.id.term && id.index >= self.id.index)
        });
        let Some(commit) = commits.min_by_key(|view| view.event.node != self.event.event.node)
        else {
            return Vec::new();
        };
        let at = time(self.event);
        let joined = self
            .new
            .all()
            .into_iter()
            .filter(|node| !self.old.contains(*node));
        let mut kinds = Vec::from_iter(joined.map(ChangeKind::Joined));
        let nodes = Vec::from_iter(
            self.new
                .voters
                .iter()
                .copied()
                .filter(|node| !self.old.is_voter(*node)),
        );
        if !nodes.is_empty() {
            kinds.push(ChangeKind::Promoted {
                nodes,
                voters: self.new.voters.len(),
            });
        }
        for node in self.old.all() {
            let contact = || self.contact(history, node).unwrap_or(Contact::Unknown);
            if !self.new.contains(node) {
                kinds.push(ChangeKind::Removed(node, contact()));
            } else if self.old.is_voter(node) && !self.new.is_voter(node) {
                kinds.push(ChangeKind::Demoted(node, contact()));
            }
        }
        let change = |kind| {
            let mut steps = self.steps(commit, events);
            if let ChangeKind::Joined(node) = kind {
                let soon = events
                    .iter()
                    .filter(|view| time(view).abs_diff(at) < MERGE_WINDOW);
                steps.extend(soon.filter(|view| snapshot_receiver(view) == Some(node)));
            }
            Change {
                at,
                kind,
                event: self.event,
                steps,
            }
        };
        kinds.into_iter().map(change).collect()
    }

    /// The leader's events from its decision to `commit`, or else what a follower saw.
    fn steps(&self, commit: &'a EventView, events: &[&'a EventView]) -> Vec<&'a EventView> {
        let reporter = &self.event.event;
        let earlier = events
            .iter()
            .copied()
            .take_while(|view| view.id != commit.id);
        let mut steps = Vec::from_iter(earlier.filter(|view| {
            (view.event.node, view.event.term) == (reporter.node, reporter.term)
                && is_leader_step(&view.event.kind)
        }));
        let Some(start) = steps
            .iter()
            .rposition(|view| matches!(view.event.kind, Kind::ChangeStarted { .. }))
        else {
            return vec![self.event, commit];
        };
        // `ChangeStarted` lists only voters, which would misdescribe a change of the learners.
        let mut own = steps
            .split_off(start)
            .split_off(usize::from(self.old.voters == self.new.voters));
        own.push(commit);
        let decision = steps
            .pop()
            .filter(|view| matches!(view.event.kind, Kind::Decided { .. }));
        decision.into_iter().chain(own).collect()
    }

    fn contact(&self, history: &LiveHistory, member: NodeId) -> Option<Contact> {
        let event = &self.event.event;
        if member == event.node {
            return Some(Contact::Responding);
        }
        let at = time(self.event);
        let leader = history.state_at(event.node.0, at.saturating_sub(1))?;
        let view = leader.reported_state()?;
        let peer = view.peers.iter().find(|peer| peer.id == member.0)?;
        let Some(last_contact) = peer.last_contact else {
            return Some(Contact::Silent(None));
        };
        let age = at.saturating_sub(shifted(last_contact, leader.clock_offset?));
        if view.clock.saturating_sub(last_contact) >= MIN_SILENCE {
            return Some(Contact::Silent(Some(age)));
        }
        (age <= MAX_CONTACT_AGE).then_some(Contact::Responding)
    }
}

fn snapshot_receiver(view: &EventView) -> Option<NodeId> {
    match view.event.kind {
        Kind::SnapshotSent { peer, .. } => Some(peer),
        Kind::InstallingSnapshot { .. } | Kind::SnapshotInstalled { .. } => Some(view.event.node),
        _ => None,
    }
}

/// The creation of the cluster or the successful transfer that `view` shows, if any.
fn leader_change<'a>(view: &'a EventView, events: &[&'a EventView]) -> Option<Change<'a>> {
    let event = &view.event;
    let (kind, steps) = match (&event.kind, event.cause) {
        (Kind::BecameLeader { votes }, _) if event.term.0 == 1 && *votes == [event.node] => {
            (ChangeKind::Created(event.node), vec![view])
        }
        (
            Kind::StartedElection {
                reason: ElectionReason::TimeoutNow,
                ..
            },
            Cause::Message { from },
        ) => {
            events.iter().find(|other| {
                matches!(other.event.kind, Kind::BecameLeader { .. })
                    && (other.event.node, other.event.term) == (event.node, event.term)
            })?;
            let steps = events
                .iter()
                .copied()
                .filter(|other| match other.event.kind {
                    Kind::TransferStarted { to, .. }
                    | Kind::SentTimeoutNow { to, .. }
                    | Kind::LeaseSurrendered { to, .. } => {
                        to == event.node && other.event.term.0 == event.term.0.saturating_sub(1)
                    }
                    Kind::BecameFollower {
                        was: Role::Leader, ..
                    } => other.event.node == from && time(other).abs_diff(time(view)) < CLOCK_ERROR,
                    _ => other.id == view.id,
                });
            (
                ChangeKind::Transferred {
                    from,
                    to: event.node,
                },
                steps.collect(),
            )
        }
        _ => return None,
    };
    Some(Change {
        at: time(view),
        kind,
        event: view,
        steps,
    })
}

/// A cluster grows from one voter to three in two changes. Returns whether `first` has absorbed `next`.
fn merge_promotions<'a>(next: &mut Change<'a>, first: &mut Change<'a>) -> bool {
    match (&mut first.kind, &mut next.kind) {
        (
            ChangeKind::Promoted { nodes, voters },
            ChangeKind::Promoted {
                nodes: more,
                voters: total,
            },
        ) if next.at - first.at < MERGE_WINDOW => {
            nodes.append(more);
            nodes.sort_unstable();
            *voters = *total;
            first.at = next.at;
            first.steps.append(&mut next.steps);
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
