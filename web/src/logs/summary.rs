//! The logs in words, for screen readers: one row per node.

use crate::look::Look;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition};
use yew::prelude::*;

/// The table.
pub fn table(view: &ClusterView, look: &Look) -> Html {
    let columns = [
        "node",
        "last entry",
        "its term",
        "known committed",
        "applied",
        "on disk",
    ];
    let caption = format!("Logs. Highest known commit index: {}.", view.committed);
    html! {
        <div class="visually-hidden"><table>
            <caption>{ look.say(&caption) }</caption>
            <thead><tr>
                { for columns.iter().map(|name| html! { <th scope="col">{ look.say(name) }</th> }) }
            </tr></thead>
            <tbody>{ for view.nodes.iter().map(|card| row(card, look)) }</tbody>
        </table></div>
    }
}

fn row(card: &NodeCard, look: &Look) -> Html {
    let Some(view) = &card.view else {
        return html! {
            <tr key={card.id}><th scope="row">{ format!("S{}", card.id) }</th>
                <td colspan="5">{ look.say("unknown") }</td></tr>
        };
    };
    let memory = |index: u64| match card.condition {
        NodeCondition::Crashed => look.say("crashed"),
        _ => index.to_string(),
    };
    html! {
        <tr key={card.id}>
            <th scope="row">{ format!("S{}", card.id) }</th>
            <td>{ view.log.last }</td><td>{ view.log.last_term }</td>
            <td>{ memory(view.commit) }</td><td>{ memory(view.applied) }</td>
            <td>{ view.disk.durable }</td>
        </tr>
    }
}
