//! The last minutes of a live cluster, in the form that the timeline and the charts draw.

use super::overview::{MarkKind, Overview};
use crate::base::text::t;
use crate::base::units::format_coarse;
use raftwerk_sim::{Timeline, TimelineMarker, TimelineMarkerKind};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveTimeline {
    pub overview: Overview,
    /// The moment shown. `None` for the present.
    pub cursor: Option<u64>,
    /// The age of the newest report, if it is too old to be called live.
    pub age: Option<u64>,
    /// When a recording was taken, in Unix milliseconds. `None` for a running cluster.
    pub recorded_at: Option<u64>,
    /// The earliest time from which all events are retained.
    pub events_from: u64,
    /// The earliest time from which all messages are retained.
    pub messages_from: u64,
}

impl LiveTimeline {
    /// Converts to the timeline widget's format. Times count from `overview.from`, and positions
    /// are absolute times on the timeline clock.
    #[must_use]
    pub fn timeline(&self) -> Timeline {
        let overview = &self.overview;
        let mark = |at: u64, kind, text| TimelineMarker {
            time: at.saturating_sub(overview.from),
            position: at,
            kind,
            text,
            action: None,
            nodes: Vec::new(),
        };
        let mut marks = Vec::new();
        for overview_mark in &overview.marks {
            let kind = match overview_mark.kind {
                // An election's mark is a replay button.
                MarkKind::Election { has_replay: false } => continue,
                MarkKind::Election { has_replay: true } => TimelineMarkerKind::Leader,
                MarkKind::Fault | MarkKind::Recovery | MarkKind::Membership => {
                    TimelineMarkerKind::Fault
                }
            };
            marks.push(mark(overview_mark.at, kind, overview_mark.text.clone()));
        }

        Timeline {
            end_time: overview.to - overview.from,
            lanes: Vec::new(),
            marks,
        }
    }

    /// A label for the time being viewed, such as how long ago it was.
    #[must_use]
    pub fn time_label(&self) -> String {
        let since = |cursor: u64| format_coarse(self.overview.to.saturating_sub(cursor));
        match (self.cursor, self.age) {
            (Some(cursor), _) if self.recorded_at.is_some() => {
                t!("live.before_end", time = since(cursor))
            }
            (Some(cursor), _) => t!("live.ago", time = since(cursor)),
            (None, Some(age)) => t!("live.last_update", time = format_coarse(age)),
            (None, None) => t!("live.name").to_string(),
        }
    }

    /// A warning if some events or messages of the time being viewed have been evicted.
    #[must_use]
    pub fn caveat(&self) -> Option<&'static str> {
        match self.cursor? {
            cursor if cursor < self.events_from => Some(t!("live.major_events_only")),
            cursor if cursor < self.messages_from => Some(t!("live.no_messages")),
            _ => None,
        }
    }
}
