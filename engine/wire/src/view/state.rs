//! Views of a node's log and store.

use super::CommandKind;
use super::RedactedSummary;
use crate::text::t;
use raftwerk_core::{Entry, EntryBody, Members, NodeId};
use raftwerk_kv::{Command, KeyValue, Operation, Request};
use serde::{Deserialize, Serialize};

/// How many keys a [`StoreView`] shows.
pub const SHOWN_KEYS: usize = 32;
/// How many entries a [`LogView`] of a live node shows.
pub const SHOWN_ENTRIES: usize = 64;
/// How many characters of a key or value are shown.
pub const SHOWN_CHARS: usize = 48;
/// The maximum length of a write's label.
pub(super) const LABEL_CHARS: usize = 24;
/// In a log entry's label, a key longer than this is shortened to its last path segment, because
/// long keys usually share a prefix.
pub(super) const LABEL_KEY_BYTES: usize = 12;
/// Larger commands are not decoded for a node's view.
pub(super) const MAX_DECODED_BYTES: usize = 32 << 10;

/// The log, or a window of its end.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LogView {
    /// Last index.
    pub last: u64,
    /// Term of the last entry.
    pub last_term: u64,
    /// Index of the first entry in `entries`; earlier ones exist but are not shown.
    pub first_shown: u64,
    /// Entries, contiguous up to `last`.
    pub entries: Vec<EntryView>,
}

/// One entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EntryView {
    /// The log index.
    pub index: u64,
    /// Term.
    pub term: u64,
    /// `noop`, `command` or `members`.
    pub kind: String,
    /// A short description, such as `put x=1`.
    pub text: String,
    /// The short form of a simple command. Releases up to 0.4.0 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandView>,
    /// What the command does, which may name its key. Releases up to 0.10.0 do not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_kind: Option<Box<CommandKind>>,
    /// What replaces `text` and `command` after an explicit compaction. Only servers report it, and
    /// releases up to 0.9.0 do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redacted: Option<Box<RedactedSummary>>,
}

/// A command that is simple enough to fit in a log cell.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandView {
    /// Changes one key. The label is `x=1`, `x=1?` for a compare-and-set, or `del x`.
    Write(String),
    /// Opens or closes a client session.
    Session,
    /// Changes the members.
    Configuration(Box<Members>),
}

impl CommandView {
    /// Returns `None` for a command that has no short form.
    #[must_use]
    pub fn of(command: &Command) -> Option<CommandView> {
        let pair = |key: &[u8], value: &[u8]| format!("{}={}", short_key(key), show_bytes(value));
        let label = match command {
            Command::OpenSession | Command::CloseSession { .. } => {
                return Some(CommandView::Session);
            }
            Command::Put { key, value } => pair(key, value),
            Command::Delete { key } => format!("del {}", short_key(key)),
            // A `value` of `None` is a conditional delete, which has no short form.
            Command::CompareAndSet { key, value, .. } => pair(key, value.as_ref()?) + "?",
            Command::Transaction(transaction) if transaction.compares.is_empty() => {
                // A put without a value keeps the key's old value, and has no short form.
                match &transaction.success[..] {
                    [Operation::Put(put)] => pair(&put.key, put.value.as_ref()?),
                    _ => return None,
                }
            }
            _ => return None,
        };
        Some(CommandView::Write(truncate(label, LABEL_CHARS)))
    }
}

/// Shortens a long key to its last segment for a label: `app/config/mode` becomes `mode`.
fn short_key(key: &[u8]) -> String {
    let mut segments = key.rsplit(|byte| *byte == b'/');
    match segments.find(|segment| !segment.is_empty()) {
        Some(last) if key.len() > LABEL_KEY_BYTES => show_bytes(last),
        _ => show_bytes(key),
    }
}

/// The state machine of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StoreView {
    /// Revision counter.
    pub revision: u64,
    /// Running digest over everything applied.
    pub digest: u64,
    /// How many keys there are.
    pub keys: usize,
    /// The first keys, at most [`SHOWN_KEYS`].
    pub items: Vec<ItemView>,
}

/// One key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemView {
    /// The key, lossy and cut to [`SHOWN_CHARS`].
    pub key: String,
    /// The value, lossy and cut.
    pub value: String,
    /// Revision that created it.
    pub create_revision: u64,
    /// Revision that last changed it.
    pub mod_revision: u64,
    /// Changes since it was created.
    pub version: u64,
    /// Whether `key` is only the beginning of the key. Releases up to 0.4.0 do not report it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub key_truncated: bool,
    /// Whether `value` is only the beginning of the value. Releases up to 0.4.0 do not report it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub value_truncated: bool,
}

impl From<&KeyValue> for ItemView {
    fn from(kv: &KeyValue) -> ItemView {
        ItemView {
            key: show_bytes(&kv.key),
            value: show_bytes(&kv.value),
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            key_truncated: is_truncated(&kv.key),
            value_truncated: is_truncated(&kv.value),
        }
    }
}

/// Whether [`show_bytes`] omits the end of these bytes.
fn is_truncated(bytes: &[u8]) -> bool {
    // A UTF-8 character has at most four bytes.
    bytes.len() > 4 * SHOWN_CHARS || String::from_utf8_lossy(bytes).chars().count() > SHOWN_CHARS
}

