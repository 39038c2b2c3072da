//! Runs with a disabled rule: their banners, and replaying them with the rule enabled.

use super::App;
use crate::app::files::OpenedFile;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::broken_rules;
use crate::panels::checks::Banner;
use yew::prelude::*;

impl App {
    /// Replays the current run's actions with every rule enabled.
    pub(super) fn replay_with_all_rules(&mut self, ctx: &Context<Self>) {
        let recording = broken_rules::without_mutants(&self.shared.borrow().driver.recording());
        self.open_file(ctx, Ok(OpenedFile::Run(Box::new(recording))));
        let is_safe = self.shared.borrow().driver.view().violation.is_none();
        let text = if is_safe {
            t!("app.replayed-safely")
        } else {
            t!("app.replayed")
        };
        self.show_toast(ctx, text.to_string(), None);
    }

    /// Banners for a safety violation and a disabled rule. A lesson with a large caption
    /// explains both in that caption, so it gets no banner.
    pub(super) fn banners(&self) -> Html {
        let in_lesson = self.lesson_view().is_some_and(|lesson| lesson.is_on_branch);
        if in_lesson && self.has_large_caption() {
            return html! {};
        }
        html! { <><Banner ..self.props() />{ self.disabled_rule_banner(in_lesson) }</> }
    }

    /// Names the disabled Raft rule, with a button to seek to the violation or to replay with the rule.
    fn disabled_rule_banner(&self, in_lesson: bool) -> Html {
        // The banner would give away a challenge's hidden bug.
        if self.in_challenge() {
            return html! {};
        }
        let driver = &self.shared.borrow().driver;
        let disabled_rule = driver.history().setup().describe_mutant();
        let Some(text) = disabled_rule.filter(|_| self.caps().invariants) else {
            return html! {};
        };
        // A link to a failed run may open at a position before the violation. The button then seeks
        // to the violation. Otherwise it replays the run with the rule enabled.
        let is_ahead = |event: &u64| *event > driver.history().position();
        let (id, label, action) = match driver
            .reported_violation()
            .map(|violation| violation.event)
            .filter(is_ahead)
        {
            Some(event) => ("rule-harm", t!("app.go-to-violation"), Action::Seek(event)),
            None => (
                "rule-replay",
                t!("app.replay-with-rule"),
                Action::ReplayWithAllRules,
            ),
        };
        let onclick = self
            .callbacks
            .dispatch
            .reform(move |_: MouseEvent| action.clone());
        html! {
            <div id="banner-rule" class="banner">
                <p>{ text }</p>
                if !in_lesson { <button {id} {onclick}>{ label }</button> }
            </div>
        }
    }
}
