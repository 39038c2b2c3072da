//! What waits in a node: votes and acknowledgements for the disk; reads for a round, the replies of
//! a majority, or an index.

use super::View;
use crate::membership::Membership;
use crate::state::State;
use crate::trace::Held;
use crate::types::{Index, NodeId, Round};

/// Reads that wait for the same thing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingReads {
    /// Round they need, at the leader.
    pub round: Option<Round>,
    /// They wait for a majority to report how long its logs are.
    pub marks: bool,
    /// Read point, once known.
    pub index: Option<Index>,
    /// How many.
    pub count: usize,
}

/// A round of quorum reads that is on its way. A mark is the end of a voter's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumReadRound<'a> {
    /// The newest membership known to be committed, whose voters were asked.
    pub membership: &'a Membership,
    /// The voters that replied, with the ends of their logs.
    pub marks: Vec<(NodeId, Index)>,
    /// How many reads share the round.
    pub reads: usize,
}

impl<'a> View<'a> {
    /// What waits for the disk.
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
        let (proven, durable) = (raft.proven, raft.durability.index);
        if let Some(to) = raft.leader
            && to != raft.config.id
            && proven.leader_term == raft.hard_state.term
            && proven.index > durable
        {
            held.push(Held::Acknowledgement {
                to,
                received: proven.index,
                durable,
            });
        }
        held
    }
    /// The round of quorum reads of this node that is on its way.
    #[must_use]
    pub fn marking(self) -> Option<QuorumReadRound<'a>> {
        let round = self.0.quorum_reads.round.as_ref()?;
        Some(QuorumReadRound {
            membership: &round.basis,
            marks: round.marks.iter().map(|mark| (*mark.0, *mark.1)).collect(),
            reads: round.reads.len(),
        })
    }
    /// Reads that wait here, grouped.
    #[must_use]
    pub fn reads(self) -> Vec<PendingReads> {
        let raft = self.0;
        let mut waiting = Vec::new();
        if let State::Leader(leading) = &raft.state {
            let open = leading.reads.open.iter();
            waiting.extend(open.map(|batch| PendingReads {
                round: Some(batch.round),
                index: Some(batch.index),
                ..PendingReads::bare(batch.readers.len())
            }));
            waiting.push(PendingReads::bare(leading.reads.queued.len()));
        }
        let asked = raft.reads.pending.as_ref().map_or(0, |it| it.tickets.len());
        waiting.push(PendingReads::bare(asked + raft.reads.queued.len()));
        let ready = raft.reads.ready.iter().map(|read| read.index);
        waiting.extend(ready.map(PendingReads::at));
        waiting.push(PendingReads {
            marks: true,
            ..PendingReads::bare(raft.quorum_reads.awaiting_marks())
        });
        let marked = raft.quorum_reads.waiting.iter().map(|read| read.index);
        waiting.extend(marked.map(PendingReads::at));
        waiting.retain(|group| group.count > 0);
        waiting
    }
}

impl PendingReads {
    /// This many reads without a round or a read point.
    fn bare(count: usize) -> PendingReads {
        PendingReads {
            round: None,
            marks: false,
            index: None,
            count,
        }
    }

    /// One read that waits for a position to be applied.
    fn at(index: Index) -> PendingReads {
        PendingReads {
            index: Some(index),
            ..PendingReads::bare(1)
        }
    }
}
