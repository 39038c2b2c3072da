//! Shows that every check can fail (pitfall X6): each test corrupts a world and expects a report.

mod leader;
mod members;
mod responses;
mod snapshots;
mod tickets;
mod timers;

use super::{ALL, Check, Checks};
use crate::action::{Action, Op};
use crate::heal::heal;
use crate::setup::Setup;
use crate::world::World;
use raftwerk_core::trace::Role;
use raftwerk_core::{
    AppendResult, Body, ClusterId, Entries, EntryBody, Index, Lane, LogId, Message, NodeId, Output,
    Round, Term, Time, WriteSeq,
};
use raftwerk_kv::{Command, Request};
use std::collections::BTreeSet;

fn name(check: Check) -> &'static str {
    ALL.iter()
        .find(|(one, ..)| *one == check)
        .expect("every check is listed")
        .1
}

/// Three nodes with a leader and two writes; also returns the leader.
fn settled() -> (World, u64) {
    settled_as(11)
}

fn settled_as(seed: u64) -> (World, u64) {
    let mut world = World::new(&Setup::playground(3, seed));
    run(&mut world, 2_000_000);
    let leader = world.newest_leader().unwrap();
    for value in ["1", "2"] {
        ask(
            &mut world,
            leader,
            Op::Put {
                key: "x".into(),
                value: value.into(),
            },
        );
        run(&mut world, 400_000);
    }
    assert_eq!(world.violation(), None);
    (world, leader)
}

fn ask(world: &mut World, node: u64, op: Op) {
    world
        .act(&Action::Ask {
            client: 1,
            node,
            op,
        })
        .unwrap();
}

fn run(world: &mut World, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
}

/// Continues the run and returns every check that fails, not only the first.
fn failing_checks(world: &mut World, micros: u64) -> BTreeSet<&'static str> {
    let until = world.now() + micros;
    let mut found = BTreeSet::new();
    loop {
        found.extend(
            world
                .checks
                .violation
                .take()
                .map(|violation| violation.check),
        );
        if world.next_time().is_none_or(|next| next > until) || !world.step() {
            return found;
        }
    }
}

fn others(leader: u64) -> impl Iterator<Item = u64> {
    (1..=3).filter(move |node| *node != leader)
}

/// Isolates the leader, then erases the other nodes' logs and votes and lowers their terms by `terms`.
fn rob(world: &mut World, leader: u64, terms: u64) {
    world.act(&Action::Isolate(leader)).unwrap();
    for node in others(leader) {
        world.act(&Action::Crash(node)).unwrap();
        world.nodes[node as usize - 1]
            .disk
            .forge(|hard_state, entries| {
                hard_state.term = Term(hard_state.term.0 - terms);
                hard_state.vote = None;
                entries.truncate(1);
            });
        world.act(&Action::Restart(node)).unwrap();
    }
}

#[test]
fn two_leaders_of_one_term_are_detected() {
    // With some seeds the two nodes split the vote and elect a leader in a later term.
    let seen = (1..20).any(|seed| {
        let (mut world, leader) = settled_as(seed);
        rob(&mut world, leader, 1);
        failing_checks(&mut world, 2_000_000).contains(name(Check::ElectionSafety))
    });
    assert!(seen);
}

#[test]
fn a_leader_without_committed_entries_and_what_it_commits_are_detected() {
    let (mut world, leader) = settled();
    rob(&mut world, leader, 0);
    let found = failing_checks(&mut world, 3_000_000);
    assert!(found.contains(name(Check::LeaderCompleteness)), "{found:?}");
    assert!(found.contains(name(Check::CommittedStays)), "{found:?}");
}

#[test]
fn an_entry_that_changed_on_disk_is_detected() {
    let (mut world, leader) = settled();
    let node = leader % 3 + 1;
    world.act(&Action::Crash(node)).unwrap();
    world.nodes[node as usize - 1].disk.forge(|_, entries| {
        let last = entries.len() - 1;
        let bytes = Request::from(Command::put("x", "forged")).encode();
        entries.get_mut(last).unwrap().body = EntryBody::Command(bytes.into());
    });
    world.act(&Action::Restart(node)).unwrap();
    assert_eq!(
        world.violation().map(|v| v.check),
        Some(name(Check::LogMatching))
    );
}

