//! A row of the feed, or one of its steps.

use crate::model::action::ReplayAction;
use crate::model::display::Mention;
use crate::model::fired_rules::RuleHighlight;
use crate::model::reading::SentenceKind;
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::EventView;

/// One sentence of the feed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Line {
    /// The event number to which [`Action::Seek`](crate::model::action::Action::Seek) goes.
    pub position: u64,
    pub time: u64,
    pub text: String,
    /// A URL that ends the sentence.
    pub link: Option<String>,
    /// The trace event behind it, for "Why?".
    pub event: Option<EventView>,
    /// The steps of the episode that it summarizes, oldest first.
    pub steps: Vec<Line>,
    /// Whether more steps are expected.
    pub is_running: bool,
    /// The answer to "Why?" for a sentence without a trace event.
    pub reason: Option<String>,
    /// The rule of Figure 2 that fired.
    pub rule: Option<RuleHighlight>,
    pub replay: Option<ReplayAction>,
    /// The nodes and log cells that it is about.
    pub focus: Vec<Mention>,
    pub is_fault: bool,
    pub kind: SentenceKind,
    /// Whether this step says what its row says, in other words.
    pub restates_row: bool,
}

impl Line {
    #[must_use]
    pub fn new(position: u64, time: u64, text: String) -> Line {
        Line {
            position,
            time,
            text,
            ..Line::default()
        }
    }

    /// A trace event in its own words.
    #[must_use]
    pub fn of_event(view: EventView) -> Line {
        let line = Line::new(view.step, view.event.at.0, explain(&view.event).what);
        Line {
            event: Some(view),
            ..line
        }
    }

    /// Whether one of its steps adds nothing to this row.
    #[must_use]
    pub fn is_repeated_by(&self, step: &Line) -> bool {
        step.restates_row || step.text == self.text
    }

    /// Its steps, or itself if it has none.
    #[must_use]
    pub fn sentences(&self) -> &[Line] {
        if self.steps.is_empty() {
            std::slice::from_ref(self)
        } else {
            &self.steps
        }
    }
}

/// The latest step of any row, and the index of that row.
#[must_use]
pub fn newest_step(rows: &[Line]) -> Option<(usize, &Line)> {
    let rows = rows.iter().enumerate().rev();
    rows.filter_map(|(index, row)| Some((index, row.sentences().last()?)))
        .max_by_key(|(_, step)| step.position)
}

/// The step at which a run is paused, or else the newest row.
#[must_use]
pub fn current_line(rows: &[Line], paused_at: Option<u64>) -> Option<&Line> {
    let step = newest_step(rows).map(|(_, step)| step);
    step.filter(|step| Some(step.position) == paused_at)
        .or(rows.first())
}