/// Formats bytes as lossy UTF-8, truncated to [`SHOWN_CHARS`].
#[must_use]
pub fn show_bytes(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * SHOWN_CHARS)]).into_owned();
    truncate(text, SHOWN_CHARS)
}

fn truncate(text: String, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        return text;
    }
    text.chars().take(max_chars - 1).chain(['…']).collect()
}

/// Lists the voters, outgoing voters and learners of a configuration.
#[must_use]
pub fn describe_members(members: &Members) -> String {
    let lists = [
        (t!("view.voters"), &members.voters),
        (t!("view.old_voters"), &members.outgoing),
        (t!("view.learners"), &members.learners),
    ];
    let list = |(name, nodes): &(&str, &Vec<NodeId>)| {
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        format!("{name} {}", names.join(" "))
    };
    let named = lists.iter().filter(|(_, nodes)| !nodes.is_empty());
    named.map(list).collect::<Vec<String>>().join(", ")
}

impl EntryView {
    /// Like [`From`], but shows only the size of a large command. A node builds its view many times
    /// per second on its event loop, which must not decode megabytes.
    #[must_use]
    pub fn abbreviated(entry: &Entry) -> EntryView {
        match &entry.body {
            EntryBody::Command(bytes) if bytes.len() > MAX_DECODED_BYTES => EntryView {
                index: entry.id.index.0,
                term: entry.id.term.0,
                kind: "command".to_string(),
                text: t!("view.large_command", size = bytes.len() / 1024),
                command: None,
                command_kind: Some(Box::new(CommandKind::Large {
                    kib: bytes.len() / 1024,
                })),
                redacted: None,
            },
            _ => EntryView::from(entry),
        }
    }

    /// Its approximate memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let command_kind = self.command_kind.as_ref().map_or(0, |kind| kind.bytes());
        let redacted = self.redacted.as_ref();
        let redacted = redacted.map_or(0, |summary| {
            size_of::<RedactedSummary>() + summary.text.len()
        });
        size_of::<EntryView>() + self.kind.len() + self.text.len() + command_kind + redacted
    }
}

impl From<&Entry> for EntryView {
    fn from(entry: &Entry) -> EntryView {
        let mut command_kind = None;
        let (kind, text, command) = match &entry.body {
            EntryBody::Noop => ("noop", t!("view.no_op").to_string(), None),
            EntryBody::Command(bytes) => match Request::decode(bytes) {
                Ok(request) => {
                    command_kind = CommandKind::of(&request).map(Box::new);
                    (
                        "command",
                        request.describe(),
                        CommandView::of(&request.command),
                    )
                }
                Err(_) => ("command", t!("view.unreadable_command").to_string(), None),
            },
            EntryBody::Membership(members) => (
                "members",
                describe_members(members),
                Some(CommandView::Configuration(Box::new(Members::clone(
                    members,
                )))),
            ),
        };
        let index = entry.id.index.0;
        let term = entry.id.term.0;
        EntryView {
            index,
            term,
            kind: kind.to_string(),
            text,
            command,
            command_kind,
            redacted: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::LogId;

    #[test]
    fn simple_commands_have_a_bounded_label() {
        let write = |label: &str| Some(CommandView::Write(label.to_string()));
        assert_eq!(CommandView::of(&Command::put("x", "1")), write("x=1"));
        assert_eq!(CommandView::of(&Command::delete("x")), write("del x"));
        assert_eq!(CommandView::of(&Command::put("a/b", "1")), write("a/b=1"));
        // A long key is shortened to its last segment.
        let nested = Command::put("app/config/mode", "on");
        assert_eq!(CommandView::of(&nested), write("mode=on"));
        assert_eq!(
            CommandView::of(&Command::OpenSession),
            Some(CommandView::Session)
        );
        let long = Command::put("k", "v".repeat(500));
        let shown_value = "v".repeat(LABEL_CHARS - "k=…".chars().count());
        assert_eq!(CommandView::of(&long), write(&format!("k={shown_value}…")));
    }

    #[test]
    fn short_text_with_ellipsis_is_not_truncated() {
        assert!(!is_truncated("wait…".as_bytes()));
        assert!(!is_truncated("…".repeat(SHOWN_CHARS).as_bytes()));
        assert!(is_truncated(&[b'a'; SHOWN_CHARS + 1]));
        assert!(is_truncated("𝄞".repeat(SHOWN_CHARS + 1).as_bytes()));
    }

    #[test]
    fn large_command_is_not_decoded() {
        let entry = |bytes: usize| {
            let request = Request::from(Command::put("k", "v".repeat(bytes)));
            Entry {
                id: LogId::new(1, 2),
                body: EntryBody::Command(request.encode().into()),
            }
        };
        let short = entry(100);
        assert_eq!(EntryView::abbreviated(&short), EntryView::from(&short));
        let long = EntryView::abbreviated(&entry(64 << 10));
        assert_eq!((long.index, &*long.text), (2, "a command of 64 KiB"));
    }
}
