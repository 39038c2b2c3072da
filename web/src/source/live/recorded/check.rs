//! The parts of a recording that `raftwerk check` adds: the broken rule and a caption for each step.

use super::{END, Playback, Recorded};
use crate::base::text::t;
use crate::model::action::Action;
use crate::panels::figure2::{Figure2, RuleHighlight};
use crate::source::live::Live;
use crate::source::live::flights::TRAVEL_TIME;
use raftwerk_wire::recording::{Caption, FailedCheck};
use yew::prelude::*;

/// A step is displayed from this long before its timestamp, so that its message is seen in flight.
const LEAD_TIME: u64 = TRAVEL_TIME + 40_000;

impl Live {
    /// Describes the step that is shown. `None` unless `raftwerk check` made the recording.
    #[must_use]
    pub fn caption(&self) -> Option<String> {
        Some(self.check_step()?.1.text.clone())
    }

    /// The banner that names the broken rule.
    #[must_use]
    pub fn violation(&self) -> Option<Html> {
        let (check, _) = self.check_step()?;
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
    #[must_use]
    pub fn check_details(&self) -> Option<Html> {
        let (check, step) = self.check_step()?;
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

    /// The failure that `raftwerk check` recorded, and the caption of the step being viewed.
    fn check_step(&self) -> Option<(&FailedCheck, &Caption)> {
        let check = self.0.recorded.as_ref()?.check.as_ref()?;
        Some((
            check,
            check
                .captions
                .get(caption_index(&check.captions, self.now()))?,
        ))
    }
}

impl Recorded {
    /// Steps through a recording of `raftwerk check`, one caption at a time, and returns the new
    /// time. A step forward also starts playback, to animate that step's message. Returns `None`
    /// for other recordings and other actions.
    pub(super) fn step_through_check(&self, now: u64, action: &Action) -> Option<u64> {
        let captions = &self.check.as_ref()?.captions;
        let current = caption_index(captions, now);
        let target = match action {
            Action::Start => 0,
            Action::Back | Action::BackTime | Action::PreviousNotableEvent => {
                current.saturating_sub(1)
            }
            Action::Forward | Action::ForwardTime | Action::NextNotableEvent => current + 1,
            _ => return None,
        };
        let until = captions.get(target).map_or(END, caption_time);
        if target > current && target < captions.len() {
            self.playback
                .set(Some(Playback::new(until.saturating_sub(LEAD_TIME), until)));
        }
        Some(until)
    }
}

fn caption_time(caption: &Caption) -> u64 {
    END.saturating_sub(caption.age)
}

/// The index of the last caption whose step has begun. A step begins `LEAD_TIME` before its
/// caption's time.
fn caption_index(captions: &[Caption], now: u64) -> usize {
    captions
        .iter()
        .rposition(|caption| caption_time(caption) <= now + LEAD_TIME)
        .unwrap_or(0)
}
