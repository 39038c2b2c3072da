//! Export, import, copy, rename, delete and undo. `raftwerk-bulk` parses, plans and applies them.
//!
//! ```text
//! Editing --> Reading --> Preview --> Writing --> closed, with an entry in the undo history
//!                ^                       |
//!                +-------- Failed <------+
//! ```
//!
//! After a conflict, Writing returns to Preview with a new plan, and with the values that have changed.
//!
//! The app owns the [`Session`], so an operation continues while another tab is shown.

mod changes;
mod client;
mod history;
pub mod panel;
mod question;
mod rejection;
mod task;
mod toolbar;
mod writer;

pub use history::undo_bar;
pub use toolbar::{Row, key_buttons, toolbar};

use super::query::Entry;
use super::{unload, upload};
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::base::units::grouped;
use crate::model::page::DataLocation;
use crate::pages::export::save;
use client::Client;
use gloo_events::EventListener;
use history::History;
use question::Question;
use raftwerk_bulk::{
    Bytes, Change, Destination, Document, Error, Export, MAX_FILE_BYTES, Operation, Outcome, Plan,
    Stored, escape_key,
};
use rejection::Rejection;
use std::rc::Rc;
use task::{Command, OldValues, Stage, Task};
use yew::prelude::*;

pub type Bulk = Handle<Session>;

/// The open task and the undo history.
#[derive(Default)]
pub struct Session {
    task: Option<Task>,
    history: History,
    unload_warning: Option<EventListener>,
    /// Notifies the Data tab, while it is shown.
    pub on_update: Callback<Update>,
}

pub enum Update {
    Redraw,
    /// A single key may have changed.
    Reload,
    /// Redraws, and focuses this selector or else the heading.
    Focus(&'static str),
    /// An undo is complete, and has moved keys back to this location, if any.
    Undone(Option<DataLocation>),
    /// The task is complete, and has written to this location, if any.
    Applied(Option<DataLocation>),
}

enum Msg {
    Open(Command),
    OpenUndo,
    DismissUndo,
    SetFrom(String),
    SetTo(String),
    Choose(Destination),
    Preview,
    SaveOldValues,
    Apply,
    Stop,
    Close,
    Exported(Export),
    OldValuesExported(Result<Export, Error>),
    Parsed(Document),
    Planned(Rc<Plan>),
    Applied(Attempt),
    /// The key's own panel has deleted it.
    KeyDeleted(Change),
    /// Planning or exporting has failed.
    Failed(Error),
    BadFile(String),
}

/// The result of applying a plan.
struct Attempt {
    plan: Rc<Plan>,
    outcome: Outcome,
    /// How the result differs from the preview.
    warnings: Vec<String>,
    /// After a conflict, the plan for the keys as they are now.
    replanned: Option<Rc<Plan>>,
}

fn send(bulk: &Bulk, msg: Msg) {
    let update = bulk.borrow_mut().update(bulk, msg);
    bulk.borrow_mut().update_unload_warning();
    notify(bulk, update);
}

/// Notifies the Data tab, if it is shown.
pub fn notify(bulk: &Bulk, update: Update) {
    // Yew may render at once, so the session must not be borrowed here.
    let on_update = bulk.borrow().on_update.clone();
    on_update.emit(update);
}

fn callback<T>(bulk: &Bulk, to_msg: impl Fn(T) -> Msg + 'static) -> Callback<T> {
    let bulk = bulk.clone();
    Callback::from(move |input| send(&bulk, to_msg(input)))
}

/// Starts importing a file from the folder `prefix`.
pub fn import(bulk: &Bulk, prefix: &[u8]) -> Callback<web_sys::File> {
    let prefix = Bytes::from(prefix);
    callback(bulk, move |file| {
        Msg::Open(Command::Import(file, prefix.clone()))
    })
}

/// Offers to undo the deletion of a key that had this version.
pub fn record_deletion(bulk: &Bulk, version: &Entry) {
    let stored = Stored {
        value: version.data[..].into(),
        revision: version.mod_revision,
        is_leased: version.lease.is_some(),
    };
    let change = Change::deletion(version.name[..].into(), stored);
    send(bulk, Msg::KeyDeleted(change));
}

/// Runs `work` in the background. Dropping the client cancels it and discards its result.
fn spawn(bulk: &Bulk, work: impl AsyncFnOnce(&Client) -> Msg + 'static) -> Client {
    let client = Client::default();
    let worker = client.share();
    let bulk = bulk.clone();
    wasm_bindgen_futures::spawn_local(async move {
        let msg = work(&worker).await;
        if !worker.is_abandoned() {
            send(&bulk, msg);
        }
    });
    client
}

fn format_count(count: usize) -> String {
    grouped(count as u64)
}

/// Turns a clause from `raftwerk-bulk` into a sentence.
fn sentence(clause: &str) -> String {
    let (first, rest) = clause.split_at(clause.ceil_char_boundary(1));
    let end = if rest.ends_with('\u{2026}') { "" } else { "." };
    format!("{}{rest}{end}", first.to_uppercase())
}

impl Session {
    pub fn is_open(&self) -> bool {
        self.task.is_some()
    }

