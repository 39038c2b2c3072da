//! Views of pending work: messages that wait for the disk, and reads that wait for a quorum or an
//! index.

use super::View;
use crate::membership::Membership;
use crate::state::State;
use crate::trace::Held;
use crate::types::{Index, NodeId, Round};

/// Reads that wait for the same thing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingReads {
    /// On the leader, the heartbeat round that must be confirmed.
    pub round: Option<Round>,
    /// Whether they are quorum reads that wait for the voters' last indexes.
    pub marks: bool,
    /// Read index, once known.
    pub index: Option<Index>,
    /// The number of reads.
    pub count: usize,
}

/// A round of quorum reads that is in flight. A mark is the end of a voter's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumReadRound<'a> {
    /// The latest membership known to be committed, whose voters were asked.
    pub membership: &'a Membership,
    /// The voters that replied, with their last indexes.
    pub marks: Vec<(NodeId, Index)>,
    /// How many reads share the round.
    pub reads: usize,
}

impl<'a> View<'a> {
    /// The votes and acknowledgements that are withheld until a write completes.
    #[must_use]
    pub fn held(self) -> Vec<Held> {
        let raft = self.0;
        let mut held = Vec::new();
        held.extend(raft.held_vote.map(Held::Vote));
        if let State::Candidate { votes, .. } = &raft.state
            && !votes.contains_key(&raft.config.id)
        {
            held.push(Held::OwnVote);
        }
        let leader_prefix = raft.leader_match;
        let durable = raft.durability.index;
        if let Some(to) = raft.leader
            && to != raft.config.id
            && leader_prefix.leader_term == raft.hard_state.term
            && leader_prefix.index > durable
        {
            held.push(Held::Acknowledgement {
                to,
                received: leader_prefix.index,
                durable,
            });
        }
        held
    }
    /// The round in which this node is collecting the voters' last log indexes (marks) for quorum
    /// reads, if one is in flight.
    #[must_use]
    pub fn marking(self) -> Option<QuorumReadRound<'a>> {
        let round = self.0.quorum_reads.round.as_ref()?;
        Some(QuorumReadRound {
            membership: &round.committed,
            marks: round
                .last_indexes
                .iter()
                .map(|(node, last)| (*node, *last))
                .collect(),
            reads: round.reads.len(),
        })
    }
    /// The pending reads, grouped by what they are waiting for.
    #[must_use]
    pub fn reads(self) -> Vec<PendingReads> {
        let raft = self.0;
        let mut waiting = Vec::new();
        if let State::Leader(leading) = &raft.state {
            let batches = leading.reads.awaiting_quorum.iter();
            waiting.extend(batches.map(|batch| PendingReads {
                round: Some(batch.round),
                index: Some(batch.index),
                ..PendingReads::queued(batch.readers.len())
            }));
            waiting.push(PendingReads::queued(leading.reads.queued.len()));
        }
        // A follower's reads that wait for the leader's read index.
        let forwarded = raft
            .reads
            .in_flight
            .as_ref()
            .map_or(0, |request| request.tickets.len());
        waiting.push(PendingReads::queued(forwarded + raft.reads.queued.len()));
        let ready = raft.reads.ready.iter().map(|read| read.index);
        waiting.extend(ready.map(PendingReads::awaiting_apply));
        waiting.push(PendingReads {
            // Quorum reads that still wait for the voters' last indexes (marks).
            marks: true,
            ..PendingReads::queued(raft.quorum_reads.awaiting_replies())
        });
        let quorum_indexes = raft
            .quorum_reads
            .awaiting_apply
            .iter()
            .map(|read| read.index);
        waiting.extend(quorum_indexes.map(PendingReads::awaiting_apply));
        waiting.retain(|group| group.count > 0);
        waiting
    }
}

impl PendingReads {
    /// This many reads without a round or a read index.
    fn queued(count: usize) -> PendingReads {
        PendingReads {
            round: None,
            marks: false,
            index: None,
            count,
        }
    }

    /// One read that waits for an index to be applied.
    fn awaiting_apply(index: Index) -> PendingReads {
        PendingReads {
            index: Some(index),
            ..PendingReads::queued(1)
        }
    }
}
