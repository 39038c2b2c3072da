//! A single-group run: its setup, timed actions and expected result. It is stored as a
//! [`Recording`].
//!
//! An action follows all events up to its time, and further actions at that time follow
//! immediately. An impossible action is skipped.

mod replay;

use crate::base::action::TimedAction;
use crate::base::setup::{FaultPlan, Setup, Workload};
use crate::history::recording::{Recording, RecordingError};
use crate::world::World;
use crate::world::group::GroupView;
use serde::{Deserialize, Serialize};

/// The violation that a replay should reproduce.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The failed check, or [`PANIC`].
    pub check: String,
    /// The violation's message.
    pub detail: String,
    /// The failing event, or the last event before a panic.
    pub event: u64,
    /// The [fingerprint](GroupView::fingerprint) after that event, or 0 if it is unknown.
    #[serde(rename = "hash")]
    pub fingerprint: u64,
}

impl Claim {
    /// Whether a replay with this fingerprint may be the claimed run.
    #[must_use]
    pub fn allows(&self, fingerprint: u64) -> bool {
        [0, fingerprint].contains(&self.fingerprint)
    }
}

/// A linear run: everything that is needed to replay it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The initial configuration.
    pub setup: Setup,
    /// The actions, in order.
    #[serde(rename = "acts")]
    pub actions: Vec<TimedAction>,
    /// The end time, in microseconds.
    pub until: u64,
    /// The expected violation.
    pub claim: Option<Claim>,
}

/// The check name for a panic.
pub const PANIC: &str = "Panic";

impl Run {
    /// Converts a world's journal into a run. Random faults and operations become explicit actions.
    #[must_use]
    pub fn of(world: &World) -> Run {
        Run::of_group(world.main())
    }

    /// Converts one Raft group's recorded actions into a run that needs no fault plan or workload.
    pub(crate) fn of_group(group: GroupView) -> Run {
        let plan = &group.initial_setup.faults;
        // The recorded actions replace all random faults, so the new fault plan keeps only
        // `permanent_failure`: the ID of a node that crashes and stays down, or 0 for none. The
        // final liveness checks need that ID to test that the cluster replaces the node. If the run
        // has random membership changes (`churn`), they skip that test and restart the node, so the
        // ID is not kept.
        let is_failure_permanent = !plan.churn.changes_membership();
        let faults = FaultPlan {
            permanent_failure: if is_failure_permanent {
                plan.permanent_failure
            } else {
                0
            },
            permanent_failure_at: if is_failure_permanent {
                plan.permanent_failure_at
            } else {
                0
            },
            ..FaultPlan::default()
        };
        let setup = Setup {
            faults,
            workload: Workload::default(),
            ..(*group.initial_setup).clone()
        };
        let claim = group.violation().map(|violation| Claim {
            check: violation.check.to_string(),
            detail: violation.detail.clone(),
            event: group.events(),
            fingerprint: group.fingerprint().into(),
        });
        Run {
            setup,
            actions: group.journal().to_vec(),
            until: group.world.now() - group.created_at,
            claim,
        }
    }

    /// Encodes the run in URL-safe characters.
    #[must_use]
    pub fn to_token(&self) -> String {
        Recording::from(self.clone()).to_token()
    }

    /// Decodes a run, or a URL that contains one.
    ///
    /// # Errors
    /// The token is corrupt or unsupported, or exceeds a limit.
    pub fn from_token(text: &str) -> Result<Run, RecordingError> {
        Recording::from_token(text).map(|recording| recording.run())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::action::{Action, Op};
    use crate::history::recording::URL_FRAGMENT;

    fn run(seed: u64) -> Run {
        let op = Op::Put {
            key: "k".into(),
            value: "v".into(),
        };
        let client = 1;
        let node = 2;
        let request = Action::Request { client, node, op };
        let actions = [
            (5, Action::Crash(1)),
            (5, request),
            (900, Action::StopFaults),
        ];
        let actions = actions
            .into_iter()
            .map(|(at, action)| TimedAction { at, action });
        Run {
            setup: Setup::random(seed),
            actions: actions.collect(),
            until: 1_000,
            claim: Some(Claim {
                check: "One vote per term".into(),
                detail: "seen".into(),
                event: 12,
                fingerprint: u32::MAX.into(),
            }),
        }
    }

    #[test]
    fn run_round_trips_through_links_and_files() {
        for seed in 0..50 {
            let run = run(seed);
            let token = run.to_token();
            assert_eq!(Run::from_token(&token).as_ref(), Ok(&run));
            let link = format!("http://127.0.0.1:7878/?mode=playground{URL_FRAGMENT}{token}");
            assert_eq!(Run::from_token(&link).as_ref(), Ok(&run));
            let file = Recording::from(run.clone()).to_file();
            for text in [file, token] {
                let read = Recording::from_file(text.as_bytes());
                assert_eq!(read.map(|read| read.run()).as_ref(), Ok(&run));
            }
        }
    }

    #[test]
    fn invalid_runs_are_rejected() {
        let token = run(1).to_token();
        for text in [
            "",
            "1",
            "2abc",
            &token[..token.len() / 2],
            &token[1..],
            "{}",
        ] {
            assert!(Run::from_token(text).is_err(), "{text}");
        }
        let mut invalid = run(1);
        invalid.setup.nodes = 20;
        let error = Run::from_token(&invalid.to_token())
            .unwrap_err()
            .to_string();
        assert!(error.contains("nodes must be from 1 to 9"), "{error}");
    }
}
