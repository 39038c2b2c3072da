//! A snapshot with its bytes, as a simulated host stores it (thesis 5).

use raftwerk_core::{SnapshotMeta, StableHasher};
use raftwerk_kv::{DecodeError, Store};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A snapshot. Copies share the bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub meta: SnapshotMeta,
    pub bytes: Arc<[u8]>,
    /// Whether corruption was injected. Only the simulator reads this; nodes verify the hash.
    pub corrupt: bool,
}

impl Snapshot {
    /// Serializes a store. `meta` describes the covered entries; its length and hash are filled in
    /// here.
    pub fn of(store: &Store, mut meta: SnapshotMeta) -> Snapshot {
        let bytes: Arc<[u8]> = store.encode().into();
        meta.bytes = bytes.len() as u64;
        meta.hash = digest(&bytes);
        Snapshot {
            meta,
            bytes,
            corrupt: false,
        }
    }

    /// Returns a copy with one bit flipped.
    pub fn corrupted(&self) -> Snapshot {
        let mut bytes = self.bytes.to_vec();
        let middle = bytes.len() / 2;
        if let Some(byte) = bytes.get_mut(middle) {
            *byte ^= 1;
        }
        Snapshot {
            meta: self.meta.clone(),
            bytes: bytes.into(),
            corrupt: true,
        }
    }

    /// Whether the hash matches. Check this before loading, sending or installing the snapshot.
    pub fn is_intact(&self) -> bool {
        self.bytes.len() as u64 == self.meta.bytes && digest(&self.bytes) == self.meta.hash
    }

    /// A received snapshot, if its hash matches.
    pub fn verified(meta: SnapshotMeta, bytes: &[u8]) -> Option<Snapshot> {
        let snapshot = Snapshot {
            meta,
            bytes: bytes.into(),
            corrupt: false,
        };
        snapshot.is_intact().then_some(snapshot)
    }

    /// Decodes the store.
    pub fn load(&self) -> Result<Store, DecodeError> {
        Store::decode(&self.bytes)
    }
}

impl Hash for Snapshot {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.meta, self.corrupt).hash(hasher);
    }
}

fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = StableHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verification_rejects_any_changed_byte() {
        let snapshot = Snapshot::of(&Store::new(), SnapshotMeta::default());
        let meta = &snapshot.meta;
        let bytes = &snapshot.bytes;
        let received = Snapshot::verified(meta.clone(), bytes).expect("the bytes are unchanged");
        assert_eq!(
            received.load().map(|store| store.digest()),
            Ok(Store::new().digest())
        );
        assert!(snapshot.is_intact() && !snapshot.corrupted().is_intact());
        for at in 0..bytes.len() {
            let mut other = bytes.to_vec();
            other[at] ^= 1;
            assert_eq!(Snapshot::verified(meta.clone(), &other), None);
        }
        assert_eq!(Snapshot::verified(meta.clone(), &bytes[1..]), None);
    }
}
