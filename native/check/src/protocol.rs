//! The inputs and outputs of a step, independent of their encoding.
//!
//! Programs choose the index of their first entry. The checker works with *positions*, which count
//! from 1 with 0 for "none", so a position is also the length of the log prefix that ends there.

use crate::ProgramError;
pub use raftwerk_core::trace::Role;
use std::fmt;
use std::rc::Rc;

/// The largest cluster.
pub const MAX_NODES: usize = 5;
/// The key that `append` requests extend. Its value is a list, while the other keys hold integers.
pub const LIST_KEY: i64 = 2;
/// Added to written values, so that they are not mistaken for indexes or terms in a report.
const VALUE_OFFSET: i64 = 100;

/// The implementation under test, with all of its nodes.
pub trait Program {
    /// Runs one step and returns the node's new state. After an error, `output` holds the output so
    /// far.
    fn step(
        &mut self,
        node: Node,
        input: &Input,
        output: &mut Output,
    ) -> Result<Rc<State>, ProgramError>;

    /// Chooses whether each `init` gets a new process.
    fn respawn_on_init(&mut self, _enabled: bool) {}

    /// Fails if a node is still sending although its step has ended.
    fn expect_silence(&mut self) -> Result<(), ProgramError> {
        Ok(())
    }
}

/// A node, counted from 0 and displayed as `S1` to `S5`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node(pub usize);

impl Node {
    /// The nodes of a cluster.
    pub fn all(node_count: usize) -> impl Iterator<Item = Node> {
        (0..node_count).map(Node)
    }

    /// The other nodes of the cluster.
    pub fn peers(self, node_count: usize) -> impl Iterator<Item = Node> {
        Node::all(node_count).filter(move |peer| *peer != self)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "S{}", self.0 + 1)
    }
}

/// The input that starts a step.
#[derive(Clone, Debug)]
pub enum Input {
    /// Start or restart.
    Init {
        /// The number of nodes.
        node_count: usize,
        /// The node's last [`Output::save`].
        saved: Option<Rc<str>>,
        /// Whether this run uses the snapshot extension of the protocol.
        snapshots: bool,
    },
    /// Replace the log up to the commit index with a snapshot.
    Compact {
        /// The node's commit index.
        index: i64,
    },
    /// The election timer fires.
    ElectionTimeout,
    /// The heartbeat timer fires.
    HeartbeatTimeout,
    /// A message from another node.
    Message(Rc<Message>),
    /// A client request.
    Request(Request),
}

/// Everything that a node emits in a step, apart from its state.
#[derive(Debug, Default)]
pub struct Output {
    /// Messages to nodes.
    pub messages: Vec<Rc<Message>>,
    /// Successful client responses, by request ID.
    pub responses: Vec<(i64, Response)>,
    /// Whether the node reset its election timer.
    pub reset_timer: bool,
    /// The last `save` line.
    pub save: Option<Rc<str>>,
    /// Whether a `save` line has differed from the disk's contents.
    pub changed_disk: bool,
    /// The type of a message that may have been sent too early: it depends on persistent state,
    /// but came before the step's first change to the disk.
    pub sent_before_save: Option<String>,
    /// All protocol lines, for the report.
    pub lines: Vec<Rc<str>>,
    /// The end of the step's debug output.
    pub stderr: String,
}

impl Output {
    /// Records a `save` line. `previous` is the node's last `save` line, which is what its disk
    /// holds. If this is the step's first save that changes the disk, any message before it may
    /// have been sent too early, which `sent_before_save` records.
    pub fn record_save(&mut self, line: Rc<str>, previous: Option<&str>) {
        if !self.changed_disk && previous != Some(&line) {
            self.changed_disk = true;
            // Two kinds are exempt: types that the program has defined itself, and a leader's
            // requests, which it may send while it writes the entries (section 10.2.1 of Ongaro's
            // thesis).
            let mut bodies = self.messages.iter().map(|message| &message.body);
            let early_message = bodies.find(|body| !body.is_custom() && !body.is_leader_request());
            let acknowledged = self
                .responses
                .iter()
                .any(|(_, response)| *response == Response::Written);
            let name = early_message
                .map(Body::name)
                .or(acknowledged.then_some("write_ok"));
            self.sent_before_save = name.map(String::from);
        }
        self.save = Some(line);
    }
}

