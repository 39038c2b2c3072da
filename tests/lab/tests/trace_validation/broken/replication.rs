//! Logs, disks and commit indexes that the paper does not allow (5.3, 5.4.2; thesis 10.2.1).

use super::*;

/// Follows S1's no-op entry from append to commit and read, and tries invalid events at each stage.
/// Returns the rules that were tested.
pub fn replication() -> BTreeSet<&'static str> {
    let mut trace = TraceBuilder::new();
    trace.campaign_and_win_vote(S1, Term(1), S2, INITIAL_ENTRY, INITIAL_ENTRY);
    trace.accept(S1, Term(1), became_leader(&[S1, S2]));
    // S1 leads term 1, and has not appended its no-op entry yet.
    trace.assert_rejects(
        S2,
        Term(1),
        Kind::AppendedNoop {
            id: log_id(Term(1), Index(2)),
        },
        "the first entry of a term is a no-op",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        appended_command(log_id(Term(1), Index(2))),
        "only the leader of the term creates entries",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        appended_command(log_id(Term(1), Index(2))),
        "the first entry of a term is a no-op",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        Kind::AppendedNoop {
            id: log_id(Term(1), Index(3)),
        },
        "a leader appends entries of its current term at the end of its log",
    );
    trace.accept(
        S1,
        Term(1),
        Kind::AppendedNoop {
            id: log_id(Term(1), Index(2)),
        },
    );
    trace.assert_rejects(
        S1,
        Term(1),
        persisted(Index(3)),
        "the durable index stays within the log, and decreases only by truncation",
    );
    trace.accept(S1, Term(1), persisted(Index(2)));
    // The no-op entry is on S1's disk, and S2 has not received it yet.
    trace.assert_rejects(
        S2,
        Term(1),
        accepted_append(S3, INITIAL_ENTRY, Index(2), NewEntries(1)),
        "only a follower accepts entries, and only from the leader of its term",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        accepted_append(S1, log_id(Term(1), Index(2)), Index(2), NewEntries(0)),
        "entries are accepted only if prevLogIndex and prevLogTerm match",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        accepted_append(S1, INITIAL_ENTRY, Index(3), NewEntries(2)),
        "after accepting entries, the log matches the leader's up to",
    );
    // S2 tells S1 that it has received index 2, and that its disk holds the log up to `durable`.
    let ack_durable_up_to = |durable| {
        let to = NodeId(1);
        let received = Index(2);
        let durable = Index(durable);
        released(Held::Acknowledgement {
            to,
            received,
            durable,
        })
    };
    let rejected_append_after = |prev| Kind::RefusedAppend {
        leader: NodeId(1),
        prev,
        mine: None,
        hint: INITIAL_ENTRY,
    };
    trace.assert_rejects(
        S2,
        Term(1),
        rejected_append_after(INITIAL_ENTRY),
        "entries are rejected only if",
    );
    trace.accept(
        S2,
        Term(1),
        rejected_append_after(log_id(Term(1), Index(2))),
    );
    // S2 has the entry in memory, but not on disk.
    trace.accept(
        S2,
        Term(1),
        accepted_append(S1, INITIAL_ENTRY, Index(2), NewEntries(1)),
    );
    trace.assert_rejects(
        S2,
        Term(1),
        ack_durable_up_to(2),
        "an acknowledgment covers only durable entries",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        matched(S2, Index(2)),
        "a peer's disk matches the leader's log up to its matchIndex",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        Kind::CutLog {
            at: Index(2),
            mine: Term(1),
            theirs: Term(1),
            removed: 1,
        },
        "a log is truncated only from an entry that conflicts with the leader's",
    );
    // S2 has the entry on disk and acknowledges it.
    trace.accept(S2, Term(1), persisted(Index(2)));
    trace.accept(S2, Term(1), ack_durable_up_to(2));
    // S1 commits up to index 2, and reports each voter as a pair of node ID and matchIndex.
    let commit_with_s3_at =
        |s3_match| committed_by_quorum(Index(0), Index(2), &[(S1, 2), (S2, 2), (S3, s3_match)]);
    // S1 has not received S2's acknowledgment yet, so it must not count S2.
    trace.assert_rejects(
        S1,
        Term(1),
        commit_with_s3_at(0),
        "the replicas that are counted are the voters, each up to its matchIndex",
    );
    // S1 now knows that S2 has index 2. S3 has acknowledged nothing, so it still must not be counted.
    trace.accept(S1, Term(1), matched(S2, Index(2)));
    trace.assert_rejects(
        S1,
        Term(1),
        backtracked(S2, Index(2)),
        "a peer's nextIndex is above its matchIndex",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        commit_with_s3_at(2),
        "the replicas that are counted are the voters, each up to its matchIndex",
    );
    let too_few = committed_by_quorum(Index(0), Index(2), &[(S1, 2), (S2, 1), (S3, 0)]);
    trace.assert_rejects(
        S1,
        Term(1),
        too_few,
        "an entry is committed only when it is on the disks of a majority",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        commit_with_s3_at(0),
        "only a leader commits by counting replicas",
    );
    // Entry 1 is from term 0, so S1 cannot commit it by counting replicas.
    let older = committed_by_quorum(Index(0), Index(1), &[(S1, 2), (S2, 2), (S3, 0)]);
    trace.assert_rejects(
        S1,
        Term(1),
        older,
        "only entries of the leader's current term are committed by",
    );
    trace.assert_rejects(
        S2,
        Term(1),
        committed_by_leader(Index(0), Index(2), S1),
        "a follower commits only what a leader has committed",
    );
    trace.assert_rejects(
        S1,
        Term(1),
        applying(Index(1), Index(2)),
        "committed entries are applied in order",
    );
    // S1 commits the entry.
    trace.accept(S1, Term(1), commit_with_s3_at(0));
    trace.assert_rejects(
        S1,
        Term(1),
        committed_by_quorum(Index(0), Index(2), &[]),
        "commitIndex advances from its previous value, and stays within the log",
    );
    trace.accept(S2, Term(1), committed_by_leader(Index(0), Index(2), S1));
    trace.assert_rejects(
        S2,
        Term(1),
        Kind::CutLog {
            at: Index(2),
            mine: Term(1),
            theirs: Term(1),
            removed: 1,
        },
        "a committed entry is never truncated",
    );
    // Reads. The no-op entry is at index 2, so a read index of 1 is too low.
    let proof = ReadProof::Round(Round(1));
    let reads = 1;
    let read_confirmed_at = |index| Kind::ReadConfirmed {
        proof: proof.clone(),
        index: Index(index),
        reads,
    };
    trace.assert_rejects(
        S1,
        Term(1),
        read_confirmed_at(1),
        "a read index covers the term's no-op entry",
    );
    // A quorum read bypasses the leader. Each of its `marks` is a voter and that voter's last log index.
    let quorum_read = |marks: &[(u64, u64)], index| Kind::ReadConfirmed {
        proof: ReadProof::Marks {
            membership: INITIAL_ENTRY,
            marks: marks
                .iter()
                .map(|(node, last)| (NodeId(*node), Index(*last)))
                .collect(),
        },
        index,
        reads,
    };
    let quorum_read_rule = "a quorum read uses the highest last index in a majority of a";
    // One response is not a majority, and the read must use the highest reported last index.
    trace.assert_rejects(
        S2,
        Term(1),
        quorum_read(&[(S1, 2)], Index(2)),
        quorum_read_rule,
    );
    trace.assert_rejects(
        S2,
        Term(1),
        quorum_read(&[(S1, 2), (S2, 1)], Index(1)),
        quorum_read_rule,
    );
    // S1 confirms a read at index 2, and may serve it only after applying that far.
    let ticket = Ticket(7);
    let path = ReadPath::Leader;
    trace.accept(S1, Term(1), Kind::ReadQueued { ticket, path });
    trace.accept(S1, Term(1), read_confirmed_at(2));
    let index = Index(2);
    trace.assert_rejects(
        S1,
        Term(1),
        Kind::ReadServed { ticket, index },
        "a read is served only after its read index is applied",
    );
    trace.accept(S1, Term(1), applying(Index(1), Index(2)));
    trace.accept(S1, Term(1), Kind::ReadServed { ticket, index });
    // S3 accepts unsynced entries in term 1, then claims to restart with them in term 0.
    trace.accept(
        S3,
        Term(1),
        saw_higher_term(Role::Follower, S1, Term(0), Term(1)),
    );
    trace.accept(
        S3,
        Term(1),
        accepted_append(S1, INITIAL_ENTRY, Index(2), NewEntries(1)),
    );
    trace.assert_rejects(
        S3,
        Term(0),
        booted(Term(0), None, log_id(Term(1), Index(2))),
        "no entry has a term above currentTerm",
    );
    trace.tested
}
