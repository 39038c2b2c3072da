//! The rules for client responses. The committed log orders all writes, so no search is needed.

use super::{Checker, Verdict};
use crate::cluster::{Step, Trigger};
use crate::failure::Advice;
use crate::narrate::{entry, list, or_null};
use crate::protocol::{Entry, LIST_KEY, Node, Request, Response, Session, State};
use crate::{ErrorKind, Rule};
use std::collections::{BTreeMap, BTreeSet};

const STALE_READ: &str = "The client had already seen newer data when the read began. Even a leader's \
    state can be stale: send reads through the log, or confirm leadership with requests sent after the \
    read arrived.";

/// What the client has sent and learned.
#[derive(Default)]
pub struct History {
    requests: BTreeMap<i64, Invocation>,
    /// How many committed entries the client has evidence of. For example, once the write in entry
    /// 5 is acknowledged, or a read has returned its value, this is at least 5.
    observed_log_len: usize,
}

/// A request that the client has sent.
#[derive(Clone, Copy)]
struct Invocation {
    request: Request,
    /// The client's `observed_log_len` when it first sent the request. A read must reflect at least
    /// this many committed entries, or it is stale.
    observed_log_len: usize,
    /// The length of the committed log at that time.
    committed_len: usize,
    response_count: usize,
}

impl Checker {
    /// The number of successful responses to the request with this ID.
    pub fn response_count(&self, id: i64) -> usize {
        self.clients
            .requests
            .get(&id)
            .map_or(0, |invocation| invocation.response_count)
    }

    pub fn is_acknowledged(&self, request: Request) -> bool {
        self.response_count(request.id) > 0
    }

    /// Whether a client could send this request now. A client starts an `append` only after its
    /// previous one has been acknowledged.
    pub fn may_send(&self, request: Request) -> bool {
        let Some(session) = request.session.filter(|session| session.seq > 1) else {
            return true;
        };
        let previous = Some(Session {
            seq: session.seq - 1,
            ..session
        });
        let mut invocations = self.clients.requests.values();
        invocations.any(|invocation| {
            invocation.request.session == previous && invocation.response_count > 0
        })
    }

