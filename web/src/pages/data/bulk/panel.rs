//! The open task beside the key list: its destination, preview, progress or failure.

use super::changes::{Changes, SharedPlan};
use super::task::{Command, OldValues, Stage, Task};
use super::{Bulk, Msg, callback, format_count, import, send, sentence};
use crate::base::text::t;
use crate::pages::data::conflict::single_click;
use crate::pages::data::list::shortened;
use crate::pages::data::{DataProps, button, upload};
use raftwerk_bulk::{Change, Kind, Plan, escape_key};
use std::rc::Rc;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// The number of skipped keys that an undo names.
const NAMED_KEYS: usize = 5;

pub fn view(props: &DataProps) -> Option<Html> {
    let bulk = &props.bulk;
    let session = bulk.borrow();
    let task = session.task.as_ref()?;
    let close = (!session.is_writing()).then(|| callback(bulk, |_| Msg::Close));
    let shared = bulk.clone();
    let onkeydown = move |event: KeyboardEvent| {
        if event.key() == "Escape" {
            send(&shared, Msg::Close);
        }
    };
    let body = match &task.stage {
        Stage::Editing => html! { <p class="soft">{ t!("bulk.enter_destination") }</p> },
        Stage::Choosing(question) => question.view(bulk),
        Stage::Reading(client) => client.progress_bar(),
        Stage::Preview(plan) => preview(props, task, plan),
        Stage::Writing(client) => html! { <>
            { client.progress_bar() }
            <p>{ button("bulk-stop", t!("bulk.stop"), Some(callback(bulk, |_| Msg::Stop))) }</p>
        </> },
        Stage::Failed(message) => failure(bulk, task, message),
        Stage::Exported(message) => html! { <p id="bulk-exported" role="status">{ message }</p> },
    };
    Some(html! {
        <section id="bulk" class="item" aria-labelledby="data-title" {onkeydown}>
            <div class="heading">
                <h2 id="data-title" tabindex="-1">{ task.title() }</h2>
                { button("bulk-close", t!("common.close"), close) }
            </div>
            if task.has_destination() { { destination_form(bulk, task) } }
            { body }
        </section>
    })
}

fn destination_form(bulk: &Bulk, task: &Task) -> Html {
    let disabled = matches!(task.stage, Stage::Writing(_));
    let placeholder = (!task.has_key_destination()).then(|| t!("bulk.top_level"));
    let field = |id: &'static str, label: &'static str, value: &str, to_msg: fn(String) -> Msg| {
        let oninput = callback(bulk, move |event: InputEvent| {
            to_msg(event.target_unchecked_into::<HtmlInputElement>().value())
        });
        html! {
            <label>{ label }
                <input {id} spellcheck="false" autocapitalize="off" autocorrect="off" autocomplete="off" {placeholder} {disabled} value={value.to_string()} {oninput} />
            </label>
        }
    };
    let onsubmit = callback(bulk, |event: SubmitEvent| {
        event.prevent_default();
        Msg::Preview
    });
    let label = if task.has_key_destination() {
        t!("bulk.to_key")
    } else {
        t!("bulk.to_folder")
    };
    let class = matches!(task.stage, Stage::Editing).then_some("primary");
    html! {
        <form class="row" {onsubmit}>
            if task.document.is_some() { { field("bulk-from", t!("bulk.from_folder"), &task.from, Msg::SetFrom) } }
            { field("bulk-to", label, &task.to, Msg::SetTo) }
            <button id="bulk-preview" {class} {disabled}>{ t!("bulk.preview") }</button>
        </form>
    }
}

fn failure(bulk: &Bulk, task: &Task, message: &str) -> Html {
    html! { <>
        <p id="bulk-error" class="wrong" role="alert">{ message }</p>
        { recovery_buttons(bulk, task) }
    </> }
}

fn recovery_buttons(bulk: &Bulk, task: &Task) -> Html {
    let again = |text| button("bulk-again", text, Some(callback(bulk, |_| Msg::Preview)));
    let retry = match &task.command {
        Command::Import(_, folder) if task.document.is_none() => {
            upload::picker("bulk-file", t!("bulk.choose_file"), &import(bulk, folder))
        }
        Command::Export(_) => again(t!("bulk.retry")),
        _ if task.has_written => again(t!("bulk.preview_rest")),
        _ => again(t!("bulk.preview_again")),
    };
    html! {
        <div class="row">
            { retry }
            if task.has_written && !matches!(task.command, Command::Undo(_)) {
                { button("bulk-undo", t!("bulk.undo"), Some(callback(bulk, |_| Msg::OpenUndo))) }
            }
        </div>
    }
}

