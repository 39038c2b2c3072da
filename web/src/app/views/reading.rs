//! The story, and the lists of lessons and rules.

use crate::app::App;
use crate::page::Page;
use crate::text;
use crate::{lessons, rules, story};
use yew::prelude::*;

impl App {
    /// A page without a run.
    pub(super) fn reading(&self, ctx: &Context<Self>) -> Html {
        let act = &self.wires.act;
        html! {
            <div class="app reading">
                { self.top() }
                if self.router.page == Page::Lessons {
                    <main key="lessons" class="sheet" tabindex="-1">{ lessons::list(act) }</main>
                } else if self.router.page == Page::Rules {
                    <main key="rules" class="sheet" tabindex="-1">{ rules::cards(act) }</main>
                } else {
                    { story::figures(text::language(), self.prefs.calm) }
                }
                { self.toast(ctx) }
            </div>
        }
    }
}
