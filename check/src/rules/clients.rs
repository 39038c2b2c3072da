//! The rules for client responses. The committed log orders all writes, so no search is needed.

use super::{COMMAND_FORMAT, Checker, Verdict};
use crate::cluster::{Step, Trigger};
use crate::narrate::{list, or_null};
use crate::protocol::{Entry, LIST_KEY, Request, Response, Session};
use crate::{ErrorKind, Rule};
use std::collections::{BTreeMap, BTreeSet};

const STALE_READ: &str = "The client had already seen newer data when the read began. Even a leader's \
    state can be stale: send reads through the log, or confirm leadership with requests sent after the \
    read arrived.";

/// What the client has sent and learned.
#[derive(Default)]
pub struct History {
    requests: BTreeMap<i64, Invocation>,
    /// The highest log position that responses have revealed to the client.
    revealed_position: usize,
}

#[derive(Clone, Copy)]
struct Invocation {
    request: Request,
    /// The value of `revealed_position` when the request was first sent. A read must be at least this fresh.
    revealed_position: usize,
    responses: usize,
}

impl Checker {
    /// The number of successful responses to the request with this ID.
    pub fn responses(&self, id: i64) -> usize {
        self.clients
            .requests
            .get(&id)
            .map_or(0, |invocation| invocation.responses)
    }

    pub fn is_acknowledged(&self, request: Request) -> bool {
        self.responses(request.id) > 0
    }

    /// A client starts an `append` only after its previous one has been acknowledged.
    pub fn may_send(&self, request: Request) -> bool {
        let Some(session) = request.session.filter(|session| session.seq > 1) else {
            return true;
        };
        let previous = Some(Session {
            seq: session.seq - 1,
            ..session
        });
        let mut invocations = self.clients.requests.values();
        invocations
            .any(|invocation| invocation.request.session == previous && invocation.responses > 0)
    }

    /// Records the step's request, if any, and checks each response to the client.
    pub(super) fn check_responses(&mut self, step: &Step) -> Verdict {
        if let Trigger::Request(request) = step.action.trigger {
            self.clients
                .requests
                .entry(request.id)
                .or_insert(Invocation {
                    request,
                    revealed_position: self.clients.revealed_position,
                    responses: 0,
                });
        }
        for (id, response) in &step.output.responses {
            let name = response.request_name();
            let mismatch = || {
                format!(
                    "{} sent `{name}_ok` with in_reply_to {id}; expected the `msg_id` of a `{name}` in this run.\n\
                     Drop pending requests on `init`, and when their entries are overwritten.",
                    step.action.node
                )
            };
            let Some(invocation) = self.clients.requests.get_mut(id) else {
                return Err(ErrorKind::Protocol.error(mismatch()).into());
            };
            invocation.responses += 1;
            let Invocation {
                request,
                revealed_position,
                ..
            } = *invocation;
            match (response, request.key == LIST_KEY) {
                // The wrong type for a real request means that another entry took its index.
                _ if name != request.name() => self.violated(Rule::Leaders2, mismatch())?,
                (Response::Written | Response::Appended, _) => self.check_write(step, request)?,
                (Response::Read(value), false) => {
                    self.check_read(step, request.key, revealed_position, *value)?
                }
                (Response::Read(None), true) => {
                    self.check_list_read(step, revealed_position, &[])?
                }
                (Response::ReadList(values), true) => {
                    self.check_list_read(step, revealed_position, values)?
                }
                (_, is_list) => {
                    let expected = if is_list {
                        "a list of the appended values"
                    } else {
                        "an integer"
                    };
                    let detail = format!(
                        "{} sent `read_ok` for key {}; expected `value` to be {expected}, or null.",
                        step.action.node, request.key
                    );
                    return Err(ErrorKind::Protocol.error(detail).into());
                }
            }
        }
        Ok(())
    }

    /// Leaders 2: an acknowledged `write` or `append` is committed.
    fn check_write(&mut self, step: &Step, write: Request) -> Verdict {
        let (node, _, after) = step.parts();
        if let Some(position) = write.position_in(&self.committed) {
            self.clients.revealed_position = self.clients.revealed_position.max(position);
            return Ok(());
        }
        let reason = match write.position_in(&after.log) {
            Some(position) => format!(
                "It is entry {}, and {node}'s commit_index is {}.",
                after.index(position),
                after.index(after.commit)
            ),
            None => format!(
                "It is not in {node}'s log: the entry is missing, overwritten or malformed. {COMMAND_FORMAT}"
            ),
        };
        let name = write.name();
        let detail = format!(
            "{node} sent `{name}_ok` for the {name} of {} to key {}, which is not committed.\n{reason}",
            or_null(write.value),
            write.key
        );
        self.violated(Rule::Leaders2, detail)
    }

    /// Accepts a read if `matches` holds for a committed prefix of at least `min_position` entries. Later
    /// reads must then be at least as fresh as the shortest such prefix.
    fn accept_read(&mut self, min_position: usize, matches: impl Fn(&[Entry]) -> bool) -> bool {
        let found = (min_position..=self.committed.len())
            .find(|&length| matches(&self.committed[..length]));
        self.clients.revealed_position = self.clients.revealed_position.max(found.unwrap_or(0));
        found.is_some()
    }

    /// Fresh reads: the value comes from a committed prefix of at least `min_position` entries.
    fn check_read(
        &mut self,
        step: &Step,
        key: i64,
        min_position: usize,
        value: Option<i64>,
    ) -> Verdict {
        let value_after = |log: &[Entry]| values_written(log, key).next_back();
        if self.accept_read(min_position, |log| value_after(log) == value) {
            return Ok(());
        }
        let is_stale =
            (0..min_position).any(|length| value_after(&self.committed[..length]) == value);
        let reason = if is_stale {
            STALE_READ
        } else {
            "No committed entry writes that value to this key."
        };
        let detail = format!(
            "{}'s value for key {key}: expected {}, yours {}.\n{reason}",
            step.action.node,
            or_null(value_after(&self.committed)),
            or_null(value)
        );
        self.violated(Rule::FreshReads, detail)
    }

    /// Like `check_read`, for the list key. A list that is not a committed prefix breaks Exactly
    /// once.
    fn check_list_read(&mut self, step: &Step, min_position: usize, values: &[i64]) -> Verdict {
        if self.accept_read(min_position, |log| list_after(log) == values) {
            return Ok(());
        }
        let expected = list_after(&self.committed);
        let (rule, reason) = if expected.starts_with(values) {
            (Rule::FreshReads, STALE_READ)
        } else {
            (
                Rule::ExactlyOnce,
                "Each committed `append` must appear once, in log order. When you apply an entry, skip it \
                 unless its `seq` is above the last one applied for its `client_id`. Every node must \
                 keep that table, also in snapshots.",
            )
        };
        let detail = format!(
            "{}'s value for key {LIST_KEY}: expected {}, yours {}.\n{reason}",
            step.action.node,
            list(&expected),
            list(values)
        );
        self.violated(rule, detail)
    }
}

fn values_written(log: &[Entry], key: i64) -> impl DoubleEndedIterator<Item = i64> {
    let writes = log.iter().filter_map(|entry| entry.write);
    writes.filter_map(move |(written_key, value)| (written_key == key).then_some(value))
}

/// The list after applying `log`. Values are unique, so a repeated value is a retry and is skipped.
fn list_after(log: &[Entry]) -> Vec<i64> {
    let mut applied = BTreeSet::new();
    values_written(log, LIST_KEY)
        .filter(|value| applied.insert(*value))
        .collect()
}
