//! The rules for log compaction and InstallSnapshot (section 7 and Figure 13).
//!
//! A snapshot's data is opaque. The checker verifies which entries it replaces, and relies on later
//! reads to reveal wrong contents.

use super::{Checker, Verdict};
use crate::cluster::{Sent, Step, Trace, Trigger};
use crate::failure::Advice;
use crate::narrate::describe_log_mismatch;
use crate::protocol::{AppendEntries, Body, Entry, Node, State, common_prefix};
use crate::{Failure, Rule};
use std::rc::Rc;

/// Advice for a failure that involves this request, if its sender has compacted the previous entry.
pub fn explain_compacted_prev(sent: &Sent, request: AppendEntries) -> Option<Advice> {
    let leader = &sent.sender_state;
    (leader.position_of(request.prev_log_index) < leader.snapshot_len).then(|| Advice {
        text: format!(
            "{} has compacted its log up to entry {}, so it cannot send from prev_log_index {}. Send \
             `install_snapshot` to a peer whose nextIndex is at most your snapshot_index.",
            sent.message.src,
            leader.program_index(leader.snapshot_len),
            request.prev_log_index
        ),
        lesson: Rule::Snapshots.lesson(),
    })
}

/// Why a follower does not catch up, if the last request that it received involves a snapshot.
pub fn explain_stall(trace: &Trace, node: Node) -> Option<Advice> {
    let step = trace.all_steps.iter().rfind(|step| {
        step.action.node == node && step.received_body().is_some_and(Body::is_leader_request)
    })?;
    let sent = step.received()?;
    let leader = sent.message.src;
    let follower_state = &step.after;
    let leader_state = &sent.sender_state;
    let matching_len = common_prefix(&follower_state.log, &leader_state.log);
    let text = match sent.message.body {
        Body::InstallSnapshot {
            last_included_index: index,
            ..
        } => {
            if matching_len < leader_state.position_of(index) {
                format!(
                    "{node} receives {leader}'s snapshot up to entry {index}, but does not install it."
                )
            } else {
                format!(
                    "{node} already has the entries up to {index}, but {leader} still sends that snapshot.\n\
                     Respond even to a snapshot that you do not need. On the response, raise matchIndex and nextIndex."
                )
            }
        }
        Body::AppendEntries(request) if step.accepted() != Some(true) => {
            let prev = leader_state.position_of(request.prev_log_index);
            if prev < follower_state.snapshot_len {
                format!(
                    "{node} has compacted its log up to entry {}, so a lower nextIndex cannot help.\n\
                     Compacted entries are committed, and match the leader's. Accept the request, and skip them.",
                    follower_state.program_index(follower_state.snapshot_len)
                )
            } else if prev <= leader_state.snapshot_len && matching_len < leader_state.snapshot_len
            {
                format!(
                    "{node} needs {leader}'s snapshot up to entry {}: its log matches only up to index {}.\n\
                     Send `install_snapshot` once nextIndex is at most your snapshot_index. {}",
                    leader_state.program_index(leader_state.snapshot_len),
                    leader_state.program_index(matching_len),
                    explain_missing_snapshot(trace, node, leader, leader_state.term)
                )
            } else {
                return None;
            }
        }
        _ => return None,
    };
    Some(Advice {
        text,
        lesson: Rule::Snapshots.lesson(),
    })
}

/// The likely reason why the leader of `term` does not send `node` the snapshot that it needs.
fn explain_missing_snapshot(trace: &Trace, node: Node, leader: Node, term: i64) -> String {
    let snapshot_term = |sent: &Sent| match sent.message.body {
        Body::InstallSnapshot { term, .. }
            if sent.message.src == leader && sent.message.dest == node =>
        {
            Some(term)
        }
        _ => None,
    };
    let steps = || trace.all_steps.iter();
    let last_received = steps()
        .filter(|step| step.after.term == term)
        .filter_map(|step| Some((step, snapshot_term(step.received()?)?)))
        .next_back();
    let last_sent = steps().rfind(|step| {
        step.sent
            .iter()
            .any(|sent| snapshot_term(sent) == Some(term))
    });
    match (last_received, last_sent) {
        (Some((step, sent_in)), _) if sent_in < term => format!(
            "In step {}, {node} received a snapshot from an earlier term. The response must \
             acknowledge nothing, or the leader's matchIndex becomes too high.",
            step.number
        ),
        (Some((step, _)), _) if lacks_received_snapshot(step) => format!(
            "In step {}, {node} received a snapshot that it needed, but did not install it. Skip one \
             only if its last_included_index is at most your commit index.",
            step.number
        ),
        (None, Some(step)) => format!(
            "The snapshot from step {} never arrived. Repeat it until {node} responds.",
            step.number
        ),
        _ => "A wrong matchIndex can prevent that: a response acknowledges the snapshot that was \
              sent, not your current one."
            .into(),
    }
}

