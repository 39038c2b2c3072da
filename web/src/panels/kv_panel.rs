//! The Clients panel: a form for key-value requests, and their results.
//!
//! A request is a recorded action of the playground. A write that gets no response is shown as having
//! an unknown outcome.

mod results;

pub use results::operations;

use crate::base::handle::Handle;
use crate::base::text::{UserError, t};
use crate::model::action::{Action, Selection};
use crate::panels::panel::PanelProps;
use crate::widgets::dropdown::Dropdown;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// The form's text fields. They are uncontrolled, and are read on submit.
#[derive(Clone, Default, PartialEq)]
struct Form {
    key: NodeRef,
    value: NodeRef,
    expect: NodeRef,
    draft: Handle<Draft>,
}

/// The form's contents, preserved while another tab is shown.
#[derive(Clone)]
pub struct Draft {
    op: String,
    client: u64,
    key: String,
    value: String,
    expect: String,
}

impl Default for Draft {
    fn default() -> Draft {
        Draft {
            op: "put".to_string(),
            client: 1,
            key: "x".to_string(),
            value: "1".to_string(),
            expect: String::new(),
        }
    }
}

/// The values of the dropdowns.
#[derive(Clone)]
struct Selectors {
    op: UseStateHandle<String>,
    on_op_change: Callback<String>,
    client: UseStateHandle<u64>,
    on_client_change: Callback<String>,
    node: UseStateHandle<Option<u64>>,
    read_mode: UseStateHandle<ReadMode>,
}

impl Selectors {
    /// The selected client, or the first one if the current run does not have it.
    fn client(&self, view: &ClusterView) -> u64 {
        let all = || view.clients.iter().map(|client| client.id);
        let chosen = all().find(|id| *id == *self.client);
        chosen.or_else(|| all().next()).unwrap_or(*self.client)
    }

    /// The selected node, if the current run has it.
    fn node(&self, view: &ClusterView) -> Option<u64> {
        (*self.node).filter(|id| view.nodes.iter().any(|card| card.id == *id))
    }
}

#[hook]
fn use_selectors(selection: Selection, draft: &Handle<Draft>) -> Selectors {
    let op = use_state(|| draft.borrow().op.clone());
    let client = use_state(|| draft.borrow().client);
    let node = use_state(|| None);
    let read_mode = use_state(ReadMode::default);
    let on_op_change = {
        let draft = draft.clone();
        let op = op.clone();
        Callback::from(move |chosen: String| {
            draft.borrow_mut().op.clone_from(&chosen);
            op.set(chosen);
        })
    };
    let on_client_change = {
        let draft = draft.clone();
        let client = client.clone();
        Callback::from(move |chosen: String| {
            let chosen = chosen.parse().unwrap_or(1);
            draft.borrow_mut().client = chosen;
            client.set(chosen);
        })
    };
    {
        // Follow the app's selection when it is a client.
        let client = client.clone();
        use_effect_with(selection, move |selection| {
            if let Selection::Client(id) = selection {
                client.set(*id);
            }
        });
    }
    Selectors {
        op,
        on_op_change,
        client,
        on_client_change,
        node,
        read_mode,
    }
}

/// The form's inputs, restored from the draft whenever the form appears.
#[hook]
fn use_form(shown: bool, draft: &Handle<Draft>) -> Rc<Form> {
    let form = use_memo((), |()| Form {
        draft: draft.clone(),
        ..Form::default()
    });
    {
        let form = form.clone();
        use_effect_with(shown, move |_| {
            let draft = form.draft.borrow().clone();
            let texts = [draft.key, draft.value, draft.expect];
            let fields = [&form.key, &form.value, &form.expect];
            for (field, text) in fields.into_iter().zip(texts) {
                if let Some(input) = field.cast::<HtmlInputElement>() {
                    input.set_value(&text);
                }
            }
        });
    }
    form
}

