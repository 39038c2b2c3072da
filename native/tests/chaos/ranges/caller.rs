//! The client of one task. It keeps using the same node until a request fails.

use super::SharedState;
use crate::client::ATTEMPT_TIMEOUT;
use crate::common::{TIMEOUT, Worker};
use crate::launcher::PROGRAM;
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{Item, ListPage};
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN, RangesView};
use std::assert_matches;
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::Instant;

pub type Headers = [(&'static str, String)];

/// The client of one background task. It retries requests, and moves from node to node.
pub struct Caller {
    pub shared: Arc<SharedState>,
    pub worker: Worker,
}

impl Caller {
    pub fn new(shared: &Arc<SharedState>, seed: u64) -> Caller {
        Caller {
            shared: Arc::clone(shared),
            worker: shared.workload.worker(seed),
        }
    }

    /// A random item, or `None` if there are no items.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.worker.random.below(items.len().max(1) as u64) as usize)
    }

    /// Retries a request until it gets a response other than 502, 503 or 504.
    pub async fn retry(
        &mut self,
        method: Method,
        path: &str,
        headers: &Headers,
        body: &str,
    ) -> Response {
        // Sometimes switch nodes without a failure, so that every node gets requests.
        if self.worker.random.below(30) == 0 {
            self.worker.fail_over().await;
        }
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let client = self.worker.client.with_headers(headers);
            let sent = client.try_send(method.clone(), path, body);
            match tokio::time::timeout(ATTEMPT_TIMEOUT, sent).await {
                Ok(Ok(response)) if !matches!(response.status.as_u16(), 502..=504) => {
                    return response;
                }
                other => assert!(Instant::now() < deadline, "{method} {path}: {other:?}"),
            }
            self.worker.fail_over().await;
        }
    }

    /// Lists a prefix in a random linearizable read mode. Also returns the name of the range that
    /// served the list, or `main` if the response names none.
    pub async fn list(&mut self, prefix: &str) -> (ListPage, String) {
        let mode = self.pick(&crate::http::READS).unwrap();
        let path = format!("/v1/kv?prefix={prefix}&limit=1000&read={mode}");
        let response = self.retry(Method::GET, &path, &[], "").await;
        assert_eq!(response.status, 200, "{path}: {response:?}");
        let range = response.headers.get(HEADER_RANGE);
        let range = range.map_or(MAIN, |name| name.to_str().unwrap());
        (
            serde_json::from_slice(&response.body).unwrap(),
            range.into(),
        )
    }

    /// Reads a key that must exist, and returns it with its group.
    pub async fn read(&mut self, key: &str) -> (Item, String) {
        let (mut page, range) = self.list(key).await;
        assert_eq!(
            page.items.len(),
            1,
            "{key} in {range} at {}",
            self.worker.client.url
        );
        (page.items.remove(0), range)
    }

    pub async fn view(&mut self) -> RangesView {
        let response = self.retry(Method::GET, "/v1/ranges", &[], "").await;
        serde_json::from_slice(&response.body).unwrap()
    }

    /// Runs a `raftwerk` command against the current node.
    pub async fn command(&mut self, line: &str) -> Output {
        let mut command = Command::new(PROGRAM);
        command
            .args(line.split(' '))
            .args(["--endpoint", &self.worker.client.url]);
        let output = tokio::task::spawn_blocking(move || command.output());
        let output = output.await.unwrap().unwrap();
        if !output.status.success() {
            let stderr_text = String::from_utf8_lossy(&output.stderr);
            let message = stderr_text.rsplit("raftwerk: ").next().unwrap_or_default();
            println!("  `{line}`, {}: {}", output.status, message.trim());
            assert_matches!(output.status.code(), Some(1 | 2), "{stderr_text}");
        }
        output
    }
}

pub fn select_range(range: &str) -> [(&'static str, String); 1] {
    [(HEADER_RANGE, range.to_string())]
}
