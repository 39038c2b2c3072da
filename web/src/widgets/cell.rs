//! A log entry as a cell.

use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::entry::{Status, is_write, label};
use raftwerk_wire::view::EntryView;
use yew::prelude::*;

/// A longer label is set in smaller type.
const SHORT_LABEL_CHARS: usize = 5;
/// A key of this length is never shortened.
const SHORT_KEY_CHARS: usize = 3;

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

/// A label's text. The style sheet shortens a long key from its start, so that the value stays visible.
pub fn text(label: &str) -> Html {
    match label.split_once('=') {
        Some((key, value)) if key.chars().count() > SHORT_KEY_CHARS => html! {
            <span class="key-value"><span><bdi>{ key }</bdi></span><span>{ format!("={value}") }</span></span>
        },
        _ => label.into(),
    }
}

/// The contents of an entry's cell. The style sheet shortens the term in narrow cells.
pub fn contents(entry: &EntryView, shows_term: bool) -> Html {
    html! { <>
        <span translate="no">{ text(label(entry)) }</span>
        if shows_term { <small><span>{ t!("common.term") }{ " " }</span>{ entry.term }</small> }
    </> }
}
