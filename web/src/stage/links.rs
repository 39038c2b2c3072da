//! The links between nodes. A link is visible only while it is in use, broken, hovered or selected.

use super::geometry::{Geometry, Segment};
use crate::base::text::t;
use crate::model::message::Endpoints;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, LinkQuality, NodeCondition, RunSettings, StalledLink};
use yew::prelude::*;

/// The position of the bar that marks a clogged (stalled) link, as a fraction of the link's length.
pub const CLOG_POSITION: f64 = 0.45;

#[derive(Properties, PartialEq)]
pub struct LinksProps {
    pub geometry: Geometry,
    /// The directions that are cut.
    pub cuts: Vec<(u64, u64)>,
    pub clogs: Vec<StalledLink>,
    /// Link quality, where it can be set.
    pub settings: Option<RunSettings>,
    pub selected: Option<(u64, u64)>,
    /// The nodes on each side of a partition.
    pub islands: Vec<Vec<u64>>,
    /// The links that carry messages, from [`used`].
    pub used: Vec<(u64, u64)>,
    /// The nodes that do not respond, from [`down`].
    pub down: Vec<u64>,
    /// The clients that are waiting, each with the node that it contacted.
    pub requests: Vec<(u64, u64)>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// Pairs each leader or candidate with every member, so that links do not flicker with every heartbeat,
/// and adds the ends of any other message in flight.
#[must_use]
pub fn used(view: &ClusterView, non_members: &[u64]) -> Vec<(u64, u64)> {
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let members = || {
        view.nodes
            .iter()
            .filter(|card| !non_members.contains(&card.id))
    };
    let mut pairs: Vec<(u64, u64)> = running
        .filter_map(|card| card.view.as_ref())
        .filter(|node| node.role != Role::Follower)
        .flat_map(|node| members().map(|card| (node.id, card.id)))
        .collect();
    // Add the links of the other messages in flight, such as those from a node that has stepped
    // down. The reverse pair covers a response, unless the response is lost and may need its own
    // path to a partition's divider.
    for flight in &view.flights {
        let from = flight.from;
        let to = flight.to;
        if !pairs.contains(&(from, to)) && (flight.lost || !pairs.contains(&(to, from))) {
            pairs.push((from, to));
        }
    }
    pairs
}

/// The nodes that do not respond.
#[must_use]
pub fn down(view: &ClusterView) -> Vec<u64> {
    let cards = view.nodes.iter();
    let down = cards.filter(|card| card.condition != NodeCondition::Up);
    down.map(|card| card.id).collect()
}

/// Draws all links. Each direction is drawn as the half of the line that is next to its sender.
#[function_component]
pub fn Links(props: &LinksProps) -> Html {
    let ids = || props.geometry.slots.iter().map(|slot| slot.id);
    let pairs = ids().flat_map(|from| ids().map(move |to| (from, to)));
    let request = |(client, node): &(u64, u64)| {
        let segment = props.geometry.segment(Endpoints::Request(*client, *node))?;
        Some(html! { <path class="request-line" d={segment.path(1.0)} /> })
    };
    // Links across a partition end at its dividing line.
    let mut paths_to_divider = Vec::from_iter(
        props
            .used
            .iter()
            .filter_map(|(from, to)| props.geometry.path_to_divider(*from, *to)),
    );
    paths_to_divider.dedup();
    html! {
        <g class="links">
            <g>{ for paths_to_divider.iter().map(|segment| html! { <path class="dead-end" d={segment.path(1.0)} /> }) }</g>
            <g>{ for props.requests.iter().filter_map(request) }</g>
            <g>{ for pairs.filter(|(from, to)| from != to).filter_map(|(from, to)| link(props, from, to)) }</g>
        </g>
    }
}

/// Draws one direction of a link. CSS classes convey its state, and `grip` is its click target.
fn link(props: &LinksProps, from: u64, to: u64) -> Option<Html> {
    let segment = props.geometry.segment(Endpoints::Link(from, to))?;
    let is_cut = props.cuts.contains(&(from, to));
    let is_cut_back = props.cuts.contains(&(to, from));
    let crosses_partition = props
        .islands
        .iter()
        .any(|nodes| nodes.contains(&from) != nodes.contains(&to));
    let clog = props
        .clogs
        .iter()
        .find(|clog| (clog.from, clog.to) == (from, to));
    let is_clogged_back = props
        .clogs
        .iter()
        .any(|clog| (clog.to, clog.from) == (from, to));
    let quality = props
        .settings
        .as_ref()
        .map(|settings| settings.link(from, to));
    let default_delay = props
        .settings
        .as_ref()
        .map_or(0, |settings| settings.links.delay_max);
    let is_selected = props.selected == Some((from, to));
    let is_used = props.used.contains(&(from, to)) || props.used.contains(&(to, from));
    let is_visible =
        is_used || is_cut_back || is_clogged_back || props.selected == Some((to, from));
    let class = classes!(
        "link",
        is_visible.then_some("used"),
        crosses_partition.then_some("across"),
        (props.down.contains(&from) || props.down.contains(&to)).then_some("unanswered"),
        is_cut.then_some("cut"),
        (is_cut && is_cut_back).then_some("both"),
        clog.map(|_| "clogged"),
        quality
            .is_some_and(|quality| quality.delay_max > default_delay)
            .then_some("slow"),
        quality
            .is_some_and(|quality| quality.loss_per_million > 0)
            .then_some("lossy"),
        is_selected.then_some("selected"),
    );
    let middle = segment.at(0.5);
    Some(html! {
        <g key={format!("{from}-{to}")} {class} data-link={format!("{from}-{to}")}>
            <path class="line" d={segment.path(0.5)} />
            <path class="rest" d={segment.path(1.0)} />
            if is_cut && !crosses_partition {
                <path class="break" d={if is_cut_back { CROSS } else { BLOCKED }} transform={segment.transform(0.5)} />
            }
            if let Some(clog) = clog { { clog_marker(segment, clog.held) } }
            if let Some(quality) = quality.filter(|_| is_selected) {
                <text class="quality" x={format!("{:.1}", middle.x)} y={format!("{:.1}", middle.y - 12.0)}>
                    { quality.to_string() }</text>
            }
            <path class="grip" d={segment.path(0.5)}>
                <title>{ title(from, to, is_cut, clog, quality) }</title>
            </path>
        </g>
    })
}

/// The mark of a link that is cut in both directions.
pub const CROSS: &str = "M-6-6 6 6M6-6-6 6";
/// The mark of a one-way cut: an arrow that ends at a bar.
pub const BLOCKED: &str = "M-11-6-4 0-11 6M1-9V9";

/// A bar across a clogged (stalled) link, with the number of messages that wait behind it.
fn clog_marker(segment: Segment, held: usize) -> Html {
    let along = segment.start.direction(segment.end);
    // The number stands 20 pixels to the side of the link.
    let label_at = segment
        .at(CLOG_POSITION)
        .toward((-along.y, along.x).into(), 20.0);
    html! { <>
        <rect class="plug" x="-2.5" y="-10" width="5" height="20" rx="1.5" transform={segment.transform(CLOG_POSITION)} />
        <text class="held" x={format!("{:.1}", label_at.x)} y={format!("{:.1}", label_at.y + 4.0)}>{ held }</text>
    </> }
}

fn title(
    from: u64,
    to: u64,
    is_cut: bool,
    clog: Option<&StalledLink>,
    quality: Option<LinkQuality>,
) -> String {
    let link = if is_cut {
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
