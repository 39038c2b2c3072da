//! Writers that go on while nodes come and go, and what must hold of their writes afterwards.

use super::rig::{BOUND, Fleet, wait_for};
use futures_util::StreamExt;
use hyper::http::Method;
use raftwerk_core::rng::Rng;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, Item, ListPage, SessionOpened};
use raftwerk_wire::observe::{Report, ReportKind};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// Writers with keys of their own, and writers with a session and one key each.
const WRITERS: u64 = 3;
const SESSIONS: u64 = 2;
const SEED: u64 = 0x5eed_0001;

/// Writers under way.
pub struct Writers {
    load: Arc<Load>,
    plain: Vec<JoinHandle<Vec<(String, String)>>>,
    sessions: Vec<JoinHandle<u64>>,
}

impl Writers {
    /// Starts them; they write at all nodes.
    pub fn start(fleet: &Fleet) -> Writers {
        let load = Arc::new(Load::default());
        let endpoints = Arc::new(Endpoints {
            urls: fleet.ids().iter().map(|id| fleet.url(*id)).collect(),
            client: raftwerk_net::client::Client::default(),
        });
        let both = || (Arc::clone(&endpoints), Arc::clone(&load));
        let plain = (1..=WRITERS).map(|writer| {
            let (endpoints, load) = both();
            tokio::spawn(write(endpoints, load, writer))
        });
        let sessions = (1..=SESSIONS).map(|writer| {
            let (endpoints, load) = both();
            tokio::spawn(write_once_each(endpoints, load, writer))
        });
        let (plain, sessions) = (plain.collect(), sessions.collect());
        Writers {
            load,
            plain,
            sessions,
        }
    }

    /// Waits until so many more writes are acknowledged.
    pub async fn go_on(&self, more: u64) {
        let goal = self.load.acknowledged.load(SeqCst) + more;
        let reached = async || self.load.acknowledged.load(SeqCst) >= goal;
        wait_for("more writes are acknowledged", reached).await;
    }

    /// Ends them. Every acknowledged write must be on every node, those of sessions exactly once, and
    /// all nodes must have the same past.
    pub async fn finish(self, fleet: &Fleet) {
        self.load.enough.store(true, SeqCst);
        let mut expected = BTreeMap::new();
        for writer in self.plain {
            expected.extend(writer.await.unwrap());
        }
        let mut done = Vec::new();
        for session in self.sessions {
            done.push(session.await.unwrap());
        }
        fleet.leader_of(&fleet.ids()).await;
        for node in fleet.ids() {
            let held = everything(fleet, node).await;
            for (key, value) in &expected {
                let found = held
                    .get(key)
                    .unwrap_or_else(|| panic!("{key} was acknowledged and is gone at {node}"));
                assert_eq!(found.value, *value, "{key}");
                assert_eq!(found.version, 1, "{key} was written once");
            }
            for (writer, done) in (1..).zip(&done) {
                let found = &held[&format!("s{writer}")];
                assert_eq!(
                    (found.value.as_str(), found.version),
                    (done.to_string().as_str(), *done),
                    "every write of session {writer} exactly once"
                );
            }
        }
        let digests = digests(fleet).await;
        assert!(
            digests.iter().all(|digest| *digest == digests[0]),
            "{digests:?}"
        );
        println!(
            "{} acknowledged, {} unknown",
            self.load.acknowledged.load(SeqCst),
            self.load.unknown.load(SeqCst)
        );
    }
}

/// What the writers did.
#[derive(Default)]
struct Load {
    acknowledged: AtomicU64,
    /// Writes that ended as "may or may not have happened".
    unknown: AtomicU64,
    enough: AtomicBool,
}

/// Writes keys that nobody else writes, at any node; gives those that were acknowledged.
async fn write(to: Arc<Endpoints>, load: Arc<Load>, writer: u64) -> Vec<(String, String)> {
    let (mut random, mut kept) = (Rng::new(SEED ^ writer), Vec::new());
    for number in 0.. {
        if load.enough.load(SeqCst) {
            break;
        }
        let key = format!("w{writer}/{number:06}");
        let value = "v".repeat(usize::try_from(random.below(300)).unwrap()) + &number.to_string();
        match to
            .put(random.below(to.urls.len() as u64) + 1, &key, &[], &value)
            .await
        {
            Some(200) => {
                load.acknowledged.fetch_add(1, SeqCst);
                kept.push((key, value));
            }
            Some(504) => drop(load.unknown.fetch_add(1, SeqCst)),
            // Refused, or nobody there. Not so fast, then.
            Some(503) | None => pause(&mut random, 20).await,
            Some(other) => panic!("{key}: {other}"),
        }
    }
    kept
}

