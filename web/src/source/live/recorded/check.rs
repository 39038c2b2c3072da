//! The parts of a recording that `raftwerk check` adds: the broken rule and a caption for each step.

use super::{END, Playback, Recorded};
use crate::model::action::Action;
use crate::source::live::Live;
use crate::source::live::flights::TRAVEL_TIME;
use raftwerk_wire::recording::{Caption, FailedCheck};

/// A step is displayed from this long before its timestamp, so that its message is seen in flight.
const LEAD_TIME: u64 = TRAVEL_TIME + 40_000;

impl Live {
    /// Describes the step that is shown. `None` unless `raftwerk check` made the recording.
    #[must_use]
    pub fn caption(&self) -> Option<String> {
        Some(self.check_step()?.1.text.clone())
    }

    /// The failure that `raftwerk check` recorded, and the caption of the step being viewed.
    pub fn check_step(&self) -> Option<(&FailedCheck, &Caption)> {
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
