//! Links that are cut on purpose, to show what a partition does.

use super::Peers;
use raftwerk_wire::observe::ReportKind;
use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};
use tracing::info;

impl Peers {
    /// Changes the set of peers to which this node sends nothing.
    pub fn cut(&self, change: impl FnOnce(&mut BTreeSet<u64>)) {
        let to: Vec<u64> = {
            let mut cuts = self.lock_cuts();
            change(&mut cuts);
            cuts.retain(|peer| self.find(*peer).is_some());
            cuts.iter().copied().collect()
        };
        for link in to.iter().filter_map(|peer| self.find(*peer)) {
            let waiting = link.queue().clear();
            link.bulk().clear();
            for outgoing in waiting {
                self.dropped(&outgoing, "cut");
            }
        }
        info!(parent: &self.span, "chaos: sends nothing to {to:?}");
        self.observer.keep(ReportKind::Cuts { to: to.clone() });
        self.observer.push_now(ReportKind::Cuts { to });
    }

    /// The peers to which this node sends nothing.
    #[must_use]
    pub fn cuts(&self) -> Vec<u64> {
        self.lock_cuts().iter().copied().collect()
    }

    pub(super) fn lock_cuts(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.cuts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
