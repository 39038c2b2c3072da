//! Checks the sentences against reports whose meaning is known.

use super::*;
use crate::model::periods::Phase;
use crate::model::replicas::Replicas;
use crate::source::live::aggregator::Aggregator;
use crate::source::live::health_log::HealthLog;
use crate::source::live::overview::{last_faults, overview};
use raftwerk_core::trace::Event;
use raftwerk_core::{Term, Time};
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::view::NodeView;
use std::rc::Rc;

/// Reports that arrive one second apart.
#[derive(Default)]
struct Reports {
    aggregator: Aggregator,
    now: u64,
}

impl Reports {
    /// S2 follows S1 in a cluster of three, and has committed index 10. S1 never reports.
    fn new() -> Reports {
        let mut reports = Reports::default();
        let view = NodeView {
            id: 2,
            term: 2,
            leader: Some(1),
            commit: 10,
            voters: vec![1, 2, 3],
            ..NodeView::default()
        };
        reports.send(2, ReportKind::View(Box::new(view)));
        reports
    }

    fn send(&mut self, node: u64, kind: ReportKind) {
        let report = Report {
            node,
            boot: 1,
            number: 0,
            clock: self.now,
            kind,
        };
        self.aggregator.on_report(self.now, report);
        self.now += 1_000_000;
    }

    fn event(&mut self, node: u64, kind: Kind) {
        let event = Event {
            node: NodeId(node),
            at: Time(self.now),
            term: Term(2),
            cause: Cause::Message { from: NodeId(1) },
            kind,
        };
        let view = EventView {
            id: self.now,
            step: 0,
            cause: None,
            event,
        };
        self.send(node, ReportKind::Event(Box::new(view)));
    }

    fn append(&mut self, node: u64, index: u64, voters: &[u64], learners: &[u64]) -> LogId {
        let id = LogId::new(2, index);
        let mut members = Members::of_voters(voters.iter().copied().map(NodeId));
        members
            .learners
            .extend(learners.iter().copied().map(NodeId));
        self.event(
            node,
            Kind::MembershipInForce {
                id,
                members,
                rolled_back: false,
            },
        );
        id
    }

    fn commit(&mut self, node: u64, index: u64, voters: &[u64], learners: &[u64]) {
        let id = self.append(node, index, voters, learners);
        self.event(node, Kind::MembershipCommitted { id });
    }

    fn sentences(&self) -> Vec<String> {
        let history = self.aggregator.history();
        let changes = find(history, self.now).into_iter();
        changes
            .map(|change| change.sentence(history, &Replicas::default()))
            .collect()
    }
}

#[test]
fn old_and_uncommitted_configurations_are_not_changes() {
    let mut reports = Reports::new();
    reports.commit(2, 11, &[1, 2, 3], &[4]);
    // S4 receives the whole log.
    reports.commit(4, 1, &[1], &[]);
    reports.commit(4, 5, &[1, 2, 3], &[]);
    reports.commit(4, 11, &[1, 2, 3], &[4]);
    reports.append(2, 12, &[1, 2, 3, 4], &[]);
    assert_eq!(reports.sentences(), ["S4 joins the cluster."]);
}

#[test]
fn a_new_node_is_no_witness_of_earlier_joins() {
    let mut reports = Reports::default();
    reports.commit(3, 1, &[1], &[]);
    reports.commit(3, 5, &[1], &[2]);
    reports.commit(3, 9, &[1], &[2, 3]);
    assert_eq!(reports.sentences(), ["S3 joins the cluster."]);
}

#[test]
fn a_removed_node_leaves_the_stage_and_returns_under_a_new_id() {
    let mut reports = Reports::new();
    let hello = ReportKind::Hello {
        protocol: 3,
        cluster: String::new(),
        members: [3, 4].map(|id| (id, "http://c:1".to_string())).into(),
        chaos: false,
        insecure_warning: String::new(),
    };
    reports.send(2, hello);
    reports.commit(2, 11, &[1, 2], &[]);
    reports.commit(2, 12, &[1, 2], &[4]);
    assert_eq!(
        reports.sentences(),
        [
            "S3 is removed from the cluster.",
            "S3 comes back as S4, from c:1."
        ]
    );
    assert_eq!(reports.aggregator.members_at(1), [2, 3]);
    assert_eq!(reports.aggregator.members_at(reports.now), [2, 4]);
}

#[test]
fn a_shutdown_is_one_sentence_and_no_fault() {
    let mut reports = Reports::new();
    reports.event(
        2,
        Kind::StartedElection {
            reason: ElectionReason::TimeoutNow,
            last: LogId::new(1, 10),
        },
    );
    assert!(reports.sentences().is_empty());
    let outage = Outage {
        node: 1,
        peer: None,
        start: reports.now,
        end: None,
    };
    reports.event(
        2,
        Kind::BecameLeader {
            votes: vec![NodeId(2), NodeId(3)],
        },
    );
    assert_eq!(reports.sentences(), ["S1 transfers leadership to S2."]);
    reports.aggregator.set_health(Rc::new(HealthLog {
        outages: Some(vec![outage]),
        ..HealthLog::default()
    }));
    assert_eq!(
        reports.sentences(),
        ["S1 shuts down, and transfers leadership to S2."]
    );
    assert!(
        last_faults(
            reports.aggregator.history(),
            &Replicas::default(),
            reports.now,
            9
        )
        .is_empty()
    );
}

#[test]
fn a_removed_leader_keeps_its_term_on_the_timeline() {
    let reports = Reports::new();
    let periods = overview(
        reports.aggregator.history(),
        &Replicas::default(),
        reports.now,
    )
    .periods;
    assert_eq!(periods[0].phase, Phase::Led { term: 2, leader: 1 });
}

#[test]
fn a_crash_does_not_hide_a_failure_just_after_the_restart() {
    let mut reports = Reports::new();
    reports.aggregator.on_crash(1_000, 2);
    let restarted = Report {
        node: 2,
        boot: 2,
        number: 0,
        clock: 0,
        kind: ReportKind::Cuts { to: Vec::new() },
    };
    reports.aggregator.on_report(10_500_000, restarted);
    reports.aggregator.on_stream_closed(11_000_000, 2);
    reports.now = 11_000_000;
    reports.send(3, ReportKind::Cuts { to: Vec::new() });
    reports
        .aggregator
        .on_disconnected_peers(reports.now, 3, &[2]);
    let faults = last_faults(
        reports.aggregator.history(),
        &Replicas::default(),
        reports.now,
        9,
    );
    // S2 is the only node that reports at first, so the page also loses contact.
    let texts = faults.iter().map(|fault| &fault.text);
    assert_eq!(
        Vec::from_iter(texts.filter(|text| text.starts_with("S2"))),
        ["S2 down", "S2 back", "S2 unreachable"]
    );
}
