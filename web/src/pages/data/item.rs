//! The details of one key: its value, lease and versions, and creating, editing or deleting it.
//!
//! Saving changes only what was edited. The editor holds the stored text rather than the formatted text,
//! and the key keeps its lease and its line endings (see `line_endings`).

mod draft;
mod editor;
pub mod edits;
mod syntax;
mod versions;

use super::change::{Change, Conflict, Expiry, Outcome};
use super::query::{Entry, Page, PollHandle, Query, QueryError, QueryResult};
use super::value::{self, ValueFormat};
use super::{
    DataProps, bulk, bytes, choice, failed, focus, json, lease, line_endings, list, upload,
};
use crate::base::browser::find;
use crate::base::text::t;
use crate::base::units::grouped;
use crate::model::action::Action;
use draft::Draft;
use edits::{KeyEdit, Response};
use raftwerk_kv::MAX_VALUE_BYTES;
use std::rc::Rc;
use versions::{Compare, SelectedVersion};
use wasm_bindgen_futures::spawn_local;
use yew::prelude::*;

/// The messages that update the key details.
#[derive(Clone)]
pub enum Msg {
    History(Rc<QueryResult>),
    Lease(Rc<QueryResult>),
    /// The latest version has loaded with its full value.
    CurrentLoaded(Rc<Entry>),
    SetFormat(ValueFormat),
    /// Shows long values in full.
    ShowAll,
    /// Lists more versions.
    ListEarlier,
    /// Opens or closes the version at this index of the list.
    SelectVersion(usize),
    VersionLoaded(Rc<SelectedVersion>),
    Compare(Compare),
    /// Starts editing, from this version if the key exists.
    Edit(Option<Rc<Entry>>),
    Name(String),
    /// The text field has changed.
    Text(String),
    Indent,
    Ttl(String),
    ReadFile(web_sys::File),
    FileRead(Vec<u8>),
    FileRejected(String),
    /// Sends a message that discards the draft's value, after a confirmation if it was edited.
    ConfirmDiscard(Box<Msg>),
    KeepEditing,
    /// Asks whether to delete this version.
    ConfirmDelete(Rc<Entry>),
    /// Closes the editor, or abandons a deletion.
    Cancel,
    /// Sends the change, which replaces only this version, or creates the key.
    Send(EditKind, Option<Rc<Entry>>),
    Response(Response),
}

impl Msg {
    /// Whether the message leaves the edit alone, and so is allowed while its request is pending.
    fn is_allowed_while_pending(&self) -> bool {
        matches!(
            self,
            Msg::History(_)
                | Msg::Lease(_)
                | Msg::CurrentLoaded(_)
                | Msg::SetFormat(_)
                | Msg::ShowAll
                | Msg::Compare(_)
                | Msg::Response(_)
        )
    }
}

/// The kind of change to the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum EditKind {
    Save,
    Restore,
    Delete,
}

/// A lease and the latest response about it.
struct PolledLease {
    id: i64,
    /// Polling stops when this is dropped.
    _poller: PollHandle,
    result: Option<Rc<QueryResult>>,
}

/// The state of the open key and of any change in progress.
#[derive(Default)]
pub struct KeyDetails {
    /// Empty for a new key.
    key: Vec<u8>,
    /// The key's versions, newest first.
    history: Option<Rc<Page>>,
    /// The last response for `history`, if it was an error.
    failure: Option<Rc<QueryResult>>,
    /// How many times the user has requested earlier versions.
    expansions: usize,
    poll_handle: Option<PollHandle>,
    /// The newest version, if the key exists.
    current: Option<Rc<Entry>>,
    format: Option<ValueFormat>,
    /// Whether long values are shown in full.
    shows_all: bool,
    /// The key's lease, while it is being polled.
    lease: Option<PolledLease>,
    /// What the user chose to compare the open version with, if anything.
    compare: Option<Compare>,
    edit: KeyEdit,
    /// The message that awaits confirmation, because it discards an edit.
    pending_discard: Option<Msg>,
    /// A change has succeeded, but its result has not been read back yet.
    is_reloading: bool,
    /// The cached HTML of the current value. A lease countdown re-renders the component every
    /// second, which is too often for a 1 MB value.
    value_html: Html,
    /// The cached HTML of the selected version.
    selected_html: Html,
    /// The selector to focus after the next render, because the focused element is being removed.
    focus: Option<&'static str>,
}

impl Component for KeyDetails {
    type Message = Msg;
    type Properties = DataProps;

