//! The logs as SVG, including the columns that are scrolled out of sight.

use super::Subject;
use crate::base::text::{escape, t};
use crate::model::display::truncate;
use crate::model::entry::{self, CommittedLog, Status};
use crate::panels::logs::compacted_through;
use crate::widgets::colors::Colors;
use raftwerk_wire::view::{EntryView, NodeCondition, NodeView};
use std::fmt::Write;

/// All cells widen to fit the longest label.
const MIN_CELL_WIDTH: f64 = 56.0;
const CELL_HEIGHT: f64 = 36.0;
/// The space between cells.
const GAP: f64 = 8.0;
const NAMES_WIDTH: f64 = 44.0;
const RULER_HEIGHT: f64 = 20.0;
const MAX_LABEL_CHARS: usize = 24;
/// A shortened label has at most this much of its key, which leaves room for the value.
const MAX_KEY_CHARS: usize = 12;
/// Only the newest columns are drawn.
const MAX_COLUMNS: u64 = 60;

/// Font sizes in pixels.
const INDEX_FONT_SIZE: u32 = 11;
const NODE_FONT_SIZE: u32 = 14;
const LABEL_FONT_SIZE: u32 = 13;
const TERM_FONT_SIZE: u32 = 10;

/// Draws the newest columns that fit in `max_width`, below `top`. Returns their width and height.
pub fn draw(
    out: &mut String,
    subject: &Subject,
    colors: &Colors,
    top: f64,
    max_width: f64,
) -> (f64, f64) {
    let view = subject.view;
    let display = &subject.display;
    let nodes = || view.nodes.iter().filter_map(|card| card.view.as_ref());
    let label = |node: Option<&NodeView>, entry: &EntryView| {
        let entry = entry::labeled_copy(entry, &view.nodes);
        let live = node.filter(|_| subject.is_live);
        match live.and_then(|node| entry::live_label(entry, &node.log.entries)) {
            Some(label) => shorten(&label),
            None if entry.kind == "noop" && !display.no_ops => String::new(),
            None => shorten(entry::label(entry)),
        }
    };
    let width = nodes()
        .flat_map(|node| node.log.entries.iter().map(move |entry| (node, entry)))
        .map(|(node, entry)| label_width(&label(Some(node), entry)) + GAP)
        .fold(MIN_CELL_WIDTH, f64::max);
    let columns = (((max_width - NAMES_WIDTH) / (width + GAP)) as u64).min(MAX_COLUMNS);
    // The columns run from the earliest entry or snapshot boundary that any node shows to the last entry.
    let last = nodes().map(|node| node.log.last).max().unwrap_or(0).max(1);
    let with_entries = nodes().filter(|node| !node.log.entries.is_empty());
    let first = with_entries
        .map(|node| node.log.first_shown)
        .chain(nodes().filter_map(compacted_through))
        .min()
        .unwrap_or(1);
    let first = first.max((last + 1).saturating_sub(columns));
    let x = |index: u64| NAMES_WIDTH + (index - first) as f64 * (width + GAP);
    // The ruler of log indexes.
    for index in first..=last {
        text(
            out,
            (x(index) + width / 2.0, top + 12.0),
            INDEX_FONT_SIZE,
            &colors.soft,
            &index.to_string(),
        );
    }
    // One row per node: its name, its entries, and a vertical bar at its commitIndex.
    let committed = CommittedLog::of(view);
    for (row, card) in view.nodes.iter().enumerate() {
        let y = top + RULER_HEIGHT + row as f64 * (CELL_HEIGHT + GAP);
        let is_running = card.condition != NodeCondition::Crashed;
        let _ = write!(
            out,
            r#"<g opacity="{}">"#,
            if is_running { "1" } else { "0.5" }
        );
        text(
            out,
            (NAMES_WIDTH / 2.0, y + 23.0),
            NODE_FONT_SIZE,
            &colors.ink,
            &format!("S{}", card.id),
        );
        if let Some(node) = &card.view
            && let Some(compacted) = compacted_through(node).filter(|index| *index >= first)
            && let Some(snapshot) = node.snapshot
        {
            let frame = (x(first), y, x(compacted) + width - x(first));
            let name = t!("inspector.snapshot");
            cell(
                out,
                frame,
                name,
                snapshot.last_term,
                Status::Committed,
                colors,
            );
        }
        for (entry, status) in committed
            .statuses(card, display)
            .filter(|(entry, _)| entry.index >= first)
        {
            let frame = (x(entry.index), y, width);
            cell(
                out,
                frame,
                &label(card.view.as_ref(), entry),
                entry.term,
                status,
                colors,
            );
        }
        // An empty row would look like data loss.
        let end = card.view.as_ref().map(|node| node.log.last);
        if let Some(last) = end.filter(|last| (1..first).contains(last)) {
            let note = t!("logs.ends_at", last);
            let center = (x(first) + label_width(&note) / 2.0, y + 23.0);
            text(out, center, LABEL_FONT_SIZE, &colors.ink, &note);
        }
        // Draw a vertical bar just after the node's commitIndex, if that is within the columns
        // shown.
        let commit = card.view.as_ref().map(|node| node.commit);
        if let Some(commit) =
            commit.filter(|commit| is_running && display.commits && commit + 1 >= first)
        {
            let left = x(commit + 1) - GAP / 2.0;
            let ink = &colors.ink;
            let _ = write!(
                out,
                r#"<path d="M{left} {}v{}" stroke="{ink}" stroke-width="3"/>"#,
                y - 2.0,
                CELL_HEIGHT + 4.0
            );
        }
        out.push_str("</g>");
    }
    (
        x(last + 1) + GAP,
        RULER_HEIGHT + view.nodes.len() as f64 * (CELL_HEIGHT + GAP),
    )
}

