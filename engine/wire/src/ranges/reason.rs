//! The explanation of a placement decision, as message keys and values.
//!
//! Logs and the CLI show it in English with "node 3". The web UI uses the reader's language and `S3`.

use crate::{reason, text};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// The English template for the sentence that is stored in the range map.
///
/// A few keep an older wording than the message catalog, because shared links to a simulation
/// run contain a hash of its log, which includes these sentences.
fn stored_template(key: &str) -> Option<&'static str> {
    Some(match key {
        "placement.move_canceled" => "The move of {name} is called off: {node} is gone",
        "placement.migration_started" => {
            "The hand-over of {interval} from {source} to {target} begins"
        }
        // "Hand-over" is the older term for a key migration. It is stored, so it must not change.
        "placement.migration_copied" => {
            "The hand-over of {interval} from {source} to {target} has copied {copied} of {keys} keys"
        }
        "placement.migration_switched" => {
            "The hand-over of {interval} from {source} to {target} changes the map: all {keys} keys are copied"
        }
        "placement.migration_aborted" => {
            "The hand-over of {interval} from {source} to {target} is aborted"
        }
        "placement.migration_ended" => {
            "The hand-over of {interval} from {source} to {target} has ended"
        }
        _ => return text::in_english(|| text::find(key)),
    })
}

/// Looks up a message template by its key.
type Templates = fn(&str) -> Option<&'static str>;

/// What was decided, optionally followed by its cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    clauses: Vec<Clause>,
}

/// A decision or a cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clause {
    /// The message's key in the catalog.
    pub key: String,
    /// The values of its placeholders.
    pub values: BTreeMap<String, String>,
}

impl Reason {
    /// A single clause. Prefer [`reason!`](crate::reason), which tests check against the catalog.
    #[must_use]
    pub fn new(key: &str, values: &[(&str, &dyn Display)]) -> Reason {
        let values = values
            .iter()
            .map(|(name, value)| (String::from(*name), value.to_string()));
        Reason {
            clauses: vec![Clause {
                key: key.into(),
                values: values.collect(),
            }],
        }
    }

    /// Identifies the kind of decision, regardless of its wording.
    pub(super) fn key(&self) -> Option<&str> {
        self.clauses.first().map(|clause| &*clause.key)
    }

    /// The decision, and then its causes.
    #[must_use]
    pub fn clauses(&self) -> &[Clause] {
        &self.clauses
    }

    /// Appends a cause.
    #[must_use]
    pub fn due_to(mut self, cause: Reason) -> Reason {
        self.clauses.extend(cause.clauses);
        self
    }

    /// The sentence for the web UI, or `None` if it uses a message that this version lacks.
    #[must_use]
    pub fn localized(&self) -> Option<String> {
        // The web UI labels nodes as the Raft paper does: S1, S2 and so on.
        self.render(text::find, "S")
    }

    /// Joins the clauses into a sentence of the form "Decision: cause." Returns `None` if a
    /// template is missing.
    fn render(&self, templates: Templates, node_prefix: &str) -> Option<String> {
        let clauses = self
            .clauses
            .iter()
            .map(|clause| clause.render(templates, node_prefix));
        let mut sentence = clauses.collect::<Option<Vec<_>>>()?.join(": ");
        if let Some(first) = sentence.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        Some(sentence + ".")
    }
}

impl Clause {
    /// Fills in the clause's template. A value whose name ends in `node` is a node ID, and is shown
    /// after `node_prefix`.
    fn render(&self, templates: Templates, node_prefix: &str) -> Option<String> {
        let labelled = Vec::from_iter(self.values.iter().map(|(name, value)| {
            let prefix = if name.ends_with("node") {
                node_prefix
            } else {
                ""
            };
            (name.as_str(), format!("{prefix}{value}"))
        }));
        let values = labelled
            .iter()
            .map(|(name, value)| (*name, value as &dyn Display));
        Some(text::fill(templates(&self.key)?, &Vec::from_iter(values)))
    }
}

impl From<Clause> for Reason {
    fn from(clause: Clause) -> Reason {
        let clauses = vec![clause];
        Reason { clauses }
    }
}

/// Quotes an error message without translating it.
impl From<String> for Reason {
    fn from(error: String) -> Reason {
        reason!("placement.error", error)
    }
}

/// Always English, because the sentence is replicated in the range map.
impl Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.render(stored_template, "node ") {
            Some(sentence) => f.write_str(&sentence),
            None => write!(f, "{:?}", self.clauses),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;
    use crate::ranges::{Action, RangeMap};

    /// Adds a reason to the map's history, with an action that changes nothing else in the map.
    fn record(map: &mut RangeMap, reason: Reason) {
        map.apply(
            &Action::TransferLeadership(NodeId(1))
                .with_reason(reason)
                .unwrap(),
        );
    }

    /// A placement decision is stored in English and translated for display. A range named "node 2"
    /// must not be mistaken for a node.
    #[test]
    fn the_stored_sentence_is_english_and_values_are_not_rewritten() {
        text::set_language("de");
        let mut map = RangeMap::default();
        let summary = reason!("placement.leader", node = 14, name = "node 2");
        record(
            &mut map,
            summary.due_to(reason!("placement.draining", node = 1)),
        );
        let map: RangeMap = serde_json::from_value(serde_json::json!(map)).unwrap();
        assert_eq!(
            map.decisions,
            ["Node 14 becomes the leader of node 2: node 1 is being drained."]
        );
        assert!(
            map.localized_decisions()
                .eq(["S14 wird Leader von node 2: S1 wird geleert."])
        );
    }

    /// An older version stores only the English sentence, and a newer one may use an unknown
    /// message key. Both are shown as stored. The map keeps the last 24 decisions.
    #[test]
    fn decisions_of_other_versions_fall_back_to_the_stored_sentence() {
        let old = r#"{"generation":1,"ranges":[],"labels":[],"decisions":["Old."]}"#;
        let mut map: RangeMap = serde_json::from_str(old).unwrap();
        record(&mut map, reason!("placement.draining", node = 1));
        map.decisions.push("New.".into());
        map.reasons.push(Reason::new("placement.unknown", &[]));
        assert!(
            map.localized_decisions()
                .eq(["New.", "S1 is being drained.", "Old."])
        );
        for node in 0..100 {
            record(&mut map, reason!("placement.draining", node));
        }
        assert_eq!((map.reasons.len(), map.decisions.len()), (24, 24));
    }
}
