//! Terms, votes and leaders that the paper does not allow (5.1, 5.2, 5.4.1; thesis 9.6).

use super::*;

/// Walks S1 through an election, and tries invalid events at each stage. Returns the rules that
/// were tested.
pub fn elections() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::new();
    // Before any campaign. Each call takes a node, its term, an event and the rule that it breaks.
    trace.assert_rejects(S1, Term(1), timed_out(), "currentTerm only increases");
    trace.assert_rejects(
        S1,
        Term(2),
        started_election(INITIAL_ENTRY),
        "currentTerm only increases",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        started_election(log_id(Term(0), Index(2))),
        "a campaign advertises the candidate's last log entry",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        saw_higher_term(Role::Follower, S1, Term(0), Term(1)),
        "a node sends only terms that it has reached",
    );
    // S1 runs a pre-vote, which it has not won yet.
    let last = INITIAL_ENTRY;
    let proposed = Term(2);
    trace.assert_rejects(
        S1,
        Term(0),
        Kind::StartedPreVote { proposed, last },
        "a pre-vote proposes the next term",
    );
    let proposed = Term(1);
    trace.accept(S1, Term(0), Kind::StartedPreVote { proposed, last });
    let after = |reason| started_election_for(reason, last);
    trace.assert_rejects(
        S1,
        Term(1),
        after(ElectionReason::PreVoteWon),
        "a campaign after a pre-vote needs a majority of pre-votes",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        after(ElectionReason::TimeoutNow),
        "a node campaigns immediately only after a TimeoutNow for the same log",
    );
    // S1 is a candidate in term 1, but its own vote is not on disk yet.
    trace.accept(S1, Term(1), started_election(last));
    let assert_s1_rejects =
        |kind, rule: &str, trace: &mut TraceBuilder| trace.assert_rejects(S1, Term(1), kind, rule);
    assert_s1_rejects(
        counted_vote(S1, VotesSoFar(1)),
        "a counted vote was granted, and was on disk before it was sent",
        &mut trace,
    );
    assert_s1_rejects(
        became_leader(&[S1, S2]),
        "a leader was a candidate whose own vote is on disk",
        &mut trace,
    );
    // S2 is still in term 0, so it cannot vote in term 1. `granted_vote` takes the candidate, the
    // election's term, the candidate's last entry and the voter's last entry.
    trace.assert_rejects(
        S2,
        Term(1),
        granted_vote(S1, Term(1), last, last),
        "currentTerm only increases",
    );
    // S2 has moved to term 1, but S1 has not sent RequestVote yet.
    trace.accept(
        S2,
        Term(1),
        saw_higher_term(Role::Follower, S1, Term(0), Term(1)),
    );
    trace.assert_rejects(
        S2,
        Term(1),
        granted_vote(S1, Term(1), last, last),
        "a vote responds to a request from that candidate with that log",
    );
    // A candidate holds back RequestVote until its own vote is on disk. S1 now releases it.
    trace.accept(S1, Term(1), released(Held::OwnVote));
    // S2 must not grant the vote for another term, or after a wrong log comparison.
    trace.assert_rejects(
        S2,
        Term(1),
        granted_vote(S1, Term(2), last, last),
        "a vote is for the voter's current term",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        // The voter claims an entry that it does not have.
        granted_vote(S1, Term(1), last, log_id(Term(0), Index(2))),
        "a vote compares the voter's real last log entry",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        // The candidate's log is empty, and so is behind the voter's.
        granted_vote(S1, Term(1), log_id(Term(0), Index(0)), last),
        "a vote goes only to a candidate whose log is at least as up-",
    );
    // S2 has granted its vote, but not sent it yet.
    trace.accept(S2, Term(1), granted_vote(S1, Term(1), last, last));
    assert_s1_rejects(
        counted_vote(S2, VotesSoFar(1)),
        "a counted vote was granted, and was on disk before it was sent",
        &mut trace,
    );
    let sent_vote_to = |to: u64| released(Held::Vote(NodeId(to)));
    trace.assert_rejects(
        S2,
        Term(1),
        sent_vote_to(S3),
        "a vote that is held for the disk or sent equals votedFor",
    );
    // S2's vote is on disk and sent, so it must survive a crash.
    trace.accept(S2, Term(1), sent_vote_to(S1));
    trace.assert_rejects(
        S2,
        Term(1),
        booted(Term(1), None, last),
        "term and vote survive a crash once another node relies on them",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        booted(Term(1), Some(S1), log_id(Term(0), Index(0))),
        "the log reported as durable",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        counted_vote(S1, VotesSoFar(1)),
        "only a candidate counts votes, and only a pre-candidate counts pre-votes",
    );
    // S1 has counted only its own vote. It must not miscount the next one, or win with one vote.
    trace.accept(S1, Term(1), counted_vote(S1, VotesSoFar(1)));
    assert_s1_rejects(
        counted_vote(S2, VotesSoFar(1)),
        "only voters are counted, each once, and a majority is more than half",
        &mut trace,
    );
    assert_s1_rejects(
        became_leader(&[S1]),
        "a leader has the votes of a majority",
        &mut trace,
    );
    // S1 has a majority, and S3 campaigns in the same term.
    trace.accept(S1, Term(1), counted_vote(S2, VotesSoFar(2)));
    trace.accept(S3, Term(1), started_election(last));
    trace.accept(S3, Term(1), released(Held::OwnVote));
    trace.assert_rejects(
        S2,
        Term(1),
        granted_vote(S3, Term(1), last, last),
        "a node votes for at most one candidate in a term",
    );
    let rejects_s3_having_voted_for =
        |node| refused_vote(S3, Term(1), VoteRefusal::VotedFor(NodeId(node)));
    trace.assert_rejects(
        S2,
        Term(1),
        rejects_s3_having_voted_for(S2),
        "a vote is rejected only for a reason that is true",
    );
    trace.accept(S2, Term(1), rejects_s3_having_voted_for(S1));
    let leader = NodeId(1);
    trace.assert_rejects(
        S2,
        Term(1),
        Kind::FoundLeader { leader },
        "a node follows only the leader of its term",
    );
    // S1 is the leader.
    trace.accept(S1, Term(1), became_leader(&[S1, S2]));
    trace.assert_rejects(
        S3,
        Term(1),
        Kind::FoundLeader { leader },
        "a role change starts from the node's current role",
    );
    trace.assert_rejects(S1, Term(1), timed_out(), "a leader does not campaign");
    let was = Role::Leader;
    let reason = FollowerReason::VoteLost;
    assert_s1_rejects(
        Kind::BecameFollower { was, reason },
        "a node becomes a follower only for a valid reason",
        &mut trace,
    );
    trace.tested
}
