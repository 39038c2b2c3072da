//! The list of client operations with their outcomes and latencies.

use crate::base::text::t;
use crate::base::units::format_duration;
use crate::model::cluster::Capabilities;
use crate::panels::panel::PanelProps;
use crate::widgets::expandable::ExpandableText;
use raftwerk_wire::view::{ClientView, OperationView};
use yew::prelude::*;

const MAX_LISTED: usize = 40;

/// The operations of all clients: pending ones first, then newest first.
pub fn list(props: &PanelProps) -> Html {
    let view = &props.view;
    let all = view.clients.iter().flat_map(|client| {
        client
            .current
            .iter()
            .chain(&client.done)
            .map(|op| (client.id, op))
    });
    let mut all: Vec<(u64, &OperationView)> = all.collect();
    // List pending operations before finished ones, each newest first.
    all.sort_by_key(|(client, op)| (op.ended.is_some(), std::cmp::Reverse(op.started), *client));
    let empty = all.is_empty();
    let lines = all.into_iter().take(MAX_LISTED).map(|(client, op)| {
        html! { <li key={format!("{client}-{}-{}", op.started, op.ended.is_some())}
            data-outcome={outcome(op)} data-client={client.to_string()}>
            <span class="who">{ format!("{} {client}", t!("client.name")) }</span>
            { operation(op, view.now, props.caps) }
        </li> }
    });
    html! { <>
        if empty {
            <p class="empty">{ t!("kv.no-requests") }</p>
        }
        <ol id="kv-answers" class="operations" aria-label={t!("kv.history")}>
            { for lines }
        </ol>
    </> }
}

/// The operations of one client, as list items.
pub fn operations(client: &ClientView, now: u64, caps: Capabilities) -> Html {
    let all = client.current.iter().chain(client.done.iter().rev());
    let lines =
        all.map(|op| html! { <li data-outcome={outcome(op)}>{ operation(op, now, caps) }</li> });
    html! { <>{ for lines }</> }
}

/// The outcome's name, as the `data-outcome` attribute reports it.
fn outcome(op: &OperationView) -> String {
    match (&op.outcome, op.ended) {
        (Some(outcome), _) => outcome.clone(),
        (None, Some(_)) => "ok".to_string(),
        (None, None) => "waiting".to_string(),
    }
}

/// One operation: its request, target node, outcome, latency and response.
fn operation(op: &OperationView, now: u64, caps: Capabilities) -> Html {
    let outcome = outcome(op);
    let label = match outcome.as_str() {
        "unknown" => t!("kv.unknown"),
        "failed" => t!("kv.failed"),
        "waiting" => t!("kv.waiting"),
        _ => "ok",
    };
    let read_mode = op
        .mode
        .as_ref()
        .map_or(String::new(), |mode| t!("kv.mode", mode));
    let (latency, timestamp) = match op.ended {
        None => (
            format_duration(now.saturating_sub(op.started)),
            String::new(),
        ),
        Some(end) => (
            format_duration(end.saturating_sub(op.started)),
            format!(" \u{b7} {}", caps.timestamp(now, end)),
        ),
    };
    // Use non-breaking spaces inside the timestamp, but allow a break before it.
    let timestamp = timestamp.replace(' ', "\u{a0}").replacen('\u{a0}', " ", 1);
    let details = format!(
        " {}{read_mode}{timestamp}",
        t!("kv.at-node", node = op.node)
    );
    html! { <>
        <span class="asked"><span translate="no">{ &op.text }</span><small>{ details }</small></span>
        <span class="outcome">{ label }<small>{ latency }</small></span>
        if let Some(answer) = &op.answer { <span class="answer"><ExpandableText text={answer.clone()} /></span> }
    </> }
}
