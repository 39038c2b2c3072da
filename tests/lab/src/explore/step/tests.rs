//! Tests per-step checks in isolation, since a search might fail another check first.

use super::*;
use crate::explore::scopes;
use raftwerk_core::{Index, Lane, LogId, SnapshotMeta, Term};

/// The `collect_trace` argument of `Host::run`.
const WITHOUT_TRACE: bool = false;

fn env() -> Environment {
    scopes()[0].env()
}

/// An empty step result for the first node.
fn empty_result(env: &Environment) -> StepResult {
    StepResult {
        host: Host::first_boot(NodeId(1), env).expect("the node boots"),
        sends: Vec::new(),
        outputs: Vec::new(),
        events: Vec::new(),
        is_rejected: false,
        finding: None,
    }
}

fn check_name(finding: Option<Finding>) -> &'static str {
    finding.expect("no violation was found").check
}

#[test]
fn write_after_disk_failure_is_detected() {
    let env = env();
    let mut host = empty_result(&env).host;
    // Do not tell the core, or it would fence itself.
    host.has_disk_failed = true;
    let result = host.run(Input::Timeout, &env, WITHOUT_TRACE);
    assert_eq!(check_name(result.finding), "SilentAfterFailure");
}

#[test]
fn out_of_order_apply_is_detected() {
    let env = env();
    let mut result = empty_result(&env);
    let from = Index(3);
    let to = Index(4);
    let finding = result.handle_output(Output::Apply { from, to }, &env);
    assert_eq!(check_name(finding.err()), "AppliedInOrder");
}

#[test]
fn sending_a_missing_snapshot_is_detected() {
    let env = env();
    let meta = SnapshotMeta {
        last: LogId::new(1, 2),
        ..SnapshotMeta::default()
    };
    let stream = Output::Stream {
        to: NodeId(2),
        meta: meta.into(),
        lane: Lane {
            term: Term(1),
            membership: Index(1),
            generation: 0,
        },
    };
    let finding = empty_result(&env).handle_output(stream, &env);
    assert_eq!(check_name(finding.err()), "SendsWhatItHas");
}

#[cfg(feature = "mutants")]
#[test]
fn campaigning_learner_is_detected() {
    let mut env = env();
    env.members.voters.retain(|node| *node != NodeId(1));
    env.members.learners.push(NodeId(1));
    env.config.sabotage.0 = Some(raftwerk_core::Rule::E16Anybody);
    let result = empty_result(&env)
        .host
        .run(Input::Timeout, &env, WITHOUT_TRACE);
    assert_eq!(check_name(result.finding), "OnlyVotersCampaign");
}
