//! Recognizes pointer gestures on the stage: a click, a swipe or lasso from the background, and a
//! drag of a node.

use super::geometry::{self, Geometry, Point, Slot};
use super::menus::Target;
use std::fmt::Write;
use wasm_bindgen::JsCast;
use yew::NodeRef;

/// A pointer that moves less than this many CSS pixels is a click.
const CLICK_TOLERANCE: f64 = 6.0;
/// A path's points are at least this far apart, and limited in number.
const MIN_POINT_DISTANCE: f64 = 4.0;
const MAX_POINTS: usize = 2_000;

/// The gesture in progress while a pointer is down.
#[derive(Default)]
pub struct Gesture {
    /// The pressed element and the position of the press.
    press: Option<(Target, Point)>,
    path: Vec<Point>,
    is_drag: bool,
    pointer_id: i32,
    grab: Option<Grab>,
}

/// What dragging a node changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DragMode {
    /// Its links, on release.
    Network,
    /// Only its place in the drawing.
    Layout,
}

/// A node that follows the pointer.
#[derive(Clone, Copy)]
struct Grab {
    node: u64,
    mode: DragMode,
    /// The node's center at the press.
    origin: Point,
    center: Point,
}

/// The meaning of a finished gesture.
pub enum Outcome {
    /// No recognized gesture.
    Nothing,
    /// A click on this target.
    Click(Target),
    /// A node was released with its center at this point.
    Drop(u64, Point),
    /// A loop around these nodes.
    Lasso(Vec<u64>),
    /// A stroke through the cluster, with these nodes on one side.
    Swipe(Vec<u64>),
}

impl Gesture {
    /// Starts a gesture at a pointer press.
    pub fn begin(&mut self, pointer_id: i32, target: Target, at: (f64, f64)) {
        self.press = Some((target, at.into()));
        self.path.clear();
        self.path.push(at.into());
        self.is_drag = false;
        self.pointer_id = pointer_id;
        self.grab = None;
    }

    /// Makes the pressed node, if any, follow the pointer.
    pub fn grab_node(&mut self, mode: DragMode, geometry: &Geometry) {
        if let Some((Target::Node(node) | Target::Restart(node), _)) = self.press {
            self.grab = geometry.node_center(node).map(|origin| Grab {
                node,
                mode,
                origin,
                center: origin,
            });
        }
    }

    /// The node that is being dragged in this mode, and its center.
    #[must_use]
    pub fn dragged_node(&self, mode: DragMode) -> Option<(u64, Point)> {
        let grab = self.grab.filter(|grab| grab.mode == mode)?;
        (self.press.is_some() && self.is_drag).then_some((grab.node, grab.center))
    }

    /// The node whose release may change the network, and its center.
    #[must_use]
    pub fn lifted_node(&self) -> Option<(u64, Point)> {
        self.dragged_node(DragMode::Network)
    }

    /// Whether this pointer is making the gesture.
    #[must_use]
    pub fn follows(&self, pointer_id: i32) -> bool {
        self.press.is_some() && self.pointer_id == pointer_id
    }

    /// Abandons the gesture.
    pub fn cancel(&mut self) {
        self.press = None;
    }

    /// Handles a pointer move. Returns whether the gesture has become a drag.
    pub fn on_move(&mut self, at: (f64, f64), geometry: &Geometry) -> bool {
        let Some((_, start)) = self.press else {
            return false;
        };
        if let Some(grab) = &mut self.grab {
            grab.center = (
                grab.origin.x + at.0 - start.x,
                grab.origin.y + at.1 - start.y,
            )
                .into();
        }
        let at = clamp(at.into(), geometry);
        let last = self.path.last().copied().unwrap_or(start);
        if f64::hypot(at.x - last.x, at.y - last.y) >= MIN_POINT_DISTANCE
            && self.path.len() < MAX_POINTS
        {
            self.path.push(at);
        }
        self.is_drag = self.is_drag || f64::hypot(at.x - start.x, at.y - start.y) > CLICK_TOLERANCE;
        self.is_drag
    }

