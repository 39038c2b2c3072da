//! The autopilot inside a leader (thesis 4.4): its decisions are traced and carried out like any
//! other membership change, but without a ticket.

use crate::kit::*;
use raftwerk_core::autopilot::{Policy, Reason};
use raftwerk_core::trace::{Cause, Kind, Step, Timer};
use raftwerk_core::*;
use std::assert_matches;

/// S1 leads three voters, S4 and S5 are learners, and the autopilot is on at every node.
fn cluster_with_voter_target(target: u64) -> Cluster {
    let members = Members {
        learners: vec![NodeId(S4), NodeId(S5)],
        ..Members::of_voters((1..=3).map(NodeId))
    };
    let mut cluster = Cluster::with_members(&members, |config| {
        config.autopilot = Some(Policy::demo(target));
    });
    cluster.elect(S1);
    cluster
}

fn voters(cluster: &Cluster, id: u64) -> Vec<u64> {
    cluster
        .members(id)
        .voters
        .iter()
        .map(|node| node.0)
        .collect()
}

/// What the autopilot of a node decided, in order.
fn decisions(cluster: &Cluster, id: u64) -> Vec<Reason> {
    let events = cluster.node(id).events.iter();
    let reason = |kind: &Kind| match kind {
        Kind::Decided { decision } => Some(decision.reason),
        _ => None,
    };
    events.filter_map(|event| reason(&event.kind)).collect()
}

fn isolate(cluster: &mut Cluster, id: u64) {
    let others: Vec<u64> = (1..=5).filter(|other| *other != id).collect();
    cluster.partition(&[id], &others);
}

#[test]
fn healthy_cluster_needs_no_decision() {
    let mut cluster = cluster_with_voter_target(3);
    cluster.run_for(Span::millis(20_000));
    assert!(decisions(&cluster, S1).is_empty());
    assert_eq!(voters(&cluster, S1), [1, 2, 3]);
}

#[test]
fn off_unless_configured() {
    let members = Members {
        learners: vec![NodeId(S4)],
        ..Members::of_voters((1..=2).map(NodeId))
    };
    let mut cluster = Cluster::with_members(&members, |_| {});
    cluster.elect(S1);
    cluster.run_for(Span::millis(20_000));
    assert_eq!(voters(&cluster, S1), [1, 2]);
    assert!(cluster.view(S1).autopilot().is_none() && decisions(&cluster, S1).is_empty());
}

/// With a target of five voters, the autopilot promotes both caught-up learners in turn.
#[test]
fn steady_learners_are_promoted_one_at_a_time() {
    let mut cluster = cluster_with_voter_target(5);
    cluster.run_for(Span::millis(20_000));
    assert_eq!(voters(&cluster, S1), [1, 2, 3, 4, 5]);
    let decisions = decisions(&cluster, S1);
    assert_eq!(decisions.len(), 2);
    assert_matches!(
        decisions[0],
        Reason::Promote {
            learner: NodeId(S4),
            voters: 3,
            wanted: 5,
            ..
        }
    );
    assert_matches!(
        decisions[1],
        Reason::Promote {
            learner: NodeId(S5),
            voters: 4,
            wanted: 5,
            ..
        }
    );
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::LearnerCaughtUp {
            peer: NodeId(S4),
            ..
        }
    )));
    assert!(
        cluster.outcomes(S1).is_empty(),
        "the autopilot uses no tickets"
    );
}

/// The autopilot swaps an unreachable voter for a learner, and traces the decision before the
/// change.
#[test]
fn dead_voter_is_replaced_and_traced() {
    let mut cluster = cluster_with_voter_target(3);
    cluster.run_for(Span::millis(3_000));
    isolate(&mut cluster, S3);
    cluster.run_for(Span::millis(20_000));
    assert_eq!(voters(&cluster, S1), [1, 2, 4]);
    assert_eq!(cluster.members(S1).learners, [NodeId(S3), NodeId(S5)]);
    let decisions = decisions(&cluster, S1);
    assert_eq!(decisions.len(), 1, "{decisions:?}");
    let dead_after = Policy::demo(3).dead_after;
    assert_matches!(
        decisions[0],
        Reason::Replace { dead: NodeId(S3), spare: NodeId(S4), silent, .. } if silent >= dead_after);
    // Two voters change, so joint consensus is used. The trace starts with the decision.
    let events = &cluster.node(S1).events;
    let event_index = |pick: &dyn Fn(&Kind) -> bool| {
        events
            .iter()
            .position(|event| pick(&event.kind))
            .expect("traced")
    };
    let decision = event_index(&|kind| matches!(kind, Kind::Decided { .. }));
    let started = event_index(&|kind| matches!(kind, Kind::ChangeStarted { ticket: None, .. }));
    let joint = event_index(&|kind| {
        matches!(
            kind,
            Kind::AppendedMembership {
                step: Step::Joint,
                ..
            }
        )
    });
    assert!(decision < started && started < joint);
    assert_eq!(events[decision].cause, Cause::Timer(Timer::Heartbeat));
    // The trace cites section 4.4 of the thesis for the decision.
    assert_eq!(events[decision].kind.section(), "T4.4");
    let autopilot = cluster
        .view(S1)
        .autopilot()
        .expect("the node is the leader");
    assert!(
        autopilot
            .last()
            .is_some_and(|(_, last)| last.reason == decisions[0])
    );

    // When S3 returns it stays a learner, and replaces the next voter that fails.
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(5_000));
    assert_eq!(voters(&cluster, S1), [1, 2, 4]);
    isolate(&mut cluster, S2);
    cluster.run_for(Span::millis(20_000));
    assert_eq!(voters(&cluster, S1).len(), 3);
    assert!(!voters(&cluster, S1).contains(&2));
}

