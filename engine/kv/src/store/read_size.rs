//! Upper bounds on the size of a read, so that a host can reserve memory first.

use super::{HistoryState, Store};
use crate::range::{Keys, Order, Range};

impl Store {
    /// An upper bound on the keys held in memory during a read, computed without a scan.
    pub fn keys_read(&self, range: &Range) -> usize {
        if range.count_only {
            return 0;
        }
        let keys = match (&range.keys, &self.history) {
            (Keys::One(_), _) => 1,
            (keys, HistoryState::Mvcc(versions)) if range.is_historical() => {
                self.items(keys).len() + versions.bookmark_indexes(keys).len()
            }
            (keys, _) => self.items(keys).len(),
        };
        // In any other order, all keys are sorted before the limit is applied.
        match usize::try_from(range.limit) {
            Ok(limit @ 1..) if range.order == Order::Key => keys.min(limit),
            _ => keys,
        }
    }

    /// Byte counts whose sum is an upper bound on the size of the keys and values that a read
    /// returns. They are not summed here, so that the caller can stop early.
    pub fn lengths_read(&self, range: &Range) -> impl Iterator<Item = usize> {
        let plain_read = Range {
            limit: range.limit,
            keys_only: range.keys_only,
            ..Range::of(range.keys.clone())
        };
        // An unfiltered read of the current revision in ascending key order returns the first keys
        // of its interval, so only those count. A `count_only` read returns no keys. Any other read
        // may return any keys of the interval, so all of them count.
        let is_bounded_by_limit = range.count_only || *range == plain_read;
        let max_keys = if is_bounded_by_limit {
            self.keys_read(range)
        } else {
            usize::MAX
        };
        // A read at a past revision may also return superseded versions. Look up a single key
        // exactly. For an interval, assume that it returns all superseded versions.
        let historical_bytes = match (&range.keys, &self.history) {
            _ if !range.is_historical() => None,
            (Keys::One(key), _) => self.get_at(key, range.revision).map(|item| item.bytes()),
            (_, HistoryState::Mvcc(versions)) => Some(versions.bytes()),
            (_, HistoryState::Recent(_)) => None,
        };
        let present = self
            .items(&range.keys)
            .take(max_keys)
            .map(|item| item.bytes());
        present.chain(historical_bytes).map(|bytes| bytes as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Request};

    /// Forty keys are written (revisions 2 to 41), and twenty are then deleted. Current and
    /// historical reads must not exceed their estimates.
    #[test]
    fn read_stays_within_its_estimate() {
        let mut store = Store::new();
        let puts = (0..40).map(|key| Command::put([key], vec![0; key.into()]));
        let deletes = (10..30).map(|key| Command::delete([key]));
        // This compacts nothing, but its request format enables MVCC.
        let enable_mvcc = std::iter::once(Command::Compact { revision: 0 });
        for command in enable_mvcc.chain(puts).chain(deletes) {
            store.apply(store.applied() + 1, 0, &Request::from(command).encode());
        }
        let [current, before_deletes] = [0, 41];
        let no_limit = 0;
        for (revision, limit, descending) in [
            (current, no_limit, false),
            (current, 3, true),
            (before_deletes, no_limit, false),
            (before_deletes, 30, true),
        ] {
            let range = Range {
                revision,
                limit,
                descending,
                ..Range::of(Keys::all())
            };
            let items = store.read(&range).unwrap().items;
            assert_eq!(store.keys_read(&range), items.len());
            let bytes: u64 = items.iter().map(|item| item.bytes()).sum();
            assert!(store.lengths_read(&range).sum::<usize>() as u64 >= bytes);
        }
        // Key 20 is deleted now. Before, it had one key byte and 20 value bytes.
        let single_key = Range {
            revision: before_deletes,
            ..Range::of(Keys::One([20].into()))
        };
        assert_eq!(store.lengths_read(&single_key).sum::<usize>(), 1 + 20);
    }
}
