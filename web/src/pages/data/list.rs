//! The Data tab's key list, with its breadcrumb path and summary line.

use super::bulk::Row;
use super::bytes::{self, hex, is_binary};
use super::query::{Entry, Page};
use super::{DataProps, button};
use crate::base::text::t;
use crate::base::units::{format_size, grouped};
use crate::model::page::DataLocation;
use std::collections::BTreeSet;
use std::rc::Rc;
use yew::prelude::*;

/// The length of the value preview in a row.
const PREVIEW_BYTES: usize = 160;
/// How much of a preview precedes the first difference from the previous version.
const PREVIEW_CONTEXT_BYTES: usize = 12;
/// The maximum number of folders in the breadcrumb path. A key can consist of a thousand slashes.
const MAX_PATH_DEPTH: usize = 12;

/// The kind of entries to list.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum ListMode {
    #[default]
    Folders,
    Keys,
    Deleted,
}

impl ListMode {
    pub fn name(self) -> &'static str {
        [t!("data.folders"), t!("data.keys"), t!("data.deleted")][self as usize]
    }

    pub fn parameter(self) -> &'static str {
        ["folders", "keys", "deleted"][self as usize]
    }
}

/// Selects the entries to list.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ListQuery {
    pub prefix: Vec<u8>,
    pub mode: ListMode,
    /// The search text.
    pub search: String,
    /// Whether the search looks at values as well as keys.
    pub searches_values: bool,
    /// The start of each page from the second up to the current one. Empty on the first page.
    pub page_starts: Vec<PageStart>,
}

/// Which page to go to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PageDirection {
    Previous,
    Next,
}

/// Where a page of the list starts.
#[derive(Clone, PartialEq, Eq)]
pub struct PageStart {
    /// The server's continuation token.
    pub cursor: String,
    /// How many keys precede the page.
    pub keys_before: u64,
}

impl ListQuery {
    /// A search lists full keys from all folders, so it overrides the folder mode.
    pub fn effective_mode(&self) -> ListMode {
        match self.mode {
            ListMode::Folders if !self.search.is_empty() => ListMode::Keys,
            mode => mode,
        }
    }
}

/// A response together with its query.
pub struct ListResult {
    pub query: ListQuery,
    pub page: Rc<Page>,
    /// The previous response to the same query, which is used to highlight changed rows.
    pub previous: Option<Rc<Page>>,
}

/// Renders the checkboxes that select rows.
pub struct Checkboxes<'a> {
    pub selected: &'a BTreeSet<Row>,
    pub on_toggle: Callback<Vec<Row>>,
}

impl Checkboxes<'_> {
    pub fn view(&self, label: String, rows: Vec<Row>) -> Html {
        let disabled = rows.is_empty();
        let checked = !disabled && rows.iter().all(|row| self.selected.contains(row));
        let onchange = self.on_toggle.reform(move |_| rows.clone());
        html! { <label class="select"><input type="checkbox" aria-label={label} {checked} {disabled} {onchange} /></label> }
    }
}

/// The breadcrumb path to the prefix, with a link for each folder.
pub fn path(props: &DataProps) -> Html {
    let prefix = bytes::unescape_key(&props.location.prefix);
    // The offset at which each folder's name ends. For example, `a/bc/` gives 2 and 5.
    let ends = (1..=prefix.len()).filter(|end| prefix[end - 1] == b'/' || *end == prefix.len());
    let mut start = 0;
    let folder = |end: usize| {
        let name = bytes::escape_key(&prefix[start..end]);
        start = end;
        props.link(DataLocation::of(&prefix[..end]), "mono", name.into())
    };
    let hidden = ends.clone().count().saturating_sub(MAX_PATH_DEPTH);
    html! {
        <nav id="data-path" aria-label={t!("data.folders")} tabindex="-1">
            { props.link(DataLocation::default(), "", t!("data.all_keys").into()) }
            { for ends.skip(hidden).map(folder) }
        </nav>
    }
}

/// A one-line preview of a value. `before` is the key's previous version, if any. Versions often
/// share a prefix, so the preview then starts shortly before their first difference.
pub fn preview(entry: &Entry, before: Option<&Rc<Entry>>) -> Html {
    // Folders and deleted keys have no version, and no value to preview.
    if entry.version == 0 {
        return html! { <span class="preview" /> };
    }
    value_preview(&entry.data, before)
}

