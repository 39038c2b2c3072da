//! Dragging a node: what its release would do, and the preview of that result.

use super::geometry::{Geometry, Point, Slot, polygon_contains};
use super::{Stage, StageProps, hull, islands, menus};
use crate::base::text::t;
use crate::model::action::{Action, FaultSupport};
use crate::model::nodes::is_cut;
use crate::model::partition;
use gloo_events::{EventListener, EventListenerOptions};
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::PartitionView;
use web_sys::Element;
use yew::prelude::*;

/// A node is on top of another within this many radii, and has left the ring beyond as many.
const REACH: f64 = 1.3;
/// The estimated width of a label's characters, in pixels.
const CHAR_WIDTH: f64 = 8.0;

/// What releasing a dragged node does.
#[derive(Debug, PartialEq)]
pub enum DropTarget {
    /// Cuts or restores the link to this node of the same island.
    Link(u64),
    /// Joins another island, which gives these islands. The one that it leaves may be empty.
    Join(Vec<Vec<u64>>),
    CutOff,
    /// Selects the node for the Cut off button.
    Select,
}

impl DropTarget {
    fn find(geometry: &Geometry, islands: &[Vec<u64>], node: u64, at: Point) -> Option<DropTarget> {
        let reach = REACH * geometry.radius;
        let own = islands.iter().find(|island| island.contains(&node));
        let is_neighbor =
            |slot: &&Slot| slot.id != node && own.is_none_or(|own| own.contains(&slot.id));
        let mut neighbors = geometry.slots.iter().filter(is_neighbor).peekable();
        let has_neighbors = neighbors.peek().is_some();
        let is_outside = if let Some((_, first)) = geometry.islands.first() {
            !(0.0..geometry.width).contains(&at.x) || !(0.0..first.height).contains(&at.y)
        } else {
            is_outside_ring(geometry, at, reach)
        };
        if is_outside {
            return has_neighbors.then_some(DropTarget::CutOff);
        }
        let below = geometry
            .islands
            .iter()
            .find(|(_, rect)| (rect.x..rect.x + rect.width).contains(&at.x));
        if let Some(&(index, _)) = below
            && islands.get(index) != own
        {
            let mut sides = without(islands, node);
            let joined = sides.get_mut(index)?;
            joined.push(node);
            joined.sort_unstable();
            return Some(DropTarget::Join(sides));
        }
        let covered = neighbors.find(|slot| slot.at.distance(at) <= reach);
        covered.map(|slot| DropTarget::Link(slot.id))
    }

    pub fn actions(&self, props: &StageProps, node: u64) -> Vec<Action> {
        match self {
            DropTarget::Link(to) => menus::toggle_link(&props.view, node, *to),
            DropTarget::Join(sides) => {
                let faults = partition::change_sides(&props.view, node, sides);
                faults.into_iter().map(Action::Intervene).collect()
            }
            DropTarget::CutOff => vec![Action::Intervene(SimAction::Isolate(node))],
            DropTarget::Select => {
                let picked = props.picked.as_deref().unwrap_or_default();
                Vec::from_iter((!picked.contains(&node)).then(|| partition::toggle(picked, node)))
            }
        }
    }
}

fn without(islands: &[Vec<u64>], node: u64) -> Vec<Vec<u64>> {
    let rest = |island: &Vec<u64>| island.iter().copied().filter(|id| *id != node).collect();
    islands.iter().map(rest).collect()
}

/// Whether `at` is more than `margin` outside the convex hull of the nodes.
fn is_outside_ring(geometry: &Geometry, at: Point, margin: f64) -> bool {
    let corners = hull::corners(&Vec::from_iter(geometry.slots.iter().map(|slot| slot.at)));
    let mut edges = corners.iter().zip(corners.iter().cycle().skip(1));
    !polygon_contains(&corners, at)
        && edges.all(|(from, to)| {
            let direction = from.direction(*to);
            let along = (at.x - from.x) * direction.x + (at.y - from.y) * direction.y;
            let nearest = from.toward(direction, along.min(from.distance(*to)).max(0.0));
            nearest.distance(at) > margin
        })
}

/// The parts of the drawing that a drag changes.
#[derive(Default)]
pub struct Preview {
    /// The nodes in drawing order.
    pub slots: Vec<Slot>,
    pub islands: Vec<PartitionView>,
    /// The dragged node, if it is over another island.
    pub joining: Option<u64>,
    /// Drawn below the links.
    pub below: Html,
    /// Drawn above the nodes.
    pub above: Html,
}

impl StageProps {
    pub(super) fn can_drag(&self) -> bool {
        self.faults != FaultSupport::None
            && !self.past
            && (self.actions || !self.in_story)
            && self.display.allows(&Action::PickPartitionSide(None))
    }

    pub(super) fn can_drag_by_touch(&self) -> bool {
        self.can_drag() && !self.in_story
    }
}

impl Stage {
    pub(super) fn drop_target(
        &self,
        props: &StageProps,
        node: u64,
        at: Point,
    ) -> Option<DropTarget> {
        let target = DropTarget::find(&self.geometry, &self.contents.islands, node, at)?;
        if !target
            .actions(props, node)
            .iter()
            .all(|action| props.display.allows(action))
        {
            return None;
        }
        // A slip of the hand must not partition a real cluster.
        let only_selects = props.caps.is_live() || props.picked.is_some();
        Some(if only_selects {
            DropTarget::Select
        } else {
            target
        })
    }

