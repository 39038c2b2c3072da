//! Draws the key space as a ring labeled with letters. Each node inside it is a smaller ring that shows
//! the ranges it hosts. Replicas are colored by term. Angles are in turns, clockwise from the top.

use super::{Owner, RangesProps, ReplicaRole, owner_name};
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::stage::node::{self, NodeModel};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::view::NodeCondition;
use std::f64::consts::TAU;
use yew::prelude::*;

/// The radii of the ring, its letters and the circle of nodes.
pub const RING_RADIUS: f64 = 188.0;
const LETTER_RADIUS: f64 = 219.0;
const NODE_ORBIT_RADIUS: f64 = 112.0;
const ALPHABET: &str = "abcdefghijklmnopqrstuvwxyz";
/// A range's minimum width in letters, so that its name fits.
const MIN_RANGE_LETTERS: usize = 3;
/// Longer range names are truncated on the ring.
const MAX_NAME_CHARS: usize = 14;
/// The width of a character on the ring, in turns.
const CHAR_WIDTH: f64 = 1.0 / 120.0;

/// The section of the ring that one group owns, in turns from the top.
pub struct Arc<'a> {
    pub owner: Owner<'a>,
    pub from: f64,
    pub to: f64,
    /// The labels along the arc, evenly spaced: its first key, then each later letter that it
    /// covers. For the keys from "ca" up to "f", these are "ca", "d" and "e".
    letters: Vec<&'a str>,
}

/// Divides the ring among the sorted `ranges`. The gaps between them belong to `main`.
fn arcs(ranges: &[KeyRange]) -> Vec<Arc<'_>> {
    // Each interval is (owner, first key, end key). An empty end key means unbounded.
    let mut bounds = Vec::new();
    let mut end = "";
    for range in ranges {
        if range.from != end {
            bounds.push((None, end, range.from.as_str()));
        }
        bounds.push((Some(range), &range.from, &range.to));
        end = &range.to;
    }
    // The main group also owns the keys after the last range, unless that range is unbounded.
    if ranges.is_empty() || !end.is_empty() {
        bounds.push((None, end, ""));
    }
    // Size each arc by the number of letters that it covers, then normalize to one turn.
    let mut arcs = Vec::new();
    let mut total = 0.0;
    for (owner, first, end) in bounds {
        // An arc's labels are its first key, and each later letter before its end key.
        let all = (0..ALPHABET.len()).map(|index| &ALPHABET[index..=index]);
        let mut letters = vec![first];
        letters.extend(all.filter(|letter| *letter > first && (end.is_empty() || *letter < end)));
        let from = total;
        let min_letters = if owner.is_some() {
            MIN_RANGE_LETTERS
        } else {
            1
        };
        total += letters.len().max(min_letters) as f64;
        arcs.push(Arc {
            owner,
            from,
            to: total,
            letters,
        });
    }
    for arc in &mut arcs {
        arc.from /= total;
        arc.to /= total;
    }
    arcs
}

/// Converts a radius and an angle in turns to SVG coordinates.
pub fn polar_point(radius: f64, turn: f64) -> (f64, f64) {
    let sin = f64::sin(turn * TAU);
    let cos = f64::cos(turn * TAU);
    (radius * sin, -radius * cos)
}

/// An SVG transform that sets text along the ring, never upside down.
fn text_transform(radius: f64, turn: f64) -> String {
    let flip = if (0.25..0.75).contains(&turn) { 180 } else { 0 };
    format!(
        "rotate({:.1}) translate(0 -{radius:.0}) rotate({flip})",
        turn * 360.0
    )
}

/// Truncates `text` to `max_chars` characters, including the ellipsis.
pub fn ellipsize(text: &str, max_chars: usize) -> String {
    match max_chars {
        _ if text.chars().count() <= max_chars => text.to_string(),
        0..=2 => String::new(),
        _ => text
            .chars()
            .take(max_chars - 1)
            .chain(['\u{2026}'])
            .collect(),
    }
}

impl Arc<'_> {
    /// The angle of the letter at this index, as a fraction of a full circle.
    fn letter_angle(&self, letter: usize) -> f64 {
        self.from + (self.to - self.from) * (letter as f64 + 0.5) / self.letters.len() as f64
    }

    /// The angle of the last label that sorts at or before `key`, or `None` if there is no such
    /// label.
    pub fn angle_of(&self, key: &str) -> Option<f64> {
        let letter = self.letters.iter().rposition(|letter| *letter <= key)?;
        Some(self.letter_angle(letter))
    }

    /// Draws the arc at `radius`, with a small gap at each end.
    fn path(&self, radius: f64, class: &str) -> Html {
        // The gap is an angle in turns. A full turn is `TAU * radius` pixels long, so `0.25 / radius`
        // is about 1.5 pixels at any radius. A short arc loses at most a quarter at each end.
        let gap = (0.25 / radius).min((self.to - self.from) / 4.0);
        let (start_x, start_y) = polar_point(radius, self.from + gap);
        let (end_x, end_y) = polar_point(radius, self.to - gap);
        let large_arc_flag = u8::from(self.to - self.from - 2.0 * gap > 0.5);
        html! {
            <path class={format!("arc {class}")}
                d={format!("M{start_x:.2} {start_y:.2}A{radius:.2} {radius:.2} 0 {large_arc_flag} 1 {end_x:.2} {end_y:.2}")} />
        }
    }
}