/// Writes one key in a session, each write until it is acknowledged; gives how many there were.
async fn write_once_each(to: Arc<Endpoints>, load: Arc<Load>, writer: u64) -> u64 {
    let mut random = Rng::new(SEED ^ (100 + writer));
    let session = loop {
        match to
            .open_session(random.below(to.urls.len() as u64) + 1)
            .await
        {
            Some(session) => break session.to_string(),
            None => pause(&mut random, 20).await,
        }
    };
    let mut done = 0;
    while !load.enough.load(SeqCst) {
        let headers = [
            (HEADER_SESSION, session.clone()),
            (HEADER_SEQUENCE, (done + 1).to_string()),
        ];
        // What is replaced comes back, and the session keeps it for a retry.
        let (key, value) = (format!("s{writer}?prev"), (done + 1).to_string());
        loop {
            let node = random.below(to.urls.len() as u64) + 1;
            match to.put(node, &key, &headers, &value).await {
                Some(200) => break,
                Some(503 | 504) | None => pause(&mut random, 20).await,
                Some(other) => panic!("{key}, sequence {}: {other}", done + 1),
            }
        }
        done += 1;
        load.acknowledged.fetch_add(1, SeqCst);
    }
    done
}

/// Where requests are sent while nodes come and go.
struct Endpoints {
    urls: Vec<String>,
    client: raftwerk_net::client::Client,
}

impl Endpoints {
    async fn ask(
        &self,
        node: u64,
        method: Method,
        path: &str,
        headers: &[(&'static str, String)],
        body: &str,
    ) -> Option<raftwerk_net::client::Response> {
        super::rig::ask(
            &self.client,
            &self.urls[node as usize - 1],
            method,
            path,
            headers,
            body,
        )
        .await
        .ok()
    }

    /// The status of the answer; `None`: there was none.
    async fn put(
        &self,
        node: u64,
        key: &str,
        headers: &[(&'static str, String)],
        value: &str,
    ) -> Option<u16> {
        let path = format!("/v1/kv/{key}");
        let answer = self.ask(node, Method::PUT, &path, headers, value).await?;
        Some(answer.status.as_u16())
    }

    async fn open_session(&self, node: u64) -> Option<u64> {
        let answer = self
            .ask(node, Method::POST, "/v1/sessions", &[], "")
            .await?;
        let opened: SessionOpened = serde_json::from_slice(&answer.body).ok()?;
        Some(opened.session)
    }
}

/// Every key, read at a node page by page.
pub async fn everything(fleet: &Fleet, node: u64) -> BTreeMap<String, Item> {
    let mut all = BTreeMap::new();
    let mut after = String::new();
    loop {
        let path = format!("/v1/kv?read=follower&limit=1000{after}");
        let answer = fleet.send(node, Method::GET, &path, &[], "").await.unwrap();
        let page: ListPage = serde_json::from_slice(&answer.body).unwrap();
        let last = page.items.last().map(|item| item.key.clone());
        all.extend(page.items.into_iter().map(|item| (item.key.clone(), item)));
        match last {
            Some(last) if page.more => after = format!("&after={last}"),
            _ => return all,
        }
    }
}

/// Digest and revision of every node, when each has applied what the first one has.
pub async fn digests(fleet: &Fleet) -> Vec<(u64, u64)> {
    let end = Instant::now() + BOUND;
    loop {
        let mut all = Vec::new();
        for id in fleet.ids() {
            all.push(digest(&fleet.url(id)).await);
        }
        if all.iter().all(|(_, revision)| *revision == all[0].1) {
            return all;
        }
        assert!(Instant::now() < end, "they do not catch up: {all:?}");
    }
}

async fn digest(url: &str) -> (u64, u64) {
    let url = format!("{}/v1/observe", url.replace("http://", "ws://"));
    let (mut stream, _) = tokio_tungstenite::connect_async(url).await.unwrap();
    loop {
        let next = tokio::time::timeout(BOUND, stream.next()).await;
        let message = next.expect("silence").unwrap().unwrap();
        let Ok(text) = message.to_text() else {
            continue;
        };
        if let Ok(Report {
            kind: ReportKind::View(view),
            ..
        }) = serde_json::from_str::<Report>(text)
        {
            return (view.store.digest, view.store.revision);
        }
    }
}

/// Sleeps for a random time.
pub async fn pause(random: &mut Rng, longest_ms: u64) {
    tokio::time::sleep(Duration::from_millis(random.below(longest_ms))).await;
}
