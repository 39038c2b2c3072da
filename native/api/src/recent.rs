//! The texts of the latest events, so that each is encoded, and kept in memory, once for all who watch it.

use bytes::Bytes;
use prost_reflect::MethodDescriptor;
use raftwerk_kv::{Event, Update};
use raftwerk_net::limits::OUTBOUND_BYTES;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::OnceCell;

/// Texts that are kept, and the bytes of their sources; the newest may have more. They keep their parts of
/// the outbound pool, and these limits leave half of it to others at worst.
const TEXTS: usize = 32;
const BYTES: usize = 3 << 20;

/// Larger texts are not cached, because they would block all other oversized responses.
const LONGEST: usize = OUTBOUND_BYTES / 4;

/// The cache for all watches in this process.
pub static RECENT: Recent = Recent::new();

/// A cache of encoded events.
pub struct Recent(Mutex<VecDeque<Arc<Entry>>>);

/// What a text is made of.
#[derive(PartialEq)]
pub enum Source {
    /// An update of `/v1/watch`, and whether it continues an event.
    Update(Update, bool),
    /// A response of this method of the gateway, in its pieces.
    Message(MethodDescriptor, Vec<Bytes>),
}

struct Entry {
    source: Source,
    bytes: usize,
    text: OnceCell<Bytes>,
}

/// The length of the keys and values in an update.
pub fn bytes(update: &Update) -> usize {
    update.events.iter().map(Event::bytes).sum()
}

impl Recent {
    const fn new() -> Recent {
        Recent(Mutex::new(VecDeque::new()))
    }

    /// The text of a source. `encode` makes it, unless another watch has done so or is doing so.
    pub async fn text<E>(
        &self,
        source: Source,
        encode: impl Future<Output = Result<Bytes, E>>,
    ) -> Result<Bytes, E> {
        let entry = self.entry(source);
        let text = entry.text.get_or_try_init(|| encode).await?;
        if text.len() > LONGEST {
            self.lock().retain(|other| !Arc::ptr_eq(other, &entry));
        }
        Ok(text.clone())
    }

    fn entry(&self, source: Source) -> Arc<Entry> {
        let bytes = match &source {
            Source::Update(update, _) => bytes(update),
            Source::Message(_, pieces) => pieces.iter().map(Bytes::len).sum(),
        };
        let mut all = self.lock();
        if let Some(known) = all.iter().find(|entry| entry.source == source) {
            return Arc::clone(known);
        }
        let mut total = bytes;
        let kept = all.iter().take(TEXTS - 1).take_while(|entry| {
            total += entry.bytes;
            total <= BYTES
        });
        let kept = kept.count();
        all.truncate(kept);
        let text = OnceCell::new();
        let new = Arc::new(Entry {
            source,
            bytes,
            text,
        });
        all.push_front(Arc::clone(&new));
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
    async fn an_update_is_encoded_once_until_newer_ones_replace_it() {
        let recent = Recent::new();
        let text = async |revision, continues, made: &str| {
            let key = vec![7; BYTES / 3].into();
            let (change, previous) = (Change::Deleted { key, revision }, None);
            let update = Update {
                revision,
                events: vec![Event { change, previous }],
                fragment: false,
            };
            let encode = async { Ok::<_, ()>(Bytes::from(made.to_string())) };
            let text = recent.text(Source::Update(update, continues), encode);
            text.await.unwrap()
        };
        assert_eq!(text(2, false, "first").await, "first");
        assert_eq!(text(2, true, "other").await, "other");
        assert_eq!(text(2, false, "again").await, "first");
        assert_eq!(text(3, false, "third").await, "third");
        assert_eq!(text(4, false, "fourth").await, "fourth");
        assert_eq!(text(2, false, "again").await, "again");
        text(5, false, &"x".repeat(LONGEST + 1)).await;
        assert_eq!(text(5, false, "not kept").await, "not kept");
    }
}
