//! The Ranges view, for simulated and live clusters.

use crate::app::App;
use crate::base::text;
use crate::pages::ranges::{Ranges, Section};
use yew::prelude::*;

impl App {
    pub(super) fn ranges_view(&self, ctx: &Context<Self>) -> Html {
        let content = html! { <>
            { self.lesson() }
            { self.ranges_part(Section::All) }
            <footer class="timebar">{ self.footer() }</footer>
        </> };
        self.frame(ctx, classes!("with-ranges"), content)
    }

    /// Renders the whole Ranges view, or the section of it that a lesson embeds.
    pub(super) fn ranges_part(&self, section: Section) -> Html {
        let shared = self.shared.borrow();
        let scene = match &shared.live {
            Some(live) => shared.remote.scene(live, &self.cached_metrics()),
            None => shared.sharded().scene(),
        };
        let is_editable = self
            .caps()
            .lock_reason(self.lock.unlocked, self.is_past())
            .is_none();
        html! {
            <Ranges {scene} {section} {is_editable} reduced_motion={self.prefs.reduced_motion} selection={self.stage.selection}
                lang={text::language()} dispatch={self.callbacks.dispatch.clone()} />
        }
    }
}
