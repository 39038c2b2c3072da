//! The table of nodes, and the lists of alarms, ranges, leases, watchers and users.

use super::ConsoleProps;
use super::figures::sign_in;
use super::health::{Members, findings};
use crate::action::{Action, Selection};
use crate::data::Spot;
use crate::units::{DASH, counted, grouped, size};
use raftwerk_wire::explain::role_name;
use raftwerk_wire::figures::{COUNTED, Figures, LeaseFigures, NodeFigures, RangeFigures};
use raftwerk_wire::view::{NodeCard, NodeCondition};
use yew::prelude::*;

/// A table whose first column names its rows.
fn table(id: &'static str, heads: &[&'static str], rows: Vec<Html>) -> Html {
    html! {
        <table {id}>
            <thead><tr>{ for heads.iter().map(|head| html! { <th scope="col">{ *head }</th> }) }</tr></thead>
            <tbody>{ rows }</tbody>
        </table>
    }
}

fn row(class: &'static str, name: Html, cells: &[impl Into<Html> + Clone]) -> Html {
    html! {
        <tr {class}>
            <th scope="row">{ name }</th>
            { for cells.iter().map(|cell| html! { <td>{ Into::<Html>::into(cell.clone()) }</td> }) }
        </tr>
    }
}

fn button(name: String, action: Action, props: &ConsoleProps) -> Html {
    let onclick = props.act.reform(move |_| action.clone());
    html! { <button class="link" {onclick}>{ name }</button> }
}

/// The nodes.
pub fn nodes(props: &ConsoleProps) -> Html {
    let Some(members) = Members::of(&props.view) else {
        return html! {};
    };
    let unknown = NodeFigures::default();
    // Role and lag come from the picture, and all else from the figures.
    let is_shown = |column: usize| props.known.figures.is_some() || matches!(column, 0 | 1 | 4);
    let one =
        |card: &NodeCard| {
            let mut all = props
                .known
                .figures
                .iter()
                .flat_map(|figures| &figures.nodes);
            let node = all.find(|node| node.id == card.id).unwrap_or(&unknown);
            let (class, role) = match (card.condition, &card.view) {
                (NodeCondition::Crashed, _) => ("absent", "down"),
                (NodeCondition::Frozen, _) => ("absent", "frozen"),
                (NodeCondition::Unknown, _) | (_, None) => ("absent", "no contact"),
                _ if members.is_learner(card.id) => ("", "learner"),
                (_, Some(view)) => (role_name(view.role), role_name(view.role)),
            };
            let known = |bytes: u64| {
                if bytes > 0 {
                    size(bytes)
                } else {
                    String::new()
                }
            };
            let cells = [
                role.to_string(),
                node.url.trim_start_matches("http://").to_string(),
                node.version.clone() + if node.older { ", older" } else { "" },
                members.lag(card).map(grouped).unwrap_or_default(),
                known(node.disk_used),
                known(node.disk_free),
                known(node.memory),
            ];
            let cells = (1..).zip(cells).filter(|(column, _)| is_shown(*column));
            // Addresses come from the cluster, so any other scheme stays text.
            let is_web = node.url.starts_with("http://") || node.url.starts_with("https://");
            let cells = Vec::from_iter(cells.map(|(column, cell)| match column {
_ if cell.is_empty() => Html::from(DASH),
2 if is_web => html! { <a href={node.url.clone()} title="Open this node's console">{ cell }</a> },
_ => Html::from(cell),
}));
            let select = Action::Select(Selection::Node(card.id));
            row(
                class,
                button(format!("S{}", card.id), select, props),
                &cells,
            )
        };
    let heads = [
        "Node", "Role", "Address", "Version", "Lag", "Disk", "Free", "Memory",
    ];
    let heads = Vec::from_iter(
        (0..heads.len())
            .filter(|column| is_shown(*column))
            .map(|column| heads[column]),
    );
    html! {
        <section class="node-table" aria-label="Nodes" tabindex="0">
            { table("nodes", &heads, props.view.nodes.iter().map(one).collect()) }
        </section>
    }
}

/// A list under its heading.
fn list(id: &'static str, title: &'static str, count: String, body: Html) -> Html {
    html! {
        <section {id} aria-label={title}>
            <h2>{ title }<span>{ count }</span></h2>
            <div tabindex="0" role="group" aria-label={format!("List of {title}")}>{ body }</div>
        </section>
    }
}

