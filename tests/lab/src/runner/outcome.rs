//! The result of a run.

use super::{CheckError, Context, Counters, Script, catch_panic};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{Claim, History, PANIC, Run, Violation, describe_check};
use raftwerk_wire::ids::GroupId;

/// The check name for violations outside a single group.
pub(super) const CLUSTER_CHECK: &str = "Ranges";

/// The title of a check, as the web UI shows it. Links and JSON output use `name` itself.
#[must_use]
pub fn check_title(name: &str) -> &str {
    match describe_check(name) {
        Some((title, _)) => title,
        None if name == CLUSTER_CHECK => "Cluster check",
        None => name,
    }
}

/// The result of a run.
#[derive(Clone)]
pub struct Outcome {
    /// Replays the run.
    pub script: Script,
    /// Totals, and the situations that the run reached.
    pub counters: Counters,
    /// The first failed check or panic.
    pub violation: Option<Violation>,
    /// Why a checker could not decide, or which expected counter was not reached. Such a run does not pass.
    pub inconclusive: Option<String>,
    /// The actions that were impossible or already in effect, with their times.
    pub skipped: Vec<(u64, Event)>,
    /// The final state hash of `main`, or 0 after a panic.
    pub hash: u64,
    /// The group in which the violation shows, or else `main`.
    pub(super) group: GroupId,
    run: Option<Run>,
}

impl Outcome {
    /// `error` is the check and message that ended the run early.
    pub(super) fn new(
        mut script: Script,
        mut cx: Context,
        error: Option<(&'static str, CheckError)>,
    ) -> Outcome {
        cx.count_totals();
        let has_panicked = matches!(error, Some((PANIC, _)));
        let event = cx.counters.get("run.events");
        let mut failed_group = error.as_ref().and_then(|(_, err)| err.group);
        let cluster_violation = error.map(|(check, err)| Violation {
            check,
            detail: err.to_string(),
            event,
        });
        // A violation inside a Raft group is more specific, so it takes precedence.
        let group_violation = cx.cluster.incarnations().find_map(|group| {
            let mut violation = group.violation()?.clone();
            failed_group = Some(group.incarnation().0);
            if script.profile.is_cluster() {
                violation.detail = format!("group {}: {}", group.incarnation().0, violation.detail);
            }
            Some(violation)
        });
        // A single group generates its own faults, so copy them into the script and the counters.
        let run = (!script.profile.is_cluster()).then(|| cx.cluster.run_of(MAIN));
        if let Some(run) = &run {
            script.load(run);
        }
        for (class, count) in cx.cluster.group(MAIN).injected().by_class() {
            cx.count(class, count);
        }
        let mut expected = script.expected.iter();
        let missed = expected.find(|name| cx.counters.get(name) == 0);
        let missed = missed.map(|name| format!("the script does not reach `{name}`"));
        Outcome {
            script,
            violation: group_violation.or(cluster_violation),
            hash: if has_panicked {
                0
            } else {
                cx.cluster.group(MAIN).hash()
            },
            counters: cx.counters,
            inconclusive: cx.inconclusive.or(missed),
            skipped: cx.skipped,
            group: failed_group.unwrap_or(MAIN),
            run,
        }
    }

    /// The outcome of a panic that left no readable state, such as one at startup.
    pub(super) fn without_state(script: Script, detail: String) -> Outcome {
        Outcome {
            script,
            counters: Counters::default(),
            violation: Some(Violation {
                check: PANIC,
                detail,
                event: 0,
            }),
            inconclusive: None,
            skipped: Vec::new(),
            hash: 0,
            group: MAIN,
            run: None,
        }
    }

    /// Why the run did not pass.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        match &self.violation {
            Some(violation) => Some(format!(
                "{}, event {}: {}",
                check_title(violation.check),
                violation.event,
                violation.detail
            )),
            None => self.inconclusive.clone(),
        }
    }

    /// Whether both runs fail the same check, so that one reproduces the other.
    #[must_use]
    pub fn fails_like(&self, other: &Outcome) -> bool {
        // A run that passes or is inconclusive matches no other.
        let (Some(ours), Some(theirs)) = (&self.violation, &other.violation) else {
            return false;
        };
        // These two checks cover many unrelated failures, so their messages must match too.
        let is_specific = ![CLUSTER_CHECK, PANIC].contains(&ours.check);
        ours.check == theirs.check && (is_specific || summary(ours).eq(summary(theirs)))
    }

    /// A single-group run in the playground's format. Only the outcome of a replay has the event numbers
    /// and fingerprint that the playground will compute.
    #[must_use]
    pub fn playground_run(&self) -> Option<Run> {
        let mut run = self.run.clone()?;
        // A panic would stop the web UI too, so the run ends one event earlier.
        if let Some(panic) = self
            .violation
            .as_ref()
            .filter(|violation| violation.check == PANIC)
        {
            // The fingerprint is not known yet, so replay the run up to the claimed event.
            run.claim = Some(Claim {
                check: PANIC.into(),
                detail: panic.detail.clone(),
                event: panic.event.saturating_sub(1),
                fingerprint: 0,
            });
            let fingerprint = catch_panic(|| History::of_run(&run).fingerprint());
            run.claim.as_mut()?.fingerprint = fingerprint.unwrap_or_default().into();
        }
        Some(run)
    }
}

/// The words of a message up to its first colon, without IDs and keys.
fn summary(violation: &Violation) -> impl Iterator<Item = &str> {
    let summary = violation.detail.split(':').next().unwrap_or_default();
    summary
        .split(' ')
        .filter(|word| !word.contains(char::is_numeric))
}
