//! Recognizes pointer gestures on the stage: a click, a swipe or lasso from the background, and a
//! drag from one node to another.

use super::geometry::{self, Geometry, Point, Slot};
use super::menus::Target;
use std::fmt::Write;
use wasm_bindgen::JsCast;
use yew::NodeRef;

/// A pointer that moves less than this many CSS pixels is a click.
const CLICK_TOLERANCE: f64 = 6.0;
/// A drag snaps to a node within this many node radii.
const SNAP_RADII: f64 = 1.3;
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
    /// Set if the gesture moves a node: the offset from the press to the node's center.
    grab_offset: Option<Point>,
}

/// The meaning of a finished gesture.
pub enum Outcome {
    /// No recognized gesture.
    Nothing,
    /// A click on this target.
    Click(Target),
    /// A drag from one node to another.
    NodeToNode(u64, u64),
    /// A loop around these nodes.
    Lasso(Vec<u64>),
    /// A stroke through the cluster, with these nodes on one side.
    Swipe(Vec<u64>),
    /// A node was moved.
    Moved,
}

impl Gesture {
    /// Starts a gesture at a pointer press.
    pub fn begin(&mut self, target: Target, at: (f64, f64)) {
        self.press = Some((target, at.into()));
        self.path.clear();
        self.path.push(at.into());
        self.is_drag = false;
        self.grab_offset = None;
    }

    /// Makes this gesture move the pressed node.
    pub fn grab_node(&mut self, geometry: &Geometry) {
        if let Some((Target::Node(id), at)) = self.press {
            self.grab_offset = geometry.node_center(id).map(|center| Point {
                x: center.x - at.x,
                y: center.y - at.y,
            });
        }
    }

    /// The node being moved, and its center for this pointer position.
    #[must_use]
    pub fn dragged_node(&self, at: (f64, f64)) -> Option<(u64, Point)> {
        match (self.press, self.grab_offset) {
            (Some((Target::Node(id), _)), Some(offset)) if self.is_drag => {
                let to = Point {
                    x: at.0 + offset.x,
                    y: at.1 + offset.y,
                };
                Some((id, to))
            }
            _ => None,
        }
    }

    /// Whether a pointer is down.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.press.is_some()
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
    pub fn trail(&self, geometry: &Geometry) -> String {
        let mut path_data = String::new();
        let points: Vec<Point> = match self.press {
            Some((Target::Node(id), _)) => {
                let ends = [geometry.node_center(id), self.path.last().copied()];
                ends.into_iter().flatten().collect()
            }
            Some(_) => self.path.clone(),
            None => return path_data,
        };
        for (i, point) in points.iter().enumerate() {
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
    pub fn end(&mut self, at: (f64, f64), geometry: &Geometry) -> Outcome {
        let Some((target, _)) = self.press.take() else {
            return Outcome::Nothing;
        };
        if !self.is_drag {
            return Outcome::Click(target);
        }
        match target {
            Target::Node(_) if self.grab_offset.is_some() => Outcome::Moved,
            Target::Node(from) => node_near(geometry, at.into())
                .filter(|to| *to != from)
                .map_or(Outcome::Nothing, |to| Outcome::NodeToNode(from, to)),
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
    let step = |pair: &[Point]| (pair[1].x - pair[0].x).hypot(pair[1].y - pair[0].y);
    let traced_length: f64 = path.windows(2).map(step).sum();
    let slots = geometry.slots.iter();
    // The sign of the cross product gives the side of the stroke that a node is on.
    let side = slots.filter(|Slot { at, .. }| dx * (at.y - from.y) < dy * (at.x - from.x));
    let end_to_end = dx.hypot(dy);
    let is_long = end_to_end > 0.35 * geometry.width.min(geometry.height);
    let is_straight = end_to_end > 0.8 * traced_length;
    (is_long && is_straight).then(|| side.map(|slot| slot.id).collect())
}

fn node_near(geometry: &Geometry, at: Point) -> Option<u64> {
    let mut slots = geometry.slots.iter();
    slots
        .find(|slot| slot.at.distance(at) <= SNAP_RADII * geometry.radius)
        .map(|slot| slot.id)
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
