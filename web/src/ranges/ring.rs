//! The key space as a ring of arcs, and inside it the nodes, each a small copy with the arcs it holds.
//!
//! All ranges get the same angle: keys have an order, but no distance.

use super::{Board, Msg};
use crate::action::Action;
use crate::palette::term_class;
use raftwerk_wire::ranges::{KeyRange, MAIN};
use raftwerk_wire::view::NodeCondition;
use std::f64::consts::TAU;
use yew::prelude::*;

/// The radius of the ring, and that of the circle on which the nodes stand.
const RING: f64 = 182.0;
const ORBIT: f64 = 112.0;
/// With more ranges, their names do not fit on the arcs.
const MOST_NAMED: usize = 16;

/// A part of the ring, in turns from the top.
struct Arc<'a> {
    /// `None`: keys of `main`.
    range: Option<&'a KeyRange>,
    from: f64,
    to: f64,
}

fn arcs(ranges: &[KeyRange]) -> Vec<Arc<'_>> {
    let (mut arcs, mut total, mut end) = (Vec::new(), 0.0, "");
    let mut add = |range, width| {
        arcs.push(Arc {
            range,
            from: total,
            to: total + width,
        });
        total += width;
    };
    for range in ranges {
        if range.from != end {
            add(None, 0.35);
        }
        add(Some(range), 1.0);
        end = &range.to;
    }
    if ranges.is_empty() || !end.is_empty() {
        add(None, 0.35);
    }
    for arc in &mut arcs {
        (arc.from, arc.to) = (arc.from / total, arc.to / total);
    }
    arcs
}

fn point(radius: f64, turn: f64) -> (f64, f64) {
    let (sin, cos) = (turn * TAU).sin_cos();
    (radius * sin, -radius * cos)
}

impl Arc<'_> {
    fn hue(&self) -> &'static str {
        term_class(self.range.map_or(0, |range| range.group.into()))
    }

    fn path(&self, radius: f64, state: &str) -> Html {
        let ((x, y), (u, v)) = (
            point(radius, self.from + 0.0015),
            point(radius, self.to - 0.0015),
        );
        let large = u8::from(self.to - self.from > 0.503);
        html! {
            <path class={format!("arc {} {state}", self.hue())}
                d={format!("M{x:.2} {y:.2}A{radius:.2} {radius:.2} 0 {large} 1 {u:.2} {v:.2}")} />
        }
    }
}

impl Board<'_> {
    pub(super) fn ring(&self) -> Html {
        let arcs = arcs(&self.view.map.ranges);
        let mut parts: Vec<Html> = arcs.iter().map(|arc| self.owner(arc)).collect();
        for (node, condition) in &self.nodes {
            parts.extend(self.holder(*node, *condition, &arcs));
        }
        for range in &self.view.map.ranges {
            parts.extend(self.arrow(range));
        }
        html! {
            <figure>
                <svg viewBox="-200 -200 400 400" role="img" aria-label="The ranges on their nodes">
                    { for parts }
                </svg>
                <figcaption class="soft">
                    { "All keys, clockwise. A node shows the ranges it holds: thick if it leads, \
                       dashed if it does not vote yet, or is leaving." }
                </figcaption>
            </figure>
        }
    }

    fn owner(&self, arc: &Arc) -> Html {
        let name = arc.range.map_or(MAIN, |range| &range.name);
        let middle = (arc.from + arc.to) / 2.0;
        // The name is straight, and is never upside down.
        let flip = if (0.25..0.75).contains(&middle) {
            180
        } else {
            0
        };
        let transform = format!(
            "rotate({:.1}) translate(0 -{RING:.0}) rotate({flip})",
            middle * 360.0
        );
        let letters = (((arc.to - arc.from) * 130.0) as usize).min(14);
        let label = match name.get(..letters.saturating_sub(1)) {
            _ if self.view.map.ranges.len() > MOST_NAMED || letters < MAIN.len() => String::new(),
            Some(start) if name.len() > letters => format!("{start}\u{2026}"),
            _ => name.to_string(),
        };
        html! {
            <g class={format!("owner {}", arc.hue())}
                onclick={self.click(Msg::Act(Action::Group(name.to_string())))}>
                { arc.path(RING, "") }
                <text {transform}>{ label }</text>
            </g>
        }
    }

    fn node_radius(&self) -> f64 {
        (220.0 / self.nodes.len() as f64).min(32.0)
    }

    fn place(&self, node: u64) -> Option<(f64, f64)> {
        let at = self.nodes.iter().position(|(id, _)| *id == node)?;
        Some(point(ORBIT, at as f64 / self.nodes.len() as f64))
    }

    fn holder(&self, node: u64, condition: NodeCondition, arcs: &[Arc]) -> Option<Html> {
        let ((x, y), radius) = (self.place(node)?, self.node_radius());
        let held = |arc: &Arc| {
            let Some(range) = arc.range else {
                let member = self.view.nodes.iter().find(|member| member.id == node)?;
                let role = if self.view.leader == Some(node) {
                    "leads"
                } else if member.voter {
                    ""
                } else {
                    "learns"
                };
                return Some(arc.path(radius, role));
            };
            Some(arc.path(radius, self.role(range, range.on(node)?)))
        };
        let is_up = condition != NodeCondition::Crashed && self.view.health(node).is_alive();
        Some(html! {
            <g class={if is_up { "holder" } else { "holder down" }}
                transform={format!("translate({x:.1} {y:.1})")}>
                <circle r={format!("{radius:.1}")} />
                { for arcs.iter().filter_map(held) }
                <text>{ node }</text>
            </g>
        })
    }

    /// The move of a range, if a replica leaves and one arrives.
    fn arrow(&self, range: &KeyRange) -> Option<Html> {
        let (x, y) = self.place(range.replicas.iter().find(|one| one.leaving)?.node)?;
        let (u, v) = self.place(range.replicas.iter().find(|one| one.arriving)?.node)?;
        // It bends through the middle, where no node stands.
        let inner = 1.0 - (self.node_radius() + 10.0) / ORBIT;
        let [x, y, u, v] = [x, y, u, v].map(|value| value * inner);
        let barb = |side: f64| format!("{:.1} {:.1}", 0.85 * u + side * v, 0.85 * v - side * u);
        let (left, right) = (barb(0.1), barb(-0.1));
        Some(html! {
            <path class={format!("move {}", term_class(range.group.into()))}
                d={format!("M{x:.1} {y:.1}Q0 0 {u:.1} {v:.1}M{left}L{u:.1} {v:.1} {right}")} />
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn main_has_the_gaps_and_the_ring_is_full() {
        let owners = |bounds: &[[&str; 2]]| -> String {
            let range = |[from, to]: &[&str; 2]| KeyRange {
                from: from.to_string(),
                to: to.to_string(),
                ..KeyRange::default()
            };
            let ranges: Vec<KeyRange> = bounds.iter().map(range).collect();
            let arcs = arcs(&ranges);
            assert_eq!(arcs.last().unwrap().to, 1.0);
            arcs.iter()
                .map(|arc| arc.range.map_or('m', |_| 'r'))
                .collect()
        };
        assert_eq!(owners(&[]), "m");
        assert_eq!(owners(&[["", "b"], ["b", ""]]), "rr");
        assert_eq!(owners(&[["a", "b"], ["c", "d"]]), "mrmrm");
    }
}
