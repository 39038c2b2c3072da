//! Tests that tickets resolved twice, incorrectly or never are detected in the offending step.

use super::super::{Check, Checks, TicketKind};
use super::{a_follower, check_name, failing_checks, followers, run, send_request, stable_cluster};
use crate::base::action::{Action, Op};
use crate::world::heal::heal;
use raftwerk_core::{Index, LogId, Outcome, Output, Refusal, Ticket};
use raftwerk_wire::client::ReadMode;

fn put() -> Op {
    Op::Put {
        key: "y".into(),
        value: "1".into(),
    }
}

/// The core's report of the outcome of the request with this ID.
fn settled_output(ticket: u64, outcome: Outcome) -> Output {
    let ticket = Ticket(ticket);
    Output::Settled { ticket, outcome }
}

/// The check that fails when node 1 emits `outputs` after it accepted a request of this `kind` as
/// ticket 7. A ticket is the ID under which the core reports a request's outcome.
fn failure(kind: TicketKind, outputs: &[Output]) -> Option<&'static str> {
    let mut checks = Checks::default();
    // Commit index 1 in term 0, and indexes 2 and 3 in term 1.
    for term in [0, 1, 1] {
        let hash = 0;
        let leader_term = 1;
        let quorum = Default::default();
        checks
            .global_log
            .commit(super::super::global_log::CommitRecord {
                term,
                hash,
                leader_term,
                quorum,
            });
    }
    let node = 1;
    let last_emitted_index = 2;
    checks.on_ticket_opened(node, Ticket(7), kind);
    for output in outputs {
        checks.check_ticket_resolution(node, last_emitted_index, output);
    }
    checks.violation().map(|violation| violation.check)
}

/// Each accepted request, identified by its ticket, gets exactly one outcome of the right kind.
#[test]
fn detects_duplicate_or_mismatched_resolution() {
    let violation_name = Some(check_name(Check::Tickets));
    let ticket = Ticket(7);
    let index = Index(2);
    let until = None;
    let read_at = Output::ReadAt {
        ticket,
        index,
        until,
    };
    let read_failed = Output::ReadFailed {
        ticket,
        why: Refusal::LeaderLost,
    };
    let entry = TicketKind::Entry(LogId::new(1, 2));
    let unknown = settled_output(7, Outcome::Unknown);
    // A read and a proposal each get one outcome of their own kind.
    assert_eq!(
        failure(TicketKind::Read, std::slice::from_ref(&read_at)),
        None
    );
    assert_eq!(failure(entry, std::slice::from_ref(&unknown)), None);
    // A request gets two outcomes.
    for twice in [[&read_at, &read_failed], [&read_failed, &read_at]] {
        assert_eq!(
            failure(TicketKind::Read, &twice.map(Clone::clone)),
            violation_name
        );
    }
    assert_eq!(
        failure(entry, &[unknown.clone(), unknown.clone()]),
        violation_name
    );
    // A proposal gets the outcome of a read, and a read that of a proposal.
    assert_eq!(failure(entry, &[read_at]), violation_name);
    assert_eq!(failure(TicketKind::Read, &[unknown]), violation_name);
    // The outcome is for ticket 8, but only ticket 7 is open.
    assert_eq!(
        failure(entry, &[settled_output(8, Outcome::Unknown)]),
        violation_name
    );
}

/// The outcome reported for a proposal's request ID (its ticket) must be about that proposal's
/// entry, and agree with the committed log (pitfall R22).
#[test]
fn detects_wrong_proposal_outcome() {
    let violation_name = Some(check_name(Check::Tickets));
    // In `failure`, the open ticket is 7, indexes up to 3 are committed, and indexes up to 2 have
    // been emitted for applying.
    let entry = |index| TicketKind::Entry(LogId::new(1, index));
    let committed = |index| settled_output(7, Outcome::Committed(LogId::new(1, index)));
    assert_eq!(failure(entry(2), &[committed(2)]), None);
    assert_eq!(
        failure(entry(2), &[committed(3)]),
        violation_name,
        "another entry"
    );
    assert_eq!(
        failure(entry(3), &[committed(3)]),
        violation_name,
        "not emitted for applying"
    );
    assert_eq!(
        failure(entry(4), &[committed(4)]),
        violation_name,
        "not committed"
    );
    // Entry 3 is committed, so it must not be reported as lost. Entry 4 may be.
    assert_eq!(
        failure(entry(3), &[settled_output(7, Outcome::Lost)]),
        violation_name
    );
    assert_eq!(failure(entry(4), &[settled_output(7, Outcome::Lost)]), None);
}

