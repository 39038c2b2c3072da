//! Live's Data tab: a searchable list of keys grouped by prefix. Beside it are the details of one key
//! (`item`) or an operation on many keys (`bulk`).
//!
//! The prefix and key come from the URL ([`DataLocation`]). The server computes folders, counts and
//! matches, so the browser holds only one page of results. The tab polls on a timer rather than after each
//! write, so its cost does not grow with the write rate.

mod bulk;
mod bytes;
mod change;
mod conflict;
mod diff;
mod item;
mod json;
mod lease;
mod line_endings;
mod list;
mod query;
mod unload;
mod upload;
mod value;

pub use bulk::Bulk;
pub use item::edits::Edits;

use crate::base::browser::find;
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::page::DataLocation;
use crate::source::live::requests::{encode, encode_bytes};
use bulk::{Row, Update};
use item::KeyDetails;
use list::{Checkboxes, ListMode, ListQuery, ListResult, PageDirection};
use query::{PollHandle, Query, QueryError, QueryResult};
use std::collections::BTreeSet;
use wasm_bindgen::JsCast;
use web_sys::{HtmlElement, HtmlInputElement};
use yew::prelude::*;

/// The delay between a keystroke in the search field and the query.
const SEARCH_DEBOUNCE_MS: f64 = 150.0;
/// Starts a query immediately.
const NO_DELAY: f64 = 0.0;

impl DataLocation {
    /// The location of a folder, with no key open.
    fn of(prefix: &[u8]) -> DataLocation {
        let prefix = bytes::escape_key(prefix);
        DataLocation { prefix, key: None }
    }

    /// The same list, with a key open or with none.
    fn with(&self, key: Option<&[u8]>) -> DataLocation {
        let prefix = self.prefix.clone();
        let key = key.map(bytes::escape_key);
        DataLocation { prefix, key }
    }
}

/// Props of [`Data`] and of the key details inside it.
#[derive(Clone, Properties)]
pub struct DataProps {
    pub location: DataLocation,
    /// Whether changes are unlocked.
    pub unlocked: bool,
    /// Whether the Cluster tab is showing history rather than the present.
    pub past: bool,
    /// The search text.
    pub search: String,
    /// The console that links open, if the page has left its own server.
    pub console_url: Option<String>,
    pub edits: Edits,
    pub bulk: Bulk,
    pub dispatch: Callback<Action>,
}

impl PartialEq for DataProps {
    fn eq(&self, other: &DataProps) -> bool {
        (&self.location, self.unlocked, self.past) == (&other.location, other.unlocked, other.past)
            && (&self.search, &self.console_url) == (&other.search, &other.console_url)
    }
}

impl DataProps {
    /// Returns `buttons` if changes are allowed. Otherwise explains why not, and offers to unlock.
    fn if_unlocked(&self, id: &'static str, purpose: &'static str, buttons: Html) -> Html {
        let hint = match (self.past, self.unlocked) {
            (true, _) => t!("data.history_read_only"),
            (_, false) => purpose,
            _ => return buttons,
        };
        html! { <>
            if self.past {
                <button class="to-now" onclick={self.dispatch.reform(|_| Action::End)}>{ t!("live.back_to_now") }</button>
            } else {
                { button(id, t!("lock.unlock"), Some(self.dispatch.reform(|_| Action::Unlock(true)))) }
            }
            <span class="soft">{ hint }</span>
        </> }
    }

    /// Marks a key whose edit is unfinished, unless it is open.
    fn edit_badge(&self, key: &[u8]) -> Html {
        let badge = self.edits.borrow().badge(key);
        let badge = badge.filter(|_| self.location.with(Some(key)) != self.location);
        html! { if let Some(text) = badge { <span class="badge unsaved">{ text }</span> } }
    }

