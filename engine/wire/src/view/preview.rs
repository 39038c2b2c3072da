//! What a node keeps of a log entry in order to describe it later.

use super::redaction::replace_values;
use super::state::{LABEL_CHARS, MAX_DECODED_BYTES};
use super::{EntryView, RedactedSummary};
use raftwerk_core::{Entry, EntryBody, LogId};
use raftwerk_kv::{Command, Payload, Request};

/// One character more than a description shows of a value, which reveals that the value continues.
const CLIPPED_CHARS: usize = LABEL_CHARS + 1;
/// A longer command takes more memory than its description.
const MAX_CLIPPED_BYTES: usize = 192;

/// A bounded preview of a log entry. It shares no memory with the entry, so it keeps no payload alive.
#[derive(Debug)]
pub struct EntryPreview(Content);

#[derive(Debug)]
enum Content {
    /// The entry, with each value cut to [`CLIPPED_CHARS`].
    Clipped(Entry),
    /// The description of an entry that has no small clipped form.
    Described(Box<EntryView>),
}

impl From<&Entry> for EntryPreview {
    fn from(entry: &Entry) -> EntryPreview {
        let body = match &entry.body {
            EntryBody::Noop => Some(EntryBody::Noop),
            EntryBody::Command(bytes) => {
                clip_command(bytes).map(|it| EntryBody::Command(it.into()))
            }
            EntryBody::Membership(_) => None,
        };
        EntryPreview(match body {
            Some(body) => Content::Clipped(Entry { id: entry.id, body }),
            None => Content::Described(Box::new(describe(entry))),
        })
    }
}

impl EntryPreview {
    /// The entry's term and index.
    #[must_use]
    pub fn id(&self) -> LogId {
        match &self.0 {
            Content::Clipped(entry) => entry.id,
            Content::Described(view) => LogId::new(view.term, view.index),
        }
    }

    /// Describes the entry, with its redacted summary.
    #[must_use]
    pub fn view(&self) -> EntryView {
        match &self.0 {
            Content::Clipped(entry) => describe(entry),
            Content::Described(view) => EntryView::clone(view),
        }
    }

    /// Its approximate memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<EntryPreview>()
            + match &self.0 {
                Content::Clipped(entry) => entry.size() as usize,
                Content::Described(view) => view.bytes(),
            }
    }
}

fn describe(entry: &Entry) -> EntryView {
    EntryView {
        redacted: Some(Box::new(RedactedSummary::from(entry))),
        ..EntryView::abbreviated(entry)
    }
}

fn clip_command(bytes: &[u8]) -> Option<Vec<u8>> {
    if bytes.len() > MAX_DECODED_BYTES {
        return None;
    }
    let mut request = Request::decode(bytes).ok()?;
    // These have a fixed description, so none of their secrets or keys need to be kept.
    if let Command::SetSettings { .. } | Command::Import { .. } | Command::Migration { .. } =
        request.command
    {
        return None;
    }
    replace_values(&mut request.command, clip);
    Some(request.encode()).filter(|clipped| clipped.len() <= MAX_CLIPPED_BYTES)
}

fn clip(value: &mut Payload) {
    if value.len() > CLIPPED_CHARS {
        // A UTF-8 character has at most four bytes.
        let start = String::from_utf8_lossy(&value[..value.len().min(4 * CLIPPED_CHARS)]);
        let start: String = start.chars().take(CLIPPED_CHARS).collect();
        *value = start.as_bytes().into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Expect, Operation, Put, Transaction};

    fn entry(body: EntryBody) -> Entry {
        let id = LogId::new(3, 7);
        Entry { id, body }
    }

    fn command(request: impl Into<Request>) -> Entry {
        entry(EntryBody::Command(request.into().encode().into()))
    }

    fn puts(count: u8, value: &[u8]) -> Command {
        let put = |key: u8| {
            Operation::Put(Put {
                key: [key].as_slice().into(),
                value: Some(value.into()),
                lease: Default::default(),
                previous: false,
            })
        };
        Command::Transaction(Transaction {
            compares: Vec::new(),
            success: (0..count).map(put).collect(),
            failure: Vec::new(),
        })
    }

    #[test]
    fn preview_is_bounded_and_reads_like_its_entry() {
        let mut entries = vec![
            entry(EntryBody::Noop),
            entry(EntryBody::Membership(Box::default())),
            entry(EntryBody::Command(b"garbage".as_slice().into())),
            command(Command::delete("k".repeat(1_000))),
            command(Command::RevokeLeases { leases: vec![5] }),
            command(Command::put("k", "v".repeat(64 << 10))),
        ];
        let units: [&[u8]; 4] = [b"v", "𝄞".as_bytes(), b"\xff", b"a\xe2\x82"];
        for unit in units {
            for count in (0..60).chain([200]) {
                let value = unit.repeat(count);
                entries.extend([
                    command(Command::put("k", value.clone())),
                    command(Command::put("app/config/mode", value.clone())),
                    command(Command::CompareAndSet {
                        key: b"k".as_slice().into(),
                        expect: Expect::Value(value.as_slice().into()),
                        value: Some(value.as_slice().into()),
                    }),
                    command(puts(1, &value)),
                    command(puts(20, &value)),
                ]);
            }
        }
        for entry in entries {
            let preview = EntryPreview::from(&entry);
            assert_eq!((preview.id(), preview.view()), (entry.id, describe(&entry)));
            assert!(preview.bytes() < 768, "{preview:?}");
        }
    }

    #[test]
    fn write_is_clipped_instead_of_described() {
        let value = "v".repeat(CLIPPED_CHARS) + &"secret".repeat(1_000);
        for write in [Command::put("k", value.clone()), puts(1, value.as_bytes())] {
            let EntryPreview(Content::Clipped(Entry {
                body: EntryBody::Command(kept),
                ..
            })) = EntryPreview::from(&command(write))
            else {
                panic!("the write was described before anyone asked")
            };
            assert!(!String::from_utf8_lossy(&kept).contains("secret"));
        }
    }
}
