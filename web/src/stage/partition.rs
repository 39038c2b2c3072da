//! Network partitions on the stage: choosing the sides, and the line drawn between them.

use super::geometry::{Geometry, Point};
use super::offers;
use crate::action::Action;
use crate::text::t;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::{ClusterView, Group};
use yew::prelude::*;

/// Starts choosing a side. The leader is preselected, so confirming at once has a visible effect.
pub fn begin(view: &ClusterView) -> Action {
    Action::Pick(Some(Vec::from_iter(offers::likely_leader(view))))
}

/// Adds a node to the chosen side, or removes it.
pub fn toggle(picked: &[u64], node: u64) -> Action {
    let mut picked = picked.to_vec();
    match picked.binary_search(&node) {
        Ok(at) => drop(picked.remove(at)),
        Err(at) => picked.insert(at, node),
    }
    Action::Pick(Some(picked))
}

/// Separates `side` from the other nodes. Existing groups stay separated, so repeating this gives
/// three or more groups. Returns `None` if nothing would change.
pub fn cut_off(view: &ClusterView, side: &[u64]) -> Option<SimAction> {
    let mut before = Vec::from_iter(view.groups.iter().map(|group| group.nodes.clone()));
    let grouped = before.concat();
    let all = view.nodes.iter().map(|card| card.id);
    before.push(all.filter(|id| !grouped.contains(id)).collect());
    before.retain(|group| !group.is_empty());
    let mut after = Vec::new();
    for group in &before {
        let (inside, outside): (Vec<u64>, Vec<u64>) =
            group.iter().partition(|id| side.contains(id));
        after.extend([inside, outside]);
    }
    after.retain(|group| !group.is_empty());
    (after.len() > before.len()).then_some(SimAction::Partition(after))
}

/// Props of [`Cuts`].
#[derive(Properties, PartialEq)]
pub struct CutsProps {
    pub geometry: Geometry,
    pub groups: Vec<Group>,
    pub lang: &'static str,
}

/// The lines between groups. Tapping one heals the network.
#[function_component]
pub fn Cuts(props: &CutsProps) -> Html {
    let groups = props.groups.iter().skip(1);
    let lines = groups.filter_map(|group| dividing_line(&props.geometry, &group.nodes));
    let draw = |(_, [from, to]): (f64, [Point; 2])| {
        let d = format!("M{:.0} {:.0} {:.0} {:.0}", from.x, from.y, to.x, to.y);
        html! {
            <g class="divide" data-cut="">
                <title>{ t!("stage.heal_all_links") }</title>
                <path class="line" d={d.clone()} /><path class="grip" {d} />
            </g>
        }
    };
    lines.map(draw).collect()
}

/// The widest gap between `side` and the other nodes, and the line through it, if a straight one fits.
pub fn dividing_line(geometry: &Geometry, side: &[u64]) -> Option<(f64, [Point; 2])> {
    let center = geometry.center;
    let candidate = |degrees: i32| {
        let (sin, cos) = f64::from(degrees).to_radians().sin_cos();
        let (mut near, mut far) = (f64::INFINITY, f64::NEG_INFINITY);
        for (id, at) in geometry.places() {
            let distance = (at.x - center.x) * cos + (at.y - center.y) * sin;
            if side.contains(id) {
                near = near.min(distance);
            } else {
                far = far.max(distance);
            }
        }
        let offset = near.midpoint(far);
        let end = |along: f64| Point {
            x: center.x + offset * cos - along * sin,
            y: center.y + offset * sin + along * cos,
        };
        // It reaches past the nodes, so that it does not look like a link between two of them.
        let reach = f64::hypot(geometry.wide * sin, geometry.ring * cos) + 2.0 * geometry.node;
        (near - far, [end(-reach), end(reach)])
    };
    let candidates = (0..360).step_by(5).map(candidate);
    let (gap, line) = candidates.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (gap.is_finite() && gap > 1.2 * geometry.node).then_some((gap, line))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{History, Setup};

    #[test]
    fn a_second_cut_keeps_the_first() {
        let mut history = History::new(Setup::playground(5, 1));
        assert_eq!(cut_off(&history.view(0), &[]), None);
        assert_eq!(cut_off(&history.view(0), &[1, 2, 3, 4, 5]), None);
        let first = cut_off(&history.view(0), &[1, 2]).unwrap();
        history.act(first, 0).unwrap();
        assert_eq!(cut_off(&history.view(0), &[1, 2]), None);
        let three = SimAction::Partition(vec![vec![5], vec![3, 4], vec![1, 2]]);
        assert_eq!(cut_off(&history.view(0), &[5]), Some(three));
    }

    #[test]
    fn only_neighbors_get_a_straight_line() {
        let ring = Geometry::new((600.0, 600.0), &[1, 2, 3, 4, 5], &[], &Default::default());
        assert!(dividing_line(&ring, &[1, 2]).is_some());
        assert!(dividing_line(&ring, &[1, 3]).is_none());
    }
}