    /// A real link, so that it can be copied or opened in another tab. A plain click stays in the page.
    fn link(&self, target: DataLocation, class: &'static str, inner: Html) -> Html {
        let page = self.console_url.as_deref().unwrap_or_default();
        let mut href = format!("{page}?mode=live&data={}", encode(&target.prefix));
        if let Some(key) = &target.key {
            href += &format!("&key={}", encode(key));
        }
        let dispatch = self.dispatch.clone();
        let key = target.key.clone();
        let current = (target == self.location).then_some("true");
        let onclick = Callback::from(move |event: MouseEvent| {
            if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
                event.prevent_default();
                dispatch.emit(Action::Browse(target.clone()));
            }
        });
        html! { <a {href} {class} data-key={key} aria-current={current} {onclick}>{ inner }</a> }
    }
}

/// A button that is disabled if it has no handler. Sharing one function keeps the Wasm binary small.
fn button(id: &'static str, text: &'static str, onclick: Option<Callback<MouseEvent>>) -> Html {
    html! { <button {id} disabled={onclick.is_none()} {onclick}>{ text }</button> }
}

/// A toggle button in a mutually exclusive group.
fn choice(text: &'static str, is_chosen: bool, onclick: Callback<MouseEvent>) -> Html {
    let pressed = if is_chosen { "true" } else { "false" };
    html! { <button class="toggle" data-choice={text} aria-pressed={pressed} {onclick}>{ text }</button> }
}

/// Renders a query error with advice on what happens next.
fn failed(failure: &QueryError) -> Html {
    let next = if failure.is_final() || failure.is_denied() {
        ""
    } else {
        t!("data.retrying")
    };
    let text = t!("data.failed", why = failure.message, next);
    html! { <p class="wrong" role="alert">{ text }</p> }
}

/// Focuses the first selector that matches an element.
fn focus(selectors: &[&str]) {
    if let Some(element) = selectors.iter().copied().find_map(find) {
        let _ = element.unchecked_into::<HtmlElement>().focus();
    }
}

/// The messages that update the Data tab.
pub enum Msg {
    Search(String),
    /// Toggles whether the search includes values.
    ToggleValues,
    SetMode(ListMode),
    ChangePage(PageDirection),
    Response(QueryResult),
    /// Selects these rows, or deselects them if all are selected.
    ToggleRows(Vec<Row>),
    Bulk(Update),
}

/// The Data tab.
#[derive(Default)]
pub struct Data {
    query: ListQuery,
    /// The last response. It stays visible until the next one arrives, even if the query has changed.
    listed: Option<ListResult>,
    /// The selected rows of all pages of the current query.
    selected: BTreeSet<Row>,
    failure: Option<QueryError>,
    poll_handle: Option<PollHandle>,
    /// The selector to focus after the next render, because the focused element is being removed.
    focus: Option<String>,
}

impl Component for Data {
    type Message = Msg;
    type Properties = DataProps;

    fn create(ctx: &Context<Data>) -> Data {
        ctx.props().bulk.borrow_mut().on_update = ctx.link().callback(Msg::Bulk);
        let mut data = Data::default();
        data.query.search.clone_from(&ctx.props().search);
        data.load_first_page(ctx, NO_DELAY);
        data
    }

    fn changed(&mut self, ctx: &Context<Data>, old: &DataProps) -> bool {
        let location = &ctx.props().location;
        if *location != old.location {
            ctx.props().bulk.borrow_mut().close();
        }
        // The browser's Back button can change the search.
        let has_new_search =
            ctx.props().search != old.search && ctx.props().search != self.query.search;
        if has_new_search {
            self.query.search.clone_from(&ctx.props().search);
        }
        if location.prefix != old.location.prefix || has_new_search {
            self.load_first_page(ctx, NO_DELAY);
        }
        if ctx.props().unlocked && !old.unlocked && ctx.props().bulk.borrow().is_open() {
            // The Unlock button disappears. Apply gets no focus, so that a repeated Enter is harmless.
            self.focus = Some("#bulk-atomicity".to_string());
        }
        // After a key is closed, return the focus to its row in the list.
        if location.key.is_none() && *location != old.location {
            let key = old.location.key.as_deref().unwrap_or_default();
            self.focus = Some(format!("#data-keys [href$='&key={}']", encode(key)));
        }
        true
    }