#[test]
fn an_inconsistent_disk_is_detected() {
    let (mut world, leader) = settled();
    let node = leader % 3 + 1;
    world.act(&Action::Crash(node)).unwrap();
    world.nodes[node as usize - 1]
        .disk
        .forge(|hard_state, _| hard_state.term = Term(0));
    world.act(&Action::Restart(node)).unwrap();
    assert_eq!(world.violation().map(|v| v.check), Some(name(Check::Node)));
}

#[test]
fn disks_that_lost_a_committed_entry_are_detected() {
    let (mut world, leader) = settled();
    for node in others(leader) {
        world.nodes[node as usize - 1]
            .disk
            .forge(|_, entries| entries.truncate(2));
    }
    world.check_everything();
    assert_eq!(
        world.violation().map(|v| v.check),
        Some(name(Check::MajorityOnDisk))
    );
}

#[test]
fn a_state_machine_that_differs_is_detected() {
    let (mut world, leader) = settled();
    let node = leader % 3 + 1;
    world.act(&Action::Crash(node)).unwrap();
    world.act(&Action::Restart(node)).unwrap();
    let replica = world.node(node as usize - 1).replica().unwrap();
    let mut store = replica.store().clone();
    store.apply(1, 0, b"junk");
    let options = raftwerk_node::Options::default();
    let replica = raftwerk_node::Replica::new(replica.raft().clone(), store, options);
    let (now, start) = (
        world.now(),
        raftwerk_node::node::Input::Start(0, replica.into()),
    );
    world.node_mut(node as usize - 1).tell(now, start);
    let found = failing_checks(&mut world, 1_000_000);
    assert!(found.contains(name(Check::SameState)), "{found:?}");
}

#[test]
fn regressed_changed_truncated_or_miscounted_state_is_detected() {
    let broken = |change: fn(&mut super::NodeSummary)| {
        let (mut world, leader) = settled();
        change(&mut world.nodes[leader as usize - 1].summary);
        failing_checks(&mut world, 200_000)
    };
    let fallen = broken(|seen| seen.commit += 5);
    assert!(fallen.contains(name(Check::Monotonic)), "{fallen:?}");
    let fallen = broken(|seen| seen.term += 1);
    assert!(fallen.contains(name(Check::Monotonic)), "{fallen:?}");
    let changed = broken(|seen| seen.vote = Some(NodeId(9)));
    assert!(changed.contains(name(Check::OneVote)), "{changed:?}");
    // As if the leader, in a later term than its entries, had just moved its commit index.
    let (mut world, leader) = settled();
    let seen = world.nodes[leader as usize - 1].summary;
    let raft = world.node(leader as usize - 1).raft().cloned().unwrap();
    let later = super::NodeSummary {
        term: seen.term + 1,
        ..seen
    };
    let before = super::NodeSummary {
        commit: seen.commit - 1,
        ..later
    };
    let group = &mut *world;
    group
        .checks
        .committed_more(&group.nodes, leader, &raft, &before, &later);
    assert_eq!(
        world.violation().map(|v| v.check),
        Some(name(Check::CommitRule))
    );
    let cut = broken(|seen| {
        assert_eq!(seen.role, Role::Leader);
        seen.last.index = seen.last.index.next();
    });
    assert!(cut.contains(name(Check::AppendOnly)), "{cut:?}");
}

#[test]
fn a_promise_the_disk_does_not_hold_is_detected() {
    let (world, leader) = settled();
    let node = world.node(leader as usize - 1);
    let raft = node.raft().cloned().unwrap();
    let send = |body| Message {
        cluster: ClusterId(1),
        from: NodeId(leader),
        to: NodeId(leader % 3 + 1),
        term: raft.view().term(),
        body,
    };
    let accepted = |durable| Body::AppendReply {
        lane: Lane::default(),
        round: Round(1),
        result: AppendResult::Accepted {
            durable,
            received: durable,
        },
        token: raftwerk_core::AgeToken::default(),
    };
    let (id, last) = (raft.view().last(), raft.view().last().index);
    let verdict = |body| {
        let mut checks = Checks::default();
        checks.on_send(&raft, &node.disk, &send(body));
        checks.violation().map(|violation| violation.check)
    };
    assert_eq!(verdict(accepted(last)), None);
    assert_eq!(
        verdict(accepted(last.next())),
        Some(name(Check::DurableFirst))
    );
    assert_eq!(verdict(Body::VoteReply { granted: false }), None);
    let granted = Body::VoteReply { granted: true };
    assert_eq!(
        verdict(granted),
        Some(name(Check::DurableFirst)),
        "the leader voted for itself"
    );
    let asks = |last| Body::Vote {
        last,
        transfer: false,
    };
    assert_eq!(verdict(asks(id)), None);
    let beyond = LogId::new(id.term.0, last.0 + 1);
    assert_eq!(verdict(asks(beyond)), Some(name(Check::DurableFirst)));
}

