//! One key: its value as it is now, its lease and its versions, and changing, creating or deleting it.
//!
//! Saving changes only what was edited. The editor holds the stored text and not the formatted one, the
//! lease of the key stays, and so do its line ends (`lines`).

mod editor;
mod versions;

use super::ask::{Answer, Entry, Failure, Following, Page, Question};
use super::bytes;
use super::change::{Change, Conflict, Outcome};
use super::value::{self, Form};
use super::{DataProps, choice, failed, focus, json, lease, lines, list};
use crate::action::Action;
use crate::text::t;
use crate::units::grouped;
use editor::Draft;
use std::rc::Rc;
use versions::{Chosen, Compare};
use wasm_bindgen_futures::spawn_local;
use yew::prelude::*;

/// What happens to the key.
#[derive(Clone)]
pub enum Msg {
    History(Rc<Answer>),
    Lease(Rc<Answer>),
    /// The newest version has arrived with all of its value.
    Now(Rc<Entry>),
    Form(Form),
    /// Show long values to their end.
    All,
    /// List more versions.
    Earlier,
    /// Open the version at this place of the list, or close it.
    Choose(usize),
    Chosen(Rc<Chosen>),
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
    Send(Deed, u64),
    Ended(Deed, Rc<Outcome>),
}

/// What is done to the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Deed {
    Save,
    Delete,
    PutBack,
}

/// The key, and what is being done with it.
#[derive(Default)]
pub struct Item {
    /// Empty for a new key.
    key: Vec<u8>,
    history: Option<Rc<Page>>,
    failure: Option<Rc<Answer>>,
    /// How often more versions were asked for.
    depth: usize,
    following: Option<Following>,
    /// The newest version, if the key exists.
    now: Option<Rc<Entry>>,
    form: Option<Form>,
    shows_all: bool,
    lease: Option<(i64, Following, Option<Rc<Answer>>)>,
    chosen: Option<Rc<Chosen>>,
    compare: Option<Compare>,
    draft: Option<Draft>,
    /// The revision that the key had when its deletion was asked for.
    doomed: Option<u64>,
    /// A change is under way, or its result has not been read yet.
    busy: bool,
    /// The last change was not done, or may not have been.
    refused: Option<(Deed, Rc<Outcome>)>,
    /// The value and the chosen version as they are drawn. A lease has the rest drawn every second,
    /// which a megabyte is too slow for.
    drawn: (Html, Html),
    /// What had the focus is about to leave the page: this gets it.
    focus: Option<&'static str>,
}

impl Component for Item {
    type Message = Msg;
    type Properties = DataProps;

    fn create(ctx: &Context<Item>) -> Item {
        let spot = &ctx.props().spot;
        let key = bytes::key(spot.key.as_deref().unwrap_or_default());
        let mut item = Item {
            draft: Draft::resume(&key, &spot.prefix),
            focus: Some("#data-name"),
            key,
            ..Item::default()
        };
        item.follow(ctx);
        item
    }

    fn destroy(&mut self, _: &Context<Item>) {
        if let Some(draft) = self.draft.take() {
            draft.keep(&self.key);
        }
    }

    fn rendered(&mut self, _: &Context<Item>, _: bool) {
        if let Some(wanted) = self.focus.take() {
            focus(&[wanted, "#data-title"]);
        }
    }

