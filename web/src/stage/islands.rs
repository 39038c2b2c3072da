//! The sides of a partition: which nodes form an island, and how islands are drawn.

use super::geometry::{Geometry, Rect};
use crate::base::text::t;
use crate::model::membership;
use crate::model::nodes::{condition, is_cut};
use raftwerk_wire::partitions::find_partitions;
use raftwerk_wire::view::{ClusterView, NodeCondition, PartitionView};
use yew::prelude::*;

/// The islands: sets of nodes between which no message passes in either direction. Empty if the
/// whole cluster is one island.
///
/// A group is a set of nodes that are connected in both directions. Groups that a one-way link
/// joins form one island. The island shows the voter count of its strongest group: one that has a
/// quorum, or else the one with the most voters.
#[must_use]
pub fn of(view: &ClusterView) -> Vec<PartitionView> {
    // Ignore nodes that are down. In a live cluster they report no cuts, so their links would seem
    // to join the islands.
    let is_running = |id: &&u64| {
        matches!(
            condition(view, **id),
            NodeCondition::Up | NodeCondition::Frozen
        )
    };
    let reaches = |from: &PartitionView, to: &PartitionView| {
        let mut senders = from.nodes.iter().filter(is_running);
        senders.any(|from| {
            to.nodes
                .iter()
                .filter(is_running)
                .any(|to| !is_cut(view, *from, *to))
        })
    };
    let mut islands: Vec<PartitionView> = Vec::new();
    // Merge each group with every island that it can send to or receive from.
    for group in membership::sides(view) {
        let mut joined: Vec<PartitionView>;
        (joined, islands) = islands
            .into_iter()
            .partition(|island| reaches(island, &group) || reaches(&group, island));
        joined.push(group);
        let mut nodes = Vec::from_iter(joined.iter().flat_map(|group| group.nodes.clone()));
        nodes.sort_unstable();
        let strongest = joined
            .into_iter()
            .max_by_key(|group| (group.quorum, group.voters));
        islands.extend(strongest.map(|group| PartitionView { nodes, ..group }));
    }
    if islands.len() < 2 {
        islands.clear();
    }
    islands
}

/// The island that `nodes` would form. `moved` is among them only if it gets working links to the rest.
#[must_use]
pub fn preview(view: &ClusterView, nodes: Vec<u64>, moved: u64) -> PartitionView {
    let mut view = view.clone();
    view.cuts.retain(|(from, to)| ![from, to].contains(&&moved));
    let voters =
        membership::authoritative_view(&view).map_or(view.nodes.len(), |node| node.voters.len());
    let whole = PartitionView {
        nodes,
        voters: 0,
        of: voters,
        quorum: false,
    };
    // `sides` counts the running voters of each group.
    view.groups = find_partitions(&whole.nodes, &view.cuts, &[], &[]);
    if view.groups.is_empty() {
        view.groups.push(whole.clone());
    }
    let strongest = membership::sides(&view)
        .into_iter()
        .max_by_key(|group| (group.quorum, group.voters));
    match strongest.filter(|group| group.of > 0) {
        Some(group) => PartitionView {
            nodes: whole.nodes,
            ..group
        },
        None => whole,
    }
}