/// Shortens a long label such as `config/staging/port=8080`. It keeps the end of the key, because keys
/// tend to share their start, and the start of the value.
fn shorten(label: &str) -> String {
    let key_chars = label
        .split_once('=')
        .map_or(0, |(key, _)| key.chars().count());
    if label.chars().count() <= MAX_LABEL_CHARS || key_chars <= MAX_KEY_CHARS {
        return truncate(label, MAX_LABEL_CHARS);
    }
    let end = String::from_iter(label.chars().skip(key_chars + 1 - MAX_KEY_CHARS));
    truncate(&format!("\u{2026}{end}"), MAX_LABEL_CHARS)
}

fn label_width(label: &str) -> f64 {
    (label.chars().map(char_ems).sum::<f64>() * f64::from(LABEL_FONT_SIZE)).ceil()
}

/// A generous estimate of a character's width, since the viewer chooses the font.
pub fn char_ems(character: char) -> f64 {
    match character {
        'm' | 'w' | 'M' | 'W' | '@' | '%' | '\u{100}'..='\u{ffff}' => 1.0,
        // Emoji
        '\u{10000}'.. => 1.3,
        'A'..='Z' => 0.72,
        _ => 0.6,
    }
}

/// Draws one log entry in its term's color. An uncommitted entry is pale with a dashed outline.
fn cell(
    out: &mut String,
    (x, y, width): (f64, f64, f64),
    label: &str,
    term: u64,
    status: Status,
    colors: &Colors,
) {
    let height = CELL_HEIGHT;
    let (fill, text_on_fill) = colors.for_term(term);
    let pending = r#" fill-opacity="0.14" stroke-dasharray="5 3""#;
    let (stroke, style, text_color) = match status {
        Status::Committed => (fill, "", text_on_fill),
        Status::Pending => (fill, pending, colors.ink.as_str()),
        Status::Conflicting => (colors.danger.as_str(), pending, colors.ink.as_str()),
    };
    let _ = write!(
        out,
        r#"<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="7" fill="{fill}" stroke="{stroke}" stroke-width="2"{style}/>"#
    );
    text(
        out,
        (x + width / 2.0, y + 16.0),
        LABEL_FONT_SIZE,
        text_color,
        label,
    );
    text(
        out,
        (x + width / 2.0, y + 29.0),
        TERM_FONT_SIZE,
        text_color,
        &t!("node.term", term),
    );
}

/// Draws text that is centered on `x`.
pub fn text(out: &mut String, (x, y): (f64, f64), size: u32, fill: &str, text: &str) {
    let _ = write!(
        out,
        r#"<text x="{x}" y="{y}" font-size="{size}" text-anchor="middle" fill="{fill}">"#
    );
    escape(out, text);
    out.push_str("</text>");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::node;
    use raftwerk_wire::view::{ClusterView, NodeCard};

    #[test]
    fn a_label_keeps_its_value() {
        for (label, shown) in [
            ("city=Basel", "city=Basel"),
            ("config/staging/port=8080", "config/staging/port=8080"),
            ("config/production/port=8080", "…uction/port=8080"),
            ("x=0123456789012345678901234", "x=012345678901234567890…"),
        ] {
            assert_eq!(shorten(label), shown);
        }
    }

    fn drawn(nodes: Vec<NodeCard>, max_width: f64) -> String {
        let view = ClusterView {
            nodes,
            ..ClusterView::default()
        };
        let mut out = String::new();
        draw(
            &mut out,
            &Subject {
                view: &view,
                display: Default::default(),
                is_live: false,
                caption: String::new(),
            },
            &Colors::default(),
            0.0,
            max_width,
        );
        out
    }

    #[test]
    fn a_log_that_ends_before_the_first_column_says_where() {
        let out = drawn(vec![node(1, 4, &[1; 4]), node(2, 30, &[1; 30])], 960.0);
        assert_eq!(out.matches("The log ends at").count(), 1);
        assert!(out.contains("The log ends at index 4"));
    }

    #[test]
    fn every_log_has_a_row_with_its_commit_index() {
        // `node` takes the node's ID, its commitIndex and the term of each entry.
        let nodes = vec![node(1, 1, &[1, 1, 7]), node(2, 1, &[1])];
        let out = drawn(nodes, f64::INFINITY);
        // Four entries, two of them uncommitted (dashed), and two commitIndex bars.
        assert_eq!(out.matches("<rect").count(), 4);
        assert_eq!(out.matches("stroke-dasharray").count(), 2);
        assert_eq!(out.matches("<path").count(), 2);
    }
}
