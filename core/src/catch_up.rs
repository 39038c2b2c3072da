//! New voters catch up as learners before they are promoted (thesis 4.2.1).
//!
//! A round ends when the learner has stored everything that the leader had at its start. The
//! learner is promoted after a round shorter than an election timeout. The change is aborted after
//! `Limits::catch_up_rounds` slow rounds, or as many election timeouts without a reply.

use crate::io::Abort;
use crate::progress::Progress;
use crate::raft::Raft;
use crate::reconfigure::Stage;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::Kind;
use crate::types::Index;

/// The progress of a new voter that is catching up with the log (thesis 4.2.1). In each round, it
/// must receive all entries that the leader had when the round began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CatchUp {
    /// The number of the current round, counted from 1.
    pub number: u64,
    /// The leader's last index at the start of the round.
    pub goal: Index,
    pub started_at: Time,
    /// A round took less than an election timeout, so the node has caught up.
    pub done: bool,
}

impl CatchUp {
    /// When the change is aborted unless the peer replies.
    fn reply_deadline(&self, peer: &Progress, timeout: Span) -> Time {
        peer.last_reply_at.unwrap_or_default().max(self.started_at) + timeout
    }
}

impl Raft {
    /// Advances each new voter's catch-up round, and aborts the change if one is too slow.
    pub(crate) fn advance_catch_up(&mut self) {
        let now = self.now;
        let last = self.log.last().index;
        let timing = self.config.timing;
        let max_rounds = self.config.limits.catch_up_rounds;
        let timeout = self.catch_up_timeout();
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let Some(Stage::CatchingUp(rounds)) =
            leading.change.as_mut().map(|change| &mut change.stage)
        else {
            return;
        };
        let mut caught_up = Vec::new();
        let mut failed_learner = None;
        for (node, round) in rounds.iter_mut().filter(|(_, round)| !round.done) {
            let Some(peer) = leading.peers.get(node) else {
                continue;
            };
            // A round ends when the peer has the entries that the leader had at its start (`goal`).
            // After a slow round, the loop checks the next round at once, because the peer may
            // already have all entries.
            while peer.match_index >= round.goal && !round.done && failed_learner.is_none() {
                let took = now.since(round.started_at);
                // Where all disks are slow, so is every round. A learner that has every committed
                // entry would delay no commit.
                let keeps_pace = self.adaptive.enabled && peer.match_index >= self.commit_index;
                if took < timing.election_min || keeps_pace {
                    round.done = true;
                    caught_up.push((*node, round.number, took));
                } else if round.number >= max_rounds {
                    failed_learner = Some(*node);
                } else {
                    round.number += 1;
                    round.goal = last;
                    round.started_at = now;
                }
            }
            if !round.done && now >= round.reply_deadline(peer, timeout) {
                failed_learner = Some(*node);
            }
        }
        for (peer, round, took) in caught_up {
            self.trace(|_| Kind::LearnerCaughtUp { peer, round, took });
        }
        if let Some(node) = failed_learner {
            self.abort_change(Abort::NotCaughtUp(node));
        }
    }

    /// How long a new voter may go without replying: one election timeout for each catch-up round
    /// that it is allowed.
    fn catch_up_timeout(&self) -> Span {
        let rounds = self.config.limits.catch_up_rounds;
        Span(self.config.timing.election_max.0.saturating_mul(rounds))
    }

    /// The earliest timeout of an unresponsive new voter or removed peer.
    pub(crate) fn membership_due(&self) -> Time {
        let State::Leader(leading) = &self.state else {
            return Time::NEVER;
        };
        let timeout = self.catch_up_timeout();
        let removed = leading.removed_peers.values();
        let removed = removed.filter_map(|peer| peer.give_up_at);
        let stage = leading.change.as_ref().map(|change| &change.stage);
        let joining = match stage {
            Some(Stage::CatchingUp(rounds)) => rounds.iter().collect(),
            _ => Vec::new(),
        };
        let joining = joining.into_iter().filter(|(_, round)| !round.done);
        let joining = joining.filter_map(|(node, round)| {
            let peer = leading.peers.get(node)?;
            Some(round.reply_deadline(peer, timeout))
        });
        removed.chain(joining).min().unwrap_or(Time::NEVER)
    }
}
