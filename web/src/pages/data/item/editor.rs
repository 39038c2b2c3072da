//! The key editor: its text field, buttons and conflict notices.

use super::draft::{Draft, text_of};
use super::syntax::SyntaxCheck;
use super::{EditKind, KeyDetails, Msg, callback_for};
use crate::base::browser::can_copy;
use crate::base::text::t;
use crate::base::units::grouped;
use crate::model::action::Action;
use crate::pages::data::change::{Conflict, Expiry, Outcome};
use crate::pages::data::conflict::{self, Unseen, single_click};
use crate::pages::data::lease::format_ttl;
use crate::pages::data::query::Entry;
use crate::pages::data::{bulk, button, bytes, json, line_endings, upload};
use crate::pages::export::save;
use raftwerk_kv::MAX_LEASE_SECONDS;
use std::rc::Rc;
use web_sys::{HtmlInputElement, HtmlTextAreaElement};
use yew::prelude::*;

impl KeyDetails {
    /// The click handler of a button that changes the cluster, or `None` while changes are not allowed.
    pub(super) fn change_handler(
        &self,
        ctx: &Context<KeyDetails>,
        msg: Msg,
    ) -> Option<Callback<MouseEvent>> {
        let props = ctx.props();
        (props.unlocked && !props.past && !self.is_busy()).then(|| callback_for(ctx, msg))
    }

    /// The click handler of a button that alters the edit, or `None` while its request is pending.
    pub(super) fn edit_handler(
        &self,
        ctx: &Context<KeyDetails>,
        msg: Msg,
    ) -> Option<Callback<MouseEvent>> {
        (!self.edit.is_pending).then(|| callback_for(ctx, msg))
    }

    pub(super) fn buttons_if_unlocked(
        ctx: &Context<KeyDetails>,
        id: &'static str,
        buttons: Html,
    ) -> Html {
        ctx.props().if_unlocked(id, t!("data.to_edit"), buttons)
    }

    /// The buttons below the value.
    pub(super) fn buttons(&self, ctx: &Context<KeyDetails>) -> Html {
        if let Some(version) = &self.edit.deleting {
            return self.confirm_deletion(ctx, version);
        }
        let edit = self.change_handler(ctx, Msg::Edit(self.current.clone()));
        let history = self.history.as_ref();
        // The key is absent if it has no versions, or if the newest is a deletion.
        let is_absent = history.is_some_and(|page| {
            page.entries
                .first()
                .is_none_or(|newest| newest.is_deletion())
        });
        let buttons = match &self.current {
            Some(current) => html! { <>
                { button("data-edit", t!("data.edit"), edit) }
                { bulk::key_buttons(&ctx.props().bulk, &self.key) }
                { button("data-delete", t!("bulk.delete"), self.change_handler(ctx, Msg::ConfirmDelete(current.clone()))) }
            </> },
            None if is_absent => button("data-edit", t!("data.create"), edit),
            None => return html! {},
        };
        html! { <div class="row">{ KeyDetails::buttons_if_unlocked(ctx, "data-arm", buttons) }</div> }
    }

    /// The question before a deletion. After a conflict, that view asks instead.
    fn confirm_deletion(&self, ctx: &Context<KeyDetails>, version: &Rc<Entry>) -> Html {
        if self.edit.failed_change.is_some() {
            return html! {};
        }
        html! {
            <div id="data-deletion">
                <p role="alert"><b>{ t!("data.confirm_delete") }</b></p>
                { self.deletion_buttons(ctx, "data-confirm", t!("data.delete"), version) }
            </div>
        }
    }

    fn deletion_buttons(
        &self,
        ctx: &Context<KeyDetails>,
        id: &'static str,
        label: &'static str,
        version: &Rc<Entry>,
    ) -> Html {
        let delete = Msg::Send(EditKind::Delete, Some(version.clone()));
        let onclick = self.change_handler(ctx, delete).map(single_click);
        let delete = html! { <button {id} class="destructive" disabled={onclick.is_none()} {onclick}>{ label }</button> };
        let cancel = self.edit_handler(ctx, Msg::Cancel);
        html! { <>
            if version.lease.is_some() { <p class="soft">{ t!("data.deletes_leased") }</p> }
            <div class="row">
                { KeyDetails::buttons_if_unlocked(ctx, "data-arm", delete) }
                { button("data-cancel", t!("common.cancel"), cancel) }
            </div>
        </> }
    }