    fn update(&mut self, ctx: &Context<Data>, msg: Msg) -> bool {
        match msg {
            Msg::Search(text) => {
                ctx.props().dispatch.emit(Action::SearchKeys(text.clone()));
                self.query.search = text;
                self.load_first_page(ctx, SEARCH_DEBOUNCE_MS);
            }
            Msg::ToggleValues => {
                self.query.searches_values = !self.query.searches_values;
                self.load_first_page(ctx, NO_DELAY);
            }
            Msg::SetMode(mode) => {
                self.query.mode = mode;
                if mode == ListMode::Folders {
                    ctx.props().dispatch.emit(Action::SearchKeys(String::new()));
                    self.query.search.clear();
                }
                self.load_first_page(ctx, NO_DELAY);
            }
            Msg::ChangePage(direction) => {
                // Ignore the click until the current page has loaded.
                let Some(listed) = self.listed.as_ref().filter(|_| !self.is_pending()) else {
                    return false;
                };
                // `page_starts` is a stack: going forward pushes a page, and going back pops one.
                match listed.next().filter(|_| direction == PageDirection::Next) {
                    Some(start) => self.query.page_starts.push(start),
                    None => drop(self.query.page_starts.pop()),
                }
                self.start_polling(ctx, NO_DELAY);
            }
            // The rows on screen belong to an earlier query.
            Msg::ToggleRows(_) if self.is_pending() => {}
            Msg::ToggleRows(rows) => {
                // An open preview would no longer match the selection.
                ctx.props().bulk.borrow_mut().close();
                if rows.iter().all(|row| self.selected.contains(row)) {
                    self.selected.retain(|row| !rows.contains(row));
                } else {
                    self.selected.extend(rows);
                }
            }
            Msg::Bulk(update) => self.on_bulk_update(ctx, update),
            Msg::Response(Ok(page)) => {
                // While the query is pending, `listed` belongs to an earlier query, so its page
                // cannot be compared with this one.
                let previous = self.listed.as_ref().filter(|_| !self.is_pending());
                let previous = previous.map(|listed| listed.page.clone());
                if self.failure.take().is_none() && previous.as_ref() == Some(&page) {
                    return false;
                }
                self.listed = Some(ListResult {
                    query: self.query.clone(),
                    page,
                    previous,
                });
            }
            Msg::Response(Err(failure)) => {
                // Keep the list on screen only if it belongs to the query that failed.
                if self.is_pending() || failure.is_denied() {
                    self.listed = None;
                }
                self.failure = Some(failure);
            }
        }
        true
    }

    fn rendered(&mut self, _: &Context<Data>, _: bool) {
        if let Some(row) = self.focus.take() {
            focus(&[&row, "#data-title", "#data-path"]);
        }
    }

    fn view(&self, ctx: &Context<Data>) -> Html {
        let props = ctx.props();
        let link = ctx.link();
        let on_page_change = link.callback(Msg::ChangePage);
        let key = props.location.key.clone();
        let busy = (self.is_pending() && self.failure.is_none()).then_some("true");
        let details = || key.map(|key| html! { <KeyDetails {key} ..props.clone() /> });
        let side = bulk::panel::view(props).or_else(details);
        let inert = props.bulk.borrow().is_writing();
        let ondrop = upload::drop_handler(bulk::import(&props.bulk, &self.query.prefix));
        let checkboxes = Checkboxes {
            selected: &self.selected,
            on_toggle: link.callback(Msg::ToggleRows),
        };
        let entries = self.listed.iter().flat_map(|listed| &listed.page.entries);
        let rows = entries.map(|entry| Row::of(entry)).collect();
        // The edit of a new key has an empty name, and so no row in the list.
        let new_key = html! { <>{ t!("data.new_key") }{ props.edit_badge(b"") }</> };
        let select_all = checkboxes.view(t!("bulk.select_page").to_string(), rows);
        html! {
            <div class={classes!("data", side.is_some().then_some("with-key"))} {ondrop}>
                <section class="keys" aria-label={t!("data.keys")} aria-busy={busy} {inert}>
                    <div class="heading">
                        { list::path(props) }
                        { props.link(props.location.with(Some(b"")), "new", new_key) }
                    </div>
                    { self.search(ctx) }
                    if props.past {
                        <p class="note">{ t!("data.current_only") }</p>
                    }
                    <>{ for self.failure.iter().map(failed) }</>
                    if self.query.mode != ListMode::Deleted {
                        { bulk::toolbar(&props.bulk, &self.query, &self.selected, select_all) }
                    }
                    if self.listed.is_none() && self.failure.is_none() {
                        <p class="loading" role="status">{ t!("data.loading_keys") }</p>
                    }
                    <>{ for self.listed.iter().map(|listed| listed.view(props, &on_page_change, &checkboxes)) }</>
                </section>
                // The fragments keep their siblings in place, which Yew would otherwise recreate.
                <>{ for side }</>
                { bulk::undo_bar(&props.bulk) }
            </div>
        }
    }
}

