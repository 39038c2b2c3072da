//! Changing a key: the text field, the buttons, and what is said when a change was not done.

use super::{Deed, Item, Msg, does};
use crate::action::Action;
use crate::data::ask::Entry;
use crate::data::change::{Conflict, Outcome};
use crate::data::{button, bytes, json, lines, value};
use crate::export::save;
use crate::share::can_copy;
use std::cell::RefCell;
use std::rc::Rc;
use web_sys::{HtmlInputElement, HtmlTextAreaElement};
use yew::prelude::*;

/// Most drafts that are kept of keys that are not open.
const KEPT: usize = 16;

thread_local! {
    /// By key, the latest last. They outlive the editor, which ends with every click on another key or page.
    static DRAFTS: RefCell<Vec<(Vec<u8>, Draft)>> = const { RefCell::new(Vec::new()) };
}

/// What was typed and not saved yet.
pub struct Draft {
    /// The key as it was when editing began, if it existed.
    pub read: Option<Rc<Entry>>,
    /// The name of a new key.
    pub name: String,
    /// The value with its own line ends, which the text field does not have.
    pub text: String,
    was_json: bool,
}

impl Draft {
    pub fn of(read: Option<Rc<Entry>>, name: String) -> Draft {
        let mut draft = Draft {
            read,
            name,
            text: String::new(),
            was_json: false,
        };
        draft.text = draft.original().to_string();
        draft.was_json = json::is_json(&draft.text);
        draft
    }

    /// The draft that was left of a key. A new key always has one, and is named after the prefix at first.
    pub fn resume(key: &[u8], prefix: &str) -> Option<Draft> {
        let kept = DRAFTS.with_borrow_mut(|all| {
            let at = all.iter().position(|(own, _)| own == key)?;
            Some(all.remove(at).1)
        });
        kept.or_else(|| key.is_empty().then(|| Draft::of(None, prefix.to_string())))
    }

    /// Keeps it for later, if anything was typed.
    pub fn keep(self, key: &[u8]) {
        if self.text != self.original() {
            DRAFTS.with_borrow_mut(|all| {
                if all.len() == KEPT {
                    all.remove(0);
                }
                all.push((key.to_vec(), self));
            });
        }
    }

    fn original(&self) -> &str {
        self.read.as_deref().and_then(text_of).unwrap_or_default()
    }

    /// Follows the text field.
    pub fn edit(&mut self, field: &str) {
        self.text = if lines::shown(self.original()) == field {
            // All edits were undone, also those that removed a line with its end.
            self.original().to_string()
        } else {
            lines::edited(&self.text, field)
        };
    }
}

/// A value that a text field can hold.
fn text_of(entry: &Entry) -> Option<&str> {
    std::str::from_utf8(&entry.data).ok()
}

impl Item {
    /// What a button that changes the cluster does, if it may now.
    pub(super) fn may(&self, ctx: &Context<Item>, msg: Msg) -> Option<Callback<MouseEvent>> {
        let props = ctx.props();
        (props.unlocked && !props.past && !self.busy).then(|| does(ctx, msg))
    }

    /// These buttons, or what it takes to get them.
    pub(super) fn guarded(ctx: &Context<Item>, id: &'static str, buttons: Html) -> Html {
        let props = ctx.props();
        let why = match (props.past, props.unlocked) {
            (true, _) => "Editing is disabled while you view history.",
            (_, false) => "to edit this key.",
            _ => return buttons,
        };
        html! { <>
            if !props.past {
                { button(id, "Unlock changes", Some(props.act.reform(|_| Action::Unlock(true)))) }
            }
            <span class="soft">{ why }</span>
        </> }
    }

    /// What can be done with the value that is shown.
    pub(super) fn buttons(&self, ctx: &Context<Item>) -> Html {
        let edit = self.may(ctx, Msg::Edit(self.now.clone()));
        let history = self.history.as_ref();
        let is_read =
            history.is_some_and(|page| page.entries.first().is_none_or(|last| last.deleted > 0));
        let buttons = match (&self.now, self.doomed) {
            (Some(_), Some(revision)) => html! { <>
                <b role="alert">{ "Delete this key from the cluster?" }</b>
                { button("data-delete-it", "Delete key", self.may(ctx, Msg::Send(Deed::Delete, revision))) }
                { button("data-keep", "Cancel", Some(does(ctx, Msg::Cancel))) }
            </> },
            (Some(now), None) => html! { <>
                if text_of(now).is_some() { { button("data-edit", "Edit", edit) } }
                { button("data-delete", "Delete", self.may(ctx, Msg::Delete)) }
            </> },
            (None, _) if is_read => button("data-edit", "Create", edit),
            (None, _) => return html! {},
        };
        html! { <div class="row">{ Item::guarded(ctx, "data-arm", buttons) }</div> }
    }

