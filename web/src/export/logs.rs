//! The logs as a drawing: what the panel shows, without a part that is out of sight.

use super::picture::escape;
use crate::look::{Look, command, cut};
use crate::palette::is_hatched;
use raftwerk_wire::view::{ClusterView, NodeCondition, NodeView};
use std::fmt::Write;

/// From one row to the next; height of a cell, and the gap between two.
const ROW: f64 = 30.0;
const CELL: f64 = 22.0;
const GAP: f64 = 4.0;
/// Width of a cell with a command, and the characters that fit.
const WIDE: f64 = 62.0;
const COMMAND: usize = 8;
/// Width of the names.
const NAME: f64 = 40.0;
/// Most positions drawn; the newest stay.
const MOST: u64 = 60;

/// Colours as the style sheet has them.
#[derive(Clone, Debug, Default)]
pub struct Colours {
    /// Letters and edges.
    pub ink: String,
    /// Less important letters.
    pub soft: String,
    /// The ground.
    pub paper: String,
    /// The fill of a value.
    pub value: String,
    /// Of no term and of each hue: the fill and the ink on it.
    pub terms: Vec<(String, String)>,
}

impl Colours {
    /// Fill of a term, and the ink on it.
    #[must_use]
    pub fn of(&self, term: u64) -> (&str, &str) {
        let hues = self.terms.len().saturating_sub(1).max(1) as u64;
        let at = if term == 0 { 0 } else { (term - 1) % hues + 1 };
        let found = usize::try_from(at).ok().and_then(|at| self.terms.get(at));
        found.map_or(("none", "black"), |(fill, ink)| (fill, ink))
    }
}

/// Draws all logs from a height on; returns the width and height that they take.
pub fn draw(
    out: &mut String,
    view: &ClusterView,
    look: &Look,
    colours: &Colours,
    top: f64,
) -> (f64, f64) {
    let nodes = || view.nodes.iter().filter_map(|card| card.view.as_ref());
    let last = nodes().map(|node| node.log.last).max().unwrap_or(0).max(1);
    let begins = nodes().filter(|node| !node.log.entries.is_empty());
    let first = begins.map(|node| node.log.first_shown).min().unwrap_or(1);
    let first = first.max((last + 1).saturating_sub(MOST));
    let cell = width(look);
    let x = |index: u64| NAME + (index - first) as f64 * (cell + GAP);
    let ink = &colours.ink;
    for index in first..=last {
        let middle = x(index) + cell / 2.0;
        // Writing to a String cannot fail.
        let _ = write!(
            out,
            r#"<text x="{middle}" y="{:.0}" font-size="11" text-anchor="middle" fill="{}">{index}</text>"#,
            top + 12.0,
            colours.soft
        );
    }
    for (row, card) in view.nodes.iter().enumerate() {
        let y = top + 18.0 + row as f64 * ROW;
        let _ = write!(
            out,
            r#"<text x="8" y="{:.0}" font-size="13" font-weight="600" fill="{ink}">S{}</text>"#,
            y + 16.0,
            card.id
        );
        let Some(node) = &card.view else { continue };
        let runs = card.condition != NodeCondition::Crashed;
        let _ = write!(out, r#"<g opacity="{}">"#, if runs { "1" } else { "0.55" });
        entries(out, node, look, colours, runs, |index| {
            (index >= first).then(|| (x(index), y))
        });
        out.push_str("</g>");
    }
    let height = 18.0 + view.nodes.len() as f64 * ROW;
    if view.committed >= first && look.commits {
        let line = x(view.committed) + cell + 2.0;
        let _ = write!(
            out,
            r#"<path d="M{line} {:.0}V{:.0}" stroke="{ink}" stroke-width="2"/>"#,
            top + 14.0,
            top + height
        );
    }
    (x(last + 1) + 8.0, height + 8.0)
}

fn width(look: &Look) -> f64 {
    if look.values { WIDE } else { CELL }
}

fn entries(
    out: &mut String,
    node: &NodeView,
    look: &Look,
    colours: &Colours,
    runs: bool,
    place: impl Fn(u64) -> Option<(f64, f64)>,
) {
    for entry in &node.log.entries {
        let Some((x, y)) = place(entry.index) else {
            continue;
        };
        let (cell, ink) = (width(look), colours.ink.as_str());
        let ((fill, on), text) = match command(entry) {
            _ if !look.values => (colours.of(entry.term), entry.term.to_string()),
            Some(text) => ((colours.value.as_str(), ink), cut(text, COMMAND)),
            None => (colours.of(0), String::new()),
        };
        let known = runs && entry.index <= node.commit;
        let edge = if known {
            format!(r#"stroke="{}" stroke-width="1.75""#, colours.ink)
        } else {
            format!(
                r#"stroke="{}" stroke-width="1.5" stroke-dasharray="4 3""#,
                colours.soft
            )
        };
        // As on the page, an entry that changes the members is round.
        let rx = if entry.kind == "members" { 11 } else { 4 };
        let _ = write!(
            out,
            r#"<rect x="{x}" y="{y}" width="{cell}" height="{CELL}" rx="{rx}" fill="{fill}" {edge}/>"#
        );
        if is_hatched(entry.term) && !look.values {
            let _ = write!(
                out,
                r##"<rect x="{x}" y="{y}" width="{CELL}" height="{CELL}" rx="{rx}" fill="url(#diagonal)"/>"##
            );
        }
        let _ = write!(
            out,
            r#"<text x="{}" y="{}" font-size="12" font-weight="600" text-anchor="middle" fill="{on}">"#,
            x + cell / 2.0,
            y + 15.5,
        );
        escape(out, &text);
        out.push_str("</text>");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::view::{EntryView, NodeCard};

    #[test]
    fn every_log_has_a_row_with_its_terms() {
        let card = |id: u64, terms: &[u64]| {
            let mut node = NodeView {
                id,
                commit: 1,
                ..NodeView::default()
            };
            node.log.last = terms.len() as u64;
            node.log.first_shown = 1;
            node.log.entries = (1..)
                .zip(terms)
                .map(|(index, term)| EntryView {
                    index,
                    term: *term,
                    kind: "command".into(),
                    text: String::new(),
                })
                .collect();
            NodeCard {
                id,
                condition: NodeCondition::Up,
                view: Some(node),
                age: 0,
                last_event: None,
            }
        };
        let view = ClusterView {
            nodes: vec![card(1, &[1, 1, 7]), card(2, &[1])],
            committed: 1,
            ..ClusterView::default()
        };
        let terms = vec![("#fff".to_string(), "#000".to_string()); 7];
        let colours = Colours {
            terms,
            ..Colours::default()
        };
        let mut out = String::new();
        let (width, height) = draw(&mut out, &view, &Look::default(), &colours, 0.0);
        assert_eq!(
            out.matches("rx=\"4\"").count(),
            5,
            "four entries, one of them hatched"
        );
        assert_eq!(
            out.matches("stroke-dasharray").count(),
            2,
            "known committed are two"
        );
        assert!(width > 100.0 && height > 70.0);
    }
}
