//! A watch of all keys, which resumes at another node whenever it ends, and at least once a second.

use super::check::{Change, EMPTY_STORE_REVISION, Event};
use super::client::Api;
use super::{grpc, http};
use crate::common::{Worker, wait_for};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::timeout;

const MAX_CONNECTION_TIME: Duration = Duration::from_secs(1);

type Events = Arc<Mutex<Vec<Event>>>;

pub struct Watcher {
    events: Events,
    task: JoinHandle<()>,
}

impl Watcher {
    pub fn start(worker: Worker, api: Api) -> Watcher {
        let events = Events::default();
        let task = tokio::spawn(run(worker, api, events.clone()));
        Watcher { events, task }
    }

    /// Waits until the watch reaches `revision`, and returns all delivered events.
    pub async fn finish(self, revision: u64) -> Vec<Event> {
        let reached = async || last(&self.events) >= revision;
        wait_for(&format!("a watch reaches revision {revision}"), reached).await;
        self.task.abort();
        self.events.lock().unwrap().clone()
    }
}

fn last(events: &Events) -> u64 {
    let events = events.lock().unwrap();
    events
        .last()
        .map_or(EMPTY_STORE_REVISION, |event| event.change.revision)
}

async fn run(mut worker: Worker, api: Api, events: Events) {
    let deliver = |change: Change| {
        let at = Instant::now();
        events.lock().unwrap().push(Event { change, at });
    };
    loop {
        let from = last(&events) + 1;
        let watch = async {
            match api {
                Api::Http => http::watch(&worker.client, from, deliver).await,
                Api::Grpc => grpc::watch(&worker.client, from, deliver).await,
            }
        };
        let _ = timeout(MAX_CONNECTION_TIME, watch).await;
        worker.fail_over().await;
    }
}