#[derive(Properties, PartialEq)]
pub struct IslandsProps {
    pub geometry: Geometry,
    pub islands: Vec<PartitionView>,
    /// The dragged node, if `islands` shows it on the side that it is about to join.
    pub joining: Option<u64>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// Draws each side of a partition (an island) with its heading, and the dividers between
/// them. Tapping a divider heals the network.
#[function_component]
pub fn Islands(props: &IslandsProps) -> Html {
    let geometry = &props.geometry;
    let island = |(at, rect): &(usize, Rect)| {
        let group = props
            .islands
            .get(*at)
            .filter(|group| !group.nodes.is_empty())?;
        let joining = props.joining.filter(|node| group.nodes.contains(node));
        let names: String = group.nodes.iter().map(ToString::to_string).collect();
        Some(html! {
            <g class={classes!("island", group.quorum.then_some("quorum"), joining.map(|_| "joined"))} data-group={names}
                data-quorum={group.quorum.to_string()}>
                <rect x={px(rect.x)} width={px(rect.width)} height={px(rect.height)} rx="18" />
                <text x={px(rect.center().x)} y={px(0.76 * geometry.heading_height())}>{ heading(group, joining, rect.width, geometry.is_compact()) }</text>
            </g>
        })
    };
    let height = geometry
        .islands
        .first()
        .map_or(0.0, |(_, rect)| rect.height);
    let divider = |x: f64| {
        // A zigzag line with one tooth per 24 pixels, centered vertically.
        let teeth = "l7 12l-7 12".repeat((height / 24.0) as usize);
        let top = height % 24.0 / 2.0;
        html! {
            <g class="divide" data-cut="">
                <title>{ t!("stage.heal_all_links") }</title>
                <path class="line" d={format!("M{:.1} {top:.1}{teeth}", x - 3.5)} />
                <path class="grip" d={format!("M{x:.1} 0V{height:.1}")} />
            </g>
        }
    };
    html! {
        <g class="islands">
            <g>{ for geometry.islands.iter().filter_map(island) }</g>
            <g>{ for geometry.dividers().map(divider) }</g>
        </g>
    }
}

fn px(value: f64) -> String {
    format!("{value:.1}")
}

/// The longest heading that fits, such as "2 of 5, needs 3".
pub fn heading(
    group: &PartitionView,
    joining: Option<u64>,
    width: f64,
    is_compact: bool,
) -> String {
    // The running voters on this side, and the voters of the whole cluster.
    let count = group.voters;
    let all = group.of;
    // Say "running" if the side also has nodes that are down or do not vote.
    let size = if count < group.nodes.len() {
        t!("island.running", count, all)
    } else {
        t!("island.size", count, all)
    };
    let needs = all / 2 + 1;
    let full = match (group.quorum, count < needs) {
        (true, _) => t!("island.majority", size),
        (false, true) => t!("island.needs", size, needs),
        // Joint consensus also needs a majority of the old voters.
        (false, false) => t!("island.no_majority", size),
    };
    // The estimated width of a character, in pixels.
    let char_width = if is_compact { 6.3 } else { 8.2 };
    // If the full text is too long, first drop the word "nodes", and then the votes needed.
    let brief_size = t!("island.count", count, all);
    let brief = match group.quorum {
        true => Some(t!("island.majority", size = brief_size)),
        false => (count < needs).then(|| t!("island.needs", size = brief_size, needs)),
    };
    let preview = joining
        .zip(brief.as_ref())
        .map(|(node, heading)| t!("drag.with", node, heading));
    let options = [
        preview,
        Some(full),
        brief,
        Some(t!("island.size", count, all)),
    ];
    let mut options = options.into_iter().flatten();
    let fitting = options.find(|text| text.chars().count() as f64 * char_width < width - 6.0);
    fitting.unwrap_or_else(|| format!("{count}/{all}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{Action, History, Setup};

    fn islands_after(actions: Vec<Action>) -> Vec<Vec<u64>> {
        let mut history = History::new(Setup::playground(3, 1));
        for action in actions {
            history.act(action, 0).unwrap();
        }
        of(&history.view(0))
            .into_iter()
            .map(|group| group.nodes)
            .collect()
    }

    #[test]
    fn only_a_full_partition_makes_islands() {
        assert_eq!(
            islands_after(vec![Action::Isolate(3)]),
            [vec![1, 2], vec![3]]
        );
        let inbound_cuts = [1, 2].map(|from| Action::Cut { from, to: 3 });
        assert!(islands_after(inbound_cuts.to_vec()).is_empty());
    }
}
