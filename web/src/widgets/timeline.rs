//! The timeline: terms and elections as labelled periods, with the user's actions above them.

mod axis;
mod captions;
mod nodes;

pub use axis::Axis;
pub use nodes::NodeLanes;

use crate::base::palette::term_class;
use crate::base::text::t;
use crate::base::units::format_millis;
use crate::model::action::{Action, ReplayAction};
use crate::model::display::{shorten_label, truncate};
use crate::model::periods::{Measurement, Period, Phase, ReplayPhases, periods};
use crate::widgets::lanes::use_scrub;
use crate::widgets::size::use_size;
use captions::{Caption, Rank, text_width};
use raftwerk_sim::{Action as SimAction, Op, Timeline, TimelineMarker, TimelineMarkerKind};
use std::rc::Rc;
use yew::prelude::*;

/// The width of a mark (CSS pixels).
const MARK_WIDTH: f64 = 8.0;
/// The horizontal space that a period needs around its label (CSS pixels).
const LABEL_PADDING: f64 = 10.0;

/// The time at the right edge. It grows in steps, so that the timeline does not creep.
fn axis_end(end: u64) -> u64 {
    let mut axis_end = 400_000_u64;
    // Start at 400 ms and grow by 25% until at least 4% of the width is free.
    while axis_end - axis_end / 25 < end && axis_end < u64::MAX {
        axis_end = axis_end.saturating_add(axis_end / 4);
    }
    axis_end
}

#[derive(Properties, PartialEq)]
pub struct TimelineProps {
    /// The run, with its marks in time order.
    pub data: Rc<Timeline>,
    /// The time shown, as of the last snapshot.
    pub now: u64,
    /// Whether nothing is recorded after the playhead.
    pub at_end: bool,
    /// The group whose terms the Ranges view shows. Only that view draws `Commit` marks, which stand
    /// for the decisions of the range map there.
    #[prop_or_default]
    pub group: Option<AttrValue>,
    /// Whether the data is from a real cluster. It then fills the width, and elections link to
    /// replays.
    #[prop_or_default]
    pub is_live: bool,
    /// Whether the run follows a decision in "Be a node". It cannot grow, so it fills the width.
    #[prop_or_default]
    pub has_decision: bool,
    /// The phases of a real cluster or a replay, which replace those derived from `data.lanes`.
    #[prop_or_default]
    pub replay: Option<Rc<ReplayPhases>>,
    /// The playhead, which the frame loop moves.
    pub playhead: NodeRef,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub dispatch: Callback<Action>,
}

/// A slider that shows a run's terms, elections and faults over time. Clicking or dragging seeks.
#[function_component]
pub fn TimelineBar(props: &TimelineProps) -> Html {
    let data = &props.data;
    let axis = Rc::new(if props.is_live || props.has_decision {
        Axis::linear(data.end_time)
    } else {
        Axis::simulated(data, props.group.is_some())
    });
    let scrub = use_scrub(props.dispatch.reform({
        let axis = axis.clone();
        move |fraction: f64| Action::SeekTime(axis.time_at(fraction))
    }));
    let (width, _) = use_size(&scrub.bar);
    let seconds = format!("{:.1}", data.end_time as f64 / 1e6);
    html! {
        <div id="timeline" class={props.at_end.then_some("at-end")} ref={scrub.bar} role="slider" tabindex="0"
            aria-label={t!("time.timeline", seconds)} aria-valuemin="0" aria-valuemax={(axis.time_at(1.0) / 1_000).to_string()}
            aria-valuenow={(props.now / 1_000).to_string()} aria-valuetext={format!("{:.3} s", props.now as f64 / 1e6)}
            onpointerdown={scrub.down} onpointermove={scrub.moved} onkeydown={key_handler(&props.dispatch)}
            onpointerup={scrub.stop.clone()} onpointercancel={scrub.stop}>
            <Track data={data.clone()} {width} axis={axis.clone()} is_live={props.is_live} replay={props.replay.clone()}
                has_decision={props.has_decision} at_end={props.at_end} group={props.group.clone()} lang={props.lang} dispatch={&props.dispatch} />
            <div class="playhead" ref={&props.playhead} />
        </div>
    }
}

