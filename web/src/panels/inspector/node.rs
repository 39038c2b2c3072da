//! The inspector pane for a node: its persistent and volatile state, peers, keys and fault buttons.

use super::fields::{ChangeTracker, Field, condition_name, durable, headline, volatile};
use super::members::members;
use super::peers::{self, leader_reports};
use super::store::StorePane;
use super::{action, lock_hint};
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::membership;
use crate::panels::explanation::WhyPanel;
use crate::panels::panel::{PanelProps, report_age};
use crate::stage::menus;
use crate::widgets::shortcuts::Shortcut;
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::{NodeCard, NodeCondition, NodeView};
use yew::prelude::*;

/// The position of each group of fields in the array that [`ChangeTracker::record`] takes.
const PERSISTENT_GROUP: u8 = 0;
const VOLATILE_GROUP: u8 = 1;
const CONFIGURATION_GROUP: u8 = 2;
/// A field with a longer name or value takes two lines.
const MAX_INLINE_NAME: usize = 11;
const MAX_INLINE_VALUE: usize = 14;

/// The pane for a selected node.
#[function_component]
pub fn NodePane(props: &PanelProps) -> Html {
    let changes = use_mut_ref(ChangeTracker::default);
    let Selection::Node(id) = props.selection else {
        return html! {};
    };
    let Some(card) = props.card(id) else {
        return html! { <p class="empty">{ t!("inspector.there_no_here", id) }</p> };
    };
    let Some(view) = &card.view else {
        return unknown(props, card);
    };
    // A live node's timers are only valid at the time of its last report, so measure the time left
    // from the clock value in that report.
    let now = if props.caps.is_live() {
        view.clock
    } else {
        props.view.now
    };
    let disk = durable(view);
    let volatile_fields = volatile(view, now);
    let is_running = card.condition != NodeCondition::Crashed;
    let configuration = if is_running {
        members(view, now)
    } else {
        Vec::new()
    };
    let step = card.last_event.as_ref().map_or(0, |event| event.step);
    let mut changes = changes.borrow_mut();
    changes.record(id, step, [&disk, &volatile_fields, &configuration]);
    html! { <>
        { header(props, card, view) }
        // An excluded node takes no part in Raft, and reports why.
        if let Some(reason) = &view.exclusion { <p class="empty"><b>{ t!("inspector.excluded") }{ " " }</b>{ reason }</p> }
        <div class="two-columns">
            <div class="durable">
                <h3>{ t!("inspector.persistent") }</h3>
                { list(&changes, PERSISTENT_GROUP, &disk) }
            </div>
            <div class="volatile">
                <h3>{ t!("inspector.volatile") }</h3>
                if is_running {
                    { list(&changes, VOLATILE_GROUP, &volatile_fields) }
                } else {
                    <p class="soft">{ t!("inspector.no_volatile_state") }</p>
                }
            </div>
            if is_running {
                <div class="across">
                    <h3>{ t!("inspector.configuration") }</h3>
                    { list(&changes, CONFIGURATION_GROUP, &configuration) }
                </div>
            }
        </div>
        { buttons(props, card) }
        if view.role == Role::Leader && is_running {
            { peers::table(props, view) }
        }
        if props.caps.is_live() { { leader_reports(props, id) } }
        if is_running {
            <StorePane store={view.store.clone()} node={id} live={props.caps.is_live()} />
        }
        <WhyPanel ..props.clone() />
        if is_running { { extensions(view) } }
    </> }
}

fn header(props: &PanelProps, card: &NodeCard, view: &NodeView) -> Html {
    let line = match card.condition {
        NodeCondition::Crashed => t!("inspector.crashed_term_disk", term = view.disk.term),
        _ => headline(
            view,
            membership::non_members(&props.view).contains(&card.id),
        ),
    };
    html! {
        <div class="head node-head">
            <span class={classes!("badge", term_class(view.term))}>
                { format!("S{}", card.id) }</span>
            <div>
                <h2 class="headline">{ line }</h2>
                if let Some(name) = props.display.members.get(card.id) { <p translate="no">{ name }</p> }
                if card.condition == NodeCondition::Frozen {
                    <p class="soft">{ t!("inspector.frozen") }</p>
                }
                if props.caps.is_live() {
                    <p class="source" data-age={card.age.to_string()}>
                        if props.past { { t!("inspector.as_was_then") } } else { { source_line(card) } }</p>
                }
            </div>
        </div>
    }
}

