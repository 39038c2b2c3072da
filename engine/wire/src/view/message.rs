//! Messages in flight.

use super::{EntryView, describe_members};
use raftwerk_core::{Members, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A Raft message in flight. Its screen position depends only on `sent`, `due` and the current
/// time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InFlightMessage {
    /// Its number, unique in the run.
    pub id: u64,
    /// Sender.
    pub from: u64,
    /// Receiver.
    pub to: u64,
    /// When it was sent.
    pub sent: u64,
    /// When it arrives; `None` while it is held, and in live mode until the receiver reports it.
    pub due: Option<u64>,
    /// It is held until something releases it. Only the simulator reports this.
    #[serde(default)]
    pub held: bool,
    /// It will be dropped, or in live mode, was dropped.
    pub lost: bool,
    /// The message.
    pub content: MessageView,
}

/// A client request or response (`content.reply`) in flight. It is drawn like an
/// [`InFlightMessage`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InFlightClientMessage {
    /// Its ID, which no [`InFlightMessage`] of the run shares.
    pub id: u64,
    /// The client.
    pub client: u64,
    /// The node.
    pub node: u64,
    /// When it was sent.
    pub sent: u64,
    /// When it arrives; `None` until that is known.
    pub due: Option<u64>,
    /// It is held until something releases it. Only the simulator reports this.
    #[serde(default)]
    pub held: bool,
    /// It will be dropped, or in live mode, was dropped.
    pub lost: bool,
    /// The message.
    pub content: MessageView,
}

/// The value of a message field that refers to nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeField {
    /// A leader hint.
    Node(NodeId),
    /// A configuration entry.
    Configuration(Members),
}

impl fmt::Display for NodeField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeField::Node(node) => write!(f, "{node}"),
            NodeField::Configuration(members) => f.write_str(&describe_members(members)),
        }
    }
}

/// A message's content, for display.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessageView {
    /// The type, such as `Append` or `VoteReply`, or for clients `Put`, `Get` or `Answer`.
    pub kind: String,
    /// Term it carries; 0 if it carries none.
    pub term: u64,
    /// Whether it is a response.
    pub reply: bool,
    /// For a response: whether the request was accepted.
    pub accepted: Option<bool>,
    /// How many entries it carries.
    pub entries: usize,
    /// Every field, as (name, value).
    pub fields: Vec<(String, String)>,
    /// The structured values of the `fields` that refer to nodes, by field name. Releases up to 0.4.0 do
    /// not report them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_fields: Vec<(String, NodeField)>,
    /// The `fields` that show log entries, by field name and without values. Not serialized.
    #[serde(skip)]
    pub redacted_fields: Vec<(String, String)>,
    /// The last entry that it carries. Only the simulator reports this.
    #[serde(skip)]
    pub last_entry: Option<Box<EntryView>>,
    /// The matchIndex that it acknowledges. Not serialized.
    #[serde(skip)]
    pub match_index: Option<u64>,
    /// The last matching index that its sender has received, which may not be on disk yet. Not serialized.
    #[serde(skip)]
    pub received_index: Option<u64>,
    /// Why it rejects an AppendEntries request. Not serialized.
    #[serde(skip)]
    pub rejection: Option<AppendRejection>,
    /// The key and value that it returns for a read, such as `x=1`. Not serialized.
    #[serde(skip)]
    pub read: Option<String>,
}

/// Why a follower rejected an AppendEntries request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AppendRejection {
    /// The request's term is older than the follower's.
    StaleTerm,
    /// The follower has no entry that matches `prevLogIndex` and `prevLogTerm`.
    LogMismatch,
}
