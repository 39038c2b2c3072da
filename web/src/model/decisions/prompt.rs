//! Words a question. It sees only S3's facts, so it cannot reveal the rest of the cluster.

use super::decision::{Answer, Decision};
use super::facts::{Facts, entry_at, names};
use super::{Choice, Prompt, Row, RuleText};
use crate::base::text::t;
use crate::model::entry::label;
use raftwerk_wire::view::EntryView;

pub fn of(decision: Decision, facts: &Facts) -> Prompt {
    let (title, hint) = question(decision, facts);
    let choice = |answer| Choice {
        label: decision.label(answer, facts),
        cell: match answer {
            Answer::Cell(index) => Some(index),
            Answer::Yes | Answer::No => None,
        },
    };
    let theirs = facts
        .sender
        .map(|_| t!("round.column.sender", from = facts.sender_name()));
    let yours = match decision {
        Decision::SendVote | Decision::Acknowledge | Decision::Replay => t!("round.column.disk"),
        _ => t!("round.column.you"),
    };
    Prompt {
        title: t!("round.you_are", title),
        hint: hint.to_string(),
        heading: heading(decision, facts),
        columns: [theirs.unwrap_or_default(), yours.to_string()],
        rows: rows(decision, facts),
        rule: rule(decision),
        choices: decision.answers(facts).into_iter().map(choice).collect(),
    }
}

fn question(decision: Decision, facts: &Facts) -> (String, &'static str) {
    use Decision::*;
    let from = facts.sender_name();
    match decision {
        Vote => (t!("round.ask.vote", from), t!("round.hint.vote")),
        Lead => (t!("round.ask.lead").into(), t!("round.hint.lead")),
        Accept => (t!("round.ask.accept", from), t!("round.hint.accept")),
        Gap => (t!("round.ask.gap", from), t!("round.hint.accept")),
        Delete => {
            let entry = facts.label_at(facts.first_not_in_request());
            (t!("round.ask.delete", entry), t!("round.hint.delete"))
        }
        FollowCommit if facts.you.commit == 0 => (
            t!("round.ask.follow").into(),
            t!("round.hint.follow_restarted"),
        ),
        FollowCommit => (t!("round.ask.follow").into(), t!("round.hint.follow")),
        Repair => (t!("round.ask.repair", from), t!("round.hint.repair")),
        Commit => {
            let entry = facts.label_at(facts.last_write());
            (t!("round.ask.commit", entry), t!("round.hint.commit"))
        }
        PersistVote => (
            t!("round.ask.persist_vote").into(),
            t!("round.hint.persist"),
        ),
        PersistCommit => (
            t!("round.ask.persist_commit").into(),
            t!("round.hint.persist"),
        ),
        SendVote => (t!("round.ask.send_vote", from), t!("round.hint.disk")),
        Acknowledge => (t!("round.ask.acknowledge").into(), t!("round.hint.disk")),
        Replay => (t!("round.ask.replay").into(), t!("round.hint.replay")),
        LeaderRead if facts.sender.is_none() => {
            (t!("round.ask.read").into(), t!("round.hint.new_read"))
        }
        LeaderRead => (t!("round.ask.read").into(), t!("round.hint.leader_read")),
        FollowerRead => (t!("round.ask.read").into(), t!("round.hint.follower_read")),
    }
}

fn heading(decision: Decision, facts: &Facts) -> String {
    use Decision::*;
    let from = facts.sender_name();
    match decision {
        PersistVote | PersistCommit | Replay => t!("round.heading.state").into(),
        LeaderRead if facts.sender.is_none() => t!("round.heading.read").into(),
        Vote | SendVote => t!("round.heading.request", kind = "RequestVote", from),
        Accept | Gap | Delete | FollowCommit | Acknowledge => {
            t!("round.heading.request", kind = "AppendEntries", from)
        }
        Lead => t!("round.heading.reply", kind = "RequestVote", from),
        Repair | Commit => t!("round.heading.reply", kind = "AppendEntries", from),
        LeaderRead => t!("round.heading.reply", kind = "Heartbeat", from),
        FollowerRead => t!("round.heading.reply", kind = "ReadIndex", from),
    }
}

fn row(name: &str, theirs: impl ToString, yours: impl ToString) -> Row {
    Row {
        name: name.to_string(),
        values: [theirs.to_string(), yours.to_string()],
    }
}

fn vote_row(vote: Option<u64>, term: u64) -> Row {
    let yours = match vote {
        Some(node) => t!("round.value.vote", node, term),
        None => t!("round.value.none").to_string(),
    };
    row("votedFor", "", yours)
}

fn entry_text(entry: Option<&EntryView>) -> String {
    match entry {
        Some(entry) => t!("round.value.entry", entry = label(entry), term = entry.term),
        None => t!("round.value.none").to_string(),
    }
}

