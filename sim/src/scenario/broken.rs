//! A scenario in which every node breaks a rule, and the same scenario with that rule in force.

use super::file::{File, Step};
use crate::setup::Setup;
use serde::Deserialize;

/// Added to the id of a scenario for its run with the rule in force.
pub const KEPT: &str = "-kept";

/// What a scenario about a broken rule has besides. The rule is the one that its id names.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Broken {
    /// What changes in the source, the most telling place first.
    pub source: Vec<Source>,
    /// The id of the last step that is the same with the rule in force.
    pub same_until: String,
    /// The steps that follow it then.
    pub kept: Vec<Step>,
}

/// A change among the lines around it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// The file, from the root of the repository.
    pub file: String,
    /// As in a diff: each line begins with ` `, `-` or `+`.
    pub lines: Vec<String>,
}

impl File {
    /// The same scenario with its rule in force; the steps that both share are played without texts.
    /// `None`: it breaks no rule, or does not say how far both are the same.
    #[must_use]
    pub fn with_its_rule(&self) -> Option<File> {
        let mut file = self.clone();
        let broken = file.broken.take()?;
        let is_last = |step: &Step| step.id.as_ref() == Some(&broken.same_until);
        file.steps
            .truncate(self.steps.iter().position(is_last)? + 1);
        for step in &mut file.steps {
            (step.say, step.deed) = (None, None);
            step.expect.clear();
        }
        file.steps.extend(broken.kept);
        file.id += KEPT;
        Some(file)
    }
}

/// Lets every node break the rule of this name. Only checks of harm count then: a node that
/// acknowledges an entry too early has broken its rule at once, but the reader is to see the lost write.
#[cfg(feature = "sabotage")]
pub fn break_rule(setup: &mut Setup, name: &str) -> Result<(), String> {
    use crate::setup::{HostRule, Sabotage};
    let hosts = [HostRule::Sessions, HostRule::SnapshotSessions];
    let named = |rule: &HostRule| rule.name_and_effect().0 == name;
    let nodes = (1..=setup.nodes.min(15)).fold(0, |nodes, node| nodes | 1 << node);
    setup.careless = hosts.into_iter().find(named);
    setup.sabotage = raftwerk_core::Rule::named(name).map(|rule| Sabotage { rule, nodes });
    setup.only_harm = true;
    if setup.careless.is_none() && setup.sabotage.is_none() {
        return Err(format!("there is no rule {name:?}"));
    }
    Ok(())
}

/// This build keeps every rule.
#[cfg(not(feature = "sabotage"))]
pub fn break_rule(_: &mut Setup, name: &str) -> Result<(), String> {
    Err(format!("breaking {name:?} needs the feature \"sabotage\""))
}