    /// Records the step's request, if any, and checks each response to the client.
    pub(super) fn check_responses(&mut self, step: &Step) -> Verdict {
        if let Trigger::Request(request) = step.action.trigger {
            self.clients
                .requests
                .entry(request.id)
                .or_insert(Invocation {
                    request,
                    observed_log_len: self.clients.observed_log_len,
                    committed_len: self.committed_log.len(),
                    response_count: 0,
                });
        }
        for (id, response) in &step.output.responses {
            let name = response.request_name();
            let wrong_id_message = || {
                format!(
                    "{} sent `{name}_ok` with in_reply_to {id}; expected the `msg_id` of a `{name}` in this run.\n\
                     Drop pending requests on `init`, and when their entries are overwritten.",
                    step.action.node
                )
            };
            // An ID that no request of this run has is a protocol error, not a Raft bug.
            let Some(invocation) = self.clients.requests.get_mut(id) else {
                return Err(ErrorKind::Protocol.error(wrong_id_message()).into());
            };
            invocation.response_count += 1;
            let invocation = *invocation;
            let request = invocation.request;
            // `append` requests build a list under one key. All other keys hold an integer.
            let is_list = request.key == LIST_KEY;
            match response {
                // The ID belongs to a request of another type. The node has probably applied a
                // different entry at the index that this request was waiting for.
                _ if name != request.name() => {
                    self.fail_unless_allowed(Rule::AppendAndRespond, wrong_id_message())?
                }
                Response::Written | Response::Appended => self.check_write(step, request)?,
                Response::Read(value) if !is_list => self.check_read(step, invocation, *value)?,
                // For the list, null means that nothing has been appended yet.
                Response::Read(None) => self.check_list_read(step, invocation, &[])?,
                Response::ReadList(values) if is_list => {
                    self.check_list_read(step, invocation, values)?
                }
                _ => {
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

    /// Figure 2, Leaders 2: an acknowledged `write` or `append` is committed.
    fn check_write(&mut self, step: &Step, write: Request) -> Verdict {
        let (node, _, after) = step.parts();
        if let Some(position) = write.position_in(&self.committed_log) {
            self.clients.observed_log_len = self.clients.observed_log_len.max(position);
            return Ok(());
        }
        let reason = match write.position_in(&after.log) {
            Some(position) => format!(
                "It is entry {}, and {node}'s commit_index is {}.",
                after.program_index(position),
                after.program_index(after.commit)
            ),
            None => self.nodes[node.0].writes.explain_absence(node, write),
        };
        let name = write.name();
        let detail = format!(
            "{node} sent `{name}_ok` for the {name} of {} to key {}, which is not committed.\n{reason}",
            or_null(write.value),
            write.key
        );
        self.fail_unless_allowed(Rule::AppendAndRespond, detail)
    }

    /// Whether a read's result is linearizable. It is if `gives_result` holds for some committed
    /// prefix of at least `min_log_len` entries. The client has then observed the shortest such
    /// prefix, so later reads must reflect it.
    fn observe_read(
        &mut self,
        min_log_len: usize,
        gives_result: impl Fn(&[Entry]) -> bool,
    ) -> bool {
        let found = (min_log_len..=self.committed_log.len())
            .find(|&length| gives_result(&self.committed_log[..length]));
        self.clients.observed_log_len = self.clients.observed_log_len.max(found.unwrap_or(0));
        found.is_some()
    }

    /// Fresh reads: the value comes from a committed prefix that the client cannot know to be old.
    fn check_read(&mut self, step: &Step, read: Invocation, value: Option<i64>) -> Verdict {
        let key = read.request.key;
        let value_after = |log: &[Entry]| values_written(log, key).next_back();
        if self.observe_read(read.observed_log_len, |log| value_after(log) == value) {
            return Ok(());
        }
        let observed = &self.committed_log[..read.observed_log_len];
        let is_stale = (0..observed.len()).any(|length| value_after(&observed[..length]) == value);
        // The committed log may have grown past the read, so a stale read is compared with the
        // write that it has missed.
        let expected = value_after(if is_stale {
            observed
        } else {
            &self.committed_log
        });
        let advice = match expected.filter(|_| is_stale) {
            Some(missed) => self.explain_missed_write(step, read, missed),
            None => {
                let (node, _) = self.read_source(step, read);
                self.nodes[node.0].restores.explain(
                    "No committed entry writes that value to this key. Apply an entry only once it is committed.",
                )
            }
        };
        let detail = format!(
            "{}'s value for key {key}: expected {}, yours {}.",
            step.action.node,
            or_null(expected),
            or_null(value)
        );
        self.fail_unless_allowed(Rule::FreshReads, detail)
            .map_err(|failure| failure.with_advice(Some(advice)))
    }

    /// Like `check_read`, for the key whose value is the list of all appended values. A list that
    /// only lacks the latest values is stale. Any other wrong list means that an append was lost,
    /// repeated or reordered.
    fn check_list_read(&mut self, step: &Step, read: Invocation, values: &[i64]) -> Verdict {
        if self.observe_read(read.observed_log_len, |log| list_after(log) == values) {
            return Ok(());
        }
        let observed = list_after(&self.committed_log[..read.observed_log_len]);
        let expected = if observed.starts_with(values) {
            observed
        } else {
            list_after(&self.committed_log)
        };
        let (rule, advice) = match expected.strip_prefix(values) {
            Some([missed, ..]) => (
                Rule::FreshReads,
                self.explain_missed_write(step, read, *missed),
            ),
            _ => {
                let (node, _) = self.read_source(step, read);
                (
                    Rule::ExactlyOnce,
                    self.nodes[node.0].restores.explain_list(values),
                )
            }
        };
        let detail = format!(
            "{}'s value for key {LIST_KEY}: expected {}, yours {}.",
            step.action.node,
            list(&expected),
            list(values)
        );
        self.fail_unless_allowed(rule, detail)
            .map_err(|failure| failure.with_advice(Some(advice)))
    }

    /// The node whose state machine produced a read's result, and its state. That is the node that
    /// responds, unless it relays the result of a read that the leader has committed.
    fn read_source<'a>(&self, step: &'a Step, read: Invocation) -> (Node, &'a State) {
        let mut newly_committed = self.committed_log[read.committed_len..].iter();
        let is_in_log = newly_committed.any(|entry| entry.read == Some(read.request.key));
        match step.received() {
            Some(sent)
                if is_in_log && sent.message.body.is_custom() && sent.sender_state.is_leader() =>
            {
                (sent.message.src, &sent.sender_state)
            }
            _ => (step.action.node, &step.after),
        }
    }

    /// Explains a read that does not reflect the committed write of `value`. If the node knew that
    /// write to be committed, no way of confirming its leadership would have helped.
    fn explain_missed_write(&self, step: &Step, read: Invocation, value: i64) -> Advice {
        let (node, state) = self.read_source(step, read);
        let write = Request {
            value: Some(value),
            ..read.request
        };
        match write.position_in(&state.log).filter(|position| *position <= state.commit) {
            Some(position) => self.nodes[node.0].restores.explain(&format!(
                "{node} has committed entry {}, {}, but the value from its state machine does not reflect it.\n\
                 Apply every committed entry once, in order, and only then look up a read's value.",
                state.program_index(position),
                entry(state.log[position - 1])
            )),
            None => Advice { text: STALE_READ.into(), lesson: Rule::FreshReads.lesson() },
        }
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
