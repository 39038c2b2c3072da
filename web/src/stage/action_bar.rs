//! The buttons below the cluster (Write, Read, Crash, Partition, Heal), the latest result and a hint.

use super::offers::Target;
use super::outage::Outage;
use super::{offers, partition};
use crate::action::{Action, Faults, Selection};
use crate::cluster::Capabilities;
use crate::look::{Look, cut};
use crate::picture::Picture;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{ClusterView, NodeCondition, OperationView};
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

/// Maximum characters of a result. The Clients panel shows all of it.
const MAX_RESULT: usize = 160;

/// Props of [`ActionBar`].
#[derive(Properties, PartialEq)]
pub struct ActionBarProps {
    pub view: Picture,
    pub caps: Capabilities,
    pub faults: Faults,
    pub selection: Selection,
    /// The nodes chosen for one side of a partition, while the user is choosing.
    pub picked: Option<Vec<u64>>,
    /// Whether a button also resumes a paused simulation.
    pub resume: bool,
    /// The thing whose card is open.
    pub tapped: Option<Target>,
    /// The language, and whether to offer suggestions and crashes.
    pub look: Look,
    pub act: Callback<Action>,
}

#[derive(Clone, Copy)]
pub enum Button {
    Write,
    Read,
    Crash,
    Partition,
    Heal,
    CutOffPicked,
    CrashPicked,
    Cancel,
}

/// Remembers what the user has tried, to suggest the next step.
#[derive(Default)]
pub struct ActionBar {
    root: NodeRef,
    last_value: u64,
    saw_crash: bool,
    saw_partition: bool,
    was_picking: bool,
    /// The cluster before the latest fault or repair, until a request starts or ends.
    before_fault: Option<Outage>,
}

impl Component for ActionBar {
    type Message = Button;
    type Properties = ActionBarProps;

    fn create(_: &Context<Self>) -> ActionBar {
        ActionBar::default()
    }

    fn update(&mut self, ctx: &Context<Self>, button: Button) -> bool {
        let props = ctx.props();
        let (view, picked) = (&*props.view, props.picked.as_deref().unwrap_or_default());
        let key = String::from(props.caps.demo_key);
        let crash = |node| Action::Do(SimAction::Crash(node));
        let actions = match button {
            Button::Write => {
                let used = if props.caps.reported {
                    writes(view)
                } else {
                    stored(view, &key)
                };
                self.last_value = self.last_value.max(used).saturating_add(1);
                let value = self.last_value.to_string();
                vec![request(props, Op::Put { key, value })]
            }
            Button::Read => vec![request(
                props,
                Op::Get {
                    key,
                    mode: ReadMode::default(),
                },
            )],
            Button::Crash => Vec::from_iter(crash_target(props).map(crash)),
            Button::Partition => vec![partition::begin(view)],
            Button::Heal => vec![Action::Do(SimAction::Heal)],
            Button::CutOffPicked => {
                Vec::from_iter(partition::cut_off(view, picked).map(Action::Do))
            }
            Button::CrashPicked => picked.iter().copied().map(crash).collect(),
            Button::Cancel => Vec::new(),
        };
        let done = props.picked.is_some().then_some(Action::Pick(None));
        let resume = props.resume.then_some(Action::Play(true));
        for action in actions.into_iter().chain(done).chain(resume) {
            props.act.emit(action);
        }
        false
    }

    fn changed(&mut self, ctx: &Context<Self>, old: &ActionBarProps) -> bool {
        let (view, before) = (&*ctx.props().view, Outage::of(&old.view));
        let progress = |view: &ClusterView| latest_operation(view).map(|op| (op.started, op.ended));
        if view.now < old.view.now || progress(view) != progress(&old.view) {
            self.before_fault = None;
        } else if before != Outage::of(view) {
            self.before_fault = Some(before);
        }
        true
    }

    fn view(&self, ctx: &Context<Self>) -> Html {
        let (props, view) = (ctx.props(), &*ctx.props().view);
        let (hint, suggested) = self.hint(props);
        let button = |id: &'static str, label: &str, button: Button, enabled: bool| {
            html! {
                <button data-action={id} class={classes!((id == suggested).then_some("primary"))} disabled={!enabled}
                    onclick={ctx.link().callback(move |_| button)}>{ label }</button>
            }
        };
        let can_crash =
            props.faults == Faults::All && props.look.allows(&Action::Do(SimAction::Crash(1)));
        let buttons = match &props.picked {
            Some(picked) => {
                let names: String = picked.iter().map(|id| format!(" S{id}")).collect();
                let separates = partition::cut_off(view, picked).is_some();
                html! { <>
                    { button("cut-off", t!("stage.cut_off", names).trim(), Button::CutOffPicked, separates) }
                    if can_crash && picked.len() > 1 {
                        { button("crash-picked", &t!("stage.crash_these", count = picked.len()), Button::CrashPicked, true) }
                    }
                    { button("cancel", t!("common.cancel"), Button::Cancel, true) }
                </> }
            }
            None => html! { <>
                if !view.clients.is_empty() {
                    { button("write", t!("stage.write"), Button::Write, true) }
                    { button("read", t!("stage.read"), Button::Read, true) }
                }
                if can_crash { { button("crash", t!("stage.crash"), Button::Crash, crash_target(props).is_some()) } }
                { button("partition", t!("stage.partition"), Button::Partition, view.nodes.len() > 1) }
                { button("heal", t!("stage.heal"), Button::Heal, !view.cuts.is_empty() || !view.clogs.is_empty()) }
            </> },
        };
        let fault = self
            .before_fault
            .as_ref()
            .map(|before| Outage::of(view).describe(before));
        let latest = latest_operation(view).filter(|_| fault.is_none());
        html! {
            <div ref={&self.root} class={classes!("action-bar", props.picked.is_some().then_some("picking"))}>
                <p class="result" role="status" translate="no" data-outcome={latest.and_then(|op| op.outcome.clone())}>
                    { latest.map(result).or(fault).unwrap_or_default() }</p>
                <div role="group" aria-label={t!("stage.actions")}>{ buttons }</div>
                <p class="suggestion">{ hint }</p>
            </div>
        }
    }

    fn rendered(&mut self, ctx: &Context<Self>, _: bool) {
        let props = ctx.props();
        self.saw_crash |= crashed(&props.view) > 0;
        self.saw_partition |= !props.view.cuts.is_empty();
        let picking = props.picked.is_some();
        if std::mem::replace(&mut self.was_picking, picking) != picking {
            self.focus(if picking { "cut-off" } else { "partition" });
        }
    }
}

