//! The page Data of Live: the keys of the cluster in folders, a search, and beside them one key (`item`).
//!
//! The prefix and the key come from the address ([`DataLocation`]). The node finds folders, counts and matches,
//! so the page never holds more than a page of them. It asks by the clock and not when the cluster
//! reports a write, so its work does not grow with the rate of writes.

mod bytes;
mod change;
mod diff;
mod item;
mod json;
mod lease;
mod line_endings;
mod list;
mod query;
mod value;

use crate::app::action::Action;
use crate::live::requests::{encode, encode_bytes};
use crate::text::t;
use item::KeyDetails;
use list::{ListMode, ListQuery, ListResult};
use query::{PollHandle, Query, QueryError, QueryResult};
use wasm_bindgen::JsCast;
use web_sys::{HtmlElement, HtmlInputElement};
use yew::prelude::*;

/// Pause after a letter of the search (milliseconds).
const TYPING: f64 = 150.0;

/// What Data shows, as the address holds it: texts in which odd bytes are written as `\xff`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataLocation {
    /// What the listed keys begin with.
    pub prefix: String,
    /// The key that is open; an empty one is a new key.
    pub key: Option<String>,
}

impl DataLocation {
    /// From the parameters `data` and `key`. A key alone is shown in its folder.
    #[must_use]
    pub fn read(prefix: Option<String>, key: Option<String>) -> Option<DataLocation> {
        let folder = |key: &String| key[..key.rfind('/').map_or(0, |at| at + 1)].to_string();
        let prefix = prefix.or_else(|| key.as_ref().map(folder))?;
        Some(DataLocation { prefix, key })
    }

    /// A folder.
    fn of(prefix: &[u8]) -> DataLocation {
        let prefix = bytes::escape_key(prefix);
        DataLocation { prefix, key: None }
    }

    /// The same list, with a key open or with none.
    fn with(&self, key: Option<&[u8]>) -> DataLocation {
        let (prefix, key) = (self.prefix.clone(), key.map(bytes::escape_key));
        DataLocation { prefix, key }
    }
}

/// Props of [`Data`], and of the key in it.
#[derive(Clone, Properties)]
pub struct DataProps {
    pub location: DataLocation,
    /// Whether changes are unlocked.
    pub unlocked: bool,
    /// Whether a moment of the past is chosen on the page Cluster.
    pub past: bool,
    pub dispatch: Callback<Action>,
}

impl PartialEq for DataProps {
    fn eq(&self, other: &DataProps) -> bool {
        (&self.location, self.unlocked, self.past) == (&other.location, other.unlocked, other.past)
    }
}

impl DataProps {
    /// A real link, so that it can be copied or opened in another tab. A plain click stays in the page.
    fn link(&self, to: DataLocation, class: &'static str, inner: Html) -> Html {
        let mut href = format!("?mode=live&data={}", encode(&to.prefix));
        if let Some(key) = &to.key {
            href += &format!("&key={}", encode(key));
        }
        let (act, key) = (self.dispatch.clone(), to.key.clone());
        let current = (to == self.location).then_some("true");
        let onclick = Callback::from(move |event: MouseEvent| {
            if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
                event.prevent_default();
                act.emit(Action::Browse(to.clone()));
            }
        });
        html! { <a {href} {class} data-key={key} aria-current={current} {onclick}>{ inner }</a> }
    }
}

/// A button; one function for all of them is less code for the page.
fn button(id: &'static str, text: &'static str, does: Option<Callback<MouseEvent>>) -> Html {
    html! { <button {id} disabled={does.is_none()} onclick={does}>{ text }</button> }
}

/// One of several buttons, of which one is pressed.
fn choice(text: &'static str, is_chosen: bool, onclick: Callback<MouseEvent>) -> Html {
    let pressed = if is_chosen { "true" } else { "false" };
    html! { <button class="toggle" data-choice={text} aria-pressed={pressed} {onclick}>{ text }</button> }
}

/// Says why something could not be read.
fn failed(failure: &QueryError) -> Html {
    let next = match failure.status {
        401 => t!("data.sign_in_again"),
        _ if failure.is_final() => "",
        _ => t!("data.retrying"),
    };
    let text = t!("data.failed", why = failure.message, next);
    html! { <p class="wrong" role="alert">{ text }</p> }
}

/// Moves the focus to the first of these that is on the page.
fn focus(selectors: &[&str]) {
    let document = web_sys::window().and_then(|window| window.document());
    let find = |css: &&str| document.as_ref()?.query_selector(css).ok()?;
    if let Some(element) = selectors.iter().find_map(find) {
        let _ = element.unchecked_into::<HtmlElement>().focus();
    }
}

/// What happens to the page.
pub enum Msg {
    Find(String),
    /// Search values, too, or no longer.
    Values,
    Show(ListMode),
    /// To the next page, or to the one before.
    ChangePage(bool),
    Response(QueryResult),
}

/// The page.
#[derive(Default)]
pub struct Data {
    wanted: ListQuery,
    /// The last answer. It stays until the next one arrives, also if other keys are wanted by now.
    listed: Option<ListResult>,
    failure: Option<QueryError>,
    following: Option<PollHandle>,
    /// What had the focus is about to leave the page: this gets it.
    focus: Option<String>,
}

impl Component for Data {
    type Message = Msg;
    type Properties = DataProps;

