//! A log entry: its content, and which nodes have it, know that it is committed, and have applied
//! it.

use super::fact;
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::action::{Action, ReplayAction};
use crate::model::cluster::Capabilities;
use crate::model::entry::is_write;
use crate::panels::panel::{PanelProps, node_link, report_age};
use raftwerk_wire::view::{EntryView, NodeCard, NodeCondition};
use yew::prelude::*;

/// The entry at `index` in a node's log, if the view includes it.
fn entry_at(card: &NodeCard, index: u64) -> Option<&EntryView> {
    card.view
        .as_ref()?
        .log
        .entries
        .iter()
        .find(|entry| entry.index == index)
}

/// The pane for a selected entry.
pub fn pane(props: &PanelProps, node: u64, index: u64) -> Html {
    let found = props.card(node).and_then(|card| entry_at(card, index));
    let Some(entry) = found else {
        return html! { <>
            <div class="head"><h2>{ t!("inspector.entry_on_node", index, node) }</h2></div>
            <p class="empty">
                { t!("inspector.no_entry_or_too", node, index) }
            </p>
        </> };
    };
    let holder = props.card(node).and_then(|card| card.view.as_ref());
    let has_replay = props.caps == Capabilities::LIVE
        && is_write(entry)
        && holder.is_some_and(|view| view.commit >= index);
    html! { <>
        <div class="head">
            <span class={classes!("badge", "small", term_class(entry.term))}>{ entry.term }</span>
            <h2>{ t!("inspector.entry", index) }</h2>
            <span class="soft">{ t!("inspector.on_s_node", node) }</span>
            if has_replay {
                <button id="replay-write" class="replay-election" onclick={props.on_click(Action::Replay(ReplayAction::Write(index)))}>
                    { t!("replay.write") }</button>
            }
        </div>
        <dl class="facts wide">
            { fact(t!("inspector.content"), entry.text.clone()) }
            { fact(t!("inspector.kind"), kind(entry)) }
            { fact(t!("common.term"), entry.term.to_string()) }
            { fact(t!("inspector.committed"), committed(props, entry)) }
        </dl>
        <div class="scroll">
            <table class="who">
                <thead><tr>
                    <th scope="col">{ t!("common.node") }</th>
                    <th scope="col">{ t!("inspector.has_it") }</th>
                    <th scope="col">{ t!("inspector.disk") }</th>
                    <th scope="col" title={t!("inspector.knows_committed")}>{ t!("inspector.committed") }</th>
                    <th scope="col">{ t!("inspector.applied") }</th>
                </tr></thead>
                <tbody>{ for props.view.nodes.iter().map(|card| row(props, card, entry)) }</tbody>
            </table>
        </div>
    </> }
}

fn kind(entry: &EntryView) -> &'static str {
    match entry.kind.as_str() {
        "noop" => t!("inspector.noop"),
        "members" => t!("inspector.membership"),
        _ => t!("inspector.client_command"),
    }
}

/// Describes whether this entry is committed, or a different one was committed at its index.
fn committed(props: &PanelProps, entry: &EntryView) -> String {
    let has_committed = |card: &&NodeCard| {
        card.condition != NodeCondition::Crashed
            && card
                .view
                .as_ref()
                .is_some_and(|view| view.commit >= entry.index)
    };
    // The entry at this index on each node that has committed the index.
    let committed: Vec<(&NodeCard, &EntryView)> = props
        .view
        .nodes
        .iter()
        .filter(has_committed)
        .filter_map(|card| entry_at(card, entry.index).map(|found| (card, found)))
        .collect();
    let same = committed.iter().find(|(_, other)| other.term == entry.term);
    match (same, committed.first()) {
        (Some((card, _)), _) => t!("inspector.committed_by", node = card.id),
        (None, Some((card, other))) => {
            t!("inspector.superseded", node = card.id, term = other.term)
        }
        (None, None) => t!("inspector.not_known").to_string(),
    }
}

/// One node's table row: whether it has, has persisted, has committed and has applied the entry.
fn row(props: &PanelProps, card: &NodeCard, entry: &EntryView) -> Html {
    let index = entry.index;
    let yes_or_no = |value: bool| {
        if value {
            t!("common.yes")
        } else {
            t!("common.no")
        }
    };
    let cells = match &card.view {
        None => ["?".to_string(), "?".into(), "?".into(), "?".into()],
        Some(view) => {
            let presence = if index > view.log.last {
                t!("common.no").to_string()
            } else if index < view.log.first_shown {
                t!("inspector.not_shown").to_string()
            } else {
                match entry_at(card, index) {
                    Some(other) if other.term == entry.term => t!("common.yes").to_string(),
                    Some(other) => t!("inspector.other_term", term = other.term),
                    None => t!("common.no").to_string(),
                }
            };
            // An entry before the visible part of the log is assumed to match.
            let is_same_entry = index < view.log.first_shown
                || entry_at(card, index).is_some_and(|other| other.term == entry.term);
            let is_running = card.condition != NodeCondition::Crashed;
            // A crashed node has lost commitIndex and lastApplied, so show a dash.
            let volatile = |value: bool| {
                if is_running {
                    yes_or_no(value).to_string()
                } else {
                    "\u{2013}".into()
                }
            };
            [
                presence,
                yes_or_no(is_same_entry && index <= view.disk.durable).to_string(),
                volatile(is_same_entry && index <= view.commit),
                volatile(is_same_entry && index <= view.applied),
            ]
        }
    };
    let title = props.caps.is_live().then(|| report_age(card));
    html! {
        <tr key={card.id} {title} class={classes!(card.view.is_none().then_some("unknown"))}>
            <th scope="row">{ node_link(props, card.id) }</th>
            { for cells.into_iter().map(|cell| html! { <td>{ cell }</td> }) }
        </tr>
    }
}
