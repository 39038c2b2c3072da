//! The list of Data: the path above it, its rows, and the line that says what they are.

use super::bytes::{self, hex, is_binary};
use super::query::{Entry, Page};
use super::{DataLocation, DataProps, button};
use crate::text::t;
use crate::widgets::units::grouped;
use std::rc::Rc;
use yew::prelude::*;

/// Bytes of a value on a row.
const PREVIEW: usize = 160;
/// Bytes of it before a difference.
const LEAD: usize = 12;
/// Most folders in the path. A key may consist of a thousand slashes.
const DEEPEST: usize = 12;

/// What the list has.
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

/// Which entries are wanted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ListQuery {
    pub prefix: Vec<u8>,
    pub mode: ListMode,
    /// What is searched for.
    pub search: String,
    pub values: bool,
    /// For this page and those before it, except the first: its cursor, and how many keys precede it.
    pub page_cursors: Vec<(String, u64)>,
}

impl ListQuery {
    /// A search finds whole keys, in all folders.
    pub fn effective_mode(&self) -> ListMode {
        match self.mode {
            ListMode::Folders if !self.search.is_empty() => ListMode::Keys,
            show => show,
        }
    }
}

/// An answer, with what was asked.
pub struct ListResult {
    pub query: ListQuery,
    pub page: Rc<Page>,
    /// The answer before it to the same question. Those to others say nothing about changes.
    pub previous: Option<Rc<Page>>,
}

/// The folders down to the prefix, each a link.
pub fn path(props: &DataProps) -> Html {
    let prefix = bytes::unescape_key(&props.location.prefix);
    let ends = (1..=prefix.len()).filter(|end| prefix[end - 1] == b'/' || *end == prefix.len());
    let mut start = 0;
    let folder = |end: usize| {
        let name = bytes::escape_key(&prefix[std::mem::replace(&mut start, end)..end]);
        props.link(DataLocation::of(&prefix[..end]), "mono", name.into())
    };
    let hidden = ends.clone().count().saturating_sub(DEEPEST);
    html! {
        <nav id="data-path" aria-label={t!("data.folders")} tabindex="-1">
            { props.link(DataLocation::default(), "", t!("data.all_keys").into()) }
            { for ends.skip(hidden).map(folder) }
        </nav>
    }
}

