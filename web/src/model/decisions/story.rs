//! The feed of a consequence: the student's decision, what it allowed, and what was lost.

use super::YOU;
use super::decision::{Answer, Decision};
use super::facts::{Facts, entry_at};
use super::harm::Harm;
use super::wording::second_person;
use crate::base::text::t;
use crate::model::entry::is_write;
use crate::model::narration::{
    Claim, Entries, Line, NamedEntry, Removed, Sources, Statement, join, statements,
};
use raftwerk_core::trace::Kind;
use raftwerk_sim::Action;

/// Selects and words the sentences that follow a decision.
pub struct Story {
    pub(super) decision: Decision,
    pub(super) facts: Facts,
    pub(super) chosen: Answer,
    /// What S3 does in the run, which plays only the core's answer and unsafe ones.
    pub(super) played: Answer,
    /// The position and time at which the question was asked.
    pub(super) start: (u64, u64),
    /// The position and time of the run's last event.
    pub(super) end: (u64, u64),
    pub(super) harm: Option<Harm>,
}

impl Story {
    /// The sentences up to `position`, newest first.
    #[must_use]
    pub fn lines(&self, sources: &Sources, position: u64) -> Vec<Line> {
        if position < self.start.0 {
            return crate::model::narration::narrate(sources);
        }
        let mut lines = vec![Line::new(self.start.0, self.start.1, self.decision_text())];
        let told = self.statements(sources);
        for (at, statement) in told.iter().enumerate() {
            let mut line = statement.line(sources);
            if let Some((_, leader, deleted)) = replacement(statement) {
                // One sentence, at the last of them, covers all logs that lose the same entries.
                let same = |other: &Statement| {
                    replacement(other)
                        .filter(|(_, by, entries)| (*by, *entries) == (leader, deleted))
                        .map(|(node, ..)| node)
                };
                if told[at + 1..].iter().any(|later| same(later).is_some()) {
                    continue;
                }
                line.text =
                    replacement_text(leader, deleted, told.iter().filter_map(same).collect());
            }
            if let Some(text) = second_person(&statement.claim, sources.has_one_client()) {
                line.text = text;
            }
            // The rule that matters is shown above the feed.
            line.rule = None;
            lines.push(line);
        }
        let shows_loss = told
            .iter()
            .filter_map(replacement)
            .any(|(.., deleted)| deleted.committed > Some(0));
        if let Some(harm) = &self.harm
            && position >= self.end.0
            && !(shows_loss && matches!(harm, Harm::LostWrite { .. }))
        {
            lines.push(Line {
                is_fault: true,
                ..Line::new(self.end.0, self.end.1, format!("{}.", harm.describe().0))
            });
        }
        lines.reverse();
        lines
    }

    /// The statements after the decision that belong to the story, oldest first.
    pub fn statements(&self, sources: &Sources) -> Vec<Statement> {
        let mut all = statements(sources);
        all.retain_mut(|statement| {
            statement.position > self.start.0 && self.includes(&mut statement.claim)
        });
        // A wait or another node's commit matters only until the client has news.
        let mut has_news = false;
        all.retain(|statement| match statement.claim {
            Claim::Waiting { .. } => !std::mem::replace(&mut has_news, true),
            Claim::Committed { node, .. } => !std::mem::replace(&mut has_news, true) || node == YOU,
            Claim::Result { .. } => {
                has_news = true;
                true
            }
            _ => true,
        });
        // The sentence about a loss names the crash.
        all.dedup_by(|older, newer| {
            older.position == newer.position
                && matches!(
                    (&older.claim, &newer.claim),
                    (
                        Claim::Fault(_),
                        Claim::Lost { node: YOU, .. } | Claim::Forgot { node: YOU, .. }
                    )
                )
        });
        all.reverse();
        all
    }

