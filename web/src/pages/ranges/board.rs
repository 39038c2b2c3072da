//! The picture of a sharded cluster: the key axis, a column per Raft group and a row per node.

use super::RangesProps;
use super::layout::{Layout, MIN_NAMED_WIDTH, Segment, fit, px, text_width, translate};
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::partition;
use crate::source::ranges::group::{Availability, Group, Member};
use crate::stage::node::{self, NodeModel};
use crate::widgets::size::use_size;
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{MAIN, MAIN_GROUP};
use raftwerk_wire::view::NodeCondition;
use yew::prelude::*;

/// A lower row has its name and its status on one line.
const TWO_LINE_ROW: f64 = 42.0;
/// A narrower column draws its replicas as bars.
const MIN_CIRCLE_COLUMN: f64 = 16.0;
/// A larger picture, as in a presentation, is magnified.
const UNSCALED_SIZE: (f64, f64) = (820.0, 600.0);

#[function_component]
pub fn Board(props: &RangesProps) -> Html {
    let frame = use_node_ref();
    let (width, height) = use_size(&frame);
    let scale = f64::min(width / UNSCALED_SIZE.0, height / UNSCALED_SIZE.1).max(1.0);
    let size @ (width, height) = (width / scale, height / scale);
    let scene = &props.scene;
    let layout = &Layout::new(scene, size);
    let is_drawn = width > 0.0 && !scene.nodes.is_empty();
    let class = classes!(
        "board",
        "ranges",
        props.reduced_motion.then_some("still"),
        layout.is_low.then_some("low"),
    );
    let column = |segment: &Segment| props.column(layout, segment, scene.group(segment.group)?);
    let columns = layout.segments.iter().filter(|segment| segment.is_column);
    html! {
        <div id="ranges" {class} ref={frame} style={format!("--rows:{};--unit:{scale:.3}px", scene.nodes.len())}>
            if is_drawn {
                <svg viewBox={format!("0 0 {width:.1} {height:.1}")} role="img" aria-label={t!("ranges.diagram")}>
                    <g>{ for scene.nodes.iter().filter_map(|(node, condition)| props.row(layout, *node, *condition)) }</g>
                    <g>{ for layout.divides.iter().map(|y| divide(*y, width)) }</g>
                    { props.axis(layout) }
                    <g>{ for columns.filter_map(column) }</g>
                    { props.writes(layout) }
                    { for props.client(layout) }
                </svg>
                { for scene.nodes.iter().filter_map(|(node, condition)| props.restart_button(layout, *node, *condition)) }
            }
        </div>
    }
}

/// The zigzag between two sides of a partition.
fn divide(y: f64, width: f64) -> Html {
    let zigzag = "l8 -6l8 6".repeat((width / 16.0) as usize);
    html! { <path class="partition" d={format!("M0 {:.1}{zigzag}", y + 3.0)} /> }
}

