//! Where the space-time diagram stands: beside the stage where there is room, else it has a tab. A live
//! cluster has none: the diagram plays parts of the run again, and a real one cannot be repeated.

use super::{App, Room, Tab};
use crate::panes;
use crate::spacetime::{SpaceTime, Switch};
use yew::prelude::*;

impl App {
    /// Whether it is open where it has no tab.
    pub(super) fn shows_spacetime(&self) -> bool {
        self.panels.spacetime && self.caps().replay
    }

    /// Opens it, or closes it again.
    pub(super) fn toggle_spacetime(&mut self) {
        if self.is_overview() {
            self.set_details(true);
            (self.panels.spacetime, self.panels.tab) = (true, Tab::Time);
        } else if self.prefs.room == Room::Wide || self.is_large() {
            self.panels.spacetime = !self.panels.spacetime;
        } else if self.panels.tab == Tab::Time {
            self.panels.tab = Tab::Node;
        } else {
            panes::reveal(self.tabs_are_in());
            self.panels.tab = Tab::Time;
        }
    }

    /// The stage, with the diagram beside it.
    pub(super) fn stage_and_time(&self) -> Html {
        let offered = self.prefs.room == Room::Wide;
        html! {
            <div class="views">
                { self.stage() }
                if offered {
                    <Switch on={self.panels.spacetime} letters={self.prefs.letters} act={self.wires.act.clone()} />
                    if self.panels.spacetime { { self.spacetime(false) } }
                }
            </div>
        }
    }

    /// The diagram.
    pub(super) fn spacetime(&self, large: bool) -> Html {
        let nodes = crate::replicas::shown()
            .lanes()
            .unwrap_or_else(|| self.members());
        html! {
            <SpaceTime diagram={self.shared.borrow().diagram.clone()} {nodes}
                clients={!self.feed.view.clients.is_empty()} selection={self.stage.selection} {large}
                act={self.wires.act.clone()} />
        }
    }
}
