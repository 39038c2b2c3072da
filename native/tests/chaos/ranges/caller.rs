//! Requests and commands of one task. It stays with a node until that fails it.

use super::Scene;
use crate::client::ATTEMPT_TIMEOUT;
use crate::common::{TIMEOUT, Worker};
use crate::launcher::PROGRAM;
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{Item, ListPage};
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN, RangesView};
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::Instant;

pub type Headers = [(&'static str, String)];

pub struct Caller {
    pub scene: Arc<Scene>,
    pub worker: Worker,
}

impl Caller {
    pub fn new(scene: &Arc<Scene>, seed: u64) -> Caller {
        Caller {
            scene: Arc::clone(scene),
            worker: scene.workload.worker(seed),
        }
    }

    pub fn any<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.worker.random.below(items.len().max(1) as u64) as usize)
    }

    /// Repeats a request until it gets an answer other than "try again".
    pub async fn retry(
        &mut self,
        method: Method,
        path: &str,
        headers: &Headers,
        body: &str,
    ) -> Response {
        if self.worker.random.below(30) == 0 {
            self.worker.fail_over().await;
        }
        let end = Instant::now() + TIMEOUT;
        loop {
            let client = self.worker.client.with_headers(headers);
            let sent = client.try_send(method.clone(), path, body);
            match tokio::time::timeout(ATTEMPT_TIMEOUT, sent).await {
                Ok(Ok(answer)) if !matches!(answer.status.as_u16(), 502..=504) => return answer,
                other => assert!(Instant::now() < end, "{method} {path}: {other:?}"),
            }
            self.worker.fail_over().await;
        }
    }

    /// The keys with a prefix in any linearizable mode, and their group if they have only one.
    pub async fn list(&mut self, prefix: &str) -> (ListPage, String) {
        let mode = self.any(&crate::http::READS).unwrap();
        let path = format!("/v1/kv?prefix={prefix}&limit=1000&read={mode}");
        let answer = self.retry(Method::GET, &path, &[], "").await;
        assert_eq!(answer.status, 200, "{path}: {answer:?}");
        let range = answer.headers.get(HEADER_RANGE);
        let range = range.map_or(MAIN, |name| name.to_str().unwrap());
        (serde_json::from_slice(&answer.body).unwrap(), range.into())
    }

    /// A key that must exist, and its group.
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
        let answer = self.retry(Method::GET, "/v1/ranges", &[], "").await;
        serde_json::from_slice(&answer.body).unwrap()
    }

    /// Runs `raftwerk` as an operator does.
    pub async fn command(&mut self, line: &str) -> Output {
        let mut command = Command::new(PROGRAM);
        command
            .args(line.split(' '))
            .args(["--endpoint", &self.worker.client.url]);
        let output = tokio::task::spawn_blocking(move || command.output());
        let output = output.await.unwrap().unwrap();
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            let why = said.rsplit("raftwerk: ").next().unwrap_or_default();
            println!("  `{line}`, {}: {}", output.status, why.trim());
            assert!(matches!(output.status.code(), Some(1 | 2)), "{said}");
        }
        output
    }
}

pub fn naming(range: &str) -> [(&'static str, String); 1] {
    [(HEADER_RANGE, range.to_string())]
}
