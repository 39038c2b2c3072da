//! Membership changes and leadership transfers that the thesis does not allow (3.10, 4).

use super::*;

/// Tries invalid events during a leadership transfer and a membership change. Returns the rules
/// that were tested.
pub fn members_and_transfer() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::with_leader();
    // S1 leads, and no transfer is in progress.
    trace.assert_rejects(
        S2,
        Term(1),
        sent_timeout_now(S3, log_id(Term(1), Index(2))),
        "the target of TimeoutNow has the full log, all of which is committed",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        transfer_started(S3),
        "only a leader changes the membership or transfers leadership",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        transfer_started(S1),
        "leadership transfers to one voter at a time",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        sent_timeout_now(S2, log_id(Term(1), Index(2))),
        "leadership transfers to one voter at a time",
    );
    // S1 transfers leadership to S2.
    trace.accept(S1, Term(1), transfer_started(S2));
    trace.assert_rejects(
        S1,
        Term(1),
        appended_command(log_id(Term(1), Index(3))),
        "a leader accepts no commands during a leadership transfer",
    );
    trace.accept(S1, Term(1), sent_timeout_now(S2, log_id(Term(1), Index(2))));
    // Start over, and let S1 append a membership entry.
    let mut trace = TraceBuilder {
        tested: trace.tested,
        ..TraceBuilder::with_leader()
    };
    let id = log_id(Term(1), Index(3));
    trace.accept(S1, Term(1), appended_membership(id, Step::Direct));
    trace.assert_rejects(
        S1,
        Term(1),
        membership_activated(id, voters(&[4, 5])),
        "majorities before and after a change",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        membership_activated(log_id(Term(1), Index(4)), voters(&[1, 2])),
        "the newest membership in the log",
    );
    // The entry removes S3, and is not committed yet.
    trace.accept(S1, Term(1), membership_activated(id, voters(&[1, 2])));
    trace.assert_rejects(
        S1,
        Term(1),
        appended_membership(log_id(Term(1), Index(4)), Step::Direct),
        "a membership change starts only after the previous one and",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        Kind::MembershipCommitted { id },
        "a membership is committed with its entry",
    );
    // S3 accepts the entry and learns that its removal is committed, but campaigns anyway.
    trace.accept(
        S3,
        Term(1),
        saw_higher_term(Role::Follower, S1, Term(0), Term(1)),
    );
    trace.accept(
        S3,
        Term(1),
        accepted_append(S1, INITIAL_ENTRY, Index(3), NewEntries(2)),
    );
    trace.accept(S1, Term(1), persisted(Index(3)));
    trace.accept(
        S2,
        Term(1),
        accepted_append(S1, log_id(Term(1), Index(2)), Index(3), NewEntries(1)),
    );
    trace.accept(S2, Term(1), persisted(Index(3)));
    trace.accept(S1, Term(1), matched(S2, Index(3)));
    trace.accept(
        S1,
        Term(1),
        committed_by_quorum(Index(2), Index(3), &[(S1, 3), (S2, 3)]),
    );
    trace.accept(S1, Term(1), Kind::MembershipCommitted { id });
    trace.accept(S3, Term(1), committed_by_leader(Index(0), Index(3), S1));
    trace.assert_rejects(
        S3,
        Term(2),
        started_election(log_id(Term(1), Index(3))),
        "only a voter campaigns",
    );
    // S1 removes itself. From then on, S2 may report lost entries without any corruption.
    let lacks_entries = Kind::PeerSuspect {
        peer: NodeId(S2),
        promised: Index(3),
    };
    let restart_rule = "a leader restarts replication only with";
    trace.assert_rejects(S1, Term(1), lacks_entries.clone(), restart_rule);
    let id = log_id(Term(1), Index(4));
    trace.accept(S1, Term(1), appended_membership(id, Step::Direct));
    trace.accept(S1, Term(1), membership_activated(id, voters(&[2])));
    trace.accept(S1, Term(1), lacks_entries);
    trace.tested
}
