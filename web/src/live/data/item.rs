//! One key: its value as it is now, its lease and its versions, and changing, creating or deleting it.
//!
//! Saving changes only what was edited. The editor holds the stored text and not the formatted one, the
//! lease of the key stays, and so do its line ends (`lines`).

mod editor;
mod versions;

use super::bytes;
use super::change::{Change, Conflict, Outcome};
use super::query::{Entry, Page, PollHandle, Query, QueryError, QueryResult};
use super::value::{self, ValueFormat};
use super::{DataProps, choice, failed, focus, json, lease, line_endings, list};
use crate::app::action::Action;
use crate::text::t;
use crate::widgets::units::grouped;
use editor::Draft;
use std::rc::Rc;
use versions::{Compare, SelectedVersion};
use wasm_bindgen_futures::spawn_local;
use yew::prelude::*;

/// What happens to the key.
#[derive(Clone)]
pub enum Msg {
    History(Rc<QueryResult>),
    Lease(Rc<QueryResult>),
    /// The newest version has arrived with all of its value.
    Current(Rc<Entry>),
    Form(ValueFormat),
    /// Show long values to their end.
    All,
    /// List more versions.
    Earlier,
    /// Open the version at this place of the list, or close it.
    Choose(usize),
    Chosen(Rc<SelectedVersion>),
    Compare(Compare),
    /// Begin to edit, from this version if the key exists.
    Edit(Option<Rc<Entry>>),
    Name(String),
    /// The text field has changed.
    Text(String),
    Indent,
    /// Ask whether the key shall really be deleted.
    Delete,
    /// Neither edit nor delete.
    Cancel,
    /// Do it if the key has this revision.
    Send(EditKind, u64),
    Finished(EditKind, Rc<Outcome>),
}

/// What is done to the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum EditKind {
    Save,
    Delete,
    Restore,
}

/// The key, and what is being done with it.
#[derive(Default)]
pub struct KeyDetails {
    /// Empty for a new key.
    key: Vec<u8>,
    history: Option<Rc<Page>>,
    failure: Option<Rc<QueryResult>>,
    /// How often more versions were asked for.
    depth: usize,
    following: Option<PollHandle>,
    /// The newest version, if the key exists.
    current: Option<Rc<Entry>>,
    form: Option<ValueFormat>,
    shows_all: bool,
    lease: Option<(i64, PollHandle, Option<Rc<QueryResult>>)>,
    chosen: Option<Rc<SelectedVersion>>,
    compare: Option<Compare>,
    draft: Option<Draft>,
    /// The revision that the key had when its deletion was asked for.
    pending_delete: Option<u64>,
    /// A change is under way, or its result has not been read yet.
    busy: bool,
    /// The last change was not done, or may not have been.
    failed_change: Option<(EditKind, Rc<Outcome>)>,
    /// The value and the chosen version as they are drawn. A lease has the rest drawn every second,
    /// which a megabyte is too slow for.
    rendered_values: (Html, Html),
    /// What had the focus is about to leave the page: this gets it.
    focus: Option<&'static str>,
}

impl Component for KeyDetails {
    type Message = Msg;
    type Properties = DataProps;

    fn create(ctx: &Context<KeyDetails>) -> KeyDetails {
        let spot = &ctx.props().location;
        let key = bytes::unescape_key(spot.key.as_deref().unwrap_or_default());
        let mut item = KeyDetails {
            draft: Draft::resume(&key, &spot.prefix),
            focus: Some("#data-name"),
            key,
            ..KeyDetails::default()
        };
        item.follow(ctx);
        item
    }

    fn destroy(&mut self, _: &Context<KeyDetails>) {
        if let Some(draft) = self.draft.take() {
            draft.stash(&self.key);
        }
    }

    fn rendered(&mut self, _: &Context<KeyDetails>, _: bool) {
        if let Some(wanted) = self.focus.take() {
            focus(&[wanted, "#data-title"]);
        }
    }

