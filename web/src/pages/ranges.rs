//! The parts of the Ranges view, which render a [`Scene`] of a simulated or live cluster.
//!
//! | Module | Purpose |
//! |---|---|
//! | `layout` | The positions of the key axis, the columns and the rows |
//! | `board`, `writes` | The picture: a column per Raft group, a row per node, and the writes |
//! | `headline` | The sentence above the picture |
//! | `group_bar` | The selected group, with the buttons that split, merge and remove it |
//! | `manage` | The form that adds a range, the nodes with their buttons, and the decisions |
//! | `consequences` | The text that confirms a change to a real cluster |

mod board;
mod consequences;
mod group_bar;
mod headline;
mod layout;
mod manage;
mod writes;

pub use board::Board;
pub use consequences::consequences;
pub use group_bar::GroupBar;
pub use headline::{headline, situation};
pub use manage::Manage;

use crate::base::text;
use crate::model::action::{Action, Selection};
use crate::source::ranges::Scene;
use std::rc::Rc;
use yew::prelude::*;

/// The catalog keys of each symbol's name and meaning.
const LEGEND: &[(&str, &str)] = &[
    ("ranges.axis", "ranges.axis-means"),
    ("ranges.column", "ranges.column-means"),
    ("ranges.circle", "ranges.circle-means"),
    ("ranges.square", "ranges.square-means"),
    ("ranges.arrow", "ranges.arrow-means"),
    ("ranges.cell", "ranges.cell-means"),
    ("ranges.dashed", "ranges.dashed-means"),
    ("ranges.colors", "ranges.colors-means"),
];

/// The legend for the help dialog.
pub fn legend() -> Html {
    let entry = |(name, meaning): &(&'static str, &'static str)| html! { <><dt>{ text::get(name) }</dt><dd>{ text::get(meaning) }</dd></> };
    html! { <>{ for LEGEND.iter().map(entry) }</> }
}

/// The props of every part.
#[derive(Properties, PartialEq)]
pub struct RangesProps {
    pub scene: Rc<Scene>,
    /// Whether to offer changes. A real cluster asks for a confirmation of each.
    pub is_editable: bool,
    /// Whether a crashed node has a Restart button.
    pub can_restart: bool,
    pub reduced_motion: bool,
    pub selection: Selection,
    /// The nodes chosen for one side of a partition, while the user is choosing.
    pub picked: Option<Vec<u64>>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub dispatch: Callback<Action>,
}

impl RangesProps {
    fn click(&self, action: Action) -> Callback<MouseEvent> {
        self.dispatch.reform(move |_| action.clone())
    }

    fn button(&self, id: &'static str, label: &str, action: Action) -> Html {
        html! { <button {id} onclick={self.click(action)}>{ label }</button> }
    }
}
