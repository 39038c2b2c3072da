//! The controls below the cluster: a key and value, Write, Read, and the faults or a leadership transfer.

use super::{Msg, NARROW, Stage, StageProps, menus};
use crate::base::text::t;
use crate::model::action::{Action, FaultSupport, LessonCommand, Selection};
use crate::model::headline::Suggestion;
use crate::model::request::ANY_NODE;
use crate::model::{lessons, nodes, partition};
use crate::widgets::dropdown::Dropdown;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::NodeCondition;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// The widest that a field grows, in characters.
const MAX_FIELD_WIDTH: usize = 7;
/// The same for a live cluster, whose keys are longer.
const MAX_WIDE_FIELD_WIDTH: usize = 14;

impl Stage {
    pub(super) fn action_bar(&self, ctx: &Context<Self>, suggestion: Option<Suggestion>) -> Html {
        let props = ctx.props();
        // `picked` is set while the user chooses one side of a partition. `present` is set during a
        // replay: the buttons then act on the live cluster (`target_view`), and a note says so.
        html! {
            <div class={classes!("action-bar", props.picked.is_some().then_some("picking"))} role="group"
                aria-label={t!("stage.actions")} tabindex="-1" ref={&self.bar}>
                if let Some(picked) = &props.picked {
                    { picking_buttons(ctx, picked) }
                } else {
                    if !props.target_view().clients.is_empty() { { self.request_controls(ctx, suggestion) } }
                    if props.present.is_some() { <small id="acts-on-present">{ t!("replay.acts_on_present") }</small> }
                    if props.faults == FaultSupport::None {
                        { transfer_button(ctx, self.size.0) }
                        if !props.caps.is_range && self.size.0 >= NARROW { { disabled_fault_buttons(ctx) } }
                    } else {
                        { fault_buttons(ctx, suggestion) }
                    }
                }
            </div>
        }
    }

    /// The key and value fields, with Write and Read buttons that target the likely leader.
    fn request_controls(&self, ctx: &Context<Self>, suggestion: Option<Suggestion>) -> Html {
        let props = ctx.props();
        let link = ctx.link();
        let Some(node) = nodes::likely_leader(props.target_view()) else {
            return html! {};
        };
        let node = if props.caps.is_live() { ANY_NODE } else { node };
        let hinted = match suggestion {
            Some(Suggestion::WriteTo(node)) if !props.caps.is_live() => Some(node),
            _ => None,
        };
        let writer = hinted.unwrap_or(node);
        let max_width = if props.caps.is_live() {
            MAX_WIDE_FIELD_WIDTH
        } else {
            MAX_FIELD_WIDTH
        };
        let field = |name: &'static str,
                     label: &'static str,
                     value: String,
                     edit: fn(String) -> Msg,
                     enter: fn(u64) -> Msg| {
            let placeholder = (props.caps.is_live() && value.is_empty()).then_some(label);
            let width = placeholder
                .unwrap_or(&value)
                .chars()
                .count()
                .clamp(1, max_width);
            let onkeydown = link.batch_callback(move |event: KeyboardEvent| {
                (event.key() == "Enter").then(|| {
                    // A confirmation may open and focus Cancel, which the same key press would select.
                    event.prevent_default();
                    enter(writer)
                })
            });
            let oninput = link.callback(move |event: InputEvent| {
                edit(event.target_unchecked_into::<HtmlInputElement>().value())
            });
            html! {
                <input {name} aria-label={label} title={label} {value} {placeholder} {oninput} {onkeydown} style={format!("--chars:{width}")}
                    spellcheck="false" autocapitalize="off" autocorrect="off" autocomplete="off" />
            }
        };
        let suggests_write = matches!(suggestion, Some(Suggestion::Write | Suggestion::WriteTo(_)));
        // On a real cluster, typing a key and pressing Enter must not change it.
        let on_key_enter = if props.caps.is_live() {
            Msg::Read
        } else {
            Msg::Write
        };
        // With one leader, the buttons need not name their target.
        let target = (nodes::leaders(props.target_view()).len() > 1 && node != ANY_NODE)
            .then(|| html! { <span class="target">{ format!(" \u{2192} S{node}") }</span> });
        // In the picture of the ranges, the key decides where a request goes.
        let names_node = props.picture.is_none() && node != ANY_NODE;
        let draft = self.draft.borrow();
        let write = html! {
            <button data-action="write" class={suggests_write.then_some("primary")} title={names_node.then(|| t!("stage.write_to", node = writer))}
                onclick={link.callback(move |_| Msg::Write(writer))}>
                if let Some(node) = hinted { { t!("advice.write_to", node) } } else { { t!("stage.write") }{ target.clone() } }
            </button>
        };
        let pair = html! {
            <div class="pair">
                { field("key", t!("kv.key"), draft.key(props.caps), Msg::Key, on_key_enter) }
                <span aria-hidden="true">{ if props.caps.is_live() { "\u{2190}" } else { "=" } }</span>
                { field("value", t!("kv.value"), draft.value(props.target_view(), props.caps), Msg::Value, Msg::Write) }
            </div>
        };
        let read = html! {
            <button data-action="read" class={(suggestion == Some(Suggestion::Read)).then_some("primary")} title={names_node.then(|| t!("stage.read_from", node))}
                onclick={link.callback(move |_| Msg::Read(node))}>{ t!("stage.read") }{ target }</button>
        };
        if props.caps.is_live() {
            // Beside Read, `key = value` would look like its result.
            html! { <>{ read }{ read_mode_menu(ctx, draft.read_mode) }{ pair }{ write }</> }
        } else {
            html! { <>{ write }{ pair }{ read }</> }
        }
    }
}

