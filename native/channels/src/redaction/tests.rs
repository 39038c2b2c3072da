//! Tests that keys stay, and that no earlier value does.

use super::*;
use raftwerk_core::Entry;
use raftwerk_kv::{Expect, Keys, Operation, Put, Transaction};
use raftwerk_wire::view::{CommandView, MessageView, NodeView, RedactedSummary};

const INDEX: u64 = 5;

fn entry(body: EntryBody) -> Entry {
    let id = LogId::new(1, INDEX);
    Entry { id, body }
}

fn encoded(command: Command) -> EntryBody {
    EntryBody::Command(Request::from(command).encode().into())
}

fn report(kind: ReportKind) -> Report {
    Report {
        node: 1,
        boot: 1,
        number: 0,
        clock: 0,
        kind,
    }
}

/// The entry after a node has redacted it with the first marker, and its receiver with the second.
fn relayed(entry: EntryView, markers: [u64; 2]) -> EntryView {
    let mut view = Box::<NodeView>::default();
    view.log.entries.push(entry);
    let sent =
        serde_json::to_string(&*redact(&report(ReportKind::View(view)), markers[0])).unwrap();
    match redact(&serde_json::from_str(&sent).unwrap(), markers[1])
        .into_owned()
        .kind
    {
        ReportKind::View(mut view) => view.log.entries.remove(0),
        other => panic!("{other:?}"),
    }
}

#[test]
fn keys_stay_and_earlier_values_do_not() {
    let secret = || b"s3=cr, get s3"[..].into();
    let key = || b"k"[..].into();
    let transaction = |value: &str| {
        let put = |key| Operation::Put(Put::new(key, value));
        let delete = Operation::Delete {
            keys: Keys::One(key()),
            previous: false,
        };
        Command::Transaction(Transaction {
            success: vec![put("a"), delete, put("b")],
            ..Transaction::default()
        })
    };
    let if_secret = |value| Command::CompareAndSet {
        key: key(),
        expect: Expect::Value(secret()),
        value,
    };
    for (command, text, label) in [
        (Command::put("k", "s3, put s3=s3"), "put k=…", Some("k=…")),
        (Command::put("del k", "s3"), "put del k=…", Some("del k=…")),
        (Command::put("a=b", "s3"), "put a=b=…", Some("a=b=…")),
        (
            Command::delete("put a=b"),
            "delete put a=b",
            Some("del put a=b"),
        ),
        (if_secret(Some(secret())), "put k=… if =…", Some("k=…?")),
        (if_secret(None), "delete k if =…", None),
        (
            transaction("s3, put s3=s3"),
            "put a=…, delete k, put b=…",
            None,
        ),
        (
            transaction("s3, delete s3"),
            "put a=…, delete k, put b=…",
            None,
        ),
        (
            Command::put("k", "s3".repeat(32 << 10)),
            "a command of 64 KiB",
            None,
        ),
        (MARKER, "compact at revision 0", None),
    ] {
        let entry = entry(encoded(command));
        let view = EntryView {
            redacted: Some(Box::new(RedactedSummary::from(&entry))),
            ..EntryView::abbreviated(&entry)
        };
        assert_eq!(relayed(view.clone(), [INDEX, INDEX]), view);
        // Either side may be the first to learn of the marker.
        for markers in [[INDEX + 1, 0], [0, INDEX + 1], [INDEX + 1, INDEX + 1]] {
            let shown = relayed(view.clone(), markers);
            assert_eq!(shown.text, text);
            assert_eq!(
                shown.command,
                label.map(|label| CommandView::Write(label.into()))
            );
            assert!(!format!("{shown:?}").contains("s3"), "{shown:?}");
        }
    }
}

#[test]
fn earlier_entry_without_a_summary_is_hidden_entirely() {
    let view = EntryView::from(&entry(encoded(Command::put("k", "s3"))));
    assert_eq!(relayed(view.clone(), [0, INDEX]), view);
    let shown = relayed(view, [0, INDEX + 1]);
    assert_eq!((&*shown.text, shown.command), (HIDDEN, None));
}

#[test]
fn message_fields_of_earlier_entries_are_replaced() {
    let sent = |texts: [&str; 3]| {
        let names = ["log[4]", "log[5]", "log[6]"].map(String::from);
        let content = MessageView {
            fields: names.into_iter().zip(texts.map(String::from)).collect(),
            redacted_fields: vec![("log[5]".into(), "put b=…".into())],
            ..MessageView::default()
        };
        report(ReportKind::Sent {
            serial: 1,
            to: 2,
            content,
        })
    };
    assert_eq!(
        *redact(&sent(["put a=1", "put b=2", "put c=3"]), 6),
        sent([HIDDEN, "put b=…", "put c=3"])
    );
}

#[test]
fn marker_is_short() {
    assert!(Request::from(MARKER).encode().len() <= MAX_MARKER_BYTES);
}
