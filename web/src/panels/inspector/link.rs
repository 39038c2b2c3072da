//! The inspector pane for a link: the state and messages of each direction, and its fault buttons.

use super::{action, actions, fact, lock_hint};
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::nodes;
use crate::panels::panel::{PanelProps, node_link};
use crate::panels::run_controls;
use crate::stage::menus;
use crate::widgets::shortcuts::Shortcut;
use raftwerk_sim::Action as SimAction;
use yew::prelude::*;

/// The pane for a selected link.
pub fn pane(props: &PanelProps, from: u64, to: u64) -> Html {
    let view = &*props.view;
    let clogged = menus::is_clogged(view, from, to) || menus::is_clogged(view, to, from);
    html! { <>
        <div class="head">
            <h2>{ t!("inspector.link") }{ " " }{ node_link(props, from) }{ " \u{2013} " }{ node_link(props, to) }</h2>
        </div>
        <dl class="facts wide">
            { direction(props, from, to) }
            { direction(props, to, from) }
        </dl>
        <div class="actions" role="group" aria-label={t!("inspector.actions_link")}>
            { cut(props, from, to, Some(Shortcut::CutOne)) }
            { cut(props, to, from, None) }
            { cut_both(props, from, to) }
            if props.caps.message_faults {
                { clog(props, from, to, Some(Shortcut::Hold)) }
                { clog(props, to, from, None) }
            }
        </div>
        if clogged {
            <p class="soft hint">{ SimAction::Clog { from, to }.explanation().unwrap_or_default() }</p>
        }
        { lock_hint(props) }
        { run_controls::of_link(props, from, to) }
    </> }
}

fn arrow(from: u64, to: u64) -> String {
    format!("S{from} \u{2192} S{to}")
}

/// Describes one direction: whether it is cut (drops messages) or clogged (holds them back), and
/// how many messages it carries.
fn direction(props: &PanelProps, from: u64, to: u64) -> Html {
    let view = &*props.view;
    let cut = nodes::is_cut(view, from, to);
    let state = match (cut, menus::is_clogged(view, from, to)) {
        (true, true) => t!("inspector.cut_clogged"),
        (true, false) => t!("inspector.cut"),
        (false, true) => t!("inspector.clogged"),
        (false, false) => t!("inspector.open"),
    };
    // In a live cluster, only the sender reports that a direction is cut.
    let source = match props.caps.is_live() {
        true if cut => format!(", {}", t!("inspector.according", from)),
        _ => String::new(),
    };
    let flights = || {
        let all = view.flights.iter();
        all.filter(|flight| (flight.from, flight.to) == (from, to))
    };
    let held = flights().filter(|flight| flight.held).count();
    let in_flight = match flights().count() - held {
        0 => String::new(),
        count => format!(", {}", t!("inspector.messages_in_flight", many = count)),
    };
    let waiting = match held {
        0 => String::new(),
        count => format!(", {}", t!("inspector.messages_held", many = count)),
    };
    fact(
        &arrow(from, to),
        format!("{state}{source}{in_flight}{waiting}"),
    )
}

fn cut(props: &PanelProps, from: u64, to: u64, key: Option<Shortcut>) -> Html {
    let fault = menus::cut_or_restore(&props.view, from, to);
    action(props, &menus::cut_label(&props.view, from, to), key, fault)
}

/// A button that cuts both directions, or restores them if both are cut.
fn cut_both(props: &PanelProps, from: u64, to: u64) -> Html {
    let toggle_actions = menus::toggle_link(&props.view, from, to).into_iter();
    let fault: Vec<SimAction> = toggle_actions
        .filter_map(|action| match action {
            Action::Intervene(fault) => Some(fault),
            _ => None,
        })
        .collect();
    let restores = fault
        .iter()
        .any(|fault| matches!(fault, SimAction::Restore { .. }));
    let label = if restores {
        t!("inspector.restore_both")
    } else {
        t!("inspector.cut_both")
    };
    actions(props, label, Shortcut::CutBoth, fault)
}

fn clog(props: &PanelProps, from: u64, to: u64, key: Option<Shortcut>) -> Html {
    let fault = menus::clog_or_unclog(&props.view, from, to);
    action(props, &menus::clog_label(&props.view, from, to), key, fault)
}
