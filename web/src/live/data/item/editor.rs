//! Changing a key: the text field, the buttons, and what is said when a change was not done.

use super::{EditKind, KeyDetails, Msg, callback_for};
use crate::app::action::Action;
use crate::app::share::can_copy;
use crate::export::save;
use crate::live::data::change::{Conflict, Outcome};
use crate::live::data::query::Entry;
use crate::live::data::{button, bytes, json, line_endings, value};
use crate::text::t;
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
    pub original: Option<Rc<Entry>>,
    /// The name of a new key.
    pub name: String,
    /// The value with its own line ends, which the text field does not have.
    pub text: String,
    was_json: bool,
}

impl Draft {
    pub fn of(read: Option<Rc<Entry>>, name: String) -> Draft {
        let mut draft = Draft {
            original: read,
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
    pub fn stash(self, key: &[u8]) {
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
        self.original
            .as_deref()
            .and_then(text_of)
            .unwrap_or_default()
    }

    /// Follows the text field.
    pub fn edit(&mut self, field: &str) {
        self.text = if line_endings::normalize(self.original()) == field {
            // All edits were undone, also those that removed a line with its end.
            self.original().to_string()
        } else {
            line_endings::apply_edit(&self.text, field)
        };
    }
}

/// A value that a text field can hold.
fn text_of(entry: &Entry) -> Option<&str> {
    std::str::from_utf8(&entry.data).ok()
}

impl KeyDetails {
    /// What a button that changes the cluster does, if it may now.
    pub(super) fn change_handler(
        &self,
        ctx: &Context<KeyDetails>,
        msg: Msg,
    ) -> Option<Callback<MouseEvent>> {
        let props = ctx.props();
        (props.unlocked && !props.past && !self.busy).then(|| callback_for(ctx, msg))
    }

    /// These buttons, or what it takes to get them.
    pub(super) fn buttons_if_unlocked(
        ctx: &Context<KeyDetails>,
        id: &'static str,
        buttons: Html,
    ) -> Html {
        let props = ctx.props();
        let why = match (props.past, props.unlocked) {
            (true, _) => t!("data.history_read_only"),
            (_, false) => t!("data.to_edit"),
            _ => return buttons,
        };
        html! { <>
            if !props.past {
                { button(id, t!("lock.unlock"), Some(props.dispatch.reform(|_| Action::Unlock(true)))) }
            }
            <span class="soft">{ why }</span>
        </> }
    }

    /// What can be done with the value that is shown.
    pub(super) fn buttons(&self, ctx: &Context<KeyDetails>) -> Html {
        let edit = self.change_handler(ctx, Msg::Edit(self.current.clone()));
        let history = self.history.as_ref();
        let is_read =
            history.is_some_and(|page| page.entries.first().is_none_or(|last| last.deleted > 0));
        let buttons = match (&self.current, self.pending_delete) {
            (Some(_), Some(revision)) => html! { <>
                <b role="alert">{ t!("data.confirm_delete") }</b>
                { button("data-delete-it", t!("data.delete_key"), self.change_handler(ctx, Msg::Send(EditKind::Delete, revision))) }
                { button("data-keep", t!("common.cancel"), Some(callback_for(ctx, Msg::Cancel))) }
            </> },
            (Some(now), None) => html! { <>
                if text_of(now).is_some() { { button("data-edit", t!("data.edit"), edit) } }
                { button("data-delete", t!("data.delete"), self.change_handler(ctx, Msg::Delete)) }
            </> },
            (None, _) if is_read => button("data-edit", t!("data.create"), edit),
            (None, _) => return html! {},
        };
        html! { <div class="row">{ KeyDetails::buttons_if_unlocked(ctx, "data-arm", buttons) }</div> }
    }

    pub(super) fn editor(&self, ctx: &Context<KeyDetails>, draft: &Draft) -> Html {
        let link = ctx.link();
        let onname = link.callback(|event: InputEvent| {
            Msg::Name(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let oninput = link.callback(|event: InputEvent| {
            Msg::Text(event.target_unchecked_into::<HtmlTextAreaElement>().value())
        });
        let revision = draft.original.as_ref().map_or(0, |read| read.mod_revision);
        let save = self.change_handler(ctx, Msg::Send(EditKind::Save, revision));
        let save = save.filter(|_| !self.key.is_empty() || !draft.name.is_empty());
        let is_json = json::is_json(&draft.text);
        let hint = match &draft.original {
            _ if draft.was_json && !is_json => t!("data.invalid_json"),
            Some(read) if read.lease.is_some() => t!("data.keeps_lease"),
            _ => "",
        };
        html! { <>
            if self.key.is_empty() {
                <input id="data-name" aria-label={t!("data.key")} placeholder={t!("data.key")} spellcheck="false" autocapitalize="off"
                    readonly={draft.original.is_some()} value={draft.name.clone()} oninput={onname} />
            }
            <textarea id="data-value" aria-label={t!("data.value")} placeholder={t!("data.value")} rows="10" spellcheck="false"
                readonly={self.busy} value={line_endings::normalize(&draft.text)} {oninput} />
            <div class="row">
                { KeyDetails::buttons_if_unlocked(ctx, "data-arm", button("data-save", t!("data.save"), save)) }
                { button("data-cancel", t!("common.cancel"), Some(callback_for(ctx, Msg::Cancel))) }
                <span id="data-hint" class="soft grow" role="status">{ hint }</span>
                if is_json { { button("data-indent", t!("data.format"), Some(callback_for(ctx, Msg::Indent))) } }
            </div>
        </> }
    }

    /// Why the last change was not done, and what can be done now. It stands beside the button that
    /// asked for it: that of a version, or one below the value.
    pub(super) fn failure_notice(&self, ctx: &Context<KeyDetails>, at_version: bool) -> Html {
        let refused = self.failed_change.as_ref();
        let Some((deed, outcome)) =
            refused.filter(|one| (one.0 == EditKind::Restore) == at_version)
        else {
            return html! {};
        };
        let (text, again, there) = match &**outcome {
            Outcome::Done(_) => return html! {},
            Outcome::Failed(why) => (why.clone(), "", None),
            Outcome::Conflict(Conflict::Deleted(_)) => {
                let text = t!("data.was_deleted");
                (text.to_string(), t!("data.recreate"), None)
            }
            Outcome::Conflict(Conflict::LeaseEnded(lease)) => {
                let text = t!("data.lost_lease", lease);
                (text, t!("data.recreate_without_lease"), None)
            }
            Outcome::Conflict(Conflict::Changed(there)) => {
                let conflict = if self.key.is_empty() {
                    t!("data.exists")
                } else {
                    t!("data.has_changed")
                };
                let revision = there.mod_revision;
                let theirs = match there.lease {
                    Some(lease) => t!("data.leased_revision_is", revision, lease),
                    None => t!("data.revision_is", revision),
                };
                let text = format!("{conflict} {theirs}");
                let again = [
                    t!("data.overwrite"),
                    t!("data.delete_anyway"),
                    t!("data.restore_anyway"),
                ];
                (text, again[*deed as usize], Some(there))
            }
        };
        let revision = there.map_or(0, |there| there.mod_revision);
        let can_repeat = !again.is_empty() && (there.is_some() || *deed != EditKind::Delete);
        let theirs = there.filter(|there| *deed == EditKind::Save && text_of(there).is_some());
        html! {
            <div id="data-conflict" role="alert" tabindex="-1">
                <p><b>{ text }</b></p>
                { for there.map(|there| value::view(&there.data, None, self.expand_button(ctx))) }
                if can_repeat {
                    <div class="row">
                        { button("data-mine", again, self.change_handler(ctx, Msg::Send(*deed, revision))) }
                        if theirs.is_some() {
                            { button("data-theirs", t!("data.use_value"), Some(callback_for(ctx, Msg::Edit(theirs.cloned())))) }
                        }
                    </div>
                }
            </div>
        }
    }
}

/// Copies a value, or saves it as a file: as it is stored, however it is shown.
pub fn export_buttons(entry: &Rc<Entry>, act: &Callback<Action>) -> Html {
    let own = entry.clone();
    let copy = act.reform(move |_| {
        if let Some((window, text)) = web_sys::window().zip(text_of(&own)) {
            let _ = window.navigator().clipboard().write_text(text);
        }
        Action::Toast(t!("data.copied").to_string())
    });
    let (own, act) = (entry.clone(), act.clone());
    let save = Callback::from(move |_| {
        let name = bytes::escape_key(&own.name).replace('/', "-");
        if let Err(why) = save::bytes(&name, "application/octet-stream", &own.data) {
            act.emit(Action::Toast(why));
        }
    });
    html! {
        <div class="row out">
            if can_copy() && text_of(entry).is_some() { { button("data-copy", t!("data.copy"), Some(copy)) } }
            { button("data-file", t!("data.download"), Some(save)) }
        </div>
    }
}
