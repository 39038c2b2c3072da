//! Trace events carry the right values, and each is emitted once.

use crate::kit::*;
use raftwerk_core::trace::{
    CommitReason, FollowerReason, Held, InstallReason, Kind, Pace, Role, VoteRefusal,
};
use raftwerk_core::*;

/// Maps a node's trace events through `pick`, dropping those for which it returns `None`.
fn traced<T>(cluster: &Cluster, id: u64, pick: impl Fn(&Kind) -> Option<T>) -> Vec<T> {
    let events = cluster.node(id).events.iter();
    events.filter_map(|event| pick(&event.kind)).collect()
}

/// RequestVote for a leadership transfer.
fn transfer_vote(last: LogId) -> Body {
    Body::Vote {
        last,
        transfer: true,
    }
}

fn without_pre_vote(size: u64) -> Cluster {
    Cluster::with(size, |config| config.switches.pre_vote = false)
}

/// The traced vote count grows only with granted votes (paper 5.2).
#[test]
fn p5_2_rejected_vote_is_not_counted() {
    let mut cluster = without_pre_vote(3);
    cluster.fire_election_timer(S1);
    cluster.inject(S2, S1, Term(1), vote_reply(REJECTED));
    cluster.inject(S3, S1, Term(1), vote_reply(GRANTED));
    let counted = traced(&cluster, S1, |kind| match kind {
        Kind::CountedVote { yes, need, .. } => Some((*yes, *need)),
        _ => None,
    });
    // `(granted, needed)` after S1's own vote, S2's rejection and S3's vote.
    assert_eq!(counted, [(1, 2), (1, 2), (2, 2)]);
}

/// An old-term entry that is on a majority but cannot commit yet is traced once, although the
/// commit rule runs after every acknowledgement (paper 5.4.2).
#[test]
fn p5_4_2_withheld_commit_is_traced_once() {
    let mut cluster = without_pre_vote(5);
    cluster.elect_without_replicating(S1);
    cluster.slow_disks.extend([S2, S3, S4, S5]);
    cluster.deliver_all();
    // The followers' slow disks lack the no-op, so only the bootstrap entry (term 0, index 1) is on
    // a majority.
    let at = BOOTSTRAP_ENTRY;
    let withheld =
        |kind: &Kind| matches!(kind, Kind::CommitWithheld { at: there, .. } if *there == at);
    assert_eq!(cluster.count_events(S1, withheld), 1);
    assert_eq!(cluster.view(S1).commit(), Index(0));
}

/// A leader that loses its quorum traces how many voters it reached and how many it needed (thesis
/// 6.2).
#[test]
fn t6_2_step_down_reports_the_reachable_voters() {
    let mut cluster = Cluster::new(5);
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    cluster.partition(&[S1, S2], &[S3, S4, S5]);
    cluster.run_for(Span::millis(400));
    let heard = traced(&cluster, S1, |kind| match kind {
        Kind::BecameFollower {
            was: Role::Leader,
            reason: FollowerReason::QuorumSilent { heard, need },
        } => Some((*heard, *need)),
        _ => None,
    });
    let reached = 2;
    let needed = 3;
    assert_eq!(heard, [(reached, needed)]);
}

/// A follower traces that an acknowledgement is waiting for the disk (`HeldForDisk`), and later
/// that it was sent (`Released`) (thesis 10.2.1).
#[test]
fn t10_2_1_an_acknowledgement_is_held_and_released() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    cluster.slow_disks.insert(S2);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    // "x" is at index 3. For the acknowledgement of "x", each event reports how far S2's disk was:
    // at index 2 when the acknowledgement was held back, and at index 3 when it was sent.
    let durable_index_if_for_x = |what: &Held| match what {
        Held::Acknowledgement {
            received, durable, ..
        } if *received == Index(3) => Some(durable.0),
        _ => None,
    };
    let held = |kind: &Kind| match kind {
        Kind::HeldForDisk { what } => durable_index_if_for_x(what),
        _ => None,
    };
    let released = |kind: &Kind| match kind {
        Kind::Released { what } => durable_index_if_for_x(what),
        _ => None,
    };
    assert_eq!(
        (traced(&cluster, S2, held), traced(&cluster, S2, released)),
        (vec![2], vec![])
    );
    cluster.complete_writes(S2);
    cluster.run_for(Span::millis(200));
    assert_eq!(
        (traced(&cluster, S2, held), traced(&cluster, S2, released)),
        (vec![2], vec![3])
    );
}

/// `SnapshotDue` counts the entries since the previous snapshot (paper 7).
#[test]
fn p7_snapshot_due_counts_from_the_last_snapshot() {
    let mut cluster = Cluster::with(1, |config| {
        config.switches.snapshots = true;
        config.limits.snapshot_entries = 4;
    });
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b"]);
    cluster.take_snapshot(S1);
    cluster.commit_all(S1, &["c", "d", "e", "f"]);
    let due = traced(&cluster, S1, |kind| match kind {
        Kind::SnapshotDue {
            at_least, entries, ..
        } => Some((at_least.0, *entries)),
        _ => None,
    });
    // `(applied index, entries since the last snapshot)`
    assert_eq!(due, [(4, 4), (8, 4)]);
}

/// `InstallingSnapshot` reports where the old log ended and how many entries it had (paper 7).
#[test]
fn p7_install_reports_the_replaced_log() {
    let (cluster, snapshot) = installing_on_s3();
    let installing = traced(&cluster, S3, |kind| match kind {
        Kind::InstallingSnapshot {
            last,
            reason,
            removed,
        } => Some((*last, *reason, *removed)),
        _ => None,
    });
    let reason = InstallReason::Ahead {
        end: LogId::new(1, 3),
    };
    // S3's log had three entries, all of which the install removes.
    assert_eq!(installing, [(snapshot.last, reason, 3)]);
}

