//! Shows that every check can fail (pitfall X6): each test corrupts a world and expects a report.

mod leader;
mod members;
mod responses;
mod snapshots;
mod tickets;
mod timers;

use super::{ALL, Check, Checks};
use crate::base::action::{Action, Op};
use crate::base::setup::Setup;
use crate::world::World;
use crate::world::heal::heal;
use raftwerk_core::trace::Role;
use raftwerk_core::{
    AppendResult, Body, ClusterId, Entries, EntryBody, Index, Lane, LogId, Message, NodeId, Output,
    Round, Term, Time, WriteSeq,
};
use raftwerk_kv::{Command, Request};
use raftwerk_wire::ids::GroupId;
use std::collections::BTreeSet;

fn check_name(check: Check) -> &'static str {
    ALL.iter()
        .find(|(listed, ..)| *listed == check)
        .expect("every check is listed")
        .1
}

/// Three nodes that have elected a leader and committed x=1, then x=2. Also returns the leader.
fn stable_cluster() -> (World, u64) {
    stable_cluster_with_seed(11)
}

fn stable_cluster_with_seed(seed: u64) -> (World, u64) {
    let mut world = World::new(&Setup::playground(3, seed));
    // Durations are in simulated microseconds.
    run(&mut world, 2_000_000);
    let leader = world.main().newest_leader().unwrap();
    for value in ["1", "2"] {
        send_request(
            &mut world,
            leader,
            Op::Put {
                key: "x".into(),
                value: value.into(),
            },
        );
        run(&mut world, 400_000);
    }
    assert_eq!(world.main().violation(), None);
    (world, leader)
}

/// The client that `send_request` uses.
const CLIENT: u64 = 1;

fn send_request(world: &mut World, node: u64, op: Op) {
    world
        .main_mut()
        .act(&Action::Request {
            client: CLIENT,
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
                .main_mut()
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

/// One of the two followers in a cluster of three.
fn a_follower(leader: u64) -> u64 {
    leader % 3 + 1
}

fn followers(leader: u64) -> impl Iterator<Item = u64> {
    (1..=3).filter(move |node| *node != leader)
}

/// Isolates the leader, then erases the other nodes' logs and votes and lowers their terms by
/// `term_decrease`.
fn erase_followers(world: &mut World, leader: u64, term_decrease: u64) {
    world.main_mut().act(&Action::Isolate(leader)).unwrap();
    for node in followers(leader) {
        world.main_mut().act(&Action::Crash(node)).unwrap();
        world.main_mut().nodes[node as usize - 1]
            .disk
            .forge(|hard_state, entries| {
                hard_state.term = Term(hard_state.term.0 - term_decrease);
                hard_state.vote = None;
                // Keep only the initial membership.
                entries.truncate(1);
            });
        world.main_mut().act(&Action::Restart(node)).unwrap();
    }
}

#[test]
fn detects_two_leaders_in_one_term() {
    // With some seeds the two nodes split the vote and elect a leader in a later term.
    let seen = (1..20).any(|seed| {
        let (mut world, leader) = stable_cluster_with_seed(seed);
        // The followers go back one term, so their next election is for the leader's term.
        let term_decrease = 1;
        erase_followers(&mut world, leader, term_decrease);
        failing_checks(&mut world, 2_000_000).contains(check_name(Check::ElectionSafety))
    });
    assert!(seen);
}

/// Two followers lose their logs, and then elect one of themselves.
#[test]
fn detects_leader_missing_committed_entries() {
    let (mut world, leader) = stable_cluster();
    let term_decrease = 0;
    erase_followers(&mut world, leader, term_decrease);
    let found = failing_checks(&mut world, 3_000_000);
    assert!(
        found.contains(check_name(Check::LeaderCompleteness)),
        "{found:?}"
    );
    assert!(
        found.contains(check_name(Check::CommittedStays)),
        "{found:?}"
    );
}

/// A follower restarts with a different command under an existing entry ID.
#[test]
fn detects_entry_changed_on_disk() {
    let (mut world, leader) = stable_cluster();
    let node = a_follower(leader);
    world.main_mut().act(&Action::Crash(node)).unwrap();
    world.main_mut().nodes[node as usize - 1]
        .disk
        .forge(|_, entries| {
            let last = entries.len() - 1;
            let bytes = Request::from(Command::put("x", "forged")).encode();
            entries.get_mut(last).unwrap().body = EntryBody::Command(bytes.into());
        });
    world.main_mut().act(&Action::Restart(node)).unwrap();
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some(check_name(Check::LogMatching))
    );
}

#[test]
fn detects_inconsistent_disk() {
    // A follower restarts with log entries whose term is above its currentTerm.
    let (mut world, leader) = stable_cluster();
    let node = a_follower(leader);
    world.main_mut().act(&Action::Crash(node)).unwrap();
    world.main_mut().nodes[node as usize - 1]
        .disk
        .forge(|hard_state, _| hard_state.term = Term(0));
    world.main_mut().act(&Action::Restart(node)).unwrap();
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some(check_name(Check::Node))
    );
}

#[test]
fn detects_committed_entry_lost_from_disks() {
    let (mut world, leader) = stable_cluster();
    // Both followers' disks lose all but their first two entries, and with them committed writes.
    for node in followers(leader) {
        world.main_mut().nodes[node as usize - 1]
            .disk
            .forge(|_, entries| entries.truncate(2));
    }
    world.main_mut().check_everything();
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some(check_name(Check::MajorityOnDisk))
    );
}

