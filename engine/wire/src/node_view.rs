//! Builds a [`NodeView`] from the core's state and the store.

use crate::explain;
use crate::text::t;
use crate::view::{
    AutopilotView, ChangeView, DiskView, EntryView, ItemView, LogView, NodeView, PeerView,
    ReadView, SHOWN_KEYS, SnapshotView, StoreView, TimerView, TransferView, VoteView,
    describe_held,
};
use raftwerk_core::autopilot::Autopilot;
use raftwerk_core::trace::Role;
use raftwerk_core::{ChangeStatus, Deadline, PendingReads, Raft, TransferStatus, View};
use raftwerk_kv::Store;

impl NodeView {
    /// A full view of a node, with at most `shown_entries` log entries.
    #[must_use]
    pub fn of(raft: &Raft, store: &Store, clock: u64, shown_entries: usize) -> NodeView {
        let view = raft.view();
        NodeView {
            log: log(view, shown_entries),
            peers: view.peers().into_iter().map(peer).collect(),
            held: view.held().into_iter().map(describe_held).collect(),
            held_messages: view.held(),
            store: StoreView::of(store),
            switches: switches(view),
            change: view.change().as_ref().map(change),
            transfer: view.transfer().as_ref().map(transfer),
            autopilot: view.autopilot().map(autopilot_view),
            ..NodeView::outline(raft, clock)
        }
    }

    /// A view without entries, keys, peers or text. It is built for every animation frame, so it
    /// allocates as little as possible.
    #[must_use]
    pub fn outline(raft: &Raft, clock: u64) -> NodeView {
        let view = raft.view();
        let members = view.membership().map(|membership| &membership.members);
        let voters: Vec<u64> = members.map_or_else(Vec::new, |membership| ids(&membership.voters));
        let no_entries = 0;
        NodeView {
            id: view.id().0,
            role: view.role(),
            term: view.term().0,
            vote: view.vote().map(|node| node.0),
            leader: view.leader().map(|node| node.0),
            clock,
            election: view.election().map(timer),
            heartbeat: view.heartbeat().map(timer),
            check_quorum: view.check_quorum().map(timer),
            votes: votes(view, &voters),
            votes_needed: voters.len() / 2 + 1,
            voters,
            learners: members.map_or_else(Vec::new, |membership| ids(&membership.learners)),
            outgoing: members.map_or_else(Vec::new, |membership| ids(&membership.outgoing)),
            demote_later: members.map_or_else(Vec::new, |membership| ids(&membership.demote_later)),
            confirmed: membership_persisted_by(view),
            log: log(view, no_entries),
            first: view.first().0,
            snapshot: snapshot(view),
            commit: view.commit().0,
            applied: view.applied().0,
            disk: DiskView {
                term: view.hard_state_on_disk().term.0,
                vote: view.hard_state_on_disk().vote.map(|node| node.0),
                durable: view.durable().0,
                writing: view.writing(),
            },
            reads: view.reads().into_iter().map(read).collect(),
            lease: view.lease().map(|end| end.0),
            no_vote_until: view.quiet().map(|end| end.0),
            // Why the node has halted, and which entries it has lost to corruption.
            fenced: view.fenced().map(|reason| format!("{reason:?}")),
            suspect: view.suspect().map(explain::suspicion),
            ..NodeView::default()
        }
    }
}

impl StoreView {
    /// A view of a store's counters and first keys.
    #[must_use]
    pub fn of(store: &Store) -> StoreView {
        let page = store.range(b"", None, SHOWN_KEYS);
        StoreView {
            revision: store.revision(),
            digest: store.digest(),
            keys: store.keys(),
            items: page.items.iter().map(ItemView::from).collect(),
        }
    }
}

