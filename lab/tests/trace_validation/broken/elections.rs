//! Terms, votes and leaders that the paper does not allow (5.1, 5.2, 5.4.1; thesis 9.6).

use super::*;

pub fn elections() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::new();
    trace.broken(1, 1, timed_out(), "a term changes only upwards");
    trace.broken(1, 2, started(at(0, 1)), "a term changes only upwards");
    trace.broken(1, 1, started(at(0, 2)), "a campaign names the end of");
    trace.broken(
        2,
        1,
        higher(Role::Follower, 1, 0, 1),
        "a node sends only terms",
    );
    let (last, proposed) = (at(0, 1), Term(2));
    trace.broken(
        1,
        0,
        Kind::StartedPreVote { proposed, last },
        "a pre-vote asks about the next",
    );
    let proposed = Term(1);
    trace.accept(1, 0, Kind::StartedPreVote { proposed, last });
    let after = |reason| started_for(reason, last);
    trace.broken(
        1,
        1,
        after(ElectionReason::PreVoteWon),
        "a campaign after a pre-vote needs",
    );
    trace.broken(
        1,
        1,
        after(ElectionReason::TimeoutNow),
        "a node campaigns at once only",
    );
    trace.accept(1, 1, started(last));
    let first = |kind, rule: &str, trace: &mut TraceBuilder| trace.broken(1, 1, kind, rule);
    first(counted(1, 1), "a vote that counts was given", &mut trace);
    first(
        leads(&[1, 2]),
        "a leader is a candidate whose own vote is on disk",
        &mut trace,
    );
    trace.broken(
        2,
        1,
        granted(1, 1, last, last),
        "a term changes only upwards",
    );
    trace.accept(2, 1, higher(Role::Follower, 1, 0, 1));
    trace.broken(
        2,
        1,
        granted(1, 1, last, last),
        "a vote responds to a request",
    );
    trace.accept(1, 1, released(Held::OwnVote));
    trace.broken(
        2,
        1,
        granted(1, 2, last, last),
        "a vote is for the voter's own term",
    );
    trace.broken(
        2,
        1,
        granted(1, 1, last, at(0, 2)),
        "a vote compares the end of",
    );
    trace.broken(
        2,
        1,
        granted(1, 1, at(0, 0), last),
        "a vote goes only to a log",
    );
    trace.accept(2, 1, granted(1, 1, last, last));
    first(counted(2, 1), "a vote that counts was given", &mut trace);
    let vote = |to: u64| released(Held::Vote(NodeId(to)));
    trace.broken(2, 1, vote(3), "a vote that waits for the disk");
    trace.accept(2, 1, vote(1));
    trace.broken(2, 1, booted(1, None, last), "term and vote survive a crash");
    trace.broken(
        2,
        1,
        booted(1, Some(1), at(0, 0)),
        "the log reported as durable",
    );
    trace.broken(2, 1, counted(1, 1), "only a node that asks for votes");
    trace.accept(1, 1, counted(1, 1));
    first(counted(2, 1), "votes are those of voters", &mut trace);
    first(
        leads(&[1]),
        "a leader has the votes of a majority",
        &mut trace,
    );
    trace.accept(1, 1, counted(2, 2));
    trace.accept(3, 1, started(last));
    trace.accept(3, 1, released(Held::OwnVote));
    trace.broken(
        2,
        1,
        granted(3, 1, last, last),
        "a node votes for at most one",
    );
    let voted = |node| refused_vote(3, 1, VoteRefusal::VotedFor(NodeId(node)));
    trace.broken(
        2,
        1,
        voted(2),
        "a vote is rejected for a reason that is true",
    );
    trace.accept(2, 1, voted(1));
    let leader = NodeId(1);
    trace.broken(
        2,
        1,
        Kind::FoundLeader { leader },
        "a node follows only the leader",
    );
    trace.accept(1, 1, leads(&[1, 2]));
    trace.broken(
        3,
        1,
        Kind::FoundLeader { leader },
        "a node leaves the role it has",
    );
    trace.broken(1, 1, timed_out(), "a leader does not campaign");
    let (was, reason) = (Role::Leader, FollowerReason::VoteLost);
    first(
        Kind::BecameFollower { was, reason },
        "a node becomes a follower because",
        &mut trace,
    );
    trace.broken
}
