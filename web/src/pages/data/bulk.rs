//! Export, import, copy, rename, delete and undo. `raftwerk-bulk` parses, plans and applies them.
//!
//! ```text
//! Editing --> Reading --> Preview --> Writing --> closed, with an entry in the undo history
//!                ^                       |
//!                +-------- Failed <------+
//! ```
//!
//! The app owns the [`Session`], so an operation continues while another tab is shown.

mod changes;
mod client;
mod history;
pub mod panel;
mod task;
mod toolbar;
mod writer;

pub use history::undo_bar;
pub use toolbar::{Row, key_buttons, toolbar};

use super::{unload, upload};
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::base::units::grouped;
use crate::model::page::DataLocation;
use crate::pages::export::save;
use client::Client;
use history::History;
use raftwerk_bulk::{Bytes, Document, Error, Export, MAX_FILE_BYTES, Outcome, Plan, escape_key};
use std::rc::Rc;
use task::{Command, Stage, Task};
use yew::prelude::*;

pub type Bulk = Handle<Session>;

/// The open task and the undo history.
#[derive(Default)]
pub struct Session {
    task: Option<Task>,
    history: History,
    /// Notifies the Data tab, while it is shown.
    pub on_update: Callback<Update>,
}

pub enum Update {
    Redraw,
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
    Preview,
    Apply,
    Stop,
    Close,
    Exported(Bytes, Export),
    Parsed(Document),
    Planned(Plan),
    Applied(Rc<Plan>, Outcome),
    /// Reading a file or the cluster has failed.
    Failed(String),
}

impl From<Error> for Msg {
    fn from(err: Error) -> Msg {
        Msg::Failed(t!("bulk.failed", cause = err))
    }
}

fn send(bulk: &Bulk, msg: Msg) {
    let update = bulk.borrow_mut().update(bulk, msg);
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

    fn update(&mut self, bulk: &Bulk, msg: Msg) -> Update {
        let is_writing = self.is_writing();
        let update = match msg {
            Msg::Open(_) => Update::Focus("#bulk-to"),
            Msg::OpenUndo | Msg::Preview | Msg::Apply | Msg::Close | Msg::DismissUndo => {
                Update::Focus("#data-title")
            }
            _ => Update::Redraw,
        };
        match (msg, &mut self.task) {
            (Msg::Applied(plan, outcome), _) => return self.on_applied(&plan, &outcome),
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
                task.set_document(document);
                task.stage = start_reading(bulk, task);
            }
            (Msg::Planned(plan), Some(task)) => task.stage = Stage::Preview(Rc::new(plan)),
            (Msg::Apply, Some(task)) => {
                if let Stage::Preview(plan) = &task.stage {
                    task.stage = start_writing(bulk, plan.clone());
                }
            }
            (Msg::Exported(prefix, export), Some(task)) => task.stage = download(&prefix, &export),
            (Msg::Failed(message), Some(task)) => task.stage = Stage::Failed(message),
        }
        update
    }

    fn open(&mut self, bulk: &Bulk, command: Command) {
        let task = self.task.insert(Task::new(command));
        if !task.has_destination() {
            task.stage = start_reading(bulk, task);
        }
    }

    fn on_applied(&mut self, plan: &Plan, outcome: &Outcome) -> Update {
        let mut task = self.task.take().expect("a task stays open while it writes");
        let changes = outcome.undoable(plan);
        if !matches!(task.command, Command::Undo(_)) {
            self.history.record(&task, changes, outcome);
        } else if outcome.error.is_none() {
            let origin = self.history.last().and_then(|entry| entry.origin.clone());
            self.history.pop();
            return Update::Undone(origin);
        }
        task.has_written |= !changes.is_empty();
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
        task.stage = Stage::Failed(format!("{} {extent}", t!("bulk.failed", cause)));
        self.task = Some(task);
        Update::Focus("#bulk-again")
    }
}

/// Starts the task's next step that changes nothing: planning, parsing its file, or exporting.
fn start_reading(bulk: &Bulk, task: &mut Task) -> Stage {
    task.complete_destination();
    Stage::Reading(match (task.operation(), task.command.clone()) {
        (Some(operation), _) => spawn(bulk, async move |client| {
            raftwerk_bulk::plan(client, &operation)
                .await
                .map_or_else(Msg::from, Msg::Planned)
        }),
        (None, Command::Import(file, _)) => spawn(bulk, async move |client| {
            match upload::read(&file, MAX_FILE_BYTES).await {
                Ok(bytes) => match raftwerk_bulk::parse(client, &bytes).await {
                    Ok(document) => Msg::Parsed(document),
                    Err(cause) => Msg::Failed(t!("bulk.bad_file", cause)),
                },
                Err(message) => Msg::Failed(message),
            }
        }),
        (None, Command::Export(prefix)) => spawn(bulk, async move |client| {
            let result = raftwerk_bulk::export(client, &prefix).await;
            result.map_or_else(Msg::from, |export| Msg::Exported(prefix, export))
        }),
        (None, _) => unreachable!("the other commands always have an operation"),
    })
}

fn start_writing(bulk: &Bulk, plan: Rc<Plan>) -> Stage {
    Stage::Writing(spawn(bulk, async move |client| {
        let _warning = unload::warn();
        let outcome = raftwerk_bulk::apply(client, &plan).await;
        Msg::Applied(plan, outcome)
    }))
}

fn download(prefix: &[u8], export: &Export) -> Stage {
    let name = match escape_key(prefix).trim_matches('/') {
        "" => "keys.json".to_string(),
        folder => format!("{:.60}.json", folder.replace(['/', '\\'], "-")),
    };
    match save::text(&name, "application/json", &export.text) {
        Ok(()) => Stage::Exported {
            name,
            keys: export.keys,
            leased: export.leased,
        },
        Err(err) => Stage::Failed(err.into()),
    }
}
