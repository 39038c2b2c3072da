//! Describes the rules that a run switches off, for the person who opens it.

use super::Setup;

impl Setup {
    /// The rule that is switched off, and on which nodes, in two sentences. `None` if all rules are
    /// kept, as in every build without the feature `sabotage`.
    #[must_use]
    pub fn switched_off(&self) -> Option<String> {
        #[cfg(feature = "sabotage")]
        if let Some(off) = self.sabotage {
            let breaks = |node: &u64| off.nodes & (1 << node) != 0;
            let nodes: Vec<String> = (1..=self.nodes)
                .filter(breaks)
                .map(|node| format!("S{node}"))
                .collect();
            let on = if nodes.len() as u64 == self.nodes {
                "all nodes".to_string()
            } else {
                nodes.join(", ")
            };
            let what = off.rule.what();
            return Some(format!("A rule is switched off on {on}. {what}"));
        }
        #[cfg(feature = "sabotage")]
        if let Some(rule) = self.careless {
            let (_, what) = rule.name_and_effect();
            return Some(format!("A rule is switched off on all nodes. {what}"));
        }
        None
    }
}