    fn create(ctx: &Context<KeyDetails>) -> KeyDetails {
        let location = &ctx.props().location;
        let key = bytes::unescape_key(location.key.as_deref().unwrap_or_default());
        let mut stash = ctx.props().edits.borrow_mut();
        stash.on_response = ctx.link().callback(Msg::Response);
        let mut item = KeyDetails {
            edit: stash.resume(&key, &location.prefix),
            focus: Some("#data-name"),
            key,
            ..KeyDetails::default()
        };
        item.selected_html = item.render_selected(ctx);
        item.start_polling(ctx);
        item
    }

    fn destroy(&mut self, ctx: &Context<KeyDetails>) {
        let props = ctx.props();
        let edit = std::mem::take(&mut self.edit);
        props.edits.borrow_mut().stash(&self.key, edit);
        // The list marks stashed edits, but has already been rendered.
        bulk::notify(&props.bulk, bulk::Update::Redraw);
    }

    fn rendered(&mut self, _: &Context<KeyDetails>, _: bool) {
        // A late response must not take the focus from a search that the user is typing.
        if let Some(wanted) = self.focus.take()
            && find("#data-find:focus").is_none()
        {
            focus(&[wanted, "#data-title"]);
        }
    }

    fn update(&mut self, ctx: &Context<KeyDetails>, msg: Msg) -> bool {
        if self.edit.is_pending && !msg.is_allowed_while_pending() {
            return false;
        }
        let invalidates_values = matches!(
            msg,
            Msg::CurrentLoaded(_)
                | Msg::SetFormat(_)
                | Msg::ShowAll
                | Msg::VersionLoaded(_)
                | Msg::Compare(_)
        );
        match msg {
            Msg::History(result) => return self.on_history(ctx, result),
            Msg::Lease(result) => self
                .lease
                .iter_mut()
                .for_each(|lease| lease.result = Some(result.clone())),
            Msg::CurrentLoaded(entry) => self.set_current(ctx, entry),
            Msg::SetFormat(format) => self.format = Some(format),
            Msg::ShowAll => self.shows_all = true,
            Msg::ListEarlier => {
                self.expansions += 1;
                self.edit.selected = None;
                self.start_polling(ctx);
            }
            Msg::SelectVersion(index) => self.select_version(ctx, index),
            Msg::VersionLoaded(selected) => {
                self.edit.selected = Some(selected);
                self.compare = None;
                // Focusing scrolls the version into view. Skip that for a deleted key, whose last
                // version opens without a click.
                self.focus = self.current.as_ref().map(|_| "#data-chosen");
            }
            Msg::Compare(compare) => self.compare = Some(compare),
            Msg::Edit(original) => {
                let name = self.edit.draft.take().map(|draft| draft.name);
                self.edit.draft = Some(Draft::of(original, name.unwrap_or_default()));
                self.edit.failed_change = None;
                self.pending_discard = None;
                self.focus = Some("#data-value");
            }
            Msg::Name(name) => {
                // A conflict for the previous name does not apply to the new name.
                self.edit.failed_change = None;
                self.edit
                    .draft
                    .iter_mut()
                    .for_each(|draft| draft.name.clone_from(&name));
            }
            Msg::Text(field) => self
                .edit
                .draft
                .iter_mut()
                .for_each(|draft| draft.edit(&field)),
            Msg::Indent => {
                if let Some(draft) = &mut self.edit.draft {
                    draft.edit(&json::indented(&line_endings::normalize(&draft.text)));
                }
            }
            Msg::Ttl(ttl) => self
                .edit
                .draft
                .iter_mut()
                .for_each(|draft| draft.ttl.clone_from(&ttl)),
            Msg::ReadFile(file) => ctx.link().send_future(async move {
                match upload::read(&file, MAX_VALUE_BYTES).await {
                    Ok(value) => Msg::ConfirmDiscard(Box::new(Msg::FileRead(value))),
                    Err(err) => Msg::FileRejected(err),
                }
            }),
            Msg::FileRead(value) => {
                if let Some(draft) = &mut self.edit.draft {
                    draft.set_value(value);
                }
                self.pending_discard = None;
                self.edit.failed_change = None;
                self.focus = Some("#data-upload");
            }
            Msg::FileRejected(err) => {
                self.edit.failed_change = Some((EditKind::Save, Rc::new(Outcome::Failed(err))));
            }
            Msg::ConfirmDiscard(msg)
                if self.edit.draft.as_ref().is_some_and(Draft::has_new_value) =>
            {
                self.pending_discard = Some(*msg);
                self.focus = Some("#data-keep");
            }
            Msg::ConfirmDiscard(msg) => ctx.link().send_message(*msg),
            Msg::KeepEditing => {
                self.pending_discard = None;
                self.focus = Some("#data-value");
            }
            Msg::ConfirmDelete(version) => {
                self.edit.deleting = Some(version);
                self.edit.failed_change = None;
                self.focus = Some("#data-cancel");
            }
            Msg::Cancel => {
                self.edit.draft = None;
                self.edit.deleting = None;
                self.edit.unconfirmed.clear();
                self.pending_discard = None;
                self.edit.failed_change = None;
                self.focus = Some("#data-edit");
                if self.is_new_key() {
                    let props = ctx.props();
                    props
                        .dispatch
                        .emit(Action::Browse(props.location.with(None)));
                }
            }
            Msg::Send(kind, replaces) => self.send(ctx, kind, replaces),
            Msg::Response(response) => self.on_response(ctx, &response),
        }
        self.edit
            .draft
            .iter_mut()
            .for_each(Draft::update_unload_warning);
        if invalidates_values {
            self.value_html = self.render_value(ctx);
            self.selected_html = self.render_selected(ctx);
        }
        true
    }

