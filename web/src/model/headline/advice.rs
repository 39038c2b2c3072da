//! The next step to suggest.

use super::situation::{Situation, is_quorum};
use super::{Suggestion, Tried};
use crate::base::text::t;
use crate::model::foresight::Foresight;
use crate::model::{entry, membership};
use raftwerk_wire::view::{EntryView, NodeView, OperationView};

/// A next step. It claims that the step is possible, and that it helps.
#[derive(Clone, Debug, PartialEq)]
pub enum Advice {
    Write,
    Read,
    Crash,
    Partition,
    /// Write to a leader that has no majority.
    WriteToMinority(u64),
    WaitForLeader,
    /// Healing is enough for writes to commit.
    Heal,
    /// Like `Heal`, and it decides the fate of a stale leader's entry.
    HealEntry(EntryView),
    Restart,
    /// Open the lesson that explains which writes survive.
    Learn,
    Explore,
}

impl Advice {
    /// The advice in the reader's language.
    #[must_use]
    pub fn text(&self) -> String {
        let text = match self {
            Advice::Write => t!("advice.write"),
            Advice::Read => t!("advice.read"),
            Advice::Crash => t!("advice.crash"),
            Advice::Partition => t!("advice.partition"),
            Advice::WriteToMinority(node) => return t!("advice.write_minority", node),
            Advice::WaitForLeader => t!("advice.watch_majority"),
            Advice::Heal => t!("advice.heal"),
            Advice::HealEntry(write) => {
                return t!("advice.heal_entry", entry = entry::label(write));
            }
            Advice::Restart => t!("advice.restart"),
            Advice::Learn => t!("advice.learn"),
            Advice::Explore => t!("advice.explore"),
        };
        text.to_string()
    }

    /// The button that follows the advice.
    #[must_use]
    pub fn suggestion(&self) -> Option<Suggestion> {
        match self {
            Advice::Write => Some(Suggestion::Write),
            Advice::WriteToMinority(node) => Some(Suggestion::WriteTo(*node)),
            Advice::Read => Some(Suggestion::Read),
            Advice::Crash => Some(Suggestion::Crash),
            Advice::Partition => Some(Suggestion::Partition),
            Advice::Heal | Advice::HealEntry(_) => Some(Suggestion::Heal),
            Advice::Learn => Some(Suggestion::Learn),
            Advice::WaitForLeader | Advice::Restart | Advice::Explore => None,
        }
    }
}

