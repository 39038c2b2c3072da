//! Example traces with one error each, which the reference machine must reject under the expected
//! rule. They cover every rule that the others do not imply.

mod elections;
mod members;
mod recovery;
mod replication;

use super::kinds::*;
use raftwerk_core::trace::{
    ElectionReason, Event, FollowerReason, Held, Kind, ReadProof, Role, Silence, SnapshotUseless,
    Step, TrustReason, VoteRefusal,
};
use raftwerk_core::{Index, LogId, NodeId, ReadPath, Round, Span, Suspicion, Term, Ticket, Time};
use raftwerk_lab::refine::{Machine, rules};
use std::collections::BTreeSet;

/// These Raft guarantees follow from the other rules (P5.4.3). A trace that violates one of them also
/// violates another rule, which is reported instead.
const IMPLIED: [&str; 2] = [
    "a term has at most one leader",
    "what is committed at a position is the same everywhere and for ever",
];

/// A valid trace prefix, and the rules tested so far.
#[derive(Clone)]
struct TraceBuilder {
    machine: Machine,
    broken: BTreeSet<&'static str>,
    /// The time on every clock.
    now: Time,
}

impl TraceBuilder {
    /// Three nodes that have just started.
    fn new() -> TraceBuilder {
        TraceBuilder::of(Machine::new(&voters(&[1, 2, 3])))
    }

    fn of(machine: Machine) -> TraceBuilder {
        let (broken, now) = (BTreeSet::new(), Time(0));
        let mut trace = TraceBuilder {
            machine,
            broken,
            now,
        };
        trace.broken(1, 0, timed_out(), "only a running node");
        trace.broken(1, 3, booted(3, None, at(0, 1)), "a new node knows no term");
        (1..=3).for_each(|node| trace.accept(node, 0, booted(0, None, at(0, 1))));
        trace
    }

    /// Appends an event that must be accepted.
    fn accept(&mut self, node: u64, term: u64, kind: Kind) {
        if let Err(rejection) = self.machine.accept(&self.event(node, term, kind)) {
            panic!("{rejection}");
        }
    }

    fn event(&self, node: u64, term: u64, kind: Kind) -> Event {
        Event {
            at: self.now,
            ..event(node, term, kind)
        }
    }

    /// Asserts that an event would violate `rule`, without appending it.
    fn broken(&mut self, node: u64, term: u64, kind: Kind, rule: &str) {
        let event = self.event(node, term, kind);
        match self.machine.clone().accept(&event) {
            Err(rejection) => {
                assert!(rejection.rule.says.starts_with(rule), "{rejection}");
                self.broken.insert(rejection.rule.says);
            }
            Ok(()) => panic!("{event:?} is accepted"),
        }
    }

    /// A node campaigns in a term, and another one votes for it.
    fn campaign(&mut self, node: u64, term: u64, voter: u64, last: LogId, mine: LogId) {
        let before = self
            .machine
            .node_state(NodeId(voter))
            .expect("it has started");
        self.accept(node, term, started(last));
        self.accept(node, term, released(Held::OwnVote));
        self.accept(node, term, counted(node, 1));
        self.accept(voter, term, higher(before.role, node, before.term.0, term));
        self.accept(voter, term, granted(node, term, last, mine));
        self.accept(voter, term, released(Held::Vote(NodeId(node))));
        self.accept(node, term, counted(voter, 2));
    }

    /// S1 leads term 1, and its no-op entry is on the disks of S1 and S2 and committed by S1.
    fn led() -> TraceBuilder {
        let mut trace = TraceBuilder::new();
        trace.campaign(1, 1, 2, at(0, 1), at(0, 1));
        trace.accept(1, 1, leads(&[1, 2]));
        trace.accept(1, 1, Kind::AppendedNoop { id: at(1, 2) });
        trace.accept(1, 1, persisted(2));
        trace.accept(2, 1, accepted(1, at(0, 1), 2, 1));
        trace.accept(2, 1, persisted(2));
        trace.accept(1, 1, matched(2, 2));
        trace.accept(1, 1, by_counting(0, 2, &[(1, 2), (2, 2), (3, 0)]));
        trace
    }
}

#[test]
fn every_rule_rejects_a_trace_that_violates_it() {
    let parts = [
        elections::elections(),
        replication::replication(),
        members::members_and_transfer(),
        recovery::snapshots(),
        recovery::rot(),
        recovery::quiet_period(),
    ];
    let mut left: BTreeSet<&str> = rules().iter().map(|rule| rule.says).collect();
    parts.iter().flatten().for_each(|rule| {
        left.remove(rule);
    });
    assert_eq!(left, BTreeSet::from(IMPLIED));
}
