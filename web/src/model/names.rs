//! The members' names (`--name`), for nodes whose ID does not give their name away.

use std::collections::BTreeMap;
use std::rc::Rc;

/// Member names by node ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberNames(Rc<BTreeMap<u64, String>>);

impl MemberNames {
    /// Keeps the names that say more than the ID: `node5` for S4, but not `node4`.
    pub fn new<'a>(members: impl IntoIterator<Item = (u64, &'a str)>) -> MemberNames {
        let differs = |(id, name): &(u64, &str)| {
            let prefix = name.strip_suffix(&id.to_string());
            !matches!(prefix, Some("" | "n" | "s" | "S" | "node" | "node-"))
        };
        let names = members.into_iter().filter(differs);
        MemberNames(Rc::new(
            names.map(|(id, name)| (id, name.to_string())).collect(),
        ))
    }

    #[must_use]
    pub fn get(&self, node: u64) -> Option<&str> {
        self.0.get(&node).map(String::as_str)
    }

    /// `S4`, or `S4 (node5)`.
    #[must_use]
    pub fn label(&self, node: u64) -> String {
        match self.get(node) {
            Some(name) => format!("S{node} ({name})"),
            None => format!("S{node}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_differ_from_the_id_are_shown() {
        let names = MemberNames::new([(1, "node11"), (2, "node2"), (3, "zurich-3")]);
        let labels = [1, 2, 3, 4].map(|node| names.label(node));
        assert_eq!(labels, ["S1 (node11)", "S2", "S3 (zurich-3)", "S4"]);
    }
}