    fn create(ctx: &Context<Data>) -> Data {
        let mut data = Data::default();
        data.begin(ctx, 0.0);
        data
    }

    fn changed(&mut self, ctx: &Context<Data>, old: &DataProps) -> bool {
        let spot = &ctx.props().location;
        if spot.prefix != old.location.prefix {
            self.begin(ctx, 0.0);
        }
        if spot.key.is_none() && *spot != old.location {
            let key = old.location.key.as_deref().unwrap_or_default();
            self.focus = Some(format!("#data-keys [href$='&key={}']", encode(key)));
        }
        true
    }

    fn update(&mut self, ctx: &Context<Data>, msg: Msg) -> bool {
        match msg {
            Msg::Find(text) => {
                self.wanted.search = text;
                self.begin(ctx, TYPING);
            }
            Msg::Values => {
                self.wanted.values ^= true;
                self.begin(ctx, 0.0);
            }
            Msg::Show(show) => {
                self.wanted.mode = show;
                if show == ListMode::Folders {
                    self.wanted.search.clear();
                }
                self.begin(ctx, 0.0);
            }
            Msg::ChangePage(on) => {
                let Some(listed) = self.listed.as_ref().filter(|_| !self.waits()) else {
                    return false;
                };
                match listed.next().filter(|_| on) {
                    Some(start) => self.wanted.page_cursors.push(start),
                    None => drop(self.wanted.page_cursors.pop()),
                }
                self.ask(ctx, 0.0);
            }
            Msg::Response(Ok(page)) => {
                let before = self.listed.as_ref().filter(|_| !self.waits());
                let before = before.map(|listed| listed.page.clone());
                if self.failure.take().is_none() && before.as_ref() == Some(&page) {
                    return false;
                }
                let wanted = self.wanted.clone();
                self.listed = Some(ListResult {
                    query: wanted,
                    page,
                    previous: before,
                });
            }
            Msg::Response(Err(failure)) => {
                self.failure = Some(failure);
                if self.waits() {
                    self.listed = None;
                }
            }
        }
        true
    }

    fn rendered(&mut self, _: &Context<Data>, _: bool) {
        if let Some(row) = self.focus.take() {
            focus(&[&row, "#data-path"]);
        }
    }

    fn view(&self, ctx: &Context<Data>) -> Html {
        let (props, link) = (ctx.props(), ctx.link());
        let turn = link.callback(Msg::ChangePage);
        let key = props.location.key.clone();
        let busy = (self.waits() && self.failure.is_none()).then_some("true");
        html! {
            <div class={classes!("data", key.is_some().then_some("with-key"))}>
                <section class="keys" aria-label={t!("data.keys")} aria-busy={busy}>
                    <div class="heading">
                        { list::path(props) }
                        { props.link(props.location.with(Some(b"")), "new", t!("data.new_key").into()) }
                    </div>
                    { self.search(ctx) }
                    if props.past {
                        <p class="note">{ t!("data.current_only") }</p>
                    }
                    { for self.failure.iter().map(failed) }
                    { for self.listed.iter().map(|listed| listed.view(props, &turn)) }
                </section>
                { for key.map(|key| html! { <KeyDetails {key} ..props.clone() /> }) }
            </div>
        }
    }
}

impl Data {
    /// Whether the list is not the one that is wanted.
    fn waits(&self) -> bool {
        self.listed.as_ref().map(|listed| &listed.query) != Some(&self.wanted)
    }

    /// Asks for the first page.
    fn begin(&mut self, ctx: &Context<Data>, delay: f64) {
        self.wanted.prefix = bytes::unescape_key(&ctx.props().location.prefix);
        self.wanted.page_cursors.clear();
        self.ask(ctx, delay);
    }

    fn ask(&mut self, ctx: &Context<Data>, delay: f64) {
        let wanted = &self.wanted;
        let mut which = format!("&show={}", wanted.effective_mode().parameter());
        if !wanted.search.is_empty() {
            let find = encode_bytes(&bytes::unescape_key(&wanted.search));
            which += &format!("&contains={find}&values={}", wanted.values);
        }
        let cursor = wanted.page_cursors.last().map(|start| start.0.clone());
        let question = Query::list(&wanted.prefix, &which, cursor);
        self.following = Some(question.poll(delay, ctx.link().callback(Msg::Response)));
    }

    fn search(&self, ctx: &Context<Data>) -> Html {
        let link = ctx.link();
        let oninput = link.callback(|event: InputEvent| {
            Msg::Find(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let hint = match &*ctx.props().location.prefix {
            "" => t!("data.search").to_string(),
            prefix => t!("data.search_in", prefix),
        };
        let show = |show: ListMode| {
            let onclick = link.callback(move |_| Msg::Show(show));
            choice(show.name(), show == self.wanted.effective_mode(), onclick)
        };
        html! {
            <div class="row search">
                <input id="data-find" type="search" spellcheck="false" autocapitalize="off"
                    placeholder={hint.clone()} aria-label={hint} value={self.wanted.search.clone()} {oninput} />
                <label class="check">
                    <input id="data-values" type="checkbox" checked={self.wanted.values}
                        onchange={link.callback(|_| Msg::Values)} />
                    { t!("data.include_values") }
                </label>
                <div class="choices" role="group" aria-label={t!("data.list_mode")}>
                    { for [ListMode::Folders, ListMode::Keys, ListMode::Deleted].map(show) }
                </div>
            </div>
        }
    }
}
