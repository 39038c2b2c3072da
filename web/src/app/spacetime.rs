//! The Time tab: each node's lane, and the space-time diagram. A live cluster has no diagram, because
//! drawing it replays parts of the run.

use super::{App, Tab};
use crate::panels::spacetime::SpaceTime;
use crate::widgets::timeline::NodeLanes;
use yew::prelude::*;

impl App {
    pub(super) fn shows_spacetime(&self) -> bool {
        self.panels.tab == Tab::Time && self.caps().is_simulated()
    }

    pub(super) fn toggle_spacetime(&mut self) {
        self.open_tab(if self.panels.tab == Tab::Time {
            Tab::Feed
        } else {
            Tab::Time
        });
    }

    pub(super) fn time_pane(&self) -> Html {
        html! {
            <div class="time-pane">
                <NodeLanes data={self.feed.timeline.clone()} now={self.feed.snapshot.view.now} dispatch={&self.callbacks.dispatch} />
                { self.spacetime(false) }
            </div>
        }
    }

    /// The space-time diagram. `large` enlarges it for a presentation.
    pub(super) fn spacetime(&self, large: bool) -> Html {
        // The diagram has one lane per member of the Raft group, labeled with that member's node.
        // In a range's group the members are replicas, and in the main group they are the nodes
        // themselves.
        let nodes = self.feed.replicas.lanes().unwrap_or_else(|| self.members());
        html! {
            <SpaceTime diagram={self.shared.borrow().diagram.clone()} {nodes}
                clients={!self.feed.view.clients.is_empty()} selection={self.stage.selection} {large}
                dispatch={self.callbacks.dispatch.clone()} />
        }
    }
}