fn rows(decision: Decision, facts: &Facts) -> Vec<Row> {
    use Decision::*;
    let Facts { you, message, .. } = facts;
    let their_term = facts.sender.map_or_default(|_| message.term.to_string());
    let term = row("term", &their_term, you.term);
    let disk_term = row("term", &their_term, you.disk.term);
    let vote = vote_row(you.vote, you.term);
    let commit = row("commitIndex", "", you.commit);
    let is_success = message.accepted == Some(true);
    match decision {
        Vote => vec![
            term,
            row("lastLogIndex", facts.field("lastLogIndex"), you.log.last),
            row("lastLogTerm", facts.field("lastLogTerm"), you.log.last_term),
            vote,
        ],
        Lead => vec![
            term,
            row("voteGranted", is_success, ""),
            row(t!("round.row.votes"), "", names(facts.votes())),
        ],
        Accept | Gap | Delete | FollowCommit => [vec![term], append_rows(decision, facts)].concat(),
        Repair => {
            let name = format!("nextIndex[{}]", facts.sender_name());
            vec![
                term,
                row("success", is_success, ""),
                row(&name, "", facts.next_index()),
            ]
        }
        Commit => {
            let peers = you.peers.iter().map(|peer| {
                let reported = facts.reported_match(peer).map(|index| index.to_string());
                row(
                    &format!("matchIndex[S{}]", peer.id),
                    reported.unwrap_or_default(),
                    peer.matched,
                )
            });
            [term].into_iter().chain(peers).collect()
        }
        PersistVote | PersistCommit => vec![term, vote, commit],
        SendVote => vec![disk_term, vote_row(you.disk.vote, you.disk.term)],
        Acknowledge => vec![disk_term, entry_row(facts, you.disk.durable)],
        Replay => vec![term, vote, row("lastLogIndex", "", you.log.last)],
        LeaderRead => {
            let (new, earlier): (Vec<u64>, Vec<u64>) =
                (facts.confirmations().into_iter()).partition(|node| Some(*node) == facts.sender);
            vec![
                term,
                row(t!("round.row.confirmed"), names(new), names(earlier)),
                commit,
                row(
                    t!("round.row.term_of", index = you.commit).as_str(),
                    "",
                    facts.term_at(you.commit),
                ),
            ]
        }
        FollowerRead => vec![
            term,
            row("readIndex", facts.read_index, ""),
            row("lastApplied", "", you.applied),
        ],
    }
}

fn append_rows(decision: Decision, facts: &Facts) -> Vec<Row> {
    let index = facts.field("prevLogIndex");
    let yours = match entry_at(&facts.you, index) {
        Some(entry) => t!("round.value.term_at", term = entry.term, index),
        None if index == 0 => t!("round.value.log_start").to_string(),
        None => t!("round.value.no_entry", index),
    };
    let mut rows = vec![
        row("prevLogIndex", index, ""),
        row("prevLogTerm", facts.field("prevLogTerm"), yours),
        entry_row(facts, facts.you.log.last),
    ];
    if decision == Decision::FollowCommit {
        let yours = format!("commitIndex {}", facts.you.commit);
        rows.push(row("leaderCommit", facts.field("leaderCommit"), yours));
    }
    rows
}

/// Compares the request's entry with S3's log up to `last`.
fn entry_row(facts: &Facts, last: u64) -> Row {
    let Some(theirs) = facts.message.last_entry.as_deref() else {
        return row("entries", entry_text(None), "");
    };
    let index = theirs.index;
    let yours = entry_at(&facts.you, index).filter(|_| index <= last);
    row(
        &t!("round.row.entry", index),
        entry_text(Some(theirs)),
        entry_text(yours),
    )
}

/// Every rule that bears on a decision, so that the selection does not reveal the answer.
pub fn rule(decision: Decision) -> RuleText {
    use Decision::*;
    let (name, sentences) = match decision {
        Vote => (
            t!("figure2.request_vote"),
            vec![
                t!("figure2.requestvote_1"),
                t!("figure2.requestvote_2"),
                t!("round.rule.vote"),
            ],
        ),
        Lead => (
            t!("figure2.candidates"),
            vec![t!("figure2.candidates_2"), t!("round.rule.lead")],
        ),
        Accept | Gap => (
            t!("figure2.append_entries"),
            vec![t!("figure2.appendentries_1"), t!("figure2.appendentries_2")],
        ),
        Delete => (
            t!("figure2.append_entries"),
            vec![t!("figure2.appendentries_3"), t!("figure2.appendentries_4")],
        ),
        FollowCommit => (
            t!("figure2.append_entries"),
            vec![t!("figure2.appendentries_5"), t!("round.rule.follow")],
        ),
        Repair => (
            t!("figure2.leaders"),
            vec![t!("figure2.leaders_3"), t!("figure2.all_servers_2")],
        ),
        Commit => (
            t!("figure2.leaders"),
            vec![t!("figure2.leaders_4"), t!("round.rule.commit")],
        ),
        SendVote | Acknowledge => (t!("figure2.state"), vec![t!("figure2.persistent_state")]),
        PersistVote | PersistCommit | Replay => (
            t!("figure2.state"),
            vec![t!("figure2.persistent_state"), t!("round.rule.volatile")],
        ),
        LeaderRead => (
            t!("round.name.leader_read"),
            vec![t!("round.rule.leader_read")],
        ),
        FollowerRead => (
            t!("round.name.follower_read"),
            vec![t!("round.rule.follower_read")],
        ),
    };
    RuleText {
        name: name.to_string(),
        text: sentences.join(" "),
    }
}
