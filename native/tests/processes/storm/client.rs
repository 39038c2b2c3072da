//! Clients that write and read a few keys at any node, and record what became of each request.

use super::check::{Action, Answer, Operation, Outcome};
use super::{grpc, http};
use crate::load::pause;
use crate::rig::{Fleet, wait_for};
use raftwerk_core::rng::Rng;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Keys and values are numbers. There are few keys, so that requests collide.
pub const KEYS: u64 = 6;
/// A client gives up after this time. It outlasts an election, so a paused leader wakes up with requests
/// that it must not answer any more.
pub const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    Http,
    Grpc,
}

impl Api {
    pub const BOTH: [Api; 2] = [Api::Http, Api::Grpc];
}

/// What clients, watches and the faults share.
#[derive(Default)]
pub struct Shared {
    urls: Mutex<Vec<String>>,
    /// The last value that was given out.
    value: AtomicU64,
    acknowledged: AtomicU64,
    pub stop: AtomicBool,
    pub has_ranges: bool,
}

impl Shared {
    pub fn with_ranges() -> Shared {
        Shared {
            has_ranges: true,
            ..Shared::default()
        }
    }

    pub fn acknowledge(&self) {
        self.acknowledged.fetch_add(1, SeqCst);
    }

    pub fn use_nodes(&self, fleet: &Fleet) {
        *self.urls.lock().unwrap() = fleet.ids().iter().map(|id| fleet.url(*id)).collect();
    }

    pub fn any_node(&self, random: &mut Rng) -> String {
        let urls = self.urls.lock().unwrap();
        urls[random.below(urls.len() as u64) as usize].clone()
    }

    /// Waits until so many more writes are acknowledged.
    pub async fn go_on(&self, more: u64) {
        let goal = self.acknowledged.load(SeqCst) + more;
        let reached = async || self.acknowledged.load(SeqCst) >= goal;
        wait_for("more writes are acknowledged", reached).await;
    }
}

pub struct Client {
    shared: Arc<Shared>,
    api: Api,
    random: Rng,
    http: http::Connection,
    grpc: grpc::Connection,
    /// The session of an HTTP client, and its last sequence number.
    session: Option<(u64, u64)>,
    /// The latest revision of each key that it has heard of.
    revisions: [u64; KEYS as usize],
    pub operations: Vec<Operation>,
}

impl Client {
    pub fn new(shared: &Arc<Shared>, api: Api, seed: u64) -> Client {
        let mut random = Rng::new(seed);
        let url = shared.any_node(&mut random);
        Client {
            shared: Arc::clone(shared),
            api,
            random,
            grpc: grpc::Connection::new(&url),
            http: http::Connection::new(url),
            session: None,
            revisions: Default::default(),
            operations: Vec::new(),
        }
    }

    pub fn turn_to(&mut self, url: String) {
        self.grpc = grpc::Connection::new(&url);
        self.http = http::Connection::new(url);
    }

    /// Sends one request after the other until the storm stops.
    pub async fn run(mut self) -> Vec<Operation> {
        let mut key = 0;
        while !self.shared.stop.load(SeqCst) {
            // A condition has a chance only on the key that was just used.
            if self.random.below(2) == 0 {
                key = self.random.below(KEYS);
            }
            let revision = self.revisions[key as usize];
            let value = self.shared.value.fetch_add(1, SeqCst);
            let is_answered = match self.random.below(10) {
                0 if self.api == Api::Http => self.put_once(key, value).await,
                0..2 => self.ask(key, Action::Put(value)).await,
                2..5 => self.ask(key, Action::PutIf { revision, value }).await,
                5 => self.ask(key, Action::Delete).await,
                _ => self.ask(key, Action::Get).await,
            };
            if !is_answered || self.random.below(30) == 0 {
                self.turn_away().await;
            }
            pause(&mut self.random, 10).await;
        }
        self.operations
    }

    async fn turn_away(&mut self) {
        let url = self.shared.any_node(&mut self.random);
        self.turn_to(url);
        pause(&mut self.random, 40).await;
    }

    /// Sends a request once; returns whether it was answered.
    pub async fn ask(&mut self, key: u64, action: Action) -> bool {
        let sent = Instant::now();
        let outcome = self.send(key, action, None).await;
        self.record(key, action, sent, outcome)
    }

    /// Repeats a put in a session until it is acknowledged. All attempts count as one operation, so the
    /// check notices if two are executed.
    async fn put_once(&mut self, key: u64, value: u64) -> bool {
        let Some((_, sequence)) = &mut self.session else {
            self.session = self.http.open_session().await.map(|id| (id, 0));
            return self.session.is_some();
        };
        *sequence += 1;
        let (sent, action) = (Instant::now(), Action::Put(value));
        while sent.elapsed() < crate::rig::BOUND {
            if let outcome @ Outcome::Answered(..) = self.send(key, action, self.session).await {
                return self.record(key, action, sent, outcome);
            }
            self.turn_away().await;
        }
        panic!("no node acknowledges a put in a session");
    }

    async fn send(&mut self, key: u64, action: Action, session: Option<(u64, u64)>) -> Outcome {
        let mode = http::READS[self.random.below(http::READS.len() as u64) as usize];
        let request = async {
            match self.api {
                Api::Http => self.http.send(key, action, mode, session).await,
                Api::Grpc => self.grpc.send(key, action).await,
            }
        };
        match tokio::time::timeout(PATIENCE, request).await {
            Ok(Ok(answer)) => Outcome::Answered(Instant::now(), answer),
            Ok(Err(outcome)) => outcome,
            Err(_) => Outcome::Unknown,
        }
    }

    fn record(&mut self, key: u64, action: Action, sent: Instant, outcome: Outcome) -> bool {
        self.operations.push(Operation {
            key,
            action,
            sent,
            outcome,
        });
        let Outcome::Answered(_, answer) = outcome else {
            return false;
        };
        let known = &mut self.revisions[key as usize];
        match answer {
            Answer::Changed(revision) => {
                self.shared.acknowledge();
                *known = if action == Action::Delete {
                    0
                } else {
                    revision
                };
            }
            Answer::Unchanged { key, .. } => *known = key.unwrap_or(*known),
        }
        true
    }
}

/// A key or a value that a node has sent.
pub fn number(text: impl AsRef<[u8]>) -> u64 {
    String::from_utf8_lossy(text.as_ref()).parse().unwrap()
}
