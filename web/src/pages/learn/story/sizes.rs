//! A figure: how many crashes a cluster of each size tolerates, according to the simulator.

use super::SliderProps;
use super::slider::slider;
use crate::base::text::t;
use crate::stage::node::CROWN;
use raftwerk_sim::{MAX_NODES, Setup, World};
use std::f64::consts::TAU;
use yew::prelude::*;

/// The largest number of crashed nodes that leaves a quorum.
fn tolerated(nodes: u64) -> u64 {
    let world = World::new(&Setup::playground(nodes, 1));
    // A world can hold several Raft groups. This world has only one, which `selected` returns.
    let survives = |crash_count: &u64| {
        let crashed_nodes = Vec::from_iter(1..=*crash_count);
        world.main().has_quorum_without(&crashed_nodes)
    };
    (1..=nodes).take_while(survives).last().unwrap_or(0)
}

/// A slider for the cluster size, with the number of crashes that the size tolerates.
#[function_component]
pub(super) fn Sizes(_: &SliderProps) -> Html {
    let size = use_state(|| 5);
    let by_size = use_memo((), |()| Vec::from_iter((1..=MAX_NODES).map(tolerated)));
    let nodes = *size;
    let count = by_size[nodes as usize - 1];
    let column = |(size, count): (u64, &u64)| {
        html! {
            <li class={(size == nodes).then_some("chosen")}>
                <span>{ count }</span>{ for (0..*count).map(|_| html! { <i /> }) }<b>{ size }</b>
            </li>
        }
    };
    // An even size tolerates no more crashes than the odd size below it.
    let is_wasted = nodes > 1 && by_size[nodes as usize - 2] == count;
    html! { <>
        <p role="status">
            { t!("slider.tolerates", nodes, majority = nodes - count, count) }
            if is_wasted { { " " }{ t!("slider.no_gain", fewer = nodes - 1) } }
        </p>
        <div class="panes">
            <div><h3>{ t!("slider.still_working") }</h3>{ ring(nodes, count) }</div>
            <div aria-hidden="true">
                <h3>{ t!("slider.by_size") }</h3>
                <ol class="columns">{ for (1..).zip(by_size.iter()).map(column) }</ol>
            </div>
        </div>
        { slider(t!("slider.size"), t!("slider.nodes", nodes), &size, 1..=MAX_NODES, 1) }
    </> }
}

/// A cluster in which the last `down` nodes have crashed. Node 1 leads, and has a link to each
/// running follower.
fn ring(nodes: u64, down: u64) -> Html {
    let position = |id: u64| {
        let angle = TAU * (id - 1) as f64 / nodes as f64;
        let radius = if nodes == 1 { 0.0 } else { 72.0 };
        (radius * angle.sin(), -radius * angle.cos())
    };
    let link = |id| {
        let (x1, y1) = position(1);
        let (x2, y2) = position(id);
        html! { <path class="wire" d={format!("M{x1:.1} {y1:.1}L{x2:.1} {y2:.1}")} /> }
    };
    let node = |id| {
        let (x, y) = position(id);
        let class = match id {
            1 => "leads",
            _ if id > nodes - down => "down",
            _ => "follows",
        };
        html! {
            <g {class} style={format!("translate:{x:.1}px {y:.1}px")}>
                <circle r="21" />
                if id == 1 { <path d={CROWN} /> } else { <text y="5">{ format!("S{id}") }</text> }
            </g>
        }
    };
    html! {
        <svg class="t1" viewBox="-100 -96 200 192" aria-hidden="true">
            <g>{ for (2..=nodes - down).map(link) }</g><g>{ for (1..=nodes).map(node) }</g>
        </svg>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_even_size_tolerates_no_more_than_the_size_below() {
        let all = Vec::from_iter((1..=9).map(tolerated));
        assert_eq!(all, [0, 0, 1, 1, 2, 2, 3, 3, 4]);
    }
}