/// A message between nodes.
#[derive(Debug)]
pub struct Message {
    /// The sender.
    pub src: Node,
    /// The recipient.
    pub dest: Node,
    /// The fields that the checker reads.
    pub body: Body,
    /// The original line, which is delivered unchanged.
    pub line: Rc<str>,
}

/// The required fields of a message. Indexes are numbered as the program numbers them.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of Figures 2 and 13")]
pub enum Body {
    RequestVote {
        term: i64,
        last_log_index: i64,
        last_log_term: i64,
    },
    RequestVoteRes {
        term: i64,
        vote_granted: bool,
    },
    AppendEntries(AppendEntries),
    AppendEntriesRes {
        term: i64,
        success: bool,
        /// Optional: the last index at which the follower claims to match the leader.
        match_index: Option<i64>,
    },
    InstallSnapshot {
        term: i64,
        last_included_index: i64,
        last_included_term: i64,
    },
    InstallSnapshotRes {
        term: i64,
    },
    /// A type that the program has defined, for example for pre-vote.
    Custom(Rc<str>),
}

/// The arguments of AppendEntries.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the names are those of Figure 2")]
pub struct AppendEntries {
    pub term: i64,
    pub prev_log_index: i64,
    pub prev_log_term: i64,
    pub entry_count: usize,
    pub leader_commit: i64,
}

impl Body {
    /// The value of the `type` field.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Body::RequestVote { .. } => "request_vote",
            Body::RequestVoteRes { .. } => "request_vote_res",
            Body::AppendEntries(_) => "append_entries",
            Body::AppendEntriesRes { .. } => "append_entries_res",
            Body::InstallSnapshot { .. } => "install_snapshot",
            Body::InstallSnapshotRes { .. } => "install_snapshot_res",
            Body::Custom(name) => name,
        }
    }

    /// The term of a standard message.
    #[must_use]
    pub fn term(&self) -> Option<i64> {
        match *self {
            Body::RequestVote { term, .. }
            | Body::RequestVoteRes { term, .. }
            | Body::AppendEntries(AppendEntries { term, .. })
            | Body::AppendEntriesRes { term, .. }
            | Body::InstallSnapshot { term, .. }
            | Body::InstallSnapshotRes { term } => Some(term),
            Body::Custom(_) => None,
        }
    }

    /// For a response to RequestVote or AppendEntries, whether it is positive.
    #[must_use]
    pub fn accepted(&self) -> Option<bool> {
        match *self {
            Body::RequestVoteRes { vote_granted, .. } => Some(vote_granted),
            Body::AppendEntriesRes { success, .. } => Some(success),
            _ => None,
        }
    }

    pub(crate) fn is_custom(&self) -> bool {
        matches!(self, Body::Custom(_))
    }

    /// Whether only a leader may send this message.
    pub(crate) fn is_leader_request(&self) -> bool {
        matches!(self, Body::AppendEntries(_) | Body::InstallSnapshot { .. })
    }
}

/// A client request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    /// The `msg_id`.
    pub id: i64,
    /// The key.
    pub key: i64,
    /// The value to write or append, or `None` for a read.
    pub value: Option<i64>,
    /// Set for `append`, the only request that is retried.
    pub session: Option<Session>,
}

/// Identifies an `append` across retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The logical client, which has one outstanding `append` at a time.
    pub client_id: i64,
    /// Counts the client's appends from 1.
    pub seq: i64,
}