impl RangesProps {
    fn axis(&self, layout: &Layout) -> Html {
        let on_axis = || {
            layout
                .segments
                .iter()
                .filter(|segment| segment.from.is_some())
        };
        let interval = |segment: &Segment| {
            let is_main = segment.group == MAIN_GROUP;
            let is_bounded = segment.from.as_deref() != Some("");
            html! {
                <g class={classes!("interval", is_main.then_some("of-main"))} data-owner={self.scene.view.map.name_of(segment.group).to_string()}>
                    <path class="line" d={format!("M{:.1} 0h{:.1}", segment.left, segment.width)} />
                    if is_bounded && segment.width >= MIN_CIRCLE_COLUMN { <path class="tick" d={format!("M{:.1} -6v12", segment.left)} /> }
                    if !segment.is_column && segment.width > text_width(MAIN, 11.0) {
                        <text class="gap" x={px(segment.center())} y={if layout.is_low { "21" } else { "31" }}>{ MAIN }</text>
                    }
                </g>
            }
        };
        // The bounds of the selected column come first. Each other bound is printed if it has room.
        let selected = layout.column(self.scene.selected);
        let is_selected = |x: f64| {
            selected.is_some_and(|column| x > column.left - 0.1 && x < column.right() + 0.1)
        };
        let mut bounds = Vec::from_iter(
            on_axis().filter_map(|segment| Some((segment.left, segment.from.as_ref()?))),
        );
        bounds.retain(|(_, key)| !key.is_empty());
        bounds.sort_by_key(|(x, _)| !is_selected(*x));
        let max_width = selected.map_or(MIN_NAMED_WIDTH, |column| column.width.min(160.0)) - 6.0;
        let mut labels: Vec<(f64, f64, String)> = Vec::new();
        let mut ticks = String::new();
        for (bound, key) in bounds {
            let font_size = if layout.is_low { 12.0 } else { 15.0 };
            let text = fit(key, max_width, font_size);
            let half = text_width(&text, font_size) / 2.0 + 2.0;
            let x = bound.min(layout.width - half);
            if labels
                .iter()
                .all(|(other, other_half, _)| (x - other).abs() >= half + other_half)
            {
                labels.push((x, half, text));
                ticks += &format!("M{bound:.1} -6v12");
            }
        }
        let label = |(x, _, text): (f64, f64, String)| html! { <text class="bound" x={px(x)} y="-11">{ text }</text> };
        html! {
            <g class="axis" transform={translate(0.0, layout.axis_y)}>
                if !layout.is_narrow { <text class="axis-name" x="14" y="5">{ t!("ranges.keys") }</text> }
                <g>{ for on_axis().map(interval) }</g>
                <path class="tick" d={ticks} />
                <g translate="no">{ for labels.into_iter().map(label) }</g>
            </g>
        }
    }

    /// A node's row, with its name and status.
    fn row(&self, layout: &Layout, node: NodeId, condition: NodeCondition) -> Option<Html> {
        let height = layout.row_height;
        let is_picked = self.picked.as_ref().map(|picked| picked.contains(&node.0));
        let is_selected = is_picked.unwrap_or(self.selection == Selection::Node(node.0));
        let class = classes!(
            "node-row",
            (condition != NodeCondition::Up).then_some("down"),
            is_selected.then_some("selected")
        );
        let placement = self.scene.view.map.label(node);
        let status = match condition {
            NodeCondition::Crashed if self.scene.is_live => t!("console.down").to_string(),
            NodeCondition::Crashed => t!("node.crashed").to_string(),
            NodeCondition::Frozen => t!("node.frozen").to_string(),
            NodeCondition::Unknown => t!("node.no_contact").to_string(),
            NodeCondition::Up if placement.leaving => t!("ranges.leaving").to_string(),
            NodeCondition::Up if placement.draining => self.drain_status(node).to_string(),
            NodeCondition::Up => match self.scene.led_by(node).len() {
                0 => t!("ranges.leads-none").to_string(),
                count => t!("ranges.leads", count),
            },
        };
        let has_two_lines = height >= TWO_LINE_ROW && !layout.is_narrow;
        let has_button = self.can_restart && condition == NodeCondition::Crashed;
        let x = if layout.is_narrow { 6.0 } else { 14.0 };
        let (name_y, status_at) = if has_two_lines {
            (-3.0, (x, 16.0))
        } else {
            (5.0, (x + 24.0, 5.0))
        };
        Some(html! {
            <g key={node.0} {class} data-holder={node.to_string()} transform={translate(0.0, layout.row(node)?)} onclick={self.click(self.row_action(node))}>
                <rect x="1" y={px(-height / 2.0)} width={px(layout.width - 2.0)} height={px(height)} rx={px((height / 3.0).min(14.0))} />
                <text class={classes!("row-name", has_two_lines.then_some("tall"))} x={px(x)} y={px(name_y)}>{ format!("S{node}") }</text>
                if has_two_lines || !layout.is_narrow && !has_button {
                    <text class="row-status" x={px(status_at.0)} y={px(status_at.1)}>{ status }</text>
                }
            </g>
        })
    }

