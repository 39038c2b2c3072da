//! The explanation of a placement decision, as message keys and values.
//!
//! Logs and the CLI show it in English with "node 3". The web UI uses the reader's language and `S3`.

use crate::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// Builds a [`Reason`], with the syntax of [`t!`](crate::t). Values whose name ends
/// in `node` are node IDs.
#[macro_export]
macro_rules! reason {
    ($key:expr $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        $crate::reason::Reason::new(
            $key,
            &[$((stringify!($name), &$crate::text::t!(@value $name $($value)?))),*],
        )
    };
}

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
    /// A single clause. Prefer [`reason!`](crate::reason!), which tests check against the catalog.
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
    pub(crate) fn key(&self) -> Option<&str> {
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
