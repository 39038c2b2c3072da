//! Keyboard commands on the selection: open its menu, nudge a node, restore the focus.

use super::geometry::Point;
use super::menus::Target;
use super::{Stage, StageProps};
use crate::model::action::{Action, Selection};
use crate::model::message::{self, Endpoints};
use wasm_bindgen::JsCast;
use web_sys::Element;

/// How far one key press moves a node (CSS pixels).
const NUDGE_DISTANCE: f64 = 12.0;

impl Stage {
    /// Moves the selected node one step in the direction of the last Shift+arrow press.
    pub(super) fn nudge(&self, props: &StageProps) {
        let Selection::Node(node) = props.selection else {
            return;
        };
        let (_press_count, right, down) = props.nudge;
        if let Some(at) = self.geometry.node_center(node) {
            let to = Point {
                x: at.x + NUDGE_DISTANCE * f64::from(right),
                y: at.y + NUDGE_DISTANCE * f64::from(down),
            };
            let at = self.geometry.fraction(to);
            props.dispatch.emit(Action::MoveNode { node, at });
        }
    }

    /// Opens the context menu of the selection, at its position on the stage.
    pub(super) fn open_selection_menu(&mut self, props: &StageProps) {
        let (target, at) = match props.selection {
            Selection::Node(id) => (Target::Node(id), self.geometry.node_center(id)),
            Selection::Link(from, to) => (
                Target::Link(from, to),
                self.geometry
                    .segment(Endpoints::Link(from, to))
                    .map(|segment| segment.at(0.5)),
            ),
            Selection::Message(id) => {
                let flight = message::find(&props.view, id);
                let segment = flight.and_then(|flight| self.geometry.segment(flight.endpoints));
                (Target::Message(id), segment.map(|segment| segment.at(0.5)))
            }
            _ => (
                Target::Stage,
                Some((self.geometry.width / 2.0, self.geometry.height / 2.0).into()),
            ),
        };
        self.menu_takes_focus = true;
        self.menu = at.map(|at| (target, (at.x, at.y)));
    }

    /// Returns the focus to the selected node after its menu closes.
    pub(super) fn refocus(&self, selection: Selection) {
        let (Selection::Node(id), Some(board)) = (selection, self.board.cast::<Element>()) else {
            return;
        };
        if let Ok(Some(node)) = board.query_selector(&format!("[data-node=\"{id}\"]"))
            && let Ok(node) = node.dyn_into::<web_sys::SvgElement>()
        {
            let _ = node.focus();
        }
    }
}