    fn view(&self, ctx: &Context<KeyDetails>) -> Html {
        let props = ctx.props();
        let title = match &self.key[..] {
            [] => t!("data.new_key").to_string(),
            key => bytes::escape_key(key),
        };
        let is_in_open_version = false;
        let lease = self.lease.as_ref();
        let lease =
            lease.map(|lease| lease::view(props, lease.id, &self.key, lease.result.as_deref()));
        html! {
            <section class="item" aria-labelledby="data-title">
                <div class="heading">
                    <h2 id="data-title" class={(!self.is_new_key()).then_some("mono")} tabindex="-1">{ title }</h2>
                    { props.link(props.location.with(None), "close", t!("common.close").into()) }
                </div>
                <p id="data-facts" class="soft">{ self.metadata_line() }</p>
                <div id="data-now">
                    if let Some(draft) = &self.edit.draft {
                        { self.editor(ctx, draft) }
                    } else {
                        { self.read_notices() }
                        { self.value_html.clone() }
                        { self.buttons(ctx) }
                    }
                    { self.failure_notice(ctx, is_in_open_version) }
                </div>
                // Without the fragment, a lease that ends would make Yew recreate the editor.
                <>{ for lease }</>
                { self.versions(ctx) }
            </section>
        }
    }
}

/// A callback that sends a message.
fn callback_for(ctx: &Context<KeyDetails>, msg: Msg) -> Callback<MouseEvent> {
    ctx.link().callback(move |_| msg.clone())
}

impl KeyDetails {
    /// Whether the user is creating a key. Its name is then only in the draft.
    fn is_new_key(&self) -> bool {
        self.key.is_empty()
    }

    /// Whether a change is in flight, or its result has not been read back yet.
    fn is_busy(&self) -> bool {
        self.edit.is_pending || self.is_reloading
    }

    /// The displayed revision of the key, or 0 if it does not exist.
    fn revision(&self) -> u64 {
        self.current.as_ref().map_or(0, |entry| entry.mod_revision)
    }

    fn range(&self) -> Option<String> {
        self.history.as_ref()?.range.clone()
    }

    fn start_polling(&mut self, ctx: &Context<KeyDetails>) {
        if !self.is_new_key() {
            // One extra version is needed to diff the last listed one.
            let query = Query::versions(&self.key, self.version_limit() + 1);
            let on_result = ctx.link().callback(|result| Msg::History(Rc::new(result)));
            self.poll_handle = Some(query.poll(0.0, on_result));
        }
    }

