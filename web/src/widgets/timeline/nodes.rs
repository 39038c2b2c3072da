//! The detailed timeline: a lane per node, with marks for elections, commits and faults.

use super::axis_end;
use crate::model::action::Action;
use crate::widgets::lanes::{self, LaneSegment, use_scrub};
use raftwerk_core::trace::Role;
use raftwerk_sim::{Span, Timeline, TimelineMarkerKind};
use raftwerk_wire::view::NodeCondition;
use std::rc::Rc;
use yew::prelude::*;

#[derive(Properties, PartialEq)]
pub struct NodeLanesProps {
    pub data: Rc<Timeline>,
    /// The time shown, in microseconds.
    pub now: u64,
    pub dispatch: Callback<Action>,
}

/// The per-node timeline. It is pointer-only, because the main timeline has the keyboard controls.
#[function_component]
pub fn NodeLanes(props: &NodeLanesProps) -> Html {
    let data = &props.data;
    let axis_end = axis_end(data.end_time) as f64;
    let scrub = use_scrub(
        props
            .dispatch
            .reform(move |fraction: f64| Action::SeekTime((fraction * axis_end) as u64)),
    );
    let rows = data.lanes.iter().map(|lane| {
        (
            lane.node,
            lane.spans
                .iter()
                .map(|span| lane_segment(span, axis_end))
                .collect(),
        )
    });
    let mut row = lanes::MarkerRow::default();
    let marks = data.marks.iter().filter_map(|mark| {
        let fraction = mark.time as f64 / axis_end;
        let position = mark.position;
        let kind = match mark.kind {
            TimelineMarkerKind::Commit => "commit",
            TimelineMarkerKind::Fault => "fault",
            TimelineMarkerKind::Violation => "violation",
            TimelineMarkerKind::Leader => "leads",
            TimelineMarkerKind::Request => return None,
        };
        let title = format!("{:.3} s: {}", mark.time as f64 / 1e6, mark.text);
        let seek = props.dispatch.reform(move |_| Action::Seek(position));
        // Commits are frequent, so any overlapping marker hides them.
        let yields_to_other_kinds = mark.kind == TimelineMarkerKind::Commit;
        row.try_place(mark.kind, fraction, yields_to_other_kinds)
            .then(|| lanes::mark(position, kind, fraction, title, seek))
    });
    html! {
        <div class="timeline" style={format!("--count:{}", data.lanes.len().max(1))} aria-hidden="true">
            { lanes::names(data.lanes.iter().map(|lane| lane.node)) }
            <div class="lanes" ref={scrub.bar} onpointerdown={scrub.down} onpointermove={scrub.moved}
                onpointerup={scrub.stop.clone()} onpointercancel={scrub.stop}>
                { lanes::drawing(rows) }
                <div class="marks">{ for marks }</div>
                <div class="playhead" style={format!("transform:translateX({:.3}%)", 100.0 * props.now as f64 / axis_end)} />
            </div>
        </div>
    }
}

fn lane_segment(span: &Span, axis_end: f64) -> LaneSegment {
    let state = match (span.condition, span.role) {
        (NodeCondition::Crashed, _) => "crashed",
        (NodeCondition::Frozen, _) => "frozen",
        (_, Role::Leader) => "leader",
        (_, Role::Candidate | Role::PreCandidate) => "candidate",
        _ => "follower",
    };
    LaneSegment {
        extent: (span.from as f64 / axis_end, span.to as f64 / axis_end),
        state,
        term: span.term,
    }
}
