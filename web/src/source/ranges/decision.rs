//! Words the range map's decisions for the feed. The Manage tab keeps the operator's wording, which
//! the logs and the CLI use too.

use crate::base::text::t;
use raftwerk_wire::reason::{Clause, Reason};

#[derive(Clone)]
pub struct Decision {
    /// What was decided, and then its cause. Empty if an older version made the decision.
    clauses: Vec<Clause>,
    /// The English sentence in the range map.
    stored: String,
}

impl Decision {
    pub fn new(reason: Option<&Reason>, stored: &str) -> Decision {
        Decision {
            clauses: reason.map_or_default(Reason::clauses).to_vec(),
            stored: stored.to_string(),
        }
    }

    fn key(&self) -> &str {
        self.clauses.first().map_or("", |clause| &clause.key)
    }

    /// Whether it only records what the progress bar shows.
    pub fn is_progress(&self) -> bool {
        self.key() == "placement.migration_copied"
    }

    pub fn text(&self) -> String {
        let clauses = self
            .clauses
            .iter()
            .filter(|clause| clause.key != "placement.requested");
        let reason = clauses
            .map(|clause| reword(clause).map_or_else(|| clause.clone().into(), Reason::from))
            .reduce(Reason::due_to);
        reason
            .and_then(|reason| reason.localized())
            .unwrap_or_else(|| self.stored.clone())
    }

    /// The answer to "Why?".
    pub fn explanation(&self) -> &'static str {
        match self.key().trim_start_matches("placement.") {
            "move" | "moved" | "move_canceled" | "grow" | "trim" | "shrink" => {
                t!("ranges.why-move")
            }
            "leader" => t!("ranges.why-transfer"),
            "promote" | "demote" => t!("ranges.why-voters"),
            key if key.starts_with("migration_") => t!("ranges.why-migration"),
            _ => t!("ranges.why-map"),
        }
    }
}

fn reword(clause: &Clause) -> Option<String> {
    let [name, node, from, to, source, target, interval] = [
        "name",
        "node",
        "from_node",
        "to_node",
        "source",
        "target",
        "interval",
    ]
    .map(|name| clause.values.get(name));
    let keys = interval.map(|interval| describe_interval(interval));
    Some(match clause.key.strip_prefix("placement.")? {
        "added" => t!("ranges.added", name = name?),
        "move" => t!("ranges.replica-moves", name = name?, from = from?, to = to?),
        "moved" => t!("ranges.replica-moved", name = name?),
        "leader" => t!("ranges.transfers", name = name?, node = node?),
        "promote" => t!("ranges.promoted", node = node?),
        "demote" => t!("ranges.demoted", node = node?),
        "migration_started" => t!(
            "ranges.keys-move",
            keys = keys?,
            source = source?,
            target = target?
        ),
        "migration_switched" => t!("ranges.keys-moved", keys = keys?, target = target?),
        "migration_aborted" => t!("ranges.keys-stay", keys = keys?, source = source?),
        "migration_ended" => t!("ranges.keys-settled", source = source?, target = target?),
        _ => return None,
    })
}

/// Words an interval such as `p..s`.
fn describe_interval(interval: &str) -> String {
    match Vec::from_iter(interval.split(".."))[..] {
        ["", ""] => t!("ranges.all-keys").to_string(),
        ["", to] => t!("ranges.keys-before", to),
        [from, ""] => t!("ranges.keys-from", from),
        [from, to] if !to.starts_with('.') => t!("ranges.keys-between", from, to),
        // A bound contains dots, so it is not known where the first one ends.
        _ => t!("ranges.keys-in", interval),
    }
}
