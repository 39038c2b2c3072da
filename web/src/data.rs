//! The data of the live cluster: keys by prefix, page by page, each value whole, and changes to them.
//!
//! The list is asked for again when a node reports a newer revision, but never so often that it
//! costs more than a tenth of the time. Every change has a condition: the key is as it was read. It
//! changes only what was edited: the lease of the key stays, and so do its line ends (`lines`).

mod ask;
mod item;
mod lines;
mod page;

use crate::driver::real_now;
use crate::panel::PanelProps;
use gloo_timers::callback::Timeout;
use item::{DRAFT, Editor};
use page::{Page, Wanted};
use raftwerk_wire::client::Item;
use std::rc::Rc;
use web_sys::{HtmlInputElement, HtmlSelectElement};
use yew::prelude::*;

/// Shortest pause between two lists (milliseconds), and how many times longer than an answer took.
const PAUSE: f64 = 500.0;
const REST: f64 = 10.0;
/// Pause after a letter of the prefix (milliseconds).
const TYPING: u32 = 200;
/// Most characters of a value in the list.
const SHOWN: usize = 80;

/// What happens to the panel.
pub enum Msg {
    /// Other keys are wanted.
    Prefix(String),
    /// The newest data, or what a node has.
    Stale(bool),
    /// To the next page, or to the one before.
    Turn(bool),
    /// It is time to ask.
    Ask,
    /// The answer to a request.
    Answer(u64, Result<Box<Page>, String>),
    /// Look at a key; `None`: make a new one.
    Open(Option<Rc<Item>>),
    /// Back to the keys; with what was done, if anything was.
    Close(Option<String>),
}

/// The panel.
pub struct Data {
    prefix: String,
    stale: bool,
    /// Where this page begins, and before it where those before do.
    cursors: Vec<String>,
    page: Option<Page>,
    /// What changed since the page before was read, or what was done.
    news: String,
    wrong: Option<String>,
    /// Number of the last request: others are no longer of interest.
    request: u64,
    waits: bool,
    asked: f64,
    took: f64,
    timer: Option<Timeout>,
    open: Option<Option<Rc<Item>>>,
}

impl Component for Data {
    type Message = Msg;
    type Properties = PanelProps;

    fn create(ctx: &Context<Data>) -> Data {
        ctx.link().send_message(Msg::Ask);
        Data {
            prefix: String::new(),
            stale: false,
            cursors: Vec::new(),
            page: None,
            news: String::new(),
            wrong: None,
            request: 0,
            waits: false,
            asked: 0.0,
            took: 0.0,
            timer: None,
            open: DRAFT.with_borrow(|draft| Some(draft.as_ref()?.item.clone())),
        }
    }

    fn changed(&mut self, ctx: &Context<Data>, _: &PanelProps) -> bool {
        let nodes = ctx.props().view.nodes.iter();
        let newest = nodes.filter_map(|card| Some(card.view.as_ref()?.store.revision));
        let known = self.page.as_ref().map_or(0, |page| page.list.revision);
        let is_partitioned = self.page.as_ref().is_some_and(Page::is_partitioned);
        if (is_partitioned || newest.max() > Some(known)) && !self.waits && self.timer.is_none() {
            let pause = (REST * self.took).max(PAUSE);
            self.later(ctx, (self.asked + pause - real_now()).max(0.0) as u32);
        }
        true
    }

    fn update(&mut self, ctx: &Context<Data>, msg: Msg) -> bool {
        if matches!(msg, Msg::Prefix(_) | Msg::Stale(_) | Msg::Turn(_)) {
            // That news, and an answer that is on its way, are about other keys.
            self.news.clear();
            self.request += 1;
        }
        match msg {
            Msg::Prefix(prefix) => {
                (self.prefix, self.cursors) = (prefix, Vec::new());
                self.later(ctx, TYPING);
            }
            Msg::Stale(stale) => {
                self.stale = stale;
                self.ask(ctx);
            }
            Msg::Turn(on) => {
                let next = self.page.as_ref().and_then(|page| page.list.next.clone());
                match next.filter(|_| on) {
                    Some(next) => self.cursors.push(next),
                    None => drop(self.cursors.pop()),
                }
                self.page = None;
                self.ask(ctx);
            }
            Msg::Ask => self.ask(ctx),
            Msg::Answer(request, _) if request != self.request => return false,
            Msg::Answer(_, answer) => {
                self.waits = false;
                self.took = real_now() - self.asked;
                match answer {
                    Ok(page) => {
                        let before = self.page.as_ref();
                        if let Some(news) = before.and_then(|before| page.news_since(before)) {
                            self.news = news;
                        }
                        (self.page, self.wrong) = (Some(*page), None);
                    }
                    Err(why) => self.wrong = Some(why),
                }
            }
            Msg::Open(item) => (self.open, self.news) = (Some(item), String::new()),
            Msg::Close(done) => {
                self.open = None;
                DRAFT.set(None);
                if let Some(done) = done {
                    (self.news, self.page) = (done, None);
                    self.ask(ctx);
                }
            }
        }
        true
    }