/// A commit event lists each voter with its `matchIndex` (paper 5.3).
#[test]
fn p5_3_commit_reports_each_match_index() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    let commits = traced(&cluster, S1, |kind| match kind {
        Kind::Committed {
            reason: CommitReason::Quorum { matched },
            ..
        } => Some(
            matched
                .iter()
                .map(|(node, index)| (node.0, index.0))
                .collect(),
        ),
        _ => None,
    });
    // "x" is at index 3, and the partitioned S3 has only the entries up to 2.
    assert_eq!(commits.last(), Some(&vec![(S1, 3), (S2, 3), (S3, 2)]));
}

/// Heartbeats add no events (paper 5.3). Each peer changes its replication mode (`Pace`) once, from
/// probing to pipelining.
#[test]
fn p5_3_heartbeats_are_not_traced() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.run_for(Span::millis(200));
    let accepted = |kind: &Kind| matches!(kind, Kind::AcceptedAppend { .. });
    assert_eq!(cluster.count_events(S2, accepted), 1, "the no-op entry");
    let paces = traced(&cluster, S1, |kind| match kind {
        Kind::ChangedPace { peer, pace, .. } => Some((peer.0, *pace)),
        _ => None,
    });
    assert_eq!(paces, [(S2, Pace::Replicate), (S3, Pace::Replicate)]);
}

/// The trace shows when a peer's replication mode (`Pace`) changes to sending a snapshot (paper 7).
#[test]
fn p7_switch_to_snapshot_mode_is_traced() {
    let (mut cluster, _) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    let paces = traced(&cluster, S1, |kind| match kind {
        Kind::ChangedPace { peer, pace, .. } if peer.0 == S3 => Some(*pace),
        _ => None,
    });
    assert_eq!(paces.last(), Some(&Pace::Snapshot));
}

/// Each rejected vote is traced with the rule that rejected it (paper 5.2).
#[test]
fn p5_2_vote_rejection_reports_its_reason() {
    let mut cluster = without_pre_vote(3);
    cluster.elect(S1);
    // S3 asks the leader S1 for its vote in S1's own term.
    cluster.inject(S3, S1, Term(1), vote(LogId::new(1, 9)));
    // S2 votes for S1 in term 2. Then S3 asks, and S1 asks again with a shorter log. These requests
    // are marked as leadership transfers, so S2 does not reject them just because its leader is
    // alive.
    cluster.inject(S1, S2, Term(2), transfer_vote(LogId::new(1, 9)));
    cluster.inject(S3, S2, Term(2), transfer_vote(LogId::new(1, 9)));
    cluster.inject(S1, S2, Term(2), transfer_vote(BOOTSTRAP_ENTRY));
    let rejections_by = |id| {
        traced(&cluster, id, |kind| match kind {
            Kind::RefusedVote { reason, .. } => Some(*reason),
            _ => None,
        })
    };
    assert_eq!(rejections_by(S1), [VoteRefusal::Leading]);
    let theirs = BOOTSTRAP_ENTRY;
    let mine = LogId::new(1, 2);
    let behind = VoteRefusal::LogBehind { theirs, mine };
    assert_eq!(
        rejections_by(S2),
        [VoteRefusal::VotedFor(NodeId(S1)), behind]
    );
}

/// Only the first grant of a vote waits for the disk (thesis 3.8). A repeated request is granted
/// immediately.
#[test]
fn t3_8_a_vote_is_held_once() {
    let mut cluster = without_pre_vote(3);
    cluster.inject(S2, S1, Term(1), vote(LogId::new(0, 9)));
    cluster.inject(S2, S1, Term(1), vote(LogId::new(0, 9)));
    let held = |kind: &Kind| {
        matches!(
            kind,
            Kind::HeldForDisk {
                what: Held::Vote(_)
            }
        )
    };
    assert_eq!(cluster.count_events(S1, held), 1);
    let granted = |message: &&Message| message.body == vote_reply(GRANTED);
    assert_eq!(cluster.messages.iter().filter(granted).count(), 2);
}

#[test]
fn durable_vote_is_not_traced_as_held() {
    let mut cluster = Cluster::new(3);
    let what = Held::Vote(NodeId(S2));
    for _ in 0..2 {
        cluster.inject(S2, S1, Term(1), vote(BOOTSTRAP_ENTRY));
        assert_eq!(
            cluster.count_events(S1, |kind| *kind == Kind::HeldForDisk { what }),
            1
        );
    }
}

#[test]
fn immediate_acknowledgement_is_not_traced_as_released() {
    let mut cluster = Cluster::new(3);
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(1), Prev(BOOTSTRAP_ENTRY), LeaderCommit(0)),
    );
    // A higher `generation` starts a new replication session. In a new session, the follower
    // acknowledges its log again even though it rejects this probe. That acknowledgement never
    // waited for the disk.
    let mut probe = heartbeat(Term(1), Round(2), Prev(LogId::new(1, 5)), LeaderCommit(0));
    if let Body::Append { lane, .. } = &mut probe {
        lane.generation += 1;
    }
    cluster.inject(S1, S2, Term(1), probe);
    assert!(!cluster.has_event(S2, |kind| matches!(kind, Kind::Released { .. })));
}

#[test]
fn a_match_is_traced_only_when_it_grows() {
    let mut cluster = Cluster::new(2);
    cluster.elect(S1);
    cluster.run_heartbeats(S1);
    let matched = traced(&cluster, S1, |kind| match kind {
        Kind::Matched { to, .. } => Some(to.0),
        _ => None,
    });
    // S2 acknowledges the bootstrap entry and then the no-op. The heartbeats add no events.
    assert_eq!(matched, [1, 2]);
}