    pub(super) fn editor(&self, ctx: &Context<KeyDetails>, draft: &Draft) -> Html {
        let link = ctx.link();
        let on_name_input = link.callback(|event: InputEvent| {
            Msg::Name(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let oninput = link.callback(|event: InputEvent| {
            Msg::Text(event.target_unchecked_into::<HtmlTextAreaElement>().value())
        });
        let on_ttl_input = link.callback(|event: InputEvent| {
            Msg::Ttl(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        let on_file = link.callback(Msg::ReadFile);
        let is_pending = self.edit.is_pending;
        let text = AttrValue::from(line_endings::normalize(&draft.text));
        let lines = text.split('\n').count();
        // A wrapped line would push the following ones away from their numbers.
        let wrap = if lines > 1 { "off" } else { "soft" };
        let onscroll = |event: Event| {
            let field = event.target_unchecked_into::<HtmlTextAreaElement>();
            if let Some(numbers) = field.previous_element_sibling() {
                numbers.set_scroll_top(field.scroll_top());
            }
        };
        html! {
            <div class="editor" ondrop={upload::drop_handler(on_file.clone())}>
                if self.is_new_key() {
                    <input id="data-name" aria-label={t!("data.key")} placeholder={t!("data.key")} spellcheck="false" autocapitalize="off" autocorrect="off"
                        autocomplete="off" readonly={draft.original.is_some() || is_pending} value={draft.name.clone()} oninput={on_name_input} />
                }
                if let Some(binary) = &draft.binary {
                    { self.read_notices() }
                    <p id="data-binary" class="value soft">{ t!("data.binary_draft", count = grouped(binary.len() as u64)) }</p>
                } else {
                    // A notice takes its space from the text field, so that Save stays under the pointer.
                    <div class="field">
                        { self.read_notices() }
                        <div class="numbered">
                            <LineNumbers {lines} />
                            <textarea id="data-value" aria-label={t!("data.value")} placeholder={t!("data.value")} spellcheck="false" autocapitalize="off" autocorrect="off"
                                autocomplete="off" {wrap} readonly={self.is_busy()} value={text.clone()} {oninput} {onscroll} />
                        </div>
                    </div>
                    if let Some(syntax) = draft.syntax(&self.key) { <SyntaxCheck {syntax} {text} /> }
                }
                <div class="row">
                    <label class="row grow soft">{ t!("data.ttl") }
                        <input id="data-ttl" inputmode="numeric" autocomplete="off" aria-describedby="data-hint"
                            readonly={is_pending} value={draft.ttl.clone()} oninput={on_ttl_input} />
                    </label>
                    if json::is_json(&draft.text) { { button("data-indent", t!("data.format"), self.edit_handler(ctx, Msg::Indent)) } }
                    if is_pending {
                        { button("data-upload", t!("data.load_file"), None) }
                    } else {
                        { upload::picker("data-upload", t!("data.load_file"), &on_file) }
                    }
                </div>
                if let Some(key) = ctx.props().edits.borrow().next_evicted() {
                    <p class="note">{ t!("data.drafts_full", key) }</p>
                }
                <div class="row">{ self.save_or_discard(ctx, draft) }</div>
            </div>
        }
    }

    fn save_or_discard(&self, ctx: &Context<KeyDetails>, draft: &Draft) -> Html {
        if let Some(discard) = &self.pending_discard {
            return html! { <>
                <b role="alert">{ t!("data.confirm_discard") }</b>
                { button("data-discard", t!("data.discard"), Some(callback_for(ctx, discard.clone()))) }
                { button("data-keep", t!("data.keep_editing"), Some(callback_for(ctx, Msg::KeepEditing))) }
            </> };
        }
        let original = draft.original.as_ref();
        let is_leased = original.is_some_and(|original| original.lease.is_some());
        let has_name = !self.is_new_key() || !draft.name.is_empty();
        let save = self.change_handler(ctx, Msg::Send(EditKind::Save, original.cloned()));
        let save = save.filter(|_| has_name && draft.expiry().is_some());
        let hint = match draft.expiry() {
            _ if self.edit.is_pending => t!("data.saving").to_string(),
            None => t!("data.invalid_ttl", max = grouped(MAX_LEASE_SECONDS)),
            Some(Expiry::After(seconds)) => t!("data.sets_ttl", time = format_ttl(seconds)),
            Some(Expiry::Never) => t!("data.never_expires").to_string(),
            Some(Expiry::Unchanged) if is_leased => t!("data.keeps_lease").to_string(),
            Some(Expiry::Unchanged) => String::new(),
        };
        let cancel = self.edit_handler(ctx, Msg::ConfirmDiscard(Box::new(Msg::Cancel)));
        html! { <>
            { KeyDetails::buttons_if_unlocked(ctx, "data-arm", button("data-save", t!("data.save"), save)) }
            { button("data-cancel", t!("common.cancel"), cancel) }
            <span id="data-hint" class="soft grow" role="status">{ hint }</span>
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
        let failed = self.edit.failed_change.as_ref();
        let Some((kind, outcome)) =
            failed.filter(|(kind, _)| (*kind == EditKind::Restore) == is_in_open_version)
        else {
            return html! {};
        };
        let retry = |label, current: Option<&Rc<Entry>>| {
            let send = self.change_handler(ctx, Msg::Send(*kind, current.cloned()));
            let discard = current.filter(|_| *kind == EditKind::Save);
            let discard =
                discard.map(|current| callback_for(ctx, Msg::Edit(Some(current.clone()))));
            html! {
                <div class="row">
                    { button("data-mine", label, send.map(single_click)) }
                    if discard.is_some() { { button("data-theirs", t!("data.use_value"), discard) } }
                </div>
            }
        };
        let conflict = match &**outcome {
            Outcome::Done(_) | Outcome::Found(_) => return html! {},
            Outcome::Failed(message) | Outcome::Unknown(message) => {
                return conflict::view(message, &[], html! {});
            }
            Outcome::Conflict(conflict) => conflict,
        };
        let reason = &conflict.describe(self.is_new_key());
        match conflict {
            Conflict::Deleted(_) if *kind == EditKind::Delete => {
                conflict::view(reason, &[], html! {})
            }
            Conflict::Deleted(_) => conflict::view(reason, &[], retry(t!("data.recreate"), None)),
            Conflict::LeaseEnded(_) => {
                conflict::view(reason, &[], retry(t!("data.recreate_without_lease"), None))
            }
            Conflict::Changed(current) => {
                let buttons = match kind {
                    EditKind::Save => retry(t!("data.overwrite"), Some(current)),
                    EditKind::Restore => retry(t!("data.restore_anyway"), Some(current)),
                    EditKind::Delete => html! { <>
                        { self.deletion_buttons(ctx, "data-mine", t!("data.delete_anyway"), current) }
                        <p class="soft">{ t!("data.keeps_changing") }</p>
                    </> },
                };
                let unseen = Unseen {
                    key: None,
                    revision: current.mod_revision,
                    lease: current.lease,
                    value: &current.data,
                    seen: self.edit.deleting.as_ref().map(|version| &version.data[..]),
                    new: self.new_value(*kind).map(|(value, _)| value),
                };
                conflict::view(reason, &[unseen], buttons)
            }
        }
    }
}

#[derive(PartialEq, Properties)]
struct LineNumbersProps {
    lines: usize,
}

#[function_component]
fn LineNumbers(props: &LineNumbersProps) -> Html {
    let numbers = String::from_iter((1..=props.lines).map(|line| format!("{line}\n")));
    html! { <pre aria-hidden="true">{ numbers }</pre> }
}

/// Buttons that copy or download the stored value, regardless of its display format.
pub fn export_buttons(entry: &Rc<Entry>, dispatch: &Callback<Action>) -> Html {
    let shared = entry.clone();
    let report = dispatch.reform(|is_copied| {
        Action::Toast(String::from(if is_copied {
            t!("data.copied")
        } else {
            t!("share.value-not-copied")
        }))
    });
    let copy = Callback::from(move |_| {
        let report = report.clone();
        let text = text_of(&shared).unwrap_or_default();
        crate::base::browser::copy(text, move |is_copied| report.emit(is_copied));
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
