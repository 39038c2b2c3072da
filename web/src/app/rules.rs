//! A run in which a rule is switched off: the banners that say so, and the same run with the rule.

use super::App;
use crate::action::Action;
use crate::checks::Banner;
use crate::files::Opened;
use crate::rules;
use crate::text::t;
use yew::prelude::*;

impl App {
    /// Plays what was done in the run shown again, with every rule in force.
    pub(super) fn keep_rules(&mut self, ctx: &Context<Self>) {
        let kept = rules::kept(&self.shared.borrow().driver.recording());
        self.open(ctx, Ok(Opened::Run(Box::new(kept))));
        let holds = self.shared.borrow().driver.view().violation.is_none();
        let text = if holds {
            t!("app.replayed-safely")
        } else {
            t!("app.replayed")
        };
        self.say(ctx, text.to_string(), None);
    }

    /// The check that has failed, and the rule that is switched off. The figure of a rule says both in
    /// its own words.
    pub(super) fn banners(&self) -> Html {
        let told = self.lesson_view().is_some_and(|lesson| lesson.here);
        if told && self.is_large() {
            return html! {};
        }
        html! { <><Banner ..self.props() />{ self.switched_off(told) }</> }
    }

    fn switched_off(&self, told: bool) -> Html {
        // The banner would give away a challenge's hidden bug.
        if self.in_challenge() {
            return html! {};
        }
        let driver = &self.shared.borrow().driver;
        let off = driver.history().setup().switched_off();
        let Some(text) = off.filter(|_| self.caps().invariants) else {
            return html! {};
        };
        // A link may open before the event at which its check fails.
        let ahead = |event: &u64| *event > driver.history().position();
        let (id, label, action) = match driver.claim().map(|claim| claim.event).filter(ahead) {
            Some(event) => ("rule-harm", t!("app.go-to-violation"), Action::Seek(event)),
            None => ("rule-replay", t!("app.replay-with-rule"), Action::KeepRules),
        };
        let onclick = self.wires.act.reform(move |_: MouseEvent| action.clone());
        html! {
            <div id="banner-rule" class="banner">
                <p>{ text }</p>
                if !told { <button {id} {onclick}>{ label }</button> }
            </div>
        }
    }
}
