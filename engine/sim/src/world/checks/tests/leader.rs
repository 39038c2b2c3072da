//! Tests the leader checks: quorum contact, log bounds, backtracking and learner promotion.

use super::super::leader::RejectionContext;
use super::super::{Check, Checks};
use super::{check_name, followers, run, stable_cluster};
use crate::base::action::{Action, Op};
use crate::base::setup::Setup;
use crate::world::World;
use raftwerk_core::{
    AgeToken, AppendResult, Body, Index, LogId, Message, NodeId, Payload, Raft, Ticket, Time,
};

fn failed_check(checks: &Checks) -> Option<&'static str> {
    checks.violation().map(|violation| violation.check)
}

/// A stable cluster, a copy of its leader's core, and a follower's ID.
fn leader_and_peer() -> (World, Raft, NodeId) {
    let (world, leader) = stable_cluster();
    let raft = world.main().raft(leader).cloned().unwrap();
    let peer = NodeId(followers(leader).next().unwrap());
    (world, raft, peer)
}

/// Proposes this many ten-byte commands under unused request IDs, and discards the outputs.
fn propose(raft: &mut Raft, now: Time, commands: u64) {
    for ticket in 0..commands {
        let command = Payload::from(&b"0123456789"[..]);
        raft.propose(now, Ticket(1_000 + ticket), command).unwrap();
    }
    while raft.poll().is_some() {}
}

#[test]
fn detects_isolated_leader_staying_on() {
    let (world, raft, _) = leader_and_peer();
    let leader = raft.view().id();
    let now = Time(world.now());
    let limit = raft.view().config().timing.election_max;
    // Returns the check that fails if the leader heard only from these nodes for a whole election
    // timeout.
    let failure = |contacted: &[u64]| {
        let mut checks = Checks::default();
        // The first call starts the timeout, and the second checks it.
        checks.check_quorum_contact(&raft, now - limit);
        for node in contacted {
            checks.on_peer_contact(leader, NodeId(*node), now);
        }
        checks.check_quorum_contact(&raft, now);
        failed_check(&checks)
    };
    assert_eq!(failure(&[]), Some(check_name(Check::LeaderStepsDown)));
    assert_eq!(
        failure(&[9]),
        Some(check_name(Check::LeaderStepsDown)),
        "a non-member does not count"
    );
    let follower = followers(leader.0).next().unwrap();
    assert_eq!(failure(&[follower]), None, "two of three are a quorum");
}

#[test]
fn detects_too_many_uncommitted_bytes() {
    let (world, mut raft, _) = leader_and_peer();
    let failure = |raft: &Raft, limit: u64| {
        let mut checks = Checks::default();
        checks.check_uncommitted_limit(raft, limit);
        failed_check(&checks)
    };
    // Append one uncommitted entry. The second argument of `failure` is the limit in bytes.
    propose(&mut raft, Time(world.now()), 1);
    assert_eq!(
        failure(&raft, 1),
        None,
        "a single entry may exceed the limit"
    );
    // Append two more. With their overhead, the three take between 100 and 1,000 bytes.
    propose(&mut raft, Time(world.now()), 2);
    assert_eq!(failure(&raft, 1_000), None);
    assert_eq!(failure(&raft, 100), Some(check_name(Check::BoundedLog)));
}

/// After a follower rejects an AppendEntries, the leader must move nextIndex back as far as the
/// follower's hint allows.
#[test]
fn detects_incorrect_backtracking() {
    let (world, mut raft, peer) = leader_and_peer();
    let now = Time(world.now());
    propose(&mut raft, now, 3);
    let view = raft.view();
    let last = raft.view().last();
    let entry_id = |index: u64| LogId::new(last.term.0, index);
    // Identifies the leader's replication session with the peer; replies must echo it.
    let lane = raftwerk_core::Lane {
        term: view.term(),
        membership: Index(1),
        generation: 0,
    };
    // `probe` is the rejected prevLogIndex and prevLogTerm, and `hint` is where the follower
    // suggests to continue.
    let rejection = |probe: LogId, hint: LogId| Message {
        cluster: view.config().cluster,
        from: peer,
        to: view.id(),
        term: view.term(),
        body: Body::AppendReply {
            lane,
            round: raftwerk_core::Round(0),
            result: AppendResult::Refused { probe, hint },
            token: AgeToken::default(),
        },
    };
    // Returns the check that fails if the leader reacts to the rejection with `react`.
    let failure = |raft: &Raft, rejection: &Message, react: &dyn Fn(&mut Raft)| {
        let before = RejectionContext::new(raft.view(), rejection).unwrap();
        let mut raft = raft.clone();
        let mut checks = Checks::default();
        react(&mut raft);
        checks.check_backtracking(&raft, before);
        failed_check(&checks)
    };
    let violation_name = Some(check_name(Check::Backtracking));
    let valid_rejection = rejection(last, entry_id(last.index.0 - 1));
    let backtrack = |raft: &mut Raft| raft.receive(now, valid_rejection.clone());
    assert_eq!(failure(&raft, &valid_rejection, &backtrack), None);
    // In the next two cases, the leader still reacts to `valid_rejection`, but the check is shown a
    // different rejection, for which that reaction is wrong.
    let hint_at_origin = rejection(last, LogId::ORIGIN);
    assert_eq!(
        failure(&raft, &hint_at_origin, &backtrack),
        violation_name,
        "the leader did not go back far enough"
    );
    let hint_from_later_term =
        rejection(entry_id(last.index.0 - 1), LogId::new(last.term.0 + 1, 1));
    assert_eq!(
        failure(&raft, &hint_from_later_term, &backtrack),
        violation_name,
        "the hint's term is above the probe's"
    );
    // After a broken connection, the leader probes for the follower's last matching entry. From
    // then on, it must ignore `valid_rejection`, which does not respond to its latest probe.
    let mut probing = raft.clone();
    let is_connected = false;
    probing.link(now, peer, is_connected);
    while probing.poll().is_some() {}
    // The real core ignores the stale rejection, so imitate a leader that reacts to it. The check
    // takes any change in the follower's replication state for a reaction, and restoring the
    // connection causes such a change.
    let is_connected = true;
    let reconnect = |raft: &mut Raft| raft.link(now, peer, is_connected);
    assert_eq!(
        failure(&probing, &valid_rejection, &reconnect),
        violation_name
    );
    assert_eq!(
        failure(&probing, &valid_rejection, &backtrack),
        None,
        "a stale rejection is ignored"
    );
}

