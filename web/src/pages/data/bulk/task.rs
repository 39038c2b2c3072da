//! One command of the user, with its destination and its current stage.

use super::client::Client;
use super::question::Question;
use super::rejection::Rejection;
use super::{format_count, history};
use crate::base::text::t;
use crate::model::page::DataLocation;
use crate::pages::data::list::shortened;
use raftwerk_bulk::{
    Bytes, Destination, Document, Error, Operation, Plan, Selection, escape_key, parent_folder,
    unescape_key,
};
use std::rc::Rc;
use std::sync::Arc;

#[derive(Clone)]
pub enum Command {
    Export(Bytes),
    /// A file, and the folder that was open when it was chosen.
    Import(web_sys::File, Bytes),
    Copy(Source),
    Rename(Source),
    Delete(Source),
    Undo(Rc<history::Entry>),
}

/// The keys to copy, rename or delete.
#[derive(Clone)]
pub enum Source {
    Key(Bytes),
    Folder(Bytes),
    /// Several keys and folders within a folder.
    Several(Bytes, Selection),
}

pub enum Stage {
    /// The user is entering the destination.
    Editing,
    Choosing(Question),
    Reading(Client),
    Preview(Rc<Plan>),
    Writing(Client),
    Failed(String),
    Exported(String),
}

/// The download of the values that the preview replaces or deletes.
pub enum OldValues {
    NotSaved,
    Saving(Client),
    /// A message with the result.
    Done(Result<String, String>),
}

pub struct Task {
    pub command: Command,
    /// The file to import, once it is parsed.
    pub document: Option<Arc<Document>>,
    /// The escaped prefix that `to` replaces in each key.
    pub from: String,
    pub to: String,
    is_literal: bool,
    /// Set while the preview follows an attempt that conflicted with another client's write.
    pub rejection: Option<Rejection>,
    pub stage: Stage,
    pub old_values: OldValues,
    /// Whether an earlier attempt with this destination may have changed keys.
    pub has_written: bool,
}

pub fn display(path: &[u8]) -> String {
    match path {
        [] => t!("bulk.top_level").to_string(),
        path => shortened(&escape_key(path)),
    }
}

impl Source {
    fn path(&self) -> &Bytes {
        let (Source::Key(path) | Source::Folder(path) | Source::Several(path, _)) = self;
        path
    }

    fn selection(&self) -> Selection {
        match self.clone() {
            Source::Key(key) => Selection {
                keys: vec![key],
                folders: Vec::new(),
            },
            Source::Folder(folder) => Selection {
                keys: Vec::new(),
                folders: vec![folder],
            },
            Source::Several(_, selection) => selection,
        }
    }

    fn name(&self) -> String {
        match self {
            Source::Several(_, Selection { keys, folders }) => {
                t!(
                    "bulk.items",
                    count = format_count(keys.len() + folders.len())
                )
            }
            _ => display(self.path()),
        }
    }
}

impl Task {
    pub fn new(command: Command) -> Task {
        let from = match &command {
            Command::Copy(source) | Command::Rename(source) => escape_key(source.path()),
            _ => String::new(),
        };
        Task {
            command,
            document: None,
            to: from.clone(),
            from,
            is_literal: false,
            rejection: None,
            stage: Stage::Editing,
            old_values: OldValues::NotSaved,
            has_written: false,
        }
    }

    /// Discards the preview, because `from` or `to` is about to change.
    pub fn edit(&mut self) -> &mut Task {
        self.stage = Stage::Editing;
        self.has_written = false;
        self.is_literal = false;
        self
    }

    pub fn set_destination(&mut self, destination: &Destination) {
        self.from = escape_key(&destination.from);
        self.to = escape_key(&destination.to);
        self.is_literal = destination.is_literal;
    }

    fn mapping(&self) -> Destination {
        Destination {
            from: unescape_key(&self.from).into(),
            to: unescape_key(&self.to).into(),
            is_literal: self.is_literal,
        }
    }

    /// The stage after planning has failed.
    pub fn stage_after(&self, cause: &Error) -> Stage {
        match cause {
            Error::Ambiguous(ambiguity) => {
                Stage::Choosing(Question::about_prefix(ambiguity, self.mapping()))
            }
            _ => Stage::Failed(t!("bulk.failed", cause)),
        }
    }

    pub fn has_destination(&self) -> bool {
        self.document.is_some() || matches!(self.command, Command::Copy(_) | Command::Rename(_))
    }

    pub fn has_key_destination(&self) -> bool {
        matches!(
            self.command,
            Command::Copy(Source::Key(_)) | Command::Rename(Source::Key(_))
        )
    }

    /// A key that goes to a folder keeps its name.
    pub fn complete_destination(&mut self) {
        if self.has_key_destination() && self.to.ends_with('/') {
            self.to += &self.from[parent_folder(self.from.as_bytes()).len()..];
        }
    }

    /// Where the Data tab shows the result.
    pub fn destination(&self) -> Option<DataLocation> {
        self.has_destination().then(|| self.location(&self.to))
    }

    /// Where the Data tab shows the keys that an undo has moved back.
    pub fn origin(&self) -> Option<DataLocation> {
        matches!(self.command, Command::Rename(_)).then(|| self.location(&self.from))
    }

    fn location(&self, path: &str) -> DataLocation {
        let path = unescape_key(path);
        let key = self.has_key_destination().then_some(&path[..]);
        DataLocation::of(parent_folder(&path)).with(key)
    }

    /// The operation to plan. An export has none, and neither has an import before parsing.
    pub fn operation(&self) -> Option<Operation> {
        Some(match &self.command {
            Command::Export(_) => return None,
            Command::Import(..) => Operation::Import(self.document.clone()?, self.mapping()),
            Command::Copy(source) => Operation::Copy(source.selection(), self.mapping()),
            Command::Rename(source) => Operation::Rename(source.selection(), self.mapping()),
            Command::Delete(source) => Operation::Delete(source.selection()),
            Command::Undo(entry) => Operation::Undo(entry.changes.clone()),
        })
    }

    pub fn title(&self) -> String {
        match &self.command {
            Command::Export(prefix) if prefix.is_empty() => t!("bulk.export_all").to_string(),
            Command::Export(prefix) => t!("bulk.export_title", name = display(prefix)),
            Command::Import(file, _) => t!(
                "bulk.import_title",
                name = escape_key(file.name().as_bytes())
            ),
            Command::Copy(source) => t!("bulk.copy_title", name = source.name()),
            Command::Rename(source) => t!("bulk.rename_title", name = source.name()),
            Command::Delete(source) => t!("bulk.delete_title", name = source.name()),
            Command::Undo(entry) => t!("bulk.undo_title", name = entry.title),
        }
    }

    pub fn title_with_destination(&self) -> String {
        if !self.has_destination() {
            return self.title();
        }
        format!(
            "{} \u{2192} {}",
            self.title(),
            display(&unescape_key(&self.to))
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_that_goes_to_a_folder_gets_its_name() {
        let path = |text: &str| Bytes::from(text.as_bytes());
        for (source, typed, expected) in [
            (Source::Folder(path("a/")), "b/", "b/"),
            (Source::Folder(path("a/")), "", ""),
            (Source::Folder(path("a-")), "b-", "b-"),
            (Source::Key(path("a/")), "b", "b"),
            (Source::Key(path("a/port")), "b/", "b/port"),
        ] {
            let mut task = Task::new(Command::Copy(source));
            task.edit().to = typed.to_string();
            task.complete_destination();
            assert_eq!(task.to, expected);
        }
    }
}
