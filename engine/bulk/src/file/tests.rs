//! Tests of the file formats, their encodings and their errors.

use super::*;
use crate::{MAX_FILE_BYTES, Progress, Request, Response};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use raftwerk_wire::client::Problem;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

const OWN: &str = r#"{
  "prefix": "app/",
  "keys": {
    "city": "Zürich 🦀",
    "db.yaml": {"lines": [
      "host: a\r",
      "port: 1",
      ""
    ]},
    "\\xff": {"base64": "AAE="}
  }
}
"#;
const ETCD: &str = r#"{"header":{"cluster_id":14841639068965178418},"kvs":[
{"key":"YS9i","create_revision":2,"mod_revision":2,"version":1,"value":"/w=="},
{"key":"YS9j"},{"key":"bA==","lease":7587869753155676421}],"count":3}"#;
const CONSUL: &str =
    r#"[{"key":"a/c","flags":0,"value":""},{"key":"a/b","flags":42,"value":"/w=="}]"#;

/// Has no cluster, and cancels after this many keys.
struct Offline(usize);

impl Transport for Offline {
    async fn send(&self, _: &Request) -> Result<Response, Problem> {
        unreachable!("files need no requests")
    }

    async fn backoff(&self, _: u32) -> bool {
        false
    }

    async fn progress(&self, progress: Progress) -> bool {
        progress.done < self.0
    }
}

fn ready<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("the transport never waits"),
    }
}

fn parsed(file: impl AsRef<[u8]>) -> Result<Document, Error> {
    ready(parse(&Offline(usize::MAX), file.as_ref()))
}

fn written(prefix: &[u8], entries: BTreeMap<Bytes, Bytes>) -> String {
    let stored = |value| Stored {
        value,
        revision: 1,
        is_leased: false,
    };
    let keys = entries.into_iter().map(|(key, value)| (key, stored(value)));
    ready(write(&Offline(usize::MAX), prefix, keys.collect()))
        .unwrap()
        .text
}