fn ids(nodes: &[raftwerk_core::NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

/// The nodes that have persisted the latest membership, while it is uncommitted. The initial
/// membership does not count as a change.
fn membership_persisted_by(view: View<'_>) -> Option<Vec<u64>> {
    let index = view.membership()?.index();
    // The initial membership is the first log entry.
    let is_initial = index.0 <= 1;
    if view.role() != Role::Leader || index <= view.commit() || is_initial {
        return None;
    }
    let local = (view.durable() >= index).then_some(view.id().0);
    let peers = view.peers().into_iter();
    let peers = peers.filter(|peer| peer.matched >= index);
    Some(
        local
            .into_iter()
            .chain(peers.map(|peer| peer.id.0))
            .collect(),
    )
}

fn timer(deadline: Deadline) -> TimerView {
    TimerView {
        set: deadline.set.0,
        due: deadline.due.0,
    }
}

/// Each voter's response to a candidate. Empty for a follower.
fn votes(view: View<'_>, voters: &[u64]) -> Vec<VoteView> {
    let received_votes = view.votes();

    // A candidate counts its own vote only once that vote is on disk. Its election is shown before
    // that, while the vote is among the messages that wait for the disk.
    let waits_for_disk = || !view.held().is_empty();
    if received_votes.is_empty() && !waits_for_disk() {
        return Vec::new();
    }
    let granted_by = |node: u64| {
        received_votes
            .iter()
            .find(|(voter, _)| voter.0 == node)
            .map(|(_, granted)| *granted)
    };
    let vote = |node: &u64| VoteView {
        node: *node,
        granted: granted_by(*node),
    };
    match view.role() {
        Role::Follower => Vec::new(),
        _ => voters.iter().map(vote).collect(),
    }
}

/// A view of the last `shown` log entries.
fn log(view: View<'_>, shown: usize) -> LogView {
    let tail = if shown > 0 {
        view.tail(shown)
    } else {
        Vec::new()
    };
    let entries: Vec<EntryView> = tail.iter().map(EntryView::abbreviated).collect();
    let last = view.last();
    // With no entries to show, this is the index after the end of the log.
    let first_shown = entries
        .first()
        .map_or(last.index.0 + 1, |entry| entry.index);
    LogView {
        last: last.index.0,
        last_term: last.term.0,
        first_shown,
        entries,
    }
}

/// A view of the membership change in progress. A change has a ticket if a client requested it, and
/// none if the autopilot started it to replace a dead voter, for example.
fn change(change: &ChangeStatus<'_>) -> ChangeView {
    let rounds = change.rounds.iter();
    ChangeView {
        by_autopilot: change.ticket.is_none(),
        voters: ids(&change.target.voters),
        learners: ids(&change.target.learners),
        rounds: rounds
            .map(|(node, round, goal)| (node.0, *round, goal.0))
            .collect(),
    }
}

fn transfer(transfer: &TransferStatus) -> TransferView {
    TransferView {
        to: transfer.to.0,
        sent: transfer.sent,
        limit: timer(transfer.limit),
    }
}

fn autopilot_view(autopilot: &Autopilot) -> AutopilotView {
    let last = autopilot.last();
    AutopilotView {
        wanted: autopilot.policy().target,
        last: last.map(|(at, decision)| (at.0, explain::decision(decision))),
    }
}

fn snapshot(view: View<'_>) -> Option<SnapshotView> {
    view.snapshot().map(|meta| SnapshotView {
        last: meta.last.index.0,
        last_term: meta.last.term.0,
        bytes: meta.bytes,
        installing: view.installing(),
    })
}

/// Converts a leader's progress for one peer. `pace` is the replication mode, and `suspect` means a
/// corrupt log.
fn peer(peer: raftwerk_core::Peer) -> PeerView {
    PeerView {
        id: peer.id.0,
        pace: peer.pace,
        next: peer.next.0,
        matched: peer.matched.0,
        in_flight: peer.in_flight,
        full: peer.full,
        round: peer.echoed.0,
        last_contact: peer.heard.map(|time| time.0),
        snapshot: peer.snapshot.map(|last| last.index.0),
        suspect: peer.suspect,
    }
}

fn read(waiting: PendingReads) -> ReadView {
    // A read waits for a heartbeat round, for the store to apply its read index, for a quorum's
    // last indexes (`marks`), or for the leader's read index.
    let waits_for = match (waiting.round, waiting.index) {
        (Some(_), _) => "round",
        (None, Some(_)) => "apply",
        (None, None) if waiting.marks => "marks",
        (None, None) => "leader",
    };
    ReadView {
        waits_for: waits_for.to_string(),
        round: waiting.round.map(|round| round.0),
        index: waiting.index.map(|index| index.0),
        count: waiting.count,
    }
}

/// The names of the enabled Raft extensions.
fn switches(view: View<'_>) -> Vec<String> {
    let switches = view.config().switches;
    [
        (switches.pre_vote, t!("event.kind_pre_vote")),
        (switches.check_quorum, t!("view.check_quorum")),
        (switches.stickiness, t!("view.stickiness")),
        (switches.lease_reads, t!("view.lease_reads")),
    ]
    .into_iter()
    .filter(|(on, _)| *on)
    .map(|(_, name)| name.to_string())
    .collect()
}