/// Renders the letters around the ring, skipping any that would overlap the previous one.
fn letters(arcs: &[Arc]) -> Vec<Html> {
    let mut shown = Vec::new();
    let mut occupied_until = 0.0;
    for arc in arcs {
        for (index, letter) in arc.letters.iter().enumerate() {
            let angle = arc.letter_angle(index);
            let text = ellipsize(letter, 8);
            let length = text.chars().count();
            // The angle that the label and one space occupy on each side of the label's center.
            // Dividing by 2.5 instead of 2 allows a label only 80% of `CHAR_WIDTH` per character.
            let half_width = (length + 1) as f64 * CHAR_WIDTH / 2.5;
            if length == 0 || angle - half_width < occupied_until {
                continue;
            }
            occupied_until = angle + half_width;
            let (x, y) = polar_point(LETTER_RADIUS, angle);
            // A single letter stands upright. A longer label follows the ring.
            let transform = match length {
                1 => format!("translate({x:.1} {y:.1})"),
                _ => text_transform(LETTER_RADIUS, angle),
            };
            shown.push(html! { <text class="letter" {transform}>{ text }</text> });
        }
    }
    shown
}

impl RangesProps {
    pub(super) fn ring(&self) -> Html {
        let ranges = &self.scene.ranges_on_ring();
        let arcs = arcs(ranges);
        let mut parts: Vec<Html> = arcs.iter().map(|arc| self.render_owner(arc)).collect();
        parts.extend(letters(&arcs));
        parts.extend(ranges.iter().filter_map(|range| self.arrow(range)));
        let render_node = |(node, _): &(NodeId, _)| self.render_node(*node, &arcs);
        let label = t!("ranges.diagram");
        html! {
            <div class="board">
                <svg viewBox="-236 -236 472 472" role="img" aria-label={label}>
                    <g>{ for parts }</g>
                    <g>{ for self.scene.nodes.iter().filter_map(render_node) }</g>
                    { self.animated_writes(&arcs) }
                </svg>
            </div>
        }
    }

    /// Renders a group's arc on the outer ring, with its name.
    fn render_owner(&self, arc: &Arc) -> Html {
        let name = owner_name(arc.owner);
        let fitting_chars = (((arc.to - arc.from) / CHAR_WIDTH) as usize).min(MAX_NAME_CHARS);
        // The main group shows its name in full or not at all.
        let is_main_group = arc.owner.is_none();
        let max_chars = if is_main_group && fitting_chars < name.len() {
            0
        } else {
            fitting_chars
        };
        let written_class = self.is_written(arc.owner).then_some("written");
        // While a split or merge copies keys, highlight the range that starts at the first of those
        // keys. `handed` is the CSS class for this highlight.
        let migration_class = arc
            .owner
            .zip(self.scene.copying())
            .filter(|(range, migration)| range.from == migration.from)
            .map(|_| "handed");
        html! {
            <g class={classes!("owner", is_main_group.then_some("rest"), written_class, migration_class)}
                onclick={self.click(Action::ShowGroup(name.to_string()))}>
                { arc.path(RING_RADIUS, "") }
                <text transform={text_transform(RING_RADIUS, (arc.from + arc.to) / 2.0)}>{ ellipsize(name, max_chars) }</text>
            </g>
        }
    }

    pub(super) fn node_radius(&self) -> f64 {
        // Nodes shrink once there are more than six, so that they fit side by side.
        (230.0 / self.scene.nodes.len() as f64).min(36.0)
    }

    pub(super) fn node_center(&self, node: NodeId) -> Option<(f64, f64)> {
        let nodes = &self.scene.nodes;
        let index = nodes.iter().position(|(id, _)| *id == node)?;
        Some(polar_point(
            NODE_ORBIT_RADIUS,
            index as f64 / nodes.len() as f64,
        ))
    }