/// Lines of a name and a remark, and perhaps a `last` sentence; `none` if there are no lines.
fn lines(all: Vec<(Html, String)>, none: &'static str, last: Option<&'static str>) -> Html {
    if all.is_empty() {
        return html! { <p class="soft">{ none }</p> };
    }
    let one = |(name, remark): (Html, String)| html! { <li><span>{ name }</span><small>{ remark }</small></li> };
    html! { <>
        <ul>{ for all.into_iter().map(one) }</ul>
        if let Some(last) = last { <p class="soft">{ last }</p> }
    </> }
}

/// What else an operator asks about.
pub fn lists(props: &ConsoleProps, figures: &Figures) -> Html {
    let watches = figures
        .nodes
        .iter()
        .map(|node| node.watches)
        .fold(0, u64::saturating_add);
    let leases = figures.leases.iter().map(|one| lease(one, props)).collect();
    let more = figures.lease_count > figures.leases.len() as u64;
    let leases = lines(
        leases,
        "No leases.",
        more.then_some("Run raftwerk lease list for more, with --range for each range."),
    );
    let named = |(name, remark): (&String, String)| (html! { <code>{ name }</code> }, remark);
    let watched = figures.watched.iter();
    let listed = watched
        .clone()
        .map(|(_, count)| *count)
        .fold(0, u64::saturating_add);
    let watched = watched.map(|(keys, count)| named((keys, counted(*count, "watcher"))));
    let none = if watches == 0 {
        "No watchers."
    } else {
        "Watched keys are unknown."
    };
    let watched = lines(
        watched.collect(),
        none,
        (listed < watches).then_some("The list is truncated."),
    );
    let users = figures
        .users
        .iter()
        .map(|(name, roles)| named((name, roles.clone())));
    let more = figures.user_count > figures.users.len() as u64;
    let users = lines(
        users.collect(),
        "Authentication is disabled: every client has full access.",
        more.then_some("See raftwerk help access to list all users."),
    );
    let enabled = match (figures.users_enabled, figures.user_count) {
        (true, count) => grouped(count),
        (false, 0) => "off".to_string(),
        (false, count) => format!("{}, not enabled", grouped(count)),
    };
    let signed_out = html! { <>
        <p class="soft">{ "Authentication is enabled. Sign in with the root role to see these." }</p>
        { sign_in(&props.act) }
    </> };
    html! {
        <div class="lists">
            { ranges(props, &figures.ranges) }
            { alarms(props, figures) }
            if figures.hidden {
                { list("signed-out", "Leases, watchers and users", String::new(), signed_out) }
            } else {
                { list("leases", "Leases", at_least(figures.lease_count), leases) }
                { list("watchers", "Watchers", grouped(watches), watched) }
                { list("users", "Users", enabled, users) }
            }
        </div>
    }
}

/// A count that may have stopped at its limit.
fn at_least(count: u64) -> String {
    grouped(count) + if count < COUNTED as u64 { "" } else { "+" }
}

fn lease(lease: &LeaseFigures, props: &ConsoleProps) -> (Html, String) {
    let key = |key: &String| {
        let spot = Spot::read(None, Some(key.clone()))?;
        Some(button(key.clone(), Action::Browse(spot), props))
    };
    let more = lease.count.saturating_sub(lease.keys.len() as u64);
    let name = html! { <>
        <code>{ &lease.name }</code>
        { for lease.keys.iter().filter_map(key) }
        if more > 0 { <small>{ format!("{} keys total", at_least(lease.count)) }</small> }
    </> };
    (name, format!("{} s", grouped(lease.seconds)))
}

fn ranges(props: &ConsoleProps, ranges: &[RangeFigures]) -> Html {
    let one = |range: &RangeFigures| {
        let cells = [
            crate::panel::node_or_dash(Some(range.leader).filter(|leader| *leader > 0)),
            grouped(range.keys),
            size(range.bytes),
            grouped(range.writes),
            grouped(range.reads),
        ];
        let name = button(range.name.clone(), Action::Group(range.name.clone()), props);
        row("", name, &cells)
    };
    let heads = ["Range", "Leader", "Keys", "Size", "Writes/s", "Reads/s"];
    let rows = table("range-figures", &heads, ranges.iter().map(one).collect());
    list("range-list", "Ranges", grouped(ranges.len() as u64), rows)
}

/// All that is wrong; the line of health has only the gravest.
fn alarms(props: &ConsoleProps, figures: &Figures) -> Html {
    let members = Members::of(&props.view);
    let all = members.map_or_else(Vec::new, |members| {
        findings(&members, Some(figures), props.reel.silence)
    });
    let count = grouped(all.len() as u64);
    let all = all
        .into_iter()
        .map(|one| (Html::from(one.what), one.remedy));
    list(
        "alarms",
        "Alarms",
        count,
        lines(all.collect(), "No alarms.", None),
    )
}