    fn view(&self, ctx: &Context<Data>) -> Html {
        let props = ctx.props();
        if let Some(item) = &self.open {
            let close = ctx.link().callback(Msg::Close);
            return html! {
                <section class="data panel" aria-label="Data">
                    <Editor item={item.clone()} lock={props.lock()} past={props.past} {close}
                        act={props.act.clone()} />
                </section>
            };
        }
        html! {
            <section class="data panel" aria-label="Data">
                { self.form(ctx) }
                if props.past {
                    <p class="soft">{ "These are the keys of now, not of the moment on the stage." }</p>
                }
                <p id="data-source" class="soft" role="status">{ self.source() }</p>
                if let Some(why) = &self.wrong { <p class="wrong" role="alert">{ why }</p> }
                { self.list(ctx) }
            </section>
        }
    }
}

impl Data {
    fn later(&mut self, ctx: &Context<Data>, pause: u32) {
        let link = ctx.link().clone();
        self.timer = Some(Timeout::new(pause, move || link.send_message(Msg::Ask)));
    }

    fn ask(&mut self, ctx: &Context<Data>) {
        self.timer = None;
        self.request += 1;
        (self.waits, self.asked) = (true, real_now());
        let (link, request) = (ctx.link().clone(), self.request);
        let wanted = Wanted {
            prefix: self.prefix.clone(),
            cursor: self.cursors.last().cloned(),
            stale: self.stale,
        };
        wasm_bindgen_futures::spawn_local(async move {
            let answer = ask::list(wanted).await.map(Box::new);
            link.send_message(Msg::Answer(request, answer));
        });
    }

    fn form(&self, ctx: &Context<Data>) -> Html {
        let link = ctx.link();
        let oninput = link.callback(|event: InputEvent| {
            Msg::Prefix(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let onchange = link.callback(|event: Event| {
            let select = event.target_unchecked_into::<HtmlSelectElement>();
            Msg::Stale(select.value() == "stale")
        });
        let new = link.callback(|_: MouseEvent| Msg::Open(None));
        html! {
            <div class="row">
                <input id="data-prefix" type="search" placeholder="Keys that begin with"
                    aria-label="Keys that begin with" value={self.prefix.clone()} {oninput} />
                <select id="data-read" aria-label="How fresh" {onchange}>
                    <option value="leader" selected={!self.stale}>{ "newest" }</option>
                    <option value="stale" selected={self.stale}>{ "without a leader" }</option>
                </select>
                <button id="data-new" onclick={new}>{ "New key" }</button>
            </div>
        }
    }

    /// Where the list is from, and what is new in it.
    fn source(&self) -> String {
        match &self.page {
            Some(page) => format!("{} {}", page.source(), self.news),
            None if self.waits => format!("Asking. {}", self.news),
            None => String::new(),
        }
    }

    fn list(&self, ctx: &Context<Data>) -> Html {
        let Some(page) = &self.page else {
            return html! {};
        };
        let (link, list) = (ctx.link(), &page.list);
        if page.items.is_empty() && self.cursors.is_empty() {
            let text = if self.prefix.is_empty() {
                "No keys yet."
            } else {
                "No key begins with this."
            };
            return html! { <p class="empty">{ text }</p> };
        }
        let row = |item: &Rc<Item>| {
            let onclick = {
                let item = item.clone();
                link.callback(move |_: MouseEvent| Msg::Open(Some(item.clone())))
            };
            let value: String = item.value.chars().take(SHOWN).collect();
            html! {
                <li key={item.key.clone()}>
                    <button {onclick} data-key={item.key.clone()}>
                        <b title={item.key.clone()}>{ &item.key }</b>
                        <span class="mono">{ value }</span>
                        <small title="Revision that last changed it">{ item.mod_revision }</small>
                    </button>
                </li>
            }
        };
        let turn = |on: bool| link.callback(move |_: MouseEvent| Msg::Turn(on));
        html! { <>
            <ol id="data-keys">{ for page.items.iter().map(row) }</ol>
            if list.more || !self.cursors.is_empty() {
                <div class="row between">
                    <button id="data-before" disabled={self.cursors.is_empty()} onclick={turn(false)}>
                        { "Before" }</button>
                    <span class="soft">{ format!("Page {}", self.cursors.len() + 1) }</span>
                    <button id="data-next" disabled={!list.more} onclick={turn(true)}>
                        { "Next" }</button>
                </div>
            }
        </> }
    }
}
