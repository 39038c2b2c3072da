//! The state of the stage, which every view of a single Raft group shares.

use super::App;
use super::views::View;
use crate::action::Selection;
use crate::look::Look;
use crate::picture::Picture;
use crate::stage::Stage;
use crate::stage::layout::Layout;
use std::rc::Rc;
use yew::prelude::*;

#[derive(Default)]
pub struct StageState {
    pub selection: Selection,
    pub layout: Rc<Layout>,
    /// Whether dragging moves nodes instead of partitioning them.
    pub move_tool: bool,
    /// The user's choice between values and terms, which overrides a lesson's.
    pub values: Option<bool>,
    /// The number of keyboard nudges of the selected node, and the direction of the last one.
    pub pushed: (u32, i8, i8),
    /// Incremented to open the selection's menu.
    pub menu: u32,
    /// The nodes on one side of a partition, while the user is choosing.
    pub picked: Option<Vec<u64>>,
    /// Node names from a figure in the paper.
    pub names: Rc<Vec<String>>,
}

impl App {
    pub(super) fn in_challenge(&self) -> bool {
        self.lesson_view()
            .is_some_and(|lesson| lesson.challenge.is_some())
    }

    pub(super) fn stage(&self) -> Html {
        html! {
            <Stage view={Picture(self.feed.view.clone())} look={self.look()} selection={self.stage.selection}
                caps={self.caps()} past={self.is_past()} calm={self.prefs.calm} menu={self.stage.menu}
                layout={self.stage.layout.clone()} move_tool={self.stage.move_tool} pushed={self.stage.pushed}
                layer={self.shared.borrow().layer.clone()} large={self.is_large()}
                actions={self.in_challenge() || !self.is_large()} faults={self.faults()} picked={self.stage.picked.clone()}
                act={self.wires.act.clone()} />
        }
    }

    /// The lesson's look, or the default. A real cluster has too many values to draw.
    pub(super) fn look(&self) -> Look {
        if self.current_view() == View::Check {
            return Look {
                details: false,
                timers: false,
                clients: false,
                faint: false,
                ..Look::default()
            };
        }
        if self.caps().reported {
            return Look::default();
        }
        let lesson = self.lesson_view();
        let playground = || Look {
            values: true,
            details: !self.is_overview(),
            ..Look::default()
        };
        let look = lesson.as_ref().map_or_else(playground, Look::of_lesson);
        Look {
            values: self.stage.values.unwrap_or(look.values),
            ..look
        }
    }
}