    fn update(&mut self, ctx: &Context<KeyDetails>, msg: Msg) -> bool {
        let redraws = matches!(
            msg,
            Msg::Current(_) | Msg::Form(_) | Msg::All | Msg::Chosen(_) | Msg::Compare(_)
        );
        match msg {
            Msg::History(answer) => return self.read(ctx, answer),
            Msg::Lease(answer) => self
                .lease
                .iter_mut()
                .for_each(|lease| lease.2 = Some(answer.clone())),
            Msg::Current(now) => self.take(ctx, now),
            Msg::Form(form) => self.form = Some(form),
            Msg::All => self.shows_all = true,
            Msg::Earlier => {
                (self.depth, self.chosen) = (self.depth + 1, None);
                self.follow(ctx);
            }
            Msg::Choose(at) => self.select_version(ctx, at),
            Msg::Chosen(chosen) => {
                (self.chosen, self.compare) = (Some(chosen), None);
                // That scrolls it into view. A version of a deleted key also opens without a click.
                self.focus = self.current.as_ref().map(|_| "#data-chosen");
            }
            Msg::Compare(compare) => self.compare = Some(compare),
            Msg::Edit(read) => {
                let name = self.draft.take().map(|draft| draft.name);
                self.draft = Some(Draft::of(read, name.unwrap_or_default()));
                (self.failed_change, self.pending_delete, self.focus) =
                    (None, None, Some("#data-value"));
            }
            Msg::Name(name) => {
                // A conflict was about the key with the former name.
                self.failed_change = None;
                self.draft
                    .iter_mut()
                    .for_each(|draft| draft.name.clone_from(&name));
            }
            Msg::Text(field) => self.draft.iter_mut().for_each(|draft| draft.edit(&field)),
            Msg::Indent => {
                if let Some(draft) = &mut self.draft {
                    draft.edit(&json::indented(&line_endings::normalize(&draft.text)));
                }
            }
            Msg::Delete => {
                (self.pending_delete, self.focus) = (Some(self.revision()), Some("#data-keep"))
            }
            Msg::Cancel => {
                (self.draft, self.pending_delete, self.failed_change) = (None, None, None);
                self.focus = Some("#data-edit");
                if self.key.is_empty() {
                    let props = ctx.props();
                    props
                        .dispatch
                        .emit(Action::Browse(props.location.with(None)));
                }
            }
            Msg::Send(deed, revision) => {
                let Some(change) = self.change(deed, revision) else {
                    return false;
                };
                (self.busy, self.pending_delete, self.failed_change) = (true, None, None);
                // An answer from before the change would end `busy`.
                self.following = None;
                let link = ctx.link().clone();
                spawn_local(async move {
                    link.send_message(Msg::Finished(deed, Rc::new(change.send().await)));
                });
            }
            Msg::Finished(deed, outcome) => self.end(ctx, deed, outcome),
        }
        if redraws {
            self.rendered_values = (self.draw_value(ctx), self.render_selected(ctx));
        }
        true
    }