fn lacks_received_snapshot(step: &Step) -> bool {
    matches!(
        step.received_body(),
        Some(&Body::InstallSnapshot { last_included_index, .. })
            if step.after.commit < step.after.position_of(last_included_index)
    )
}

impl Checker {
    /// Prepends the entries that a node's snapshot replaces, so that the other rules see a whole log.
    pub fn expand_snapshot(&self, step: &Step, reported: Rc<State>) -> Result<Rc<State>, Failure> {
        let node = step.action.node;
        let length = reported.snapshot_len;
        if length == 0 {
            return Ok(reported);
        }
        // Find the `length` entries that the snapshot replaces: in the committed log, in the node's
        // previous log, or in the sender's log, because a node may receive, commit and compact an
        // entry within one step.
        let sender_log = step
            .received()
            .map_or(&[][..], |sent| &sent.sender_state.log);
        let prefix = [&self.committed_log[..], &step.before.log, sender_log]
            .into_iter()
            .filter_map(|log| log.get(..length))
            .find(|prefix: &&[Entry]| prefix[length - 1].term == reported.snapshot_term);
        let index = reported.program_index(length);
        let Some(prefix) = prefix else {
            let detail = format!(
                "{node} reports snapshot_index {index} and snapshot_term {}, but there is no such entry.\n\
                 They are the index and term of the last entry that the snapshot replaces.",
                reported.snapshot_term
            );
            return self
                .fail_unless_allowed(Rule::Snapshots, detail)
                .map(|()| reported);
        };
        // The snapshot may hold only entries that this node, or any other, has reported as
        // committed.
        require!(
            self,
            Rule::Snapshots,
            length <= reported.commit || self.committed_log.starts_with(prefix),
            "{node}'s snapshot includes entry {index}, which is not committed."
        );
        Ok(Rc::new(State {
            log: [prefix, &reported.log].concat(),
            // A snapshot implies that its entries are committed, even if commitIndex restarts at 0.
            commit: reported.commit.max(length),
            ..*reported
        }))
    }

    /// A snapshot never moves backward, and `compact` advances it without changing the log.
    pub(super) fn check_compaction(&self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        require!(
            self,
            Rule::Snapshots,
            after.snapshot_len >= before.snapshot_len,
            "{node}'s snapshot_index fell from {} to {}. Ignore a snapshot that is older than yours.",
            before.program_index(before.snapshot_len),
            after.program_index(after.snapshot_len)
        );
        if !matches!(step.action.trigger, Trigger::Compact) {
            return Ok(());
        }
        require!(
            self,
            Rule::Snapshots,
            after.snapshot_len >= before.commit,
            "{node}'s snapshot_index: expected {}, yours {}.\n\
             On `compact`, replace the entries up to `index` with a snapshot, and report \
             `snapshot_index` and `snapshot_term` in `state`.",
            before.program_index(before.commit),
            after.program_index(after.snapshot_len)
        );
        require!(
            self,
            Rule::Snapshots,
            after.log == before.log,
            "{}\n`log` must hold exactly the entries after snapshot_index.",
            describe_log_mismatch(step, &before.log)
        );
        Ok(())
    }

    /// Checks the receiver of InstallSnapshot. It may leave its log unchanged, for example while it
    /// waits for more chunks; a snapshot that is never installed fails the progress check instead.
    pub(super) fn check_install_snapshot(
        &mut self,
        step: &Step,
        sent: &Sent,
        term: i64,
        last_included_index: i64,
    ) -> Verdict {
        let (node, before, after) = step.parts();
        if term < before.term {
            return self.check_unaffected(step, Rule::InstallSnapshot, term);
        }
        self.check_follows(step, sent.message.src)?;
        // The snapshot stands for the first `length` entries of the sender's log.
        let length = before
            .position_of(last_included_index)
            .min(sent.sender_state.log.len());
        let included = &sent.sender_state.log[..length];
        if before.log.starts_with(included) {
            require!(
                self,
                Rule::InstallSnapshot,
                after.log == before.log,
                "{}\n{node} already had entry {last_included_index}, the snapshot's last. It may have \
                 acknowledged the entries after it, so it must keep them.",
                describe_log_mismatch(step, &before.log)
            );
        } else {
            require!(
                self,
                Rule::InstallSnapshot,
                after.log == included || after.log == before.log,
                "{}\n{node}'s log does not match the snapshot at index {last_included_index}, so all of it \
                 must be discarded.",
                describe_log_mismatch(step, included)
            );
        }
        require!(
            self,
            Rule::InstallSnapshot,
            after.commit <= common_prefix(&after.log, &self.committed_log).max(before.commit),
            "{node}'s commit_index is {}, but its log is not committed that far.",
            after.program_index(after.commit)
        );
        Ok(())
    }
}
