//! The state after a restart (thesis 3.8, 10.2.1).

use crate::kit::*;
use raftwerk_core::*;
use std::assert_matches;

/// A sole voter commits an entry only once it is durable (pitfall R15).
#[test]
fn r15_sole_voter_commits_only_durable_entries() {
    let mut cluster = Cluster::new(1);
    cluster.elect(S1);
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    assert!(cluster.node(S1).completed.is_empty());
    assert_eq!(cluster.view(S1).commit(), Index(2));
    cluster.complete_write(S1);
    let done = Outcome::Committed(LogId::new(1, 3));
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), done)]);
}

/// An entry never reaches the disk before its term does (pitfall R19). Otherwise a leader of an
/// older term could overwrite it after a crash.
#[test]
fn r19_entry_is_never_durable_before_its_term() {
    let mut cluster = Cluster::new(3);
    cluster.auto_persist = false;
    // S1 is in term 0 when the leader of term 5 sends it an entry. One write must store both.
    cluster.inject(
        S2,
        S1,
        Term(5),
        append(
            Term(5),
            Round(1),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(5, 2)],
            LeaderCommit(0),
        ),
    );
    let write = &cluster.node(S1).writes[0];
    assert_eq!(write.hard_state.map(|state| state.term), Some(Term(5)));
    assert_eq!(write.append.len(), 1);
    // Run three more terms, in which S1 gets vote requests and entries that replace its own. Each
    // step is (sender, term, message). Keep a copy of the disk after each write, as a crash would
    // leave it.
    let mut disks = vec![cluster.node(S1).disk.clone()];
    let steps = [
        (S3, 6, vote(LogId::new(5, 9))),
        (
            S3,
            6,
            append(
                Term(6),
                Round(1),
                Prev(BOOTSTRAP_ENTRY),
                &[LogId::new(6, 2), LogId::new(6, 3)],
                LeaderCommit(0),
            ),
        ),
        (
            S2,
            7,
            append(
                Term(7),
                Round(1),
                Prev(LogId::new(6, 2)),
                &[LogId::new(7, 3)],
                LeaderCommit(0),
            ),
        ),
        (S3, 8, vote(LogId::new(8, 9))),
    ];
    for (from, term, body) in steps {
        cluster.now = cluster.now + Span::millis(1_000);
        cluster.inject(from, S1, Term(term), body);
        // At most two writes are in flight, so complete one to make room for the next.
        if cluster.node(S1).writes.len() == 2 {
            cluster.complete_write(S1);
            disks.push(cluster.node(S1).disk.clone());
        }
    }
    while !cluster.node(S1).writes.is_empty() {
        cluster.complete_write(S1);
        disks.push(cluster.node(S1).disk.clone());
    }
    assert!(disks.len() >= 4, "too few crash points: {}", disks.len());
    for disk in disks {
        let term = disk.hard_state.term;
        let last = disk.entries.last().map(|entry| entry.id.term);
        assert!(last <= Some(term), "{last:?} on disk, term {term}");
        assert!(Raft::boot(config(S1), disk, Time(0)).is_ok());
    }
}

/// Boot fails if the last entry's term is above the stored term (pitfall R19).
#[test]
fn r19_boot_rejects_a_log_newer_than_the_term() {
    let mut disk = Durable::bootstrap(&Members::of_voters([S1, S2, S3].map(NodeId)));
    disk.entries.push(noop(5, 2));
    disk.hard_state.term = Term(4);
    let refused = Raft::boot(config(S1), disk.clone(), Time(0));
    assert_matches!(refused, Err(BootError::Log(_)));
    disk.hard_state.term = Term(5);
    assert!(Raft::boot(config(S1), disk, Time(0)).is_ok());
}

