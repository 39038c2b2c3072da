//! A node's open watches, by client and by watched keys.

use super::{Client, Clients};
use crate::service::local_node::LocalNode;
use parking_lot::Mutex;
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::access::{Access, Caller};
use raftwerk_wire::top::ClientLoad;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::Notify;

/// Waking a client's watches lets other tasks run after this many.
const WAKES_PER_STEP: usize = 256;

/// The watches of one client, or of the same keys, share that map key to save memory.
#[derive(Default)]
pub struct Watches {
    /// What wakes each watch, by its ID.
    by_client: BTreeMap<Arc<Client>, BTreeMap<u64, Arc<Notify>>>,
    by_keys: HashMap<Arc<Keys>, u64>,
    last_id: u64,
}

/// Keeps a watch counted until it is dropped.
pub struct WatchEntry {
    watches: Arc<Mutex<Watches>>,
    client: Arc<Client>,
    keys: Arc<Keys>,
    id: u64,
}

impl Watches {
    pub fn loads(&self) -> impl Iterator<Item = ClientLoad> {
        self.by_client.iter().filter_map(|(client, open)| {
            Some(ClientLoad {
                watches: open.len() as u64,
                ..client.load()?
            })
        })
    }
}

impl Clients {
    /// Counts a new watch, or a waiting lock call. `waker` is notified when the caller's permissions
    /// change. `limits` is `None` for a watch that continues an earlier one, which no limit may end.
    ///
    /// # Errors
    /// Its user has reached the watch limit of a role.
    pub fn add_watch(
        &self,
        limits: Option<&Access>,
        caller: &Caller,
        address: Option<IpAddr>,
        keys: &Keys,
        waker: Arc<Notify>,
    ) -> Result<WatchEntry, ApiError> {
        let client = Client::of(caller, address);
        let mut watches = self.watches.lock();
        let open = watches.by_client.get(&client).map_or(0, BTreeMap::len) as u64;
        if let Some(problem) = client
            .user()
            .and_then(|user| limits?.watch_rejection(user, open))
        {
            drop(watches);
            let detail = client.user().map(|user| format!("user {user:?}"));
            Limit::UserWatches.record_with(detail.as_deref());
            return Err(ApiError::from_problem(problem));
        }
        watches.last_id += 1;
        let id = watches.last_id;
        let by_client = watches.by_client.entry(Arc::new(client));
        let client = Arc::clone(by_client.key());
        by_client.or_default().insert(id, waker);
        let by_keys = watches.by_keys.entry(Arc::new(keys.clone()));
        let keys = Arc::clone(by_keys.key());
        *by_keys.or_default() += 1;
        Ok(WatchEntry {
            watches: Arc::clone(&self.watches),
            client,
            keys,
            id,
        })
    }

    /// The `limit` keys, prefixes or intervals with the most watches, and their counts.
    pub fn most_watched(&self, limit: usize) -> Vec<(Keys, u64)> {
        let watches = self.watches.lock();
        let mut all = Vec::from_iter(&watches.by_keys);
        if all.len() > limit {
            // Ties are broken by key, so that the list does not change while the watches stay.
            all.select_nth_unstable_by_key(limit, |&(keys, count)| (Reverse(*count), keys.first()));
        }
        all.into_iter()
            .take(limit)
            .map(|(keys, count)| (Keys::clone(keys), *count))
            .collect()
    }
}

impl Drop for WatchEntry {
    fn drop(&mut self) {
        let mut watches = self.watches.lock();
        let open = watches
            .by_client
            .get_mut(&self.client)
            .expect("the watch is listed");
        open.remove(&self.id);
        if open.is_empty() {
            watches.by_client.remove(&self.client);
        }
        let count = watches
            .by_keys
            .get_mut(&self.keys)
            .expect("the watch is counted");
        *count -= 1;
        if *count == 0 {
            watches.by_keys.remove(&self.keys);
        }
    }
}

/// Wakes the watches of each client whose permissions have changed, so that an idle one also checks
/// them again. Other clients cost one comparison each, however many watches they have. Never returns.
pub async fn wake_after_access_changes(node: &LocalNode) {
    let watches = &node.clients.watches;
    let mut changes = node.local_settings.subscribe();
    let mut before = Arc::clone(&changes.borrow_and_update());
    while changes.changed().await.is_ok() {
        let after = Arc::clone(&changes.borrow_and_update());
        let mut clients = Vec::from_iter(watches.lock().by_client.keys().cloned());
        clients.retain(|client| !before.access.treats_alike(&after.access, client.user()));
        before = after;
        for client in clients {
            let open = watches.lock().by_client.get(&client).cloned();
            for (position, waker) in open.unwrap_or_default().into_values().enumerate() {
                if position % WAKES_PER_STEP == 0 {
                    tokio::task::yield_now().await;
                }
                waker.notify_one();
            }
        }
    }
}
