//! One key: its value whole, and changing, creating or deleting it.

use super::ask::{Change, Conflict, Outcome, decode, key};
use super::lines;
use crate::action::Action;
use crate::share::can_copy;
use js_sys::encode_uri_component;
use raftwerk_wire::client::Item;
use std::cell::RefCell;
use std::rc::Rc;
use web_sys::{HtmlElement, HtmlInputElement, HtmlTextAreaElement};
use yew::prelude::*;

/// Bytes of a value that is not text, as they are printed.
const HEX: usize = 512;
/// Bytes on a line of them.
const LINE: usize = 16;

/// Props of [`Editor`].
#[derive(Properties, PartialEq)]
pub struct EditorProps {
    /// The key as it was read; `None`: a new one.
    pub item: Option<Rc<Item>>,
    /// Why nothing can be changed now, if so.
    pub lock: Option<&'static str>,
    /// Whether the past is on the stage.
    pub past: bool,
    /// Goes back to the keys, with what was done.
    pub close: Callback<Option<String>>,
    /// What to do.
    pub act: Callback<Action>,
}

/// What happens to the editor.
pub enum Msg {
    Name(String),
    /// The text field has changed.
    Text(String),
    /// Asks whether the key shall really be deleted, or no longer.
    Sure(bool),
    /// Writes the value or deletes the key, if it has this revision.
    Send(Deed, u64),
    Ended(Deed, Outcome),
    /// Goes on with what is there now.
    Take(Rc<Item>),
}

/// What is done to the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Deed {
    Save,
    Delete,
}

/// The value and what can be done with it.
pub struct Editor {
    /// The key as it was read last.
    item: Option<Rc<Item>>,
    name: String,
    /// The value with its own line ends, which the text field does not have.
    text: String,
    sure: bool,
    sent: bool,
    wrong: Option<String>,
    /// Why a change was not done, and which.
    conflict: Option<(Conflict, Deed)>,
    back: NodeRef,
}

/// What was typed and not saved yet.
#[derive(Clone)]
pub struct Draft {
    /// The key as it was read; `None`: a new one.
    pub item: Option<Rc<Item>>,
    name: String,
    text: String,
}

thread_local! {
    /// Outlives the editor, which ends with every change of tab or layout.
    pub static DRAFT: RefCell<Option<Draft>> = const { RefCell::new(None) };
}

impl Component for Editor {
    type Message = Msg;
    type Properties = EditorProps;

    fn create(ctx: &Context<Editor>) -> Editor {
        let item = ctx.props().item.clone();
        let draft = DRAFT.with_borrow(Clone::clone);
        let Draft { item, name, text } = draft.unwrap_or_else(|| Draft {
            name: String::new(),
            text: item
                .as_ref()
                .map_or(String::new(), |item| item.value.clone()),
            item,
        });
        Editor {
            item,
            name,
            text,
            sure: false,
            sent: false,
            wrong: None,
            conflict: None,
            back: NodeRef::default(),
        }
    }

    fn rendered(&mut self, _: &Context<Editor>, first: bool) {
        if let Some(back) = self.back.cast::<HtmlElement>().filter(|_| first) {
            let _ = back.focus();
        }
    }

    fn update(&mut self, ctx: &Context<Editor>, msg: Msg) -> bool {
        let edits = matches!(msg, Msg::Name(_) | Msg::Text(_) | Msg::Take(_));
        match msg {
            // A conflict was about the key with the former name.
            Msg::Name(name) => (self.name, self.conflict) = (name, None),
            Msg::Text(field) => {
                let read = self.item.as_ref().map(|item| &item.value);
                self.text = match read.filter(|read| lines::shown(read) == field) {
                    // All edits were undone, also those that removed a line with its end.
                    Some(read) => read.clone(),
                    None => lines::edited(&self.text, &field),
                };
            }
            Msg::Sure(sure) => self.sure = sure,
            Msg::Send(deed, revision) => {
                let (link, change) = (ctx.link().clone(), self.change(deed, revision));
                (self.sent, self.sure, self.wrong, self.conflict) = (true, false, None, None);
                wasm_bindgen_futures::spawn_local(async move {
                    link.send_message(Msg::Ended(deed, change.send().await));
                });
            }
            Msg::Ended(deed, outcome) => {
                self.sent = false;
                match outcome {
                    Outcome::Done(at) => {
                        let did = match deed {
                            Deed::Save => "Written",
                            Deed::Delete => "Deleted",
                        };
                        ctx.props()
                            .close
                            .emit(Some(format!("{did} as revision {at}.")));
                    }
                    Outcome::Conflict(why) => self.conflict = Some((why, deed)),
                    Outcome::Failed(why) => self.wrong = Some(why),
                }
            }
            Msg::Take(there) => {
                (self.text, self.conflict) = (there.value.clone(), None);
                self.item = Some(there);
            }
        }
        if edits {
            DRAFT.set(Some(Draft {
                item: self.item.clone(),
                name: self.name.clone(),
                text: self.text.clone(),
            }));
        }
        true
    }

