//! Checks client responses against the committed log, the reference model and real-time order.

use super::oracle::ExpectedResponse;
use super::{Check, Checks, is_rejected_as_sealed};
use crate::base::text::t;
use raftwerk_core::LogId;
use raftwerk_kv::{Command, CommandResult, KeyValue, Request, SessionTag};
use raftwerk_wire::view::show_bytes;

/// A write and the response that its client received.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteResponse<'a> {
    /// The entry named in the response.
    pub id: LogId,
    pub result: &'a CommandResult,
    /// `None` without a session, and while one is being opened.
    pub tag: Option<SessionTag>,
    pub command: &'a Command,
    /// The highest completed index when the operation began.
    pub completed_at_start: u64,
}

/// A read and the response that its client received.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadResponse<'a> {
    pub node: u64,
    pub key: &'a str,
    pub item: Option<&'a KeyValue>,
    /// The core's read index. Freshness is checked against it, because a higher applied index could
    /// hide a bug in the core.
    pub read_index: u64,
    /// The applied index of the state that served the read.
    pub applied: u64,
    /// The highest completed index when the operation began, or `None` for a stale read.
    pub completed_at_start: Option<u64>,
}

impl Checks {
    /// Checks that an applied command yields the same state on every node, and the correct
    /// response.
    pub fn on_apply(
        &mut self,
        node: u64,
        index: u64,
        digest: u64,
        entry: &[u8],
        response: &CommandResult,
    ) {
        // The first node to apply an index sets the expected digest.
        match self.global_log.digest(index) {
            None => {
                self.global_log.set_digest(index, digest);
                self.execute(node, index, entry, response);
            }
            Some(known) if known != digest => self.fail(
                Check::SameState,
                t!(
                    "violation.digest",
                    node,
                    index,
                    digest = format!("{digest:x}"),
                    known = format!("{known:x}")
                ),
            ),
            Some(_) => {}
        }
    }

    /// Executes an entry on the reference store (`oracle`), and compares the node's response with
    /// the result. This runs only for the first node that applies the index: a node that later
    /// reaches the same state digest has given the same response.
    fn execute(&mut self, node: u64, index: u64, entry: &[u8], response: &CommandResult) {
        let Ok(request) = Request::decode(entry) else {
            if *response != CommandResult::Malformed {
                let detail = format!("S{node} returns {response:?} for malformed entry {index}");
                self.fail(Check::Linearizable, detail);
            }
            return;
        };
        // The real store starts to keep past versions of keys when it first applies an entry in the
        // encoding that supports transactions, whatever the command. The reference store must start
        // at the same entry.
        if Request::version_of(entry) >= raftwerk_kv::TRANSACTION_VERSION {
            self.oracle.keep_versions();
        }
        let tag = request.session;
        let (check, expected) = match self.oracle.execute(index, request, response) {
            ExpectedResponse::Executed(expected) => {
                if tag
                    .is_some_and(|tag| self.failed_requests.contains(&(tag.session, tag.sequence)))
                {
                    let detail =
                        format!("index {index} executes a request that was reported as failed");
                    self.fail(Check::Linearizable, detail);
                }
                (Check::Linearizable, expected)
            }
            ExpectedResponse::NotExecuted(expected) => (Check::SessionResponses, expected),
        };
        if expected != *response {
            let detail = t!(
                "violation.response",
                node,
                index,
                said = describe_response(response),
                right = describe_response(&expected)
            );
            self.fail(check, detail);
        }
    }

    /// How many sessions a full table has evicted.
    pub fn evicted_sessions(&self) -> u64 {
        self.oracle.evicted_sessions()
    }

    /// A client was told that its write is done.
    pub fn on_acknowledged(&mut self, write: WriteResponse) {
        let id = write.id;
        let index = write.id.index.0;
        let found = self.global_log.committed_term(index);
        if found != Some(id.term.0) {
            self.fail(
                Check::Acknowledged,
                t!("violation.acknowledged", id, found = format!("{found:?}")),
            );
        }
        // `tag` holds the write's session and sequence number, if it was sent in a session.
        match write.tag {
            None if *write.command == Command::OpenSession => self.check_session_opened(&write),
            None => self.check_sessionless_write(&write),
            // The write was rejected because its key is moving to another Raft group. `execute`
            // checked that rejection when the entry was applied, and a retry may still succeed.
            Some(_) if is_rejected_as_sealed(write.command, write.result) => {}
            Some(tag) => self.check_session_write(&write, tag),
        }
        self.mark_completed(index);
    }

    /// A node committed a conflicting entry. Fails if a client response depended on that index.
    pub(super) fn on_commit_overwritten(&mut self, node: u64, id: LogId) {
        // The highest index that a client response has reflected.
        let reported = self.completed_index;
        if id.index.0 <= reported {
            let detail = format!(
                "S{node} commits {id}, but responses up to index {reported} were already sent"
            );
            self.fail(Check::Acknowledged, detail);
        }
    }

