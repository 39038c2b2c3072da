//! What lies under the messages: the lanes of each direction, what is cut or clogged, slow or lossy.

use super::geometry::Geometry;
use super::lane::{Lane, PLUG};
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{Clog, ClusterView, LinkQuality, NodeCondition, RunSettings};
use yew::prelude::*;

/// Props of [`Links`].
#[derive(Properties, PartialEq)]
pub struct LinksProps {
    /// Where things stand.
    pub geometry: Geometry,
    /// Directions that are cut.
    pub cuts: Vec<(u64, u64)>,
    /// Directions that are clogged.
    pub clogs: Vec<Clog>,
    /// How messages travel, where that can be set.
    pub settings: Option<RunSettings>,
    /// The selected direction.
    pub selected: Option<(u64, u64)>,
    /// Nodes that are not members.
    pub outside: Vec<u64>,
    /// Pairs of nodes that have something to say to each other.
    pub used: Vec<(u64, u64)>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// Each leader or candidate with every other node that runs: followers do not talk to each other.
/// This changes rarely, so that links do not flicker with every message.
#[must_use]
pub fn used(view: &ClusterView) -> Vec<(u64, u64)> {
    let running = || {
        let cards = view.nodes.iter();
        cards.filter(|card| card.condition == NodeCondition::Up)
    };
    let nodes = running().filter_map(|card| card.view.as_ref());
    let askers = nodes.filter(|node| node.role != Role::Follower);
    askers
        .flat_map(|node| running().map(|card| (node.id, card.id)))
        .collect()
}

/// One lane per direction. A lane is a hit area of 12 px around a thin line; none is seen to a node
/// that is not a member.
#[function_component]
pub fn Links(props: &LinksProps) -> Html {
    let ids: Vec<u64> = props.geometry.places().iter().map(|(id, _)| *id).collect();
    let pairs = ids
        .iter()
        .flat_map(|from| ids.iter().map(move |to| (*from, *to)));
    html! {
        <g class="links">
            { for pairs.filter(|(from, to)| from != to).map(|(from, to)| link(props, from, to)) }
        </g>
    }
}

fn link(props: &LinksProps, from: u64, to: u64) -> Html {
    let Some(lane) = props.geometry.lane(from, to) else {
        return html! {};
    };
    let is_cut = |from, to| props.cuts.contains(&(from, to));
    let (cut, both) = (is_cut(from, to), is_cut(from, to) && is_cut(to, from));
    let clog = props
        .clogs
        .iter()
        .find(|clog| (clog.from, clog.to) == (from, to));
    let settings = props.settings.as_ref();
    let quality = settings.map(|settings| settings.link(from, to));
    let is_slow = |quality: LinkQuality| {
        let others = settings.map_or(0, |settings| settings.links.delay_max);
        quality.delay_max > others
    };
    let used = props.used.contains(&(from, to)) || props.used.contains(&(to, from));
    let class = classes!(
        "link",
        (!used).then_some("idle"),
        quality.is_some_and(is_slow).then_some("slow"),
        quality
            .is_some_and(|quality| quality.loss_per_million > 0)
            .then_some("lossy"),
        clog.map(|_| "clogged"),
        cut.then_some("cut"),
        both.then_some("both"),
        [from, to]
            .iter()
            .any(|end| props.outside.contains(end))
            .then_some("outside"),
        (props.selected == Some((from, to))).then_some("selected"),
    );
    let d = lane.path();
    let middle = lane.at(0.5);
    html! {
        <g key={format!("{from}-{to}")} {class} data-link={format!("{from}-{to}")}>
            <path class="line" d={d.clone()} pathLength="100" />
            if let Some(quality) = quality.filter(|_| props.selected == Some((from, to))) {
                <text class="quality" x={format!("{:.1}", middle.x)} y={format!("{:.1}", middle.y - 8.0)}>
                    { quality.to_string() }</text>
            }
            if cut {
                <path class="scissors" d="M-3.5-6 1.5 6M-1.5-6 3.5 6" transform={format!(
                    "translate({:.1} {:.1}) rotate({:.0})", middle.x, middle.y, lane.angle(0.5))} />
            }
            if let Some(clog) = clog { { plug(&lane, clog.held) } }
            <path class="grip" {d}>
                <title>{ title(from, to, cut, clog, quality) }</title>
            </path>
        </g>
    }
}

/// How far from the bar its number stands (CSS pixels).
const BESIDE: f64 = 18.0;

/// A bar across a clogged lane, with how many messages wait behind it.
fn plug(lane: &Lane, held: usize) -> Html {
    let (at, turn) = (lane.at(PLUG), lane.angle(PLUG));
    // Beside the bar, away from the other direction.
    let (up, right) = (f64::sin(turn.to_radians()), f64::cos(turn.to_radians()));
    let (x, y) = (at.x - up * BESIDE, at.y + right * BESIDE);
    html! { <>
        <rect class="plug" x="-2.5" y="-9" width="5" height="18" rx="1.5" transform={format!(
            "translate({:.1} {:.1}) rotate({turn:.0})", at.x, at.y)} />
        <text class="held" x={format!("{x:.1}")} y={format!("{:.1}", y + 4.0)}>
            { held }</text>
    </> }
}

fn title(
    from: u64,
    to: u64,
    cut: bool,
    clog: Option<&Clog>,
    quality: Option<LinkQuality>,
) -> String {
    let link = if cut {
        t!("stage.link_is_cut", from, to)
    } else {
        t!("stage.link", from, to)
    };
    match (clog, quality) {
        (Some(clog), _) => t!("stage.link_clogged", link, count = clog.held),
        (None, Some(quality)) => format!("{link}: {quality}"),
        (None, None) => link,
    }
}

/// Props of [`Beliefs`].
#[derive(Properties, PartialEq)]
pub struct BeliefsProps {
    /// Where things stand.
    pub geometry: Geometry,
    /// Each client with the node it believes to lead.
    pub pairs: Vec<(u64, u64)>,
}

/// A dotted line from each client to the node it believes to lead.
#[function_component]
pub fn Beliefs(props: &BeliefsProps) -> Html {
    let line = |(client, leader): &(u64, u64)| {
        let Some((from, to)) = props.geometry.belief(*client, *leader) else {
            return html! {};
        };
        html! {
            <path key={*client} class="belief" data-belief={format!("{client}-{leader}")}
                d={format!("M{:.1} {:.1}L{:.1} {:.1}", from.x, from.y, to.x, to.y)} />
        }
    };
    html! { <g class="beliefs">{ for props.pairs.iter().map(line) }</g> }
}
