//! Caches recently encoded watch events, so that each is encoded and stored once for all of its
//! watchers.

use bytes::Bytes;
use parking_lot::Mutex;
use prost_reflect::MethodDescriptor;
use raftwerk_kv::{Event, Update};
use raftwerk_net::limits::OUTBOUND_BYTES;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// Limits on the cached entries and their source bytes, which the newest entry may exceed. Entries
/// hold outbound memory reservations, and these limits leave at least half of that pool free.
const MAX_ENTRIES: usize = 32;
const MAX_SOURCE_BYTES: usize = 3 << 20;

/// Larger texts are not cached. The memory budget admits only one message of that size at a time,
/// so a cached one would block all others.
const MAX_TEXT_BYTES: usize = OUTBOUND_BYTES / 4;

/// The cache for all watches in this process.
pub static EVENT_CACHE: EventCache = EventCache::new();

/// A cache of encoded events.
pub struct EventCache(Mutex<VecDeque<Arc<Entry>>>);

/// The input from which a text is encoded, and its cache key.
#[derive(PartialEq)]
pub enum CacheKey {
    /// An update of `/v1/watch`. The flag is set if it is a later fragment of an event whose start
    /// has already been sent, which changes its text.
    Update(Update, bool),
    /// A gRPC response of this method, in chunks, which the etcd JSON gateway converts to JSON.
    Message(MethodDescriptor, Vec<Bytes>),
}

struct Entry {
    source: CacheKey,
    bytes: usize,
    text: OnceCell<Bytes>,
}

/// The length of the keys and values in an update.
pub fn bytes(update: &Update) -> usize {
    update.events.iter().map(Event::bytes).sum()
}

impl EventCache {
    const fn new() -> EventCache {
        EventCache(Mutex::new(VecDeque::new()))
    }

    /// The encoded text for `source`. Runs `encode` only if no other watch has started it.
    pub async fn text<E>(
        &self,
        source: CacheKey,
        encode: impl Future<Output = Result<Bytes, E>>,
    ) -> Result<Bytes, E> {
        let entry = self.entry(source);
        let text = entry.text.get_or_try_init(|| encode).await?;
        if text.len() > MAX_TEXT_BYTES {
            self.0.lock().retain(|other| !Arc::ptr_eq(other, &entry));
        }
        Ok(text.clone())
    }

    /// Finds or inserts the entry for `source`, evicting the oldest entries beyond the limits.
    fn entry(&self, source: CacheKey) -> Arc<Entry> {
        let bytes = match &source {
            CacheKey::Update(update, _) => bytes(update),
            CacheKey::Message(_, chunks) => chunks.iter().map(Bytes::len).sum(),
        };
        let mut entries = self.0.lock();
        if let Some(cached) = entries.iter().find(|entry| entry.source == source) {
            return Arc::clone(cached);
        }
        // The entries are ordered newest first. Keep those that fit beside the new entry.
        let mut total_bytes = bytes;
        let fitting = entries.iter().take(MAX_ENTRIES - 1).take_while(|entry| {
            total_bytes += entry.bytes;
            total_bytes <= MAX_SOURCE_BYTES
        });
        let fitting_count = fitting.count();
        entries.truncate(fitting_count);
        let text = OnceCell::new();
        let new = Arc::new(Entry {
            source,
            bytes,
            text,
        });
        entries.push_front(Arc::clone(&new));
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::Change;

    #[tokio::test]
    async fn update_is_encoded_once_until_evicted() {
        let cache = EventCache::new();
        // Looks up the update at `revision`, which takes a third of the cache. A hit returns the
        // cached text. A miss caches and returns `text_on_miss`.
        let lookup = async |revision, continues, text_on_miss: &str| {
            let key = vec![7; MAX_SOURCE_BYTES / 3].into();
            let change = Change::Deleted { key, revision };
            let previous = None;
            let update = Update {
                revision,
                events: vec![Event { change, previous }],
                fragment: false,
            };
            let encode = async { Ok::<_, ()>(Bytes::from(text_on_miss.to_string())) };
            let text = cache.text(CacheKey::Update(update, continues), encode);
            text.await.unwrap()
        };
        let new_event = false;
        let continued_event = true;
        assert_eq!(lookup(2, new_event, "first").await, "first");
        // The `continues` flag is part of the cache key, so this is a miss.
        assert_eq!(lookup(2, continued_event, "other").await, "other");
        assert_eq!(lookup(2, new_event, "again").await, "first");
        // Two more updates evict the first one, which is then encoded again.
        assert_eq!(lookup(3, new_event, "third").await, "third");
        assert_eq!(lookup(4, new_event, "fourth").await, "fourth");
        assert_eq!(lookup(2, new_event, "again").await, "again");
        // A text above the size limit is not cached.
        lookup(5, new_event, &"x".repeat(MAX_TEXT_BYTES + 1)).await;
        assert_eq!(lookup(5, new_event, "not kept").await, "not kept");
    }
}