#[test]
fn format_is_stable() {
    let entries = parsed(OWN).unwrap().entries;
    assert_eq!(*entries[&b"app/db.yaml"[..]], *b"host: a\r\nport: 1\n");
    assert_eq!(*entries[&b"app/\xff"[..]], [0, 1]);
    assert_eq!(written(b"app/", entries), OWN);
    let spaces = OWN.replace("city", "city\u{a0} ");
    assert_eq!(written(b"app/", parsed(&spaces).unwrap().entries), spaces);
    let sorted_fields = parsed(r#"{"keys":{"b":""},"prefix":"a/"}"#).unwrap();
    assert!(sorted_fields.entries.contains_key(&b"a/b"[..]));
}

#[test]
fn etcd_and_consul_exports_are_recognized() {
    let expected = parsed(r#"{"keys":{"a/b":{"base64":"/w=="},"a/c":""}}"#).unwrap();
    for (file, format, leased) in [(ETCD, Format::Etcd, 1), (CONSUL, Format::Consul, 0)] {
        assert_eq!(
            parsed(file),
            Ok(Document {
                format,
                leased,
                ..expected.clone()
            })
        );
    }
    assert_eq!(*expected.common_folder(), *b"a/");
    assert!(parsed(r#"{"header":{}}"#).unwrap().entries.is_empty());
}

#[test]
fn old_values_can_be_pruned_only_if_they_are_a_whole_folder() {
    for (key, removed, recorded) in [
        ("a/x", "a/", "a/"),
        ("a/b/x", "a/", "a/b/"),
        ("a/x", "a/x", "a"),
        ("a/x", "other/", "a"),
        ("a-/x", "other/", "a"),
        ("/x", "other/", ""),
    ] {
        let key = Bytes::from(key.as_bytes());
        let stored = Stored {
            value: Bytes::default(),
            revision: 1,
            is_leased: false,
        };
        let mut plan = Plan::default();
        plan.changes = vec![crate::Change::deletion(key.clone(), stored)];
        plan.baseline.removed.folders = vec![removed.as_bytes().into()];
        let old = ready(export_old_values(&Offline(usize::MAX), &plan)).unwrap();
        let document = parsed(old.text).unwrap();
        assert_eq!(*document.prefix, *recorded.as_bytes());
        assert_eq!(Vec::from_iter(document.entries.keys()), [&key]);
        let pruned = crate::prune::folder(&document, &crate::Destination::default());
        assert_eq!(pruned.is_ok(), removed == "a/");
    }
}

#[test]
fn new_prefix_replaces_a_separator_that_all_keys_share() {
    for (keys, to, from) in [
        (r#""/x":"""#, "b/", "a/"),
        (r#"":x":"""#, "b:", "a:"),
        (r#""/x":"""#, "b", "a"),
        (r#""/x":"","-eu/x":"""#, "b/", "a"),
    ] {
        let document = parsed(format!(r#"{{"prefix":"a","keys":{{{keys}}}}}"#)).unwrap();
        assert_eq!(*document.replaced_by(to.as_bytes()), *from.as_bytes());
    }
}

#[test]
fn windows_files_equal_clean_ones() {
    for clean in [OWN, ETCD, CONSUL] {
        for mark in ["", "\u{feff}"] {
            let text = mark.to_string() + &clean.replace('\n', "\r\n");
            assert_eq!(parsed(&text), parsed(clean));
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                assert_eq!(
                    parsed(Vec::from_iter(text.encode_utf16().flat_map(order))),
                    parsed(clean)
                );
            }
        }
    }
}

#[test]
fn errors_name_the_line_and_cause() {
    for (file, expected) in [
        (" \n".into(), "1: the file is empty"),
        ("port: 80".into(), "1: expected JSON from"),
        (OWN.replace("keys", "kvs"), "3: unexpected field \"kvs\""),
        (
            OWN.replace("db.yaml", r"\\x63ity"),
            "5: duplicate key \"city\", first used on line 4",
        ),
        (
            OWN.replace("\"Zürich 🦀\"", "80"),
            "4: the value of \"city\" must be a string",
        ),
        (OWN.replace("🦀\",", "🦀\""), "5: expected ','"),
        (OWN.replace("🦀\"", ""), "4: control character"),
        (OWN.replace("port", r"c:\dir"), "7: invalid escape"),
        (OWN.replace("AAE=", "!"), "10: \"!\" is not valid base64"),
        (OWN.replace("=\"}", "=\"},"), "10: JSON allows no comma"),
        (
            OWN.replace("city", &"x".repeat(20_000)),
            "4: the key \"app/xx",
        ),
        (OWN.repeat(2), "13: unexpected text"),
        (
            ETCD.replace("\"count\":3", "\"more\":true"),
            "3: the export is incomplete",
        ),
        (ETCD.replace("value", "valeu"), "2: unknown field \"valeu\""),
        (ETCD.replace("bA==", "YS9i"), "3: duplicate key \"a/b\""),
        (
            r#"[{"key":"a","value":"true"}]"#.into(),
            "1: this entry has no \"flags\"",
        ),
        (format!("# staging\n{OWN}"), "1: JSON allows no comments"),
        (
            OWN.replace("\"city", "// \"city"),
            "4: JSON allows no comments",
        ),
        (
            OWN.replace("\"port", "// \"port"),
            "7: JSON allows no comments",
        ),
        (
            format!("{{\"header\":{}", "[".repeat(100_000)),
            "1: the file ends",
        ),
    ] {
        let message = parsed(file).unwrap_err().to_string();
        assert!(
            message.starts_with(&format!("line {expected}")),
            "{message}"
        );
    }
    let latin1 = parsed(b"{\n\"Z\xfcrich").unwrap_err().to_string();
    assert!(latin1.starts_with("line 2: the text is neither"));
    assert_eq!(parsed(vec![0; MAX_FILE_BYTES + 1]), Err(Error::TooLarge));
}

#[test]
fn every_truncation_is_rejected() {
    for file in [OWN, ETCD, CONSUL] {
        for end in 0..file.trim_end().len() {
            assert!(parsed(&file.as_bytes()[..end]).is_err());
        }
    }
}

#[test]
fn parsing_yields_before_the_end_of_the_file() {
    let file = format!("{{\"keys\":{{{}", r#""a":"","#.repeat(1_000));
    assert_eq!(
        ready(parse(&Offline(1), file.as_bytes())),
        Err(Error::Cancelled)
    );
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        vec(any::<u8>(), 0..6),
        "[\\\\xf0\"\r\n ,:{}\\[\\]ü\u{feff}]{0,8}".prop_map(String::into_bytes),
    ]
}

proptest! {
    #[test]
    fn any_bytes_round_trip(prefix in bytes(), names in btree_map(bytes(), bytes(), 0..8)) {
        let mut entries = BTreeMap::<Bytes, Bytes>::new();
        for (name, value) in names {
            entries.insert([&prefix[..], &name].concat().into(), value.into());
        }
        entries.remove(&b""[..]);
        prop_assert_eq!(parsed(written(&prefix, entries.clone())).unwrap().entries, entries);
    }

    #[test]
    fn mutated_files_are_valid_json_or_rejected_at_a_line(
        file in select(vec![OWN, ETCD, CONSUL]),
        at in any::<Index>(),
        removed in 0..4_usize,
        inserted in bytes(),
    ) {
        let mut file = file.as_bytes().to_vec();
        let at = at.index(file.len());
        file.splice(at..file.len().min(at + removed), inserted);
        match parsed(&file) {
            Ok(_) => {
                // The parser also accepts byte order marks, and a form feed as whitespace.
                let text = String::from_utf8(file).unwrap().replace(['\u{feff}', '\x0c'], " ");
                prop_assert!(serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok());
            }
            Err(Error::File { line, .. }) => {
                prop_assert!((1..=reader::line_after(&file)).contains(&line));
            }
            Err(other) => prop_assert!(false, "{}", other),
        }
    }
}
