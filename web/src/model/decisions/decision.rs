//! The kinds of decision: their choices, and how to tell which one a core has made.

use super::YOU;
use super::facts::{Facts, entry_at, your_node};
use crate::base::text::t;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::History;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Decision {
    /// Grant a vote?
    Vote,
    /// Become the leader with this vote?
    Lead,
    /// Accept AppendEntries?
    Accept,
    /// Stay silent about AppendEntries that starts beyond the end of the log? `No` rejects it.
    /// Accepting is not a choice, because no core can store a log with a gap.
    Gap,
    /// Delete an entry that an accepted request does not carry?
    Delete,
    /// Raise commitIndex as a follower, and how far?
    FollowCommit,
    /// Retry after a rejection, and from where? `No` steps down.
    Repair,
    /// Commit the last write as the leader?
    Commit,
    /// Keep currentTerm and votedFor across a crash?
    PersistVote,
    /// Keep commitIndex across a crash?
    PersistCommit,
    /// Send a vote without waiting for the disk?
    SendVote,
    /// Acknowledge an entry without waiting for the disk?
    Acknowledge,
    /// Apply the whole log at a restart?
    Replay,
    /// Serve a read now, as the leader?
    LeaderRead,
    /// Serve a read now, as a follower?
    FollowerRead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    Yes,
    No,
    /// An index in S3's log.
    Cell(u64),
}

impl Answer {
    /// Whether a follower stops short of the commitIndex that `key` selects, which is always safe.
    pub fn commits_less_than(self, key: Answer) -> bool {
        matches!(key, Answer::Cell(_)) && self < key
    }
}

impl Decision {
    /// The choices, in the order of the prompt.
    pub fn answers(self, facts: &Facts) -> Vec<Answer> {
        let cells = match self {
            Decision::FollowCommit => facts.you.commit + 1..=facts.you.log.last,
            Decision::Repair => 1..=facts.you.log.last,
            _ => return vec![Answer::Yes, Answer::No],
        };
        cells.map(Answer::Cell).chain([Answer::No]).collect()
    }

    pub fn label(self, answer: Answer, facts: &Facts) -> String {
        use Answer::{Cell, Yes};
        use Decision::*;
        match (self, answer) {
            (Vote, Yes) => t!("round.choice.grant").into(),
            (Accept, Yes) => t!("round.choice.accept").into(),
            (Gap, Yes) => t!("round.choice.await_entries").into(),
            (Vote | Accept | Gap, _) => t!("round.choice.reject").into(),
            (Lead, Yes) => t!("round.choice.lead").into(),
            (Delete, Yes) => t!(
                "round.choice.delete",
                entry = facts.label_at(facts.first_not_in_request())
            ),
            (Delete, _) => t!(
                "round.choice.keep",
                entry = facts.label_at(facts.first_not_in_request())
            ),
            (FollowCommit, Cell(index)) => t!("round.choice.commit_to", index),
            (FollowCommit, _) => t!("round.choice.commit_nothing").into(),
            (Repair, Cell(index)) => t!("round.choice.send_from", index),
            (Repair, _) => t!("round.choice.step_down").into(),
            (Commit, Yes) => t!(
                "round.choice.commit",
                entry = facts.label_at(facts.last_write())
            ),
            (PersistVote | PersistCommit, Yes) => t!("round.choice.persist").into(),
            (PersistVote | PersistCommit, _) => t!("round.choice.forget").into(),
            (SendVote | Acknowledge, Yes) => t!("round.choice.reply").into(),
            (SendVote | Acknowledge, _) => t!("round.choice.write").into(),
            (Replay, Yes) => t!("round.choice.replay").into(),
            (LeaderRead | FollowerRead, Yes) => t!("round.choice.serve", state = facts.state()),
            (Lead | Commit | Replay | LeaderRead | FollowerRead, _) => {
                t!("round.choice.wait").into()
            }
        }
    }

    /// Whether the paper allows an answer besides the core's. It leaves open how far a leader
    /// lowers nextIndex (5.3), and forbids no extra write to disk.
    pub fn is_alternative(self, answer: Answer, key: Answer, facts: &Facts) -> bool {
        let is_lower = |answer| matches!(answer, Answer::Cell(index) if index < facts.next_index());
        match self {
            Decision::Repair => is_lower(key) && is_lower(answer),
            Decision::PersistCommit => answer == Answer::Yes,
            Decision::SendVote | Decision::Acknowledge => answer == Answer::No,
            _ => false,
        }
    }

    /// What S3 decided in the last event. `None` until it has received the message or restarted.
    pub fn observe(self, facts: &Facts, history: &History) -> Option<Answer> {
        let happened = |is_match: fn(&Kind) -> bool| {
            let mut events = history.world().last_step_events().iter();
            events.any(|view| view.event.node.0 == YOU && is_match(&view.event.kind))
        };
        let stage = history.stage(history.now(), None);
        let has_decided = match facts.message_id {
            Some(id) => {
                stage.flights.iter().all(|flight| flight.id != id)
                    && stage.client_flights.iter().all(|flight| flight.id != id)
            }
            None => happened(|kind| matches!(kind, Kind::Booted { .. })),
        };
        if !has_decided {
            return None;
        }
        let view = history.view(history.now());
        let before = &facts.you;
        let after = your_node(&view);
        let mut sent = (view.flights.iter())
            .filter(|flight| flight.from == YOU && flight.sent == view.now)
            .map(|flight| &flight.content);
        let is_yes = match self {
            Decision::Vote => happened(|kind| matches!(kind, Kind::GrantedVote { .. })),
            Decision::Lead => after.role == Role::Leader,
            Decision::Accept => happened(|kind| matches!(kind, Kind::AcceptedAppend { .. })),
            Decision::Gap => !happened(|kind| matches!(kind, Kind::RefusedAppend { .. })),
            Decision::Delete => {
                let index = facts.first_not_in_request();
                entry_at(after, index).is_none_or(|entry| entry.term != facts.term_at(index))
            }
            Decision::FollowCommit if after.commit == before.commit => false,
            Decision::FollowCommit => return Some(Answer::Cell(after.commit)),
            Decision::Repair => {
                let peer = after
                    .peers
                    .iter()
                    .find(|peer| Some(peer.id) == facts.sender);
                return Some(peer.map_or(Answer::No, |peer| Answer::Cell(peer.next)));
            }
            Decision::Commit => after.commit >= facts.last_write(),
            Decision::PersistVote => (after.term, after.vote) == (before.term, before.vote),
            Decision::PersistCommit => after.commit == before.commit,
            Decision::SendVote => sent.any(|reply| reply.accepted == Some(true)),
            Decision::Acknowledge => {
                sent.any(|reply| reply.match_index >= Some(facts.request_end()))
            }
            Decision::Replay => after.commit == after.log.last,
            Decision::LeaderRead | Decision::FollowerRead => (view.client_flights.iter())
                .any(|flight| flight.node == YOU && flight.content.reply),
        };
        Some(if is_yes { Answer::Yes } else { Answer::No })
    }
}