    pub(super) fn editor(&self, ctx: &Context<Item>, draft: &Draft) -> Html {
        let link = ctx.link();
        let onname = link.callback(|event: InputEvent| {
            Msg::Name(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let oninput = link.callback(|event: InputEvent| {
            Msg::Text(event.target_unchecked_into::<HtmlTextAreaElement>().value())
        });
        let revision = draft.read.as_ref().map_or(0, |read| read.mod_revision);
        let save = self.may(ctx, Msg::Send(Deed::Save, revision));
        let save = save.filter(|_| !self.key.is_empty() || !draft.name.is_empty());
        let is_json = json::is_json(&draft.text);
        let hint = match &draft.read {
            _ if draft.was_json && !is_json => "This is no longer valid JSON.",
            Some(read) if read.lease.is_some() => "Saving keeps the lease.",
            _ => "",
        };
        html! { <>
            if self.key.is_empty() {
                <input id="data-name" aria-label="Key" placeholder="Key" spellcheck="false" autocapitalize="off"
                    readonly={draft.read.is_some()} value={draft.name.clone()} oninput={onname} />
            }
            <textarea id="data-value" aria-label="Value" placeholder="Value" rows="10" spellcheck="false"
                readonly={self.busy} value={lines::shown(&draft.text)} {oninput} />
            <div class="row">
                { Item::guarded(ctx, "data-arm", button("data-save", "Save", save)) }
                { button("data-cancel", "Cancel", Some(does(ctx, Msg::Cancel))) }
                <span id="data-hint" class="soft grow" role="status">{ hint }</span>
                if is_json { { button("data-indent", "Format", Some(does(ctx, Msg::Indent))) } }
            </div>
        </> }
    }

    /// Why the last change was not done, and what can be done now. It stands beside the button that
    /// asked for it: that of a version, or one below the value.
    pub(super) fn refusal(&self, ctx: &Context<Item>, at_version: bool) -> Html {
        let refused = self.refused.as_ref();
        let Some((deed, outcome)) = refused.filter(|one| (one.0 == Deed::PutBack) == at_version)
        else {
            return html! {};
        };
        let (text, again, there) = match &**outcome {
            Outcome::Done(_) => return html! {},
            Outcome::Failed(why) => (why.clone(), "", None),
            Outcome::Conflict(Conflict::Deleted(_)) => {
                let text = "Not applied: the key was deleted after you opened it.";
                (text.to_string(), "Recreate", None)
            }
            Outcome::Conflict(Conflict::LeaseEnded(lease)) => {
                let text = format!(
                    "Not applied: lease {lease} expired or was revoked, which deleted the key."
                );
                (text, "Recreate without a lease", None)
            }
            Outcome::Conflict(Conflict::Changed(there)) => {
                let what = if self.key.is_empty() {
                    "already exists"
                } else {
                    "has changed since you opened it"
                };
                let lease = there.lease.map(|id| format!(" belongs to lease {id}, and"));
                let (revision, lease) = (there.mod_revision, lease.unwrap_or_default());
                let text = format!("Not applied: the key {what}. Revision {revision}{lease} is:");
                let again = ["Overwrite", "Delete anyway", "Restore anyway"];
                (text, again[*deed as usize], Some(there))
            }
        };
        let revision = there.map_or(0, |there| there.mod_revision);
        let can_repeat = !again.is_empty() && (there.is_some() || *deed != Deed::Delete);
        let theirs = there.filter(|there| *deed == Deed::Save && text_of(there).is_some());
        html! {
            <div id="data-conflict" role="alert" tabindex="-1">
                <p><b>{ text }</b></p>
                { for there.map(|there| value::view(&there.data, None, self.more(ctx))) }
                if can_repeat {
                    <div class="row">
                        { button("data-mine", again, self.may(ctx, Msg::Send(*deed, revision))) }
                        if theirs.is_some() {
                            { button("data-theirs", "Use this value", Some(does(ctx, Msg::Edit(theirs.cloned())))) }
                        }
                    </div>
                }
            </div>
        }
    }
}

/// Copies a value, or saves it as a file: as it is stored, however it is shown.
pub fn out(entry: &Rc<Entry>, act: &Callback<Action>) -> Html {
    let own = entry.clone();
    let copy = act.reform(move |_| {
        if let Some((window, text)) = web_sys::window().zip(text_of(&own)) {
            let _ = window.navigator().clipboard().write_text(text);
        }
        Action::Toast("Copied.".to_string())
    });
    let (own, act) = (entry.clone(), act.clone());
    let save = Callback::from(move |_| {
        let name = bytes::text(&own.name).replace('/', "-");
        if let Err(why) = save::bytes(&name, "application/octet-stream", &own.data) {
            act.emit(Action::Toast(why));
        }
    });
    html! {
        <div class="row out">
            if can_copy() && text_of(entry).is_some() { { button("data-copy", "Copy", Some(copy)) } }
            { button("data-file", "Download", Some(save)) }
        </div>
    }
}
