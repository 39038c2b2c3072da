//! Reports the keys below `/skydns/` that DNS skips because their values are not valid records.

use super::records::check_target;
use super::service::{ROOT, ServiceRecord};
use crate::monitor::health::DNS_RECORD_INVALID;
use crate::service::group::GroupHandle;
use raftwerk_kv::{KeyValue, Store};
use raftwerk_net::background;
use raftwerk_wire::client::health::{HealthProblem, Severity};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause after a scan is this multiple of its duration, within these bounds.
const PAUSE_FACTOR: u32 = 100;
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The health problem lists at most this many invalid keys, each truncated to `LISTED_KEY_BYTES`.
const LISTED_KEYS: usize = 5;
const LISTED_KEY_BYTES: usize = 128;

/// The number of keys that a scan reads at a time.
const PAGE_KEYS: usize = 1_024;

/// Scans the records whenever the store has changed. Never returns.
pub async fn run(main: &GroupHandle) {
    let mut scanned_revision = 0;
    let mut pause = MIN_PAUSE;
    loop {
        sleep(pause).await;
        if main.local().inbox.progress().revision() == scanned_revision {
            continue;
        }
        let Some(store) = main.try_stale_store().await else {
            continue;
        };
        main.local().metrics.internal_reads.inc();
        let revision = store.revision();
        let started = Instant::now();
        if let Ok(problem) = background::run(move || scan(&store)).await {
            main.node.set_findings("dns", Vec::from_iter(problem));
            scanned_revision = revision;
        }
        pause = (started.elapsed() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
    }
}

/// Returns a health problem that lists the invalid records, if there are any.
fn scan(store: &Store) -> Option<HealthProblem> {
    let prefix = format!("{ROOT}/");
    let mut listed = Vec::new();
    let mut count = 0;
    let mut last: Option<KeyValue> = None;
    loop {
        let after = last.as_ref().map(|item| &item.key[..]);
        let mut page = store.range(prefix.as_bytes(), after, PAGE_KEYS);
        for item in &page.items {
            let Err(reason) = ServiceRecord::read(item).and_then(|service| check_target(&service))
            else {
                continue;
            };
            count += 1;
            if count <= LISTED_KEYS {
                let key = &item.key[..item.key.len().min(LISTED_KEY_BYTES)];
                listed.push(format!("{} ({reason})", key.escape_ascii()));
            }
        }
        if !page.more {
            break;
        }
        last = page.items.pop();
    }
    if count > LISTED_KEYS {
        listed.push(format!("and {} more", count - LISTED_KEYS));
    }
    // The message is shown for a node, to which "its" refers.
    let message = format!(
        "its DNS server skips invalid records: {}",
        listed.join(", ")
    );
    let remedy = r#"Delete them, or use the form {"host":"10.0.0.5","port":5432}."#;
    (count > 0).then(|| Severity::Warning.problem(DNS_RECORD_INVALID, &message, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request};

    fn put(store: &mut Store, key: &str, value: &str) {
        let put = Request::from(Command::put(key, value));
        store.apply(store.applied() + 1, 0, &put.encode());
    }

    #[test]
    fn reports_invalid_records_without_their_values() {
        let large = format!(r#"{{"text":"{}"}}"#, "x".repeat(5_000));
        // Each case is a stored value, and part of the reason for skipping it (`None` if it is
        // valid).
        for (value, reason) in [
            (r#"{"host":"10.0.0.5","Port":5432,"other":1}"#, None),
            (r#"{"host":"db.example.com"}"#, None),
            (r#"{"text":"hello"}"#, None),
            (r#"{"host":"10.0.0.5","port":"5432"}"#, Some("wrong type")),
            (r#"{"host":"10.0.0.5","port":65536}"#, Some("wrong type")),
            (r#"{"host":"10.0.0.5",}"#, Some("not a JSON object")),
            ("10.0.0.5", Some("not a JSON object")),
            (r#"{"host":"10.0.0.5:5432"}"#, Some("not an IP address")),
            (r#"{"hots":"10.0.0.5"}"#, Some("no host")),
            (&large, Some("larger than")),
        ] {
            let mut store = Store::new();
            // The newline in the key must be escaped in the message. The second key is outside
            // `/skydns/`, and must be ignored.
            put(&mut store, "/skydns/test/a\n", value);
            put(&mut store, "/skydnsx", "other");
            let message = scan(&store).map(|problem| problem.message);
            assert_eq!(message.is_some(), reason.is_some(), "{value}");
            if let Some((message, reason)) = message.zip(reason) {
                assert!(message.contains("/skydns/test/a\\n ("), "{message}");
                assert!(message.contains(reason), "{message}");
                // The stored value, with its address, must not leak into the message.
                assert!(!message.contains("10.0"), "{message}");
            }
        }
    }

    #[test]
    fn all_pages_are_counted() {
        let mut store = Store::new();
        for number in 0..PAGE_KEYS + 6 {
            put(&mut store, &format!("/skydns/test/{number}"), "");
        }
        let message = scan(&store).unwrap().message;
        // All 1,030 values are invalid, and the first 5 keys are listed.
        assert!(message.ends_with("and 1025 more"), "{message}");
    }
}