/// The commit index is not persisted (pitfall R23). A restarted follower learns it from the next
/// heartbeat.
#[test]
fn r23_commit_index_is_relearned_after_a_restart() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(100));
    assert_eq!(cluster.applied_commands(S2), ["x"]);
    cluster.restart(S2);
    cluster.run_for(Span::millis(10));
    assert_eq!(
        (
            cluster.view(S2).commit(),
            cluster.applied_commands(S2).len()
        ),
        (Index(0), 0)
    );
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).commit(), Index(3));
    assert_eq!(
        cluster.applied_commands(S2),
        ["x"],
        "applied once since the restart"
    );
}

/// After all nodes restart, the old entries commit together with the new leader's no-op (pitfall
/// R23).
#[test]
fn r23_old_entries_commit_with_the_new_noop() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(100));
    for id in 1..=3 {
        cluster.restart(id);
    }
    cluster.now = cluster.now + Span::millis(300);
    cluster.elect_without_replicating(S2);
    assert_eq!(cluster.view(S2).commit(), Index(0));
    // S1 acknowledges "x" at index 3, but not the new leader's no-op at index 4.
    cluster.inject(
        S1,
        S2,
        Term(2),
        append_reply(Term(2), Round(1), accepted(Index(3))),
    );
    assert_eq!(
        cluster.view(S2).commit(),
        Index(0),
        "an entry from an older term is not committed by counting"
    );
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).commit(), Index(4));
    cluster.run_for(Span::millis(100));
    assert!((1..=3).all(|id| cluster.applied_commands(id) == ["x"]));
}

/// A restarted sole voter applies its log again once its no-op is durable (pitfall R23).
#[test]
fn r23_sole_voter_reapplies_its_log_once() {
    let mut cluster = Cluster::new(1);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.restart(S1);
    cluster.auto_persist = false;
    cluster.fire_election_timer(S1);
    // The first write stores the term and vote, which elects S1. The second stores its no-op.
    cluster.complete_write(S1);
    assert_eq!(cluster.view(S1).noop(), Some(Index(4)));
    assert_eq!(
        (
            cluster.view(S1).commit(),
            cluster.applied_commands(S1).len()
        ),
        (Index(0), 0)
    );
    cluster.complete_write(S1);
    assert_eq!(cluster.view(S1).commit(), Index(4));
    assert_eq!(cluster.applied_commands(S1), ["x"]);
}

/// With `Raft::recall`, the host names an entry that it had applied before a restart. That entry is
/// committed, so the node applies its log up to there without waiting for a leader (pitfall R23).
#[test]
fn r23_recall_reapplies_without_a_leader() {
    let mut disk = Durable::bootstrap(&Members::of_voters([S1, S2, S3].map(NodeId)));
    disk.entries.extend([noop(1, 2), noop(1, 3), noop(2, 4)]);
    disk.hard_state.term = Term(2);

    // Boots from `disk`, and returns whether `known` was accepted and the last index applied.
    let boot_and_recall = |disk: &Durable, known: LogId| {
        let mut raft = Raft::boot(config(S1), disk.clone(), Time(0)).expect("valid state");
        let is_recalled = raft.recall(known);
        let mut upto = Index(0);
        while let Some(output) = raft.poll() {
            if let Output::Apply { to, .. } = output {
                upto = to;
            }
        }
        raft.check().expect("invariants hold");
        (is_recalled, upto)
    };
    assert_eq!(boot_and_recall(&disk, LogId::new(1, 3)), (true, Index(3)));
    // The entry is missing, or has a different term.
    assert_eq!(boot_and_recall(&disk, LogId::new(2, 5)), (false, Index(0)));
    assert_eq!(boot_and_recall(&disk, LogId::new(2, 3)), (false, Index(0)));

    // A corrupt log is never trusted.
    disk.condition = Condition::Suspect(Suspicion {
        from: Index(5),
        to: Some(Index(6)),
        since: Term(2),
    });
    assert_eq!(boot_and_recall(&disk, LogId::new(1, 3)), (false, Index(0)));
}
