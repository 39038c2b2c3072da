//! A failed run of `raftwerk check`, step by step.
//!
//! It has no inspector, because a learner's program reports only part of a node's state.

use crate::app::App;
use crate::figure::Figure;
use crate::text::t;
use crate::transport::{self, Labels};
use yew::prelude::*;

impl App {
    pub(super) fn check_view(&self, ctx: &Context<Self>) -> Html {
        let Some(live) = self
            .shared
            .borrow()
            .live
            .clone()
            .filter(|_| !self.router.loading)
        else {
            return html! { <p class="notice" role="status">{ t!("app.loading") }</p> };
        };
        let playing = live.runs();
        let figure = Figure {
            words: html! { <p class="told" id="caption" role="status">{ live.caption() }</p> },
            stage: self.stage(),
            beside: Some(self.large_logs()),
            nodes: self.feed.view.nodes.len(),
            playing,
            inert: false,
        };
        let content = html! { <>
            { live.violation() }
            <main>{ figure.view() }{ live.check_details() }</main>
            <footer class="controls">{ transport::buttons(&self.wires.act, playing, &Labels::of_run(playing)) }</footer>
        </> };
        self.frame(ctx, classes!("check-run"), content)
    }
}