/// Like [`preview`], for a plain value.
pub fn value_preview(value: &[u8], before: Option<&Rc<Entry>>) -> Html {
    let data = &value[..value.len().min(PREVIEW_BYTES)];
    let differs = |before: &Rc<Entry>| data.iter().zip(&before.data).position(|(a, b)| a != b);
    let first_difference = before.and_then(differs).unwrap_or(0);
    let from = if first_difference > 2 * PREVIEW_CONTEXT_BYTES {
        first_difference - PREVIEW_CONTEXT_BYTES
    } else {
        0
    };
    let dots = if from > 0 { "\u{2026}" } else { "" };
    let (class, text) = if data.is_empty() {
        ("preview none", t!("data.empty").to_string())
    } else if is_binary(value) {
        ("preview hex", hex(&data[from..]))
    } else {
        let text = String::from_utf8_lossy(data);
        (
            "preview",
            text[text.floor_char_boundary(from)..].to_string(),
        )
    };
    html! { <span {class}>{ dots }{ text }</span> }
}

/// Replaces the middle of a long text with an ellipsis. The end stays, because similar keys often differ
/// only there.
pub fn shortened(text: &str) -> String {
    const KEPT: usize = 40;
    let count = text.chars().count();
    if count <= 3 * KEPT {
        return text.to_string();
    }
    let start = text.chars().take(KEPT);
    let end = text.chars().skip(count - KEPT);
    start.chain(['\u{2026}']).chain(end).collect()
}

/// A folder's size. The server omits it for a user who may not read the whole folder.
fn folder_size(bytes: u64) -> Html {
    let text = match bytes {
        0 => return html! {},
        // As in the rows of keys.
        1..1_024 => t!("data.bytes", count = grouped(bytes)),
        _ => format_size(bytes),
    };
    html! { <span class="size" title={t!("data.folder_size")}>{ text }</span> }
}

/// A warning that the page came from a stale read, if it did.
pub fn staleness(page: &Page) -> Html {
    let Some(node) = &page.stale else {
        return html! {};
    };
    let text = t!("data.stale", node);
    html! { <p class="note" role="alert">{ text }</p> }
}

impl ListResult {
    /// How many keys precede this page, and how many precede the next.
    fn span(&self) -> (u64, u64) {
        let start = self.query.page_starts.last();
        let before = start.map_or(0, |start| start.keys_before);
        // A folder counts with all of its keys. For a plain key, `keys` is 0.
        let counts = self.page.entries.iter().map(|entry| entry.keys.max(1));
        (before, before + counts.sum::<u64>())
    }

    /// Where the next page starts.
    pub fn next(&self) -> Option<PageStart> {
        let (_, keys_before) = self.span();
        let cursor = self.page.next.clone()?;
        Some(PageStart {
            cursor,
            keys_before,
        })
    }

    fn summary(&self) -> String {
        let ListResult { query, page, .. } = self;
        let (before, end) = self.span();
        let all = match query.mode {
            ListMode::Deleted => t!("data.deleted_count", count = grouped(page.keys)),
            _ => t!("data.key_count", count = grouped(page.keys)),
        };
        let part = t!(
            "data.from_to",
            from = grouped((before + 1).min(end)),
            to = grouped(end)
        );
        let is_paginated = page.more || before > 0;
        match (query.search.is_empty(), is_paginated) {
            (true, false) => all,
            (true, true) => t!("data.part_of", part, all),
            (false, false) => t!("data.found_among", count = grouped(end), all),
            (false, true) => t!("data.matches_among", part, all),
        }
    }

    fn empty_notice(&self, props: &DataProps) -> Html {
        let query = &self.query;
        let text = match query.mode {
            _ if self.page.more => t!("data.no_matches_yet"),
            _ if !query.page_starts.is_empty() => t!("data.no_more"),
            _ if !query.search.is_empty() => t!("data.no_matches"),
            ListMode::Deleted => t!("data.none_deleted"),
            _ if !query.prefix.is_empty() => t!("data.none_with_prefix"),
            _ if self.page.restricted => t!("data.none_permitted"),
            _ => t!("data.none"),
        };
        html! {
            <p class="nothing">{ text }{ " " }
                if !query.search.is_empty() && !query.prefix.is_empty() {
                    { props.link(DataLocation::default(), "", t!("data.search_all").into()) }
                }
            </p>
        }
    }