    /// Handles a response with the key's versions. Returns whether anything changed.
    fn on_history(&mut self, ctx: &Context<KeyDetails>, result: Rc<QueryResult>) -> bool {
        let was_reloading = std::mem::take(&mut self.is_reloading);
        let Ok(page) = &*result else {
            if matches!(&*result, Err(err) if err.is_denied()) {
                self.history = None;
                self.forget_values();
            }
            self.failure = Some(result);
            return true;
        };
        let has_changed = self.failure.take().is_some() || self.history.as_ref() != Some(page);
        let is_first = self.history.replace(page.clone()).is_none();
        match page.entries.first().filter(|newest| !newest.is_deletion()) {
            Some(newest) if newest.mod_revision != self.revision() => {
                // The list may hold a truncated value, so load the new version in full.
                let link = ctx.link().clone();
                let newest = newest.clone();
                spawn_local(async move {
                    link.send_message(match newest.with_full_value().await {
                        Ok(entry) => Msg::CurrentLoaded(entry),
                        Err(err) => Msg::History(Rc::new(Err(QueryError {
                            status: 0,
                            message: err,
                        }))),
                    });
                });
                // A change is not finished until its new value has loaded.
                self.is_reloading = was_reloading;
            }
            Some(_) => {}
            // The key has just been deleted, or did not exist when it was opened.
            // A restore that was started earlier keeps its version open.
            None if self.current.is_some() || is_first && self.edit.selected.is_none() => {
                self.forget_values();
                // For a deleted key, open the last version before the deletion.
                let before_deletion = 1;
                self.select_version(ctx, before_deletion);
            }
            None => {}
        }
        has_changed || was_reloading
    }

    fn forget_values(&mut self) {
        if self.edit.deleting.take().is_some() {
            self.edit.failed_change = None;
        }
        self.current = None;
        self.lease = None;
        self.edit.selected = None;
        self.value_html = Html::default();
        self.selected_html = Html::default();
    }

    /// Shows a loaded version, unless the key was deleted or a later version is already shown.
    fn set_current(&mut self, ctx: &Context<KeyDetails>, entry: Rc<Entry>) {
        let newest = self.history.as_ref().and_then(|page| page.entries.first());
        let is_current = |newest: &Rc<Entry>| {
            let is_newest_listed = entry.mod_revision == newest.mod_revision;
            let is_newer_than_shown = entry.mod_revision > self.revision();
            !newest.is_deletion() && (is_newest_listed || is_newer_than_shown)
        };
        if !newest.is_some_and(is_current) {
            return;
        }
        if entry.lease != self.lease.as_ref().map(|lease| lease.id) {
            self.lease = entry.lease.map(|id| {
                let on_result = ctx.link().callback(|result| Msg::Lease(Rc::new(result)));
                PolledLease {
                    id,
                    _poller: Query::lease(id, self.range()).poll(0.0, on_result),
                    result: None,
                }
            });
        }
        self.is_reloading = false;
        self.current = Some(entry);
    }

    /// The value that an edit writes, and the lease of the version from which it derives.
    fn new_value(&self, kind: EditKind) -> Option<(&[u8], Option<i64>)> {
        match kind {
            EditKind::Restore => {
                let (version, _) = self.edit.selected.as_ref()?.values.as_ref().ok()?;
                Some((&version.data, version.lease))
            }
            EditKind::Save => {
                let draft = self.edit.draft.as_ref()?;
                let lease = draft.original.as_ref().and_then(|original| original.lease);
                Some((draft.value(), lease))
            }
            EditKind::Delete => None,
        }
    }

    /// Builds the request for an edit. It applies only if `replaces` is still the key's newest version.
    fn change(&self, kind: EditKind, replaces: Option<Rc<Entry>>) -> Option<Change> {
        let mut key = self.key.clone();
        let mut range = self.range();
        let (value, mut lease) = match kind {
            EditKind::Delete => (None, None),
            _ => self
                .new_value(kind)
                .map(|(value, lease)| (Some(value.to_vec()), lease))?,
        };
        let mut expiry = Expiry::Unchanged;
        if let Some(draft) = self.edit.draft.as_ref().filter(|_| kind == EditKind::Save) {
            expiry = draft.expiry()?;
            if self.is_new_key() {
                key = bytes::unescape_key(&draft.name);
            }
        }
        // This edit may be a retry after a conflict.
        match self
            .edit
            .failed_change
            .as_ref()
            .map(|(_, outcome)| &**outcome)
        {
            // The key was deleted when its lease ended, so recreate it without one.
            Some(Outcome::Conflict(Conflict::LeaseEnded(_))) if replaces.is_none() => lease = None,
            // A request with a lease must name the key's range, which the conflict reported.
            Some(Outcome::Conflict(Conflict::Deleted(key_range))) => range.clone_from(key_range),
            _ => {}
        }
        Some(Change {
            key,
            value,
            expiry,
            replaces,
            lease,
            range,
        })
    }