/// Describes the keys that a plan leaves alone, and those that Undo will not restore.
fn notes(task: &Task, plan: &Plan) -> Vec<String> {
    let mut notes = Vec::new();
    if plan.changes.is_empty() && plan.leased > 0 {
        notes.push(t!("bulk.only_leased").to_string());
    } else if plan.changes.is_empty() {
        notes.push(t!("bulk.no_changes").to_string());
    }
    if plan.unchanged > 0 {
        notes.push(t!("bulk.unchanged", count = format_count(plan.unchanged)));
    }
    if let Some(count @ 1..) = plan.only_at_destination {
        notes.push(t!("bulk.only_at_destination", count = format_count(count)));
    }
    if plan.leased > 0 {
        notes.push(t!("bulk.leased", count = format_count(plan.leased)));
    }
    let is_leased = |change: &Change| {
        change
            .before
            .as_ref()
            .is_some_and(|stored| stored.is_leased)
    };
    if matches!(task.command, Command::Delete(_)) && plan.changes.iter().any(is_leased) {
        notes.push(t!("bulk.deletes_leased").to_string());
    }
    if !plan.modified.is_empty() {
        let named = plan.modified.iter().take(NAMED_KEYS);
        let mut keys = Vec::from_iter(named.map(|key| shortened(&escape_key(key)))).join(", ");
        if plan.modified.len() > NAMED_KEYS {
            keys += ", \u{2026}";
        }
        notes.push(t!(
            "bulk.modified",
            count = format_count(plan.modified.len()),
            keys
        ));
    }
    notes
}

fn preview(props: &DataProps, task: &Task, plan: &Rc<Plan>) -> Html {
    let count = format_count(plan.changes.len());
    let is_deletion = plan.count(Kind::Delete) == plan.changes.len();
    let (class, label) = match (is_deletion, &task.rejection) {
        (true, None) => ("destructive", t!("bulk.apply_delete", count)),
        (true, Some(_)) => ("destructive", t!("bulk.delete_anyway", count)),
        (false, None) => ("primary", t!("bulk.apply", count)),
        (false, Some(_)) => ("primary", t!("bulk.apply_anyway", count)),
    };
    let disabled = !props.unlocked || props.past || matches!(task.old_values, OldValues::Saving(_));
    let has_old_values = plan
        .changes
        .iter()
        .any(|change| change.before.as_ref().is_some_and(|old| !old.is_leased));
    let old_values = match &task.old_values {
        OldValues::NotSaved => html! {},
        OldValues::Saving(client) => client.progress_bar(),
        OldValues::Done(Ok(message)) => {
            html! { <p id="bulk-saved" role="status">{ message }{ " " }{ t!("bulk.import_to_restore") }</p> }
        }
        OldValues::Done(Err(message)) => html! { <p class="wrong" role="alert">{ message }</p> },
    };
    html! { <>
        if let Some(cause) = plan.rejection() {
            <p id="bulk-error" class="wrong" role="alert">{ t!("bulk.denied", cause) }</p>
        } else if let Some(cause) = &plan.shortage {
            <p id="bulk-error" class="wrong" role="alert">{ t!("bulk.only_deletes", cause) }</p>
        }
        <>{ for plan.warnings.iter().map(|warning| html! { <p class="note" role="alert">{ sentence(warning) }</p> }) }</>
        <p id="bulk-notes" class="soft" role="status">{ notes(task, plan).join(" ") }</p>
        if let Some(rejection) = &task.rejection {
            { rejection.view(html! { <>
                { recovery_buttons(&props.bulk, task) }
                if is_deletion { <p class="soft">{ t!("data.keeps_changing") }</p> }
            </> }) }
        } else if !plan.changes.is_empty() {
            <Changes plan={SharedPlan(plan.clone())} />
        }
        if plan.rejection().is_none() && !plan.changes.is_empty() {
            <div id="bulk-actions">
                if plan.transactions() > 1 {
                    <p id="bulk-atomicity" tabindex="-1">{ t!("bulk.not_atomic", count = format_count(plan.transactions())) }</p>
                } else {
                    <p id="bulk-atomicity" tabindex="-1" class="soft">{ t!("bulk.atomic") }</p>
                }
                { old_values }
                <div class="row">
                    <button id="bulk-apply" {class} {disabled} onclick={single_click(callback(&props.bulk, |_| Msg::Apply))}>{ label }</button>
                    if has_old_values {
                        { button("bulk-save", t!("bulk.save_old"), Some(callback(&props.bulk, |_| Msg::SaveOldValues))) }
                    }
                    { props.if_unlocked("bulk-unlock", "", Html::default()) }
                </div>
            </div>
        }
    </> }
}