/// A successful response to the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// `write_ok`.
    Written,
    /// `append_ok`.
    Appended,
    /// `read_ok`, with an integer or null.
    Read(Option<i64>),
    /// `read_ok`, with the value of [`LIST_KEY`].
    ReadList(Vec<i64>),
}

impl Response {
    /// The type of the request that this response fits.
    pub(crate) fn request_name(&self) -> &'static str {
        match self {
            Response::Written => "write",
            Response::Appended => "append",
            Response::Read(_) | Response::ReadList(_) => "read",
        }
    }
}

/// A log entry.
#[derive(Clone, Copy, Debug, Eq)]
pub struct Entry {
    /// The term in which it was created.
    pub term: i64,
    /// The key and value of a `write` or `append`, or `None` for any other command.
    pub write: Option<(i64, i64)>,
    /// The key of a `read`.
    pub read: Option<i64>,
}

/// A read has no effect, so one node may report it as a read and another as a no-op.
impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        (self.term, self.write) == (other.term, other.write)
    }
}

/// The state that a node reports at the end of each step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Follower, candidate or leader.
    pub role: Role,
    /// currentTerm.
    pub term: i64,
    /// votedFor.
    pub voted_for: Option<Node>,
    /// The log. A program reports only the entries after its snapshot, and the checker restores the
    /// others, so the rules always see the whole log.
    pub log: Vec<Entry>,
    /// The number of log entries that the snapshot replaces, or 0 without a snapshot.
    pub snapshot_len: usize,
    /// The term of the snapshot's last entry, or 0.
    pub snapshot_term: i64,
    /// commitIndex, as the number of committed entries.
    pub commit: usize,
    /// The program's index for the first entry.
    pub first_index: i64,
}

impl State {
    /// Converts one of the program's indexes to a position. Positions count log entries from 1,
    /// whatever the program's first index is, and 0 means "before the first entry".
    #[must_use]
    pub fn position_of(&self, index: i64) -> usize {
        usize::try_from(index - self.first_index + 1).unwrap_or(0)
    }

    /// Converts a position to the program's index.
    #[must_use]
    pub fn program_index(&self, position: usize) -> i64 {
        position as i64 + self.first_index - 1
    }

    /// The term of the entry at a position.
    #[must_use]
    pub fn term_at(&self, position: usize) -> Option<i64> {
        Some(self.log.get(position.checked_sub(1)?)?.term)
    }

    /// Whether the node considers itself the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }

    /// Whether the entry at `position` has this term. Position 0, before the first entry, matches
    /// any term.
    pub(crate) fn log_matches_at(&self, position: usize, term: i64) -> bool {
        position == 0 || self.term_at(position) == Some(term)
    }

    /// currentTerm, votedFor and the log.
    pub(crate) fn persistent(&self) -> (i64, Option<Node>, &[Entry]) {
        (self.term, self.voted_for, &self.log)
    }
}

impl Request {
    /// A write of a value that is unique to this ID.
    pub(crate) fn write(id: i64, key: i64) -> Request {
        Request {
            value: Some(VALUE_OFFSET + id),
            ..Request::read(id, key)
        }
    }

    pub(crate) fn read(id: i64, key: i64) -> Request {
        Request {
            id,
            key,
            value: None,
            session: None,
        }
    }

    pub(crate) fn is_append(self) -> bool {
        self.session.is_some()
    }

    /// The value of the `type` field.
    pub(crate) fn name(self) -> &'static str {
        match (self.value, self.session) {
            (None, _) => "read",
            (Some(_), None) => "write",
            (Some(_), Some(_)) => "append",
        }
    }

    /// The position of this write in a log.
    pub(crate) fn position_in(self, log: &[Entry]) -> Option<usize> {
        let write = Some((self.key, self.value?));
        Some(log.iter().position(|entry| entry.write == write)? + 1)
    }
}

/// The number of leading entries that two logs share.
pub(crate) fn common_prefix(a: &[Entry], b: &[Entry]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}
