//! Clients of the key-value store: what they ask, which node, how long they wait, and the answer.
//!
//! In the playground an operation is an intervention of the run; in live mode it is an HTTP
//! request to the node chosen. A write without an answer has an unknown outcome, and says so.

mod answers;

pub use answers::operations;

use crate::action::{Action, Selection};
use crate::cluster::Capabilities;
use crate::keys::{self, Does};
use crate::panel::PanelProps;
use crate::stage::offers::likely_leader;
use crate::text::t;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::ClusterView;
use std::cell::RefCell;
use std::rc::Rc;
use web_sys::{HtmlInputElement, HtmlSelectElement};
use yew::prelude::*;

/// The fields of the form. They keep their own text; it is read when something is sent.
#[derive(Clone, Default, PartialEq)]
struct Form {
    client: NodeRef,
    node: NodeRef,
    key: NodeRef,
    value: NodeRef,
    expect: NodeRef,
    read: NodeRef,
}

/// What the form holds while it is out of sight, behind another tab.
#[derive(Clone)]
struct Draft {
    op: String,
    client: u64,
    key: String,
    value: String,
    expect: String,
}

thread_local! {
    static DRAFT: RefCell<Draft> = RefCell::new(Draft {
        op: "put".to_string(),
        client: 1,
        key: "x".to_string(),
        value: "1".to_string(),
        expect: String::new(),
    });
}

/// Keeps something of the form.
fn keep(change: impl FnOnce(&mut Draft)) {
    DRAFT.with_borrow_mut(change);
}

/// What is chosen in the form, and how that changes.
struct Choice {
    op: UseStateHandle<String>,
    onop: Callback<yew::Event>,
    client: UseStateHandle<u64>,
    onclient: Callback<yew::Event>,
}

impl Choice {
    /// The client that asks: the first one, if another run had the chosen one.
    fn client(&self, view: &ClusterView) -> u64 {
        let all = || view.clients.iter().map(|client| client.id);
        let chosen = all().find(|id| *id == *self.client);
        chosen.or_else(|| all().next()).unwrap_or(*self.client)
    }
}

#[hook]
fn use_choice(selection: Selection) -> Choice {
    let op = use_state(|| DRAFT.with_borrow(|draft| draft.op.clone()));
    let client = use_state(|| DRAFT.with_borrow(|draft| draft.client));
    let onop = {
        let op = op.clone();
        Callback::from(move |event: yew::Event| {
            let chosen = event.target_unchecked_into::<HtmlSelectElement>().value();
            keep(|draft| draft.op.clone_from(&chosen));
            op.set(chosen);
        })
    };
    let onclient = {
        let client = client.clone();
        Callback::from(move |event: yew::Event| {
            let chosen = event.target_unchecked_into::<HtmlSelectElement>().value();
            let chosen = chosen.parse().unwrap_or(1);
            keep(|draft| draft.client = chosen);
            client.set(chosen);
        })
    };
    {
        // A client that is selected elsewhere is the one to ask with.
        let client = client.clone();
        use_effect_with(selection, move |selection| {
            if let Selection::Client(id) = selection {
                client.set(*id);
            }
        });
    }
    Choice {
        op,
        onop,
        client,
        onclient,
    }
}

