//! Where the live picture stands: now, or at a moment of the last minutes while the cluster runs
//! on. Only looking: nothing of the past can be changed.

use super::aggregator::Aggregator;
use super::overview::nearest_mark;
use crate::app::action::Action;
use crate::text::t;

/// How far the keys for a small step of time go (microseconds).
const STEP: u64 = 1_000_000;

/// What a journey led to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeekOutcome {
    /// At another moment, or back at now.
    Moved,
    /// Nowhere; here is why.
    Failed(&'static str),
    /// The action is not about time.
    NotHandled,
}

/// The moment shown; `None`: now, whenever that is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor(pub Option<u64>);

impl Cursor {
    /// Moves as an action says; `now` is the page's clock.
    pub fn seek(&mut self, action: &Action, fold: &Aggregator, now: u64) -> SeekOutcome {
        let here = self.0.unwrap_or(now);
        let past = fold.history();
        let there = match action {
            Action::TogglePlay if self.0.is_some() => return self.follow(),
            Action::Play(true) | Action::End => return self.follow(),
            Action::TogglePlay | Action::Play(false) => Some(here),
            Action::Back => past.adjacent_event_time(here, true),
            Action::Forward => past.adjacent_event_time(here, false),
            Action::PreviousLandmark => nearest_mark(past, here, true),
            Action::NextLandmark => nearest_mark(past, here, false),
            Action::BackTime => Some(here.saturating_sub(STEP)),
            Action::ForwardTime => Some(here.saturating_add(STEP)),
            Action::Start => Some(0),
            // The step of an event or a fault is its moment.
            Action::Seek(step) => Some(*step).filter(|step| *step >= past.complete_from()),
            Action::SeekTime(moment) => Some(*moment),
            _ => return SeekOutcome::NotHandled,
        };
        match there {
            // At the right edge there is nothing more to look at but now.
            Some(there) if there > now => self.follow(),
            Some(there) => {
                self.0 = Some(there.max(past.complete_from().min(now)));
                SeekOutcome::Moved
            }
            None if matches!(action, Action::Seek(_)) => {
                SeekOutcome::Failed(t!("live.event_expired"))
            }
            None if matches!(action, Action::Forward | Action::NextLandmark) => {
                SeekOutcome::Failed(t!("live.nothing_newer"))
            }
            None => SeekOutcome::Failed(t!("live.nothing_older")),
        }
    }

    fn follow(&mut self) -> SeekOutcome {
        self.0 = None;
        SeekOutcome::Moved
    }
}