    fn view(&self, ctx: &Context<Editor>) -> Html {
        let close = ctx.props().close.reform(|_: MouseEvent| None);
        let title = self.item.as_ref().map_or("New key", |item| &item.key);
        html! { <>
            <div class="head">
                <button id="data-back" ref={self.back.clone()} onclick={close}>{ "\u{2190} Keys" }</button>
                <h3>{ title }</h3>
            </div>
            if let Some(item) = &self.item {
                <p class="soft">{ facts(item) }</p>
                if let Some(lease) = item.lease {
                    <p id="data-lease">{ format!(
                        "It belongs to lease {lease}, and is removed when that ends. Saving keeps the lease."
                    ) }</p>
                }
            }
            { self.value(ctx) }
            { self.buttons(ctx) }
            if self.sure { { self.question(ctx) } }
            if let Some(why) = &self.wrong { <p class="wrong" role="alert">{ why }</p> }
            if let Some((why, deed)) = &self.conflict { { conflict(ctx, why, *deed) } }
        </> }
    }
}

impl Editor {
    fn revision(&self) -> u64 {
        self.item.as_ref().map_or(0, |item| item.mod_revision)
    }

    fn change(&self, deed: Deed, revision: u64) -> Change {
        let item = self.item.as_deref();
        let lease = item.and_then(|item| item.lease);
        let (lease, range) = match &self.conflict {
            Some((Conflict::LeaseEnded(_), _)) if revision == 0 => (None, None),
            Some((Conflict::Deleted(range), _)) => (lease, range.clone()),
            _ => (lease, None),
        };
        Change {
            key: item.map_or_else(|| self.name.clone().into_bytes(), key),
            value: (deed == Deed::Save).then(|| self.text.clone()),
            revision,
            lease,
            range,
        }
    }

    /// The value in base64, if it is not text.
    fn coded(&self) -> Option<&String> {
        self.item.as_ref()?.value_base64.as_ref()
    }

