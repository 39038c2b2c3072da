//! The rules for a leader's heartbeats, log and commit index.

use super::{Checker, Verdict, without_single_cause};
use crate::cluster::{Sent, Step, Trigger};
use crate::narrate::{commit_change, join, terms};
use crate::protocol::{AppendEntries, Node, common_prefix};
use crate::{Advisory, Rule};

/// A leader may skip a peer in fewer heartbeats than this, for example while a request is in flight.
const MISSED_HEARTBEATS: u32 = 3;
/// The evidence that a run needs for a warning about sending the whole log: this many requests, each
/// with at least `WHOLE_LOG_ENTRIES` entries.
const WHOLE_LOG_RESENDS: usize = 10;
const WHOLE_LOG_ENTRIES: usize = 5;

impl Checker {
    /// Leaders 1. Any request counts as a heartbeat, including one of a custom type.
    pub(super) fn check_heartbeats(&mut self, step: &Step) -> Verdict {
        let node = step.action.node;
        if !step.after.is_leader() {
            return Ok(());
        }
        for peer in node.peers(self.size) {
            let mut messages = step.output.messages.iter();
            // Responses to the peer's own requests (those with an `accepted` value) do not count.
            let contacted =
                messages.any(|message| message.dest == peer && message.body.accepted().is_none());
            require!(
                self,
                Rule::Leaders1,
                contacted || !step.became_leader(),
                "{node} became leader, but sent nothing to {peer}.\n\
                 Send `append_entries` to every other node in the same step. Until then, they can time out."
            );
            let missed = &mut self.nodes[node.0].term.missed_heartbeats[peer.0];
            if contacted {
                *missed = 0;
            } else if matches!(step.action.trigger, Trigger::HeartbeatTimeout) {
                *missed += 1;
            }
            require!(
                self,
                Rule::Leaders1,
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
        if !(after.is_leader() || before.is_leader() && before.term == term) {
            return Ok(());
        }
        for entry in after.log.iter().skip(before.log.len()) {
            require!(
                self,
                Rule::Leaders2,
                entry.term == term,
                "The term of {node}'s new entry: expected {term}, yours {}.",
                entry.term
            );
        }
        // Record how much of the leader's log the sender really had when it sent this message. The
        // leader cannot rightly assume more, whatever the message claims.
        let replicated = &mut self.nodes[node.0].term.replicated;
        if let Some(sent) = step.received().filter(|sent| sent.state.term == term) {
            let peer_length = &mut replicated[sent.message.src.0];
            *peer_length = common_prefix(&sent.state.log, &after.log).max(*peer_length);
        }
        replicated[node.0] = after.log.len();
        if after.commit > before.commit {
            self.check_leader_commit(step)?;
        }
        Ok(())
    }

    /// Leaders 4: a newly committed entry is on a majority and from the current term.
    fn check_leader_commit(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let term = after.term;
        let index = after.index(after.commit);
        let replicated = self.nodes[node.0].term.replicated;
        let nodes_with_entry =
            |position| Node::all(self.size).filter(move |node| replicated[node.0] >= position);
        let has_majority = |position| nodes_with_entry(position).count() >= self.majority();
        // For the error message: the commit index that Figure 2 would have chosen.
        let change = || {
            let mut uncommitted = before.commit + 1..=after.log.len();
            let highest = uncommitted
                .rfind(|&position| after.contains(position, term) && has_majority(position));
            commit_change(step, highest.unwrap_or(before.commit))
        };
        require!(
            self,
            Rule::Leaders4,
            has_majority(after.commit),
            "{}\nNodes known in term {term} to have entry {index}: [{}]. A majority of {} nodes is {}.\n\
             matchIndex is prev_log_index plus the number of entries in the acknowledged request.\n\
             Reset it after each election, and ignore responses from earlier terms.",
            change(),
            join(nodes_with_entry(after.commit), " "),
            self.size,
            self.majority()
        );
        if after.contains(after.commit, term) {
            return Ok(());
        }
        require!(
            self,
            Rule::Leaders4,
            nodes_with_entry(after.commit).count() == self.size,
            "{}\n{node} is the leader in term {term}, but entry {index} is older. Terms in its log: {}.\n\
             Even if this run is harmless, Figure 8 shows how such an entry can be lost.",
            change(),
            terms(&after.log)
        );
        let example = format!(
            "{node}, the leader in term {term}, committed entry {index} of an earlier term once every node had it."
        );
        self.record_advisory(Advisory::CommitsEntryOnAllNodes, example)
    }

    /// Collects the evidence for [`Checker::check_resends`].
    pub(super) fn track_resends(&mut self, sent: &Sent, request: AppendEntries) {
        let leader = &self.nodes[sent.message.src.0];
        let peer_has_entries = leader.term.replicated[sent.message.dest.0] > 0;
        if sent.state.position(request.prev_log_index) > 0 {
            self.sent_log_suffix |= request.entries > 0;
        } else if peer_has_entries && request.entries >= WHOLE_LOG_ENTRIES {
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
            .map_err(without_single_cause)
    }
}
