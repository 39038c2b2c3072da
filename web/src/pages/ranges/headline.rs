//! The headline of the Ranges view: which groups can commit, and what to try next.

use super::RangesProps;
use crate::base::text::t;
use crate::model::narration::node_list;
use crate::source::ranges::Scene;
use crate::source::ranges::group::Availability;
use crate::source::ranges::labels::name_list;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{MAIN, MAIN_GROUP};
use raftwerk_wire::view::NodeCondition;
use yew::prelude::*;

pub fn headline(props: &RangesProps) -> Html {
    let (title, mut detail) = situation(&props.scene, props.can_restart);
    if props.picked.is_some() {
        detail = t!("ranges.pick").to_string();
    }
    html! { <><h2 title={title.clone()}>{ title }</h2><p id="ranges-status" title={detail.clone()}>{ detail }</p></> }
}

/// The names of the groups with this availability.
fn groups_with(scene: &Scene, availability: Availability) -> Vec<String> {
    let groups = scene.groups.iter();
    let found = groups.filter(|group| scene.availability(group) == availability);
    found.map(|group| group.name.clone()).collect()
}

/// The title and the line below it.
#[must_use]
pub fn situation(scene: &Scene, can_crash: bool) -> (String, String) {
    if !scene.status.is_empty() || scene.nodes.is_empty() {
        let title = match scene.is_live {
            true if scene.nodes.is_empty() => t!("ranges.headline-unknown"),
            true => t!("live.last_known"),
            false => t!("ranges.headline-limit"),
        };
        return (title.to_string(), scene.status.clone());
    }
    let stuck = groups_with(scene, Availability::NoMajority);
    if !stuck.is_empty() {
        let count = stuck.len();
        let title = if count == scene.groups.len() && count > 1 {
            t!("ranges.headline-all-stuck").to_string()
        } else {
            t!("ranges.headline-stuck", names = name_list(&stuck), count)
        };
        let detail = match stuck.iter().any(|name| name == MAIN) {
            true if count == scene.groups.len() => t!("ranges.detail-stuck"),
            true if scene.is_live => t!("ranges.detail-main-stuck-live"),
            true => t!("ranges.detail-main-stuck"),
            false => t!("ranges.detail-stuck"),
        };
        return (title, detail.to_string());
    }
    let map = &scene.view.map;
    let mut leaderless = groups_with(scene, Availability::Leaderless);
    // The first election of a new range is part of its migration.
    let new_range = scene
        .copying()
        .and_then(|migration| migration.unrouted_range.as_ref());
    leaderless.retain(|name| new_range.is_none_or(|range| range.name != *name));
    if !leaderless.is_empty() {
        let names = name_list(&leaderless);
        let count = leaderless.len();
        return if scene.is_live {
            (
                t!("ranges.headline-unreported", names),
                t!("ranges.detail-unreported").to_string(),
            )
        } else {
            (
                t!("ranges.headline-leaderless", names, count),
                t!("ranges.detail-leaderless").to_string(),
            )
        };
    }
    if let Some(stats) = scene.stats.iter().find(|stats| stats.stopped) {
        let detail = format!("{} {}", stats.problem_summary, stats.remedy);
        return (t!("ranges.headline-stopped", name = stats.name), detail);
    }
    if let Some(migration) = scene.copying() {
        let source = map.name_of(migration.source);
        let target = map.name_of(migration.target);
        return (
            t!("ranges.headline-migration", source, target),
            t!("ranges.detail-migration").to_string(),
        );
    }
    let down = scene.nodes.iter().filter(|(node, _)| !scene.is_up(*node));
    let down = Vec::from_iter(down.map(|(node, _)| node.0));
    let title = match map.ranges.len() {
        _ if !down.is_empty() => t!(
            "ranges.headline-down",
            nodes = node_list(&down),
            count = down.len()
        ),
        _ if scene.sides.len() > 1 => t!("ranges.headline-partition").to_string(),
        0 => t!("ranges.headline-main").to_string(),
        count => t!("ranges.headline", count),
    };
    let mut members = scene.groups.iter().flat_map(|group| &group.members);
    let has_learner = members.any(|member| !member.is_voter && !member.is_leaving);
    let detail = match critical_node(scene).filter(|_| can_crash && !down.is_empty()) {
        _ if has_learner => t!("ranges.detail-learner").to_string(),
        Some(node) => t!("ranges.detail-crash", node),
        None if map.ranges.is_empty() => t!("ranges.detail-main").to_string(),
        None => t!("ranges.detail").to_string(),
    };
    (title, detail)
}

/// A node without which a range would lose its majority, while `main` would keep its own.
fn critical_node(scene: &Scene) -> Option<NodeId> {
    let is_critical = |index: &usize| {
        let mut after = scene.clone();
        after.nodes[*index].1 = NodeCondition::Crashed;
        let mut stuck = after
            .groups
            .iter()
            .filter(|group| after.availability(group) == Availability::NoMajority);
        // `main` comes last.
        stuck
            .next_back()
            .is_some_and(|group| group.id != MAIN_GROUP)
    };
    let index = (0..scene.nodes.len()).find(is_critical)?;
    Some(scene.nodes[index].0)
}

#[cfg(test)]
mod tests;
