//! Invariants of a single node, which hold after every drain.
//!
//! They are cheap enough to check after every simulator step. The simulator adds checks across
//! nodes and over time.

use crate::progress::Progress;
use crate::quorum;
use crate::raft::Raft;
use crate::state::{Deadline, State};
use crate::time::Time;
use crate::trace::Pace;
use crate::types::{Index, NodeId};
use std::fmt;

#[cfg(test)]
mod tests;

/// A broken invariant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Violation {
    /// The invariant that was violated.
    pub name: &'static str,
    /// The node.
    pub node: NodeId,
    /// The values seen.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.node, self.name, self.detail)
    }
}

impl Raft {
    /// Checks this node's internal invariants. Call it after a drain, in tests.
    ///
    /// # Errors
    /// Returns the first violation.
    pub fn check(&self) -> Result<(), Violation> {
        // The state machine has been given the entries up to `delivered`, and has finished those up
        // to `applied`.
        let last = self.log.last();
        let applied = self.last_applied;
        let delivered = self.last_delivered;
        let commit = self.commit_index;
        let durable = self.durability.index;
        let require = |holds, name, detail: &dyn Fn() -> String| self.require(holds, name, detail);
        require(
            last.term <= self.hard_state.term,
            "no entry is newer than the term",
            &|| format!("last entry {last}, term {}", self.hard_state.term),
        )?;
        require(
            applied <= delivered && delivered <= commit && commit <= last.index,
            "applied, commit and last index are in order",
            &|| format!("applied {applied}, handed out {delivered}, commit {commit}, last {last}"),
        )?;
        require(
            delivered <= durable && durable <= last.index,
            "only durable entries are applied",
            &|| format!("handed out {delivered}, durable {durable}, last {last}"),
        )?;
        self.check_snapshot()?;
        let disk = self.durability.hard_state;
        require(
            disk.term <= self.hard_state.term,
            "the disk's term is not ahead",
            &|| format!("disk {}, memory {}", disk.term, self.hard_state.term),
        )?;
        require(
            // "Proven" is the last index known to match the leader's log.
            self.leader_match.index <= last.index,
            "what is proven is in the log",
            &|| format!("proven {}, last {last}", self.leader_match.index),
        )?;
        if self.fenced.is_none() {
            self.check_waiting()?;
            self.check_timer()?;
        }
        self.check_leader()
    }

    /// Checks that the log, the snapshot and the state machine are consistent.
    fn check_snapshot(&self) -> Result<(), Violation> {
        let delivered = self.last_delivered;
        let commit = self.commit_index;
        let durable = self.durability.index;
        let require = |holds, name, detail: &dyn Fn() -> String| self.require(holds, name, detail);
        let base = self.log.base();
        let snapshot = self.snapshots.last();
        // `evict_applied` drops entries only from memory. They are still on disk, so no snapshot
        // has to cover them yet.
        let is_evicted = self.snapshots.evicted.back() == Some(&base.index)
            && base.index <= durable.min(self.last_applied);
        require(
            is_evicted || (base.index <= snapshot.index && base.term <= snapshot.term),
            "what was dropped from the log is in a snapshot",
            &|| format!("the log starts after {base}, snapshot up to {snapshot}"),
        )?;
        require(
            snapshot.index <= commit,
            "a snapshot holds only what is committed",
            &|| format!("snapshot up to {snapshot}, commit {commit}"),
        )?;
        // A received snapshot is first written to disk (`installing`), and then handed to the state
        // machine (`loaded`). It must not be handed over before it is durable. Once it is durable,
        // the handover may be outstanding only until the next `poll`.
        let installing = self.is_installing();
        let loaded = delivered >= snapshot.index;
        require(
            if loaded {
                !installing
            } else {
                installing || self.must_build_outputs
            },
            "a snapshot is handed out when it is in force on disk, and at once then",
            &|| format!("snapshot up to {snapshot}, handed out {delivered}, durable {durable}"),
        )
    }