    /// A key with its common prefix dimmed and the search term marked. Long parts are shortened.
    fn name(&self, name: &[u8]) -> Html {
        let (shared, suffix) = name.split_at(self.query.prefix.len().min(name.len()));
        let suffix = bytes::escape_key(suffix);
        let find = self.query.search.to_ascii_lowercase();
        let found = suffix.to_ascii_lowercase().find(&find);
        let (from, to) = found.map_or((0, 0), |at| (at, at + find.len()));
        html! {
            <span class="name">
                <span class="shared">{ shortened(&bytes::escape_key(shared)) }</span>{ shortened(&suffix[..from]) }
                if from < to { <mark>{ shortened(&suffix[from..to]) }</mark> }
                { shortened(&suffix[to..]) }
            </span>
        }
    }

    fn row(&self, props: &DataProps, entry: &Rc<Entry>, checkboxes: &Checkboxes) -> Html {
        // An entry is a folder if it counts keys, and a deleted key if it has a deletion revision.
        let (to, class, detail) = match (entry.keys, entry.deleted) {
            (0, 0) => (None, "key", t!("data.bytes", count = grouped(entry.bytes))),
            (0, at) => (None, "key", t!("data.deleted_at", at)),
            (keys, _) => (
                Some(DataLocation::of(&entry.name)),
                "folder",
                t!("data.key_count", count = grouped(keys)),
            ),
        };
        let to = to.unwrap_or_else(|| props.location.with(Some(&entry.name)));
        let inner = html! { <>
            { self.name(&entry.name) }
            { preview(entry, None) }
            <span class="fact">
                if entry.keys == 0 { { props.edit_badge(&entry.name) } }
                if entry.lease.is_some() { <span class="badge">{ "lease" }</span> }
                { detail }
            </span>
            if entry.keys > 0 { { folder_size(entry.bytes) } }
        </> };
        let before = self.previous.as_ref();
        let has_changed = before.is_some_and(|page| !page.entries.contains(entry));
        html! {
            <li key={bytes::escape_key(&entry.name)} class={has_changed.then_some("changed")}>
                if !entry.is_deletion() {
                    { checkboxes.view(t!("bulk.select", name = bytes::escape_key(&entry.name)), vec![Row::of(entry)]) }
                }
                { props.link(to, class, inner) }
            </li>
        }
    }

    pub fn view(
        &self,
        props: &DataProps,
        on_page_change: &Callback<PageDirection>,
        checkboxes: &Checkboxes,
    ) -> Html {
        let ListResult { query, page, .. } = self;
        let (keys_before, _) = self.span();
        let page_handler = |direction: PageDirection, enabled: bool| {
            enabled.then(|| on_page_change.reform(move |_| direction))
        };
        // A new key makes Yew replace the element, which resets its scroll position.
        let identity = format!(
            "{keys_before} {} {}",
            query.search,
            bytes::escape_key(&query.prefix)
        );
        let rows = html! {
            <ol id="data-keys" key={identity}>
                { for page.entries.iter().map(|entry| self.row(props, entry, checkboxes)) }
            </ol>
        };
        html! { <>
            { staleness(page) }
            if page.entries.is_empty() { { self.empty_notice(props) } } else { { rows } }
            <div class="row foot">
                <p id="data-count" class="grow" role="status">
                    { self.summary() }
                    if page.restricted { { " " }{ t!("data.permitted") } }
                </p>
                // The size is that of the current keys.
                if query.effective_mode() != ListMode::Deleted { { folder_size(page.bytes) } }
                if page.more || !query.page_starts.is_empty() {
                    { button("data-before", t!("data.previous"), page_handler(PageDirection::Previous, !query.page_starts.is_empty())) }
                    { button("data-next", t!("data.next"), page_handler(PageDirection::Next, page.more)) }
                }
            </div>
        </> }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortening_keeps_both_ends() {
        assert_eq!(shortened("a/short/key"), "a/short/key");
        let shown = shortened(&format!("start{}end", "\u{e4}".repeat(5_000)));
        // Forty characters from each end, and the ellipsis.
        assert_eq!(shown.chars().count(), 81);
        assert!(shown.starts_with("start") && shown.ends_with("end"));
    }
}
