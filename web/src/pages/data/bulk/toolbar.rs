//! The buttons that start a task for a folder, the selected rows or one key.

use super::task::{Command, Source};
use super::{Bulk, Msg, callback, format_count, import};
use crate::base::text::t;
use crate::pages::data::list::ListQuery;
use crate::pages::data::query::Entry;
use crate::pages::data::{button, upload};
use raftwerk_bulk::{Bytes, Selection};
use std::collections::BTreeSet;
use yew::prelude::*;

/// A row of the key list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Row {
    Key(Bytes),
    Folder(Bytes),
}

impl Row {
    pub fn of(entry: &Entry) -> Row {
        let name = entry.name[..].into();
        if entry.keys > 0 {
            Row::Folder(name)
        } else {
            Row::Key(name)
        }
    }
}

/// The selected rows, or else the open folder.
fn source(query: &ListQuery, selected: &BTreeSet<Row>) -> Option<Source> {
    let folder = Bytes::from(&query.prefix[..]);
    let mut selection = Selection::default();
    for row in selected.iter().cloned() {
        match row {
            Row::Key(key) => selection.keys.push(key),
            Row::Folder(folder) => selection.folders.push(folder),
        }
    }
    Some(match (&selection.keys[..], &selection.folders[..]) {
        // During a search, the user would expect the buttons to act only on the matches.
        ([], []) if folder.is_empty() || !query.search.is_empty() => return None,
        ([], []) => Source::Folder(folder),
        ([key], []) => Source::Key(key.clone()),
        ([], [folder]) => Source::Folder(folder.clone()),
        _ => Source::Several(folder, selection),
    })
}

fn open(bulk: &Bulk, command: Command) -> Option<Callback<MouseEvent>> {
    Some(callback(bulk, move |_| Msg::Open(command.clone())))
}

fn source_buttons(bulk: &Bulk, [copy, rename]: [&'static str; 2], source: Source) -> Html {
    html! { <>
        { button(copy, t!("bulk.copy"), open(bulk, Command::Copy(source.clone()))) }
        { button(rename, t!("bulk.rename"), open(bulk, Command::Rename(source))) }
    </> }
}

pub fn key_buttons(bulk: &Bulk, key: &[u8]) -> Html {
    source_buttons(
        bulk,
        ["data-copy-to", "data-rename"],
        Source::Key(key.into()),
    )
}

/// The row above the key list. `select_all` is its checkbox.
pub fn toolbar(bulk: &Bulk, query: &ListQuery, selected: &BTreeSet<Row>, select_all: Html) -> Html {
    let is_for_folder = selected.is_empty() && query.search.is_empty();
    let scope = match selected.len() {
        0 if is_for_folder && query.prefix.is_empty() => t!("data.all_keys").to_string(),
        0 if is_for_folder => t!("bulk.this_folder").to_string(),
        count => t!("bulk.selected", count = format_count(count)),
    };
    html! {
        <div class="bulk-tools">
            { select_all }
            <span id="bulk-scope" role="status">{ scope }</span>
            <div class="row" role="group" aria-labelledby="bulk-scope">
                if is_for_folder {
                    { button("bulk-export", t!("bulk.export"), open(bulk, Command::Export(query.prefix[..].into()))) }
                    { upload::picker("bulk-import", t!("bulk.import"), &import(bulk, &query.prefix)) }
                }
                if let Some(source) = source(query, selected) {
                    { source_buttons(bulk, ["bulk-copy", "bulk-rename"], source.clone()) }
                    { button("bulk-delete", t!("bulk.delete"), open(bulk, Command::Delete(source))) }
                }
            </div>
        </div>
    }
}
