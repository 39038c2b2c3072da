//! A log entry as a cell.

use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::display::SHORT_KEY_CHARS;
use crate::model::entry::{Status, is_write, label};
use raftwerk_wire::view::EntryView;
use yew::prelude::*;

/// A longer label is set in smaller type.
const SHORT_LABEL_CHARS: usize = 5;
/// Nodes shorten the keys in their log entries from the same length.
const MAX_PATH_BYTES: usize = 12;
/// A shortened key keeps as many segments as fit in this length, and at least one.
const MAX_TAIL_BYTES: usize = 10;

/// The classes of an entry's cell.
#[must_use]
pub fn class(entry: &EntryView, status: Status) -> Classes {
    classes!(
        "cell",
        term_class(entry.term),
        status.class(),
        is_write(entry).then_some("write"),
        (label(entry).chars().count() > SHORT_LABEL_CHARS).then_some("long-label")
    )
}

/// A label's text. If it does not fit, the style sheet hides the value, and then the start of the key.
pub fn text(label: &str) -> Html {
    match label.split_once('=') {
        Some((key, value)) if key.chars().count() > SHORT_KEY_CHARS => html! {
            <span class="key-value"><span><bdi>{ short_key(key) }</bdi></span><span>{ format!("={value}") }</span></span>
        },
        _ => label.into(),
    }
}

/// Cuts a long path at a slash, which reads better than a cut within a word.
fn short_key(key: &str) -> String {
    let tails = key.match_indices('/').map(|(at, _)| &key[at + 1..]);
    let mut tails = tails.filter(|tail| !tail.is_empty());
    let last = tails.clone().next_back();
    match tails.find(|tail| tail.len() <= MAX_TAIL_BYTES).or(last) {
        Some(tail) if key.len() > MAX_PATH_BYTES => format!("\u{2026}/{tail}"),
        _ => key.to_string(),
    }
}

/// The contents of an entry's cell. The style sheet shortens the term in narrow cells.
pub fn contents(entry: &EntryView, shows_term: bool) -> Html {
    labeled_contents(entry, label(entry), shows_term)
}

/// Like [`contents`], with another label.
pub fn labeled_contents(entry: &EntryView, label: &str, shows_term: bool) -> Html {
    html! { <>
        <span translate="no">{ text(label) }</span>
        if shows_term { <small><span>{ t!("common.term") }{ " " }</span>{ entry.term }</small> }
    </> }
}
