//! A client that keeps a copy of the keys by a list and a watch over all groups. The watch resumes at
//! any node, and must deliver every version of every key, or else be refused as compacted.

use super::PREFIX;
use super::caller::Caller;
use crate::common::{problem, wait_for};
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_wire::client::{Item, ListPage, Problem};
use raftwerk_wire::watch::{HEADER_LAST_EVENT, WatchChange};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;

/// The longest stay at a node.
const STAY_MS: u64 = 2_000;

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

    /// The copy must become what the cluster has, now that nobody writes.
    pub async fn finish(self, caller: &mut Caller) {
        let held = caller.list(PREFIX).await.0.items;
        let is_equal = async || {
            assert!(!self.task.is_finished(), "the watch has failed");
            *self.items.lock().unwrap() == held
        };
        wait_for("the watch has delivered everything", is_equal).await;
        self.task.abort();
    }
}

async fn run(mut caller: Caller, items: Arc<Mutex<Vec<Item>>>) {
    loop {
        let (page, _) = caller.list(PREFIX).await;
        let mut id = id_of(&page);
        *items.lock().unwrap() = page.items;
        loop {
            let stay = Duration::from_millis(caller.worker.random.below(STAY_MS));
            match tokio::time::timeout(stay, watch(&caller, &mut id, &items)).await {
                Ok(Some(end)) if end.kind == "compacted" => break,
                Ok(Some(end)) => assert!(end.status >= 500, "after {id}: {end:?}"),
                Ok(None) | Err(_) => {}
            }
            caller.worker.fail_over().await;
        }
        caller.scene.count("watches that ended as compacted");
    }
}

/// The id after which a watch continues a list.
fn id_of(page: &ListPage) -> String {
    let ranges = page.revisions.iter();
    let ranges = Vec::from_iter(ranges.map(|one| format!("{}:{}", one.range, one.revision)));
    if ranges.is_empty() {
        return page.revision.to_string();
    }
    ranges.join(",")
}

/// Applies the changes after an event. Returns why the node has refused or ended the watch, if it says so.
async fn watch(caller: &Caller, id: &mut String, items: &Mutex<Vec<Item>>) -> Option<Problem> {
    let headers = [(HEADER_LAST_EVENT, id.clone())];
    let client = caller.worker.client.with_headers(&headers);
    let begun = client.try_watch(&format!("prefix={PREFIX}")).await;
    let mut stream = match begun.ok()? {
        Ok(stream) => stream,
        Err(refusal) => return Some(problem(&refusal)),
    };
    let mut reader = EventReader::default();
    loop {
        for event in reader.feed(&stream.next().await.ok()??).unwrap() {
            let update = match event {
                WatchEvent::Update(update) => update,
                WatchEvent::End(why) => return Some(why),
            };
            for change in update.changes {
                let WatchChange::Put { item, .. } = change else {
                    panic!("nobody deletes, but the watch has {change:?}");
                };
                let mut items = items.lock().unwrap();
                let old = items.iter_mut().find(|old| old.key == item.key).unwrap();
                let is_next = item.version == old.version + 1;
                assert!(is_next, "after {id}, {item:?} follows {old:?}");
                *old = item;
                caller.scene.count("changes that the watch delivered");
            }
            *id = update.covered.unwrap_or(update.revision.to_string());
        }
    }
}
