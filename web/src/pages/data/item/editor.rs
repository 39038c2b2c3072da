//! The key editor: its text field, buttons and conflict notices.

use super::{EditKind, KeyDetails, Msg, callback_for};
use crate::base::browser::can_copy;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::model::action::Action;
use crate::pages::data::change::{Conflict, Outcome};
use crate::pages::data::query::Entry;
use crate::pages::data::{button, bytes, json, line_endings, value};
use crate::pages::export::save;
use std::rc::Rc;
use web_sys::{HtmlInputElement, HtmlTextAreaElement};
use yew::prelude::*;

/// The maximum number of stashed drafts.
const MAX_DRAFTS: usize = 16;

/// Stashed drafts by key, oldest first. They outlive the editor, which closes on any navigation.
pub type Drafts = Handle<Vec<(Vec<u8>, Draft)>>;

/// Unsaved edits.
pub struct Draft {
    /// The key as it was when editing began, if it existed.
    pub original: Option<Rc<Entry>>,
    /// The name of a new key.
    pub name: String,
    /// The value with its original line endings, which a text field would normalize.
    pub text: String,
    was_json: bool,
}

impl Draft {
    pub fn of(original: Option<Rc<Entry>>, name: String) -> Draft {
        let mut draft = Draft {
            original,
            name,
            text: String::new(),
            was_json: false,
        };
        draft.text = draft.original().to_string();
        draft.was_json = json::is_json(&draft.text);
        draft
    }

    /// Takes a key's stashed draft. A new key always gets a draft, initially named after the prefix.
    pub fn resume(drafts: &Drafts, key: &[u8], prefix: &str) -> Option<Draft> {
        let mut drafts = drafts.borrow_mut();
        let index = drafts.iter().position(|(draft_key, _)| draft_key == key);
        let stashed = index.map(|index| drafts.remove(index).1);
        stashed.or_else(|| key.is_empty().then(|| Draft::of(None, prefix.to_string())))
    }

    /// Stashes the draft if it has edits.
    pub fn stash(self, drafts: &Drafts, key: &[u8]) {
        if self.text != self.original() {
            let mut drafts = drafts.borrow_mut();
            if drafts.len() == MAX_DRAFTS {
                drafts.remove(0);
            }
            drafts.push((key.to_vec(), self));
        }
    }

    fn original(&self) -> &str {
        self.original
            .as_deref()
            .and_then(text_of)
            .unwrap_or_default()
    }

    /// Applies the text field's new contents.
    pub fn edit(&mut self, field: &str) {
        self.text = if line_endings::normalize(self.original()) == field {
            // All edits were undone. Restore the original, since deleted lines have lost their
            // endings.
            self.original().to_string()
        } else {
            line_endings::apply_edit(&self.text, field)
        };
    }
}

/// The value as text, if it is valid UTF-8.
fn text_of(entry: &Entry) -> Option<&str> {
    std::str::from_utf8(&entry.data).ok()
}

impl KeyDetails {
    /// The click handler of a button that changes the cluster, or `None` while changes are not allowed.
    pub(super) fn change_handler(
        &self,
        ctx: &Context<KeyDetails>,
        msg: Msg,
    ) -> Option<Callback<MouseEvent>> {
        let props = ctx.props();
        (props.unlocked && !props.past && !self.busy).then(|| callback_for(ctx, msg))
    }

    /// Returns `buttons` if changes are allowed. Otherwise explains why not, and offers to unlock.
    pub(super) fn buttons_if_unlocked(
        ctx: &Context<KeyDetails>,
        id: &'static str,
        buttons: Html,
    ) -> Html {
        let props = ctx.props();
        let hint = match (props.past, props.unlocked) {
            (true, _) => t!("data.history_read_only"),
            (_, false) => t!("data.to_edit"),
            _ => return buttons,
        };
        html! { <>
            if !props.past {
                { button(id, t!("lock.unlock"), Some(props.dispatch.reform(|_| Action::Unlock(true)))) }
            }
            <span class="soft">{ hint }</span>
        </> }
    }

    /// The Edit, Delete or Create buttons below the value.
    pub(super) fn buttons(&self, ctx: &Context<KeyDetails>) -> Html {
        let edit = self.change_handler(ctx, Msg::Edit(self.current.clone()));
        let history = self.history.as_ref();
        // The key is absent if it has no versions, or if the newest is a deletion.
        let is_absent = history.is_some_and(|page| {
            page.entries
                .first()
                .is_none_or(|newest| newest.is_deletion())
        });
        let buttons = match (&self.current, self.pending_delete) {
            (Some(_), Some(revision)) => html! { <>
                <b role="alert">{ t!("data.confirm_delete") }</b>
                { button("data-delete-it", t!("data.delete_key"), self.change_handler(ctx, Msg::Send(EditKind::Delete, revision))) }
                { button("data-keep", t!("common.cancel"), Some(callback_for(ctx, Msg::Cancel))) }
            </> },
            (Some(entry), None) => html! { <>
                if text_of(entry).is_some() { { button("data-edit", t!("data.edit"), edit) } }
                { button("data-delete", t!("data.delete"), self.change_handler(ctx, Msg::Delete)) }
            </> },
            (None, _) if is_absent => button("data-edit", t!("data.create"), edit),
            (None, _) => return html! {},
        };
        html! { <div class="row">{ KeyDetails::buttons_if_unlocked(ctx, "data-arm", buttons) }</div> }
    }

