//! A client that mirrors the keys with a list followed by a watch across all groups. The watch
//! resumes at any node, and must either deliver every version of every key or fail as compacted.

use super::PREFIX;
use super::caller::Caller;
use crate::common::{problem, wait_for};
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_wire::client::{Item, ListPage, Problem};
use raftwerk_wire::watch::{HEADER_LAST_EVENT, WatchChange};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;

/// The maximum time before the watch switches to another node.
const MAX_CONNECTION_MS: u64 = 2_000;

pub struct Mirror {
    items: Arc<Mutex<Vec<Item>>>,
    task: JoinHandle<()>,
}

impl Mirror {
    pub fn start(caller: Caller) -> Mirror {
        let items = Arc::default();
        let task = tokio::spawn(run(caller, Arc::clone(&items)));
        Mirror { items, task }
    }

    /// Waits until the mirror matches the cluster. Call it after all writers have stopped.
    pub async fn finish(self, caller: &mut Caller) {
        let expected = caller.list(PREFIX).await.0.items;
        let is_equal = async || {
            assert!(!self.task.is_finished(), "the watch has failed");
            *self.items.lock().unwrap() == expected
        };
        wait_for("the watch has delivered everything", is_equal).await;
        self.task.abort();
    }
}

/// Lists the keys, then follows the watch from node to node. Starts over when it is compacted.
async fn run(mut caller: Caller, items: Arc<Mutex<Vec<Item>>>) {
    loop {
        let (page, _) = caller.list(PREFIX).await;
        let mut id = resume_id(&page);
        *items.lock().unwrap() = page.items;
        loop {
            let duration = Duration::from_millis(caller.worker.random.below(MAX_CONNECTION_MS));
            match tokio::time::timeout(duration, watch(&caller, &mut id, &items)).await {
                Ok(Some(error)) if error.kind == "compacted" => break,
                Ok(Some(error)) => assert!(error.status >= 500, "after {id}: {error:?}"),
                Ok(None) | Err(_) => {}
            }
            caller.worker.fail_over().await;
        }
        caller.shared.count("watches that ended as compacted");
    }
}

/// The `Last-Event-ID` from which a watch continues after a list.
fn resume_id(page: &ListPage) -> String {
    let ranges = page.revisions.iter();
    let ranges = Vec::from_iter(ranges.map(|entry| format!("{}:{}", entry.range, entry.revision)));
    if ranges.is_empty() {
        return page.revision.to_string();
    }
    ranges.join(",")
}

/// Applies the changes after event `id` to `items`. Returns the error if the node rejects or ends
/// the watch.
async fn watch(caller: &Caller, id: &mut String, items: &Mutex<Vec<Item>>) -> Option<Problem> {
    let headers = [(HEADER_LAST_EVENT, id.clone())];
    let client = caller.worker.client.with_headers(&headers);
    let opened = client.try_watch(&format!("prefix={PREFIX}")).await;
    let mut stream = match opened.ok()? {
        Ok(stream) => stream,
        Err(rejection) => return Some(problem(&rejection)),
    };
    let mut reader = EventReader::default();
    loop {
        for event in reader.feed(&stream.next().await.ok()??).unwrap() {
            let update = match event {
                WatchEvent::Update(update) => update,
                WatchEvent::End(reason) => return Some(reason),
            };
            for change in update.changes {
                let WatchChange::Put { item, .. } = change else {
                    panic!("no key is ever deleted, but the watch delivered {change:?}");
                };
                let mut items = items.lock().unwrap();
                let old = items.iter_mut().find(|old| old.key == item.key).unwrap();
                let is_next = item.version == old.version + 1;
                assert!(is_next, "after {id}, {item:?} follows {old:?}");
                *old = item;
                caller.shared.count("changes that the watch delivered");
            }
            // A multi-range watch resumes from a list of per-range revisions.
            *id = update.covered.unwrap_or(update.revision.to_string());
        }
    }
}