    /// Sends a change. Its response goes to the edit, wherever that is by then.
    fn send(&mut self, ctx: &Context<KeyDetails>, kind: EditKind, replaces: Option<Rc<Entry>>) {
        let Some(mut change) = self.change(kind, replaces) else {
            return;
        };
        self.edit.is_pending = true;
        self.edit.failed_change = None;
        // The edit must not change under the request, as it would if the key disappeared.
        self.poll_handle = None;
        self.edit.deleting = change.replaces.clone().filter(|_| kind == EditKind::Delete);
        self.pending_discard = None;
        let unconfirmed = self.edit.unconfirmed.clone();
        let key = self.key.clone();
        let props = ctx.props().clone();
        spawn_local(async move {
            let outcome = Rc::new(change.send(&unconfirmed).await);
            if let Some(version) = &change.replaces
                && kind == EditKind::Delete
                && outcome.is_success()
            {
                bulk::record_deletion(&props.bulk, version);
            }
            let response = Response {
                kind,
                change: Rc::new(change),
                outcome,
            };
            let is_stashed = props.edits.borrow_mut().apply(&key, &response);
            if is_stashed {
                let name = list::shortened(&bytes::escape_key(&response.change.key));
                let text = format!("{name}: {}", response.describe());
                props.dispatch.emit(Action::Toast(text));
            } else {
                let on_response = props.edits.borrow().on_response.clone();
                on_response.emit(response);
            }
            bulk::notify(&props.bulk, bulk::Update::Reload);
        });
    }

    fn on_response(&mut self, ctx: &Context<KeyDetails>, response: &Response) {
        let props = ctx.props();
        self.edit.on_response(response);
        // This drops any read from before the change, which would end `is_reloading`.
        self.start_polling(ctx);
        if !response.outcome.is_success() {
            self.focus = Some("#data-conflict");
            return;
        }
        self.is_reloading = true;
        if response.kind == EditKind::Delete {
            // The undo bar reports it.
            self.focus = Some("#bulk-last");
            return;
        }
        props.dispatch.emit(Action::Toast(response.describe()));
        self.focus = Some("#data-title");
        if self.is_new_key() {
            let created = props.location.with(Some(&response.change.key));
            props.dispatch.emit(Action::Browse(created));
        }
    }

    /// The error or the staleness of the last read.
    fn read_notices(&self) -> Html {
        let failure = self.failure.as_deref();
        html! { <>
            { for failure.and_then(|result| result.as_ref().err()).map(failed) }
            { for self.history.as_deref().map(list::staleness) }
        </> }
    }

    /// The line below the title, with the key's version, revisions, size and range.
    fn metadata_line(&self) -> String {
        let Some(history) = &self.history else {
            return String::new();
        };
        let range = self.range();
        let range = range.map_or(String::new(), |range| {
            format!(" \u{b7} {}", t!("data.range", range))
        });
        match (&self.current, history.entries.first()) {
            (Some(entry), _) => {
                t!(
                    "data.facts",
                    version = entry.version,
                    revision = entry.mod_revision,
                    created = entry.create_revision,
                    size = t!("data.bytes", count = grouped(entry.bytes))
                ) + &range
            }
            (None, Some(last)) if !last.is_deletion() => t!("data.reading").to_string(),
            (None, Some(last)) => t!("data.key_deleted", at = last.deleted),
            (None, None) => t!("data.no_such_key").to_string(),
        }
    }

    /// The handler of the button that expands long values, or `None` once they are expanded.
    fn expand_button(&self, ctx: &Context<KeyDetails>) -> Option<Callback<MouseEvent>> {
        (!self.shows_all).then(|| callback_for(ctx, Msg::ShowAll))
    }

    fn render_value(&self, ctx: &Context<KeyDetails>) -> Html {
        let Some(entry) = &self.current else {
            return html! {};
        };
        let formats = ValueFormat::available_for(&entry.data);
        let shown = self.format.filter(|format| formats.contains(format));
        let shown = shown.unwrap_or(formats[0]);
        let format_button = |format: &ValueFormat| {
            choice(
                format.name(),
                *format == shown,
                callback_for(ctx, Msg::SetFormat(*format)),
            )
        };
        html! { <>
            <div class="row between">
                <div class="segments" role="group" aria-label={t!("data.value_format")}>
                    { for formats.iter().map(format_button) }
                </div>
                { editor::export_buttons(entry, &ctx.props().dispatch) }
            </div>
            { value::view(&entry.data, Some(shown), self.expand_button(ctx)) }
        </> }
    }
}