impl Data {
    fn on_bulk_update(&mut self, ctx: &Context<Data>, update: Update) {
        // The list is disabled during the writes, and redrawing it would slow them down.
        if ctx.props().bulk.borrow().is_writing() {
            self.poll_handle = None;
        } else if self.poll_handle.is_none() || matches!(update, Update::Reload) {
            self.start_polling(ctx, NO_DELAY);
        }
        let target = match update {
            Update::Redraw | Update::Reload => return,
            Update::Focus(selector) => selector,
            Update::Applied(destination) => {
                let dispatch = &ctx.props().dispatch;
                self.load_first_page(ctx, NO_DELAY);
                if let Some(destination) = destination {
                    dispatch.emit(Action::Browse(destination));
                }
                "#bulk-last"
            }
            Update::Undone(origin) => {
                self.load_first_page(ctx, NO_DELAY);
                if let Some(origin) = origin {
                    ctx.props().dispatch.emit(Action::Browse(origin));
                }
                ctx.props()
                    .dispatch
                    .emit(Action::Toast(t!("bulk.undone").to_string()));
                "#data-title"
            }
        };
        self.focus = Some(target.to_string());
    }

    /// Whether the response to the current query has not arrived yet.
    fn is_pending(&self) -> bool {
        self.listed.as_ref().map(|listed| &listed.query) != Some(&self.query)
    }

    /// Resets pagination and polls the first page after `delay` milliseconds.
    fn load_first_page(&mut self, ctx: &Context<Data>, delay: f64) {
        self.query.prefix = bytes::unescape_key(&ctx.props().location.prefix);
        self.query.page_starts.clear();
        self.selected.clear();
        self.start_polling(ctx, delay);
    }

    fn start_polling(&mut self, ctx: &Context<Data>, delay: f64) {
        let query = &self.query;
        let mut search = String::new();
        if !query.search.is_empty() {
            let find = encode_bytes(&bytes::unescape_key(&query.search));
            search = format!("&contains={find}&values={}", query.searches_values);
        }
        let cursor = query.page_starts.last().map(|start| start.cursor.clone());
        let show = query.effective_mode().parameter();
        let request = Query::list(&query.prefix, show, &search, cursor);
        self.poll_handle = Some(request.poll(delay, ctx.link().callback(Msg::Response)));
    }

    fn search(&self, ctx: &Context<Data>) -> Html {
        let link = ctx.link();
        let oninput = link.callback(|event: InputEvent| {
            Msg::Search(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let hint = match &*ctx.props().location.prefix {
            "" => t!("data.search").to_string(),
            prefix => t!("data.search_in", prefix),
        };
        let show = |show: ListMode| {
            let onclick = link.callback(move |_| Msg::SetMode(show));
            choice(show.name(), show == self.query.effective_mode(), onclick)
        };
        html! {
            <div class="row search">
                <input id="data-find" type="search" autocomplete="off" spellcheck="false" autocapitalize="off" autocorrect="off"
                    placeholder={hint.clone()} aria-label={hint} value={self.query.search.clone()} {oninput} />
                <label class="check">
                    <input id="data-values" type="checkbox" checked={self.query.searches_values}
                        onchange={link.callback(|_| Msg::ToggleValues)} />
                    { t!("data.include_values") }
                </label>
                <div class="segments" role="group" aria-label={t!("data.list_mode")}>
                    { for [ListMode::Folders, ListMode::Keys, ListMode::Deleted].map(show) }
                </div>
            </div>
        }
    }
}
