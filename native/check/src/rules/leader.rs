//! The rules for a leader's heartbeats, log and commit index.

use super::{Checker, Verdict, mark_as_liveness};
use crate::cluster::{Sent, Step, Trigger};
use crate::narrate::{describe_commit_mismatch, join, log_terms};
use crate::protocol::{AppendEntries, Node, common_prefix};
use crate::{Advisory, Rule};

/// A leader may skip a peer in fewer heartbeats than this, for example while a request is in flight.
const MISSED_HEARTBEATS: u32 = 3;
/// The evidence that a run needs for a warning about sending the whole log: this many requests, each
/// with at least `WHOLE_LOG_ENTRIES` entries.
const WHOLE_LOG_RESENDS: usize = 10;
const WHOLE_LOG_ENTRIES: usize = 5;

impl Checker {
    /// Figure 2, Leaders 1. Any request counts as a heartbeat, including one of a custom type.
    pub(super) fn check_heartbeats(&mut self, step: &Step) -> Verdict {
        let node = step.action.node;
        if !step.after.is_leader() {
            return Ok(());
        }
        for peer in node.peers(self.node_count) {
            let mut messages = step.output.messages.iter();
            // Only responses have an `accepted` value. They do not count as heartbeats.
            let contacted =
                messages.any(|message| message.dest == peer && message.body.accepted().is_none());
            require!(
                self,
                Rule::SendHeartbeats,
                contacted || !step.became_leader(),
                "{node} became leader, but sent nothing to {peer}.\n\
                 Send `append_entries` to every other node in the same step. Until then, they can time out."
            );
            let missed = &mut self.nodes[node.0].this_term.missed_heartbeats[peer.0];
            if contacted {
                *missed = 0;
            } else if matches!(step.action.trigger, Trigger::HeartbeatTimeout) {
                *missed += 1;
            }
            require!(
                self,
                Rule::SendHeartbeats,
                *missed < MISSED_HEARTBEATS,
                "{node} sent nothing to {peer} for {MISSED_HEARTBEATS} heartbeats in a row.\n\
                 On `heartbeat_timeout`, send `append_entries` to every other node, even without new entries."
            );
        }
        Ok(())
    }

    /// Checks a leader's new entries and commit index, and tracks what it can know about its peers.
    pub(super) fn check_leader_log(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let term = after.term;
        if !step.acted_as_leader() {
            return Ok(());
        }
        for entry in after.log.iter().skip(before.log.len()) {
            require!(
                self,
                Rule::AppendAndRespond,
                entry.term == term,
                "The term of {node}'s new entry: expected {term}, yours {}.",
                entry.term
            );
        }
        // For a message from a peer in this term, record how much of the leader's log the peer
        // really had when it sent the message. That is the highest matchIndex that the leader can
        // justify for this peer, whatever the message claims.
        let replicated = &mut self.nodes[node.0].this_term.replicated;
        if let Some(sent) = step
            .received()
            .filter(|sent| sent.sender_state.term == term)
        {
            let peer_length = &mut replicated[sent.message.src.0];
            *peer_length = common_prefix(&sent.sender_state.log, &after.log).max(*peer_length);
        }
        replicated[node.0] = after.log.len();
        if after.commit > before.commit {
            self.check_leader_commit(step)?;
        }
        Ok(())
    }

    /// Figure 2, Leaders 4: a newly committed entry is on a majority and from the current term.
    fn check_leader_commit(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let term = after.term;
        let index = after.program_index(after.commit);
        let replicated = self.nodes[node.0].this_term.replicated;
        let nodes_with_entry = |position| {
            Node::all(self.node_count).filter(move |node| replicated[node.0] >= position)
        };
        let has_majority = |position| nodes_with_entry(position).count() >= self.majority();
        // For the error message: the commit index that Figure 2 would have chosen.
        let describe_mismatch = || {
            let mut uncommitted = before.commit + 1..=after.log.len();
            let highest = uncommitted
                .rfind(|&position| after.log_matches_at(position, term) && has_majority(position));
            describe_commit_mismatch(step, highest.unwrap_or(before.commit))
        };
        let snapshot_hint = match after.snapshot_len {
            0 => "",
            _ => "For a snapshot, it is the last_included_index that was sent.\n",
        };
        require!(
            self,
            Rule::LeaderCommit,
            has_majority(after.commit),
            "{}\nNodes known in term {term} to have entry {index}: [{}]. A majority of {} nodes is {}.\n\
             matchIndex is prev_log_index plus the number of entries in the acknowledged request.\n\
             {snapshot_hint}Reset it after each election, and ignore responses from earlier terms.",
            describe_mismatch(),
            join(nodes_with_entry(after.commit), " "),
            self.node_count,
            self.majority()
        );
        if after.log_matches_at(after.commit, term) {
            return Ok(());
        }
        // The entry is from an earlier term. Committing it is safe only if every node has it
        // (section 5.4.2), and even then the report mentions the deviation from Figure 2.
        require!(
            self,
            Rule::LeaderCommit,
            nodes_with_entry(after.commit).count() == self.node_count,
            "{}\n{node} is the leader in term {term}, but entry {index} is older. Terms in its log: {}.\n\
             Even if this run is harmless, Figure 8 shows how such an entry can be lost.",
            describe_mismatch(),
            log_terms(after)
        );
        let example = format!(
            "{node}, the leader in term {term}, committed entry {index} of an earlier term once every node had it."
        );
        self.record_advisory(Advisory::CommitsEntryOnAllNodes, example)
    }

    /// Notes whether a request carries part of the log, or needlessly repeats it from the start. At
    /// the end of the run, [`Checker::check_resends`] warns about leaders that only do the latter.
    pub(super) fn track_resends(&mut self, sent: &Sent, request: AppendEntries) {
        let leader = &self.nodes[sent.message.src.0];
        let peer_has_entries = leader.this_term.replicated[sent.message.dest.0] > 0;
        let starts_mid_log = sent.sender_state.position_of(request.prev_log_index) > 0;
        if starts_mid_log {
            self.sent_log_suffix |= request.entry_count > 0;
        } else if peer_has_entries && request.entry_count >= WHOLE_LOG_ENTRIES {
            self.whole_log_resends += 1;
        }
    }

    /// Warns, at the end of a run, if its leaders never sent anything but their whole logs.
    pub fn check_resends(&mut self) -> Verdict {
        if self.sent_log_suffix || self.whole_log_resends < WHOLE_LOG_RESENDS {
            return Ok(());
        }
        let example =
            "The leader always sends its whole log, even to followers that have acknowledged it.";
        self.record_advisory(Advisory::SendsWholeLog, example.into())
            .map_err(mark_as_liveness)
    }
}