    fn update(&mut self, ctx: &Context<Item>, msg: Msg) -> bool {
        let redraws = matches!(
            msg,
            Msg::Now(_) | Msg::Form(_) | Msg::All | Msg::Chosen(_) | Msg::Compare(_)
        );
        match msg {
            Msg::History(answer) => return self.read(ctx, answer),
            Msg::Lease(answer) => self
                .lease
                .iter_mut()
                .for_each(|lease| lease.2 = Some(answer.clone())),
            Msg::Now(now) => self.take(ctx, now),
            Msg::Form(form) => self.form = Some(form),
            Msg::All => self.shows_all = true,
            Msg::Earlier => {
                (self.depth, self.chosen) = (self.depth + 1, None);
                self.follow(ctx);
            }
            Msg::Choose(at) => self.choose(ctx, at),
            Msg::Chosen(chosen) => {
                (self.chosen, self.compare) = (Some(chosen), None);
                // That scrolls it into view. A version of a deleted key also opens without a click.
                self.focus = self.now.as_ref().map(|_| "#data-chosen");
            }
            Msg::Compare(compare) => self.compare = Some(compare),
            Msg::Edit(read) => {
                let name = self.draft.take().map(|draft| draft.name);
                self.draft = Some(Draft::of(read, name.unwrap_or_default()));
                (self.refused, self.doomed, self.focus) = (None, None, Some("#data-value"));
            }
            Msg::Name(name) => {
                // A conflict was about the key with the former name.
                self.refused = None;
                self.draft
                    .iter_mut()
                    .for_each(|draft| draft.name.clone_from(&name));
            }
            Msg::Text(field) => self.draft.iter_mut().for_each(|draft| draft.edit(&field)),
            Msg::Indent => {
                if let Some(draft) = &mut self.draft {
                    draft.edit(&json::indented(&lines::shown(&draft.text)));
                }
            }
            Msg::Delete => (self.doomed, self.focus) = (Some(self.revision()), Some("#data-keep")),
            Msg::Cancel => {
                (self.draft, self.doomed, self.refused) = (None, None, None);
                self.focus = Some("#data-edit");
                if self.key.is_empty() {
                    let props = ctx.props();
                    props.act.emit(Action::Browse(props.spot.with(None)));
                }
            }
            Msg::Send(deed, revision) => {
                let Some(change) = self.change(deed, revision) else {
                    return false;
                };
                (self.busy, self.doomed, self.refused) = (true, None, None);
                // An answer from before the change would end `busy`.
                self.following = None;
                let link = ctx.link().clone();
                spawn_local(async move {
                    link.send_message(Msg::Ended(deed, Rc::new(change.send().await)));
                });
            }
            Msg::Ended(deed, outcome) => self.end(ctx, deed, outcome),
        }
        if redraws {
            self.drawn = (self.draw_value(ctx), self.draw_chosen(ctx));
        }
        true
    }

    fn view(&self, ctx: &Context<Item>) -> Html {
        let props = ctx.props();
        let title = match &self.key[..] {
            [] => t!("data.new_key").to_string(),
            key => bytes::text(key),
        };
        let failure: Option<&Failure> = self.failure.as_deref().and_then(|one| one.as_ref().err());
        let lease = self.lease.as_ref();
        let lease =
            lease.map(|(id, _, answer)| lease::view(props, *id, &self.key, answer.as_deref()));
        html! {
            <section class="item" aria-labelledby="data-title">
                <div class="heading">
                    <h2 id="data-title" class={(!self.key.is_empty()).then_some("mono")} tabindex="-1">{ title }</h2>
                    { props.link(props.spot.with(None), "close", t!("common.close").into()) }
                </div>
                <p id="data-facts" class="soft">{ self.facts() }</p>
                { for failure.map(failed) }
                { for self.history.as_deref().map(list::staleness) }
                <div id="data-now">
                    if let Some(draft) = &self.draft {
                        { self.editor(ctx, draft) }
                    } else {
                        { self.drawn.0.clone() }
                        { self.buttons(ctx) }
                    }
                    { self.refusal(ctx, false) }
                </div>
                { for lease }
                { self.versions(ctx) }
            </section>
        }
    }
}

/// A callback that sends a message.
fn does(ctx: &Context<Item>, msg: Msg) -> Callback<MouseEvent> {
    ctx.link().callback(move |_| msg.clone())
}

impl Item {
    /// The revision of the key as it is shown; 0: it does not exist.
    fn revision(&self) -> u64 {
        self.now.as_ref().map_or(0, |now| now.mod_revision)
    }

    fn range(&self) -> Option<String> {
        self.history.as_ref()?.range.clone()
    }

