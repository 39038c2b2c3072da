//! The selection's URL encoding: node `S3`, client `C1`, link `S1-S2`, message `M412`, and `S3.7`
//! for entry 7 in the log of S3.

use crate::model::action::Selection;
use raftwerk_wire::view::ClusterView;

/// Encodes a selection. Returns `None` if nothing is selected.
#[must_use]
pub fn encode(selection: Selection) -> Option<String> {
    Some(match selection {
        Selection::Nothing => return None,
        Selection::Node(node) => format!("S{node}"),
        Selection::Client(client) => format!("C{client}"),
        Selection::Link(from, to) => format!("S{from}-S{to}"),
        Selection::Entry { node, index } => format!("S{node}.{index}"),
        Selection::Message(id) => format!("M{id}"),
    })
}

/// Parses a selection. Invalid text selects nothing.
#[must_use]
pub fn parse(text: &str) -> Selection {
    let number = |text: &str, letter: char| text.strip_prefix(letter)?.parse::<u64>().ok();
    let node = |text| number(text, 'S');
    let found = if let Some((from, to)) = text.split_once('-') {
        node(from)
            .zip(node(to))
            .map(|(from, to)| Selection::Link(from, to))
    } else if let Some((log, index)) = text.split_once('.') {
        let entry = node(log).zip(index.parse().ok());
        entry.map(|(node, index)| Selection::Entry { node, index })
    } else {
        let client = || number(text, 'C').map(Selection::Client);
        let message = || number(text, 'M').map(Selection::Message);
        node(text)
            .map(Selection::Node)
            .or_else(client)
            .or_else(message)
    };
    found.unwrap_or_default()
}

/// Whether the selected nodes or client exist in `view`. Messages and entries are not checked,
/// because the inspector reports when they are gone.
#[must_use]
pub fn is_known(selection: Selection, view: &ClusterView) -> bool {
    let node = |id: u64| view.nodes.iter().any(|card| card.id == id);
    match selection {
        Selection::Node(id) | Selection::Entry { node: id, .. } => node(id),
        Selection::Link(from, to) => from != to && node(from) && node(to),
        Selection::Client(id) => view.clients.iter().any(|client| client.id == id),
        Selection::Nothing | Selection::Message(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_round_trips() {
        for selection in [
            Selection::Node(3),
            Selection::Client(1),
            Selection::Link(1, 2),
            Selection::Entry { node: 3, index: 7 },
            Selection::Message(412),
        ] {
            assert_eq!(parse(&encode(selection).unwrap()), selection);
        }
        assert_eq!(encode(Selection::Nothing), None);
        for invalid in ["", "S", "3", "S1-2", "S1-S2-S3", "S1.x", "X1", "S-1"] {
            assert_eq!(parse(invalid), Selection::Nothing, "{invalid}");
        }
    }
}
