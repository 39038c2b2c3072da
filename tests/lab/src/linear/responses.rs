//! Converts simulator operations and store responses to the checker's types.

use super::{Action, Expect, Observation, Payload, Record, Response};
use raftwerk_kv::{Command, CommandResult, KeyValue, Request};
use raftwerk_sim::Op;
use raftwerk_wire::client::ReadMode;

impl Action {
    /// The action of an operation; `None` for a stale read, which guarantees nothing.
    #[must_use]
    pub fn of(op: &Op) -> Option<Action> {
        let bytes = |text: &String| Payload::from(text.as_bytes());
        Some(match op {
            Op::Get {
                mode: ReadMode::Stale,
                ..
            } => return None,
            Op::Get { .. } => Action::Get,
            Op::Put { value, .. } => Action::Put(bytes(value)),
            Op::Delete { .. } => Action::Delete,
            Op::CompareAndSet { expect, value, .. } => Action::CompareAndSet {
                expect: expect
                    .as_ref()
                    .map_or(Expect::Absent, |value| Expect::Value(bytes(value))),
                value: Some(bytes(value)),
            },
        })
    }

    /// The value that the action writes, if any.
    pub(super) fn value_mut(&mut self) -> Option<&mut Payload> {
        match self {
            Action::Put(value) => Some(value),
            Action::CompareAndSet { value, .. } => value.as_mut(),
            Action::Get | Action::Delete => None,
        }
    }

    /// A short description, such as `put x=1`.
    #[must_use]
    pub fn describe(&self, key: &Payload) -> String {
        let key = key.clone();
        let command = match self.clone() {
            Action::Get => {
                // There is no command for a read. Reuse the description of a delete, to format the
                // key in the same way.
                let delete = Request::from(Command::Delete { key }).describe();
                return delete.replacen("delete", "get", 1);
            }
            Action::Put(value) => Command::Put { key, value },
            Action::Delete => Command::Delete { key },
            Action::CompareAndSet { expect, value } => {
                Command::CompareAndSet { key, expect, value }
            }
        };
        Request::from(command).describe()
    }
}

impl Response {
    /// The response to a read.
    #[must_use]
    pub fn read(item: Option<&KeyValue>) -> Response {
        Response {
            succeeded: true,
            observed: Observation::of(item),
            revision: None,
        }
    }

    /// Converts a write's response; `None` if its type does not match the action.
    #[must_use]
    pub fn written(action: &Action, result: &CommandResult) -> Option<Response> {
        let (succeeded, item, revision) = match (action, result) {
            (Action::Put(_), CommandResult::Put { revision, previous })
            | (Action::Delete, CommandResult::Deleted { revision, previous }) => {
                (true, previous, *revision)
            }
            (
                Action::CompareAndSet { .. },
                CommandResult::Compared {
                    succeeded,
                    revision,
                    current,
                },
            ) => (*succeeded, current, *revision),
            _ => return None,
        };
        Some(Response {
            succeeded,
            observed: Observation::of(item.as_ref()),
            revision: Some(revision),
        })
    }
}

impl Observation {
    /// An observation of the full record.
    #[must_use]
    pub fn of(item: Option<&KeyValue>) -> Observation {
        item.map_or(Observation::Absent, |item| {
            Observation::Present(Record {
                value: item.value.clone(),
                version: Some(item.version),
                create_revision: Some(item.create_revision),
                mod_revision: Some(item.mod_revision),
            })
        })
    }

    /// An observation of only the value, or its absence.
    #[must_use]
    pub fn value(value: Option<&[u8]>) -> Observation {
        value.map_or(Observation::Absent, |value| {
            Observation::Present(Record {
                value: value.into(),
                version: None,
                create_revision: None,
                mod_revision: None,
            })
        })
    }
}