#[test]
fn detects_commit_of_entry_reported_lost() {
    let mut checks = Checks::default();
    let id = LogId::new(1, 4);
    // The node reports its proposal as lost. Another entry may then be committed at that index, but
    // the proposal's own entry may not.
    let node = 1;
    let last_emitted_index = 0;
    checks.on_ticket_opened(node, Ticket(7), TicketKind::Entry(id));
    checks.check_ticket_resolution(node, last_emitted_index, &settled_output(7, Outcome::Lost));
    checks.on_committed(LogId::new(2, 4));
    assert_eq!(checks.violation(), None);
    checks.on_committed(id);
    assert_eq!(
        checks.violation().map(|violation| violation.check),
        Some(check_name(Check::Tickets))
    );
}

/// A request ID (ticket) leaks if it stays unresolved although the core is not working on it.
#[test]
fn detects_leaked_ticket() {
    let (world, leader) = stable_cluster();
    let raft = world.main().raft(leader).unwrap();
    let last = raft.view().last();
    let follower = a_follower(leader);
    let unappended_entry = |term| TicketKind::Entry(LogId::new(term, last.index.0 + 1));
    // Each case opens a ticket that the node's core is not working on: a read that it never
    // received, an entry that it has already applied, or an entry that it never appended.
    let cases = [
        (leader, TicketKind::Read),
        (leader, TicketKind::Entry(last)),
        (leader, unappended_entry(last.term.0 - 1)),
        (follower, TicketKind::Read),
        (follower, unappended_entry(last.term.0)),
    ];
    for (node, leaked_kind) in cases {
        let mut world = world.clone();
        let unused_ticket = Ticket(1 << 40);
        world
            .main_mut()
            .checks
            .on_ticket_opened(node, unused_ticket, leaked_kind);
        let found = failing_checks(&mut world, 200_000);
        let seen = found.contains(check_name(Check::Tickets));
        assert!(seen, "S{node}, {leaked_kind:?}: {found:?}");
    }
    assert!(failing_checks(&mut world.clone(), 200_000).is_empty());
}

/// A node must not issue a request ID (ticket) again while it is unresolved.
#[test]
fn detects_reuse_of_open_ticket() {
    let mut checks = Checks::default();
    checks.on_ticket_opened(1, Ticket(7), TicketKind::Read);
    checks.on_ticket_opened(2, Ticket(7), TicketKind::Read);
    assert_eq!(checks.violation(), None, "tickets are numbered per node");
    checks.on_ticket_opened(1, Ticket(7), TicketKind::Read);
    assert_eq!(
        checks.violation().map(|violation| violation.check),
        Some(check_name(Check::Tickets))
    );
}

/// Without a quorum, a write and a read may stay pending. A crash drops both silently.
#[test]
fn tickets_wait_for_quorum_until_crash() {
    let (mut world, leader) = stable_cluster();
    for node in followers(leader) {
        world.main_mut().act(&Action::Crash(node)).unwrap();
    }
    send_request(&mut world, leader, put());
    let key = "y".into();
    let mode = ReadMode::Leader;
    let client = 2;
    let node = leader;
    let op = Op::Get { key, mode };
    world
        .main_mut()
        .act(&Action::Request { client, node, op })
        .unwrap();
    run(&mut world, 100_000);
    assert_eq!(world.main().violation(), None);
    assert_eq!(world.main().checks.open_tickets(), 2);
    assert!(!world.main().has_no_pending_requests());
    world.main_mut().act(&Action::Crash(leader)).unwrap();
    assert_eq!(world.main().checks.open_tickets(), 0);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
    assert!(world.main().has_no_pending_requests());
}

#[test]
fn detects_open_ticket_in_idle_cluster() {
    let (mut world, _) = stable_cluster();
    world.main_mut().report_open_requests();
    assert_eq!(world.main().violation(), None);
    // Simulate a leaked read.
    world
        .main_mut()
        .checks
        .on_ticket_opened(1, Ticket(1 << 40), TicketKind::Read);
    world.main_mut().report_open_requests();
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some(check_name(Check::Tickets))
    );
}
