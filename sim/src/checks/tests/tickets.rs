//! Tests that tickets resolved twice, incorrectly or never are detected in the offending step.

use super::super::{Check, Checks, TicketKind};
use super::{ask, failing_checks, name, others, run, settled};
use crate::action::{Action, Op};
use crate::heal::heal;
use raftwerk_core::{Index, LogId, Outcome, Output, Refusal, Ticket};
use raftwerk_wire::client::ReadMode;

fn put() -> Op {
    Op::Put {
        key: "y".into(),
        value: "1".into(),
    }
}

fn settles(ticket: u64, outcome: Outcome) -> Output {
    let ticket = Ticket(ticket);
    Output::Settled { ticket, outcome }
}

/// The check that fails when node 1 emits `outputs` after it accepted `taken` as ticket 7.
fn verdict(taken: TicketKind, outputs: &[Output]) -> Option<&'static str> {
    let mut checks = Checks::default();
    for term in [0, 1, 1] {
        let (hash, by, quorum) = (0, 1, Default::default());
        checks.ledger.commit(super::super::ledger::CommitRecord {
            term,
            hash,
            by,
            quorum,
        });
    }
    checks.on_taken(1, Ticket(7), taken);
    for output in outputs {
        checks.on_end(1, 2, output);
    }
    checks.violation().map(|violation| violation.check)
}

#[test]
fn a_duplicate_or_mismatched_completion_is_detected() {
    let wrong = Some(name(Check::Tickets));
    let (ticket, index) = (Ticket(7), Index(2));
    let until = None;
    let read_at = Output::ReadAt {
        ticket,
        index,
        until,
    };
    let why = Refusal::LeaderLost;
    let read_failed = Output::ReadFailed { ticket, why };
    let entry = TicketKind::Entry(LogId::new(1, 2));
    let unknown = settles(7, Outcome::Unknown);
    assert_eq!(
        verdict(TicketKind::Read, std::slice::from_ref(&read_at)),
        None
    );
    assert_eq!(verdict(entry, std::slice::from_ref(&unknown)), None);
    for twice in [[&read_at, &read_failed], [&read_failed, &read_at]] {
        assert_eq!(verdict(TicketKind::Read, &twice.map(Clone::clone)), wrong);
    }
    assert_eq!(verdict(entry, &[unknown.clone(), unknown.clone()]), wrong);
    assert_eq!(verdict(entry, &[read_at]), wrong);
    assert_eq!(verdict(TicketKind::Read, &[unknown]), wrong);
    assert_eq!(verdict(entry, &[settles(8, Outcome::Unknown)]), wrong);
}

/// Pitfall R22: a ticket is bound to one entry.
#[test]
fn an_outcome_that_is_not_the_entrys_is_detected() {
    let wrong = Some(name(Check::Tickets));
    let entry = |index| TicketKind::Entry(LogId::new(1, index));
    let committed = |index| settles(7, Outcome::Committed(LogId::new(1, index)));
    assert_eq!(verdict(entry(2), &[committed(2)]), None);
    assert_eq!(verdict(entry(2), &[committed(3)]), wrong, "another entry");
    assert_eq!(verdict(entry(3), &[committed(3)]), wrong, "not handed out");
    assert_eq!(verdict(entry(4), &[committed(4)]), wrong, "not committed");
    assert_eq!(verdict(entry(3), &[settles(7, Outcome::Lost)]), wrong);
    assert_eq!(verdict(entry(4), &[settles(7, Outcome::Lost)]), None);
}

#[test]
fn an_entry_that_was_called_lost_must_stay_lost() {
    let mut checks = Checks::default();
    let id = LogId::new(1, 4);
    checks.on_taken(1, Ticket(7), TicketKind::Entry(id));
    checks.on_end(1, 0, &settles(7, Outcome::Lost));
    checks.on_committed(LogId::new(2, 4));
    assert_eq!(checks.violation(), None);
    checks.on_committed(id);
    assert_eq!(
        checks.violation().map(|v| v.check),
        Some(name(Check::Tickets))
    );
}

#[test]
fn a_ticket_that_is_forgotten_is_detected_in_the_next_step_of_its_node() {
    let (world, leader) = settled();
    let raft = world.node(leader as usize - 1).raft().unwrap();
    let last = raft.view().last();
    let next = |term| TicketKind::Entry(LogId::new(term, last.index.0 + 1));
    let cases = [
        (leader, TicketKind::Read),
        (leader, TicketKind::Entry(last)),
        (leader, next(last.term.0 - 1)),
        (leader % 3 + 1, TicketKind::Read),
        (leader % 3 + 1, next(last.term.0)),
    ];
    for (node, forgotten) in cases {
        let mut world = world.clone();
        world.checks.on_taken(node, Ticket(1 << 40), forgotten);
        let found = failing_checks(&mut world, 200_000);
        let seen = found.contains(name(Check::Tickets));
        assert!(seen, "S{node}, {forgotten:?}: {found:?}");
    }
    assert!(failing_checks(&mut world.clone(), 200_000).is_empty());
}

#[test]
fn a_ticket_number_that_is_still_open_is_detected() {
    let mut checks = Checks::default();
    checks.on_taken(1, Ticket(7), TicketKind::Read);
    checks.on_taken(2, Ticket(7), TicketKind::Read);
    assert_eq!(checks.violation(), None, "another node, another ticket");
    checks.on_taken(1, Ticket(7), TicketKind::Read);
    assert_eq!(
        checks.violation().map(|v| v.check),
        Some(name(Check::Tickets))
    );
}

/// Without a quorum, a write and a read may stay pending. A crash drops both silently.
#[test]
fn a_ticket_may_wait_for_a_quorum_and_is_dropped_by_a_crash() {
    let (mut world, leader) = settled();
    for node in others(leader) {
        world.act(&Action::Crash(node)).unwrap();
    }
    ask(&mut world, leader, put());
    let (key, mode) = ("y".into(), ReadMode::Leader);
    let (client, node, op) = (2, leader, Op::Get { key, mode });
    world.act(&Action::Ask { client, node, op }).unwrap();
    run(&mut world, 100_000);
    assert_eq!((world.violation(), world.checks.open_tickets()), (None, 2));
    assert!(!world.is_quiet());
    world.act(&Action::Crash(leader)).unwrap();
    assert_eq!(world.checks.open_tickets(), 0);
    heal(&mut world);
    assert_eq!(world.violation(), None);
    assert!(world.is_quiet());
}

#[test]
fn an_open_ticket_in_an_idle_cluster_is_detected() {
    let (mut world, _) = settled();
    world.report_open();
    assert_eq!(world.violation(), None);
    // Simulate a leaked read.
    world.checks.on_taken(1, Ticket(1 << 40), TicketKind::Read);
    world.report_open();
    assert_eq!(
        world.violation().map(|v| v.check),
        Some(name(Check::Tickets))
    );
}