#[test]
fn detects_promotion_of_slow_learner() {
    let mut setup = Setup::playground(4, 11);
    setup.learners = 1;
    let mut world = World::new(&setup);
    run(&mut world, 2_000_000);
    let node = world.main().newest_leader().unwrap();
    // Node 4 is the learner. With a stalled disk it cannot acknowledge the next write.
    world.main_mut().act(&Action::StallDisk(4)).unwrap();
    let op = Op::parse("put x=1").unwrap();
    let client = 1;
    world
        .main_mut()
        .act(&Action::Request { client, node, op })
        .unwrap();
    run(&mut world, 200_000);
    // Request its promotion, which starts a catch-up round.
    let voters = vec![1, 2, 3, 4];
    let learners = Vec::new();
    let change = Action::Reconfigure {
        node,
        voters,
        learners,
    };
    world.main_mut().act(&change).unwrap();
    let raft = world.main().raft(node).unwrap();
    let view = raft.view();
    let now = Time(world.now());
    let peers = view.peers();
    let learner = peers.iter().find(|peer| peer.id == NodeId(4)).unwrap();
    let mut checks = Checks::default();
    // Whether it would be a violation to promote the learner now, if the leader's log ended at
    // `last_index`.
    let is_too_early = |checks: &Checks, last_index| {
        checks.is_promoted_too_early(view, learner.id, last_index, now)
    };
    assert!(
        !is_too_early(&checks, view.last().index),
        "no round has been observed"
    );
    // Let the checks observe the leader, as they do after each batch of its outputs. They notice
    // the unfinished catch-up round during the quorum check.
    checks.check_quorum_contact(raft, now);
    assert!(
        is_too_early(&checks, view.last().index),
        "the catch-up round is still running"
    );
    assert!(
        !is_too_early(&checks, learner.matched),
        "the learner has the whole log"
    );
}

#[test]
fn detects_timeout_now_to_non_voter() {
    let (_, raft, _) = leader_and_peer();
    let mut checks = Checks::default();
    let non_member = NodeId(9);
    checks.on_timeout_now(&raft, non_member, raft.view().last());
    assert_eq!(
        failed_check(&checks),
        Some(check_name(Check::LeadershipTransfer))
    );
}

#[test]
fn detects_compaction_of_unapplied_entries() {
    let mut setup = Setup::playground(3, 11);
    setup.limits.snapshot_entries = 2;
    setup.limits.retained_entries = 0;
    let mut world = World::new(&setup);
    run(&mut world, 2_000_000);
    let node = world.main().newest_leader().unwrap();
    let op = Op::parse("put x=1").unwrap();
    let request = Action::Request {
        client: 1,
        node,
        op,
    };
    world.main_mut().act(&request).unwrap();
    run(&mut world, 1_000_000);
    let node = world.main().replica(node).unwrap();
    let raft = node.raft().cloned().unwrap();
    assert!(
        raft.view().first() > Index(1),
        "the log should be compacted"
    );
    let failure = |applied| {
        let mut checks = Checks::default();
        checks.check_unapplied_entries_kept(applied, &raft);
        failed_check(&checks)
    };
    assert_eq!(failure(node.applied()), None);
    let nothing_applied = 0;
    assert_eq!(failure(nothing_applied), Some(check_name(Check::Snapshots)));
}
