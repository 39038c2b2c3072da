//! Outlines around nodes, each with its arithmetic: groups that cannot hear each other, and the
//! majorities that a change of members needs.

use super::captions::Area;
use super::geometry::{Geometry, Point};
use super::hull;
use super::partition::dividing_line;
use crate::membership::Half;
use crate::text::t;
use raftwerk_wire::view::Group;
use yew::prelude::*;

/// Height of the pill with the arithmetic, and its width for each letter, in CSS pixels.
const PILL: f64 = 22.0;
const LETTER: f64 = 6.4;
/// What the bold letters of a majority add.
const BOLD: f64 = 10.0;
/// A sum that would be taken for that of another group is worse than any that covers something.
const ASTRAY: f64 = 20_000.0;
/// It keeps this far from another outline if it can; each pixel less is as bad as so much covered.
const CLEAR: f64 = 36.0;
const DOUBT: f64 = 4.0;
/// How much farther out than usual it may stand.
const FARTHER: [f64; 3] = [0.0, 14.0, 28.0];
/// So far inside the outline of the old members lies that of the new ones.
const INSIDE: f64 = 7.0;

/// Half the size of the room kept for a crown above each node.
const CROWN: f64 = 12.0;
/// On a narrower stage, group labels are abbreviated.
const NARROW: f64 = 400.0;

