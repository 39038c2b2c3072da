//! Clusters to begin with.

use super::{Cluster, Event};
use crate::Setup;

/// Name, first key and end of the ranges of a cluster to watch.
pub const RANGES: [[&str; 3]; 4] = [
    ["carts", "a", "g"],
    ["items", "g", "m"],
    ["orders", "m", "s"],
    ["users", "s", "w"],
];

impl Cluster {
    /// A cluster to watch: at rest under a light load, with up to four ranges.
    #[must_use]
    pub fn playground(nodes: u64, ranges: usize) -> Cluster {
        let mut cluster = Cluster::new(Setup::playground(nodes, 1), 0);
        cluster.writers.rate = 250_000;
        let add = |[name, from, to]: &[&str; 3]| Event::add(name, from, to);
        cluster.after_rest(RANGES.iter().take(ranges).map(add).collect());
        cluster.after_rest(Vec::new());
        cluster
    }

    /// Plays until the cluster is at rest, and then carries out those events that are possible.
    pub fn after_rest(&mut self, events: Vec<Event>) {
        self.run_until(&Cluster::is_at_rest);
        for event in events {
            let _ = self.act(event);
        }
    }
}