    /// Renders a node with an arc for each replica that it hosts, and a crown if any of them leads.
    fn render_node(&self, node: NodeId, arcs: &[Arc]) -> Option<Html> {
        let (x, y) = self.node_center(node)?;
        let radius = self.node_radius();
        let replica_arc = |arc: &Arc| {
            let role = self.scene.replica_role(arc.owner, node)?;
            let color = self.scene.color(arc.owner);
            Some(arc.path(radius, &format!("{} {color}", role.class())))
        };
        let is_reachable = self.scene.is_reachable(node);
        let down = (!is_reachable).then_some("down");
        let selected = (self.selection == Selection::Node(node.0)).then_some("selected");
        let has_crashed = self.scene.nodes.contains(&(node, NodeCondition::Crashed));
        // A node hosts replicas of several ranges, but its symbol has one role and one term color.
        // Take them from a replica that leads, if any, and then prefer the highest term. An
        // unreachable node is drawn as a follower in term 0. The term's number is not printed,
        // because leaders of different ranges would seem to share one term.
        let replicas = arcs.iter().filter_map(|arc| {
            let leads = self.scene.replica_role(arc.owner, node)? == ReplicaRole::Leader;
            Some((leads, self.scene.term(arc.owner).unwrap_or(0)))
        });
        let (leads, term) = replicas
            .max()
            .filter(|_| is_reachable)
            .unwrap_or((false, 0));
        let role = if leads {
            ReplicaRole::Leader
        } else {
            ReplicaRole::Follower
        };
        let model = NodeModel {
            id: node.0,
            condition: if is_reachable {
                NodeCondition::Up
            } else if has_crashed {
                NodeCondition::Crashed
            } else {
                NodeCondition::Unknown
            },
            ..role.model(term)
        };
        Some(html! {
            <g key={node.0} class={classes!("holder", down)} data-holder={node.to_string()}
                transform={format!("translate({x:.1} {y:.1})")}
                onclick={self.click(Action::Select(Selection::Node(node.0)))}>
                <g class={classes!(node::class(&model), selected)}>
                    <circle class="halo" r={format!("{:.1}", radius + 9.0)} />
                    { node::shape(&model, radius - 6.0) }
                </g>
                { for arcs.iter().filter_map(replica_arc) }
            </g>
        })
    }

    /// An arrow from a range's leaving replica to its arriving replica, if it has both.
    fn arrow(&self, range: &KeyRange) -> Option<Html> {
        let (from_x, from_y) =
            self.node_center(range.replicas.iter().find(|replica| replica.leaving)?.node)?;
        let (to_x, to_y) =
            self.node_center(range.replicas.iter().find(|replica| replica.arriving)?.node)?;
        // The diagram's center is (0, 0), so scaling a point moves it toward the center. Move both
        // ends just outside their nodes. The arrow bends toward the center to avoid the other
        // nodes.
        let scale = 1.0 - (self.node_radius() + 12.0) / NODE_ORBIT_RADIUS;
        let [from_x, from_y, to_x, to_y] = [from_x, from_y, to_x, to_y].map(|value| value * scale);
        // One end of the arrowhead: 15% closer to the center than the tip, and offset sideways by
        // `side` times the tip's distance from the center.
        let arrowhead_corner = |side: f64| {
            format!(
                "{:.1} {:.1}",
                0.85 * to_x + side * to_y,
                0.85 * to_y - side * to_x
            )
        };
        let left = arrowhead_corner(0.1);
        let right = arrowhead_corner(-0.1);
        // The path is a quadratic curve with the diagram's center as its control point, followed by
        // the arrowhead. The range's name is at the middle of that curve, which is (from + to) / 4.
        Some(html! {
            <g class="move">
                <path d={format!("M{from_x:.1} {from_y:.1}Q0 0 {to_x:.1} {to_y:.1}M{left}L{to_x:.1} {to_y:.1} {right}")} />
                <text transform={format!("translate({:.1} {:.1})", (from_x + to_x) / 4.0, (from_y + to_y) / 4.0)}>
                    { ellipsize(&range.name, 10) }</text>
            </g>
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arcs_cover_alphabet_and_main_owns_gaps() {
        // Describes each arc as `+` for a range or `-` for the main group, and then its first key.
        let owners = |bounds: &[[&str; 2]]| -> String {
            let range = |[from, to]: &[&str; 2]| KeyRange {
                from: from.to_string(),
                to: to.to_string(),
                ..KeyRange::default()
            };
            let ranges: Vec<KeyRange> = bounds.iter().map(range).collect();
            let arcs = arcs(&ranges);
            assert_eq!(arcs.last().unwrap().to, 1.0);
            let all = arcs.iter().flat_map(|arc| arc.letters.clone());
            assert_eq!(
                all.filter(|letter| letter.len() == 1).collect::<String>(),
                ALPHABET
            );
            let first =
                |arc: &Arc| format!("{}{} ", arc.owner.map_or('-', |_| '+'), arc.letters[0]);
            arcs.iter().map(first).collect()
        };
        // An empty bound means that the range is unbounded on that side.
        assert_eq!(owners(&[]), "- ");
        // Two ranges cover all keys, so the main group has no arc.
        assert_eq!(owners(&[["", "b"], ["b", ""]]), "+ +b ");
        // The main group owns the keys before "a", from "b" to "ca", and from "cz" on.
        assert_eq!(owners(&[["a", "b"], ["ca", "cz"]]), "- +a -b +ca -cz ");
    }
}