    fn view(&self, ctx: &Context<KeyDetails>) -> Html {
        let props = ctx.props();
        let title = match &self.key[..] {
            [] => t!("data.new_key").to_string(),
            key => bytes::escape_key(key),
        };
        let failure: Option<&QueryError> =
            self.failure.as_deref().and_then(|one| one.as_ref().err());
        let lease = self.lease.as_ref();
        let lease =
            lease.map(|(id, _, answer)| lease::view(props, *id, &self.key, answer.as_deref()));
        html! {
            <section class="item" aria-labelledby="data-title">
                <div class="heading">
                    <h2 id="data-title" class={(!self.key.is_empty()).then_some("mono")} tabindex="-1">{ title }</h2>
                    { props.link(props.location.with(None), "close", t!("common.close").into()) }
                </div>
                <p id="data-facts" class="soft">{ self.facts() }</p>
                { for failure.map(failed) }
                { for self.history.as_deref().map(list::staleness) }
                <div id="data-now">
                    if let Some(draft) = &self.draft {
                        { self.editor(ctx, draft) }
                    } else {
                        { self.rendered_values.0.clone() }
                        { self.buttons(ctx) }
                    }
                    { self.failure_notice(ctx, false) }
                </div>
                { for lease }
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
    /// The revision of the key as it is shown; 0: it does not exist.
    fn revision(&self) -> u64 {
        self.current.as_ref().map_or(0, |now| now.mod_revision)
    }

    fn range(&self) -> Option<String> {
        self.history.as_ref()?.range.clone()
    }

    fn follow(&mut self, ctx: &Context<KeyDetails>) {
        if !self.key.is_empty() {
            // The version before the last one that is listed is needed for its differences.
            let question = Query::versions(&self.key, self.version_limit() + 1);
            let tell = ctx.link().callback(|answer| Msg::History(Rc::new(answer)));
            self.following = Some(question.poll(0.0, tell));
        }
    }

    /// Takes in the versions. Returns whether anything is new.
    fn read(&mut self, ctx: &Context<KeyDetails>, answer: Rc<QueryResult>) -> bool {
        let was_busy = std::mem::take(&mut self.busy);
        let Ok(page) = &*answer else {
            self.failure = Some(answer);
            return true;
        };
        let is_news = self.failure.take().is_some() || self.history.as_ref() != Some(page);
        let is_first = self.history.replace(page.clone()).is_none();
        match page.entries.first().filter(|newest| newest.deleted == 0) {
            Some(newest) if newest.mod_revision != self.revision() => {
                let (link, newest) = (ctx.link().clone(), newest.clone());
                spawn_local(async move {
                    link.send_message(match newest.with_full_value().await {
                        Ok(now) => Msg::Current(now),
                        Err(why) => Msg::History(Rc::new(Err(QueryError {
                            status: 0,
                            message: why,
                        }))),
                    });
                });
                self.busy = was_busy;
            }
            Some(_) => {}
            None if self.current.take().is_some() || is_first => {
                (self.lease, self.chosen, self.pending_delete) = (None, None, None);
                self.rendered_values = Default::default();
                // Who looks at a deleted key wants to see what it was.
                self.select_version(ctx, 1);
            }
            None => {}
        }
        is_news || was_busy
    }

    /// Shows a newest version, unless the key has been deleted or a later one has arrived meanwhile.
    fn take(&mut self, ctx: &Context<KeyDetails>, now: Rc<Entry>) {
        let newest = self.history.as_ref().and_then(|page| page.entries.first());
        let is_due = |newest: &Rc<Entry>| {
            let (own, listed) = (now.mod_revision, newest.mod_revision);
            newest.deleted == 0 && (own == listed || own > self.revision())
        };
        if !newest.is_some_and(is_due) {
            return;
        }
        if now.lease != self.lease.as_ref().map(|lease| lease.0) {
            self.lease = now.lease.map(|id| {
                let tell = ctx.link().callback(|answer| Msg::Lease(Rc::new(answer)));
                (id, Query::lease(id, self.range()).poll(0.0, tell), None)
            });
        }
        self.busy &= self.following.is_none();
        self.current = Some(now);
    }

    fn change(&self, deed: EditKind, revision: u64) -> Option<Change> {
        let (mut key, mut range) = (self.key.clone(), self.range());
        let (value, read) = match deed {
            EditKind::Delete => (None, None),
            EditKind::Restore => {
                let (version, _) = self.chosen.as_ref()?.values.as_ref().ok()?;
                (Some(version.data.clone()), Some(version))
            }
            EditKind::Save => {
                let draft = self.draft.as_ref()?;
                if key.is_empty() {
                    key = bytes::unescape_key(&draft.name);
                }
                (
                    Some(draft.text.clone().into_bytes()),
                    draft.original.as_ref(),
                )
            }
        };
        let mut lease = read.and_then(|read| read.lease);
        match self.failed_change.as_ref().map(|(_, outcome)| &**outcome) {
            Some(Outcome::Conflict(Conflict::LeaseEnded(_))) if revision == 0 => lease = None,
            Some(Outcome::Conflict(Conflict::Deleted(known))) => range.clone_from(known),
            _ => {}
        }
        Some(Change {
            key,
            value,
            revision,
            lease,
            range,
        })
    }

    fn end(&mut self, ctx: &Context<KeyDetails>, deed: EditKind, outcome: Rc<Outcome>) {
        let props = ctx.props();
        self.follow(ctx);
        let Outcome::Done(at) = &*outcome else {
            (self.busy, self.failed_change) = (false, Some((deed, outcome)));
            self.focus = Some("#data-conflict");
            return;
        };
        let done = match deed {
            EditKind::Save => t!("data.written_as", at),
            EditKind::Delete => t!("data.deleted_as", at),
            EditKind::Restore => t!("data.restored_as", at),
        };
        props.dispatch.emit(Action::Toast(done));
        (self.chosen, self.focus) = (None, Some("#data-title"));
        let draft = self.draft.take_if(|_| deed == EditKind::Save);
        if let Some(draft) = draft.filter(|_| self.key.is_empty()) {
            let created = props.location.with(Some(&bytes::unescape_key(&draft.name)));
            props.dispatch.emit(Action::Browse(created));
        }
    }

    fn facts(&self) -> String {
        let Some(history) = &self.history else {
            return String::new();
        };
        let range = self.range();
        let range = range.map_or(String::new(), |range| {
            format!(" \u{b7} {}", t!("data.range", range))
        });
        match (&self.current, history.entries.first()) {
            (Some(now), _) => {
                t!(
                    "data.facts",
                    version = now.version,
                    revision = now.mod_revision,
                    created = now.create_revision,
                    size = t!("data.bytes", count = grouped(now.bytes))
                ) + &range
            }
            (None, Some(last)) if last.deleted == 0 => t!("data.reading").to_string(),
            (None, Some(last)) => t!("data.key_deleted", at = last.deleted),
            (None, None) => t!("data.no_such_key").to_string(),
        }
    }

    /// The button that shows long values to their end, until it is used.
    fn expand_button(&self, ctx: &Context<KeyDetails>) -> Option<Callback<MouseEvent>> {
        (!self.shows_all).then(|| callback_for(ctx, Msg::All))
    }

    fn draw_value(&self, ctx: &Context<KeyDetails>) -> Html {
        let Some(now) = &self.current else {
            return html! {};
        };
        let forms = ValueFormat::available_for(&now.data);
        let shown = self.form.filter(|form| forms.contains(form));
        let shown = shown.unwrap_or(forms[0]);
        let one = |form: &ValueFormat| {
            choice(
                form.name(),
                *form == shown,
                callback_for(ctx, Msg::Form(*form)),
            )
        };
        html! { <>
            <div class="row between">
                <div class="choices" role="group" aria-label={t!("data.value_format")}>
                    { for forms.iter().map(one) }
                </div>
                { editor::export_buttons(now, &ctx.props().dispatch) }
            </div>
            { value::view(&now.data, Some(shown), self.expand_button(ctx)) }
        </> }
    }
}
