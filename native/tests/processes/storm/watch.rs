//! A watch of all keys, which resumes at another node whenever it ends, and at least once a second.

use super::check::{Change, EMPTY, Event};
use super::client::{Api, Shared};
use super::{grpc, http};
use crate::load::pause;
use crate::rig::wait_for;
use raftwerk_core::rng::Rng;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::timeout;

const STAY: Duration = Duration::from_secs(1);

type Events = Arc<Mutex<Vec<Event>>>;

pub struct Watcher {
    events: Events,
    task: JoinHandle<()>,
}

impl Watcher {
    pub fn start(shared: &Arc<Shared>, api: Api, seed: u64) -> Watcher {
        let events = Events::default();
        let task = tokio::spawn(run(shared.clone(), api, Rng::new(seed), events.clone()));
        Watcher { events, task }
    }

    /// Everything that it has delivered, once that includes a revision.
    pub async fn finish(self, revision: u64) -> Vec<Event> {
        let reached = async || last(&self.events) >= revision;
        wait_for(&format!("a watch reaches revision {revision}"), reached).await;
        self.task.abort();
        self.events.lock().unwrap().clone()
    }
}

fn last(events: &Events) -> u64 {
    let events = events.lock().unwrap();
    events.last().map_or(EMPTY, |event| event.change.revision)
}

async fn run(shared: Arc<Shared>, api: Api, mut random: Rng, events: Events) {
    let deliver = |change: Change| {
        let at = Instant::now();
        events.lock().unwrap().push(Event { change, at });
    };
    loop {
        let (url, from) = (shared.any_node(&mut random), last(&events) + 1);
        let watch = async {
            match api {
                Api::Http => http::Connection::new(url).watch(from, deliver).await,
                Api::Grpc => grpc::Connection::new(&url).watch(from, deliver).await,
            }
        };
        let _ = timeout(STAY, watch).await;
        pause(&mut random, 40).await;
    }
}
