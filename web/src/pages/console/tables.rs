//! The table of nodes, and the lists of ranges, alarms and leases.

use super::{ConsoleProps, console_url};
use crate::base::text::t;
use crate::base::units::{DASH, format_size, grouped};
use crate::model::action::Action;
use crate::model::live::Condition;
use crate::model::page::DataLocation;
use crate::source::live::health_log::sentences;
use raftwerk_core::trace::Role;
use raftwerk_wire::explain::role_name;
use raftwerk_wire::metrics::{
    ClusterMetrics, LeaseMetrics, MAX_COUNTED, NodeMetrics, RangeMetrics,
};
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};
use yew::prelude::*;

/// A table whose first column names its rows.
pub fn table(id: &'static str, headers: &[impl Into<Html> + Clone], rows: Vec<Html>) -> Html {
    html! {
        <table {id}>
            <thead><tr>{ for headers.iter().map(|head| html! { <th scope="col">{ Into::<Html>::into(head.clone()) }</th> }) }</tr></thead>
            <tbody>{ rows }</tbody>
        </table>
    }
}

pub fn row(class: &'static str, name: Html, cells: &[impl Into<Html> + Clone]) -> Html {
    html! {
        <tr {class}>
            <th scope="row">{ name }</th>
            { for cells.iter().map(|cell| html! { <td>{ Into::<Html>::into(cell.clone()) }</td> }) }
        </tr>
    }
}

pub fn button(name: String, action: Action, dispatch: &Callback<Action>) -> Html {
    let onclick = dispatch.reform(move |_| action.clone());
    html! { <button class="link" {onclick}>{ name }</button> }
}

/// The table of nodes. Role and lag are those of the moment shown.
pub fn nodes(props: &ConsoleProps) -> Option<Html> {
    let newest = newest_report(&props.view)?;
    let statistics = props
        .stats
        .stats
        .as_ref()
        .map_or(&[][..], |metrics| &metrics.nodes);
    let unknown = NodeMetrics::default();
    // An empty text or a size of 0 means that the value is unknown, which is shown as a dash.
    let text = |text: String| Html::from(if text.is_empty() { DASH } else { &text });
    let bytes = |bytes: u64| {
        text(if bytes > 0 {
            format_size(bytes)
        } else {
            String::new()
        })
    };
    let node_row = |card: &NodeCard| {
        let node = statistics
            .iter()
            .find(|node| node.id == card.id)
            .unwrap_or(&unknown);
        // A supervisor also runs processes that are not members.
        let condition = props
            .state
            .condition(card.id)
            .unwrap_or(match card.condition {
                NodeCondition::Up => Condition::Up,
                NodeCondition::Crashed => Condition::Down,
                NodeCondition::Frozen => Condition::Frozen,
                NodeCondition::Unknown => Condition::NoContact,
            });
        let (class, role) = match (condition, &card.view) {
            (Condition::Down, _) => ("absent", t!("console.down")),
            (Condition::Frozen, _) => ("absent", t!("node.frozen")),
            (Condition::Unreachable, _) => ("absent", t!("state.label_unreachable")),
            (Condition::NoContact, _) | (_, None) => ("absent", t!("console.no_contact")),
            _ if newest.learners.contains(&card.id) => ("", t!("console.learner")),
            (_, Some(view)) if view.role == Role::Leader => ("leader", role_name(view.role)),
            (_, Some(view)) => ("", role_name(view.role)),
        };
        let address = text(node.url.trim_start_matches("http://").to_string());
        let cells = [
            role.into(),
            match console_url(&node.url) {
                Some(href) => html! { <a {href} title={t!("console.open_node")}>{ address }</a> },
                None => address,
            },
            text(node.version.clone()),
            text(lag(newest, card).map_or_default(grouped)),
            bytes(node.disk_used),
            bytes(node.disk_free),
            bytes(node.memory),
        ];
        row(
            class,
            props.stats.health_log.names.label(card.id).into(),
            &cells,
        )
    };
    let headers = [
        t!("console.node"),
        t!("console.role"),
        t!("console.address"),
        "Version",
        t!("console.lag"),
        t!("console.disk"),
        t!("console.free"),
        t!("console.memory"),
    ];
    Some(html! {
        <section class="node-table card" aria-label={t!("settings.nodes")} tabindex="0">
            { table("nodes", &headers, props.view.nodes.iter().map(node_row).collect()) }
        </section>
    })
}

/// The report that is most likely the leader's.
fn newest_report(view: &ClusterView) -> Option<&NodeView> {
    let reports = view
        .nodes
        .iter()
        .filter_map(|card| Some((card.condition, card.view.as_ref()?)));
    // Prefer running nodes: a stopped node may have a high term that no other node has seen.
    let newest = reports.max_by_key(|(condition, report)| {
        let is_leader = report.role == Role::Leader;
        (
            *condition == NodeCondition::Up,
            report.term,
            is_leader,
            report.commit,
        )
    });
    Some(newest?.1)
}