    fn writer(&self) -> Option<&Client> {
        match &self.task.as_ref()?.stage {
            Stage::Writing(client) => Some(client),
            _ => None,
        }
    }

    pub fn is_writing(&self) -> bool {
        self.writer().is_some()
    }

    /// Stops writing after the current transaction.
    pub fn stop(&self) {
        if let Some(client) = self.writer() {
            client.stop();
        }
    }

    /// Closes the task, unless it is writing.
    pub fn close(&mut self) {
        if !self.is_writing() {
            self.task = None;
        }
    }

    /// Leaving the page would lose the only way to undo a half-applied change.
    fn update_unload_warning(&mut self) {
        let is_unfinished = self.is_writing() || self.history.has_interrupted();
        self.unload_warning = is_unfinished.then(unload::warn).flatten();
    }

    fn update(&mut self, bulk: &Bulk, msg: Msg) -> Update {
        let is_writing = self.is_writing();
        let update = match msg {
            Msg::Open(_) => Update::Focus("#bulk-to"),
            Msg::OpenUndo
            | Msg::Choose(_)
            | Msg::Preview
            | Msg::Apply
            | Msg::Close
            | Msg::DismissUndo => Update::Focus("#data-title"),
            _ => Update::Redraw,
        };
        match (msg, &mut self.task) {
            (Msg::Applied(attempt), _) => return self.on_applied(attempt),
            (Msg::KeyDeleted(change), task) => {
                // A task that was opened in the meantime may rely on the newest entry of the history.
                let keeps_newest = task.as_ref().is_some_and(|task| {
                    task.has_written || matches!(task.command, Command::Undo(_))
                });
                self.history.record_deletion(change, keeps_newest);
            }
            (Msg::Stop, _) => self.stop(),
            // Replacing the task now would lose the outcome of its writes.
            _ if is_writing => {}
            (Msg::Open(command), _) => self.open(bulk, command),
            (Msg::OpenUndo, _) => {
                if let Some(entry) = self.history.last() {
                    self.open(bulk, Command::Undo(entry.clone()));
                }
            }
            (Msg::DismissUndo, _) => self.history.pop(),
            (Msg::Close, _) | (_, None) => self.task = None,
            (Msg::SetFrom(from), Some(task)) => task.edit().from = from,
            (Msg::SetTo(to), Some(task)) => task.edit().to = to,
            (Msg::Preview, Some(task)) => task.stage = start_reading(bulk, task),
            (Msg::Parsed(document), Some(task)) => {
                let folder = document.folder();
                task.set_destination(&Destination::new(&folder, &folder));
                let question = match &task.command {
                    Command::Import(_, open) => Question::about_folder(&document, open),
                    _ => None,
                };
                task.document = Some(document.into());
                task.stage = question.map_or_else(|| start_reading(bulk, task), Stage::Choosing);
            }
            (Msg::Choose(destination), Some(task)) => {
                task.edit().set_destination(&destination);
                task.stage = start_reading(bulk, task);
            }
            (Msg::SaveOldValues, Some(task)) => {
                if let Stage::Preview(plan) = &task.stage {
                    task.old_values = start_saving(bulk, plan.clone());
                }
            }
            (Msg::OldValuesExported(export), Some(task)) => {
                let export = export.map_err(|cause| t!("bulk.failed", cause));
                task.old_values =
                    OldValues::Done(export.and_then(|export| download(&export, "old.json")));
            }
            (Msg::Planned(plan), Some(task)) => {
                // A transaction with an unknown outcome may have been the last one.
                if task.has_written && plan.changes.is_empty() {
                    match task.command {
                        Command::Undo(_) => self.history.pop(),
                        _ => self.history.complete(),
                    }
                }
                task.stage = Stage::Preview(plan);
            }
            (Msg::Apply, Some(task)) => {
                if let (Stage::Preview(plan), Some(operation)) = (&task.stage, task.operation()) {
                    task.stage = start_writing(bulk, operation, plan.clone());
                }
            }
            (Msg::Exported(export), Some(task)) => {
                task.stage = download(&export, "json").map_or_else(Stage::Failed, Stage::Exported)
            }
            (Msg::Failed(cause), Some(task)) => task.stage = task.stage_after(&cause),
            (Msg::BadFile(message), Some(task)) => task.stage = Stage::Failed(message),
        }
        update
    }

    fn open(&mut self, bulk: &Bulk, command: Command) {
        let task = self.task.insert(Task::new(command));
        if !task.has_destination() {
            task.stage = start_reading(bulk, task);
        }
    }

