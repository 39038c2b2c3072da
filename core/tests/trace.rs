//! What an event says: the values that were compared, and each thing once.

use crate::kit::*;
use raftwerk_core::trace::{
    CommitReason, FollowerReason, Held, InstallReason, Kind, Pace, Role, VoteRefusal,
};
use raftwerk_core::*;

/// The kinds of events that a node has traced, as far as `pick` wants them.
fn traced<T>(c: &Cluster, id: u64, pick: impl Fn(&Kind) -> Option<T>) -> Vec<T> {
    let events = c.node(id).events.iter();
    events.filter_map(|event| pick(&event.kind)).collect()
}

/// A request for a vote in an election that the leader asked for.
fn transferred(last: (u64, u64)) -> Body {
    Body::Vote {
        last: LogId::new(last.0, last.1),
        transfer: true,
    }
}

fn without_pre_vote(size: u64) -> Cluster {
    Cluster::with(size, |config| config.switches.pre_vote = false)
}

#[test]
fn p5_2_a_refusal_is_no_yes() {
    let mut c = without_pre_vote(3);
    c.time_out(1);
    c.forge(2, 1, 1, vote_reply(false));
    c.forge(3, 1, 1, vote_reply(true));
    let counted = traced(&c, 1, |kind| match kind {
        Kind::CountedVote { yes, need, .. } => Some((*yes, *need)),
        _ => None,
    });
    assert_eq!(counted, [(1, 2), (1, 2), (2, 2)]);
}

/// What an older term left on a majority is looked at after each acknowledgement, and traced once.
#[test]
fn p5_4_2_a_commit_is_withheld_once() {
    let mut c = without_pre_vote(5);
    c.win(1);
    c.slow.extend([2, 3, 4, 5]);
    c.settle();
    let at = LogId::new(0, 1);
    let withheld =
        |kind: &Kind| matches!(kind, Kind::CommitWithheld { at: there, .. } if *there == at);
    assert_eq!(c.count(1, withheld), 1);
    assert_eq!(c.view(1).commit(), Index(0));
}

#[test]
fn t6_2_a_leader_that_steps_down_says_how_many_it_heard() {
    let mut c = Cluster::new(5);
    c.elect(1);
    c.run(Span::millis(100));
    c.partition(&[1, 2], &[3, 4, 5]);
    c.run(Span::millis(400));
    let heard = traced(&c, 1, |kind| match kind {
        Kind::BecameFollower {
            was: Role::Leader,
            reason: FollowerReason::QuorumSilent { heard, need },
        } => Some((*heard, *need)),
        _ => None,
    });
    assert_eq!(heard, [(2, 3)]);
}

/// What is held is released once, when the disk has it.
#[test]
fn t10_2_1_an_acknowledgement_is_held_and_released() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.run(Span::millis(100));
    c.slow.insert(2);
    c.propose(1, 1, "x").expect("accepted");
    c.settle();
    let of_x = |what: &Held| match what {
        Held::Acknowledgement {
            received, durable, ..
        } if *received == Index(3) => Some(durable.0),
        _ => None,
    };
    let held = |kind: &Kind| match kind {
        Kind::HeldForDisk { what } => of_x(what),
        _ => None,
    };
    let released = |kind: &Kind| match kind {
        Kind::Released { what } => of_x(what),
        _ => None,
    };
    assert_eq!(
        (traced(&c, 2, held), traced(&c, 2, released)),
        (vec![2], vec![])
    );
    c.complete_writes(2);
    c.run(Span::millis(200));
    assert_eq!(
        (traced(&c, 2, held), traced(&c, 2, released)),
        (vec![2], vec![3])
    );
}

/// A snapshot is due when enough was applied since the last one, not since the beginning.
#[test]
fn p7_what_was_applied_since_the_last_snapshot_counts() {
    let mut c = Cluster::with(1, |config| {
        config.switches.snapshots = true;
        config.limits.snapshot_entries = 4;
    });
    c.elect(1);
    c.commit_all(1, &["a", "b"]);
    c.snapshot(1);
    c.commit_all(1, &["c", "d", "e", "f"]);
    let due = traced(&c, 1, |kind| match kind {
        Kind::SnapshotDue {
            at_least, entries, ..
        } => Some((at_least.0, *entries)),
        _ => None,
    });
    assert_eq!(due, [(4, 4), (8, 4)]);
}