/// A node votes twice in a term, as if it had lost its first vote in a crash.
#[test]
fn a_vote_forgotten_in_a_crash_is_detected() {
    let (world, leader) = settled();
    let node = world.node(leader as usize - 1);
    let (raft, mut disk) = (node.raft().cloned().unwrap(), node.disk.clone());
    let mut checks = Checks::default();
    let mut vote = |to: u64, term: u64| {
        let (cluster, from) = (ClusterId(1), NodeId(leader));
        let (to, term) = (NodeId(to), Term(term));
        let body = Body::VoteReply { granted: true };
        disk.forge(|hard_state, _| {
            (hard_state.term, hard_state.vote) = (term, Some(to));
        });
        let message = Message {
            cluster,
            from,
            to,
            term,
            body,
        };
        checks.on_send(&raft, &disk, &message);
        checks.violation().map(|violation| violation.check)
    };
    assert_eq!(vote(7, 5), None);
    assert_eq!(vote(7, 5), None, "the same again");
    assert_eq!(vote(8, 6), None, "another term");
    assert_eq!(vote(7, 6), Some(name(Check::OneVote)));
}

#[test]
fn a_committed_entry_that_disks_remove_is_detected_at_once() {
    let (mut world, leader) = settled();
    for node in others(leader) {
        let removes = raftwerk_core::Write {
            cut_from: Some(Index(3)),
            ..nothing()
        };
        world.nodes[node as usize - 1].disk.submit(removes, 0);
    }
    let found = failing_checks(&mut world, 100_000);
    assert!(found.contains(name(Check::MajorityOnDisk)), "{found:?}");
}

/// An empty write that no core is waiting for.
fn nothing() -> raftwerk_core::Write {
    raftwerk_core::Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: None,
        cut_from: None,
        append: Entries::default(),
        trim_to: None,
        must_sync: true,
    }
}

#[test]
fn a_wrong_order_in_a_drain_is_detected() {
    let mut checks = Checks::default();
    let mut reached = 0;
    let apply = Output::Apply {
        from: Index(1),
        to: Index(1),
    };
    checks.on_output(1, Time(0), 0, &mut reached, &apply);
    assert_eq!(checks.violation(), None);
    checks.on_output(1, Time(0), 1, &mut reached, &Output::Write(nothing()));
    assert_eq!(
        checks.violation().map(|v| v.check),
        Some(name(Check::DrainOrder))
    );
}

#[test]
fn a_stalled_cluster_is_detected() {
    let (mut world, _) = settled();
    // No message ever arrives, but there is no fault that could be healed.
    world.network.model.delay_min = 60_000_000;
    world.network.model.delay_max = 60_000_000;
    heal(&mut world);
    assert_eq!(
        world.violation().map(|v| v.check),
        Some(name(Check::Progress))
    );
}

#[test]
fn every_check_has_a_name_of_its_own_and_a_statement() {
    let names: BTreeSet<&str> = ALL.iter().map(|(_, name, _)| *name).collect();
    assert_eq!(names.len(), ALL.len());
    assert!(
        ALL.iter()
            .all(|(_, _, key)| crate::text::get(key).ends_with('.'))
    );
    let mut checks = Checks::default();
    assert!(checks.view().iter().all(|check| check.holds));
    checks.fail(Check::LogMatching, "seen".into());
    checks.fail(Check::OneVote, "later".into());
    let broken: Vec<_> = checks
        .view()
        .into_iter()
        .filter(|check| !check.holds)
        .collect();
    assert_eq!(broken.len(), 1, "only the first is kept");
    assert_eq!(broken[0].name, "Log matching");
}