#[test]
fn detects_diverged_state_machine() {
    let (mut world, leader) = stable_cluster();
    let node = a_follower(leader);
    world.main_mut().act(&Action::Crash(node)).unwrap();
    world.main_mut().act(&Action::Restart(node)).unwrap();
    // Restart the follower's replica with a store that has applied an entry that is not in the log.
    let replica = world.main().replica(node).unwrap().replica().unwrap();
    let mut store = replica.store().clone();
    let index = 1;
    let timestamp = 0;
    store.apply(index, timestamp, b"junk");
    let options = raftwerk_node::ReplicaOptions::default();
    let replica = raftwerk_node::Replica::new(replica.raft().clone(), store, options);
    let now = world.now();
    let group = 0;
    let start = raftwerk_node::node::Input::Start(GroupId(group), replica.into());
    world
        .main_mut()
        .node_mut(node as usize - 1)
        .send_input(now, start);
    let found = failing_checks(&mut world, 1_000_000);
    assert!(found.contains(check_name(Check::SameState)), "{found:?}");
}

/// Falsifies the checker's record of the leader's previous state, so that its real state looks like
/// an illegal transition.
#[test]
fn detects_invalid_state_transitions() {
    let failures_after = |change: fn(&mut super::NodeSummary)| {
        let (mut world, leader) = stable_cluster();
        change(&mut world.main_mut().nodes[leader as usize - 1].summary);
        failing_checks(&mut world, 200_000)
    };
    // The commit index and the term seem to go back, and the vote seems to change within a term.
    let failed = failures_after(|summary| summary.commit += 5);
    assert!(failed.contains(check_name(Check::Monotonic)), "{failed:?}");
    let failed = failures_after(|summary| summary.term += 1);
    assert!(failed.contains(check_name(Check::Monotonic)), "{failed:?}");
    let failed = failures_after(|summary| summary.vote = Some(NodeId(9)));
    assert!(failed.contains(check_name(Check::OneVote)), "{failed:?}");
    // Commit rule: pretend that the leader is one term ahead of its entries and has just advanced
    // its commit index.
    let (mut world, leader) = stable_cluster();
    let summary = world.main().nodes[leader as usize - 1].summary;
    let raft = world.main().raft(leader).cloned().unwrap();
    let after = super::NodeSummary {
        term: summary.term + 1,
        ..summary
    };
    let before = super::NodeSummary {
        commit: summary.commit - 1,
        ..after
    };
    let group = &mut world.groups[crate::world::event_loop::MAIN_INDEX];
    group
        .checks
        .on_commit_advanced(&group.nodes, leader, &raft, &before, &after);
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some(check_name(Check::CommitRule))
    );
    // Leader Append-Only: pretend that the leader's log was one entry longer before.
    let failed = failures_after(|summary| {
        assert_eq!(summary.role, Role::Leader);
        summary.last.index = summary.last.index.next();
    });
    assert!(failed.contains(check_name(Check::AppendOnly)), "{failed:?}");
}

