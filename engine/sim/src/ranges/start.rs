//! Initial clusters for the playground and tests.

use super::{Cluster, Event};
use crate::base::setup::Setup;

/// The name, start key and end key of each playground range.
pub const RANGES: [[&str; 3]; 4] = [
    ["carts", "a", "g"],
    ["items", "g", "m"],
    ["orders", "m", "s"],
    ["users", "s", "w"],
];

impl Cluster {
    /// A stable cluster under a light load, with up to four ranges.
    #[must_use]
    pub fn playground(nodes: u64, ranges: usize) -> Cluster {
        let seed = 1;
        let zones = 0;
        let mut cluster = Cluster::new(Setup::playground(nodes, seed), zones);
        // A write starts in a quarter of all ticks.
        cluster.writers.rate = 250_000;
        let add = |[name, from, to]: &[&str; 3]| Event::add(name, from, to);
        cluster.act_when_idle(RANGES.iter().take(ranges).map(add).collect());
        // Wait until the new ranges are placed.
        cluster.act_when_idle(Vec::new());
        cluster
    }

    /// Waits until the cluster has no work left, and then performs the events. An event that is not
    /// possible is skipped.
    pub fn act_when_idle(&mut self, events: Vec<Event>) {
        self.run_until(&Cluster::is_idle);
        for event in events {
            let _ = self.act(event);
        }
    }
}
