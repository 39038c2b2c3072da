//! A failed run of `raftwerk check`, step by step.
//!
//! That command tests a Raft implementation that the user wrote. Such a program reports only part of
//! a node's state, so this view has no inspector.

use super::workspace::Cards;
use crate::app::{App, Tab};
use crate::base::text::t;
use crate::widgets::playback_controls::{self, Labels};
use yew::prelude::*;

impl App {
    pub(super) fn check_view(&self, ctx: &Context<Self>) -> Html {
        let live = self.shared.borrow().live.clone();
        let Some(live) = live.filter(|_| !self.router.is_loading_recording) else {
            return html! { <p class="notice" role="status">{ t!("app.loading") }</p> };
        };
        let dispatch = &self.callbacks.dispatch;
        let labels = Labels::new(live.is_playing());
        let cards = Cards {
            stage: html! { <><p id="caption" role="status">{ live.caption() }</p>{ self.stage() }</> },
            lesson: None,
            logs: Some(self.pane(Tab::Logs)),
            side: live.check_details(),
            footer: html! { <>{ playback_controls::buttons(dispatch, live.is_playing(), &labels) }{ playback_controls::seek_buttons(dispatch, &labels) }</> },
        };
        self.workspace(
            ctx,
            "check-run",
            live.violation().unwrap_or_default(),
            cards,
        )
    }
}
