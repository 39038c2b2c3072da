//! The inspector pane for a message in flight: its fields and its fault buttons.

use super::{action, fact};
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::base::units::{format_coarse, format_duration, format_time};
use crate::model::action::{Action, Selection};
use crate::model::message::{self, Endpoints, Message};
use crate::panels::panel::{PanelProps, client_link, node_link};
use crate::stage::menus;
use crate::widgets::shortcuts::Shortcut;
use raftwerk_sim::Action as SimAction;
use yew::prelude::*;

/// The pane for a selected message.
pub fn pane(props: &PanelProps, id: u64) -> Html {
    let Some(flight) = message::find(&props.view, id) else {
        return html! { <>
            <div class="head"><h2>{ t!("inspector.message") }</h2></div>
            <p class="empty">
                { t!("inspector.message_no_longer_flight") }</p>
            <button onclick={props.on_click(Action::Select(Selection::Nothing))}>{ t!("common.close") }</button>
        </> };
    };
    let content = flight.content;
    let fields = content
        .fields
        .iter()
        .map(|(name, value)| fact(name, value.clone()));
    html! { <>
        <div class="head">
            if flight.has_term() {
                <span class={classes!("badge", "small", term_class(content.term))}>
                    { content.term }</span>
            }
            <h2>{ flight.title() }</h2>
            <span>{ endpoints(props, flight.endpoints) }</span>
        </div>
        <dl class="facts wide">
            if flight.has_term() { { fact(t!("common.term"), content.term.to_string()) } }
            { for fields }
            { timing(props, &flight) }
        </dl>
        { buttons(props, &flight) }
    </> }
}

fn endpoints(props: &PanelProps, endpoints: Endpoints) -> Html {
    let (from, to) = match endpoints {
        Endpoints::None => return html! {},
        Endpoints::Link(from, to) => (node_link(props, from), node_link(props, to)),
        Endpoints::Request(client, node) => (client_link(props, client), node_link(props, node)),
        Endpoints::Response(client, node) => (node_link(props, node), client_link(props, client)),
    };
    html! { <>{ from }{ " \u{2192} " }{ to }</> }
}

/// The send and arrival times of a simulated message, or the age and delivery state of a live one.
fn timing(props: &PanelProps, flight: &Message) -> Html {
    let now = props.view.now;
    match (props.caps.is_live(), flight.due) {
        (false, due) => html! { <>
            { fact(t!("inspector.sent"), format_time(flight.sent)) }
            { fact(if flight.lost { t!("inspector.dropped_by") } else { t!("inspector.arrives") },
                due.map_or_else(|| t!("inspector.when_released").to_string(), |due| {
                    t!("inspector.arrival", time = format_time(due), delay = format_duration(due.saturating_sub(now)))
                })) }
        </> },
        (true, due) => {
            let ago = format_coarse(now.saturating_sub(flight.sent));
            let (from, to) = flight.endpoint_names();
            let state = match (flight.lost, due) {
                (true, _) => t!("inspector.did_not_send", from),
                (false, Some(_)) => t!("inspector.was_received", to),
                (false, None) => t!("inspector.sent_not_confirmed").to_string(),
            };
            html! { <>
                { fact(t!("inspector.sent"), t!("inspector.sent_ago", ago, from)) }
                { fact(t!("inspector.state"), state) }
            </> }
        }
    }
}

fn buttons(props: &PanelProps, flight: &Message) -> Html {
    if !props.caps.message_faults {
        return html! {
            <p class="soft hint">
                { t!("inspector.real_messages_cannot_be") }</p>
        };
    }
    let hold = if flight.held {
        t!("stage.release")
    } else {
        t!("stage.hold")
    };
    html! {
        <div class="actions" role="group" aria-label={t!("inspector.actions_message")}>
            { action(props, t!("stage.drop"), Shortcut::Drop, SimAction::Drop(flight.id)) }
            { action(props, t!("stage.deliver_now"), Shortcut::Deliver, SimAction::Deliver(flight.id)) }
            { action(props, t!("stage.duplicate"), Shortcut::Duplicate, SimAction::Duplicate(flight.id)) }
            { action(props, hold, Shortcut::Hold, menus::hold_or_release(flight)) }
        </div>
    }
}
