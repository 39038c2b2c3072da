//! Shared parts of the playground and Live timelines: a lane per node colored by term, markers
//! above the lanes, and drag-to-seek.
//!
//! Positions along a timeline are fractions of its length, from 0 to 1.

use crate::base::palette;
use web_sys::{Element, PointerEvent};
use yew::prelude::*;

/// The SVG's width in user units. It is stretched to fill its element.
const WIDTH: f64 = 1_000.0;
/// The heights of one lane and of the marker row.
const LANE_HEIGHT: f64 = 9.0;
const MARKER_ROW_HEIGHT: f64 = 12.0;
/// A marker closer than this to the previous one is hidden.
const MIN_MARKER_GAP: f64 = 0.004;

/// The element reference and pointer handlers of a draggable timeline.
pub struct Scrub {
    /// The timeline element.
    pub bar: NodeRef,
    /// Starts a drag.
    pub down: Callback<PointerEvent>,
    /// Continues the drag.
    pub moved: Callback<PointerEvent>,
    /// Ends or cancels the drag.
    pub stop: Callback<PointerEvent>,
}

/// Reports the pointer's position along the timeline during a drag.
#[hook]
pub fn use_scrub(on_seek: Callback<f64>) -> Scrub {
    let bar = use_node_ref();
    // The bar's left edge and width when the current drag began. Seeking can resize the bar, as
    // when "Back to now" appears beside it, so measuring again would make the position oscillate.
    let drag_bounds = use_mut_ref(|| None::<(f64, f64)>);
    let moved = {
        let drag_bounds = drag_bounds.clone();
        Callback::from(move |event: PointerEvent| {
            let bounds = *drag_bounds.borrow();
            if let Some((left, width)) = bounds {
                let fraction = (f64::from(event.client_x()) - left) / width;
                on_seek.emit(fraction.clamp(0.0, 1.0));
            }
        })
    };
    let down = {
        let moved = moved.clone();
        let drag_bounds = drag_bounds.clone();
        let bar = bar.clone();
        Callback::from(move |event: PointerEvent| {
            let is_primary_button = event.button() == 0;
            if !is_primary_button {
                return;
            }
            if let Some(bar) = bar.cast::<Element>() {
                let rect = bar.get_bounding_client_rect();
                *drag_bounds.borrow_mut() = Some((rect.left(), rect.width().max(1.0)));
                let _ = bar.set_pointer_capture(event.pointer_id());
                moved.emit(event);
            }
        })
    };
    let stop = Callback::from(move |_: PointerEvent| *drag_bounds.borrow_mut() = None);
    Scrub {
        bar,
        down,
        moved,
        stop,
    }
}

/// The node labels to the left of the lanes.
pub fn names(nodes: impl Iterator<Item = u64>) -> Html {
    let name = |node: u64| html! { <span key={node}>{ format!("S{node}") }</span> };
    html! { <div class="lane-names" aria-hidden="true">{ for nodes.map(name) }</div> }
}

/// A period in which a node's state and term did not change.
pub struct LaneSegment {
    /// The start and end, as fractions of the lane's width.
    pub extent: (f64, f64),
    /// The state, as a CSS class.
    pub state: &'static str,
    pub term: u64,
}

/// Draws one lane per node from its segments.
pub fn drawing(lanes: impl Iterator<Item = (u64, Vec<LaneSegment>)>) -> Html {
    let lanes: Vec<(u64, Vec<LaneSegment>)> = lanes.collect();
    let height = MARKER_ROW_HEIGHT + lanes.len() as f64 * LANE_HEIGHT;
    let lane = |(row, (node, segments)): (usize, (u64, Vec<LaneSegment>))| {
        let offset = format!(
            "translate(0 {:.0})",
            MARKER_ROW_HEIGHT + row as f64 * LANE_HEIGHT
        );
        // Several segments can start at the same time, so they are keyed by index.
        let segments = segments
            .iter()
            .enumerate()
            .map(|(at, segment)| segment_rect(at, segment));
        html! { <g key={node} transform={offset}>{ for segments }</g> }
    };
    html! {
        <svg viewBox={format!("0 0 {WIDTH} {height}")} preserveAspectRatio="none">
            { for lanes.into_iter().enumerate().map(lane) }
        </svg>
    }
}

fn segment_rect(key: usize, segment: &LaneSegment) -> Html {
    let (from, to) = segment.extent;
    let state = segment.state;
    let x = from * WIDTH;
    // The minimum width keeps a very short segment visible.
    let width = ((to - from) * WIDTH).max(0.6);
    // A leader fills its lane; the others are thin, so leadership reads as one stepped line.
    let (y, height) = match state {
        "leader" => (0.5, LANE_HEIGHT - 1.0),
        "candidate" => (2.0, LANE_HEIGHT - 4.0),
        _ => (3.0, LANE_HEIGHT - 6.0),
    };
    html! {
        <rect {key} class={classes!("span", state, palette::term_class(segment.term))} x={format!("{x:.2}")}
            y={y.to_string()} width={format!("{width:.2}")} height={height.to_string()} />
    }
}

/// Filters markers from left to right, keeping only the first of any that overlap.
pub struct MarkerRow<K> {
    last: Option<(K, f64)>,
}

impl<K> Default for MarkerRow<K> {
    fn default() -> MarkerRow<K> {
        MarkerRow { last: None }
    }
}

impl<K: PartialEq> MarkerRow<K> {
    /// Places a marker unless it overlaps the previous marker and both have the same kind. With
    /// `yields_to_other_kinds`, any overlap hides the marker. Returns whether it was placed.
    pub fn try_place(&mut self, kind: K, at: f64, yields_to_other_kinds: bool) -> bool {
        let overlaps = |(last, last_at): &(K, f64)| {
            at - last_at < MIN_MARKER_GAP && (yields_to_other_kinds || *last == kind)
        };
        let fits = !self.last.as_ref().is_some_and(overlaps);
        if fits {
            self.last = Some((kind, at));
        }
        fits
    }
}

/// A clickable marker above the lanes. `key` must be unique among markers of its kind, and `at` is
/// a fraction of the lanes' width.
pub fn mark(
    key: u64,
    kind: &'static str,
    at: f64,
    title: String,
    on_press: Callback<PointerEvent>,
) -> Html {
    let on_press = Callback::from(move |event: PointerEvent| {
        event.stop_propagation();
        on_press.emit(event);
    });
    let key = format!("{key}{kind}");
    let style = format!("left:{:.2}%", at * 100.0);
    html! { <i {key} class={classes!("mark", kind)} {style} {title} onpointerdown={on_press} /> }
}

#[cfg(test)]
mod tests {
    use super::MarkerRow;

    #[test]
    fn overlapping_markers_are_hidden() {
        let mut row = MarkerRow::default();
        let yields_to_same_kind = false;
        let yields_to_any_kind = true;
        // The positions from 0.1 to 0.103 are close enough to overlap.
        assert!(row.try_place("fault", 0.1, yields_to_same_kind));
        assert!(!row.try_place("fault", 0.102, yields_to_same_kind));
        assert!(row.try_place("leader", 0.102, yields_to_same_kind));
        assert!(!row.try_place("fault", 0.103, yields_to_any_kind));
        assert!(row.try_place("leader", 0.2, yields_to_any_kind));
    }
}
