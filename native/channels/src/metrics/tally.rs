//! Counts by label, for what is counted once a request.
//!
//! The `Family` of `prometheus-client` takes a lock for each count. This is a list that only grows:
//! it allocates when a label first occurs. Labels must come from a small fixed set.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// See the module.
#[derive(Debug)]
pub struct Tally<L>(OnceLock<Box<(L, AtomicU64, Tally<L>)>>);

impl<L> Default for Tally<L> {
    fn default() -> Tally<L> {
        Tally(OnceLock::new())
    }
}

impl<L: Copy + Ord> Tally<L> {
    /// Counts one.
    pub fn count(&self, label: L) {
        let mut rest = self;
        loop {
            let new = || Box::new((label, AtomicU64::new(0), Tally::default()));
            let (found, count, next) = &**rest.0.get_or_init(new);
            if *found == label {
                count.fetch_add(1, Relaxed);
                return;
            }
            rest = next;
        }
    }

    /// The labels that have occurred, in order, with their counts.
    pub fn counts(&self) -> Vec<(L, u64)> {
        let links = std::iter::successors(self.0.get(), |link| link.2.0.get());
        let mut counts = Vec::from_iter(links.map(|link| (link.0, link.1.load(Relaxed))));
        counts.sort_unstable();
        counts
    }
}
