//! The Ranges view, for simulated and live clusters.

use crate::app::App;
use crate::ranges::{Portion, Ranges};
use crate::text;
use yew::prelude::*;

impl App {
    pub(super) fn ranges_view(&self, ctx: &Context<Self>) -> Html {
        let content = html! { <>
            { self.lesson() }
            { self.ranges_part(Portion::All) }
            <footer class="timebar">{ self.time() }</footer>
        </> };
        self.frame(ctx, classes!("with-ranges"), content)
    }

    /// The screen itself, or what a figure needs of it.
    pub(super) fn ranges_part(&self, portion: Portion) -> Html {
        let shared = self.shared.borrow();
        let scene = match &shared.live {
            Some(live) => shared.remote.scene(live),
            None => shared.sharded().scene(),
        };
        let is_open = self
            .caps()
            .lock_reason(self.lock.unlocked, self.is_past())
            .is_none();
        html! {
            <Ranges {scene} {portion} {is_open} calm={self.prefs.calm} selection={self.stage.selection}
                lang={text::language()} act={self.wires.act.clone()} />
        }
    }
}
