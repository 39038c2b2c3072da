//! A writer that reads each key before writing it. Wherever the key has migrated, it must have the
//! value, revisions and version that the writer left. This detects lost and duplicated writes.

use super::caller::{Caller, select_range};
use crate::common::{problem, sleep_up_to_ms};
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, Item, SessionOpened, WriteResult};
use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

/// The documented errors for a session whose key has migrated or whose group was removed.
const SESSION_ERRORS: [&str; 4] = [
    "wrong_range",
    "no_such_range",
    "unknown_session",
    "stale_sequence",
];

struct Session {
    range: String,
    id: u64,
    sequence: u64,
}

/// One key of a writer: its last confirmed state, and the session that writes it.
struct Key {
    known: Item,
    session: Option<Session>,
}

/// Runs the writer with this index until the workload stops.
pub async fn run(mut caller: Caller, writer_index: usize) {
    let shared = Arc::clone(&caller.shared);
    let writer = &shared.progress.writers[writer_index];
    let mut keys = Vec::new();
    for key in &writer.keys {
        let known = caller.read(key).await.0;
        let session = None;
        keys.push(Key { known, session });
    }
    // Each iteration reads a key, checks that it has its last confirmed state, and writes it. After
    // the workload stops, `last_round` allows one more iteration per key, to check the last writes.
    let mut last_round = 0..keys.len();
    while shared.workload.is_running() || last_round.next().is_some() {
        let value = writer.last_acknowledged.load(SeqCst) + 1;
        let index = writer.index_of(value);
        let mut was_sent = false;
        let key = &mut keys[index];
        loop {
            let (found, range) = caller.read(&key.known.key).await;
            // If the key already shows this write, an earlier attempt took effect although its
            // response was lost.
            if was_sent && found == key.expected_after_write(value, found.mod_revision) {
                key.known = found;
                break;
            }
            assert_eq!(found, key.known, "in {range}");
            was_sent = true;
            let response = if writer.has_sessions {
                key.put_in_session(&mut caller, &range, value).await
            } else {
                key.put_if_unchanged(&mut caller, value).await
            };
            if let Some(response) = response {
                let result: WriteResult = serde_json::from_slice(&response.body).unwrap();
                key.known = key.expected_after_write(value, result.revision);
                assert_eq!(
                    key.known.mod_revision, result.revision,
                    "the revision decreased"
                );
                break;
            }
        }
        writer.last_acknowledged.store(value, SeqCst);
        shared.workload.acknowledge();
        shared.count("writes");
        sleep_up_to_ms(&mut caller.worker.random, 30).await;
    }
}

impl Key {
    /// The key's expected state after a write of `value` that the server reported at `revision`.
    /// Revisions must increase. If `revision` does not, the result has a higher one instead, so
    /// that the caller's comparison with the server's state fails.
    fn expected_after_write(&self, value: u64, revision: u64) -> Item {
        Item {
            value: value.to_string(),
            mod_revision: revision.max(self.known.mod_revision + 1),
            version: self.known.version + 1,
            ..self.known.clone()
        }
    }

    /// Writes the key conditionally. Returns `None` if only a read can tell whether an attempt took
    /// effect.
    async fn put_if_unchanged(&self, caller: &mut Caller, value: u64) -> Option<Response> {
        let key = &self.known.key;
        let revision = self.known.mod_revision;
        let path = format!("/v1/kv/{key}?if_revision={revision}");
        let value = value.to_string();
        let response = caller.retry(Method::PUT, &path, &[], &value).await;
        assert_matches!(response.status.as_u16(), 200 | 412, "{response:?}");
        (response.status == 200).then_some(response)
    }

    /// Writes the key in a session, which belongs to one Raft group and is used until the key
    /// migrates out of that group. Returns `None` if the caller must read the key again and retry.
    async fn put_in_session(
        &mut self,
        caller: &mut Caller,
        range: &str,
        value: u64,
    ) -> Option<Response> {
        let Some(session) = &mut self.session else {
            let range_header = select_range(range);
            let response = caller
                .retry(Method::POST, "/v1/sessions", &range_header, "")
                .await;
            let opened: SessionOpened = serde_json::from_slice(&response.body).ok()?;
            let range = range.to_string();
            let id = opened.session;
            let sequence = 0;
            self.session = Some(Session {
                range,
                id,
                sequence,
            });
            // The key may have migrated meanwhile, so make the caller read it again before writing.
            return None;
        };
        session.sequence += 1;
        let [range] = select_range(&session.range);
        let headers = [
            range,
            (HEADER_SESSION, session.id.to_string()),
            (HEADER_SEQUENCE, session.sequence.to_string()),
        ];
        let path = format!("/v1/kv/{}", self.known.key);
        let value = value.to_string();
        let mut response = caller.retry(Method::PUT, &path, &headers, &value).await;
        if response.status == 200 && caller.worker.random.below(4) == 0 {
            // Retry as if the response had been lost. The result must be identical.
            caller.worker.fail_over().await;
            let retried = caller.retry(Method::PUT, &path, &headers, &value).await;
            assert!(retried.status != 200 || retried.body == response.body);
            response = retried;
        }
        if response.status == 200 {
            return Some(response);
        }
        assert!(
            SESSION_ERRORS.contains(&&*problem(&response).kind),
            "{response:?}"
        );
        // Close the session, or a delayed attempt could still be applied if the key migrates back.
        let close = format!("/v1/sessions/{}", session.id);
        let range_header = &headers[..1];
        caller.retry(Method::DELETE, &close, range_header, "").await;
        self.session = None;
        let shared = &caller.shared;
        shared.count("sessions that a migration ended");
        None
    }
}