fn source_line(card: &NodeCard) -> String {
    match card.condition {
        NodeCondition::Unknown => t!("inspector.no_contact", report = report_age(card)),
        _ => report_age(card),
    }
}

/// Renders one group of fields. A changed field also shows its previous value, struck through.
fn list(changes: &ChangeTracker, group: u8, fields: &[Field]) -> Html {
    let row = |field: &Field| {
        let previous = changes
            .previous_value(group, field)
            .map(ToString::to_string);
        let is_long = field.name.len() > MAX_INLINE_NAME || field.value.len() > MAX_INLINE_VALUE;
        let long = is_long.then_some("below");
        html! { <>
            <dt class={long}>{ field.name }</dt>
            <dd data-field={field.name} class={classes!(previous.is_some().then_some("changed"), long)}>
                if let Some(previous) = previous {
                    <s>{ previous }</s><span aria-label={t!("inspector.now")}>{ " \u{2192} " }</span>
                }
                { &field.value }
            </dd>
        </> }
    };
    html! { <dl class="facts">{ for fields.iter().map(row) }</dl> }
}

/// The node's fault buttons. Each turns into its opposite while the fault is active.
fn buttons(props: &PanelProps, card: &NodeCard) -> Html {
    let view = &*props.view;
    let id = card.id;
    let crash = menus::crash_or_restart(view, id);
    let freeze = menus::freeze_or_thaw(view, id);
    let isolate = menus::isolate_or_reconnect(view, id);
    let crash_label = if matches!(crash, SimAction::Restart(_)) {
        t!("stage.restart")
    } else {
        t!("stage.crash")
    };
    let freeze_label = if matches!(freeze, SimAction::Thaw(_)) {
        t!("stage.thaw")
    } else {
        t!("stage.freeze")
    };
    let isolate_label = if matches!(isolate, SimAction::Reconnect(_)) {
        t!("stage.reconnect")
    } else {
        t!("stage.isolate")
    };
    let is_running = card.condition != NodeCondition::Crashed;
    let transfer = menus::transfer_to(view, id).filter(|_| props.caps.reconfigure);
    html! { <>
        <div class="actions" role="group" aria-label={t!("inspector.actions", id)}>
            { action(props, crash_label, Shortcut::Crash, crash) }
            if is_running {
                { action(props, freeze_label, Shortcut::Freeze, freeze) }
                { action(props, t!("inspector.time_out"), Shortcut::TimeOut, SimAction::TimeOut(id)) }
            }
            { action(props, isolate_label, Shortcut::Isolate, isolate) }
            if let Some(transfer) = transfer {
                { action(props, t!("inspector.make_leader"), Shortcut::Transfer, transfer) }
            }
        </div>
        { membership_buttons(props, id) }
        { lock_hint(props) }
    </> }
}

/// Buttons that change the node's membership.
fn membership_buttons(props: &PanelProps, id: u64) -> Html {
    if !props.caps.reconfigure {
        return html! {};
    }
    let button = |(label, actions): (String, Vec<Action>)| {
        let dispatch = props.dispatch.clone();
        let onclick = Callback::from(move |_: MouseEvent| {
            actions
                .iter()
                .for_each(|action| dispatch.emit(action.clone()));
        });
        html! { <button {onclick}>{ label }</button> }
    };
    html! {
        <div class="actions belongs" role="group" aria-label={t!("inspector.membership_actions", id)}>
            { for membership::available_changes(&props.view, id, props.caps).into_iter().map(button) }
        </div>
    }
}

/// Lists the optional Raft features that the node has enabled, such as pre-vote.
fn extensions(view: &NodeView) -> Html {
    if view.switches.is_empty() {
        return html! { <p class="soft hint">{ t!("inspector.no_extensions_enabled") }</p> };
    }
    let text = t!("inspector.extensions", list = view.switches.join(", "));
    html! { <p class="soft hint">{ text }</p> }
}

/// The pane for a node that has not reported its state.
fn unknown(props: &PanelProps, card: &NodeCard) -> Html {
    let line = condition_name(card.condition, props.caps.is_live()).unwrap_or(t!("common.unknown"));
    html! { <>
        <div class="head node-head">
            <span class="badge unknown">{ format!("S{}", card.id) }</span>
            <div>
                <h2 class="headline">{ line }</h2>
                <p class="source">{ report_age(card) }</p>
            </div>
        </div>
        { leader_reports(props, card.id) }
        { buttons(props, card) }
        <WhyPanel ..props.clone() />
    </> }
}