/// Acknowledgements, votes and RequestVotes must not promise more than the sender's disk holds.
#[test]
fn detects_message_sent_before_durable() {
    let (world, leader) = stable_cluster();
    let node = world.main().replica(leader).unwrap();
    let raft = node.raft().cloned().unwrap();
    let to_follower = |body| Message {
        cluster: ClusterId(1),
        from: NodeId(leader),
        to: NodeId(a_follower(leader)),
        term: raft.view().term(),
        body,
    };
    // An AppendEntries acknowledgement up to `durable`. The check ignores the other fields.
    let accepted = |durable| Body::AppendReply {
        lane: Lane::default(),
        round: Round(1),
        result: AppendResult::Accepted {
            durable,
            received: durable,
        },
        token: raftwerk_core::AgeToken::default(),
    };
    let last_id = raft.view().last();
    let last = last_id.index;
    // Returns the check that fails if the leader sends this message.
    let failure = |body| {
        let mut checks = Checks::default();
        checks.on_send(&raft, &node.disk, &to_follower(body));
        checks.violation().map(|violation| violation.check)
    };
    assert_eq!(failure(accepted(last)), None);
    assert_eq!(
        failure(accepted(last.next())),
        Some(check_name(Check::DurableFirst))
    );
    assert_eq!(failure(Body::VoteReply { granted: false }), None);
    let granted = Body::VoteReply { granted: true };
    assert_eq!(
        failure(granted),
        Some(check_name(Check::DurableFirst)),
        "the vote on the leader's disk is for itself, not for the recipient"
    );
    let request_vote = |last| Body::Vote {
        last,
        transfer: false,
    };
    assert_eq!(failure(request_vote(last_id)), None);
    let beyond_disk = LogId::new(last_id.term.0, last.0 + 1);
    assert_eq!(
        failure(request_vote(beyond_disk)),
        Some(check_name(Check::DurableFirst))
    );
}

/// A node votes twice in a term, as if it had lost its first vote in a crash.
#[test]
fn detects_second_vote_in_term() {
    let (world, leader) = stable_cluster();
    let node = world.main().replica(leader).unwrap();
    let raft = node.raft().cloned().unwrap();
    let mut disk = node.disk.clone();
    let mut checks = Checks::default();
    // Persists and sends a vote for node `to` in `term`. Returns the check that fails, if any.
    let mut vote = |to: u64, term: u64| {
        let cluster = ClusterId(1);
        let from = NodeId(leader);
        let to = NodeId(to);
        let term = Term(term);
        let body = Body::VoteReply { granted: true };
        disk.forge(|hard_state, _| {
            hard_state.term = term;
            hard_state.vote = Some(to);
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
    let first_candidate = 7;
    let second_candidate = 8;
    let term = 5;
    assert_eq!(vote(first_candidate, term), None);
    assert_eq!(vote(first_candidate, term), None, "a vote may be repeated");
    assert_eq!(
        vote(second_candidate, term + 1),
        None,
        "a new term allows a new vote"
    );
    assert_eq!(
        vote(first_candidate, term + 1),
        Some(check_name(Check::OneVote))
    );
}

#[test]
fn detects_truncation_of_committed_entry() {
    let (mut world, leader) = stable_cluster();
    // Both followers drop the committed entries from index 3 on.
    for node in followers(leader) {
        let truncation = raftwerk_core::Write {
            cut_from: Some(Index(3)),
            ..empty_write()
        };
        let no_cause = 0;
        world.main_mut().nodes[node as usize - 1]
            .disk
            .submit(truncation, no_cause);
    }
    let found = failing_checks(&mut world, 100_000);
    assert!(
        found.contains(check_name(Check::MajorityOnDisk)),
        "{found:?}"
    );
}

/// An empty write that no core is waiting for.
fn empty_write() -> raftwerk_core::Write {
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

/// Within one batch of outputs, a disk write must come before entries to apply.
#[test]
fn detects_outputs_out_of_order() {
    let mut checks = Checks::default();
    // `on_output` keeps the previous output's place in the required order here.
    let mut last_rank = 0;
    let apply = Output::Apply {
        from: Index(1),
        to: Index(1),
    };
    let node = 1;
    let now = Time(0);
    let last_emitted_index = 0;
    checks.on_output(node, now, last_emitted_index, &mut last_rank, &apply);
    assert_eq!(checks.violation(), None);
    // A write in the same batch comes too late: writes must precede entries to apply.
    let last_emitted_index = 1;
    let write = Output::Write(empty_write());
    checks.on_output(node, now, last_emitted_index, &mut last_rank, &write);
    assert_eq!(
        checks.violation().map(|violation| violation.check),
        Some(check_name(Check::DrainOrder))
    );
}

#[test]
fn detects_stalled_cluster() {
    let (mut world, _) = stable_cluster();
    // No message ever arrives, but there is no fault that could be healed.
    world.network.model.delay_min = 60_000_000;
    world.network.model.delay_max = 60_000_000;
    heal(&mut world);
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some(check_name(Check::Progress))
    );
}

#[test]
fn checks_have_unique_names_and_statements() {
    let names: BTreeSet<&str> = ALL.iter().map(|(_, check_name, _)| *check_name).collect();
    assert_eq!(names.len(), ALL.len());
    assert!(
        ALL.iter()
            .all(|(_, _, key)| crate::base::text::get(key).ends_with('.'))
    );
    let mut checks = Checks::default();
    // Of two violations, the view shows only the first.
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