    pub(super) fn editor(&self, ctx: &Context<KeyDetails>, draft: &Draft) -> Html {
        let link = ctx.link();
        let on_name_input = link.callback(|event: InputEvent| {
            Msg::Name(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let oninput = link.callback(|event: InputEvent| {
            Msg::Text(event.target_unchecked_into::<HtmlTextAreaElement>().value())
        });
        let revision = draft
            .original
            .as_ref()
            .map_or(0, |original| original.mod_revision);
        let save = self.change_handler(ctx, Msg::Send(EditKind::Save, revision));
        let save = save.filter(|_| !self.is_new_key() || !draft.name.is_empty());
        let is_json = json::is_json(&draft.text);
        let hint = match &draft.original {
            _ if draft.was_json && !is_json => t!("data.invalid_json"),
            Some(original) if original.lease.is_some() => t!("data.keeps_lease"),
            _ => "",
        };
        html! { <>
            if self.is_new_key() {
                <input id="data-name" aria-label={t!("data.key")} placeholder={t!("data.key")} spellcheck="false" autocapitalize="off"
                    readonly={draft.original.is_some()} value={draft.name.clone()} oninput={on_name_input} />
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

    /// Explains why the last change failed and offers a retry. The notice belongs next to the
    /// button that was pressed: in the open version for Restore, and below the current value
    /// otherwise. Both places call this function, and the wrong one gets an empty result.
    pub(super) fn failure_notice(
        &self,
        ctx: &Context<KeyDetails>,
        is_in_open_version: bool,
    ) -> Html {
        let failed = self.failed_change.as_ref();
        let Some((kind, outcome)) =
            failed.filter(|(kind, _)| (*kind == EditKind::Restore) == is_in_open_version)
        else {
            return html! {};
        };
        let (text, retry_label, current) = match &**outcome {
            Outcome::Done(_) => return html! {},
            Outcome::Failed(message) => (message.clone(), None, None),
            Outcome::Conflict(Conflict::Deleted(_)) => {
                let text = t!("data.was_deleted");
                (text.to_string(), Some(t!("data.recreate")), None)
            }
            Outcome::Conflict(Conflict::LeaseEnded(lease)) => {
                let text = t!("data.lost_lease", lease);
                (text, Some(t!("data.recreate_without_lease")), None)
            }
            Outcome::Conflict(Conflict::Changed(current)) => {
                let conflict = if self.is_new_key() {
                    t!("data.exists")
                } else {
                    t!("data.has_changed")
                };
                let revision = current.mod_revision;
                let current_revision = match current.lease {
                    Some(lease) => t!("data.leased_revision_is", revision, lease),
                    None => t!("data.revision_is", revision),
                };
                let text = format!("{conflict} {current_revision}");
                let retry_label = match kind {
                    EditKind::Save => t!("data.overwrite"),
                    EditKind::Delete => t!("data.delete_anyway"),
                    EditKind::Restore => t!("data.restore_anyway"),
                };
                (text, Some(retry_label), Some(current))
            }
        };
        // The retry expects the key's current revision, or 0 if the key no longer exists.
        let revision = current.map_or(0, |current| current.mod_revision);
        // A key that is already gone cannot be deleted again.
        let retry_label = retry_label.filter(|_| current.is_some() || *kind != EditKind::Delete);
        let editable_current =
            current.filter(|current| *kind == EditKind::Save && text_of(current).is_some());
        html! {
            <div id="data-conflict" role="alert" tabindex="-1">
                <p><b>{ text }</b></p>
                { for current.map(|current| value::view(&current.data, None, self.expand_button(ctx))) }
                if let Some(retry_label) = retry_label {
                    <div class="row">
                        { button("data-mine", retry_label, self.change_handler(ctx, Msg::Send(*kind, revision))) }
                        if editable_current.is_some() {
                            { button("data-theirs", t!("data.use_value"), Some(callback_for(ctx, Msg::Edit(editable_current.cloned())))) }
                        }
                    </div>
                }
            </div>
        }
    }
}

/// Buttons that copy or download the stored value, regardless of its display format.
pub fn export_buttons(entry: &Rc<Entry>, dispatch: &Callback<Action>) -> Html {
    let shared = entry.clone();
    let copy = dispatch.reform(move |_| {
        if let Some((window, text)) = web_sys::window().zip(text_of(&shared)) {
            let _ = window.navigator().clipboard().write_text(text);
        }
        Action::Toast(t!("data.copied").to_string())
    });
    let shared = entry.clone();
    let dispatch = dispatch.clone();
    let save = Callback::from(move |_| {
        let name = bytes::escape_key(&shared.name).replace('/', "-");
        if let Err(err) = save::bytes(&name, "application/octet-stream", &shared.data) {
            dispatch.emit(Action::Toast(err));
        }
    });
    html! {
        <div class="row out">
            if can_copy() && text_of(entry).is_some() { { button("data-copy", t!("data.copy"), Some(copy)) } }
            { button("data-file", t!("data.download"), Some(save)) }
        </div>
    }
}