#[test]
fn p7_an_install_says_what_it_replaces() {
    let (c, taken) = staged_at_3();
    let installing = traced(&c, 3, |kind| match kind {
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
    assert_eq!(installing, [(taken.last, reason, 3)]);
}

#[test]
fn p5_3_a_commit_names_who_has_how_much() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.partition(&[3], &[1, 2]);
    c.propose(1, 1, "x").expect("accepted");
    c.settle();
    let commits = traced(&c, 1, |kind| match kind {
        Kind::Committed {
            reason: CommitReason::Quorum { matched },
            ..
        } => Some(matched.iter().map(|has| (has.0.0, has.1.0)).collect()),
        _ => None,
    });
    assert_eq!(commits.last(), Some(&vec![(1, 3), (2, 3), (3, 2)]));
}

/// Heartbeats bring nothing to accept, and a peer that is sent a window goes on so.
#[test]
fn p5_3_what_stays_the_same_is_not_traced() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.run(Span::millis(200));
    let accepted = |kind: &Kind| matches!(kind, Kind::AcceptedAppend { .. });
    assert_eq!(c.count(2, accepted), 1, "the opening entry");
    let paces = traced(&c, 1, |kind| match kind {
        Kind::ChangedPace { peer, pace, .. } => Some((peer.0, *pace)),
        _ => None,
    });
    assert_eq!(paces, [(2, Pace::Replicate), (3, Pace::Replicate)]);
}

#[test]
fn p7_a_peer_that_needs_a_snapshot_is_sent_nothing_else() {
    let (mut c, _) = behind();
    c.fast_streams = false;
    c.beat(1);
    let paces = traced(&c, 1, |kind| match kind {
        Kind::ChangedPace { peer, pace, .. } if peer.0 == 3 => Some(*pace),
        _ => None,
    });
    assert_eq!(paces.last(), Some(&Pace::Snapshot));
}

/// Paper 5.2 and 5.4.1: each refused vote has its own reason.
#[test]
fn p5_2_a_refused_vote_says_why() {
    let mut c = without_pre_vote(3);
    c.elect(1);
    c.forge(3, 1, 1, vote((1, 9)));
    // S2 votes for S1 in term 2, and is asked by others, and by S1 with less of the log.
    c.forge(1, 2, 2, transferred((1, 9)));
    c.forge(3, 2, 2, transferred((1, 9)));
    c.forge(1, 2, 2, transferred((0, 1)));
    let refused = |id| {
        traced(&c, id, |kind| match kind {
            Kind::RefusedVote { reason, .. } => Some(*reason),
            _ => None,
        })
    };
    assert_eq!(refused(1), [VoteRefusal::Leading]);
    let (theirs, mine) = (LogId::new(0, 1), LogId::new(1, 2));
    let behind = VoteRefusal::LogBehind { theirs, mine };
    assert_eq!(refused(2), [VoteRefusal::VotedFor(NodeId(1)), behind]);
}

/// A vote that the disk has already is given again at once.
#[test]
fn t3_8_a_vote_is_held_once() {
    let mut c = without_pre_vote(3);
    c.forge(2, 1, 1, vote((0, 9)));
    c.forge(2, 1, 1, vote((0, 9)));
    let held = |kind: &Kind| {
        matches!(
            kind,
            Kind::HeldForDisk {
                what: Held::Vote(_)
            }
        )
    };
    assert_eq!(c.count(1, held), 1);
    let granted = |m: &&Message| m.body == vote_reply(true);
    assert_eq!(c.mail.iter().filter(granted).count(), 2);
}

#[test]
fn a_vote_is_traced_as_held_only_while_the_disk_lacks_it() {
    let mut c = Cluster::new(3);
    let what = Held::Vote(NodeId(2));
    for _ in 0..2 {
        c.forge(2, 1, 1, vote((0, 1)));
        assert_eq!(c.count(1, |kind| *kind == Kind::HeldForDisk { what }), 1);
    }
}

#[test]
fn an_acknowledgement_that_was_not_held_is_not_traced_as_released() {
    let mut c = Cluster::new(3);
    c.forge(1, 2, 1, heartbeat(1, 1, (0, 1), 0));
    // In a new session the follower acknowledges again, even if it refuses the probe.
    let mut probe = heartbeat(1, 2, (1, 5), 0);
    if let Body::Append { lane, .. } = &mut probe {
        lane.generation += 1;
    }
    c.forge(1, 2, 1, probe);
    assert!(!c.saw(2, |kind| matches!(kind, Kind::Released { .. })));
}

#[test]
fn a_match_is_traced_only_when_it_grows() {
    let mut c = Cluster::new(2);
    c.elect(1);
    c.beat(1);
    let matched = traced(&c, 1, |kind| match kind {
        Kind::Matched { to, .. } => Some(to.0),
        _ => None,
    });
    assert_eq!(matched, [1, 2]);
}
