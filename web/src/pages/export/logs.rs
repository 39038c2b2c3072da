//! The logs as SVG, including the columns that are scrolled out of sight.

use crate::base::text::{escape, t};
use crate::model::display::{DisplayOptions, shorten_label};
use crate::model::entry::{self, CommittedLog, Status};
use crate::widgets::colors::Colors;
use raftwerk_wire::view::{ClusterView, EntryView, NodeCondition};
use std::fmt::Write;

const CELL_WIDTH: f64 = 56.0;
const CELL_HEIGHT: f64 = 36.0;
/// The space between cells.
const GAP: f64 = 8.0;
const NAMES_WIDTH: f64 = 44.0;
const RULER_HEIGHT: f64 = 20.0;
const MAX_LABEL_CHARS: usize = 7;
/// Only the newest columns are drawn.
const MAX_COLUMNS: u64 = 60;

/// Font sizes in pixels.
const INDEX_FONT_SIZE: u32 = 11;
const NODE_FONT_SIZE: u32 = 14;
const LABEL_FONT_SIZE: u32 = 13;
const TERM_FONT_SIZE: u32 = 10;

/// Draws the logs below `top`. Returns their width and height.
pub fn draw(
    out: &mut String,
    view: &ClusterView,
    display: &DisplayOptions,
    colors: &Colors,
    top: f64,
) -> (f64, f64) {
    let nodes = || view.nodes.iter().filter_map(|card| card.view.as_ref());
    // The columns run from the lowest log index that any node's view includes to the highest, but
    // only the newest `MAX_COLUMNS` are drawn.
    let last = nodes().map(|node| node.log.last).max().unwrap_or(0).max(1);
    let with_entries = nodes().filter(|node| !node.log.entries.is_empty());
    let first = with_entries
        .map(|node| node.log.first_shown)
        .min()
        .unwrap_or(1);
    let first = first.max((last + 1).saturating_sub(MAX_COLUMNS));
    let x = |index: u64| NAMES_WIDTH + (index - first) as f64 * (CELL_WIDTH + GAP);
    // The ruler of log indexes.
    for index in first..=last {
        text(
            out,
            (x(index) + CELL_WIDTH / 2.0, top + 12.0),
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
        for (entry, status) in committed
            .statuses(card, display)
            .filter(|(entry, _)| entry.index >= first)
        {
            cell(out, (x(entry.index), y), entry, status, colors);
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

/// Draws one log entry in its term's color. An uncommitted entry is pale with a dashed outline.
fn cell(out: &mut String, (x, y): (f64, f64), entry: &EntryView, status: Status, colors: &Colors) {
    let width = CELL_WIDTH;
    let height = CELL_HEIGHT;
    let (fill, text_on_fill) = colors.for_term(entry.term);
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
        &shorten_label(entry::label(entry), MAX_LABEL_CHARS),
    );
    text(
        out,
        (x + width / 2.0, y + 29.0),
        TERM_FONT_SIZE,
        text_color,
        &t!("node.term", term = entry.term),
    );
}

fn text(out: &mut String, (x, y): (f64, f64), size: u32, fill: &str, text: &str) {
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

    #[test]
    fn every_log_has_a_row_with_its_commit_index() {
        // `node` takes the node's ID, its commitIndex and the term of each entry.
        let view = ClusterView {
            nodes: vec![node(1, 1, &[1, 1, 7]), node(2, 1, &[1])],
            ..ClusterView::default()
        };
        let mut out = String::new();
        draw(
            &mut out,
            &view,
            &DisplayOptions::default(),
            &Colors::default(),
            0.0,
        );
        // Four entries, two of them uncommitted (dashed), and two commitIndex bars.
        assert_eq!(out.matches("<rect").count(), 4);
        assert_eq!(out.matches("stroke-dasharray").count(), 2);
        assert_eq!(out.matches("<path").count(), 2);
    }
}
