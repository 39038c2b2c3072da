//! A log entry as a cell.

use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::entry::{Status, is_write, label};
use raftwerk_wire::view::EntryView;
use yew::prelude::*;

/// A longer label is set in smaller type.
const SHORT_LABEL_CHARS: usize = 5;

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

/// The contents of an entry's cell. The style sheet shortens the term in narrow cells.
pub fn contents(entry: &EntryView, shows_term: bool) -> Html {
    html! { <>
        <span translate="no">{ label(entry) }</span>
        if shows_term { <small><span>{ t!("common.term") }{ " " }</span>{ entry.term }</small> }
    </> }
}
