//! The story, the course, and the lists of challenges and rules.

use crate::app::App;
use crate::base::text;
use crate::model::page::Page;
use crate::pages::learn::course::{self, Glossary, Learn};
use crate::pages::learn::{rules, story};
use yew::prelude::*;

impl App {
    /// Renders a page that has no simulation.
    pub(super) fn reading(&self, ctx: &Context<Self>) -> Html {
        let dispatch = &self.callbacks.dispatch;
        html! {
            <div class="app reading">
                { self.header() }
                if self.router.page == Page::Lessons {
                    <Learn lang={text::language()} bookmark={self.router.bookmark.clone()} dispatch={dispatch.clone()} />
                } else if let Page::Glossary(target) = self.router.page {
                    <Glossary lang={text::language()} {target} bookmark={self.router.bookmark.clone()} dispatch={dispatch.clone()} />
                } else if self.router.page == Page::Challenges {
                    <main key="challenges" class="sheet" tabindex="-1">{ course::challenges(dispatch) }</main>
                } else if self.router.page == Page::Rules {
                    <main key="rules" class="sheet" tabindex="-1">{ rules::cards(dispatch) }</main>
                } else {
                    { story::figures(text::language(), self.prefs.reduced_motion) }
                }
                { self.toast(ctx) }
            </div>
        }
    }
}
