//! The table of replica placement and range sizes. It is the text equivalent of the ring.

use super::ring::ellipsize;
use super::{Owner, RangesProps, ReplicaRole, Section, owner_name};
use crate::base::text::t;
use crate::base::units::{counted, format_size};
use crate::model::action::Action;
use crate::stage::node;
use raftwerk_wire::ids::NodeId;
use yew::prelude::*;

impl RangesProps {
    pub(super) fn table(&self) -> Html {
        let scene = &self.scene;
        let head = |(node, _): &(NodeId, _)| {
            let class = (!scene.is_reachable(*node)).then_some("down");
            html! { <th scope="col" {class}>{ format!("S{node}") }</th> }
        };
        let owners = scene.view.map.groups().map(Some).chain([None]);
        let legend_entry = |role: ReplicaRole| {
            html! { <span>{ replica(role, 0, None) }{ role.label() }</span> }
        };
        html! {
            <div class="placement">
                <table>
                    <thead><tr>
                        <th scope="col">{ t!("ranges.range") }</th>
                        { for scene.nodes.iter().map(head) }
                    </tr></thead>
                    <tbody>{ for owners.map(|owner| self.row(owner)) }</tbody>
                </table>
                { for self.migration_progress() }
                <p class="signs-of-parts soft" aria-hidden="true">
                    { for [ReplicaRole::Leader, ReplicaRole::Follower, ReplicaRole::Learner, ReplicaRole::Leaving].map(legend_entry) }</p>
            </div>
        }
    }

    /// One Raft group's row: its name, buttons and summary, and its replica on each node.
    fn row(&self, owner: Owner) -> Html {
        let scene = &self.scene;
        let name = owner_name(owner);
        let cell = |(node, _): &(NodeId, _)| {
            let role = scene.replica_role(owner, *node);
            let class = (!scene.is_reachable(*node)).then_some("down");
            html! {
                <td {class} data-on={node.to_string()}>
                    if let Some(role) = role { { replica(role, scene.term(owner).unwrap_or(0), Some(role.label())) } }
                </td>
            }
        };
        let title = t!("ranges.show-group");
        let group = owner.map_or(raftwerk_wire::ranges::MAIN_GROUP, |range| range.group);
        html! {
            <tr key={group.0} data-row={name.to_string()}
                class={classes!(self.is_written(owner).then_some("written"))}>
                <th scope="row">
                    <button data-range={name.to_string()} {title}
                        onclick={self.click(Action::ShowGroup(name.to_string()))}>{ name }</button>
                    { for owner.and_then(|range| self.range_buttons(range)) }
                    <span class="soft">{ self.summary(owner) }</span>
                </th>
                { for scene.nodes.iter().map(cell) }
            </tr>
        }
    }

    /// Summarizes a group's key bounds, term and size.
    fn summary(&self, owner: Owner) -> String {
        let scene = &self.scene;
        let mut facts = vec![match owner {
            Some(range) => {
                let from = ellipsize(&range.from, 24);
                let to = ellipsize(&range.to, 24);
                let key = t!("ranges.any-key");
                match (from.is_empty(), to.is_empty()) {
                    (true, true) => t!("ranges.all-keys").to_string(),
                    (true, false) => format!("{key} < {to}"),
                    (false, true) => format!("{from} \u{2264} {key}"),
                    (false, false) => format!("{from} \u{2264} {key} < {to}"),
                }
            }
            None => t!("ranges.other-keys").to_string(),
        }];
        match (scene.leader(owner), scene.term(owner)) {
            (None, _) => facts.push(t!("ranges.no-leader").to_string()),
            (_, term) => facts.extend(term.map(|term| t!("node.term", term))),
        }
        // A live server measures size and load. The simulator only counts keys.
        let report = owner.and_then(|range| scene.view.report(range.group));
        if let Some(stats) = scene
            .stats
            .iter()
            .find(|stats| stats.name == owner_name(owner))
        {
            facts.extend([counted(stats.keys, "key"), format_size(stats.bytes)]);
            facts.push(counted(stats.writes, "write") + "/s");
            if !stats.problem_summary.is_empty() {
                facts.push(stats.problem_summary.clone() + " " + &stats.remedy);
            }
        } else if let Some(report) = report.filter(|_| self.section == Section::All) {
            facts.push(t!("ranges.key-count", count = report.keys));
        }
        facts.join(" \u{b7} ")
    }
}

fn replica(role: ReplicaRole, term: u64, label: Option<&'static str>) -> Html {
    let model = role.model(term);
    html! {
        <svg class={classes!("replica", role.class())} viewBox="-12 -12 24 24" role="img" aria-label={label}>
            <g class={node::class(&model)}>{ node::symbol(&model, if role == ReplicaRole::Leader { 12.0 } else { 10.0 }) }</g>
        </svg>
    }
}