    fn on_applied(&mut self, attempt: Attempt) -> Update {
        let Attempt {
            plan,
            outcome,
            warnings,
            replanned,
        } = attempt;
        let mut task = self.task.take().expect("a task stays open while it writes");
        let has_written = outcome.applied + outcome.unknown > 0;
        if !matches!(task.command, Command::Undo(_)) {
            self.history
                .record(&task, outcome.undoable(&plan), &outcome, warnings);
        } else if outcome.error.is_none() {
            let origin = self.history.last().and_then(|entry| entry.origin.clone());
            self.history.pop();
            return Update::Undone(origin);
        } else if has_written {
            self.history.interrupt();
        }
        task.has_written |= has_written;
        let Some(cause) = &outcome.error else {
            return Update::Applied(task.destination());
        };
        let done = format_count(outcome.applied);
        let total = format_count(plan.changes.len());
        let extent = match outcome.unknown {
            0 if outcome.applied == 0 => t!("bulk.none_applied").to_string(),
            0 => t!("bulk.some_applied", done, total),
            unknown => t!(
                "bulk.maybe_applied",
                done,
                total,
                count = format_count(unknown)
            ),
        };
        let message = format!("{}\n{extent}", t!("bulk.failed", cause));
        task.rejection = replanned
            .as_ref()
            .and_then(|current| Rejection::new(&message, &plan, current));
        task.old_values = OldValues::NotSaved;
        let focus;
        (task.stage, focus) = match replanned.filter(|_| task.rejection.is_some()) {
            Some(current) => (Stage::Preview(current), "#data-conflict"),
            None => (Stage::Failed(message), "#bulk-again"),
        };
        self.task = Some(task);
        Update::Focus(focus)
    }
}

/// Starts the task's next step that changes nothing: planning, parsing its file, or exporting.
fn start_reading(bulk: &Bulk, task: &mut Task) -> Stage {
    task.complete_destination();
    task.rejection = None;
    task.old_values = OldValues::NotSaved;
    Stage::Reading(match (task.operation(), task.command.clone()) {
        (Some(operation), _) => spawn(bulk, async move |client| {
            raftwerk_bulk::plan(client, &operation)
                .await
                .map_or_else(Msg::Failed, |plan| Msg::Planned(Rc::new(plan)))
        }),
        (None, Command::Import(file, _)) => spawn(bulk, async move |client| {
            match upload::read(&file, MAX_FILE_BYTES).await {
                Ok(bytes) => match raftwerk_bulk::parse(client, &bytes).await {
                    Ok(document) => Msg::Parsed(document),
                    Err(cause) => Msg::BadFile(t!("bulk.bad_file", cause)),
                },
                Err(message) => Msg::BadFile(message),
            }
        }),
        (None, Command::Export(prefix)) => spawn(bulk, async move |client| {
            let result = raftwerk_bulk::export(client, &prefix).await;
            result.map_or_else(Msg::Failed, Msg::Exported)
        }),
        (None, _) => unreachable!("the other commands always have an operation"),
    })
}

fn start_writing(bulk: &Bulk, operation: Operation, plan: Rc<Plan>) -> Stage {
    Stage::Writing(spawn(bulk, async move |client| {
        let outcome = raftwerk_bulk::apply(client, &plan).await;
        let mut warnings = Vec::new();
        if outcome.error.is_none() {
            warnings = match raftwerk_bulk::verify(client, &plan, &outcome).await {
                Ok(drift) => drift.messages(),
                Err(cause) => vec![t!("bulk.unchecked", cause)],
            };
        }
        let replanned = match outcome.error {
            Some(Error::Conflict(_)) => raftwerk_bulk::plan(client, &operation).await.ok(),
            _ => None,
        };
        Msg::Applied(Attempt {
            plan,
            outcome,
            warnings,
            replanned: replanned.map(Rc::new),
        })
    }))
}

fn start_saving(bulk: &Bulk, plan: Rc<Plan>) -> OldValues {
    OldValues::Saving(spawn(bulk, async move |client| {
        Msg::OldValuesExported(raftwerk_bulk::export_old_values(client, &plan).await)
    }))
}

/// Downloads a file that is named after its prefix, and describes the result.
fn download(export: &Export, extension: &str) -> Result<String, String> {
    let name = match escape_key(&export.prefix).trim_matches('/') {
        "" => format!("keys.{extension}"),
        folder => format!("{:.60}.{extension}", folder.replace(['/', '\\'], "-")),
    };
    save::text(&name, "application/json", &export.text)?;
    let mut message = t!("bulk.exported", count = format_count(export.keys), name);
    if export.leased > 0 {
        message += " ";
        message += &t!("bulk.leased", count = format_count(export.leased));
    }
    Ok(message)
}
