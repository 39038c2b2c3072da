//! Invalid snapshot, corruption recovery and quiet period traces (paper 7; thesis 6.4.1).

use super::*;

/// S1 takes a snapshot and sends it to S3. Returns the rules that were tested.
pub fn snapshots() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::with_leader();
    let taken = |last| Kind::SnapshotTaken { last, bytes: 1 };
    trace.assert_rejects(
        S1,
        Term(1),
        taken(log_id(Term(1), Index(2))),
        "a snapshot covers only applied entries",
    );
    trace.accept(S1, Term(1), applying(Index(1), Index(2)));
    trace.accept(S1, Term(1), taken(log_id(Term(1), Index(2))));
    let sent = |last| Kind::SnapshotSent {
        peer: NodeId(3),
        last,
        first: Index(3),
    };
    trace.assert_rejects(
        S1,
        Term(1),
        sent(INITIAL_ENTRY),
        "only a leader sends a snapshot, and only one that it has",
    );
    trace.accept(S1, Term(1), sent(log_id(Term(1), Index(2))));
    // S3 has only the initial entry, so it needs the snapshot.
    trace.accept(
        S3,
        Term(1),
        saw_higher_term(Role::Follower, S1, Term(0), Term(1)),
    );
    let ignored = |last, reason| Kind::SnapshotIgnored { last, why: reason };
    let in_log = ignored(log_id(Term(1), Index(2)), SnapshotUseless::InLog);
    trace.assert_rejects(
        S3,
        Term(1),
        in_log,
        "a snapshot is ignored only if the node already has its content",
    );
    trace.assert_rejects(
        S3,
        Term(1),
        installing_snapshot(log_id(Term(1), Index(3)), INITIAL_ENTRY),
        "a received snapshot covers only committed entries",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        installing_snapshot(log_id(Term(1), Index(2)), log_id(Term(1), Index(2))),
        "a snapshot replaces only a log that ends before it or conflicts with it",
    );
    // S3 replaces its log, but the snapshot is not on disk yet.
    trace.accept(
        S3,
        Term(1),
        installing_snapshot(log_id(Term(1), Index(2)), INITIAL_ENTRY),
    );
    let installed = Kind::SnapshotInstalled {
        last: log_id(Term(1), Index(2)),
    };
    trace.assert_rejects(
        S3,
        Term(1),
        installed.clone(),
        "the state machine loads a snapshot only after it has",
    );
    trace.accept(S3, Term(1), persisted(Index(2)));
    trace.accept(S3, Term(1), installed);
    // S1 restarts. It must start with its snapshot, or with nothing committed.
    trace.accept(
        S1,
        Term(1),
        booted(Term(1), Some(S1), log_id(Term(1), Index(2))),
    );
    trace.assert_rejects(
        S1,
        Term(1),
        applying(Index(2), Index(2)),
        "a node starts with commitIndex at 0, or at the end of its snapshot",
    );
    trace.tested
}

/// S2 loses the no-op entry, which is committed because it is on the disks of S1 and S2.
pub fn corruption() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::with_leader();
    // A node with a corrupt log is suspect: it may have acknowledged entries `from..=to` and lost
    // them. It is trusted again once it has them back.
    let suspicion = |to: u64| Suspicion {
        from: Index(2),
        to: Some(Index(to)),
        since: Term(1),
    };
    let found_corruption_up_to = |to| Kind::FoundRot {
        suspicion: suspicion(to),
        alone: false,
    };
    // The leader learns that a peer's log was corrupt, and restarts replication with it.
    let peer_suspect = |peer| Kind::PeerSuspect {
        peer: NodeId(peer),
        promised: Index(2),
    };
    // S9 has never started, so it has no disk.
    trace.assert_rejects(
        S9,
        Term(1),
        found_corruption_up_to(2),
        "corruption is detected at startup, by a node that has a disk",
    );
    // S2 finds entry 2 corrupt, and restarts with only the initial entry.
    trace.accept(S2, Term(1), found_corruption_up_to(2));
    trace.accept(S2, Term(1), booted(Term(1), Some(S1), INITIAL_ENTRY));
    trace.assert_rejects(
        S1,
        Term(1),
        peer_suspect(S3),
        "a leader restarts replication only with a peer whose log was corrupt",
    );
    trace.accept(S1, Term(1), peer_suspect(S2));
    // S2 claims that it has recovered, with the log on its disk ending at index `durable`.
    let trusted = |reason, durable| Kind::Trusted { reason, durable };
    // S2 claims that its disk again holds everything up to index `to`, and ends there.
    let repaired_up_to = |to| trusted(TrustReason::Covered { to }, to);
    let trust_rule = "a suspect node is trusted once its disk matches a leader's";
    // S2 is not trusted again until the lost entry is back on its disk.
    trace.assert_rejects(S2, Term(1), repaired_up_to(Index(1)), trust_rule);
    trace.accept(
        S2,
        Term(1),
        accepted_append(S1, INITIAL_ENTRY, Index(2), NewEntries(1)),
    );
    trace.assert_rejects(S2, Term(1), repaired_up_to(Index(2)), trust_rule);
    trace.accept(S2, Term(1), persisted(Index(2)));
    // S2 has entry 2 on disk again. It claims to have recovered because that entry is from a term after
    // the corruption. But the corruption was found in term 1, not 0, and the entry is from term 1 too.
    trace.assert_rejects(
        S2,
        Term(1),
        trusted(TrustReason::NewerTerm { since: Term(0) }, Index(2)),
        trust_rule,
    );
    trace.assert_rejects(
        S2,
        Term(1),
        trusted(TrustReason::NewerTerm { since: Term(1) }, Index(2)),
        trust_rule,
    );
    // S2 may campaign only after it has reported the true reason: it has regained the lost entry.
    let abstain_rule = "a node that lost part of its log";
    trace.assert_rejects(
        S2,
        Term(2),
        started_election(log_id(Term(1), Index(2))),
        abstain_rule,
    );
    trace.accept(S2, Term(1), repaired_up_to(Index(2)));
    trace.accept(S2, Term(2), started_election(log_id(Term(1), Index(2))));
    trace.tested
}