    pub(super) fn drag_preview(&self, props: &StageProps) -> Preview {
        let geometry = &self.geometry;
        let mut preview = Preview {
            slots: geometry.slots.clone(),
            islands: self.islands.clone(),
            ..Preview::default()
        };
        let Some((node, at)) = self.gesture.lifted_node() else {
            return preview;
        };
        let Some(index) = preview.slots.iter().position(|slot| slot.id == node) else {
            return preview;
        };
        let home = preview.slots.remove(index);
        let island = |nodes| islands::preview(&props.view, nodes, node);
        let mut remainder = None;
        let label = match self.drop_target(props, node, at) {
            None => None,
            Some(DropTarget::Select) => Some(t!("drag.select", node)),
            Some(DropTarget::Link(to))
                if is_cut(&props.view, node, to) && is_cut(&props.view, to, node) =>
            {
                Some(t!("drag.restore_link", to))
            }
            Some(DropTarget::Link(to)) => Some(t!("drag.cut_link", to)),
            Some(DropTarget::Join(sides)) => {
                preview.islands = sides.into_iter().map(island).collect();
                preview.joining = Some(node);
                None
            }
            Some(DropTarget::CutOff) => {
                preview.islands = without(&self.contents.islands, node)
                    .into_iter()
                    .map(island)
                    .collect();
                if preview.islands.is_empty() {
                    let rest = island(preview.slots.iter().map(|slot| slot.id).collect());
                    remainder = Some(remaining_island(geometry, &preview.slots, &rest));
                }
                Some(t!("drag.cut_off", node))
            }
        };
        let at = geometry.keep_on_stage(at);
        preview.slots.push(Slot { at, ..home });
        let (outline, heading) = remainder.unwrap_or_default();
        preview.below = html! { <>{ outline }<path class="vacated" d={hull::outline(&[home.at], geometry.radius - 4.0)} /></> };
        // A finger hides what is below the node.
        let above = at.y - geometry.radius - 14.0;
        let y = if above > 12.0 {
            above
        } else {
            at.y + geometry.radius + 24.0
        };
        let margin = label.as_ref().map_or(0, String::len) as f64 * CHAR_WIDTH / 2.0;
        let x = at.x.min(geometry.width - margin).max(margin);
        preview.above =
            html! { <>{ heading }{ label.map(|label| text_at((x, y).into(), label)) }</> };
        preview
    }
}

/// The outline and the heading of the nodes that stay on the ring.
fn remaining_island(geometry: &Geometry, slots: &[Slot], island: &PartitionView) -> (Html, Html) {
    let corners = hull::corners(&Vec::from_iter(slots.iter().map(|slot| slot.at)));
    let mean =
        |axis: fn(&Point) -> f64| corners.iter().map(axis).sum::<f64>() / corners.len() as f64;
    let center = (mean(|at| at.x), mean(|at| at.y)).into();
    let clearance = corners
        .iter()
        .map(|at| at.distance(center))
        .fold(f64::MAX, f64::min)
        - geometry.radius;
    let heading = islands::heading(island, None, 2.6 * clearance, geometry.is_compact());
    (
        html! { <path class="remainder" d={hull::outline(&corners, geometry.radius + 8.0)} /> },
        html! { if clearance > 0.0 { { text_at(center, heading) } } },
    )
}

fn text_at(at: Point, text: String) -> Html {
    html! { <text x={format!("{:.0}", at.x)} y={format!("{:.0}", at.y)}>{ text }</text> }
}

/// Keeps a finger on a draggable node from scrolling the page, in browsers that ignore `touch-action`
/// inside an SVG. Yew's touch listeners are passive, and so cannot do this.
pub fn block_scrolling(board: &Element) -> EventListener {
    let options = EventListenerOptions::enable_prevent_default();
    EventListener::new_with_options(board, "touchmove", options, |event| {
        if event.cancelable() && crate::base::browser::is_within(event, ".draggable .node") {
            event.prevent_default();
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::geometry::Contents;

    #[test]
    fn the_place_of_the_release_decides() {
        for size in [(820.0, 560.0), (358.0, 220.0)] {
            for islands in [vec![], vec![vec![1, 2, 3], vec![4, 5]]] {
                let contents = Contents {
                    nodes: (1..=5).collect(),
                    islands,
                    ..Contents::default()
                };
                let geometry = Geometry::new(size, &contents, &Default::default());
                let center = |node| geometry.node_center(node).unwrap();
                let drop = |at| DropTarget::find(&geometry, &contents.islands, 3, at);
                assert_eq!(drop(center(3).toward((1.0, 0.0).into(), 10.0)), None);
                assert_eq!(drop(center(2)), Some(DropTarget::Link(2)));
                assert_eq!(drop((size.0 + 20.0, 0.0).into()), Some(DropTarget::CutOff));
                let on_s5 = match contents.islands.len() {
                    0 => DropTarget::Link(5),
                    _ => DropTarget::Join(vec![vec![1, 2], vec![3, 4, 5]]),
                };
                assert_eq!(drop(center(5)), Some(on_s5));
            }
        }
    }
}