/// Chooses how Read reads. The default mode shows only an arrow.
fn read_mode_menu(ctx: &Context<Stage>, current: ReadMode) -> Html {
    let on_change = ctx
        .link()
        .batch_callback(|name: String| ReadMode::parse(&name).map(Msg::ReadMode));
    let options = ReadMode::ALL.map(|mode| (mode.name().to_string(), mode.name().to_string()));
    html! {
        <span class="read-mode">
            if current != ReadMode::default() { <span aria-hidden="true">{ current.name() }</span> }
            <Dropdown id="kv-read" options={options.to_vec()} current={current.name()} {on_change}
                name={t!("kv.read-mode")} title={shortcuts::tooltip(t!("kv.read-mode"), Shortcut::ReadMode)} />
        </span>
    }
}

/// A button that is inactive if it has nothing to do. It is not `disabled`, because Heal and Crash
/// would then drop the keyboard focus when pressed.
fn button(
    ctx: &Context<Stage>,
    id: &'static str,
    label: &str,
    is_primary: bool,
    actions: Vec<Action>,
) -> Html {
    let is_inactive = actions.is_empty();
    let onclick = ctx.link().callback(move |_| Msg::Press(actions.clone()));
    html! { <button data-action={id} class={is_primary.then_some("primary")} aria-disabled={is_inactive.then_some("true")} {onclick}>{ label }</button> }
}

/// Causes an election without a fault. The leader chooses its successor.
fn transfer_button(ctx: &Context<Stage>, stage_width: f64) -> Html {
    let view = ctx.props().target_view();
    let has_successor = view
        .nodes
        .iter()
        .any(|card| menus::transfer_to(view, card.id).is_some());
    let leader = nodes::newest_leader(view).filter(|_| has_successor);
    let transfer = leader.map(|leader| {
        Action::Intervene(SimAction::Transfer {
            node: leader.id,
            to: None,
        })
    });
    button(
        ctx,
        "transfer",
        if stage_width < NARROW {
            t!("stage.transfer_short")
        } else {
            t!("stage.transfer_leadership")
        },
        false,
        Vec::from_iter(transfer),
    )
}

/// Crash and Partition on a cluster without fault injection. They explain how to enable it.
fn disabled_fault_buttons(ctx: &Context<Stage>) -> Html {
    let hint = t!("effect.chaos_disabled");
    let onclick = ctx
        .props()
        .dispatch
        .reform(move |_| Action::Toast(hint.to_string()));
    html! { <>
        <button data-action="crash" class="unavailable" title={hint} onclick={&onclick}>{ t!("stage.crash_short") }</button>
        <button data-action="partition" class="unavailable" title={hint} {onclick}>{ t!("stage.partition") }</button>
    </> }
}

