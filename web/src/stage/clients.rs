//! The clients below the ring: which node each one asks, what it waits for, how the last one ended.

use crate::action::{Action, Selection};
use crate::long::shortened;
use crate::look::{Look, Name};
use crate::text::t;
use raftwerk_wire::view::{ClientView, ClusterView, OperationView};
use yew::prelude::*;

/// With less room, a client shows its name only (CSS pixels).
const WORDS: f64 = 96.0;

/// Exactly what is drawn of a client, so that nothing else causes a redraw.
#[derive(Clone, Debug, PartialEq)]
pub struct Face {
    id: u64,
    /// The leader it knows.
    leader: Option<u64>,
    /// `waits`, `idle`, or how the last operation ended.
    outcome: String,
    /// As much as a small button shows.
    text: String,
    /// All of it.
    whole: String,
    /// Whether the sentence names it.
    named: bool,
}

/// What to draw of the clients in a picture.
#[must_use]
pub fn faces(view: &ClusterView, look: &Look) -> Vec<Face> {
    let face = |client: &ClientView| {
        let (outcome, text, whole) = match (&client.current, client.done.last()) {
            (Some(waiting), _) => (
                "waits",
                waits(waiting, view.now, look),
                asked(waiting, look),
            ),
            (None, Some(last)) => {
                let outcome = last.outcome.as_deref().unwrap_or("ok");
                (outcome, ended(last, outcome, look), whole(last))
            }
            (None, None) => (
                "idle",
                t!("stage.idle").to_string(),
                t!("stage.idle").to_string(),
            ),
        };
        Face {
            id: client.id,
            leader: client.leader,
            outcome: outcome.to_string(),
            text,
            whole,
            named: look.names(&Name::Client(client.id)),
        }
    };
    view.clients.iter().map(face).collect()
}

/// Props of [`Clients`].
#[derive(Properties, PartialEq)]
pub struct ClientsProps {
    /// The clients.
    pub clients: Vec<Face>,
    /// Room for each, in CSS pixels; requests leave from its middle.
    pub width: f64,
    /// What is selected.
    pub selection: Selection,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    /// What to do with a click.
    pub act: Callback<Action>,
}

/// One small button per client.
#[function_component]
pub fn Clients(props: &ClientsProps) -> Html {
    html! {
        <div class="clients" role="group" aria-label={t!("stage.clients")}
            style={format!("--room:{:.1}px", props.width)}>
            { for props.clients.iter().map(|client| one(props, client)) }
        </div>
    }
}

fn one(props: &ClientsProps, client: &Face) -> Html {
    let selected = props.selection == Selection::Client(client.id);
    let (act, id) = (props.act.clone(), client.id);
    let onclick = Callback::from(move |_| act.emit(Action::Select(Selection::Client(id))));
    let belief = match client.leader {
        Some(leader) => t!("stage.believes_leads", id, leader),
        None => t!("stage.knows_no_leader", id),
    };

    let named = client.named.then_some("named");
    html! {
        <button key={id} class={classes!("client", selected.then_some("selected"), named)}
            data-client={id.to_string()} data-outcome={client.outcome.clone()} {onclick}
            aria-pressed={selected.to_string()} title={format!("{}. {belief}.", client.whole)}>
            <b>{ format!("C{id}") }</b>
            if client.outcome == "waits" { <i class="spinner" aria-hidden="true" /> }
            if props.width >= WORDS { <span>{ &client.text }</span> }
        </button>
    }
}

/// What was asked; beside values, a write is spelled as in the logs.
fn asked(operation: &OperationView, look: &Look) -> String {
    let short = operation.text.strip_prefix("put ").filter(|_| look.values);
    short.unwrap_or(&operation.text).to_string()
}

/// What it waits for; in steps of 10 ms, because faster changes cannot be read.
fn waits(operation: &OperationView, now: u64, look: &Look) -> String {
    let (asked, node) = (asked(operation, look), operation.node);
    if !look.details {
        return t!("stage.client_waits", asked, node);
    }
    let ms = now.saturating_sub(operation.started) / 10_000 * 10;
    format!("{asked} \u{2192} S{node}, {ms} ms")
}

/// What was written, or what a read found; how it went, if not well.
fn ended(operation: &OperationView, outcome: &str, look: &Look) -> String {
    match (outcome, &operation.mode, &operation.answer) {
        ("ok", Some(_), Some(found)) => {
            // A plain picture has not explained revisions.
            let plain = operation.read.as_ref().filter(|_| !look.details);
            let found = plain.unwrap_or(found).clone();
            shortened(&found).unwrap_or(found)
        }
        ("ok", ..) => format!("{} \u{2713}", asked(operation, look)),
        ("unknown", ..) if !look.details => {
            format!("{}: {}", asked(operation, look), t!("node.no_answer"))
        }
        ("unknown", ..) => format!("{}: {}", t!("common.unknown"), asked(operation, look)),
        _ => format!("{}: {}", t!("stage.failed"), asked(operation, look)),
    }
}

fn whole(operation: &OperationView) -> String {
    match &operation.answer {
        Some(text) => format!("{}: {text}", operation.text),
        None => operation.text.clone(),
    }
}
