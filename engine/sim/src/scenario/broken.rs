//! A scenario in which every node breaks a rule, and its variant in which they all follow the rule.

use super::ScenarioError;
use super::file::{ScenarioFile, ScenarioStep};
use crate::base::setup::Setup;
use serde::Deserialize;

/// Appended to a scenario ID to name the variant without the mutant.
pub const WITHOUT_MUTANT_SUFFIX: &str = "-kept";

/// The `broken` object of a scenario file. The scenario's ID names the mutant.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MutantScenario {
    /// The mutant's source changes, most relevant first.
    pub source: Vec<Source>,
    /// The ID of the last step that is the same without the mutant.
    pub same_until: String,
    /// The remaining steps of the variant without the mutant.
    #[serde(rename = "kept")]
    pub steps_without_mutant: Vec<ScenarioStep>,
}

/// A diff hunk with context.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// The path relative to the repository root.
    pub file: String,
    /// As in a diff: each line begins with ` `, `-` or `+`.
    pub lines: Vec<String>,
}

impl ScenarioFile {
    /// The same scenario without its deliberate bug (mutant), for comparison. The steps up to
    /// `same_until` play without pausing, and `steps_without_mutant` replace the rest. Returns
    /// `None` if the scenario has no mutant or `same_until` names no step.
    #[must_use]
    pub fn without_mutant(&self) -> Option<ScenarioFile> {
        let mut file = self.clone();
        let mutant = file.mutant.take()?;
        let is_last = |step: &ScenarioStep| step.id.as_ref() == Some(&mutant.same_until);
        file.steps
            .truncate(self.steps.iter().position(is_last)? + 1);
        // The shared steps only bring the run to the point where the two versions differ, so play
        // them without captions, tasks or expectations.
        for step in &mut file.steps {
            step.caption = None;
            step.task = None;
            step.expect.clear();
        }
        file.steps.extend(mutant.steps_without_mutant);
        file.id += WITHOUT_MUTANT_SUFFIX;
        Some(file)
    }
}

/// Enables a mutant on every node. Only safety checks stay on, so that the reader sees the
/// consequence, such as a lost write, rather than the early acknowledgement that causes it.
#[cfg(feature = "mutants")]
pub fn break_rule(setup: &mut Setup, name: &str) -> Result<(), ScenarioError> {
    use crate::base::setup::{CoreMutant, HostMutant};
    // `name` is either a bug in the Raft core or a bug in the state machine (a host mutant).
    // Scenarios support only these two host mutants.
    let host_mutants = [HostMutant::Sessions, HostMutant::SnapshotSessions];
    let has_name = |mutant: &HostMutant| {
        let (mutant_name, _) = mutant.name_and_effect();
        mutant_name == name
    };
    // Bit n stands for node n. The mask has 16 bits, so it holds nodes 1 to 15.
    let nodes = (1..=setup.nodes.min(15)).fold(0, |nodes, node| nodes | 1 << node);
    setup.host_mutant = host_mutants.into_iter().find(has_name);
    setup.core_mutant = raftwerk_core::Rule::named(name).map(|rule| CoreMutant { rule, nodes });
    setup.only_safety = true;
    if setup.host_mutant.is_none() && setup.core_mutant.is_none() {
        return Err(ScenarioError::InvalidFile(format!(
            "there is no rule {name:?}"
        )));
    }
    Ok(())
}

/// This build has no mutants.
#[cfg(not(feature = "mutants"))]
pub fn break_rule(_: &mut Setup, name: &str) -> Result<(), ScenarioError> {
    Err(ScenarioError::InvalidFile(format!(
        "breaking {name:?} needs the feature \"mutants\""
    )))
}