    fn row_action(&self, node: NodeId) -> Action {
        match &self.picked {
            Some(picked) => partition::toggle(picked, node.0),
            None if self.selection == Selection::Node(node.0) => Action::Select(Selection::Nothing),
            None => Action::Select(Selection::Node(node.0)),
        }
    }

    fn restart_button(
        &self,
        layout: &Layout,
        node: NodeId,
        condition: NodeCondition,
    ) -> Option<Html> {
        let y = layout
            .row(node)
            .filter(|_| self.can_restart && condition == NodeCondition::Crashed)?;
        let (x, y) = match layout.is_narrow {
            true => (28.0, y),
            false if layout.row_height >= TWO_LINE_ROW => (48.0, y - 11.0),
            false => (42.0, y),
        };
        Some(html! {
            <button key={node.0} class="restart primary" data-restart={node.to_string()} style={format!("--x:{x};--y:{y:.1}")}
                aria-label={format!("{} S{node}", t!("node.restart"))} onclick={self.click(Action::Intervene(SimAction::Restart(node.0)))}>
                { if layout.is_narrow { "\u{21bb}" } else { t!("node.restart") } }</button>
        })
    }

    /// A group's column: its name, its state and its replicas.
    fn column(&self, layout: &Layout, column: &Segment, group: &Group) -> Option<Html> {
        let scene = &self.scene;
        let migration = scene
            .copying()
            .filter(|migration| migration.target == group.id);
        let is_new = migration.is_some_and(|migration| migration.unrouted_range.is_some());
        let class = classes!(
            "column",
            (group.id == scene.selected).then_some("selected"),
            is_new.then_some("receiving"),
            (scene.availability(group) == Availability::NoMajority).then_some("stuck"),
        );
        let (name_y, state_y, name_size, state_size) = if layout.is_low {
            (22.0, 35.0, 13.0, 11.0)
        } else {
            (32.0, 52.0, 16.0, 13.0)
        };
        let states = if is_new {
            vec![t!("ranges.receiving").to_string()]
        } else {
            self.states(group)
        };
        let state = states
            .iter()
            .find(|text| text_width(text, state_size) * 0.9 < column.width - 6.0);
        let rows = || {
            group
                .members
                .iter()
                .filter_map(|member| layout.row(member.node))
        };
        let top = layout.axis_y + 8.0;
        let inset = (column.width / 30.0).min(3.0);
        let title = format!("{}: {}", group.name, self.summary(group));
        // While the user is choosing a side, clicks go to the rows.
        let style = format!(
            "--half:{:.1}px{}",
            column.width / 2.0,
            if self.picked.is_some() {
                ";pointer-events:none"
            } else {
                ""
            }
        );
        Some(html! {
            <g key={group.id.0} {class} {style} data-group={group.name.clone()} transform={translate(column.center(), 0.0)}
                onclick={self.click(Action::SelectGroup(group.name.clone()))}><g class="contents">
                <title>{ title }</title>
                <rect class="frame" x={px(inset - column.width / 2.0)} y={px(top)} width={px(column.width - 2.0 * inset)}
                    height={px(layout.bottom - top)} rx={px((column.width / 6.0).min(14.0))} />
                if column.width >= MIN_NAMED_WIDTH {
                    <text class="group-name" y={px(layout.axis_y + name_y)}>{ fit(&group.name, column.width - 4.0, name_size) }</text>
                    <text class="group-state" y={px(layout.axis_y + state_y)}>{ state.cloned() }</text>
                    if let Some((first, last)) = rows().reduce(f64::min).zip(rows().reduce(f64::max)) {
                        <path class="spine" d={format!("M0 {first:.1}V{last:.1}")} />
                    }
                }
                { for arrow(layout, column, group) }
                <g>{ for group.members.iter().filter_map(|member| self.replica(layout, column, group, member)) }</g>
            </g></g>
        })
    }