/// The fields of the form, with the texts that they held before another tab was in sight.
#[hook]
fn use_form(shown: bool) -> Rc<Form> {
    let form = use_memo((), |()| Form::default());
    {
        let form = form.clone();
        use_effect_with(shown, move |_| {
            let draft = DRAFT.with_borrow(Clone::clone);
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

/// The panel.
#[function_component]
pub fn KvPanel(props: &PanelProps) -> Html {
    let form = use_form(!props.view.clients.is_empty());
    let chosen = use_choice(props.selection);
    let wrong = use_state(|| None::<String>);
    if props.view.clients.is_empty() {
        return html! {
            <section class="kv panel">
                <p class="empty">{ t!("kv.no-clients") }</p>
            </section>
        };
    }
    let (op, client) = (&chosen.op, chosen.client(&props.view));
    let mut clients = props.view.clients.iter();
    let waits = clients.any(|c| c.id == client && c.current.is_some());
    let onsubmit = submit(props, &form, &chosen, &wrong);
    let oninput = {
        let form = form.clone();
        Callback::from(move |_: InputEvent| remember(&form))
    };
    html! {
        <section class="kv panel" aria-label={t!("panel.clients")}>
            <form {onsubmit} {oninput} autocomplete="off">
                { choices(props, &form, &chosen) }
                { texts(&form, op) }
                <div class="send">
                    <button id="kv-send" class="primary" type="submit" disabled={waits || props.past}>
                        { t!("kv.send") }</button>
                    <span class="soft">
                        if waits {
                            { t!("kv.busy", client) }
                        } else {
                            { note(op) }
                        }
                    </span>
                </div>
                if let Some(why) = &*wrong { <p class="wrong" role="alert">{ why }</p> }
            </form>
            { answers::list(props) }
        </section>
    }
}

/// Sends what the form says, or shows what is wrong with it.
fn submit(
    props: &PanelProps,
    form: &Rc<Form>,
    chosen: &Choice,
    wrong: &UseStateHandle<Option<String>>,
) -> Callback<SubmitEvent> {
    let (form, op, wrong) = (form.clone(), chosen.op.clone(), wrong.clone());
    let (act, view) = (props.act.clone(), props.view.clone());
    let client = chosen.client(&view);
    let caps = props.caps;
    Callback::from(move |event: SubmitEvent| {
        event.prevent_default();
        match read(&form, &op, client, &view, caps) {
            Ok(what) => {
                wrong.set(None);
                act.emit(Action::Do(what));
                next_value(&form);
                remember(&form);
            }
            Err(why) => wrong.set(Some(why)),
        }
    })
}

/// Client, operation and node.
fn choices(props: &PanelProps, form: &Form, chosen: &Choice) -> Html {
    let (op, client) = (chosen.op.as_str(), chosen.client(&props.view));
    let clients = props.view.clients.iter().map(|other| {
        html! {
            <option value={other.id.to_string()} selected={other.id == client}>
                { format!("{} {}", t!("client.name"), other.id) }</option>
        }
    });
    let nodes = props.view.nodes.iter().map(|card| {
        html! { <option value={card.id.to_string()}>{ format!("S{}", card.id) }</option> }
    });
    let ops = [
        ("put", "put"),
        ("get", "get"),
        ("delete", "delete"),
        ("cas", t!("kv.cas")),
    ];
    let asking = [(t!("kv.write"), Does::Write), (t!("kv.read"), Does::Read)];
    let asking = asking.map(|(word, key)| keys::tip(word, key)).join(", ");
    html! { <>
        <label class="c2">{ "Client" }
            <select id="kv-client" ref={form.client.clone()} onchange={chosen.onclient.clone()}>
                { for clients }
            </select>
        </label>
        <label class="c4">{ "Operation" }
            <select id="kv-op" onchange={chosen.onop.clone()} title={asking}>
                { for ops.iter().map(|(value, name)| html! {
                    <option value={*value} selected={*value == op}>{ *name }</option>
                }) }
            </select>
        </label>
        <label class="c2">{ t!("kv.node") }
            <select id="kv-node" ref={form.node.clone()} title={t!("kv.node-hint")}>
                <option value="" selected={true}>{ t!("kv.leader") }</option>
                { for nodes }
            </select>
        </label>
        <label class="c2" hidden={op != "get"}>{ t!("kv.read") }
            <select id="kv-read" ref={form.read.clone()}
                title={keys::tip(t!("kv.read-mode"), Does::ReadMode)}>
                <option value="leader" selected={true}>{ t!("kv.leader") }</option>
                <option value="follower">{ t!("kv.follower") }</option>
                <option value="quorum">{ t!("kv.quorum") }</option>
                <option value="lease">{ "lease" }</option>
                <option value="stale">{ t!("kv.stale") }</option>
            </select>
        </label>
    </> }
}

fn texts(form: &Form, op: &str) -> Html {
    let (width, no_value) = match op {
        "put" => ("c2", false),
        "cas" => ("c6", false),
        _ => ("c2", true),
    };
    html! { <>
        <label class={if op == "delete" { "c4" } else { "c2" }}>{ t!("kv.key") }
            <input id="kv-key" ref={form.key.clone()}
                spellcheck="false" autocapitalize="off" />
        </label>
        <label class="c2" hidden={op != "cas"}>{ t!("kv.expect") }
            <input id="kv-expect" ref={form.expect.clone()} placeholder={t!("kv.absent")} spellcheck="false" autocapitalize="off" />
        </label>
        <label class={width} hidden={no_value}>{ t!("kv.value") }
            <input id="kv-value" ref={form.value.clone()}
                spellcheck="false" autocapitalize="off" />
        </label>
    </> }
}

fn note(op: &str) -> &'static str {
    match op {
        "cas" => t!("kv.cas-hint"),
        "delete" => t!("kv.delete-hint"),
        "get" => t!("kv.get-hint"),
        _ => "",
    }
}

/// What a text field holds.
fn text(field: &NodeRef) -> String {
    field
        .cast::<HtmlInputElement>()
        .map_or_else(String::new, |input| input.value())
}

fn remember(form: &Form) {
    keep(|draft| {
        draft.key = text(&form.key);
        draft.value = text(&form.value);
        draft.expect = text(&form.expect);
    });
}

/// Reads the form.
fn read(
    form: &Form,
    op: &str,
    client: u64,
    view: &ClusterView,
    caps: Capabilities,
) -> Result<SimAction, String> {
    let choice = |field: &NodeRef| {
        field
            .cast::<HtmlSelectElement>()
            .map_or_else(String::new, |select| select.value())
    };
    let (key, value) = (text(&form.key), text(&form.value));
    let expect = Some(text(&form.expect)).filter(|text| !text.is_empty());
    let op = match op {
        "get" => {
            let mode = ReadMode::parse(&choice(&form.read)).unwrap_or_default();
            Op::Get { key, mode }
        }
        "delete" => Op::Delete { key },
        "cas" => Op::CompareAndSet { key, expect, value },
        _ => Op::Put { key, value },
    };
    crate::stage::request::validate(&op)?;
    let node = choice(&form.node).parse().ok();
    let node = node.or_else(|| asked(view, client, caps));
    let node = node.ok_or(t!("kv.no-node"))?;
    Ok(SimAction::Ask { client, node, op })
}

/// The node that a client asks by default: the leader it knows. Without one it asks any node; in
/// live mode, the newest leader in the picture.
fn asked(view: &ClusterView, client: u64, caps: Capabilities) -> Option<u64> {
    let believed = view.clients.iter().find(|other| other.id == client);
    let believed = believed.and_then(|client| client.leader);
    let any = || match (caps.reported, u64::try_from(view.nodes.len())) {
        (false, Ok(count)) if count > 0 => {
            let at = usize::try_from((client - 1) % count).ok()?;
            view.nodes.get(at).map(|card| card.id)
        }
        _ => likely_leader(view),
    };
    believed.or_else(any)
}

/// A number as value counts up, so that several writes can be told apart.
fn next_value(form: &Form) {
    if let Some(input) = form.value.cast::<HtmlInputElement>()
        && let Ok(number) = input.value().parse::<u32>()
    {
        input.set_value(&number.saturating_add(1).to_string());
    }
}
