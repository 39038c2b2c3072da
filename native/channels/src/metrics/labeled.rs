//! Lock-free labeled counters for the request path.
//!
//! The `Family` of `prometheus-client` locks on every increment. This is an append-only linked
//! list, which allocates when a label first occurs. Labels must come from a small fixed set.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A counter or histogram `V` for each label.
#[derive(Debug)]
pub struct Labeled<L, V = AtomicU64>(OnceLock<Box<Link<L, V>>>);

#[derive(Debug)]
struct Link<L, V> {
    label: L,
    value: V,
    rest: Labeled<L, V>,
}

impl<L, V> Default for Labeled<L, V> {
    fn default() -> Labeled<L, V> {
        Labeled(OnceLock::new())
    }
}

impl<L: Copy + Ord, V: Default> Labeled<L, V> {
    /// The value for a label, created on first use.
    pub fn get_or_create(&self, label: L) -> &V {
        // Walk the list. At its end, `get_or_init` appends a link for this label. If another thread
        // has appended a different label first, the walk continues behind that link.
        let mut rest = self;
        loop {
            let link = rest.0.get_or_init(|| {
                Box::new(Link {
                    label,
                    value: V::default(),
                    rest: Labeled::default(),
                })
            });
            if link.label == label {
                return &link.value;
            }
            rest = &link.rest;
        }
    }

    /// The labels that have occurred, in order, with their values.
    pub fn all(&self) -> Vec<(L, &V)> {
        let links = std::iter::successors(self.first(), |link| link.rest.first());
        let mut all = Vec::from_iter(links.map(|link| (link.label, &link.value)));
        all.sort_unstable_by_key(|(label, _)| *label);
        all
    }

    fn first(&self) -> Option<&Link<L, V>> {
        self.0.get().map(Box::as_ref)
    }
}

impl<L: Copy + Ord> Labeled<L> {
    /// Increments a label's counter.
    pub fn count(&self, label: L) {
        self.get_or_create(label).fetch_add(1, Relaxed);
    }

    /// The labels that have occurred, in order, with their counts.
    pub fn counts(&self) -> Vec<(L, u64)> {
        let all = self.all().into_iter();
        all.map(|(label, count)| (label, count.load(Relaxed)))
            .collect()
    }
}
