//! Lists a plan's changes with their diffs, one page at a time.

use super::format_count;
use crate::base::browser::find;
use crate::base::text::t;
use crate::pages::data::list::{shortened, value_preview};
use crate::pages::data::{button, diff, value};
use raftwerk_bulk::{Change, Kind, Plan, escape_key, escape_line, is_binary};
use std::rc::Rc;
use yew::prelude::*;

const PAGE_SIZE: usize = 50;
/// Larger values, and their diffs, are rendered only when the user opens them.
const MAX_OPEN_BYTES: usize = 8 << 10;
/// A closed row shows all of a single line up to this length.
const MAX_INLINE_BYTES: usize = 32;

/// A plan that is compared by identity, because it may be large.
#[derive(Clone)]
pub struct SharedPlan(pub Rc<Plan>);

impl PartialEq for SharedPlan {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

#[derive(PartialEq, Properties)]
pub struct ChangesProps {
    pub plan: SharedPlan,
}

#[function_component]
pub fn Changes(props: &ChangesProps) -> Html {
    let plan = &props.plan.0;
    let position = use_state(|| (None::<Kind>, 0_usize));
    let (filter, start) = *position;
    let go_to = |filter, start| {
        let position = position.setter();
        Callback::from(move |_| {
            position.set((filter, start));
            // On a phone, the panel scrolls instead of the list.
            if let Some(panel) = find("#bulk") {
                panel.set_scroll_top(0);
            }
        })
    };
    let filter_button = |kind| {
        let count = format_count(Some(plan.count(kind)).filter(|count| *count > 0)?);
        let (class, text) = match kind {
            Kind::Create => ("create", t!("bulk.to_create", count)),
            Kind::Update => ("update", t!("bulk.to_change", count)),
            Kind::Delete => ("delete", t!("bulk.to_delete", count)),
        };
        let is_pressed = filter == Some(kind);
        let onclick = go_to((!is_pressed).then_some(kind), 0);
        Some(
            html! { <button {class} aria-pressed={is_pressed.to_string()} {onclick}>{ text }</button> },
        )
    };
    let total = filter.map_or(plan.changes.len(), |kind| plan.count(kind));
    let end = total.min(start + PAGE_SIZE);
    let rows = plan
        .changes
        .iter()
        .filter(|change| filter.is_none_or(|kind| change.kind() == kind))
        .skip(start)
        .take(PAGE_SIZE)
        .map(|change| html! { <ChangeRow change={change.clone()} /> });
    let part = t!(
        "data.from_to",
        from = format_count(start + 1),
        to = format_count(end)
    );
    html! { <>
        <div id="bulk-counts" class="row" role="group" aria-label={t!("bulk.filter")}>
            { for [Kind::Create, Kind::Update, Kind::Delete].into_iter().filter_map(filter_button) }
        </div>
        // A new key resets the scroll position and the open rows.
        <ol id="bulk-changes" key={format!("{filter:?} {start}")}>{ for rows }</ol>
        if total > PAGE_SIZE {
            <div class="row">
                <p id="bulk-page" class="grow soft" role="status">{ t!("data.part_of", part, all = format_count(total)) }</p>
                { button("bulk-previous", t!("data.previous"), start.checked_sub(PAGE_SIZE).map(|start| go_to(filter, start))) }
                { button("bulk-next", t!("data.next"), (end < total).then(|| go_to(filter, end))) }
            </div>
        }
    </> }
}

/// Makes the invisible characters of a text visible, including a final line feed.
fn revealed(value: &[u8]) -> Vec<u8> {
    if is_binary(value) {
        return value.to_vec();
    }
    let lines = Vec::from_iter(String::from_utf8_lossy(value).split('\n').map(escape_line));
    let mut text = lines.join("\n");
    if text.ends_with('\n') {
        text.insert(text.len() - 1, '\u{21b5}');
    }
    text.into_bytes()
}

#[derive(PartialEq, Properties)]
struct ChangeRowProps {
    change: Change,
}

#[function_component]
fn ChangeRow(ChangeRowProps { change }: &ChangeRowProps) -> Html {
    let old = change.before.as_ref().map(|stored| &*stored.value);
    let new = change.after.as_deref();
    let both = old.zip(new);
    let shown = new.or(old).unwrap_or_default();
    let is_short = shown.len() <= MAX_INLINE_BYTES && !shown.contains(&b'\n');
    let is_open = use_state(|| match (old, new) {
        (Some(old), Some(new)) => old.len() + new.len() <= MAX_OPEN_BYTES,
        // A summary would hide a part of what is deleted.
        (Some(old), None) => !change.is_moved() && !is_short && old.len() <= MAX_OPEN_BYTES,
        (None, _) => false,
    });
    let toggle = {
        let is_open = is_open.clone();
        move |_| is_open.set(!*is_open)
    };
    let (class, verb) = match change.kind() {
        Kind::Create => ("create", t!("data.create")),
        Kind::Update => ("update", t!("bulk.change")),
        Kind::Delete => ("delete", t!("data.delete")),
    };
    let summary = if shown.len() <= MAX_OPEN_BYTES {
        value_preview(&revealed(shown), None)
    } else {
        value_preview(shown, None)
    };
    let key = escape_key(&change.key);
    html! {
        <li class={classes!(class, is_short.then_some("short"))}>
            <button class="version" aria-expanded={is_open.to_string()} onclick={toggle}>
                <b>{ verb }</b>
                <span class="name">
                    { if *is_open { key } else { shortened(&key) } }
                    if change.before.as_ref().is_some_and(|stored| stored.is_leased) { <span class="badge">{ "lease" }</span> }
                </span>
                if !*is_open { { summary } }
            </button>
            if *is_open {
                if let Some((old, new)) = both {
                    { diff::view(old, new) }
                } else {
                    <value::Expandable value={revealed(shown)} />
                }
            }
        </li>
    }
}
