//! Elections and membership changes that break the rules are detected.

use super::super::{Check, Checks};
use super::{failing_checks, name, others, run, settled};
use crate::action::Action;
use crate::setup::Setup;
use raftwerk_core::{Durable, Entry, EntryBody, Index, LogId, Members, NodeId, Raft, Term, Time};

#[test]
fn a_leader_that_nobody_voted_for_is_detected() {
    let (mut world, leader) = settled();
    let node = others(leader).next().unwrap();
    // As if no other node had voted; the leader's own vote is on disk.
    world.act(&Action::Crash(leader)).unwrap();
    world.act(&Action::TimeOut(node)).unwrap();
    for _ in 0..400 {
        world.checks.votes.clear();
        world.step();
    }
    let seen = world.violation().map(|violation| violation.check);
    assert_eq!(seen, Some(name(Check::Elected)));
}

#[test]
fn an_election_participant_without_a_membership_is_detected() {
    let config = Setup::playground(3, 1).config(1, 1);
    let raft = Raft::boot(config, Durable::default(), Time(0)).unwrap();
    for part in [
        |checks: &mut Checks, raft: &Raft| checks.on_campaign(raft, false),
        |checks: &mut Checks, raft: &Raft| checks.on_vote_without_members(raft, NodeId(2)),
    ] {
        let mut checks = Checks::default();
        part(&mut checks, &raft);
        let seen = checks.violation().map(|violation| violation.check);
        assert_eq!(seen, Some(name(Check::Campaign)));
    }
}

#[test]
fn a_learner_may_campaign_once_after_it_has_blocked_a_candidate() {
    let mut members = Members::of_voters([NodeId(2), NodeId(3)]);
    members.learners.push(NodeId(1));
    let mut disk = Durable::bootstrap(&members);
    let (id, body) = (LogId::new(2, 2), EntryBody::Noop);
    disk.entries.push(Entry { id, body });
    disk.hard_state.term = Term(2);
    let config = Setup::playground(3, 1).config(1, 1);
    let mut raft = Raft::boot(config, disk, Time(0)).unwrap();
    assert!(raft.recall(id));
    // The candidates' logs: before the membership, between it and the learner's log, and after that.
    for (theirs, allowed) in [((0, 1), 0), ((1, 2), 1), ((2, 2), 0)] {
        let mut checks = Checks::default();
        checks.on_vote_request(&raft, LogId::new(theirs.0, theirs.1));
        for _ in 0..allowed {
            checks.on_campaign(&raft, false);
            checks.on_campaign(&raft, true);
        }
        assert_eq!(checks.violation(), None);
        checks.on_campaign(&raft, false);
        let seen = checks.violation().map(|violation| violation.check);
        assert_eq!(seen, Some(name(Check::Campaign)), "{theirs:?}");
    }
}

#[test]
fn members_that_the_log_does_not_name_are_detected() {
    let (mut world, leader) = settled();
    let raft = world.node(leader as usize - 1).raft().unwrap();
    let entry = raft.entries(Index(2), Index(2)).next();
    let id = entry.expect("it is in the log").id;
    let body = EntryBody::Membership(Members::of_voters([NodeId(leader)]).into());
    world.checks.ledger.note_members(&Entry { id, body });
    world.act(&Action::Crash(leader)).unwrap();
    let found = failing_checks(&mut world, 2_000_000);
    assert!(found.contains(name(Check::Members)), "{found:?}");
}

#[test]
fn members_appended_at_the_wrong_time_are_detected() {
    let change = |world: &mut crate::World, leader: u64| {
        let learners: Vec<u64> = others(leader).take(1).collect();
        let voters = (1..=3).filter(|node| !learners.contains(node)).collect();
        let node = leader;
        world.act(&Action::Reconfigure {
            node,
            voters,
            learners,
        })
    };
    let (world, leader) = settled();
    // Pretend that the commit index was lower, or the term different.
    let verdict = |commit: Option<u64>, term: u64| {
        let mut world = world.clone();
        change(&mut world, leader).unwrap();
        assert_eq!(world.violation(), None);
        let raft = world.node(leader as usize - 1).raft().cloned().unwrap();
        let now = world.nodes[leader as usize - 1].summary;
        let mut was = now;
        was.last.index = Index(now.last.index.0 - 1);
        let mut now = now;
        now.commit = commit.unwrap_or(now.commit);
        now.term += term;
        let mut checks = world.checks.clone();
        checks.on_members(&world.nodes, &raft, &was, &now);
        checks.violation().map(|violation| violation.check)
    };
    assert_eq!(verdict(None, 0), None);
    assert_eq!(verdict(Some(0), 0), Some(name(Check::Members)));
    assert_eq!(
        verdict(Some(1), 0),
        Some(name(Check::Members)),
        "not of its own term"
    );
    assert_eq!(verdict(None, 1), None, "somebody else appended it");
    let mut world = world.clone();
    change(&mut world, leader).unwrap();
    run(&mut world, 1_000_000);
    assert_eq!(world.violation(), None);
    assert_eq!(world.members().voters.len(), 2);
}
