//! Step and Back, which move by one narrated event: a trace event with a sentence, an action, or an
//! observation such as the end of a client's operation.

use super::Driver;
use crate::model::narration::is_narrated;

/// The maximum number of trace events that one simulation step produces.
const EVENTS_PER_STEP: usize = 32;
/// The number of recent events that Back searches.
const SEARCHED_EVENTS: usize = 400;

impl Driver {
    /// Whether the last event played is narrated.
    fn is_at_narrated_event(&self) -> bool {
        let history = &self.history;
        let position = self.history.position();
        // One simulation step can produce several trace events. `position` is the last step's
        // number.
        let events = history.recent_events(EVENTS_PER_STEP);
        let has_narrated_event = events
            .iter()
            .any(|view| view.step == position && is_narrated(&view.event.kind));
        let follows_action = || position > 0 && history.action_at(position - 1).is_some();
        let is_observed = || self.observed_positions().any(|seen| seen == position);
        has_narrated_event || follows_action() || is_observed()
    }

    /// Goes to the next narrated event. Returns false without moving if there is none soon.
    pub(super) fn step_forward(&mut self) -> bool {
        let lesson = self.model.lesson.clone();
        let found = self.step_until(Driver::is_at_narrated_event);
        if !found {
            self.model.lesson = lesson;
        }
        found
    }

    /// Goes to the previous narrated event. Returns false if there is none.
    pub(super) fn step_back(&mut self) -> bool {
        let history = &self.history;
        let position = self.history.position();
        // Find the latest of these before the current position: a narrated trace event, a fault, a
        // client request, or an observation.
        let events = history.recent_events(SEARCHED_EVENTS).into_iter();
        let events = events
            .filter(|view| is_narrated(&view.event.kind))
            .map(|view| view.step);
        // Take the last two faults and the last two requests, because the latest of each may be at
        // the current position, and is then skipped.
        let actions = [history.recent_faults(2), history.requests(position, 2)].concat();
        let candidates = events
            .chain(actions.iter().map(|action| action.position))
            .chain(self.observed_positions());
        let previous = candidates.filter(|candidate| *candidate < position).max();
        let Some(previous) = previous else {
            return false;
        };
        self.history.seek(previous);
        true
    }

    /// The positions of the last few observations.
    fn observed_positions(&self) -> impl Iterator<Item = u64> + use<> {
        let observations = self.history.recent_observations(EVENTS_PER_STEP);
        observations.into_iter().map(|seen| seen.position)
    }
}
