//! Replication, commitment and persistence (paper 5.3, 5.4.2, 5.5 and 8; thesis 3.8 and 10.2.1).

use super::with_logs;
use crate::kit::*;
use raftwerk_core::trace::{Kind, Role, VoteRefusal};
use raftwerk_core::*;

/// A write commits on two of three nodes, and the third catches up later (paper 5.3).
#[test]
fn p5_3_write_commits_on_a_majority() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "x=1").expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        cluster.node(S1).completed,
        [(Ticket(1), Outcome::Committed(LogId::new(1, 3)))]
    );
    assert_eq!(cluster.applied_commands(S1), ["x=1"]);
    assert!(cluster.applied_commands(S3).is_empty());
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(120));
    assert_eq!(
        (cluster.applied_commands(S2), cluster.applied_commands(S3)),
        (vec!["x=1".into()], vec!["x=1".into()])
    );
}

/// The leader repairs each of the six inconsistent follower logs in Figure 7 (paper 5.3). Each
/// number is an entry's term.
#[test]
fn p5_3_figure_7_all_logs_converge() {
    let leader: &[u64] = &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    let followers: [&[u64]; 6] = [
        &[1, 1, 1, 4, 4, 5, 5, 6, 6],
        &[1, 1, 1, 4],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
        &[1, 1, 1, 4, 4, 4, 4],
        &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
    ];
    let mut logs = vec![leader];
    logs.extend(followers);
    let current_term = 7;
    let mut cluster = with_logs(&logs, current_term);
    cluster.elect(S1);
    // Each log ends up as the bootstrap entry (term 0), the leader's entries and its no-op (term
    // 8).
    let mut expected_terms = vec![0];
    expected_terms.extend(leader);
    expected_terms.push(8);
    cluster.run_for(Span::millis(200));
    for id in 1..=7 {
        assert_eq!(cluster.log_terms(id), expected_terms, "S{id}");
    }

    // S4 (a longer log of the same term) and S5 (last term 7) had rejected S1's vote request.
    let behind = |reason: &VoteRefusal| matches!(reason, VoteRefusal::LogBehind { .. });
    let rejected_vote = |id: u64| {
        cluster.has_event(id, |kind| {
            let Kind::RefusedVote { reason, .. } = kind else {
                return false;
            };
            behind(reason)
        })
    };
    let refusers: Vec<u64> = (2..=7).filter(|id| rejected_vote(*id)).collect();
    assert_eq!(refusers, [S4, S5]);
}

/// After a rejection, the leader skips a whole conflicting term instead of one entry (paper 5.3).
#[test]
fn p5_3_backtracking_takes_one_probe_per_term() {
    let mut leader = vec![1; 3];
    leader.extend([4; 40]);
    let mut follower = vec![1; 3];
    follower.extend([2; 20]);
    follower.extend([3; 20]);
    let current_term = 4;
    let mut cluster = with_logs(&[&leader, &leader, &follower], current_term);
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    assert_eq!(cluster.log_terms(S3), cluster.log_terms(S1));
    let probes = cluster
        .node(S1)
        .events
        .iter()
        .filter(|event| matches!(event.kind, Kind::Backtracked { .. }));
    assert!(
        probes.count() <= 3,
        "at most one probe for each of the follower's three terms"
    );
}

/// An entry from an earlier term is not committed by counting replicas, as in Figure 8 (paper
/// 5.4.2).
#[test]
fn p5_4_2_figure_8_an_old_entry_on_a_majority_is_not_committed() {
    // S1 led term 2 and reached S2; S5 led term 3 alone. S1 leads term 4 and copies the old
    // entry to S3: three of five have it, and still it is not committed.
    // Each list holds the terms of one node's entries from index 2 on, after the bootstrap entry.
    let logs: [&[u64]; 5] = [&[1, 2], &[1, 2], &[1], &[1], &[1, 3]];
    let current_term = 3;
    let mut cluster = with_logs(&logs, current_term);
    cluster.partition(&[S5], &[S1, S2, S3, S4]);
    cluster.elect_without_replicating(S1);
    assert_eq!(cluster.view(S1).term(), Term(4));
    // S2 and S3 acknowledge the entry of term 2 at index 3, but not the no-op of term 4.
    for from in [S2, S3] {
        cluster.inject(
            from,
            S1,
            Term(4),
            append_reply(Term(4), Round(1), accepted(Index(3))),
        );
    }
    assert_eq!(cluster.view(S1).commit(), Index(0));
    assert!(cluster.has_event(S1, |kind| matches!(kind, Kind::CommitWithheld { .. })));
    // As soon as the entry of term 4 is on a majority, all before it are committed too.
    for from in [S2, S3] {
        cluster.inject(
            from,
            S1,
            Term(4),
            append_reply(Term(4), Round(1), accepted(Index(4))),
        );
    }
    assert_eq!(cluster.view(S1).commit(), Index(4));
}

/// A duplicate AppendEntries changes neither the log nor the commit index (paper 5.5).
#[test]
fn p5_5_a_repeated_append_changes_nothing() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    let copies: Vec<Message> = cluster.messages.clone();
    cluster.propose(S1, Ticket(2), "b").expect("accepted");
    cluster.deliver_all();
    let before = (cluster.log_terms(S2), cluster.view(S2).commit());
    cluster.messages = copies;
    cluster.deliver_all();
    assert_eq!((cluster.log_terms(S2), cluster.view(S2).commit()), before);
}

/// A new leader appends and commits a no-op entry (paper 8).
#[test]
fn p8_leader_starts_its_term_with_a_noop() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S2);
    let last = cluster.view(S2).tail(1)[0].clone();
    assert_eq!(
        last,
        Entry {
            id: LogId::new(1, 2),
            body: EntryBody::Noop
        }
    );
    assert_eq!(cluster.view(S2).commit(), Index(2));
}

/// A restart keeps the term, vote and log, and resets the role and commit index (thesis 3.8).
#[test]
fn t3_8_only_term_vote_and_log_survive_a_restart() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    let term = cluster.view(S1).term();
    let vote = cluster.view(S1).vote();
    let last = cluster.view(S1).last();
    cluster.restart(S1);
    let view = cluster.view(S1);
    assert_eq!((view.term(), view.vote(), view.last()), (term, vote, last));
    assert_eq!(
        (view.role(), view.leader(), view.commit()),
        (Role::Follower, None, Index(0))
    );
}

/// The leader writes in parallel with its followers, and its own copy counts only once it is
/// durable (thesis 10.2.1).
#[test]
fn t10_2_1_leader_counts_only_its_durable_entries() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_if(|_| true);
    assert_eq!(cluster.view(S1).durable(), Index(2));
    cluster.complete_write(S2);
    cluster.deliver_all();
    assert_eq!(
        cluster.view(S1).commit(),
        Index(2),
        "one follower and no own copy: two are needed"
    );
    cluster.complete_write(S3);
    cluster.deliver_all();
    assert_eq!(
        cluster.view(S1).commit(),
        Index(3),
        "two followers commit before the leader's own disk"
    );
    assert!(
        cluster.applied_commands(S1).is_empty(),
        "but it applies only what it has itself"
    );
    cluster.complete_write(S1);
    assert_eq!(cluster.applied_commands(S1), ["x"]);
}
