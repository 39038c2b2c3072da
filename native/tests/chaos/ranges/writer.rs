//! A writer reads each key before it writes it. The key must be as the writer has left it, with the same
//! revisions and version, wherever it has moved. So a write that is lost or executed twice is noticed.

use super::caller::{Caller, naming};
use crate::common::{problem, random_delay};
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, Item, SessionOpened, WriteResult};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

/// The documented refusals of a session whose key has moved, or whose group is gone.
const ENDINGS: [&str; 4] = [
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

struct Key {
    known: Item,
    session: Option<Session>,
}

pub async fn run(mut caller: Caller, chain: usize) {
    let scene = Arc::clone(&caller.scene);
    let (chain, mut keys) = (&scene.ledger.chains[chain], Vec::new());
    for key in &chain.keys {
        let (known, session) = (caller.read(key).await.0, None);
        keys.push(Key { known, session });
    }
    // After the storm, one more round checks the last writes.
    let mut last_round = 0..keys.len();
    while scene.workload.is_running() || last_round.next().is_some() {
        let value = chain.done.load(SeqCst) + 1;
        let (index, mut was_sent) = (chain.index_of(value), false);
        let key = &mut keys[index];
        loop {
            let (found, range) = caller.read(&key.known.key).await;
            if was_sent && found == key.after(value, found.mod_revision) {
                key.known = found;
                break;
            }
            assert_eq!(found, key.known, "in {range}");
            was_sent = true;
            let answer = match chain.has_sessions {
                true => key.put_in_session(&mut caller, &range, value).await,
                false => key.put_if_unchanged(&mut caller, value).await,
            };
            if let Some(answer) = answer {
                let result: WriteResult = serde_json::from_slice(&answer.body).unwrap();
                key.known = key.after(value, result.revision);
                assert_eq!(key.known.mod_revision, result.revision, "it has fallen");
                break;
            }
        }
        chain.done.store(value, SeqCst);
        scene.workload.acknowledge();
        scene.count("writes");
        random_delay(&mut caller.worker.random, 30).await;
    }
}

impl Key {
    /// The key after one more write, whose revision must be above the last one.
    fn after(&self, value: u64, revision: u64) -> Item {
        Item {
            value: value.to_string(),
            mod_revision: revision.max(self.known.mod_revision + 1),
            version: self.known.version + 1,
            ..self.known.clone()
        }
    }

    /// `None`: only a read can tell whether an attempt was executed.
    async fn put_if_unchanged(&self, caller: &mut Caller, value: u64) -> Option<Response> {
        let (key, revision) = (&self.known.key, self.known.mod_revision);
        let path = format!("/v1/kv/{key}?if_revision={revision}");
        let value = value.to_string();
        let answer = caller.retry(Method::PUT, &path, &[], &value).await;
        assert!(matches!(answer.status.as_u16(), 200 | 412), "{answer:?}");
        (answer.status == 200).then_some(answer)
    }

    /// The same without a condition. The session stays in its group until that refuses the key.
    async fn put_in_session(
        &mut self,
        caller: &mut Caller,
        range: &str,
        value: u64,
    ) -> Option<Response> {
        let Some(session) = &mut self.session else {
            let named = naming(range);
            let answer = caller.retry(Method::POST, "/v1/sessions", &named, "").await;
            let opened: SessionOpened = serde_json::from_slice(&answer.body).ok()?;
            let (range, id, sequence) = (range.to_string(), opened.session, 0);
            self.session = Some(Session {
                range,
                id,
                sequence,
            });
            // The key may have moved meanwhile.
            return None;
        };
        session.sequence += 1;
        let [range] = naming(&session.range);
        let headers = [
            range,
            (HEADER_SESSION, session.id.to_string()),
            (HEADER_SEQUENCE, session.sequence.to_string()),
        ];
        let (path, value) = (format!("/v1/kv/{}", self.known.key), value.to_string());
        let mut answer = caller.retry(Method::PUT, &path, &headers, &value).await;
        if answer.status == 200 && caller.worker.random.below(4) == 0 {
            // As if the answer had been lost.
            caller.worker.fail_over().await;
            let again = caller.retry(Method::PUT, &path, &headers, &value).await;
            assert!(again.status != 200 || again.body == answer.body);
            answer = again;
        }
        if answer.status == 200 {
            return Some(answer);
        }
        assert!(ENDINGS.contains(&&*problem(&answer).kind), "{answer:?}");
        // Otherwise an attempt that is still on its way could be executed when the key has moved back.
        let close = format!("/v1/sessions/{}", session.id);
        caller
            .retry(Method::DELETE, &close, &headers[..1], "")
            .await;
        self.session = None;
        let scene = &caller.scene;
        scene.count("sessions that a migration ended");
        None
    }
}