/// The Clients panel.
#[function_component]
pub fn KvPanel(props: &PanelProps) -> Html {
    let form = use_form(!props.view.clients.is_empty(), &props.draft);
    let selected = use_selectors(props.selection, &props.draft);
    let error = use_state(|| None::<String>);
    if props.view.clients.is_empty() {
        return html! {
            <section class="kv panel">
                <p class="empty">{ t!("kv.no-clients") }</p>
            </section>
        };
    }
    let op = &selected.op;
    let client = selected.client(&props.view);
    let mut clients = props.view.clients.iter();
    let is_busy = clients.any(|other| other.id == client && other.current.is_some());
    let onsubmit = submit(props, &form, &selected, &error);
    let oninput = {
        let form = form.clone();
        Callback::from(move |_: InputEvent| save_draft(&form))
    };
    html! {
        <section class="kv panel" aria-label={t!("panel.clients")}>
            <form {onsubmit} {oninput} autocomplete="off">
                { selectors(props, &selected) }
                { text_fields(&form, op) }
                <div class="send">
                    <button id="kv-send" class="primary" type="submit" disabled={is_busy || props.past}>
                        { t!("kv.send") }</button>
                    <span class="soft">
                        if is_busy {
                            { t!("kv.busy", client) }
                        } else {
                            { op_hint(op) }
                        }
                    </span>
                </div>
                if let Some(reason) = &*error { <p class="wrong" role="alert">{ reason }</p> }
            </form>
            { results::list(props) }
        </section>
    }
}

/// The submit handler. It sends the request or shows a validation error.
fn submit(
    props: &PanelProps,
    form: &Rc<Form>,
    selected: &Selectors,
    error: &UseStateHandle<Option<String>>,
) -> Callback<SubmitEvent> {
    let form = form.clone();
    let selected = selected.clone();
    let error = error.clone();
    let dispatch = props.dispatch.clone();
    let view = props.view.clone();
    Callback::from(move |event: SubmitEvent| {
        event.prevent_default();
        match parse_form(&form, &selected, &view) {
            Ok(action) => {
                error.set(None);
                dispatch.emit(Action::Intervene(action));
                increment_value(&form);
                save_draft(&form);
            }
            Err(err) => error.set(Some(err.to_string())),
        }
    })
}

/// The dropdowns for client, operation, node and read mode. Class `cN` spans N grid columns.
fn selectors(props: &PanelProps, selected: &Selectors) -> Html {
    let op = selected.op.as_str();
    let clients = Vec::from_iter(props.view.clients.iter().map(|client| {
        let id = client.id;
        (id.to_string(), format!("{} {id}", t!("client.name")))
    }));
    let options = |all: &[(&str, &str)]| {
        let owned = all.iter();
        Vec::from_iter(owned.map(|(value, label)| (value.to_string(), label.to_string())))
    };
    let ops = options(&[
        ("put", "put"),
        ("get", "get"),
        ("delete", "delete"),
        ("cas", t!("kv.cas")),
    ]);
    let read_modes = options(&[
        ("leader", t!("kv.leader")),
        ("follower", t!("kv.follower")),
        ("quorum", t!("kv.quorum")),
        ("lease", "lease"),
        ("stale", t!("kv.stale")),
    ]);
    let shortcuts = [
        (t!("kv.write"), Shortcut::Write),
        (t!("kv.read"), Shortcut::Read),
    ];
    let shortcuts = shortcuts
        .map(|(label, key)| shortcuts::tooltip(label, key))
        .join(", ");
    let node = selected.node.clone();
    let on_node_change = Callback::from(move |id: String| node.set(id.parse().ok()));
    let read_mode = selected.read_mode.clone();
    let on_mode_change = Callback::from(move |name: String| {
        read_mode.set(ReadMode::parse(&name).unwrap_or_default());
    });
    html! { <>
        <label class="c2">{ "Client" }
            <Dropdown id="kv-client" options={clients} current={selected.client(&props.view).to_string()} on_change={&selected.on_client_change} />
        </label>
        <label class="c4">{ "Operation" }
            <Dropdown id="kv-op" options={ops} current={op.to_string()} on_change={&selected.on_op_change} title={shortcuts} />
        </label>
        <label class="c2">{ t!("kv.node") }
            <Dropdown id="kv-node" options={props.node_options(t!("kv.leader"))} on_change={on_node_change} title={t!("kv.node-hint")}
                current={selected.node(&props.view).map_or_default(|id| id.to_string())} />
        </label>
        <label class="c2" hidden={op != "get"}>{ t!("kv.read") }
            <Dropdown id="kv-read" options={read_modes} current={selected.read_mode.name()} on_change={on_mode_change}
                title={shortcuts::tooltip(t!("kv.read-mode"), Shortcut::ReadMode)} />
        </label>
    </> }
}