    /// The line below a group's name, from its longest to its shortest form.
    fn states(&self, group: &Group) -> Vec<String> {
        let scene = &self.scene;
        let voters = || group.members.iter().filter(|member| member.is_voter);
        let up = voters().filter(|member| scene.is_up(member.node)).count();
        let count = t!("ranges.up", up, all = voters().count());
        match (scene.availability(group), scene.leader(group)) {
            (Availability::Led, Some(leader)) if leader.term > 0 => {
                let term = t!("node.term", term = leader.term);
                vec![format!("{term}, {count}"), term]
            }
            (Availability::Led, _) => vec![count],
            (Availability::Leaderless, _) if scene.is_live => {
                vec![t!("node.no_report").to_string(), count]
            }
            (Availability::Leaderless, _) => vec![t!("ranges.no-leader").to_string(), count],
            (Availability::NoMajority, _) => vec![
                t!("ranges.no-majority").to_string(),
                t!("ranges.stuck").to_string(),
            ],
        }
    }

    fn replica(
        &self,
        layout: &Layout,
        column: &Segment,
        group: &Group,
        member: &Member,
    ) -> Option<Html> {
        let y = layout.row(member.node)?;
        let (_, condition) = *self.scene.nodes.iter().find(|(id, _)| *id == member.node)?;
        let leads = member.role == Role::Leader && condition == NodeCondition::Up;
        let model = NodeModel {
            term: member.term,
            role: Some(member.role),
            // A flag for a frozen node would cover a replica, and its row has a label.
            condition: if condition == NodeCondition::Frozen {
                NodeCondition::Unknown
            } else {
                condition
            },
            is_learner: !member.is_voter && !member.is_leaving,
            is_non_member: !member.is_voter && member.is_leaving,
            ..NodeModel::default()
        };
        let radius = layout.radius(column) * if leads { 1.0 } else { 0.76 };
        // A replica that arrives slides over from the one that it replaces.
        let origin = group
            .members
            .iter()
            .find(|other| member.is_arriving && other.is_leaving);
        let origin = origin.and_then(|origin| layout.row(origin.node));
        let class = classes!(
            "replica",
            leads.then_some("is-leader"),
            origin.map(|_| "arriving")
        );
        Some(html! {
            <g key={member.node.0} {class} data-on={member.node.to_string()} transform={translate(0.0, y)}>
                <g class={node::class(&model)} style={origin.map(|origin| format!("--from-y:{:.1}px", origin - y))}>
                    if column.width >= MIN_CIRCLE_COLUMN {
                        { node::symbol(&model, radius) }
                    } else {
                        <rect class="body bar" x={px(-0.4 * column.width)} y={px(-0.3 * layout.row_height)}
                            width={px(0.8 * column.width)} height={px(0.6 * layout.row_height)} rx="2" />
                    }
                </g>
            </g>
        })
    }
}

/// An arrow from a group's leaving replica to its arriving one. It bends around the rows between them.
fn arrow(layout: &Layout, column: &Segment, group: &Group) -> Option<Html> {
    let row = |is_end: fn(&&Member) -> bool| layout.row(group.members.iter().find(is_end)?.node);
    let from = row(|member| member.is_leaving)?;
    let to = row(|member| member.is_arriving)?;
    let x = -layout.radius(column) - 2.0;
    let bend = (x - 26.0).max(-column.width / 2.0 - 4.0);
    let path = format!(
        "M{x:.1} {from:.1}C{bend:.1} {from:.1} {bend:.1} {to:.1} {x:.1} {to:.1}m-5 -5l5 5l-5 5"
    );
    Some(html! { <path class="move" d={path} /> })
}