    fn follow(&mut self, ctx: &Context<Item>) {
        if !self.key.is_empty() {
            // The version before the last one that is listed is needed for its differences.
            let question = Question::versions(&self.key, self.listed() + 1);
            let tell = ctx.link().callback(|answer| Msg::History(Rc::new(answer)));
            self.following = Some(question.follow(0.0, tell));
        }
    }

    /// Takes in the versions. Returns whether anything is new.
    fn read(&mut self, ctx: &Context<Item>, answer: Rc<Answer>) -> bool {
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
                    link.send_message(match newest.whole().await {
                        Ok(now) => Msg::Now(now),
                        Err(why) => Msg::History(Rc::new(Err(Failure { status: 0, why }))),
                    });
                });
                self.busy = was_busy;
            }
            Some(_) => {}
            None if self.now.take().is_some() || is_first => {
                (self.lease, self.chosen, self.doomed) = (None, None, None);
                self.drawn = Default::default();
                // Who looks at a deleted key wants to see what it was.
                self.choose(ctx, 1);
            }
            None => {}
        }
        is_news || was_busy
    }

    /// Shows a newest version, unless the key has been deleted or a later one has arrived meanwhile.
    fn take(&mut self, ctx: &Context<Item>, now: Rc<Entry>) {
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
                (
                    id,
                    Question::lease(id, self.range()).follow(0.0, tell),
                    None,
                )
            });
        }
        self.busy &= self.following.is_none();
        self.now = Some(now);
    }

    fn change(&self, deed: Deed, revision: u64) -> Option<Change> {
        let (mut key, mut range) = (self.key.clone(), self.range());
        let (value, read) = match deed {
            Deed::Delete => (None, None),
            Deed::PutBack => {
                let (version, _) = self.chosen.as_ref()?.values.as_ref().ok()?;
                (Some(version.data.clone()), Some(version))
            }
            Deed::Save => {
                let draft = self.draft.as_ref()?;
                if key.is_empty() {
                    key = bytes::key(&draft.name);
                }
                (Some(draft.text.clone().into_bytes()), draft.read.as_ref())
            }
        };
        let mut lease = read.and_then(|read| read.lease);
        match self.refused.as_ref().map(|(_, outcome)| &**outcome) {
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

    fn end(&mut self, ctx: &Context<Item>, deed: Deed, outcome: Rc<Outcome>) {
        let props = ctx.props();
        self.follow(ctx);
        let Outcome::Done(at) = &*outcome else {
            (self.busy, self.refused) = (false, Some((deed, outcome)));
            self.focus = Some("#data-conflict");
            return;
        };
        let done = match deed {
            Deed::Save => t!("data.written_as", at),
            Deed::Delete => t!("data.deleted_as", at),
            Deed::PutBack => t!("data.restored_as", at),
        };
        props.act.emit(Action::Toast(done));
        (self.chosen, self.focus) = (None, Some("#data-title"));
        let draft = self.draft.take_if(|_| deed == Deed::Save);
        if let Some(draft) = draft.filter(|_| self.key.is_empty()) {
            let created = props.spot.with(Some(&bytes::key(&draft.name)));
            props.act.emit(Action::Browse(created));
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
        match (&self.now, history.entries.first()) {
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
    fn more(&self, ctx: &Context<Item>) -> Option<Callback<MouseEvent>> {
        (!self.shows_all).then(|| does(ctx, Msg::All))
    }

    fn draw_value(&self, ctx: &Context<Item>) -> Html {
        let Some(now) = &self.now else {
            return html! {};
        };
        let forms = Form::all_of(&now.data);
        let shown = self.form.filter(|form| forms.contains(form));
        let shown = shown.unwrap_or(forms[0]);
        let one = |form: &Form| choice(form.name(), *form == shown, does(ctx, Msg::Form(*form)));
        html! { <>
            <div class="row between">
                <div class="choices" role="group" aria-label={t!("data.value_format")}>
                    { for forms.iter().map(one) }
                </div>
                { editor::out(now, &ctx.props().act) }
            </div>
            { value::view(&now.data, Some(shown), self.more(ctx)) }
        </> }
    }
}
