//! Explains the core's decision with the situation's numbers, and the cost of a safe mistake.

use super::decision::{Answer, Decision};
use super::facts::{Facts, names};
use super::wording::others;
use super::{RuleText, prompt};
use crate::base::text::t;

pub fn of(decision: Decision, key: Answer, facts: &Facts) -> RuleText {
    RuleText {
        name: rule_name(decision, key, facts),
        text: reason(decision, key, facts),
    }
}

/// The place in Figure 2 of the rule that decided.
fn rule_name(decision: Decision, key: Answer, facts: &Facts) -> String {
    use Decision::*;
    let section = prompt::rule(decision).name;
    let (section, number) = match decision {
        Vote | Accept if facts.message.term < facts.you.term => (section, 1),
        Vote | Lead | Accept | Gap => (section, 2),
        Repair if key == Answer::No => (t!("figure2.all_servers").to_string(), 2),
        Delete | Repair => (section, 3),
        Commit => (section, 4),
        FollowCommit => (section, 5),
        _ => return section,
    };
    t!("round.name.numbered", section, number)
}

fn reason(decision: Decision, key: Answer, facts: &Facts) -> String {
    use Answer::{No, Yes};
    use Decision::*;
    let you = &facts.you;
    let from = facts.sender_name();
    let term = you.term;
    let theirs = facts.message.term;
    let index = facts.request_end();
    let commit = you.commit;
    match (decision, key) {
        (Vote, _) if theirs < term => t!("round.why.old_candidate", from, theirs, term),
        (Vote, _) => vote(key, facts),
        (Lead, Yes) => t!(
            "round.why.won",
            from,
            term,
            nodes = names(others(facts.votes()))
        ),
        (Lead, _) => t!("round.why.old_vote", from, theirs, term),
        (Accept, _) => accept(key, facts),
        (Gap, _) => t!(
            "round.why.gap",
            from,
            index = facts.field("prevLogIndex"),
            last = you.log.last
        ),
        (Delete, Yes) => {
            let theirs = facts
                .message
                .last_entry
                .as_ref()
                .map_or(0, |entry| entry.term);
            t!(
                "round.why.conflict",
                index,
                theirs,
                yours = facts.term_at(index)
            )
        }
        (Delete, _) => t!(
            "round.why.no_conflict",
            index,
            from,
            entry = facts.label_at(index + 1)
        ),
        (FollowCommit, No) => t!(
            "round.why.unconfirmed",
            from,
            index,
            commit = facts.field("leaderCommit"),
            entry = facts.label_at(commit + 1)
        ),
        (FollowCommit, _) => t!(
            "round.why.confirmed",
            from,
            index,
            commit = facts.field("leaderCommit")
        ),
        (Repair, No) => t!("round.why.step_down", from, theirs, term),
        (Repair, _) => t!(
            "round.why.repair",
            from,
            term,
            index = facts.next_index() - 1
        ),
        (Commit, _) => leader_commit(key, facts),
        (PersistVote, _) => t!("round.why.persist_vote", term, node = names(you.vote)),
        (PersistCommit, _) => t!("round.why.persist_commit", commit),
        (SendVote, Yes) => t!("round.why.vote_on_disk", from, theirs),
        (SendVote, _) => t!(
            "round.why.vote_not_on_disk",
            from,
            theirs,
            term = you.disk.term
        ),
        (Acknowledge, Yes) => t!("round.why.entry_on_disk", index),
        (Acknowledge, _) => t!(
            "round.why.entry_not_on_disk",
            from,
            index,
            last = you.disk.durable
        ),
        (Replay, _) => t!("round.why.replay", last = you.log.last),
        (LeaderRead, _) => leader_read(key, facts),
        (FollowerRead, Yes) => t!(
            "round.why.caught_up",
            from,
            index = facts.read_index,
            state = facts.state()
        ),
        (FollowerRead, _) => t!(
            "round.why.behind",
            from,
            index = facts.read_index,
            applied = you.applied
        ),
    }
}

fn vote(key: Answer, facts: &Facts) -> String {
    let you = &facts.you;
    let from = facts.sender_name();
    let term = facts.message.term;
    let theirs = facts.field("lastLogTerm");
    let yours = you.log.last_term;
    let logs = if theirs == yours {
        t!(
            "round.why.length",
            from,
            term = yours,
            theirs = facts.field("lastLogIndex"),
            yours = you.log.last
        )
    } else {
        t!("round.why.last_term", from, theirs, yours)
    };
    match (key, you.vote.filter(|_| term == you.term)) {
        (Answer::Yes, Some(_)) => t!("round.why.same_vote", from, term),
        (Answer::Yes, None) => t!("round.why.grant", term, logs),
        (_, Some(node)) => t!("round.why.voted", node, term),
        (_, None) => t!("round.why.log_behind", from, logs),
    }
}

fn accept(key: Answer, facts: &Facts) -> String {
    let from = facts.sender_name();
    let term = facts.you.term;
    let theirs = facts.message.term;
    let index = facts.field("prevLogIndex");
    let expected = facts.field("prevLogTerm");
    match key {
        Answer::Yes if theirs > term => t!("round.why.new_leader", from, theirs, index, expected),
        Answer::Yes => t!("round.why.match", from, term, index, expected),
        _ if theirs < term => t!("round.why.old_leader", from, theirs, term),
        _ => t!(
            "round.why.mismatch",
            from,
            index,
            expected,
            yours = facts.term_at(index)
        ),
    }
}

fn leader_commit(key: Answer, facts: &Facts) -> String {
    let holders = |index| t!("round.you.and", others = names(others(facts.copies(index))));
    let index = facts.last_write();
    let entry = facts.label_at(index);
    let nodes = holders(index);
    let term = facts.you.term;
    let old = facts.term_at(index);
    let last = facts.you.log.last;
    match key {
        Answer::Yes if old < term => t!(
            "round.why.indirect",
            entry,
            old,
            last,
            term,
            nodes = holders(last)
        ),
        Answer::Yes => t!("round.why.majority", entry, term, nodes),
        _ if old < term => t!("round.why.figure_8", entry, old, last, term, nodes),
        _ => t!("round.why.minority", entry, nodes),
    }
}

fn leader_read(key: Answer, facts: &Facts) -> String {
    let count = facts.confirmations().len();
    let term = facts.you.term;
    let commit = facts.you.commit;
    let old = facts.term_at(commit);
    match key {
        Answer::Yes => t!("round.why.read", count, commit, term, state = facts.state()),
        _ if old < term => t!("round.why.no_own_entry", commit, old, term),
        _ => t!("round.why.unconfirmed_leader", count, term),
    }
}

/// The headline for a wrong answer that is safe.
pub fn cost(decision: Decision, answer: Answer, facts: &Facts) -> String {
    use Decision::*;
    let from = facts.sender_name();
    match decision {
        Vote if answer == Answer::Yes => t!("round.cost.wasted_vote", term = facts.you.term),
        Vote => t!("round.cost.vote", from),
        Gap => t!("round.cost.gap", from),
        Lead => t!("round.cost.lead").into(),
        Accept | Delete => t!("round.cost.accept", from),
        FollowCommit | Replay => t!("round.cost.follow").into(),
        Repair if answer == Answer::No => t!("round.cost.step_down").into(),
        Repair => t!("round.cost.retry", from),
        Commit => t!(
            "round.cost.commit",
            entry = facts.label_at(facts.last_write())
        ),
        PersistVote | PersistCommit | SendVote | Acknowledge => {
            unreachable!("a safe choice about the disk is correct")
        }
        LeaderRead | FollowerRead => t!("round.cost.read").into(),
    }
}