    /// Checks that votes and acknowledgements are withheld exactly while their write is pending, so
    /// none is sent early or delayed forever.
    fn check_waiting(&self) -> Result<(), Violation> {
        let broken = |name, detail| self.broken(name, detail);
        let disk = &self.durability;
        let in_memory = self.hard_state;
        let on_disk = disk.hard_state;
        let last = self.log.last();
        let durable = disk.index;
        // State that is not durable must be part of a write in flight.
        let is_all_durable = on_disk == in_memory && durable == last.index && !self.is_installing();
        if !is_all_durable && disk.in_flight() == 0 {
            let detail = format!("{in_memory:?} to {last}, disk {on_disk:?} to {durable}");
            return broken("what the disk lacks is on its way", detail);
        }
        // A vote reply is withheld only while `votedFor` is not durable.
        if let Some(to) = self.held_vote
            && (in_memory.vote != Some(to) || on_disk == in_memory)
        {
            let detail = format!("for {to}: {in_memory:?}, disk {on_disk:?}");
            return broken("a vote is held while the disk lacks it", detail);
        }
        // A candidate has voted for itself, and counts that vote if and only if it is durable.
        if let State::Candidate { votes, .. } = &self.state {
            let own_id = self.config.id;
            let counted = votes.contains_key(&self.config.id);
            if in_memory.vote != Some(own_id) || counted != (on_disk == in_memory) {
                let detail = format!("counted: {counted}, {in_memory:?}, disk {on_disk:?}");
                return broken(
                    "a candidate counts itself when the disk has its vote",
                    detail,
                );
            }
        }
        // A follower sends replies that do not depend on a write at once, so none is left over.
        let follows = self.leader.is_some_and(|leader| leader != self.config.id);
        let ack = &self.ack;
        if follows && (ack.reply_due || ack.offer_reply_due) {
            return broken("what needs no disk is answered at once", format!("{ack:?}"));
        }
        // `proven` is the last index known to match the current leader's log. A follower must
        // acknowledge the durable part of that prefix, and nothing beyond the prefix.
        let proven = if self.leader_match.leader_term == in_memory.term {
            self.leader_match.index
        } else {
            Index(0)
        };
        let acknowledged = ack.acknowledged;
        let must_acknowledge = durable.min(proven);
        if acknowledged > proven || (follows && acknowledged < must_acknowledge) {
            let detail = format!("acknowledged {acknowledged}, on disk {durable}, proven {proven}");
            return broken("what is on disk and proven is acknowledged", detail);
        }
        Ok(())
    }

    /// Checks that every non-leader has a valid election timer, and that a leader has none (paper
    /// 5.2).
    fn check_timer(&self) -> Result<(), Violation> {
        let Deadline { set, due } = self.election;
        let detail = || format!("set {set:?}, due {due:?}, now {:?}", self.now);
        if matches!(self.state, State::Leader(_)) {
            if due != Time::NEVER {
                return self.broken("a leader has no election timer", detail());
            }
            return Ok(());
        }
        // With lease reads, a promise not to vote can postpone the timer.
        let longest = self.adaptive.longest(self.config.timing.election_max);
        let latest = (set + longest).max(self.no_vote_period.until);
        if set > self.now || due <= set || due > latest {
            return self.broken("a node that does not lead has an election timer", detail());
        }
        if matches!(self.state, State::PreCandidate(_)) && self.active_promise_refusal().is_some() {
            return self.broken(
                "a node that promised not to vote does not ask for votes",
                detail(),
            );
        }
        Ok(())
    }

    fn require(
        &self,
        holds: bool,
        name: &'static str,
        detail: &dyn Fn() -> String,
    ) -> Result<(), Violation> {
        if holds {
            return Ok(());
        }
        self.broken(name, detail())
    }

    fn broken(&self, name: &'static str, detail: String) -> Result<(), Violation> {
        Err(Violation {
            name,
            node: self.config.id,
            detail,
        })
    }

