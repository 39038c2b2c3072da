//! A text summary of the logs for screen readers.

use crate::base::text::t;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition};
use yew::prelude::*;

/// A visually hidden table with one row per node.
pub fn table(view: &ClusterView) -> Html {
    let columns = [
        t!("common.node"),
        t!("logs.last_entry"),
        t!("logs.term"),
        t!("logs.known_committed"),
        t!("inspector.applied"),
        t!("inspector.disk"),
    ];
    let caption = t!("logs.summary", index = view.committed);
    html! {
        <div class="visually-hidden"><table>
            <caption>{ caption }</caption>
            <thead><tr>
                { for columns.iter().map(|name| html! { <th scope="col">{ *name }</th> }) }
            </tr></thead>
            <tbody>{ for view.nodes.iter().map(row) }</tbody>
        </table></div>
    }
}

fn row(card: &NodeCard) -> Html {
    let Some(view) = &card.view else {
        return html! {
            <tr key={card.id}><th scope="row">{ format!("S{}", card.id) }</th>
                <td colspan="5">{ t!("common.unknown") }</td></tr>
        };
    };
    let volatile = |index: u64| match card.condition {
        NodeCondition::Crashed => t!("node.crashed").to_string(),
        _ => index.to_string(),
    };
    html! {
        <tr key={card.id}>
            <th scope="row">{ format!("S{}", card.id) }</th>
            <td>{ view.log.last }</td><td>{ view.log.last_term }</td>
            <td>{ volatile(view.commit) }</td><td>{ volatile(view.applied) }</td>
            <td>{ view.disk.durable }</td>
        </tr>
    }
}
