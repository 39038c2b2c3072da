//! Animates writes: from the center to the key's letter on the ring, on to the range's leader, and
//! then to its followers. The position depends only on the write's age, so rewinding works too.
//!
//! A write waits at the ring while its range has no leader, and at the leader until it is
//! acknowledged. A migrating key takes the same path, but starts at the source range's leader.

use super::ring::{Arc, RING_RADIUS, ellipsize, polar_point};
use super::{Owner, RangesProps, owner_name};
use crate::source::ranges::state::{
    AnimatedWrite, REPLICATION_TICKS, TICKS_TO_LEAVE_RING, TICKS_TO_REACH_LEADER,
    TICKS_TO_REACH_RING,
};
use crate::stage::glyph::{Glyph, Shape};
use raftwerk_wire::ids::NodeId;
use yew::prelude::*;

type Point = (f64, f64);

const CENTER: Point = (0.0, 0.0);
/// From a node's edge to the center of a write that has reached it.
const CLEARANCE: f64 = 32.0;

impl RangesProps {
    fn owner_of(&self, write: &AnimatedWrite) -> Owner<'_> {
        let map = &self.scene.view.map;
        match write.migration {
            Some(route) => map.group(route.target),
            None => map.range_of(write.key.as_bytes()),
        }
    }

    /// Whether an animated write has reached this group's arc.
    pub(super) fn is_written(&self, owner: Owner) -> bool {
        let mut writes = self.scene.writes.iter();
        writes.any(|write| {
            write.age >= TICKS_TO_REACH_RING
                && owner_name(self.owner_of(write)) == owner_name(owner)
        })
    }

    pub(super) fn animated_writes(&self, arcs: &[Arc]) -> Html {
        let mut writes: Vec<&AnimatedWrite> = Vec::new();
        // The key identifies a write's DOM element, so keep only the newest write to each key.
        for write in &self.scene.writes {
            writes.retain(|other| other.key != write.key);
            writes.push(write);
        }
        html! {
            <g style={format!("--pace:{}ms", if self.reduced_motion { 0 } else { self.scene.tick_ms })}>
                { for writes.into_iter().filter_map(|write| self.render_write(write, arcs)) }
            </g>
        }
    }

    /// Renders one write and, once it is acknowledged, its copies moving to the followers.
    fn render_write(&self, write: &AnimatedWrite, arcs: &[Arc]) -> Option<Html> {
        let owner = self.owner_of(write);
        // The arcs are in key order, so this finds the last label that sorts at or before the key.
        let key_angle = arcs.iter().rev().find_map(|arc| arc.angle_of(&write.key))?;
        // The write pauses just inside the ring, next to its key.
        let ring = polar_point(RING_RADIUS - 28.0, key_angle);
        let leader = self.scene.leader(owner);
        // Without a leader, the write stays at the ring.
        let end = leader
            .and_then(|node| self.point_beside_node(node))
            .unwrap_or(ring);
        // A migrating key starts at its source range's leader, and a client write at the center.
        let source = write
            .migration
            .map(|route| self.scene.view.map.group(route.source));
        let start = source
            .and_then(|source| self.point_beside_node(self.scene.leader(source)?))
            .unwrap_or(CENTER);
        // The write first moves to the ring, and later from there to the leader.
        let position = match write.age {
            age @ ..TICKS_TO_LEAVE_RING => self.interpolate(start, ring, age, TICKS_TO_REACH_RING),
            age => self.interpolate(
                ring,
                end,
                age - TICKS_TO_LEAVE_RING,
                TICKS_TO_REACH_LEADER - TICKS_TO_LEAVE_RING,
            ),
        };
        // After the acknowledgment, a dot moves from the leader to each reachable follower.
        let follower_dot = |(node, _): &(NodeId, _)| {
            self.scene
                .replica_role(owner, *node)
                .filter(|_| self.scene.is_reachable(*node))?;
            let to = self
                .point_beside_node(*node)
                .filter(|_| leader != Some(*node))?;
            let ticks_since_ack = write.age.checked_sub(write.acked_at?)?;
            // The write is removed after `REPLICATION_TICKS`, so the dot arrives one tick earlier.
            let position = self.interpolate(end, to, ticks_since_ack, REPLICATION_TICKS - 1);
            Some(
                html! { <circle key={node.0} class="copy" r="6" style={translate_style(position)} /> },
            )
        };
        // A live cluster reports that a range was written, not which key.
        let label = ellipsize(if self.scene.is_live { "" } else { &write.key }, 12);
        let glyph = Glyph {
            shape: if label.is_empty() {
                Shape::Dot
            } else {
                Shape::Entry
            },
            label: label.clone(),
            term: self.scene.term(owner).unwrap_or(0),
        };
        // `handed` is the CSS class of a key that is migrating between ranges.
        Some(html! {
            <g key={write.key.clone()} class={classes!("trip", self.scene.color(owner), write.migration.map(|_| "handed"))} data-key={label.clone()}
                data-to={owner_name(owner).to_string()}>
                <g>{ for self.scene.nodes.iter().filter_map(follower_dot) }</g>
                <g class={classes!("written-key", write.acked_at.is_some_and(|acked_at| write.age > acked_at).then_some("arrived"))}
                    style={translate_style(position)}>
                    { glyph.static_html() }
                </g>
            </g>
        })
    }

    /// The point inside the ring at which a write touches a node without covering it.
    fn point_beside_node(&self, node: NodeId) -> Option<Point> {
        let (x, y) = self.node_center(node)?;
        // The diagram's center is (0, 0), so scaling moves the point from the node toward the
        // center.
        let fraction = 1.0 - (self.node_radius() + CLEARANCE) / f64::hypot(x, y);
        Some((x * fraction, y * fraction))
    }

    /// The position after `ticks` of `duration` ticks. Reduced motion snaps to the nearer end.
    fn interpolate(&self, from: Point, to: Point, ticks: u64, duration: u64) -> Point {
        let fraction = (ticks as f64 / duration as f64).min(1.0);
        let fraction = if self.reduced_motion {
            fraction.round()
        } else {
            fraction
        };
        (
            from.0 + (to.0 - from.0) * fraction,
            from.1 + (to.1 - from.1) * fraction,
        )
    }
}

fn translate_style((x, y): Point) -> String {
    format!("transform:translate({x:.1}px,{y:.1}px)")
}