    /// The session must have been opened by the acknowledged entry, after the request began.
    fn check_session_opened(&mut self, write: &WriteResponse) {
        let index = write.id.index.0;
        let opened = match *write.result {
            CommandResult::SessionOpened { session } => self.oracle.opened_at(session),
            _ => None,
        };
        if opened != Some(index) || index <= write.completed_at_start {
            let detail = format!(
                "a client opened a session as {}, after index {}, and got the response {:?}",
                write.id, write.completed_at_start, write.result
            );
            self.fail(Check::Linearizable, detail);
        }
    }

    /// Without a session, a write takes effect at the entry that its response names.
    fn check_sessionless_write(&mut self, write: &WriteResponse) {
        let index = write.id.index.0;
        // Only a put leaves a record to compare with. For other commands, check only the order.
        let is_stored = match (write.command, write.result) {
            (Command::Put { key, value }, CommandResult::Put { revision, .. }) => self
                .oracle
                .item_at(key, index)
                .is_some_and(|item| item.value == *value && item.mod_revision == *revision),
            _ => true,
        };
        if !is_stored || index <= write.completed_at_start {
            let detail = format!(
                "{:?} began after index {}, and was acknowledged as {} with {:?}",
                write.command, write.completed_at_start, write.id, write.result
            );
            self.fail(Check::Linearizable, detail);
        }
    }

    /// A write in a session must have executed once, with this command and response, between the
    /// start of the operation and the acknowledged entry.
    fn check_session_write(&mut self, write: &WriteResponse, tag: SessionTag) {
        let SessionTag { session, sequence } = tag;
        let is_session_expired =
            *write.result == CommandResult::UnknownSession && !self.oracle.is_open(session);
        let problem = match self.oracle.executed(tag) {
            // The session was evicted between the request and its retry. `on_failed` checks that
            // the client does not take this for a failure.
            Some(executed) if is_session_expired && executed.index < write.id.index.0 => return,
            Some(executed) if executed.response != *write.result => {
                let expected = &executed.response;
                let reported = write.result;
                let detail = format!(
                    "request {sequence} of session {session} returned {expected:?}, but its client \
                     received {reported:?}"
                );
                return self.fail(Check::SessionResponses, detail);
            }
            Some(executed) if executed.command != *write.command => {
                format!(
                    "executed {:?} instead of {:?}",
                    executed.command, write.command
                )
            }
            // The request must take effect while its client waits: after every operation that had
            // completed when it began, and no later than the acknowledged entry.
            Some(executed)
                if executed.index <= write.completed_at_start
                    || executed.index > write.id.index.0 =>
            {
                format!(
                    "took effect at index {}, after {} was finished and before {}",
                    executed.index, write.completed_at_start, write.id
                )
            }
            // Only a request whose session has expired may get a response without being executed.
            None if !is_session_expired => {
                format!("was never executed; its client got {:?}", write.result)
            }
            Some(_) | None => return,
        };
        let detail = format!("request {sequence} of session {session} {problem}");
        self.fail(Check::Linearizable, detail);
    }

    /// A client was told that its write has certainly failed.
    pub fn on_failed(&mut self, tag: SessionTag) {
        if let Some(executed) = self.oracle.executed(tag) {
            let detail = format!(
                "the request executed at index {} was reported as failed",
                executed.index
            );
            self.fail(Check::Linearizable, detail);
        }
        self.failed_requests.insert((tag.session, tag.sequence));
    }

    /// Checks a read's value against the reference store, and its read index against real time.
    pub fn on_read(&mut self, read: ReadResponse) {
        let ReadResponse {
            node,
            key,
            read_index,
            applied,
            ..
        } = read;
        let expected = self.oracle.item_at(key.as_bytes(), applied);
        if read.item != expected {
            let detail = format!(
                "S{node} read {key} at index {applied} as {:?}, but expected {expected:?}",
                read.item
            );
            self.fail(Check::Linearizable, detail);
        }
        // `completed_at_start` is the highest index that any client had seen when the read began.
        // It is `None` for a stale read, which need not be fresh.
        let Some(completed_at_start) = read.completed_at_start else {
            return;
        };
        if read_index < completed_at_start {
            let detail = t!(
                "violation.stale_read",
                node,
                point = read_index,
                applied,
                floor = completed_at_start
            );
            self.fail(Check::FreshReads, detail);
        }
        self.mark_completed(applied);
    }

    /// Checks that a core releases a read at `index` only after emitting the entries up to it.
    /// `emitted` is the last emitted index.
    pub fn on_read_released(&mut self, node: u64, emitted: u64, index: u64) {
        if emitted < index {
            self.fail(
                Check::FreshReads,
                format!(
                    "S{node} serves a read at index {index}, but emitted entries only to {emitted}"
                ),
            );
        }
    }
}

/// Formats a write response for a violation message.
fn describe_response(result: &CommandResult) -> String {
    let before = |previous: &Option<KeyValue>| match previous {
        Some(item) => format!("\"{}\" before", show_bytes(&item.value)),
        None => "nothing before".to_string(),
    };
    match result {
        CommandResult::Put { revision, previous } => {
            format!("revision {revision}, {}", before(previous))
        }
        CommandResult::Deleted { revision, previous } => {
            format!("deleted as revision {revision}, {}", before(previous))
        }
        other => format!("{other:?}"),
    }
}
