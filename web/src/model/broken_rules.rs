//! The "Break a rule" scenarios in `static/rules`.

use raftwerk_sim::scenario::{ScenarioFile, WITHOUT_MUTANT_SUFFIX};
use raftwerk_sim::{Recording, Run};
use std::sync::{Arc, LazyLock};

/// The JSON of each scenario, in display order.
const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/rules.rs"));

/// Empty in a build without mutants, which are the deliberate bugs that disable a Raft rule.
static ALL: LazyLock<Vec<Arc<ScenarioFile>>> = LazyLock::new(|| {
    let texts = SCENARIOS.iter().filter(|_| cfg!(feature = "mutants"));
    let files = texts.filter_map(|text| ScenarioFile::parse_trusted(text).ok());
    files.map(Arc::new).collect()
});

/// Every rule that can be broken.
#[must_use]
pub fn all() -> Vec<Arc<ScenarioFile>> {
    ALL.clone()
}

/// The scenario in which a Raft rule is disabled. [`WITHOUT_MUTANT_SUFFIX`] in `id` is ignored.
#[must_use]
pub fn scenario_for(id: &str) -> Option<Arc<ScenarioFile>> {
    let rule = id.trim_suffix(WITHOUT_MUTANT_SUFFIX);
    ALL.iter().find(|file| file.id == rule).cloned()
}

/// Whether `id` names a scenario with its Raft rule disabled, not its variant with the rule enabled.
#[must_use]
pub fn disables_rule(id: &str) -> bool {
    scenario_for(id).is_some_and(|file| file.id == id)
}

/// Finds a scenario. If `id` ends in [`WITHOUT_MUTANT_SUFFIX`], returns its variant with the Raft
/// rule enabled.
#[must_use]
pub fn find(id: &str) -> Option<Arc<ScenarioFile>> {
    let file = scenario_for(id)?;
    if file.id == id {
        return Some(file);
    }
    file.without_mutant().map(Arc::new)
}

/// A recording of the same actions up to the current position, without any mutant (deliberate bug).
/// It enables all checks again, and drops the violation that the original recording reported.
#[must_use]
pub fn without_mutants(recording: &Recording) -> Recording {
    let run = recording.run();
    Recording::from(Run {
        #[cfg(feature = "mutants")]
        setup: raftwerk_sim::Setup {
            core_mutant: None,
            host_mutant: None,
            only_safety: false,
            ..run.setup
        },
        claim: None,
        ..run
    })
}