impl ActionBar {
    fn focus(&self, action: &str) -> Option<()> {
        let selector = format!("[data-action={action}]");
        let button = self
            .root
            .cast::<Element>()?
            .query_selector(&selector)
            .ok()??;
        button.dyn_ref::<HtmlElement>()?.focus().ok()
    }

    /// What to try next, and the name of the button that does it.
    fn hint(&self, props: &ActionBarProps) -> (&'static str, &'static str) {
        let view = &*props.view;
        let (down, latest) = (crashed(view), latest_operation(view));
        if props.picked.is_some() {
            (t!("stage.hint_pick"), "cut-off")
        } else if !props.look.suggestions {
            ("", "")
        } else if !view.cuts.is_empty() {
            (t!("stage.hint_heal"), "heal")
        } else if 2 * down >= view.nodes.len() {
            (t!("stage.hint_restart"), "")
        } else if offers::newest_leader(view).is_none() {
            (t!("stage.hint_election"), "")
        } else if latest.is_none() && !view.clients.is_empty() {
            (t!("stage.hint_write"), "write")
        } else if latest.is_some_and(|op| op.ended.is_none()) {
            (t!("stage.hint_waiting"), "")
        } else if !self.saw_crash && props.faults == Faults::All {
            (t!("stage.hint_crash"), "crash")
        } else if !self.saw_partition {
            (t!("stage.hint_partition"), "partition")
        } else if latest.is_some_and(|op| op.mode.is_none()) {
            (t!("stage.hint_read"), "read")
        } else if down > 0 {
            (t!("stage.hint_restart"), "")
        } else {
            (t!("stage.hint_more"), "")
        }
    }
}

fn crashed(view: &ClusterView) -> usize {
    let nodes = view.nodes.iter();
    nodes
        .filter(|card| card.condition == NodeCondition::Crashed)
        .count()
}

/// The selected node if it is running, otherwise the leader.
fn crash_target(props: &ActionBarProps) -> Option<u64> {
    let runs = |id: &u64| offers::condition(&props.view, *id) != NodeCondition::Crashed;
    match props.selection {
        Selection::Node(id) if runs(&id) => Some(id),
        _ => offers::likely_leader(&props.view).filter(runs),
    }
}

/// The highest number that any node stores under `key`.
fn stored(view: &ClusterView, key: &str) -> u64 {
    let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
    let items = nodes
        .flat_map(|node| &node.store.items)
        .filter(|item| item.key == key);
    items
        .filter_map(|item| item.value.parse().ok())
        .max()
        .unwrap_or(0)
}

/// The number of writes so far. It stands in for [`stored`] where the view has no keys.
fn writes(view: &ClusterView) -> u64 {
    let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
    let revision = nodes.map(|node| node.store.revision).max();
    revision.unwrap_or(0).saturating_sub(1)
}

/// Sends `op` to the leader from an idle client.
fn request(props: &ActionBarProps, op: Op) -> Action {
    let view = &*props.view;
    // During a partition, tapping the old leader sends the request there.
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let mut nodes = running.filter_map(|card| card.view.as_ref());
    let selected =
        nodes.find(|node| node.role == Role::Leader && props.tapped == Some(Target::Node(node.id)));
    let target = selected.map(|node| node.id).or(offers::likely_leader(view));
    let idle = view.clients.iter().find(|client| client.current.is_none());
    match idle.map(|client| client.id).zip(target) {
        Some((client, node)) => Action::Do(SimAction::Ask { client, node, op }),
        None => Action::Toast(t!("stage.clients_busy").to_string()),
    }
}

fn latest_operation(view: &ClusterView) -> Option<&OperationView> {
    let clients = view.clients.iter();
    let operations = clients.filter_map(|client| client.current.as_ref().or(client.done.last()));
    operations.max_by_key(|op| op.started)
}

/// For example "put x=1 → committed".
fn result(op: &OperationView) -> String {
    let response = match (&op.answer, op.outcome.as_deref(), &op.mode) {
        (None, ..) => t!("stage.waiting", node = op.node),
        (_, Some("ok"), None) => t!("inspector.committed").to_string(),
        (Some(answer), ..) => op.read.as_ref().unwrap_or(answer).clone(),
    };
    cut(&format!("{} \u{2192} {response}", op.text), MAX_RESULT)
}