    /// Also removes the no-ops from the claim.
    fn includes(&self, claim: &mut Claim) -> bool {
        use Decision::*;
        match claim {
            Claim::Elected { .. }
            | Claim::FailedElection { .. }
            | Claim::Forgot { .. }
            | Claim::Waiting { .. }
            | Claim::Retry { .. }
            | Claim::Result { .. } => true,
            Claim::Lost {
                entries: removed, ..
            }
            | Claim::Restored {
                entries: removed, ..
            }
            | Claim::Overwritten {
                deleted: removed, ..
            }
            | Claim::Truncated {
                deleted: removed, ..
            } => removed.committed.is_some(),
            Claim::Committed {
                node: YOU, entries, ..
            } if self.decision == Commit => {
                let index = self.facts.last_write();
                let contents = entry_at(&self.facts.you, index).cloned();
                *entries = Entries {
                    count: 1,
                    named: vec![NamedEntry { index, contents }],
                };
                true
            }
            Claim::Committed { entries, .. } => keep_writes(entries),
            Claim::Accepted {
                entries, copies, ..
            } => {
                *copies = None;
                matches!(self.decision, Gap | Repair) && keep_writes(entries)
            }
            Claim::Learned { nodes, entry } => {
                nodes.contains(&YOU)
                    && entry.contents.as_ref().is_some_and(is_write)
                    && !matches!(self.decision, Commit | FollowCommit)
            }
            Claim::Deposed { node, .. } => *node == YOU,
            Claim::Fault(marker) => matches!(marker.action, Some(Action::Crash(_))),
            Claim::Traced(event) => {
                event.node.0 == YOU
                    && self.decision != Vote
                    && matches!(event.kind, Kind::RefusedVote { .. })
            }
            _ => false,
        }
    }

    fn decision_text(&self) -> String {
        if self.chosen == self.played {
            return self.action_text();
        }
        t!(
            "round.did.instead",
            choice = self.decision.label(self.chosen, &self.facts),
            played = self.decision.label(self.played, &self.facts)
        )
    }

    fn action_text(&self) -> String {
        use Answer::{Cell, Yes};
        use Decision::*;
        let facts = &self.facts;
        let from = facts.sender_name();
        let term = facts.message.term;
        match (self.decision, self.played) {
            (Vote, Yes) => t!("round.did.grant", from, term),
            (Vote, _) => t!("round.did.deny", from, term),
            (Lead, Yes) => t!("round.did.count", from, term),
            (Lead, _) => t!("round.did.ignore", from, term),
            (Accept, Yes) => t!("round.did.accept", from, term),
            (Accept | Gap, _) => t!("round.did.reject", from, term),
            (Delete, Yes) => t!(
                "round.did.delete",
                entry = facts.label_at(facts.first_not_in_request())
            ),
            (Delete, _) => t!(
                "round.did.keep",
                entry = facts.label_at(facts.first_not_in_request())
            ),
            (FollowCommit, Cell(index)) => t!("round.did.commit_to", index),
            (FollowCommit, _) => t!("round.did.commit_nothing").into(),
            (Repair, Cell(index)) => t!("round.did.send_from", from, index),
            (Repair, _) => t!("round.did.step_down").into(),
            (Commit, Yes) => t!(
                "round.did.commit",
                entry = facts.label_at(facts.last_write())
            ),
            (Commit, _) => t!(
                "round.did.withhold",
                entry = facts.label_at(facts.last_write())
            ),
            (PersistVote, Yes) => t!("round.did.persist_vote").into(),
            (PersistVote, _) => t!("round.did.forget_vote").into(),
            (PersistCommit, _) => t!("round.did.forget_commit").into(),
            (SendVote | Acknowledge, Yes) => t!("round.did.reply", from),
            (SendVote | Acknowledge, _) => t!("round.did.write", from),
            (Replay, Yes) => t!("round.did.replay").into(),
            (Replay, _) => t!("round.did.await_leader").into(),
            (LeaderRead | FollowerRead, Yes) => t!("round.did.serve", state = facts.state()),
            (LeaderRead | FollowerRead, _) => t!("round.did.hold_read").into(),
        }
    }
}

/// Returns whether any entry is left.
fn keep_writes(entries: &mut Entries) -> bool {
    let unnamed = entries.count - entries.named.len() as u64;
    entries
        .named
        .retain(|entry| entry.contents.as_ref().is_some_and(is_write));
    entries.count = unnamed + entries.named.len() as u64;
    !entries.named.is_empty()
}

/// The follower, its leader and the deleted entries.
fn replacement(statement: &Statement) -> Option<(u64, u64, &Removed)> {
    match &statement.claim {
        Claim::Overwritten {
            node,
            leader,
            deleted,
            ..
        } => Some((*node, *leader, deleted)),
        _ => None,
    }
}

fn replacement_text(leader: u64, deleted: &Removed, mut nodes: Vec<u64>) -> String {
    nodes.sort_by_key(|node| (*node != YOU, *node));
    let log = |node| match node {
        YOU => t!("round.your_log").to_string(),
        _ => t!("round.log_of", node),
    };
    let entries = deleted.text();
    let logs = join(nodes.into_iter().map(log).collect());
    deleted.with_commit_status(match leader {
        YOU => t!("round.you.replace", entries, logs),
        _ => t!("round.replaces", leader, entries, logs),
    })
}
