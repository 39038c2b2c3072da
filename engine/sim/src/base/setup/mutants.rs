//! Describes a run's active mutant for the web UI.

use super::Setup;

impl Setup {
    /// The name of the active mutant, if any.
    #[must_use]
    pub fn mutant_name(&self) -> Option<&'static str> {
        #[cfg(feature = "mutants")]
        {
            let host = self.host_mutant.map(|mutant| mutant.name_and_effect().0);
            self.core_mutant.map(|mutant| mutant.rule.name()).or(host)
        }
        #[cfg(not(feature = "mutants"))]
        None
    }

    /// Describes the disabled rule and the affected nodes in two sentences. `None` if no mutant is
    /// active, as in every build without the `mutants` feature.
    #[must_use]
    pub fn describe_mutant(&self) -> Option<String> {
        #[cfg(feature = "mutants")]
        {
            use crate::base::text::{CATALOG, t};
            let (name, effect) = match self.core_mutant {
                Some(mutant) => (mutant.rule.name(), mutant.rule.what()),
                None => self.host_mutant?.name_and_effect(),
            };
            // The catalog has translated descriptions only for the mutants that the web UI's "Break
            // a rule" lessons use. For the others, keep the English text.
            let effect = CATALOG.find(&format!("mutant.{name}")).unwrap_or(effect);
            // A core mutant has a bit set of the nodes that it affects. A host mutant affects all.
            let breaks = |node: &u64| {
                self.core_mutant
                    .is_none_or(|mutant| mutant.nodes & (1 << node) != 0)
            };
            let nodes = Vec::from_iter(
                (1..=self.nodes)
                    .filter(breaks)
                    .map(|node| format!("S{node}")),
            );
            Some(if nodes.len() as u64 == self.nodes {
                t!("action.rule_off_everywhere", effect)
            } else {
                t!("action.rule_off", effect, nodes = nodes.join(", "))
            })
        }
        #[cfg(not(feature = "mutants"))]
        None
    }
}
