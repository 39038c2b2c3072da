//! Shorthand constructors for messages.

use raftwerk_core::*;

/// The first entry of every log. It holds the initial membership.
pub const BOOTSTRAP_ENTRY: LogId = LogId {
    term: Term(0),
    index: Index(1),
};

// The results of a vote or pre-vote.
pub const GRANTED: bool = true;
pub const REJECTED: bool = false;

/// The `prevLogTerm` and `prevLogIndex` of an AppendEntries request.
pub struct Prev(pub LogId);

/// The `leaderCommit` of an AppendEntries request.
pub struct LeaderCommit(pub u64);

/// Where a follower that rejects AppendEntries suggests that the logs may still match.
pub struct Hint(pub LogId);

/// The first replication session of this term's leader, under the bootstrap membership.
pub fn first_session(term: u64) -> Lane {
    Lane {
        term: Term(term),
        membership: Index(1),
        generation: 0,
    }
}

pub fn noop(term: u64, index: u64) -> Entry {
    Entry {
        id: LogId::new(term, index),
        body: EntryBody::Noop,
    }
}

pub fn vote(last: LogId) -> Body {
    Body::Vote {
        last,
        transfer: false,
    }
}

pub fn vote_reply(granted: bool) -> Body {
    Body::VoteReply { granted }
}

pub fn pre_vote(proposed: Term, last: LogId) -> Body {
    Body::PreVote { proposed, last }
}

pub fn pre_vote_reply(proposed: Term, granted: bool) -> Body {
    Body::PreVoteReply { proposed, granted }
}

/// AppendEntries with no-op entries, from the leader of `term`. `round` numbers the leader's
/// heartbeats.
pub fn append(
    term: Term,
    round: Round,
    prev: Prev,
    entries: &[LogId],
    commit: LeaderCommit,
) -> Body {
    Body::Append {
        lane: first_session(term.0),
        round,
        prev: prev.0,
        entries: entries
            .iter()
            .map(|id| noop(id.term.0, id.index.0))
            .collect(),
        commit: Index(commit.0),
        standing: Standing::default(),
    }
}

pub fn heartbeat(term: Term, round: Round, prev: Prev, commit: LeaderCommit) -> Body {
    append(term, round, prev, &[], commit)
}

pub fn append_reply(term: Term, round: Round, result: AppendResult) -> Body {
    Body::AppendReply {
        lane: first_session(term.0),
        round,
        result,
        token: AgeToken::default(),
    }
}

/// A successful result with the entries up to `upto` durable.
pub fn accepted(upto: Index) -> AppendResult {
    AppendResult::Accepted {
        durable: upto,
        received: upto,
    }
}

/// A rejection of the request that had this `prev`.
pub fn refused(prev: Prev, hint: Hint) -> AppendResult {
    AppendResult::Refused {
        probe: prev.0,
        hint: hint.0,
    }
}

/// One message of every kind, as sent in `term`. The indexes, rounds and request IDs are arbitrary.
pub fn every_body(term: u64) -> Vec<Body> {
    let lane = first_session(term);
    let bodies = vec![
        pre_vote(Term(term + 1), LogId::new(term, 9)),
        pre_vote_reply(Term(term + 1), GRANTED),
        vote(LogId::new(term, 9)),
        vote_reply(GRANTED),
        append(
            Term(term),
            Round(9),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(term, 2)],
            LeaderCommit(1),
        ),
        append_reply(Term(term), Round(9), accepted(Index(2))),
        Body::ReadIndex { request: 5 },
        Body::ReadIndexReply {
            request: 5,
            index: Some(Index(2)),
        },
        Body::SnapshotOffer {
            lane,
            round: Round(9),
            meta: Box::default(),
        },
        Body::SnapshotReply {
            lane,
            round: Round(9),
            matched: Index(2),
        },
        Body::TimeoutNow {
            last: LogId::new(term, 2),
            lane,
        },
        // A quorum read asks each voter for its last log index (its mark).
        Body::ReadMark { request: 5 },
        Body::ReadMarkReply {
            request: 5,
            last: Index(2),
            membership: BOOTSTRAP_ENTRY,
        },
    ];
    // A new kind of message breaks this match, as a reminder to add it to the list above.
    let number = |body: &Body| match body {
        Body::PreVote { .. } => 0,
        Body::PreVoteReply { .. } => 1,
        Body::Vote { .. } => 2,
        Body::VoteReply { .. } => 3,
        Body::Append { .. } => 4,
        Body::AppendReply { .. } => 5,
        Body::ReadIndex { .. } => 6,
        Body::ReadIndexReply { .. } => 7,
        Body::SnapshotOffer { .. } => 8,
        Body::SnapshotReply { .. } => 9,
        Body::TimeoutNow { .. } => 10,
        Body::ReadMark { .. } => 11,
        Body::ReadMarkReply { .. } => 12,
    };
    let numbers: Vec<usize> = bodies.iter().map(number).collect();
    assert_eq!(numbers, (0..=12).collect::<Vec<_>>(), "every kind once");
    bodies
}
