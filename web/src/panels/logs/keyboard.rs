//! Arrow-key navigation in the log grid.

use crate::model::action::{Action, Selection};
use crate::panels::panel::PanelProps;
use raftwerk_wire::view::ClusterView;
use wasm_bindgen::JsCast;
use yew::prelude::*;

/// Handles keys while the logs have the focus.
#[must_use]
pub fn onkeydown(props: &PanelProps) -> Callback<KeyboardEvent> {
    let dispatch = props.dispatch.clone();
    let view = props.view.clone();
    let selection = props.selection;
    Callback::from(move |event: KeyboardEvent| {
        if event.ctrl_key() || event.meta_key() || event.alt_key() {
            return;
        }
        let Some((node, index)) = move_selection(&view, selection, &event.key()) else {
            return;
        };
        event.prevent_default();
        dispatch.emit(Action::Select(Selection::Entry { node, index }));
        let target = event
            .current_target()
            .and_then(|target| target.dyn_into::<web_sys::Element>().ok());
        if let Some(target) = target {
            scroll_into_view(&target, node, index);
        }
    })
}

/// The node and index that an arrow key moves to. `None` for other keys.
fn move_selection(view: &ClusterView, selection: Selection, key: &str) -> Option<(u64, u64)> {
    if !matches!(key, "ArrowLeft" | "ArrowRight" | "ArrowUp" | "ArrowDown") {
        return None;
    }
    // Each non-empty log as (node, first index, last index).
    let rows: Vec<(u64, u64, u64)> = view
        .nodes
        .iter()
        .filter_map(|card| card.view.as_ref())
        .filter(|node| !node.log.entries.is_empty())
        .map(|node| (node.id, node.log.first_shown, node.log.last))
        .collect();
    let row = |id: u64| rows.iter().position(|(node, _, _)| *node == id);
    // If no entry is selected yet, any arrow key selects the last entry of a log.
    let (row_index, index) = match selection {
        Selection::Entry { node, index } => (row(node)?, index),
        Selection::Node(node) => {
            let row_index = row(node)?;
            let (_, _, last) = rows[row_index];
            return Some((node, last));
        }
        _ => return rows.first().map(|(node, _, last)| (*node, *last)),
    };
    let (row_index, index) = match key {
        "ArrowLeft" => (row_index, index.saturating_sub(1)),
        "ArrowRight" => (row_index, index + 1),
        "ArrowUp" => (row_index.checked_sub(1).unwrap_or(row_index), index),
        _ => ((row_index + 1).min(rows.len() - 1), index),
    };
    let (node, first, last) = rows[row_index];
    Some((node, index.clamp(first, last)))
}

/// Scrolls as little as needed to show the entry.
fn scroll_into_view(scroller: &web_sys::Element, node: u64, index: u64) {
    const MARGIN_PX: f64 = 8.0;
    let selector = format!("[data-log=\"{node}\"][data-entry=\"{index}\"]");
    let Ok(Some(cell)) = scroller.query_selector(&selector) else {
        return;
    };
    let cell = cell.get_bounding_client_rect();
    let frame = scroller.get_bounding_client_rect();
    let left = frame.left() + MARGIN_PX;
    let delta = if cell.left() < left {
        cell.left() - left
    } else if cell.right() > frame.right() - MARGIN_PX {
        cell.right() - frame.right() + MARGIN_PX
    } else {
        return;
    };
    scroller.set_scroll_left(scroller.scroll_left() + delta as i32);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::node;

    /// Two nodes: S1 with five entries and S2 with three.
    fn view() -> ClusterView {
        ClusterView {
            nodes: vec![node(1, 0, &[1; 5]), node(2, 0, &[1; 3])],
            ..ClusterView::default()
        }
    }

    #[test]
    fn arrows_stay_inside_the_logs() {
        // `move_selection` returns the newly selected entry as (node, index).
        let entry = |node, index| Selection::Entry { node, index };
        let view = view();
        assert_eq!(
            move_selection(&view, entry(1, 5), "ArrowRight"),
            Some((1, 5))
        );
        assert_eq!(
            move_selection(&view, entry(1, 5), "ArrowDown"),
            Some((2, 3))
        );
        assert_eq!(
            move_selection(&view, entry(2, 1), "ArrowLeft"),
            Some((2, 1))
        );
        assert_eq!(
            move_selection(&view, Selection::Nothing, "ArrowUp"),
            Some((1, 5))
        );
        assert_eq!(
            move_selection(&view, Selection::Node(2), "ArrowUp"),
            Some((2, 3))
        );
        assert_eq!(move_selection(&view, entry(1, 1), "x"), None);
    }
}