/// The Crash, Partition and Heal buttons. The suggested button is highlighted.
fn fault_buttons(ctx: &Context<Stage>, suggestion: Option<Suggestion>) -> Html {
    let props = ctx.props();
    let view = props.target_view();
    let target = match suggestion {
        Some(Suggestion::Crash) => nodes::newest_leader(view).map(|leader| leader.id),
        _ => crash_target(props),
    };
    let label = target.map_or(t!("stage.crash_short").to_string(), |node| {
        t!("stage.crash_node", node)
    });
    let crash = Vec::from_iter(target.map(|node| Action::Intervene(SimAction::Crash(node))));
    let partition = Vec::from_iter((view.nodes.len() > 1).then(|| partition::begin(view)));
    let split = if view.groups.len() > 1 {
        t!("stage.split_again")
    } else {
        t!("stage.partition")
    };
    let has_link_faults = !view.cuts.is_empty() || !view.clogs.is_empty();
    let heal = Vec::from_iter(has_link_faults.then_some(Action::Intervene(SimAction::Heal)));
    // The guided path ends in a healed network, so its last button can take the place of Heal.
    let last = if suggestion == Some(Suggestion::Learn) {
        let start = LessonCommand::Start(lessons::LOST_WRITE.to_string());
        button(
            ctx,
            "learn",
            t!("advice.learn_button"),
            true,
            vec![Action::Lesson(start)],
        )
    } else {
        button(
            ctx,
            "heal",
            t!("stage.heal"),
            suggestion == Some(Suggestion::Heal),
            heal,
        )
    };
    html! { <>
        if can_crash(props) { { button(ctx, "crash", &label, suggestion == Some(Suggestion::Crash), crash) } }
        { button(ctx, "partition", split, suggestion == Some(Suggestion::Partition), partition) }
        { last }
    </> }
}

/// The buttons while the user is choosing one side of a partition.
fn picking_buttons(ctx: &Context<Stage>, picked: &[u64]) -> Html {
    let props = ctx.props();
    let names: String = picked.iter().map(|id| format!(" S{id}")).collect();
    let cut = partition::cut_off(props.target_view(), picked);
    let cut = cut.map_or(Vec::new(), |cut| {
        vec![Action::Intervene(cut), Action::PickPartitionSide(None)]
    });
    let crashes = picked
        .iter()
        .map(|node| Action::Intervene(SimAction::Crash(*node)));
    let crash = Vec::from_iter(crashes.chain([Action::PickPartitionSide(None)]));
    html! { <>
        { button(ctx, "cut-off", t!("stage.cut_off", names).trim(), true, cut) }
        if can_crash(props) && picked.len() > 1 {
            { button(ctx, "crash-picked", &t!("stage.crash_these", count = picked.len()), false, crash) }
        }
        { button(ctx, "cancel", t!("common.cancel"), false, vec![Action::PickPartitionSide(None)]) }
    </> }
}

/// Whether the cluster and the current challenge allow crashes. The node ID is arbitrary.
fn can_crash(props: &StageProps) -> bool {
    props.faults != FaultSupport::None
        && props
            .display
            .allows(&Action::Intervene(SimAction::Crash(1)))
}

/// The selected node if it is running, otherwise the leader or a candidate.
fn crash_target(props: &StageProps) -> Option<u64> {
    let is_running =
        |id: &u64| nodes::condition(props.target_view(), *id) != NodeCondition::Crashed;
    match props.selection {
        Selection::Node(id) if is_running(&id) => Some(id),
        _ => {
            let nodes = props
                .target_view()
                .nodes
                .iter()
                .filter(|card| is_running(&card.id));
            let candidate = nodes
                .filter_map(|card| card.view.as_ref())
                .find(|node| node.role == Role::Candidate);
            nodes::newest_leader(props.target_view())
                .or(candidate)
                .map(|node| node.id)
        }
    }
}
