//! A run as tools make and shrink it: its setup, its interventions with their times, and its claimed
//! result. It is stored and shared as a [`Recording`].
//!
//! An intervention at a time happens after all events up to that time; others at the same time
//! follow at once. Interventions that are not possible then are skipped.

use crate::group::GroupView;
use crate::intervention::Intervention;
use crate::recording::Recording;
use crate::setup::{FaultPlan, Setup, Workload};
use crate::world::World;
use serde::{Deserialize, Serialize};

/// One intervention, and when.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Act {
    /// Microseconds.
    pub at: u64,
    /// The intervention.
    pub what: Intervention,
}

/// The claimed result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The check that fails; [`PANIC`] if a core stops itself.
    pub check: String,
    /// Its details.
    pub detail: String,
    /// The event at which it fails; if a core stops itself, the last event before.
    pub event: u64,
    /// The state hash then.
    pub hash: u64,
}

/// A run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The setup.
    pub setup: Setup,
    /// The interventions, in this order.
    pub acts: Vec<Act>,
    /// Until when it is played, microseconds.
    pub until: u64,
    /// The claimed result.
    pub claim: Option<Claim>,
}

/// The claim of a run in which a core stops itself: a bug, and the end of the run.
pub const PANIC: &str = "Panic";

impl Run {
    /// The record of a world as a separate run: the results of random faults and random operations
    /// are repeated as interventions, without randomness.
    #[must_use]
    pub fn of(world: &World) -> Run {
        Run::of_group(world.selected())
    }

    pub(crate) fn of_group(world: GroupView) -> Run {
        let plan = &world.first.faults;
        // Healing must know which node dies for good, and when.
        let lasts = !plan.churn.changes();
        let faults = FaultPlan {
            gone: if lasts { plan.gone } else { 0 },
            gone_at: if lasts { plan.gone_at } else { 0 },
            ..FaultPlan::default()
        };
        let setup = Setup {
            faults,
            workload: Workload::default(),
            ..(*world.first).clone()
        };
        let claim = world.violation().map(|violation| Claim {
            check: violation.check.to_string(),
            detail: violation.detail.clone(),
            event: world.events(),
            hash: world.hash(),
        });
        Run {
            setup,
            acts: world.journal().to_vec(),
            until: world.world.now() - world.born,
            claim,
        }
    }

    /// The run as one word of characters that are allowed in an address.
    #[must_use]
    pub fn to_word(&self) -> String {
        Recording::from(self.clone()).to_word()
    }

    /// Reads a run from its word, or from an address that contains it.
    ///
    /// # Errors
    /// What is wrong with it, in a sentence or two.
    pub fn from_word(text: &str) -> Result<Run, String> {
        Recording::from_word(text).map(|recording| recording.run())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::intervention::Op;
    use crate::recording::IN_ADDRESS;

    fn run(seed: u64) -> Run {
        let op = Op::Put {
            key: "k".into(),
            value: "v".into(),
        };
        let (client, node) = (1, 2);
        let ask = Intervention::Ask { client, node, op };
        let acts = [
            (5, Intervention::Crash(1)),
            (5, ask),
            (900, Intervention::Calm),
        ];
        let acts = acts.into_iter().map(|(at, what)| Act { at, what });
        Run {
            setup: Setup::storm(seed),
            acts: acts.collect(),
            until: 1_000,
            claim: Some(Claim {
                check: "One vote per term".into(),
                detail: "seen".into(),
                event: 12,
                hash: u64::MAX,
            }),
        }
    }

    #[test]
    fn a_run_survives_its_word_and_its_file() {
        for seed in 0..50 {
            let run = run(seed);
            let word = run.to_word();
            assert_eq!(Run::from_word(&word).as_ref(), Ok(&run));
            let link = format!("http://127.0.0.1:7878/?mode=playground{IN_ADDRESS}{word}");
            assert_eq!(Run::from_word(&link).as_ref(), Ok(&run));
            let file = serde_json::to_string_pretty(&run).unwrap();
            for text in [file, word] {
                let read = Recording::from_file(text.as_bytes());
                assert_eq!(read.map(|read| read.run()).as_ref(), Ok(&run));
            }
        }
    }

    #[test]
    fn what_is_no_run_is_reported() {
        let word = run(1).to_word();
        for text in ["", "1", "2abc", &word[..word.len() / 2], &word[1..], "{}"] {
            assert!(Run::from_word(text).is_err(), "{text}");
        }
        let mut wrong = run(1);
        wrong.setup.nodes = 20;
        let error = Run::from_word(&wrong.to_word()).unwrap_err();
        assert!(error.contains("nodes must be from 1 to 9"), "{error}");
    }
}