/// Arrow keys move through time while the timeline has the focus.
fn key_handler(dispatch: &Callback<Action>) -> Callback<KeyboardEvent> {
    let dispatch = dispatch.clone();
    Callback::from(move |event: KeyboardEvent| {
        let action = match event.key().as_str() {
            "ArrowLeft" | "ArrowDown" => Action::BackTime,
            "ArrowRight" | "ArrowUp" => Action::ForwardTime,
            "PageDown" => Action::PreviousNotableEvent,
            "PageUp" => Action::NextNotableEvent,
            _ => return,
        };
        event.prevent_default();
        event.stop_propagation();
        dispatch.emit(action);
    })
}

#[derive(Properties, PartialEq)]
struct TrackProps {
    data: Rc<Timeline>,
    width: f64,
    axis: Rc<Axis>,
    has_decision: bool,
    is_live: bool,
    replay: Option<Rc<ReplayPhases>>,
    at_end: bool,
    group: Option<AttrValue>,
    lang: &'static str,
    dispatch: Callback<Action>,
}

/// The periods and marks, which are only rendered again when the run has grown.
#[function_component]
fn Track(props: &TrackProps) -> Html {
    let data = &props.data;
    let x = |time: u64| props.width * props.axis.fraction(time as f64);
    let replay = props.replay.as_deref();
    let periods = replay.map_or_else(|| periods(&data.lanes), |replay| replay.periods.clone());
    let bracket = replay.and_then(|replay| replay.bracket.as_ref());
    // Each period is a colored bar with the longest label that fits.
    let period = |(index, Period { from, phase }): (usize, &Period)| {
        let left = x(*from);
        let next = periods.get(index + 1);
        let width = x(next.map_or(data.end_time, |next| next.from)) - left;
        // The playhead keeps moving between renders, so extend the last period to the right edge.
        // The playhead element hides the part that is still in the future.
        let drawn_width = if next.is_none() && props.at_end {
            props.width - left
        } else {
            width
        };
        let (term, labels) = labels(*phase);
        // In the Ranges view every group has its own terms, so the longest label names the group.
        let named = props
            .group
            .as_ref()
            .map(|group| format!("{group}, {}", labels[0]));
        let labels = Vec::from_iter(named.into_iter().chain(labels));
        let label = labels
            .iter()
            .find(|label| text_width(label) + LABEL_PADDING < width);
        let class = classes!(
            "period",
            term_class(term),
            (*phase == Phase::Election).then_some("election"),
            matches!(phase, Phase::Measured(_)).then_some("measured"),
            matches!(phase, Phase::Measured(measured) if measured.is_shortened)
                .then_some("shortened"),
        );
        // Skip a period that is narrower than a pixel. The tooltip has the longest label.
        (drawn_width >= 1.0).then(|| html! {
            <span {class} title={labels[0].clone()}
                style={format!("left:{left:.1}px;width:{:.1}px", (drawn_width - 2.0).max(1.0))}><span>{ label.cloned() }</span></span>
        })
    };
    // Leader marks are only needed on a real cluster, where they start a replay.
    let marks = Vec::from_iter(data.marks.iter().filter(|mark| match mark.kind {
        // In the Ranges view, a commit is a placement decision.
        TimelineMarkerKind::Commit => props.group.is_some(),
        TimelineMarkerKind::Leader => props.is_live,
        _ => true,
    }));
    let mut captions = Vec::from_iter(marks.iter().filter_map(|mark| {
        let rank = match mark.kind {
            TimelineMarkerKind::Leader => Rank::Replay,
            TimelineMarkerKind::Request => Rank::Request,
            _ if props.has_decision && mark.action.is_none() => Rank::Decision,
            _ => Rank::Fault,
        };
        // An election's mark offers a replay. Any other mark without an action gets a caption only
        // on a live cluster, or if it is a change to the ranges.
        let text = match action_label(mark) {
            _ if mark.kind == TimelineMarkerKind::Leader => t!("replay.play").to_string(),
            None if props.is_live || mark.kind == TimelineMarkerKind::Fault => mark.text.clone(),
            label => label?,
        };
        Some(Caption {
            rank,
            x: x(mark.time),
            text,
        })
    }));
    // An election or a replay's phase that is too narrow for its name gets a caption above it. Both
    // use `Rank::Election`, the lowest rank, so their captions appear only where there is room.
    let ends = periods
        .iter()
        .skip(1)
        .map(|next| next.from)
        .chain([data.end_time]);
    for (period, end) in periods.iter().zip(ends) {
        let (name, text) = match period.phase {
            Phase::Election => (t!("timeline.election"), t!("timeline.election").to_string()),
            Phase::Measured(measured) => (measured.name, timed_name(measured)),
            _ => continue,
        };
        if x(end) - x(period.from) <= text_width(name) + LABEL_PADDING {
            captions.push(Caption {
                rank: Rank::Election,
                x: x(period.from.midpoint(end)),
                text,
            });
        }
    }
    // A replay also measures a phase in which a node already leads. The bar for that time shows the
    // leader's term, so the measured phase is drawn as a bracket above the bar.
    let bracket = bracket.map(|bracket| {
        let left = x(bracket.offsets.start);
        let width = x(bracket.offsets.end) - left;
        let labels = measurement_labels(bracket.measurement);
        // Center the longest label that fits. If it is wider than the bracket, align their left
        // edges instead, because the election's caption is to the left.
        let label = labels
            .iter()
            .find(|label| left + text_width(label) <= props.width);
        captions.extend(label.map(|label| Caption {
            rank: Rank::Election,
            x: left + width.max(text_width(label)) / 2.0,
            text: label.clone(),
        }));
        html! {
            <span class={classes!("bracket", term_class(bracket.term))} title={labels[0].clone()}
                style={format!("left:{left:.1}px;width:{width:.1}px")} />
        }
    });
    let (replay_labels, captions): (Vec<_>, Vec<_>) = captions::place(captions, props.width)
        .into_iter()
        .partition(|(_, caption)| caption.rank == Rank::Replay);
    let faults = captions
        .iter()
        .filter(|(_, caption)| caption.rank == Rank::Fault);
    let fault_spans = Vec::from_iter(
        faults.map(|(left, caption)| (caption.x, *left..*left + text_width(&caption.text))),
    );
    let caption = |(left, caption): (f64, Caption)| {
        html! { <span class="caption" style={format!("left:{left:.1}px")}>{ caption.text }</span> }
    };
    // Each mark is a clickable dot that seeks to its event. An election's mark replays it instead.
    let mark = |(index, mark): (usize, &&TimelineMarker)| {
        let left = x(mark.time);
        // The label of an election's replay button, if there was room for it.
        let replay_label = |mark: &TimelineMarker| {
            let is_at_mark = |(_, label): &&(f64, Caption)| label.x == x(mark.time);
            let found = replay_labels.iter().find(is_at_mark);
            found.filter(|_| mark.kind == TimelineMarkerKind::Leader)
        };
        // A dot is hidden if the next dot overlaps it. An election with a replay label does not
        // hide the dot before it, which is often the fault that caused the election.
        let is_covered = marks
            .get(index + 1)
            .is_some_and(|next| x(next.time) - left < MARK_WIDTH && replay_label(next).is_none());
        let label = replay_label(mark).map(|(_, label)| label.text.clone());
        let is_violation = mark.kind == TimelineMarkerKind::Violation;
        let is_commit = mark.kind == TimelineMarkerKind::Commit;
        let is_election = mark.kind == TimelineMarkerKind::Leader;
        let action = if is_election {
            Action::Replay(ReplayAction::Election(mark.position))
        } else {
            Action::Seek(mark.position)
        };
        let dispatch = props.dispatch.clone();
        let seek = move |event: PointerEvent| {
            event.stop_propagation();
            dispatch.emit(action.clone());
        };
        // On a short timeline, a fault's caption also spans dots that it does not describe.
        let is_under_other_caption = mark.action.is_some()
            && fault_spans
                .iter()
                .any(|(own, span)| (own - left).abs() >= MARK_WIDTH && span.contains(&left));
        let class = classes!(
            "event",
            is_under_other_caption.then_some("unnamed"),
            is_election.then_some("election"),
            label.is_some().then_some("labeled"),
            is_violation.then_some("violation")
        );
        (!is_covered || is_election || is_commit || is_violation).then(|| html! {
            // Safari lacks `overflow-clip-margin`, and would cut a dot at either end.
            <span {class} style={format!("left:clamp(4px,{left:.1}px,100% - 4px)")} title={truncate(&mark.text, 200)} onpointerdown={seek}>{ label }</span>
        })
    };
    html! { <>
        <div>{ for periods.iter().enumerate().filter_map(period) }{ bracket }</div>
        <div translate="no">{ for captions.into_iter().map(caption) }</div>
        <div>{ for marks.iter().enumerate().filter_map(mark) }</div>
    </> }
}

