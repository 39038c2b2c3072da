//! Example traces with one error each, which the reference machine must reject under the expected
//! rule. They cover every rule that the others do not imply.
//!
//! Each case gives a node, its term and an event. `accept` appends the event to the trace.
//! `assert_rejects` also takes the start of the text of the rule that the event must violate.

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
use raftwerk_lab::trace_validation::{Machine, rules};
use std::collections::BTreeSet;

// Node IDs.
const S1: u64 = 1;
const S2: u64 = 2;
const S3: u64 = 3;
/// A node that never starts.
const S9: u64 = 9;

/// These Raft guarantees follow from the other rules (paper 5.4.3). A trace that violates one of
/// them also violates another rule, which is reported instead.
const IMPLIED: [&str; 2] = [
    "a term has at most one leader",
    "a committed entry is the same on every node, and never changes",
];

/// A valid trace prefix, and the rules tested so far.
#[derive(Clone)]
struct TraceBuilder {
    machine: Machine,
    tested: BTreeSet<&'static str>,
    /// The time on every clock.
    now: Time,
}

impl TraceBuilder {
    /// Three nodes that have just started.
    fn new() -> TraceBuilder {
        TraceBuilder::of(Machine::new(&voters(&[1, 2, 3])))
    }

    fn of(machine: Machine) -> TraceBuilder {
        let tested = BTreeSet::new();
        let now = Time(0);
        let mut trace = TraceBuilder {
            machine,
            tested,
            now,
        };
        trace.assert_rejects(
            S1,
            Term(0),
            timed_out(),
            "only a running node that is not fenced emits events",
        );
        trace.assert_rejects(
            S1,
            Term(3),
            booted(Term(3), None, INITIAL_ENTRY),
            "a new node has no term, no vote, and at most the initial",
        );
        (1..=3).for_each(|node| trace.accept(node, Term(0), booted(Term(0), None, INITIAL_ENTRY)));
        trace
    }

    /// Appends an event that must be accepted.
    fn accept(&mut self, node: u64, term: Term, kind: Kind) {
        if let Err(rejection) = self.machine.accept(&self.event(node, term, kind)) {
            panic!("{rejection}");
        }
    }

    fn event(&self, node: u64, term: Term, kind: Kind) -> Event {
        Event {
            at: self.now,
            ..event(node, term.0, kind)
        }
    }

    /// Asserts that an event would violate the rule whose text starts with `rule`. The event is not
    /// appended, and the rule is recorded as tested.
    fn assert_rejects(&mut self, node: u64, term: Term, kind: Kind, rule: &str) {
        let event = self.event(node, term, kind);
        match self.machine.clone().accept(&event) {
            Err(rejection) => {
                assert!(rejection.rule.text.starts_with(rule), "{rejection}");
                self.tested.insert(rejection.rule.text);
            }
            Ok(()) => panic!("{event:?} is accepted"),
        }
    }

    /// `node` campaigns in `term` with last entry `last`, and wins the vote of `voter`, whose last
    /// entry is `voter_last`.
    fn campaign_and_win_vote(
        &mut self,
        node: u64,
        term: Term,
        voter: u64,
        last: LogId,
        voter_last: LogId,
    ) {
        let before = self
            .machine
            .node_state(NodeId(voter))
            .expect("the voter has started");
        self.accept(node, term, started_election(last));
        self.accept(node, term, released(Held::OwnVote));
        self.accept(node, term, counted_vote(node, VotesSoFar(1)));
        self.accept(
            voter,
            term,
            saw_higher_term(before.role, node, before.term, term),
        );
        self.accept(voter, term, granted_vote(node, term, last, voter_last));
        self.accept(voter, term, released(Held::Vote(NodeId(node))));
        self.accept(node, term, counted_vote(voter, VotesSoFar(2)));
    }

    /// S1 leads term 1, and its no-op entry is on the disks of S1 and S2 and committed by S1.
    fn with_leader() -> TraceBuilder {
        let mut trace = TraceBuilder::new();
        trace.campaign_and_win_vote(S1, Term(1), S2, INITIAL_ENTRY, INITIAL_ENTRY);
        trace.accept(S1, Term(1), became_leader(&[S1, S2]));
        trace.accept(
            S1,
            Term(1),
            Kind::AppendedNoop {
                id: log_id(Term(1), Index(2)),
            },
        );
        trace.accept(S1, Term(1), persisted(Index(2)));
        trace.accept(
            S2,
            Term(1),
            accepted_append(S1, INITIAL_ENTRY, Index(2), NewEntries(1)),
        );
        trace.accept(S2, Term(1), persisted(Index(2)));
        trace.accept(S1, Term(1), matched(S2, Index(2)));
        trace.accept(
            S1,
            Term(1),
            committed_by_quorum(Index(0), Index(2), &[(S1, 2), (S2, 2), (S3, 0)]),
        );
        trace
    }
}

#[test]
fn every_rule_rejects_a_trace_that_violates_it() {
    let tested_rules = [
        elections::elections(),
        replication::replication(),
        members::members_and_transfer(),
        recovery::snapshots(),
        recovery::corruption(),
        recovery::quiet_period(),
    ];
    let mut untested: BTreeSet<&str> = rules().iter().map(|rule| rule.text).collect();
    tested_rules.iter().flatten().for_each(|rule| {
        untested.remove(rule);
    });
    assert_eq!(untested, BTreeSet::from(IMPLIED));
}