impl<'a> Situation<'a> {
    fn latest_operation(self) -> Option<&'a OperationView> {
        let clients = self.view.clients.iter();
        let operations =
            clients.filter_map(|client| client.current.as_ref().or(client.done.last()));
        operations.max_by_key(|op| op.started)
    }

    /// Whether too few nodes would be running even in a healed network.
    pub(super) fn lacks_nodes(self) -> bool {
        let non_members = membership::non_members(self.view);
        // A node that is removing itself still decides the configuration while its log is the newest.
        let log_end = |node: &NodeView| (node.log.last_term, node.log.last);
        let newest = self.running().map(log_end).max();
        let is_member = |node: &&NodeView| {
            !node.voters.is_empty()
                && (!non_members.contains(&node.id) || Some(log_end(node)) == newest)
        };
        let mut members = self.running().filter(is_member).peekable();
        members.peek().is_none() || members.any(|node| !is_quorum(node, |id| self.may_run(id)))
    }

    /// Whether a configuration may yet take effect that needs a node that is down. It may be in a log,
    /// or only in a message from a leader that has since failed. A message on a broken link counts
    /// too, because it arrives if the link is healed in time.
    fn may_change_voters(self) -> bool {
        let nodes = self.view.nodes.iter().filter_map(|card| card.view.as_ref());
        let mut entries = nodes.flat_map(|node| &node.log.entries);
        let mut messages = self.view.flights.iter();
        entries.any(|entry| {
            entry.kind == "members" && entry.term > 0 && entry.index > self.view.committed
        }) || messages.any(|message| message.content.entries > 0 && !self.may_run(message.from))
    }

    /// Whether a node that is down can come back. The simulator shows a wiped node as crashed, with
    /// an empty disk.
    fn can_restart(self) -> bool {
        let is_wiped = |node: &NodeView| {
            node.term == 0 && node.log.last == 0 && node.voters.is_empty() && !self.is_live
        };
        let has_run = self.view.committed > 0;
        let is_gone = |id: &u64| has_run && self.node(*id).is_some_and(is_wiped);
        !self.down().iter().all(is_gone)
    }

    /// Whether a majority is certain to replace `leader`: its nodes agree on the voters, reach each
    /// other, and have no link to any other node.
    fn has_independent_majority(self, leader: &NodeView) -> bool {
        let is_independent = |node: &'a NodeView| {
            let is_inside = |id: u64| self.is_open(node.id, id);
            let is_sealed = |inner: &NodeView| {
                self.running().all(|other| {
                    let links = [
                        self.passes(inner.id, other.id),
                        self.passes(other.id, inner.id),
                    ];
                    links == [is_inside(other.id); 2]
                })
            };
            let agrees = |other: &NodeView| {
                (&other.voters, &other.outgoing) == (&node.voters, &node.outgoing)
            };
            !is_inside(leader.id)
                && self.has_quorum(node)
                && self
                    .connected(node)
                    .all(|inner| agrees(inner) && is_sealed(inner))
        };
        self.foresight == Foresight::Progress && self.running().any(is_independent)
    }

    /// Repairing a fault comes first, then whatever the user has not tried yet.
    pub(super) fn next_step(self, tried: Tried) -> Option<Advice> {
        let leaders = self.leaders();
        let latest = self.latest_operation();
        let is_waiting = latest.is_some_and(|op| op.ended.is_none());
        let restart = self.can_restart().then_some(Advice::Restart);
        if self.lacks_nodes() {
            return restart;
        }
        if self.has_link_faults() {
            if restart.is_some() && self.may_change_voters() {
                return restart;
            }
            return self.next_step_in_partition(&leaders);
        }
        // An election or a log repair is in progress, so let the user watch it.
        let [leader] = leaders[..] else {
            return None;
        };
        if self.conflict(leader).is_some() {
            return None;
        }
        let clients = || self.view.clients.iter();
        let is_write = |op: &OperationView| op.mode.is_none();
        let has_written = clients().flat_map(|client| &client.done).any(is_write)
            || self.writes(leader).next().is_some() && !is_waiting;
        let can_spare_leader = is_quorum(leader, |id| id != leader.id && self.may_run(id));
        if !has_written {
            let is_writing = clients().flat_map(|client| &client.current).any(is_write);
            (!is_writing && self.has_idle_client()).then_some(Advice::Write)
        } else if self.is_committing_no_op(leader) || self.recent.lost_request.is_some() {
            None
        } else if !can_spare_leader && restart.is_some() && !(tried.crash && tried.partition) {
            restart
        // In term 1, only followers can have crashed.
        } else if !tried.crash || leader.term == 1 && can_spare_leader && !self.is_live {
            Some(Advice::Crash)
        } else if !tried.partition && self.view.nodes.len() > 1 {
            Some(Advice::Partition)
        } else if is_waiting {
            None
        } else if latest.is_some_and(|op| op.mode.is_none()) {
            // The latest operation was a write, since only reads have a mode.
            Some(Advice::Read)
        } else if self.recent.has_sent_read && self.conclusion(leader).is_some() {
            Some(Advice::Learn)
        } else {
            restart.or(Some(Advice::Explore))
        }
    }

    /// A write to the leader that is cut off, then the majority's new leader, then Heal.
    fn next_step_in_partition(self, leaders: &[&'a NodeView]) -> Option<Advice> {
        let has_majority = self.running().any(|node| self.has_quorum(node));
        let Some(old) = leaders
            .iter()
            .find(|leader| has_majority && !self.has_quorum(leader))
        else {
            return Some(Advice::Heal);
        };
        let mut requests = self.view.clients.iter().flat_map(|client| &client.current);
        let is_sent = requests.any(|op| op.node == old.id && op.mode.is_none());
        let is_replaced = leaders.len() > 1;
        match self.last_pending_write(old) {
            Some(write) if is_replaced => Some(Advice::HealEntry(write.clone())),
            None if is_replaced && self.is_live => Some(Advice::Heal),
            None if !is_sent && self.has_idle_client() => Some(Advice::WriteToMinority(old.id)),
            // After Heal, the request would find a follower, and nothing would be lost.
            None if is_sent && is_replaced && !self.view.client_flights.is_empty() => None,
            _ if !is_replaced && self.has_independent_majority(old) => Some(Advice::WaitForLeader),
            _ => Some(Advice::Heal),
        }
    }

    fn has_idle_client(self) -> bool {
        let mut clients = self.view.clients.iter();
        clients.any(|client| client.current.is_none())
    }
}