    /// The SVG path to draw while dragging.
    #[must_use]
    pub fn trail(&self) -> String {
        let mut path_data = String::new();
        if matches!(
            self.press,
            None | Some((Target::Node(_) | Target::Restart(_), _))
        ) {
            return path_data;
        }
        for (i, point) in self.path.iter().enumerate() {
            let _ = write!(
                path_data,
                "{}{:.0} {:.0}",
                if i == 0 { 'M' } else { 'L' },
                point.x,
                point.y
            );
        }
        path_data
    }

    /// Finishes the gesture at a pointer release.
    pub fn end(&mut self, geometry: &Geometry) -> Outcome {
        let lifted = self.lifted_node();
        let Some((target, _)) = self.press.take() else {
            return Outcome::Nothing;
        };
        if !self.is_drag {
            return Outcome::Click(target);
        }
        match target {
            Target::Node(_) | Target::Restart(_) => {
                lifted.map_or(Outcome::Nothing, |(node, at)| Outcome::Drop(node, at))
            }
            _ => {
                if let Some(side) = swiped(&self.path, geometry) {
                    return Outcome::Swipe(side);
                }
                let slots = geometry.slots.iter();
                let enclosed = Vec::from_iter(
                    slots
                        .filter(|slot| geometry::polygon_contains(&self.path, slot.at))
                        .map(|slot| slot.id),
                );
                if enclosed.is_empty() {
                    Outcome::Nothing
                } else {
                    Outcome::Lasso(enclosed)
                }
            }
        }
    }
}

/// The nodes on one side of a stroke, if it is straight and long enough to be deliberate.
fn swiped(path: &[Point], geometry: &Geometry) -> Option<Vec<u64>> {
    let from = path.first()?;
    let to = path.last()?;
    let dx = to.x - from.x;
    let dy = to.y - from.y;
    let step = |[one, next]: &[Point; 2]| (next.x - one.x).hypot(next.y - one.y);
    let traced_length: f64 = path.array_windows().map(step).sum();
    let slots = geometry.slots.iter();
    // The sign of the cross product gives the side of the stroke that a node is on.
    let side = slots.filter(|Slot { at, .. }| dx * (at.y - from.y) < dy * (at.x - from.x));
    let end_to_end = dx.hypot(dy);
    let is_long = end_to_end > 0.35 * geometry.width.min(geometry.height);
    let is_straight = end_to_end > 0.8 * traced_length;
    (is_long && is_straight).then(|| side.map(|slot| slot.id).collect())
}

fn clamp(at: Point, geometry: &Geometry) -> Point {
    Point {
        x: at.x.clamp(0.0, geometry.width),
        y: at.y.clamp(0.0, geometry.height),
    }
}

/// The stage element that a DOM event targets.
#[must_use]
pub fn target_of(target: Option<web_sys::EventTarget>) -> Target {
    let Some(element) = target.and_then(|target| target.dyn_into::<web_sys::Element>().ok()) else {
        return Target::Stage;
    };
    let find = |name: &str| {
        element
            .closest(&format!("[{name}]"))
            .ok()
            .flatten()
            .and_then(|tagged| tagged.get_attribute(name))
    };
    if let Some(id) = find("data-flight").and_then(|id| id.parse().ok()) {
        return Target::Message(id);
    }
    if let Some(id) = find("data-restart").and_then(|id| id.parse().ok()) {
        return Target::Restart(id);
    }
    if let Some(id) = find("data-node").and_then(|id| id.parse().ok()) {
        return Target::Node(id);
    }
    if find("data-cut").is_some() {
        return Target::Divider;
    }
    let ends = find("data-link");
    let ends = ends.as_deref().and_then(|text| text.split_once('-'));
    match ends.map(|(from, to)| (from.parse(), to.parse())) {
        Some((Ok(from), Ok(to))) => Target::Link(from, to),
        _ => Target::Stage,
    }
}

/// Converts viewport coordinates to stage coordinates. The stage is scaled by `scale`.
#[must_use]
pub fn to_stage_coordinates(
    board: &NodeRef,
    scale: f64,
    client_x: i32,
    client_y: i32,
) -> (f64, f64) {
    let rect = board
        .cast::<web_sys::Element>()
        .map(|board| board.get_bounding_client_rect());
    let (left, top) = rect.map_or((0.0, 0.0), |rect| (rect.left(), rect.top()));
    let at = (f64::from(client_x) - left, f64::from(client_y) - top);
    (at.0 / scale, at.1 / scale)
}