/// How many committed entries a node lacks. Two nodes report at different times, so this uses the
/// leader's matchIndex for the node if there is one, and the node's own last log index otherwise.
fn lag(leader: &NodeView, card: &NodeCard) -> Option<u64> {
    let peer = leader.peers.iter().find(|peer| peer.id == card.id);
    let matched = peer.map(|peer| peer.matched).filter(|matched| *matched > 0);
    let last = matched.or_else(|| Some(card.view.as_ref()?.log.last))?;
    Some(leader.commit.saturating_sub(last))
}

/// A list under its heading.
pub fn list(id: &'static str, title: &'static str, count: String, body: Html) -> Html {
    html! {
        <section {id} class="card" aria-label={title}>
            <h2>{ title }<span>{ count }</span></h2>
            <div tabindex="0" role="group" aria-label={t!("console.list", title)}>{ body }</div>
        </section>
    }
}

/// Renders `(name, detail)` items followed by an optional `footer`, or `empty_text` if there are
/// none.
fn item_list(
    items: Vec<(Html, String)>,
    empty_text: &'static str,
    footer: Option<&'static str>,
) -> Html {
    if items.is_empty() {
        return html! { <p class="soft">{ empty_text }</p> };
    }
    let list_item = |(name, detail): (Html, String)| html! { <li><span>{ name }</span><small>{ detail }</small></li> };
    html! { <>
        <ul>{ for items.into_iter().map(list_item) }</ul>
        if let Some(footer) = footer { <p class="soft">{ footer }</p> }
    </> }
}

/// Renders the lists of ranges, alarms and leases.
pub fn lists(props: &ConsoleProps, metrics: &ClusterMetrics) -> Html {
    let leases = metrics
        .leases
        .iter()
        .map(|info| lease(info, props))
        .collect();
    // The server truncates each list, so a footer says when entries are missing.
    let more = metrics.lease_count > metrics.leases.len() as u64;
    let leases = item_list(
        leases,
        t!("console.no_leases"),
        more.then_some(t!("console.more_leases")),
    );
    html! { <>
        { ranges(props, &metrics.ranges) }
        { alarms(metrics) }
        { list("leases", "Leases", at_least(metrics.lease_count), leases) }
    </> }
}

/// Formats a count, with a `+` if the server stopped counting at its limit.
fn at_least(count: u64) -> String {
    grouped(count) + if count < MAX_COUNTED as u64 { "" } else { "+" }
}

fn lease(lease: &LeaseMetrics, props: &ConsoleProps) -> (Html, String) {
    let key = |key: &String| {
        let location = DataLocation::read(None, Some(key.clone()))?;
        Some(button(
            key.clone(),
            Action::Browse(location),
            &props.dispatch,
        ))
    };
    let more = lease.count.saturating_sub(lease.keys.len() as u64);
    let name = html! { <>
        <code>{ &lease.name }</code>
        { for lease.keys.iter().filter_map(key) }
        if more > 0 { <small>{ t!("console.keys_total", count = at_least(lease.count)) }</small> }
    </> };
    (name, format!("{} s", grouped(lease.seconds)))
}

fn ranges(props: &ConsoleProps, ranges: &[RangeMetrics]) -> Html {
    let range_row = |range: &RangeMetrics| {
        let cells = [
            // Leader 0 means that the range has no known leader.
            crate::panels::panel::node_or_dash(Some(range.leader).filter(|leader| *leader > 0)),
            grouped(range.keys),
            format_size(range.bytes),
            grouped(range.writes),
            grouped(range.reads),
        ];
        let name = button(
            range.name.clone(),
            Action::ShowGroup(range.name.clone()),
            &props.dispatch,
        );
        row("", name, &cells)
    };
    let headers = [
        t!("console.range"),
        "Leader",
        t!("console.keys"),
        t!("console.size"),
        t!("console.writes"),
        t!("console.reads"),
    ];
    let rows = table(
        "range-figures",
        &headers,
        ranges.iter().map(range_row).collect(),
    );
    list(
        "range-list",
        t!("bar.ranges"),
        grouped(ranges.len() as u64),
        rows,
    )
}

/// Every problem that the server reports.
fn alarms(metrics: &ClusterMetrics) -> Html {
    let problems = sentences(&metrics.problems);
    let count = grouped(problems.len() as u64);
    let all = (problems.into_iter())
        .map(|(problem, sentence)| (Html::from(sentence), problem.remedy.replace('`', "")));
    let body = item_list(all.collect(), t!("console.no_alarms"), None);
    list("alarms", t!("console.alarms"), count, body)
}
