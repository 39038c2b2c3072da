//! Runs with a disabled rule: their banners, and replaying them with the rule enabled.

use super::App;
use crate::action::Action;
use crate::checks::Banner;
use crate::files::Opened;
use crate::rules;
use crate::text::t;
use yew::prelude::*;

impl App {
    /// Replays the current run's actions with every rule enabled.
    pub(super) fn keep_rules(&mut self, ctx: &Context<Self>) {
        let recording = rules::kept(&self.shared.borrow().driver.recording());
        self.open(ctx, Ok(Opened::Run(Box::new(recording))));
        let is_safe = self.shared.borrow().driver.view().violation.is_none();
        let text = if is_safe {
            t!("app.replayed-safely")
        } else {
            t!("app.replayed")
        };
        self.say(ctx, text.to_string(), None);
    }

    /// Banners for a safety violation and a disabled rule. A full-size lesson explains both itself,
    /// so it gets neither.
    pub(super) fn banners(&self) -> Html {
        let in_lesson = self.lesson_view().is_some_and(|lesson| lesson.here);
        if in_lesson && self.is_large() {
            return html! {};
        }
        html! { <><Banner ..self.props() />{ self.disabled_rule_banner(in_lesson) }</> }
    }

    fn disabled_rule_banner(&self, in_lesson: bool) -> Html {
        // The banner would give away a challenge's hidden bug.
        if self.in_challenge() {
            return html! {};
        }
        let driver = &self.shared.borrow().driver;
        let disabled_rule = driver.history().setup().switched_off();
        let Some(text) = disabled_rule.filter(|_| self.caps().invariants) else {
            return html! {};
        };
        // A link may open before the event at which its check fails.
        let is_ahead = |event: &u64| *event > driver.history().position();
        let (id, label, action) = match driver.claim().map(|claim| claim.event).filter(is_ahead) {
            Some(event) => ("rule-harm", t!("app.go-to-violation"), Action::Seek(event)),
            None => ("rule-replay", t!("app.replay-with-rule"), Action::KeepRules),
        };
        let onclick = self.wires.act.reform(move |_: MouseEvent| action.clone());
        html! {
            <div id="banner-rule" class="banner">
                <p>{ text }</p>
                if !in_lesson { <button {id} {onclick}>{ label }</button> }
            </div>
        }
    }
}
