//! The inspector pane for a client: its pending operation and its earlier results.

use crate::base::text::t;
use crate::panels::kv_panel::operations;
use crate::panels::panel::{PanelProps, node_link};
use yew::prelude::*;

/// The pane for a selected client.
pub fn pane(props: &PanelProps, id: u64) -> Html {
    let Some(client) = props.view.clients.iter().find(|client| client.id == id) else {
        return html! { <p class="empty">{ t!("inspector.no_client", id) }</p> };
    };
    html! { <>
        <div class="head"><h2>{ t!("inspector.client", id) }</h2></div>
        <p class="soft believes">{ match client.leader {
            Some(leader) => html! { <>{ t!("inspector.last_known_leader") }{ " " }{ node_link(props, leader) }</> },
            None => html! { { t!("inspector.knows_no_leader") } },
        } }</p>
        if client.current.is_none() && client.done.is_empty() {
            <p class="empty">{ t!("inspector.no_requests_yet") }</p>
        } else {
            <ol class="operations">{ operations(client, props.view.now, props.caps) }</ol>
        }
    </> }
}
