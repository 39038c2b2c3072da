//! The rules for receiving AppendEntries, and for a leader's heartbeats, log and commit index.

use super::{Checker, Verdict};
use crate::Rule;
use crate::cluster::{Sent, Step, Trigger};
use crate::narrate::{commit_change, join, log_change, response, standing, terms};
use crate::protocol::{AppendEntries, Entry, Node, Role, common_prefix};

/// A leader may skip a peer in fewer heartbeats than this, for example while a request is in flight.
const MISSED_HEARTBEATS: u32 = 3;
/// Duplicates and pipelining cannot explain this many rejections of the same index.
const ENDLESS_REJECTIONS: usize = 500;

impl Checker {
    pub(super) fn check_append(
        &mut self,
        step: &Step,
        sent: &Sent,
        request: AppendEntries,
    ) -> Verdict {
        let (node, before, after) = step.parts();
        let (leader, term) = (sent.message.src, request.term);
        if leader == node {
            return Ok(());
        }
        if term < before.term {
            return self.check_stale_append(step, term);
        }
        let history = &mut self.nodes[node.0];
        history.knows_leader = true;
        match step.accepted() {
            Some(true) => history.term.rejections.clear(),
            _ => {
                *history
                    .term
                    .rejections
                    .entry(request.prev_log_index)
                    .or_default() += 1
            }
        }
        require!(
            self,
            Rule::Candidates3,
            after.role != Role::Candidate,
            "{node}'s state: expected follower, yours {}.\n{leader} has already won term {term}.",
            standing(after)
        );

        let prev = before.position(request.prev_log_index);
        let matches = before.contains(prev, request.prev_log_term);
        require!(
            self,
            Rule::AppendEntries2,
            step.accepted() == Some(matches),
            "{}\nThe request has prev_log_index {} and prev_log_term {}. Terms in {node}'s log: {}.{}",
            response(step, "append_entries_res", "success", matches),
            request.prev_log_index,
            request.prev_log_term,
            terms(&before.log),
            if prev == 0 {
                "\nAn index before the first entry always matches."
            } else {
                ""
            }
        );
        if !matches {
            let dropped_conflict = before.log.get(..prev - 1) == Some(&after.log[..]);
            require!(
                self,
                Rule::AppendEntries2,
                after.log == before.log || dropped_conflict,
                "{}\n{node} changed its log although the previous entry does not match.",
                log_change(step, &before.log)
            );
        } else if let Some(entries) = sent.state.log.get(prev..prev + request.entries) {
            self.check_merge(step, prev, entries)?;
        }
        self.check_follower_commit(step, request, matches)?;
        require!(
            self,
            Rule::Followers2,
            step.output.reset_timer || before.is_leader(),
            "{node} heard from the current leader {leader}, but did not send `reset_timer`.\n\
             Reset the timer whether or not the logs match."
        );
        Ok(())
    }

    fn check_stale_append(&self, step: &Step, term: i64) -> Verdict {
        let (node, before, after) = step.parts();
        let why = || {
            format!(
                "The request is from term {term}, and {node} is in term {}.",
                before.term
            )
        };
        require!(
            self,
            Rule::AppendEntries1,
            step.accepted() == Some(false),
            "{}\n{}",
            response(step, "append_entries_res", "success", false),
            why()
        );
        require!(
            self,
            Rule::AppendEntries1,
            after.log == before.log || after.is_leader(),
            "{}\n{}",
            log_change(step, &before.log),
            why()
        );
        require!(
            self,
            Rule::Followers2,
            !step.output.reset_timer || before.is_leader(),
            "{node} sent `reset_timer` for a deposed leader.\n{}",
            why()
        );
        Ok(())
    }

    /// Checks the log after accepting `entries`, which follow position `prev`.
    fn check_merge(&self, step: &Step, prev: usize, entries: &[Entry]) -> Verdict {
        let (node, before, after) = step.parts();
        let pairs = before.log[prev..].iter().zip(entries);
        let known = pairs.take_while(|(own, new)| own.term == new.term).count();
        let kept = if known == entries.len() {
            before.log.len()
        } else {
            prev + known
        };
        let expected = [&before.log[..kept], &entries[known..]].concat();
        if after.log == expected {
            return Ok(());
        }
        let mut leftovers = before.log.iter().zip(&after.log).skip(kept);
        let (rule, why) = if !after.log.starts_with(&before.log[..kept]) {
            (
                Rule::AppendEntries3,
                format!(
                    "{node} deleted an entry that does not conflict with the request.\nA late message \
                 must not remove entries that {node} has already acknowledged."
                ),
            )
        } else if leftovers.any(|(old, new)| old == new) {
            (
                Rule::AppendEntries3,
                format!(
                    "Entry {} conflicts with the leader's. Delete it and all that follow it.",
                    before.index(kept + 1)
                ),
            )
        } else {
            (
                Rule::AppendEntries4,
                format!(
                    "The request's entries start at index {}, and {node} already had {known} of {}.\n\
                 Also check that the leader sends the entries that follow prev_log_index.",
                    before.index(prev + 1),
                    entries.len()
                ),
            )
        };
        self.violated(
            rule,
            format!("{}\n{why}", log_change(step, &expected)),
            false,
        )
    }

