//! A failed run of `raftwerk check`, step by step.
//!
//! That command tests a Raft implementation that the user wrote. Such a program reports only part of
//! a node's state, so this view has no inspector.

use super::workspace::Cards;
use crate::app::{App, Tab};
use crate::base::text::t;
use crate::model::fired_rules::RuleHighlight;
use crate::panels::figure2::Figure2;
use crate::source::live::Live;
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
            side: check_details(&live),
            footer: html! { <>{ playback_controls::buttons(dispatch, live.is_playing(), &labels) }{ playback_controls::seek_buttons(dispatch, &labels) }</> },
        };
        self.workspace(
            ctx,
            "check-run",
            violation(&live).unwrap_or_default(),
            cards,
        )
    }
}

/// The banner that names the broken rule.
fn violation(live: &Live) -> Option<Html> {
    let (check, _) = live.check_step()?;
    Some(html! {
        <div id="violation" class="banner check-banner" role="alert">
            <p lang="en"><b>{ &check.headline }</b></p>
            if let Some(query) = &check.lesson {
                <a href={format!("?{query}")} target="_blank" rel="noopener">{ t!("live.open_lesson") }</a>
            }
        </div>
    })
}

/// Figure 2 with the broken rule, and the program's input and output in the step that is shown.
fn check_details(live: &Live) -> Option<Html> {
    let (check, step) = live.check_step()?;
    let marks = vec![RuleHighlight {
        rule: check.rule.clone(),
        detail: check.detail.clone(),
        broken: true,
    }];
    let stream = |title: &str, text: &str| html! { if !text.is_empty() { <h2>{ title }</h2><pre lang="en">{ text }</pre> } };
    Some(html! {
        <div class="check-details">
            <Figure2 {marks} />
            <section class="streams" tabindex="0" aria-label={t!("live.step_streams")}>
                { stream(t!("live.step_input"), &step.input) }
                { stream(t!("live.step_stderr"), &step.stderr) }
                { stream(t!("live.step_output"), &step.output) }
            </section>
        </div>
    })
}