/// The autopilot decides nothing while a manual membership change is running.
#[test]
fn waits_for_an_operators_change() {
    let mut cluster = cluster_with_voter_target(5);
    cluster.run_for(Span::millis(1_500));
    // S6 is not running, so the operator's change waits for it and is eventually aborted.
    let mut target = cluster.members(S1);
    target.voters.push(NodeId(S6));
    target.learners = vec![NodeId(S4), NodeId(S5)];
    cluster
        .reconfigure(S1, Ticket(1), &target)
        .expect("accepted");
    cluster.run_for(Span::millis(2_500));
    assert!(cluster.view(S1).change().is_some(), "still waiting for S6");
    assert!(decisions(&cluster, S1).is_empty());
    cluster.run_for(Span::millis(20_000));
    assert_matches!(
        cluster.outcomes(S1)[..],
        [(1, Outcome::Aborted(Abort::NotCaughtUp(NodeId(S6))))]
    );
    assert_eq!(voters(&cluster, S1), [1, 2, 3, 4, 5]);
}

/// A new leader measures a voter's silence from its own election, not from the start of the outage.
#[test]
fn new_leader_restarts_health_timers() {
    let mut cluster = cluster_with_voter_target(3);
    cluster.run_for(Span::millis(3_000));
    isolate(&mut cluster, S3);
    cluster.run_for(Span::millis(2_000));
    assert!(decisions(&cluster, S1).is_empty(), "not dead yet");
    cluster.transfer(S1, Ticket(9), Some(S2)).expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S2]);
    let elected = cluster.now;
    cluster.run_for(Span::millis(2_500));
    assert!(
        decisions(&cluster, S2).is_empty(),
        "S2 counts S3's silence only from its own election"
    );
    cluster.run_for(Span::millis(20_000));
    assert_eq!(voters(&cluster, S2), [1, 2, 4]);
    let Some((when, _)) = cluster
        .view(S2)
        .autopilot()
        .and_then(|autopilot| autopilot.last())
    else {
        panic!("S2's autopilot has made no decision");
    };
    assert!(when.since(elected) >= Policy::demo(3).dead_after);
}

/// A node that an operator adds as a learner is promoted by the autopilot.
#[test]
fn joined_learner_is_promoted() {
    let mut cluster = Cluster::with(2, |config| config.autopilot = Some(Policy::demo(3)));
    cluster.elect(S1);
    cluster.boot(config(S3), Durable::default(), crate::kit::Files::new());
    cluster.run_for(Span::millis(5_000));
    assert_eq!(voters(&cluster, S1), [1, 2]);
    let mut target = cluster.members(S1);
    target.learners.push(NodeId(S3));
    cluster
        .reconfigure(S1, Ticket(1), &target)
        .expect("accepted");
    cluster.run_for(Span::millis(10_000));
    assert_eq!(voters(&cluster, S3), [1, 2, 3]);
}

#[test]
fn invalid_policy_fails_boot() {
    // `target` is the number of voters that the autopilot maintains.
    let mut invalid = config(S1);
    invalid.autopilot = Some(Policy {
        target: 4,
        ..Policy::demo(3)
    });
    let reasons = invalid.validate().expect_err("four is not a valid target");
    assert!(reasons[0].contains("3, 5 or 7"), "{reasons:?}");
    let disk = Durable::bootstrap(&Members::of_voters([NodeId(S1)]));
    assert!(Raft::boot(invalid, disk, Time(0)).is_err());
}

/// The leader's view shows which members are unreachable, and the autopilot's last decision.
#[test]
fn view_reports_health_and_last_decision() {
    let mut cluster = cluster_with_voter_target(5);
    isolate(&mut cluster, S5);
    cluster.run_for(Policy::demo(5).stable_after);
    assert_eq!(
        decisions(&cluster, S1),
        [],
        "health counts from the first heartbeat"
    );
    assert!(cluster.view(S2).autopilot().is_none());
    let health = cluster
        .view(S1)
        .autopilot()
        .expect("the node is the leader")
        .health();
    let is_silent_by_node: Vec<_> = health
        .map(|(node, health)| (node.0, health.silent.is_some()))
        .collect();
    assert_eq!(
        is_silent_by_node,
        [(2, false), (3, false), (4, false), (5, true)]
    );
    // At the next heartbeat, the learner S4 has been healthy for long enough to be promoted.
    cluster.run_for(config(S1).timing.heartbeat);
    let autopilot = cluster
        .view(S1)
        .autopilot()
        .expect("the node is the leader");
    let (decided_at, decision) = autopilot.last().expect("S4 is promoted");
    assert_eq!(
        (*decided_at, vec![decision.reason]),
        (cluster.now, decisions(&cluster, S1))
    );
}

#[test]
fn no_decision_during_a_transfer() {
    let mut cluster = cluster_with_voter_target(5);
    // The learners have now been healthy almost long enough to be promoted.
    cluster.run_for(Policy::demo(5).stable_after);
    // The transfer stays pending, because its target is cut off.
    isolate(&mut cluster, S2);
    cluster.transfer(S1, Ticket(1), Some(S2)).expect("accepted");
    cluster.run_for(Span::millis(100));
    assert_eq!(decisions(&cluster, S1), []);
    cluster.blocked_links.clear();
    cluster.run_for(config(S1).timing.transfer_limit);
    // Once the transfer has timed out, the autopilot decides to promote a learner.
    assert_eq!(decisions(&cluster, S1).len(), 1, "the transfer was aborted");
}