/// Leases are enabled. So for 100 microseconds after a start, a vote or contact with a leader (the
/// quiet period), a node must not campaign or vote for another candidate.
pub fn quiet_period() -> BTreeSet<&'static str> {
    let quiet_rule = "for an election timeout after leader contact";
    let last = INITIAL_ENTRY;
    let proposed = Term(1);
    let machine = Machine::new(&voters(&[1, 2, 3])).with_quiet_period(Some(Span(100)));
    let mut trace = TraceBuilder::of(machine);
    let pre_vote = |proposed| Kind::StartedPreVote { proposed, last };
    // The nodes have just started, so they are in their quiet period.
    trace.now = Time(50);
    trace.assert_rejects(S1, Term(0), pre_vote(proposed), quiet_rule);
    trace.assert_rejects(S1, Term(1), started_election(last), quiet_rule);
    // A vote rejection that reports `left` microseconds of quiet period. At time 50, at least 50
    // and at most 100 remain.
    let reject_as_quiet = |left: u64| {
        let reason = Silence::Started;
        let left = Span(left);
        refused_vote(S3, Term(1), VoteRefusal::Silent { why: reason, left })
    };
    let duration_rule = "a quiet period follows a promise, and lasts at most an election timeout";
    for left in [0, 49, 101] {
        trace.assert_rejects(S2, Term(0), reject_as_quiet(left), duration_rule);
    }
    trace.accept(S2, Term(0), reject_as_quiet(50));
    // The quiet period is over, so S2 can no longer cite it, and S1 may campaign.
    trace.now = Time(100);
    trace.assert_rejects(S2, Term(0), reject_as_quiet(0), duration_rule);
    trace.campaign_and_win_vote(S1, Term(1), S2, last, last);
    // S2's vote for S1 has started a new quiet period. S3 has not voted, and campaigns up to term 2.
    trace.now = Time(150);
    trace.accept(S3, Term(1), started_election(last));
    trace.accept(S3, Term(2), started_election(last));
    trace.accept(S3, Term(2), released(Held::OwnVote));
    // S2 may repeat its vote, which makes it quiet until time 250. It must not campaign or vote
    // for S3 before then.
    trace.accept(S2, Term(1), granted_vote(S1, Term(1), last, last));
    trace.assert_rejects(S2, Term(1), pre_vote(Term(2)), quiet_rule);
    trace.accept(
        S2,
        Term(2),
        saw_higher_term(Role::Follower, S3, Term(1), Term(2)),
    );
    trace.assert_rejects(
        S2,
        Term(2),
        granted_vote(S3, Term(2), last, last),
        quiet_rule,
    );
    // Once S2's quiet period is over, the same vote is allowed.
    trace.now = Time(250);
    trace.accept(S2, Term(2), granted_vote(S3, Term(2), last, last));
    // Start over with a new cluster, in which S1 becomes the leader.
    let mut trace = TraceBuilder {
        tested: trace.tested,
        ..TraceBuilder::of(Machine::new(&voters(&[1, 2, 3])).with_quiet_period(Some(Span(100))))
    };
    trace.now = Time(100);
    trace.campaign_and_win_vote(S1, Term(1), S2, last, last);
    trace.accept(S1, Term(1), became_leader(&[S1, S2]));
    trace.accept(
        S1,
        Term(1),
        Kind::AppendedNoop {
            id: log_id(Term(1), Index(2)),
        },
    );
    trace.accept(S1, Term(1), persisted(Index(2)));
    // Both followers hear from the leader, so they must not campaign before time 280.
    trace.now = Time(180);
    trace.accept(
        S2,
        Term(1),
        accepted_append(S1, last, Index(2), NewEntries(1)),
    );
    trace.accept(S2, Term(1), persisted(Index(2)));
    trace.accept(
        S3,
        Term(1),
        saw_higher_term(Role::Follower, S1, Term(0), Term(1)),
    );
    let leader = NodeId(1);
    trace.accept(S3, Term(1), Kind::FoundLeader { leader });
    trace.now = Time(250);
    trace.assert_rejects(
        S2,
        Term(2),
        started_election(log_id(Term(1), Index(2))),
        quiet_rule,
    );
    trace.assert_rejects(S3, Term(1), pre_vote(Term(2)), quiet_rule);
    trace.accept(S1, Term(1), matched(S2, Index(2)));
    trace.accept(
        S1,
        Term(1),
        committed_by_quorum(Index(0), Index(2), &[(S1, 2), (S2, 2), (S3, 0)]),
    );
    // A leadership transfer is the exception: S2 may campaign at once, and S3 may vote for it.
    trace.accept(S1, Term(1), transfer_started(S2));
    trace.accept(S1, Term(1), sent_timeout_now(S2, log_id(Term(1), Index(2))));
    trace.accept(
        S2,
        Term(2),
        started_election_for(ElectionReason::TimeoutNow, log_id(Term(1), Index(2))),
    );
    trace.accept(S2, Term(2), released(Held::OwnVote));
    trace.accept(
        S3,
        Term(2),
        saw_higher_term(Role::Follower, S2, Term(1), Term(2)),
    );
    trace.accept(
        S3,
        Term(2),
        granted_vote(S2, Term(2), log_id(Term(1), Index(2)), last),
    );
    trace.tested
}