    fn check_follower_commit(&self, step: &Step, request: AppendEntries, matches: bool) -> Verdict {
        let (_, before, after) = step.parts();
        let safe = common_prefix(&after.log, &self.committed).max(before.commit);
        if !matches {
            require!(
                self,
                Rule::AppendEntries5,
                after.commit <= safe || step.accepted() == Some(true),
                "{}\nA rejected request does not show which entries match the leader's.",
                commit_change(step, before.commit)
            );
            return Ok(());
        }
        let last_new = before.position(request.prev_log_index) + request.entries;
        // Read literally, the figure lets a late request lower the commit index to this value.
        let minimum = before.position(request.leader_commit).min(last_new);
        require!(
            self,
            Rule::AppendEntries5,
            (minimum..=safe.max(minimum)).contains(&after.commit),
            "{}\nThe request has leader_commit {}, and shows that the logs match up to index {}.",
            commit_change(step, minimum.max(before.commit)),
            request.leader_commit,
            before.index(last_new)
        );
        Ok(())
    }

    pub(super) fn check_heartbeats(&mut self, step: &Step) -> Verdict {
        let node = step.action.node;
        if !step.after.is_leader() {
            return Ok(());
        }
        for peer in node.peers(self.size) {
            let missed = &mut self.nodes[node.0].term.missed_heartbeats[peer.0];
            let mut messages = step.output.messages.iter();
            if messages.any(|message| message.dest == peer && message.body.accepted().is_none()) {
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
        let replicated = &mut self.nodes[node.0].term.replicated;
        if let Some(sent) = step.received().filter(|sent| sent.state.term == term) {
            let held = &mut replicated[sent.message.src.0];
            *held = common_prefix(&sent.state.log, &after.log).max(*held);
        }
        replicated[node.0] = after.log.len();
        if after.commit <= before.commit {
            return Ok(());
        }
        let replicated = *replicated;
        let holders =
            |position| Node::all(self.size).filter(move |node| replicated[node.0] >= position);
        let has_majority = |position| holders(position).count() >= self.majority();
        let change = || {
            let mut newer = before.commit + 1..=after.log.len();
            let highest = newer.rfind(|at| after.contains(*at, term) && has_majority(*at));
            commit_change(step, highest.unwrap_or(before.commit))
        };
        let index = after.index(after.commit);
        require!(
            self,
            Rule::Leaders4,
            has_majority(after.commit),
            "{}\nNodes known in term {term} to have entry {index}: [{}]. A majority of {} nodes is {}.\n\
             matchIndex is prev_log_index plus the number of entries in the acknowledged request.\n\
             Reset it after each election, and ignore responses from earlier terms.",
            change(),
            join(holders(after.commit), " "),
            self.size,
            self.majority()
        );
        require!(
            self,
            Rule::Leaders4,
            after.contains(after.commit, term),
            "{}\n{node} is the leader in term {term}, but entry {index} is older. Terms in its log: {}.\n\
             Even if this run is harmless, Figure 8 shows how such an entry can be lost.",
            change(),
            terms(&after.log)
        );
        Ok(())
    }

    /// The lowest `prev_log_index` that a node has rejected since it last accepted a request.
    pub fn rejected_index(&self, node: Node) -> Option<i64> {
        self.nodes[node.0].term.rejections.keys().next().copied()
    }

    /// Explains a flood that comes from a leader which retries a rejected request unchanged.
    pub fn check_endless_retries(&self) -> Verdict {
        for node in Node::all(self.size) {
            let mut rejections = self.nodes[node.0].term.rejections.iter();
            if let Some((index, count)) =
                rejections.find(|(_, count)| **count >= ENDLESS_REJECTIONS)
            {
                let detail = format!(
                    "{node} has rejected prev_log_index {index} {count} times, and the leader \
                     keeps sending it.\nEither nextIndex is not lowered, or a wrong matchIndex holds it up."
                );
                return self.stalled(Rule::Leaders3, detail);
            }
        }
        Ok(())
    }
}
