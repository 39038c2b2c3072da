//! Tests the election timer, stalled leader and leadership transfer checks.

use super::super::{Arrival, Check, Checks, NodeSummary};
use super::{name, others, settled};
use crate::action::Action;
use crate::setup::Setup;
use crate::world::World;
use raftwerk_core::trace::Role;
use raftwerk_core::{
    Body, Entries, Index, Lane, LogId, Message, NodeId, Raft, Round, Term, Time, WriteSeq,
};

fn failed_check(checks: &Checks) -> Option<&'static str> {
    checks.violation().map(|violation| violation.check)
}

fn message(raft: &Raft, from: u64, body: Body) -> Message {
    let view = raft.view();
    Message {
        cluster: view.config().cluster,
        from: NodeId(from),
        to: view.id(),
        term: view.term(),
        body,
    }
}

fn append(raft: &Raft, from: u64) -> Message {
    let body = Body::Append {
        lane: Lane::default(),
        round: Round(0),
        prev: LogId::ORIGIN,
        entries: Entries::default(),
        commit: Index(0),
        standing: raftwerk_core::Standing::default(),
    };
    message(raft, from, body)
}

/// Also covers a vote for a candidate with an outdated log.
#[test]
fn a_spurious_or_missing_election_timer_reset_is_detected() {
    let (world, leader) = settled();
    let raft = |node: u64| world.node(node as usize - 1).raft().cloned().unwrap();
    let mut voters = others(leader).map(raft);
    let before = voters.find(|raft| raft.view().vote() == Some(NodeId(leader)));
    let before = before.unwrap();
    let now = world.now() + 1;
    // Returns the check that fails if the node reacts to the message with `does`.
    let verdict = |message: Message, does: fn(&mut Raft, raftwerk_core::Time, Message)| {
        let mut raft = before.clone();
        let arrival = Arrival::new(&raft, &message);
        does(&mut raft, raftwerk_core::Time(now), message);
        let mut checks = Checks {
            now,
            ..Checks::default()
        };
        checks.on_handled(&raft, raftwerk_core::Time(now), arrival);
        failed_check(&checks)
    };
    let wrong = Some(name(Check::ElectionTimer));
    let nothing = |_: &mut Raft, _: raftwerk_core::Time, _: Message| {};
    let take = |raft: &mut Raft, now: raftwerk_core::Time, message: Message| {
        raft.receive(now, message);
    };
    // As if the message had come from the leader itself.
    let put_off = |raft: &mut Raft, now: raftwerk_core::Time, mut message: Message| {
        message.from = raft.view().leader().unwrap();
        message.term = raft.view().term();
        message.cluster = raft.view().config().cluster;
        raft.receive(now, message);
    };
    let spoken = append(&before, leader);
    assert_eq!(verdict(spoken.clone(), take), None);
    assert_eq!(verdict(spoken.clone(), nothing), wrong);
    let mut stale = spoken.clone();
    stale.term = Term(stale.term.0 - 1);
    assert_eq!(verdict(stale.clone(), take), None);
    assert_eq!(verdict(stale, put_off), wrong);
    let mut strange = spoken;
    strange.cluster.0 ^= 1;
    assert_eq!(verdict(strange.clone(), nothing), None);
    assert_eq!(verdict(strange, put_off), wrong);
    // The leader asks again for the vote it already has: with its current log, then with a shorter
    // one.
    let asks = |last| {
        let body = Body::Vote {
            last,
            transfer: false,
        };
        message(&before, leader, body)
    };
    let lesser = asks(LogId::ORIGIN);
    assert_eq!(verdict(asks(before.view().last()), take), None);
    assert_eq!(verdict(lesser.clone(), take), None);
    let waits_anew = |raft: &mut Raft, now: raftwerk_core::Time, message: Message| {
        let spoken = append(raft, message.from.0);
        raft.receive(now, spoken);
    };
    assert_eq!(
        verdict(lesser, waits_anew),
        Some(name(Check::CompleteLog)),
        "as if it were given"
    );
}

#[test]
fn a_violated_quiet_period_is_detected() {
    let mut setup = Setup::playground(3, 1);
    setup.switches.lease_reads = true;
    let world = World::new(&setup);
    let raft = world.node(0).raft().unwrap();
    let (was, start) = (NodeSummary::of(raft), Time(1_000_000));
    let over = start + setup.timing.election_min;
    let votes = NodeSummary {
        vote: Some(NodeId(2)),
        ..was
    };
    let asks = NodeSummary {
        role: Role::PreCandidate,
        ..was
    };
    let verdict = |now: Time, handed: bool, is: &NodeSummary| {
        let mut checks = Checks::default();
        checks.start_quiet_period(raft, start);
        checks.set_transferring(handed);
        checks.check_quiet_period(raft, now, &was, is);
        failed_check(&checks)
    };
    let last = Time(over.0 - 1);
    for is in [votes, asks] {
        assert_eq!(verdict(last, false, &is), Some(name(Check::QuietPeriod)));
        assert_eq!(verdict(last, true, &is), None, "a leader wants it");
        assert_eq!(verdict(over, false, &is), None);
    }
    let commits = NodeSummary { commit: 1, ..was };
    assert_eq!(verdict(last, false, &commits), None);
}

#[test]
fn a_leader_that_stays_despite_a_stalled_disk_is_detected() {
    let (world, leader) = settled();
    let raft = world.node(leader as usize - 1).raft().unwrap();
    let mut checks = Checks::default();
    let now = raftwerk_core::Time(world.now());
    for seq in [1, 2] {
        let then = raftwerk_core::Time(now.0 - 400_000);
        checks.on_write(leader, then, WriteSeq(seq));
    }
    let mut done = checks.clone();
    done.on_persisted(leader, WriteSeq(2));
    done.fit_to_lead(raft, now);
    assert_eq!(failed_check(&done), None);
    checks.on_persisted(leader, WriteSeq(1));
    checks.fit_to_lead(raft, now);
    assert_eq!(failed_check(&checks), Some(name(Check::FitToLead)));
}

#[test]
fn an_invalid_leadership_transfer_is_detected() {
    let wrong = Some(name(Check::LeadershipTransfer));
    let (mut world, leader) = settled();
    let to = others(leader).next().unwrap();
    let verdicts = |world: &crate::World, behind: u64| {
        let raft = world.node(leader as usize - 1).raft().unwrap();
        let mut last = raft.view().last();
        last.index.0 += behind;
        let (mut offered, mut taken) = (Checks::default(), Checks::default());
        offered.on_timeout_now(raft, NodeId(to), last);
        taken.on_accepted(raft);
        (failed_check(&offered), failed_check(&taken))
    };
    assert_eq!(verdicts(&world, 0), (None, None));
    assert_eq!(verdicts(&world, 1), (wrong, None));
    let (node, to) = (leader, Some(to));
    world.act(&Action::Transfer { node, to }).unwrap();
    assert_eq!(verdicts(&world, 0), (None, wrong));
}