/// Props of [`Outlines`].
#[derive(Properties, PartialEq)]
pub struct OutlinesProps {
    /// Where things stand.
    pub geometry: Geometry,
    /// The groups that cannot hear each other.
    pub groups: Vec<Group>,
    /// The majorities that the newest change of members needs.
    #[prop_or_default]
    pub halves: Vec<Half>,
    /// Whether these are drawn instead of the groups, whose sums keep their room.
    #[prop_or_default]
    pub above: bool,
    /// Whether buttons lie on the stage.
    pub tools: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// One of them.
struct Outline {
    nodes: Vec<u64>,
    sum: String,
    /// Whether there is a majority.
    quorum: bool,
    margin: f64,
    /// Which half of a change; `None`: it is a group.
    half: Option<&'static str>,
}

/// All outlines.
#[function_component]
pub fn Outlines(props: &OutlinesProps) -> Html {
    if props.above && props.halves.is_empty() {
        return html! { <g class="hulls" /> };
    }
    let margin = margin(&props.geometry);
    let groups = props.groups.iter().filter(|_| props.groups.len() > 1);
    let groups = groups.map(|group| {
        let word = if group.quorum {
            t!("stage.majority")
        } else {
            t!("stage.no_majority")
        };
        let (geometry, count, all) = (&props.geometry, group.voters, group.of);
        let sum = if geometry.width < NARROW {
            format!("{count}/{all} {word}")
        } else if (1..group.nodes.len()).contains(&count) {
            t!("stage.group_running", count, all, word)
        } else {
            t!("stage.group_size", count, all, word)
        };
        // Keeps the outline on its own side of the cut.
        let room = dividing_line(geometry, &group.nodes).map_or(margin, |(gap, _)| gap / 2.0 - 5.0);
        Outline {
            nodes: group.nodes.clone(),
            sum,
            quorum: group.quorum,
            margin: margin.min(room).max(geometry.node + 3.0),
            half: None,
        }
    });
    let halves = props.halves.iter().enumerate().map(|(at, half)| Outline {
        nodes: half.nodes.clone(),
        sum: half.to_string(),
        quorum: half.is_reached(),
        margin: margin - INSIDE * at as f64,
        half: Some(half.name),
    });
    let all: Vec<Outline> = groups.chain(halves).collect();
    // Asking for the buttons costs a layout, so only when there is a sum to place.
    let asks = props.tools && !all.is_empty();
    let mut sums = asks.then(buttons).flatten().unwrap_or_default();
    let all = all.iter().filter_map(|outline| {
        let drawn = one(props, outline, &mut sums);
        (outline.half.is_some() == props.above).then_some(drawn)
    });
    html! { <g class="hulls">{ for all }</g> }
}

/// Where buttons lie on the stage, which the style sheet decides.
fn buttons() -> Option<Vec<Area>> {
    let document = web_sys::window()?.document()?;
    let place = |css| {
        Some(
            document
                .query_selector(css)
                .ok()??
                .get_bounding_client_rect(),
        )
    };
    let board = place(".board")?;
    let buttons = [".tools", "#time-open"].into_iter().filter_map(place);
    let on_board = buttons.map(|button| Area {
        left: button.left() - board.left(),
        top: button.top() - board.top(),
        right: button.right() - board.left(),
        bottom: button.bottom() - board.top(),
    });
    Some(on_board.collect())
}

/// An outline with its sum, which lies on none of the others.
fn one(props: &OutlinesProps, outline: &Outline, sums: &mut Vec<Area>) -> Html {
    let geometry = &props.geometry;
    let points = corners(geometry, &outline.nodes);
    if points.is_empty() {
        return html! {};
    }
    let others = props
        .groups
        .iter()
        .filter(|other| outline.half.is_none() && other.nodes != outline.nodes);
    let others: Vec<Vec<Point>> = others
        .map(|other| corners(geometry, &other.nodes))
        .collect();
    let sum = &outline.sum;
    let bold = if outline.quorum { BOLD } else { 0.0 };
    let (width, height) = (pill_width(sum) + bold, PILL);
    let clearance = outline.margin.max(geometry.node + 14.0);
    let at = label_place(geometry, (&points, &others), clearance, width, sums);
    sums.push(sum_area(at, width));
    let class = classes!(
        "hull",
        outline.quorum.then_some("quorum"),
        outline.half.map(|_| "half")
    );
    let names: Vec<String> = outline.nodes.iter().map(ToString::to_string).collect();
    let group = outline.half.is_none().then(|| names.join(""));
    html! {
        <g key={format!("{}{}", outline.half.unwrap_or_default(), names.join("-"))} {class}
            data-group={group} data-half={outline.half}
            data-quorum={outline.quorum.to_string()}>
            <path d={hull::outline(&points, outline.margin)} />
            <g class="sum" data-cut={outline.half.is_none().then_some("")}
                transform={format!("translate({:.0} {:.0})", at.x, at.y)}>
                <rect x={(-width / 2.0).to_string()} y={(-height / 2.0).to_string()}
                    width={width.to_string()} height={height.to_string()} rx="11" />
                <text y="4.5">{ sum }</text>
            </g>
        </g>
    }
}

/// Wide enough for the text below a node, never wide enough to touch a neighbour or the edge.
fn margin(geometry: &Geometry) -> f64 {
    let count = geometry.places().len().max(2) as f64;
    let apart = 2.0 * geometry.ring * f64::sin(std::f64::consts::PI / count);
    (geometry.node + 38.0)
        .min(0.48 * apart)
        .min(geometry.center.y - geometry.ring - 3.0)
        .max(geometry.node + 14.0)
}

/// The corners of the outline around some nodes.
fn corners(geometry: &Geometry, nodes: &[u64]) -> Vec<Point> {
    let places: Vec<Point> = nodes.iter().filter_map(|id| geometry.place(*id)).collect();
    hull::corners(&places)
}

fn pill_width(sum: &str) -> f64 {
    (LETTER * sum.chars().count() as f64 + 16.0).round()
}

/// The room that a sum takes.
fn sum_area(at: Point, width: f64) -> Area {
    Area::around(at, width / 2.0 + 2.0, PILL / 2.0 + 2.0)
}

/// How far a place is from the polygon of these corners; 0 inside of it.
fn away(corners: &[Point], at: Point) -> f64 {
    let (mut nearest, mut inside) = (f64::MAX, corners.len() > 2);
    for (a, b) in corners.iter().zip(corners.iter().cycle().skip(1)) {
        let (along, x, y) = (a.direction(*b), at.x - a.x, at.y - a.y);
        let foot = (x * along.x + y * along.y).clamp(0.0, a.distance(*b));
        nearest = nearest.min(a.toward(along, foot).distance(at));
        inside &= x * along.y <= y * along.x;
    }
    if inside { 0.0 } else { nearest }
}

/// Near its own outline and in no other, where it covers nothing and is farthest from every node.
fn label_place(
    geometry: &Geometry,
    (corners, others): (&[Point], &[Vec<Point>]),
    margin: f64,
    width: f64,
    sums: &[Area],
) -> Point {
    let (half, high) = (width / 2.0 + 4.0, PILL / 2.0 + 3.0);
    let on_stage = |at: Point| Point {
        x: at.x.clamp(half, (geometry.width - half).max(half)),
        y: at.y.clamp(high, (geometry.height - high).max(high)),
    };
    // As wide as it is, it is nearer to what lies beside it than to what lies above or below.
    let distance = |at: Point, x: f64, y: f64| {
        let beside = ((at.x - x).abs() - half + high).max(0.0);
        f64::hypot(beside, at.y - y)
    };
    let room = |at: Point| {
        let nodes = geometry.places().iter();
        let rooms = nodes.map(|(_, node)| distance(at, node.x, node.y));
        let nearest = rooms.fold(f64::MAX, f64::min);
        let words = geometry.captions().chain(sums.iter().copied());
        let discs = geometry.places().iter();
        let discs = discs.map(|(_, node)| Area::around(*node, geometry.node, geometry.node));
        let crowns = geometry.places().iter().map(|(_, node)| {
            let y = node.y - geometry.node - CROWN;
            Area::around(Point { y, ..*node }, CROWN, CROWN)
        });
        let others = words.chain(discs).chain(crowns);
        let covered: f64 = others.map(|area| area.shared(sum_area(at, width))).sum();
        nearest.min(2.0 * geometry.node) - covered
    };
    let doubt = |at: Point| {
        let other = others.iter().map(|other| away(other, at));
        let other = other.fold(f64::MAX, f64::min);
        if other < away(corners, at).max(margin) {
            return ASTRAY;
        }
        DOUBT * (margin + CLEAR - other).max(0.0)
    };
    let room = |at: Point| room(at) - doubt(at);
    // Where it is crowded, there may be room a little farther out, at a corner, or in the middle.
    let at_sides = sides(corners).into_iter().map(|side| (side, 0.0));
    let at_corners = corners.chunks(1).flat_map(sides);
    let places = at_sides.chain(at_corners.map(|side| (side, 3.0 * FARTHER[2])));
    let outside = places.flat_map(|((from, out), worse)| {
        let near = margin + out.x.abs() * half + out.y.abs() * high;
        FARTHER.map(|more| (from.toward(out, near + more), more + worse))
    });
    let count = corners.len() as f64;
    let middle = corners.iter().fold(Point::default(), |sum, corner| Point {
        x: sum.x + corner.x / count,
        y: sum.y + corner.y / count,
    });
    outside
        .chain([(middle, 2.0 * FARTHER[2])])
        .map(|(at, off)| (on_stage(at), off))
        .max_by(|(a, far), (b, farther)| (room(*a) - far).total_cmp(&(room(*b) - farther)))
        .map_or(geometry.center, |(at, _)| at)
}

/// Points of an outline with the direction away from it: the middle of each side, or of a single
/// node all around.
fn sides(corners: &[Point]) -> Vec<(Point, Point)> {
    if let [only] = corners {
        let eighth = std::f64::consts::FRAC_PI_4;
        let around = (0..8).map(|i| f64::from(i) * eighth).map(|angle| Point {
            x: angle.cos(),
            y: angle.sin(),
        });
        return around.map(|out| (*only, out)).collect();
    }
    let count = corners.len();
    let side = |i: usize| {
        let (a, b) = (corners[i], corners[(i + 1) % count]);
        let along = a.direction(b);
        let middle = Point {
            x: (a.x + b.x) / 2.0,
            y: (a.y + b.y) / 2.0,
        };
        let out = Point {
            x: along.y,
            y: -along.x,
        };
        (middle, out)
    };
    (0..count).map(side).collect()
}

/// Props of [`Ticks`].
#[derive(Properties, PartialEq)]
pub struct TicksProps {
    /// Where things stand.
    pub geometry: Geometry,
    /// The nodes that have the newest change of members on disk.
    pub confirmed: Vec<u64>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// A tick at every node that has confirmed a change of members.
#[function_component]
pub fn Ticks(props: &TicksProps) -> Html {
    let side = 0.74 * props.geometry.node;
    let tick = |id: &u64| {
        let Some(at) = props.geometry.place(*id) else {
            return html! {};
        };
        html! {
            <g key={*id} class="confirms" data-confirms={id.to_string()}
                transform={format!("translate({:.1} {:.1})", at.x - side, at.y - side)}>
                <title>{ t!("stage.has_configuration", id) }</title>
                <circle r="9" /><path d="M-4 .4-1.2 3.4 4.2-3" />
            </g>
        }
    };
    html! { <g class="ticks">{ for props.confirmed.iter().map(tick) }</g> }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::captions::SLIGHT;
    use crate::stage::layout::Layout;

    /// However five nodes are parted, the sums of both groups can be read, each at its own outline.
    #[test]
    fn a_sum_lies_on_no_node_and_in_no_other_outline() {
        let members = [1, 2, 3, 4, 5];
        let mut found = Vec::new();
        for size in [
            (390.0, 350.0),
            (464.0, 330.0),
            (608.0, 260.0),
            (416.0, 330.0),
            (374.0, 290.0),
            (768.0, 420.0),
        ] {
            let geometry = Geometry::new(size, &members, &[1], &Layout::default());
            for parted in 1_u64..16 {
                let is_in = |id: &u64| parted >> (id - 1) & 1 == 1;
                let (one, other): (Vec<u64>, Vec<u64>) = members.iter().partition(|id| is_in(id));
                let mut sums = Vec::new();
                let width = pill_width("2 of 5 - no majority");
                for (group, rest) in [(&one, &other), (&other, &one)] {
                    let (own, rest) = (corners(&geometry, group), [corners(&geometry, rest)]);
                    let at = label_place(&geometry, (&own, &rest), margin(&geometry), width, &sums);
                    if away(&rest[0], at) < margin(&geometry) {
                        found.push(format!("{size:?}: {group:?} in the other outline"));
                    }
                    let discs = geometry.places().iter();
                    let discs =
                        discs.map(|(_, node)| Area::around(*node, geometry.node, geometry.node));
                    let covered = discs
                        .map(|disc| disc.shared(sum_area(at, width)))
                        .fold(0.0, f64::max);
                    if covered > 6.0 * SLIGHT {
                        found.push(format!("{size:?}: {group:?}, {covered:.0}"));
                    }
                    sums.push(sum_area(at, width));
                }
            }
        }
        assert!(found.is_empty(), "{}", found.join("\n"));
    }
}