    /// Checks a leader's durable state, peers and commit index. Other roles pass.
    fn check_leader(&self) -> Result<(), Violation> {
        let State::Leader(leading) = &self.state else {
            return Ok(());
        };
        let broken = |name, detail| self.broken(name, detail);
        if self.durability.hard_state != self.hard_state {
            return broken(
                "a leader's term and vote are on disk",
                format!("{:?}", self.hard_state),
            );
        }
        if self.is_installing() {
            let detail = format!("the log starts after {}", self.log.base());
            return broken("a leader installs no snapshot", detail);
        }
        if self.leader != Some(self.config.id) {
            return broken("a leader follows itself", format!("{:?}", self.leader));
        }
        for (id, peer) in leading.peers.iter() {
            self.check_peer(*id, peer)?;
        }
        let Some(membership) = self.log.membership() else {
            return broken("a leader knows its cluster", String::new());
        };
        let mut peers = membership.members.all();
        peers.retain(|node| *node != self.config.id);
        let is_member = |node: &NodeId| !leading.removed_peers.contains_key(node);
        if !leading
            .peers
            .keys()
            .filter(|node| is_member(node))
            .eq(&peers)
        {
            let detail = format!("{:?}", leading.peers);
            return broken("a leader serves exactly the members", detail);
        }
        // A quorum must have the entry at `commitIndex`. This is checked only from the leader's
        // no-op and the latest membership on. An earlier entry may have been committed by another
        // leader or by other voters, which this leader's `matchIndex` values need not show.
        let own_durable = self.durability.index;
        let quorum_of = |index_of: fn(&Progress) -> Index| {
            let matched = |node: NodeId| leading.peers.get(&node).map_or(own_durable, index_of).0;
            Index(quorum::agreed(&membership.members, matched))
        };
        // A peer's `matchIndex` restarts at 0 when it reports a corrupt log, but commits that
        // relied on its earlier acknowledgements stay valid.
        let allowed = quorum_of(|peer| peer.match_index.max(peer.match_before_corruption));
        let first_own_commit = leading.noop.max(membership.index());
        if self.commit_index >= first_own_commit && self.commit_index > allowed {
            let detail = format!("commit {}, a majority has {allowed}", self.commit_index);
            return broken("a leader commits what a majority has on disk", detail);
        }
        // A leader must also have committed every entry of its term that a quorum has, because no
        // later event may trigger that commit.
        let quorum_index = quorum_of(Progress::counted_match_index);
        if self.commit_index < quorum_index
            && self.log.term_at(quorum_index) == Some(self.hard_state.term)
        {
            let detail = format!(
                "commit {}, a majority has {quorum_index}",
                self.commit_index
            );
            return broken("a leader commits all that a majority has on disk", detail);
        }
        Ok(())
    }

    /// What a leader knows about one peer is consistent.
    fn check_peer(&self, id: NodeId, peer: &Progress) -> Result<(), Violation> {
        let broken = |name, detail| self.broken(name, detail);
        let base = self.log.base().index;
        // `pace` is the peer's replication mode: probe, replicate or snapshot.
        if peer.pace != Pace::Snapshot && peer.next_index <= base {
            let detail = format!("{id}: next {}, log starts after {base}", peer.next_index);
            return broken("what is sent next is in the log", detail);
        }
        if peer.next_index <= peer.match_index || peer.match_index > self.log.last().index {
            let detail = format!(
                "{id}: next {}, matched {}",
                peer.next_index, peer.match_index
            );
            return broken("next stays above match, match inside the log", detail);
        }
        if (peer.pace == Pace::Snapshot) != peer.snapshot.is_some() {
            let detail = format!("{id}: {:?}, {:?}", peer.pace, peer.snapshot);
            return broken("a snapshot is sent exactly in the pace for it", detail);
        }
        if peer.pace == Pace::Snapshot && peer.match_index >= base {
            let detail = format!(
                "{id}: matched {}, log starts after {base}",
                peer.match_index
            );
            return broken(
                "a peer that has what the log needs gets no snapshot",
                detail,
            );
        }
        let bytes: u64 = peer.in_flight.iter().map(|flight| flight.bytes).sum();
        if bytes != peer.in_flight_bytes {
            return broken(
                "the byte count of the window is exact",
                format!("{id}: {bytes}"),
            );
        }
        Ok(())
    }
}