    fn value(&self, ctx: &Context<Editor>) -> Html {
        let link = ctx.link();
        let onname = link.callback(|event: InputEvent| {
            Msg::Name(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let oninput = link.callback(|event: InputEvent| {
            Msg::Text(event.target_unchecked_into::<HtmlTextAreaElement>().value())
        });
        if let Some(coded) = self.coded() {
            return html! {
                <pre id="data-bytes" tabindex="0" aria-label="Value, in hexadecimal">
                    { hex(&decode(coded)) }</pre>
            };
        }
        html! { <>
            if self.item.is_none() {
                <input id="data-name" aria-label="Key" placeholder="Key" value={self.name.clone()}
                    oninput={onname} />
            }
            <textarea id="data-value" aria-label="Value" rows="8" spellcheck="false"
                readonly={self.sent || ctx.props().lock.is_some()} value={lines::shown(&self.text)} {oninput} />
        </> }
    }

    fn buttons(&self, ctx: &Context<Editor>) -> Html {
        let (link, props) = (ctx.link(), ctx.props());
        let revision = self.revision();
        let save = link.callback(move |_: MouseEvent| Msg::Send(Deed::Save, revision));
        let ask = link.callback(|_: MouseEvent| Msg::Sure(true));
        let arm = props.act.reform(|_: MouseEvent| Action::Arm(true));
        let is_new = self.item.is_none();
        html! {
            <div class="row">
                if props.lock.is_none() {
                    if self.coded().is_none() {
                        <button id="data-save" class="primary" onclick={save}
                            disabled={self.sent || is_new && self.name.is_empty()}>{ "Save" }</button>
                    }
                    if !is_new {
                        <button id="data-delete" disabled={self.sent} onclick={ask}>{ "Delete" }</button>
                    }
                } else if props.past {
                    <span class="soft">{ "Nothing can be changed while the past is on the stage." }</span>
                } else {
                    <button id="data-arm" onclick={arm}>{ "Arm controls" }</button>
                    <span class="soft">{ "to change the data." }</span>
                }
                if let Some(item) = &self.item { { out(item, &props.act) } }
            </div>
        }
    }

    fn question(&self, ctx: &Context<Editor>) -> Html {
        let revision = self.revision();
        let delete = ctx
            .link()
            .callback(move |_: MouseEvent| Msg::Send(Deed::Delete, revision));
        let keep = ctx.link().callback(|_: MouseEvent| Msg::Sure(false));
        html! {
            <div id="data-sure" class="row" role="alert">
                <b>{ "Delete this key from the cluster?" }</b>
                <button id="data-delete-it" onclick={delete}>{ "Delete it" }</button>
                <button onclick={keep}>{ "Keep it" }</button>
            </div>
        }
    }
}

/// What has become of the key, and what can be done now.
fn conflict(ctx: &Context<Editor>, why: &Conflict, deed: Deed) -> Html {
    let link = ctx.link();
    let again = |revision: u64, does: &'static str| {
        let onclick = link.callback(move |_: MouseEvent| Msg::Send(deed, revision));
        let disabled = ctx.props().lock.is_some();
        html! { <button id="data-mine" {onclick} {disabled}>{ does }</button> }
    };
    let gone = |what: String, does: &'static str| {
        html! {
            <div id="data-conflict" role="alert">
                <p><b>{ what }</b></p>
                if deed == Deed::Save { { again(0, does) } }
            </div>
        }
    };
    let there = match why {
        Conflict::Changed(there) => there,
        Conflict::Deleted(_) => {
            let what = "Not done: somebody has deleted this key since.";
            return gone(what.to_string(), "Create it again");
        }
        Conflict::LeaseEnded(lease) => {
            let what = format!("Not done: lease {lease} has ended since, and the key is gone.");
            return gone(what, "Create it again, without a lease");
        }
    };
    let does = match deed {
        Deed::Save => "Save mine instead",
        Deed::Delete => "Delete it all the same",
    };
    let take = {
        let there = there.clone();
        link.callback(move |_: MouseEvent| Msg::Take(there.clone()))
    };
    let revision = there.mod_revision;
    let lease = there
        .lease
        .map(|lease| format!(" belongs to lease {lease}, and"));
    let lease = lease.unwrap_or_default();
    let bytes = there.value_base64.as_ref().map(|coded| hex(&decode(coded)));
    html! {
        <div id="data-conflict" role="alert">
            <p><b>{ format!("Not done: the key has changed since. Revision {revision}{lease} is:") }</b></p>
            <pre tabindex="0">{ bytes.unwrap_or_else(|| lines::shown(&there.value)) }</pre>
            <div class="row">
                { again(revision, does) }
                <button id="data-theirs" onclick={take}>{ "Take this one" }</button>
            </div>
        </div>
    }
}

fn facts(item: &Item) -> String {
    let coded = item.value_base64.as_ref();
    let bytes = coded.map_or(item.value.len(), |coded| decode(coded).len());
    let (now, first) = (item.mod_revision, item.create_revision);
    format!(
        "Revision {now}, version {} since revision {first}, {bytes} bytes.",
        item.version
    )
}

/// The first bytes, as they are printed for people who read such things.
fn hex(bytes: &[u8]) -> String {
    let line = |line: &[u8]| -> String {
        let codes = line.iter().map(|byte| format!("{byte:02x} "));
        codes.collect::<String>() + "\n"
    };
    let shown = &bytes[..bytes.len().min(HEX)];
    let mut text: String = shown.chunks(LINE).map(line).collect();
    if bytes.len() > HEX {
        text += "\u{2026}";
    }
    text
}

/// Copies the value, or saves it as a file.
fn out(item: &Rc<Item>, act: &Callback<Action>) -> Html {
    let address = match &item.value_base64 {
        Some(coded) => format!("data:application/octet-stream;base64,{coded}"),
        None => {
            let text = String::from(encode_uri_component(&item.value));
            format!("data:text/plain;charset=utf-8,{text}")
        }
    };
    let copy = {
        let item = item.clone();
        act.reform(move |_: MouseEvent| {
            if let Some(window) = web_sys::window() {
                let _ = window.navigator().clipboard().write_text(&item.value);
            }
            Action::Toast("Copied.".to_string())
        })
    };
    let name = item.key.replace('/', "-");
    html! { <>
        if can_copy() && item.value_base64.is_none() {
            <button id="data-copy" onclick={copy}>{ "Copy" }</button>
        }
        <a id="data-file" href={address} download={name}>{ "Save as a file" }</a>
    </> }
}
