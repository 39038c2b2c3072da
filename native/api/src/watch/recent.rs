//! The texts of the latest long updates, so that each is encoded, and kept in memory, once for all watches.

use bytes::Bytes;
use raftwerk_kv::{Event, Update};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::OnceCell;

/// An update with fewer bytes is encoded sooner than it is found.
const SHORT: usize = 1 << 10;

/// Updates that are kept, and the bytes of their keys and values; the newest is kept in any case. Their
/// texts count as answers, and these limits leave them half of that budget at worst.
const UPDATES: usize = 32;
const BYTES: usize = 3 << 20;

/// See the module.
pub struct Recent(Mutex<VecDeque<Arc<Entry>>>);

struct Entry {
    update: Update,
    /// It continues an event, so its text has no head.
    continues: bool,
    text: OnceCell<Bytes>,
}

/// The length of the keys and values in an update.
pub fn bytes(update: &Update) -> usize {
    update.events.iter().map(Event::bytes).sum()
}

impl Recent {
    pub const fn new() -> Recent {
        Recent(Mutex::new(VecDeque::new()))
    }

    /// The text of an update. `encode` makes it, unless another watch has done so or is doing so.
    pub async fn text(
        &self,
        update: &Update,
        continues: bool,
        encode: impl Future<Output = Bytes>,
    ) -> Bytes {
        if bytes(update) < SHORT {
            return encode.await;
        }
        let entry = self.entry(update, continues);
        entry.text.get_or_init(|| encode).await.clone()
    }

    fn entry(&self, update: &Update, continues: bool) -> Arc<Entry> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_same = |entry: &&Arc<Entry>| entry.continues == continues && entry.update == *update;
        if let Some(known) = all.iter().find(is_same) {
            return Arc::clone(known);
        }
        let mut total = bytes(update);
        let kept = all.iter().take(UPDATES - 1).take_while(|entry| {
            total += bytes(&entry.update);
            total <= BYTES
        });
        let kept = kept.count();
        all.truncate(kept);
        let new = Arc::new(Entry {
            update: update.clone(),
            continues,
            text: OnceCell::new(),
        });
        all.push_front(Arc::clone(&new));
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::Change;

    #[tokio::test]
    async fn an_update_is_encoded_once_until_newer_ones_replace_it() {
        let recent = Recent::new();
        let text = async |revision, continues, made: &'static str| {
            let key = vec![7; BYTES / 3].into();
            let (change, previous) = (Change::Deleted { key, revision }, None);
            let update = Update {
                revision,
                events: vec![Event { change, previous }],
                fragment: false,
            };
            recent.text(&update, continues, async { made.into() }).await
        };
        assert_eq!(text(2, false, "first").await, "first");
        assert_eq!(text(2, true, "other").await, "other");
        assert_eq!(text(2, false, "again").await, "first");
        assert_eq!(text(3, false, "third").await, "third");
        assert_eq!(text(4, false, "fourth").await, "fourth");
        assert_eq!(text(2, false, "again").await, "again");
    }
}