fn timed_name(measured: Measurement) -> String {
    let name = measured.name;
    let time = format_millis(measured.micros);
    if measured.is_lower_bound {
        t!("replay.phase_at_least", name, time)
    } else {
        format!("{name}, {time}")
    }
}

/// The labels of a replay's phase, from longest to shortest.
fn measurement_labels(measured: Measurement) -> Vec<String> {
    let label = timed_name(measured);
    let shortened = measured.is_shortened.then(|| t!("replay.shortened", label));
    let others = [label, measured.name.to_string()];
    shortened.into_iter().chain(others).collect()
}

/// The term that colors a period, and its labels from longest to shortest. A period without a term
/// gets the color of term 0.
fn labels(phase: Phase) -> (u64, Vec<String>) {
    match phase {
        Phase::Unknown => (0, vec![t!("node.no_contact").to_string()]),
        Phase::NoMajority => (0, vec![t!("timeline.no_majority").to_string()]),
        Phase::NoMajorityHere => (0, vec![t!("timeline.no_majority_here").to_string()]),
        Phase::Measured(measured) => (0, measurement_labels(measured)),
        Phase::NoLeader => (0, vec![t!("timeline.no_leader").to_string()]),
        Phase::Election => (0, vec![t!("timeline.election").to_string()]),
        Phase::Led { term, leader } => {
            let short = t!("node.term", term);
            let long = t!("timeline.term", term, leader);
            (
                term,
                vec![
                    long,
                    format!("{short}: S{leader}"),
                    short,
                    format!("{term}: S{leader}"),
                    term.to_string(),
                ],
            )
        }
    }
}

/// A short caption for the user action behind a mark, or `None` if the mark has no action.
fn action_label(mark: &TimelineMarker) -> Option<String> {
    Some(match mark.action.as_ref()? {
        SimAction::Request {
            op: op @ Op::Get { .. },
            ..
        } => t!("glyph.read", key = truncate(&op.label(), 10)),
        SimAction::Request { op, .. } => shorten_label(&op.label(), 12),
        SimAction::Partition(_) => t!("timeline.partition").to_string(),
        SimAction::Reconfigure { .. } => t!("timeline.reconfigure").to_string(),
        SimAction::Heal => t!("timeline.heal").to_string(),
        _ => mark.text.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_right_edge_is_ahead_of_the_end() {
        for end in [0, 999_999, 1_000_000, 5_000_000, 3_600_000_000] {
            assert!(axis_end(end) > end);
            assert!(axis_end(end) <= end.max(400_000) * 4 / 3);
        }
    }
}
