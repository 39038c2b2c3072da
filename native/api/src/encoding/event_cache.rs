//! Caches recently encoded watch events, so that each is encoded and stored once for all of its
//! watchers.

use bytes::Bytes;
use prost_reflect::MethodDescriptor;
use raftwerk_kv::{Event, Update};
use raftwerk_net::limits::OUTBOUND_BYTES;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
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
            self.lock().retain(|other| !Arc::ptr_eq(other, &entry));
        }
        Ok(text.clone())
    }

    /// Finds or inserts the entry for `source`, evicting the oldest entries beyond the limits.
    fn entry(&self, source: CacheKey) -> Arc<Entry> {
        let bytes = match &source {
            CacheKey::Update(update, _) => bytes(update),
            CacheKey::Message(_, chunks) => chunks.iter().map(Bytes::len).sum(),
        };
        let mut entries = self.lock();
        if let Some(cached) = entries.iter().find(|entry| entry.source == source) {
            return Arc::clone(cached);
        }
        let mut total = bytes;
        let kept = entries.iter().take(MAX_ENTRIES - 1).take_while(|entry| {
            total += entry.bytes;
            total <= MAX_SOURCE_BYTES
        });
        let kept = kept.count();
        entries.truncate(kept);
        let text = OnceCell::new();
        let new = Arc::new(Entry {
            source,
            bytes,
            text,
        });
        entries.push_front(Arc::clone(&new));
        new
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Arc<Entry>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::Change;

    #[tokio::test]
    async fn update_is_encoded_once_until_evicted() {
        // Each update is a third of the cache's size. A cache hit returns the text that was encoded
        // first.
        let recent = EventCache::new();
        let text = async |revision, continues, encoded: &str| {
            let key = vec![7; MAX_SOURCE_BYTES / 3].into();
            let change = Change::Deleted { key, revision };
            let previous = None;
            let update = Update {
                revision,
                events: vec![Event { change, previous }],
                fragment: false,
            };
            let encode = async { Ok::<_, ()>(Bytes::from(encoded.to_string())) };
            let text = recent.text(CacheKey::Update(update, continues), encode);
            text.await.unwrap()
        };
        assert_eq!(text(2, false, "first").await, "first");
        // The `continues` flag is part of the cache key, so this is a miss.
        assert_eq!(text(2, true, "other").await, "other");
        assert_eq!(text(2, false, "again").await, "first");
        // Two more updates evict the first one, which is then encoded again.
        assert_eq!(text(3, false, "third").await, "third");
        assert_eq!(text(4, false, "fourth").await, "fourth");
        assert_eq!(text(2, false, "again").await, "again");
        // A text above the size limit is not cached.
        text(5, false, &"x".repeat(MAX_TEXT_BYTES + 1)).await;
        assert_eq!(text(5, false, "not kept").await, "not kept");
    }
}
