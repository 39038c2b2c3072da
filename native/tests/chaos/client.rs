//! Clients that read and write a few keys through any node and record each outcome.

use super::check::{Action, Operation, Outcome, Reply};
use super::{grpc, http};
use crate::common::{TIMEOUT, Worker, sleep_up_to_ms};
use std::time::{Duration, Instant};

/// Keys and values are numbers. There are few keys, so that requests collide.
pub const KEYS: u64 = 6;
/// The per-request timeout. It outlasts an election, so a paused leader resumes with pending
/// requests that it must no longer serve.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    Http,
    Grpc,
}

impl Api {
    pub const BOTH: [Api; 2] = [Api::Http, Api::Grpc];
}

/// A worker that records its operations for the linearizability checker.
pub struct Recorder {
    pub worker: Worker,
    api: Api,
    /// The session of an HTTP client, and its last sequence number.
    session: Option<(u64, u64)>,
    /// The latest revision that this client has seen for each key.
    revisions: [u64; KEYS as usize],
    pub operations: Vec<Operation>,
}

impl Recorder {
    pub fn new(worker: Worker, api: Api) -> Recorder {
        Recorder {
            worker,
            api,
            session: None,
            revisions: Default::default(),
            operations: Vec::new(),
        }
    }

    /// Sends random requests sequentially until the workload stops.
    pub async fn run(mut self) -> Vec<Operation> {
        let mut key = 0;
        while self.worker.workload.is_running() {
            // Often reuse the previous key, so that conditional writes have a chance to succeed.
            if self.worker.random.below(2) == 0 {
                key = self.worker.random.below(KEYS);
            }
            let revision = self.revisions[key as usize];
            let value = self.worker.workload.unique_value();
            // 20% puts, 30% conditional puts, 10% deletes and 40% reads.
            let has_response = match self.worker.random.below(10) {
                0 if self.api == Api::Http => self.put_in_session(key, value).await,
                0..2 => self.execute(key, Action::Put(value)).await,
                2..5 => self.execute(key, Action::PutIf { revision, value }).await,
                5 => self.execute(key, Action::Delete).await,
                _ => self.execute(key, Action::Get).await,
            };
            // Switch nodes after a failure, and now and then without one.
            if !has_response || self.worker.random.below(30) == 0 {
                self.worker.fail_over().await;
            }
            sleep_up_to_ms(&mut self.worker.random, 10).await;
        }
        self.operations
    }

    /// Sends a request once and returns whether it got a response.
    pub async fn execute(&mut self, key: u64, action: Action) -> bool {
        let sent = Instant::now();
        let outcome = self.send(key, action, None).await;
        self.record(key, action, sent, outcome)
    }

    /// Repeats a put in a session until it is acknowledged. All attempts count as one operation, so the
    /// check notices if two are executed.
    async fn put_in_session(&mut self, key: u64, value: u64) -> bool {
        // The first call only opens the session.
        let Some((_, sequence)) = &mut self.session else {
            let last_sequence = 0;
            self.session = self
                .worker
                .client
                .try_open_session()
                .await
                .map(|id| (id, last_sequence));
            return self.session.is_some();
        };
        *sequence += 1;
        let sent = Instant::now();
        let action = Action::Put(value);
        while sent.elapsed() < TIMEOUT {
            if let outcome @ Outcome::Completed(..) = self.send(key, action, self.session).await {
                return self.record(key, action, sent, outcome);
            }
            self.worker.fail_over().await;
        }
        panic!("no node acknowledges a put in a session");
    }

    /// Sends one attempt, in a random read mode. A timeout leaves the outcome unknown.
    async fn send(&mut self, key: u64, action: Action, session: Option<(u64, u64)>) -> Outcome {
        let mode = http::READS[self.worker.random.below(http::READS.len() as u64) as usize];
        let request = async {
            match self.api {
                Api::Http => http::send(&self.worker.client, key, action, mode, session).await,
                Api::Grpc => grpc::send(&self.worker.client, key, action).await,
            }
        };
        match tokio::time::timeout(ATTEMPT_TIMEOUT, request).await {
            Ok(Ok(response)) => Outcome::Completed(Instant::now(), response),
            Ok(Err(outcome)) => outcome,
            Err(_) => Outcome::Unknown,
        }
    }

    /// Logs the operation and updates the key's known revision. Returns whether it got a response.
    fn record(&mut self, key: u64, action: Action, sent: Instant, outcome: Outcome) -> bool {
        self.operations.push(Operation {
            key,
            action,
            sent,
            outcome,
        });
        let Outcome::Completed(_, response) = outcome else {
            return false;
        };
        let known_revision = &mut self.revisions[key as usize];
        match response {
            Reply::Changed(revision) => {
                self.worker.workload.acknowledge();
                // A key that does not exist has revision 0.
                *known_revision = if action == Action::Delete {
                    0
                } else {
                    revision
                };
            }
            Reply::Unchanged { key_revision, .. } => {
                *known_revision = key_revision.unwrap_or(*known_revision);
            }
        }
        true
    }
}

/// Parses a key or value from a response.
pub fn number(text: impl AsRef<[u8]>) -> u64 {
    String::from_utf8_lossy(text.as_ref()).parse().unwrap()
}
