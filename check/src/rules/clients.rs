//! The rules for client responses. The committed log orders all writes, so no search is needed.

use super::{COMMAND_FORMAT, Checker, Verdict};
use crate::cluster::{Step, Trigger};
use crate::narrate::or_null;
use crate::protocol::{Request, Response};
use crate::{ErrorKind, Rule};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct History {
    /// Each request by ID, with the value of `observed` when it began.
    requests: BTreeMap<i64, (Request, usize)>,
    acknowledged: BTreeSet<i64>,
    /// The highest log position that responses have revealed to the client.
    observed: usize,
}

impl Checker {
    pub fn is_acknowledged(&self, request: Request) -> bool {
        self.clients.acknowledged.contains(&request.id)
    }

    pub(super) fn check_responses(&mut self, step: &Step) -> Verdict {
        if let Trigger::Request(request) = step.action.trigger {
            self.clients
                .requests
                .insert(request.id, (request, self.clients.observed));
        }
        for &(id, response) in &step.output.responses {
            match (self.clients.requests.get(&id).copied(), response) {
                (Some((write, _)), Response::Written) if write.value.is_some() => {
                    self.check_write(step, write)?
                }
                (Some((read, oldest)), Response::Read(value)) if read.value.is_none() => {
                    self.check_read(step, read.key, oldest, value)?;
                }
                _ => {
                    let kind = if response == Response::Written {
                        "write"
                    } else {
                        "read"
                    };
                    let detail = format!(
                        "{} sent `{kind}_ok` with in_reply_to {id}; expected the `msg_id` of a `{kind}` in this run.\n\
                         Drop pending requests on `init`, and when their entries are overwritten.",
                        step.action.node
                    );
                    if !self.clients.requests.contains_key(&id) {
                        return Err(ErrorKind::Protocol.error(detail).into());
                    }
                    // The wrong type for a real request means that another entry took its index.
                    self.violated(Rule::Leaders2, detail, false)?;
                }
            }
            self.clients.acknowledged.insert(id);
        }
        Ok(())
    }

    fn check_write(&mut self, step: &Step, write: Request) -> Verdict {
        let (node, _, after) = step.parts();
        if let Some(position) = write.position_in(&self.committed) {
            self.clients.observed = self.clients.observed.max(position);
            return Ok(());
        }
        let why = match write.position_in(&after.log) {
            Some(position) => format!(
                "It is entry {}, and {node}'s commit_index is {}.",
                after.index(position),
                after.index(after.commit)
            ),
            None => format!(
                "It is not in {node}'s log: the entry is missing, overwritten or malformed. {COMMAND_FORMAT}"
            ),
        };
        let detail = format!(
            "{node} sent `write_ok` for the write of {} to key {}, which is not committed.\n{why}",
            or_null(write.value),
            write.key
        );
        self.violated(Rule::Leaders2, detail, false)
    }

    fn check_read(&mut self, step: &Step, key: i64, oldest: usize, value: Option<i64>) -> Verdict {
        let value_at = |position: usize| {
            let mut writes = self.committed[..position]
                .iter()
                .filter_map(|entry| entry.write);
            writes.rfind(|write| write.0 == key).map(|write| write.1)
        };
        let newest = self.committed.len();
        if let Some(position) = (oldest..=newest).find(|position| value_at(*position) == value) {
            self.clients.observed = self.clients.observed.max(position);
            return Ok(());
        }
        let why = if (0..oldest).any(|position| value_at(position) == value) {
            "The client had already seen newer data when the read began. Even a leader's state can be \
             stale; the simplest fix is to send reads through the log."
        } else {
            "No committed entry writes that value to this key."
        };
        let detail = format!(
            "{}'s value for key {key}: expected {}, yours {}.\n{why}",
            step.action.node,
            or_null(value_at(newest)),
            or_null(value)
        );
        self.violated(Rule::FreshReads, detail, false)
    }
}