/// The key, expected value and value fields. Those that `op` does not use are hidden.
fn text_fields(form: &Form, op: &str) -> Html {
    // Class `cN` spans N grid columns.
    let (width_class, hide_value) = match op {
        "put" => ("c2", false),
        "cas" => ("c6", false),
        _ => ("c2", true),
    };
    html! { <>
        <label class={if op == "delete" { "c4" } else { "c2" }}>{ t!("kv.key") }
            <input id="kv-key" ref={form.key.clone()}
                spellcheck="false" autocapitalize="off" autocorrect="off" />
        </label>
        <label class="c2" hidden={op != "cas"}>{ t!("kv.expect") }
            <input id="kv-expect" ref={form.expect.clone()} placeholder={t!("kv.absent")} spellcheck="false" autocapitalize="off" autocorrect="off" />
        </label>
        <label class={width_class} hidden={hide_value}>{ t!("kv.value") }
            <input id="kv-value" ref={form.value.clone()}
                spellcheck="false" autocapitalize="off" autocorrect="off" />
        </label>
    </> }
}

fn op_hint(op: &str) -> &'static str {
    match op {
        "cas" => t!("kv.cas-hint"),
        "delete" => t!("kv.delete-hint"),
        "get" => t!("kv.get-hint"),
        _ => "",
    }
}

/// The value of a text input.
fn text(field: &NodeRef) -> String {
    field
        .cast::<HtmlInputElement>()
        .map_or_else(String::new, |input| input.value())
}

fn save_draft(form: &Form) {
    let mut draft = form.draft.borrow_mut();
    draft.key = text(&form.key);
    draft.value = text(&form.value);
    draft.expect = text(&form.expect);
}

/// Builds and validates a request from the form.
fn parse_form(
    form: &Form,
    selected: &Selectors,
    view: &ClusterView,
) -> Result<SimAction, UserError> {
    let client = selected.client(view);
    let key = text(&form.key);
    let value = text(&form.value);
    let expect = Some(text(&form.expect)).filter(|text| !text.is_empty());
    let op = match selected.op.as_str() {
        "get" => {
            let mode = *selected.read_mode;
            Op::Get { key, mode }
        }
        "delete" => Op::Delete { key },
        "cas" => Op::CompareAndSet { key, expect, value },
        _ => Op::Put { key, value },
    };
    crate::model::request::validate(&op).map_err(UserError::new)?;
    let node = selected.node(view).or_else(|| default_node(view, client));
    let node = node.ok_or_else(|| UserError::new(t!("kv.no-node")))?;
    Ok(SimAction::Request { client, node, op })
}

/// The node that a client contacts by default: its last known leader. Otherwise, clients are spread
/// over the nodes.
fn default_node(view: &ClusterView, client: u64) -> Option<u64> {
    let known_leader = view.clients.iter().find(|other| other.id == client);
    let known_leader = known_leader.and_then(|client| client.leader);
    let fallback = || {
        let index = (client - 1).checked_rem(view.nodes.len() as u64)?;
        view.nodes.get(index as usize).map(|card| card.id)
    };
    known_leader.or_else(fallback)
}

/// Increments a numeric value after each request, so that successive writes are distinguishable.
fn increment_value(form: &Form) {
    if let Some(input) = form.value.cast::<HtmlInputElement>()
        && let Ok(number) = input.value().parse::<u32>()
    {
        input.set_value(&number.saturating_add(1).to_string());
    }
}
