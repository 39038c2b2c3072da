//! The position in a live cluster's history: the present, or a read-only time in the last minutes.

use super::aggregator::Aggregator;
use super::overview::nearest_mark;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::SeekOutcome;

/// The distance of one keyboard time step (microseconds).
const TIME_STEP: u64 = 1_000_000;

/// Selects the time that the UI shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// `None` while the view follows the present.
    pub paused_at: Option<u64>,
}

impl Cursor {
    /// A cursor that is paused at `time`.
    #[must_use]
    pub fn paused(time: u64) -> Cursor {
        Cursor {
            paused_at: Some(time),
        }
    }

    /// Applies a playback action. `now` is on the browser's clock.
    pub fn seek(&mut self, action: &Action, aggregator: &Aggregator, now: u64) -> SeekOutcome {
        let current = self.paused_at.unwrap_or(now);
        let history = aggregator.history();
        let backward = true;
        let forward = false;
        let target = match action {
            Action::TogglePlay if self.paused_at.is_some() => return self.follow_present(),
            Action::Play(true) | Action::End => return self.follow_present(),
            Action::TogglePlay | Action::Play(false) => Some(current),
            Action::Back => history.adjacent_event_time(current, backward),
            Action::Forward => history.adjacent_event_time(current, forward),
            Action::PreviousNotableEvent => nearest_mark(history, now, current, backward),
            Action::NextNotableEvent => nearest_mark(history, now, current, forward),
            Action::BackTime => Some(current.saturating_sub(TIME_STEP)),
            Action::ForwardTime => Some(current.saturating_add(TIME_STEP)),
            // There is no start until the first report has arrived.
            Action::Start => Some(history.complete_from()).filter(|start| *start > 0),
            // `Seek` takes a timeline position. In a live cluster, positions are times.
            Action::Seek(step) => Some(*step).filter(|step| *step >= history.complete_from()),
            Action::SeekTime(moment) => Some(*moment),
            _ => return SeekOutcome::NotHandled,
        };
        match target {
            // Seeking past the present resumes following it.
            Some(target) if target > now => self.follow_present(),
            Some(target) => {
                self.paused_at = Some(target.max(history.complete_from().min(now)));
                SeekOutcome::Moved
            }
            None if matches!(action, Action::Seek(_)) => {
                SeekOutcome::Failed(t!("live.event_expired"))
            }
            None if matches!(action, Action::Forward | Action::NextNotableEvent) => {
                SeekOutcome::Failed(t!("live.nothing_newer"))
            }
            None => SeekOutcome::Failed(t!("live.nothing_older")),
        }
    }

    fn follow_present(&mut self) -> SeekOutcome {
        self.paused_at = None;
        SeekOutcome::Moved
    }
}
