//! The clients below the nodes: what each is waiting for, or how its last operation ended.

use super::geometry::Rect;
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::display::{DisplayOptions, Mention, truncate};
use raftwerk_wire::view::{ClientView, ClusterView, OperationView};
use yew::prelude::*;

/// Longer text does not fit. The Clients tab shows all of it.
const MAX_CHARS: usize = 60;

/// The clients to draw, each with the node that it last contacted. A client that was already idle when
/// the latest operation started is left out, unless a lesson may still refer to it.
#[must_use]
pub fn visible(view: &ClusterView, is_lesson: bool) -> Vec<(u64, Option<u64>)> {
    let operations = || {
        let clients = view.clients.iter();
        clients
            .filter_map(|client| Some((client.id, client.current.as_ref().or(client.done.last())?)))
    };
    let Some(latest) = operations().map(|(_, op)| op.started).max() else {
        return Vec::from_iter(view.clients.first().map(|client| (client.id, None)));
    };
    operations()
        // Outside lessons, hide a client whose operation ended before the newest operation started.
        .filter(|(_, op)| is_lesson || op.ended.is_none_or(|ended| ended >= latest))
        .map(|(id, op)| (id, Some(op.node)))
        .collect()
}

/// The displayed state of a client. It omits everything else to avoid needless renders.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientModel {
    id: u64,
    rect: Rect,
    /// `idle`, `waits`, `ok`, `failed` or `unknown`.
    outcome: String,
    status: String,
    tooltip: String,
    is_highlighted: bool,
}

impl ClientModel {
    #[must_use]
    pub fn of(client: &ClientView, rect: Rect, display: &DisplayOptions) -> ClientModel {
        let id = client.id;
        let op = client.current.as_ref().or(client.done.last());
        let leader_hint = match client.leader {
            Some(leader) => t!("stage.believes_leads", id, leader),
            None => t!("stage.knows_no_leader", id),
        };
        let tooltip = match op {
            Some(OperationView {
                text,
                answer: Some(result),
                ..
            }) => format!("{text}: {result}. {leader_hint}."),
            Some(op) => format!("{}. {leader_hint}.", op.text),
            None => leader_hint,
        };
        ClientModel {
            id,
            rect,
            outcome: op
                .map_or("idle", |op| op.outcome.as_deref().unwrap_or("waits"))
                .to_string(),
            status: op.map_or(t!("stage.idle").to_string(), |op| {
                truncate(&status(op), MAX_CHARS)
            }),
            tooltip: truncate(&tooltip, 4 * MAX_CHARS),
            is_highlighted: display.highlights(&Mention::Client(id)),
        }
    }
}

/// A one-line summary of an operation. Only reads have a `mode`, and a pending operation has no
/// outcome.
fn status(op: &OperationView) -> String {
    let label = &op.label;
    let node = op.node;
    match (op.outcome.as_deref(), op.mode.is_some()) {
        (None, false) => t!("client.writing", label, node),
        (None, true) => t!("client.reading", label, node),
        (Some("ok"), false) => t!("client.wrote", label),
        (Some("ok"), true) => {
            let response = || format!("{label}: {}", op.answer.as_deref().unwrap_or_default());
            t!(
                "client.read",
                result = op.read.clone().unwrap_or_else(response)
            )
        }
        (Some("unknown"), false) => t!("client.unknown", label),
        (Some(_), false) => t!("client.failed", label),
        (Some(_), true) => t!("client.read_failed", label),
    }
}

#[derive(Properties, PartialEq)]
pub struct ClientsProps {
    pub clients: Vec<ClientModel>,
    pub is_lesson: bool,
    /// Whether a slow-motion replay is shown. A client then shows its request's result before the
    /// replay has reached the commit, so a success is labeled "Final result".
    pub is_replay: bool,
    /// CSS pixels per unit of the drawing.
    pub scale: f64,
    pub selection: Selection,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub dispatch: Callback<Action>,
}

#[function_component]
pub fn Clients(props: &ClientsProps) -> Html {
    let client = |client: &ClientModel| {
        let id = client.id;
        let rect = client.rect;
        let is_problem = matches!(client.outcome.as_str(), "unknown" | "failed");
        let is_selected = props.selection == Selection::Client(id);
        let [left, top, width, height] =
            [rect.x, rect.y, rect.width, rect.height].map(|length| length * props.scale);
        let is_final_result = props.is_replay && client.outcome == "ok";
        let name = match (props.clients.len(), id) {
            _ if is_final_result => t!("replay.final_result").to_string(),
            // Captions refer to clients by number.
            (1, 1) if !props.is_lesson => t!("client.name").to_string(),
            _ => format!("{} {id}", t!("client.name")),
        };
        html! {
            <button key={id} class={classes!("client", client.is_highlighted.then_some("named"))}
                style={format!("left:{left:.0}px;top:{top:.0}px;width:{width:.0}px;height:{height:.0}px")}
                data-client={id.to_string()} data-outcome={client.outcome.clone()} title={client.tooltip.clone()}
                aria-pressed={is_selected.to_string()}
                onclick={props.dispatch.reform(move |_| Action::Select(Selection::Client(id)))}>
                <b>{ name }if is_problem { { ":" } }</b>{ " " }<span>{ &client.status }</span>
            </button>
        }
    };
    // An unused client keeps its space, so that the first request does not move the nodes.
    let is_shown = |client: &&ClientModel| props.is_lesson || client.outcome != "idle";
    html! {
        <div class="clients" role="group" aria-label={t!("stage.clients")}>{ for props.clients.iter().filter(is_shown).map(client) }</div>
    }
}
