//! Maps the checker's actions and watches to the HTTP API.

use super::check::{Action, Change, Outcome, Reply};
use super::client::number;
use crate::common::{Client, problem};
use hyper::http::Method;
use raftwerk_net::client::ClientError;
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_wire::client::HEADER_REVISION;
use raftwerk_wire::client::WriteResult;
use raftwerk_wire::watch::WatchChange;

/// The linearizable read modes.
pub const READS: [&str; 4] = ["leader", "lease", "follower", "quorum"];

/// Sends one request. An error says whether it may have taken effect.
pub async fn send(
    client: &Client,
    key: u64,
    action: Action,
    mode: &str,
    session: Option<(u64, u64)>,
) -> Result<Reply, Outcome> {
    let (method, query, value) = match action {
        Action::Get => (Method::GET, format!("?read={mode}"), None),
        Action::Put(value) => (Method::PUT, String::new(), Some(value)),
        Action::PutIf { revision, value } => {
            (Method::PUT, format!("?if_revision={revision}"), Some(value))
        }
        Action::Delete => (Method::DELETE, String::new(), None),
    };
    let client = session.map_or(client.clone(), |(id, sequence)| {
        client.with_session(id, sequence)
    });
    let path = format!("/v1/kv/{key}{query}");
    let body = value.map_or_default(|value| value.to_string());
    let response = match client.try_send(method, &path, &body).await {
        Ok(response) => response,
        Err(ClientError::NotSent(_)) => return Err(Outcome::NotExecuted),
        Err(_) => return Err(Outcome::Unknown),
    };
    // For a request that changed nothing: the store's revision, the key's revision (0 if it is
    // missing) and its value, as far as the response reveals them.
    let (store_revision, key_revision, value) = match (response.status.as_u16(), action) {
        (200, Action::Get) => {
            let revision = number(&response.headers[HEADER_REVISION]);
            (None, Some(revision), Some(number(&response.body)))
        }
        (404, Action::Get) => (None, Some(0), None),
        (412, Action::PutIf { .. }) => (None, problem(&response).revision, None),
        (200, _) => {
            let result: WriteResult = serde_json::from_slice(&response.body).unwrap();
            // `deleted` is `None` for a put, and `Some(false)` for a delete of a missing key.
            if result.deleted != Some(false) {
                return Ok(Reply::Changed(result.revision));
            }
            (Some(result.revision), Some(0), None)
        }
        (503, _) => return Err(Outcome::NotExecuted),
        (504, _) => return Err(Outcome::Unknown),
        _ => panic!("{action:?} at {}: {response:?}", client.url),
    };
    Ok(Reply::Unchanged {
        store_revision,
        key_revision,
        value,
    })
}

/// Delivers all changes from a revision on, until the watch ends.
pub async fn watch(client: &Client, from: u64, deliver: impl Fn(Change)) -> Option<()> {
    let opened = client.try_watch(&format!("prefix=&from={from}")).await;
    let mut stream = opened.ok()?.ok()?;
    let mut reader = EventReader::default();
    loop {
        for event in reader.feed(&stream.next().await.ok()??).unwrap() {
            let WatchEvent::Update(update) = event else {
                return None;
            };
            for change in update.changes {
                let (key, value) = match change {
                    WatchChange::Put { item, .. } => (item.key, Some(number(item.value))),
                    WatchChange::Delete { key, .. } => (key, None),
                };
                deliver(Change {
                    revision: update.revision,
                    key: number(key),
                    value,
                });
            }
        }
    }
}
