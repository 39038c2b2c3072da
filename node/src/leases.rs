//! When leases end. The state machine has no clock, so the leader counts.
//!
//! When the time of a lease is over, the leader puts its end into the log, where all nodes remove its
//! keys. A client that keeps a lease alive asks the leader, which has its leadership confirmed as for
//! a read, and then counts from the beginning; that is not in the log. A new leader does not know how
//! far the old one had counted, and gives every lease its whole time again. So a lease may last
//! longer than it should, but never shorter.

use raftwerk_core::Time;
use raftwerk_kv::{Lease, Store};
use std::collections::{BTreeMap, BTreeSet};

/// Most leases that end in one entry.
const AT_ONCE: usize = 256;

/// When each lease ends, at the leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deadlines {
    /// The term in which this node leads; 0 while it does not.
    term: u64,
    /// The end of each lease, and the same by time. Both hold plain numbers, because the page
    /// contains the code for such collections already, and would grow with every other type.
    ends: BTreeMap<u64, u64>,
    order: BTreeSet<(u64, u64)>,
}

impl Deadlines {
    /// This node leads in a term, or does not lead. To be called in each turn.
    pub fn lead(&mut self, term: Option<u64>, store: &Store, now: Time) {
        let term = term.unwrap_or(0);
        if self.term == term {
            return;
        }
        *self = Deadlines {
            term,
            ..Deadlines::default()
        };
        if term > 0 {
            store.leases().for_each(|lease| self.start(lease, now));
        }
    }

    /// Whether it counts for this term. If not, a missing deadline says nothing about a lease.
    #[must_use]
    pub fn counts_for(&self, term: u64) -> bool {
        self.term > 0 && self.term == term
    }

    /// Counts from the beginning.
    pub fn start(&mut self, lease: Lease, now: Time) {
        if self.term > 0 {
            let micros = lease.seconds.saturating_mul(1_000_000);
            self.end_at(lease.id, Time(now.0.saturating_add(micros)));
        }
    }

    /// Keeps a lease alive. False: its time is over, and its end may be in the log already.
    pub fn keep(&mut self, lease: Lease, now: Time) -> bool {
        let counts = self.ends.contains_key(&lease.id.cast_unsigned());
        if counts {
            self.start(lease, now);
        }
        counts
    }

    /// Whole seconds until a lease ends.
    pub fn seconds_left(&self, lease: i64, now: Time) -> u64 {
        self.ends
            .get(&lease.cast_unsigned())
            .map_or(0, |end| end.saturating_sub(now.0) / 1_000_000)
    }

    /// Leases whose time is over. From now on they cannot be kept alive.
    pub fn over(&mut self, now: Time) -> Vec<i64> {
        let mut over = Vec::new();
        while over.len() < AT_ONCE
            && let Some((end, lease)) = self.order.first().copied()
            && end <= now.0
        {
            self.order.remove(&(end, lease));
            self.ends.remove(&lease);
            over.push(lease.cast_signed());
        }
        over
    }

    /// The end of these leases could not be put into the log: it is due again.
    pub fn again(&mut self, leases: Vec<i64>, now: Time) {
        leases.into_iter().for_each(|lease| self.end_at(lease, now));
    }

    fn end_at(&mut self, lease: i64, Time(end): Time) {
        let lease = lease.cast_unsigned();
        if let Some(before) = self.ends.insert(lease, end) {
            self.order.remove(&(before, lease));
        }
        self.order.insert((end, lease));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request};

    const SECOND: u64 = 1_000_000;

    fn lease(id: i64, seconds: u64) -> Lease {
        Lease { id, seconds }
    }

    #[test]
    fn the_leader_counts_and_the_next_one_begins_again() {
        let mut store = Store::new();
        let (id, seconds) = (7, 3);
        let grant = Request::from(Command::GrantLease { lease: id, seconds });
        store.apply(1, 0, &grant.encode());
        let mut deadlines = Deadlines::default();
        deadlines.start(lease(id, seconds), Time(0));
        assert!(
            deadlines.over(Time(u64::MAX)).is_empty(),
            "it does not lead"
        );
        deadlines.lead(Some(2), &store, Time(SECOND));
        deadlines.lead(Some(2), &store, Time(2 * SECOND));
        assert!(deadlines.over(Time(4 * SECOND - 1)).is_empty());
        assert!(deadlines.keep(lease(id, seconds), Time(3 * SECOND)));
        assert_eq!(deadlines.seconds_left(id, Time(3 * SECOND + 1)), 2);
        assert!(deadlines.over(Time(6 * SECOND - 1)).is_empty());
        assert_eq!(deadlines.over(Time(6 * SECOND)), [7]);
        assert!(
            !deadlines.keep(lease(id, seconds), Time(6 * SECOND)),
            "too late"
        );
        deadlines.again(vec![7], Time(6 * SECOND));
        assert_eq!(deadlines.over(Time(6 * SECOND)), [7]);
        deadlines.lead(None, &store, Time(6 * SECOND));
        deadlines.lead(Some(4), &store, Time(8 * SECOND));
        assert_eq!(deadlines.over(Time(11 * SECOND)), [7]);
    }
}