/// The beginning of a value, on one line. Versions often begin alike, so with the one `before` it, the
/// line begins shortly before their first difference.
pub fn preview(entry: &Entry, before: Option<&Rc<Entry>>) -> Html {
    let data = &entry.data[..entry.data.len().min(PREVIEW)];
    let differs = |before: &Rc<Entry>| data.iter().zip(&before.data).position(|(a, b)| a != b);
    let from = before.and_then(differs).unwrap_or(0);
    let from = if from > 2 * LEAD { from - LEAD } else { 0 };
    let dots = if from > 0 { "\u{2026}" } else { "" };
    let (class, text) = if entry.version == 0 {
        ("preview", String::new())
    } else if data.is_empty() {
        ("preview none", t!("data.empty").to_string())
    } else if is_binary(&entry.data) {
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
fn shortened(text: &str) -> String {
    const KEPT: usize = 40;
    let count = text.chars().count();
    if count <= 3 * KEPT {
        return text.to_string();
    }
    let (start, end) = (text.chars().take(KEPT), text.chars().skip(count - KEPT));
    start.chain(['\u{2026}']).chain(end).collect()
}

/// Says that a page may be out of date, if it may.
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
        let before = self.query.page_cursors.last().map_or(0, |start| start.1);
        let own = self.page.entries.iter().map(|entry| entry.keys.max(1));
        (before, before + own.sum::<u64>())
    }

    /// Where the next page starts.
    pub fn next(&self) -> Option<(String, u64)> {
        Some((self.page.next.clone()?, self.span().1))
    }

    fn summary(&self) -> String {
        let (
            ListResult {
                query: wanted,
                page,
                ..
            },
            (before, end),
        ) = (self, self.span());
        let all = match wanted.mode {
            ListMode::Deleted => t!("data.deleted_count", count = grouped(page.keys)),
            _ => t!("data.key_count", count = grouped(page.keys)),
        };
        let part = t!(
            "data.from_to",
            from = grouped((before + 1).min(end)),
            to = grouped(end)
        );
        match (wanted.search.is_empty(), page.more || before > 0) {
            _ if page.is_legacy => t!("data.keys_part", part),
            (true, false) => all,
            (true, true) => t!("data.part_of", part, all),
            (false, false) => t!("data.found_among", count = grouped(end), all),
            (false, true) => t!("data.matches_among", part, all),
        }
    }

    fn nothing(&self, props: &DataProps) -> Html {
        let wanted = &self.query;
        let text = match wanted.mode {
            _ if self.page.more => t!("data.no_matches_yet"),
            _ if !wanted.page_cursors.is_empty() => t!("data.no_more"),
            _ if !wanted.search.is_empty() => t!("data.no_matches"),
            ListMode::Deleted => t!("data.none_deleted"),
            _ if !wanted.prefix.is_empty() => t!("data.none_with_prefix"),
            _ if self.page.restricted => t!("data.none_permitted"),
            _ => t!("data.none"),
        };
        html! {
            <p class="nothing">{ text }{ " " }
                if !wanted.search.is_empty() && !wanted.prefix.is_empty() {
                    { props.link(DataLocation::default(), "", t!("data.search_all").into()) }
                }
            </p>
        }
    }

    /// A key with its common prefix dimmed and the search term marked. Long parts are shortened.
    fn name(&self, name: &[u8]) -> Html {
        let (shared, own) = name.split_at(self.query.prefix.len().min(name.len()));
        let (own, find) = (
            bytes::escape_key(own),
            self.query.search.to_ascii_lowercase(),
        );
        let found = own.to_ascii_lowercase().find(&find);
        let (from, to) = found.map_or((0, 0), |at| (at, at + find.len()));
        html! {
            <span class="name">
                <span class="shared">{ shortened(&bytes::escape_key(shared)) }</span>{ shortened(&own[..from]) }
                if from < to { <mark>{ shortened(&own[from..to]) }</mark> }
                { shortened(&own[to..]) }
            </span>
        }
    }

    fn row(&self, props: &DataProps, entry: &Rc<Entry>) -> Html {
        let (to, class, fact) = match (entry.keys, entry.deleted) {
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
                if entry.lease.is_some() { <span class="badge">{ "lease" }</span> }
                { fact }
            </span>
        </> };
        let before = self.previous.as_ref();
        let has_changed = before.is_some_and(|page| !page.entries.contains(entry));
        html! {
            <li key={bytes::escape_key(&entry.name)} class={has_changed.then_some("changed")}>
                { props.link(to, class, inner) }
            </li>
        }
    }

    pub fn view(&self, props: &DataProps, turn: &Callback<bool>) -> Html {
        let (
            ListResult {
                query: wanted,
                page,
                ..
            },
            before,
        ) = (self, self.span().0);
        let turn = |on: bool, can: bool| can.then(|| turn.reform(move |_| on));
        // Another list is another element, which begins at its top.
        let identity = format!(
            "{before} {} {}",
            wanted.search,
            bytes::escape_key(&wanted.prefix)
        );
        let rows = html! {
            <ol id="data-keys" key={identity}>
                { for page.entries.iter().map(|entry| self.row(props, entry)) }
            </ol>
        };
        html! { <>
            { staleness(page) }
            if page.is_legacy {
                <p class="note">{ t!("data.older_node") }</p>
            }
            if page.entries.is_empty() { { self.nothing(props) } } else { { rows } }
            <div class="row foot">
                <p id="data-count" class="grow" role="status">
                    { self.summary() }
                    if page.restricted { { " " }{ t!("data.permitted") } }
                </p>
                if page.more || !wanted.page_cursors.is_empty() {
                    { button("data-before", t!("data.previous"), turn(false, !wanted.page_cursors.is_empty())) }
                    { button("data-next", t!("data.next"), turn(true, page.more)) }
                }
            </div>
        </> }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_key_keeps_its_start_and_its_end() {
        assert_eq!(shortened("a/short/key"), "a/short/key");
        let shown = shortened(&format!("start{}end", "\u{e4}".repeat(5_000)));
        assert_eq!(shown.chars().count(), 81);
        assert!(shown.starts_with("start") && shown.ends_with("end"));
    }
}
