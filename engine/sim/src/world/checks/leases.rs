//! Leader lease checks (thesis 6.4.1): at most one node at a time may serve reads without
//! contacting a quorum, and only until its lease expires.

use super::{Check, Checks};
use crate::world::machine::Machine;
use crate::world::node::Node;
use raftwerk_core::Time;

impl Checks {
    /// If this node holds a leader lease now, no other node may hold one.
    pub(super) fn check_single_lease(
        &mut self,
        nodes: &[Node],
        machines: &[Machine],
        node_index: usize,
    ) {
        let now = self.now;
        // The simulation time at which a node's lease expires, if it is still valid. A lease is in
        // the node's local time, so `clock.when` converts it.
        let lease_expiry = |node: &Node| {
            let expiry = node.with_process(machines).raft()?.view().lease()?;
            (expiry > node.time(now)).then(|| node.clock.when(expiry))
        };
        let node = &nodes[node_index];
        let Some(expiry) = lease_expiry(node) else {
            return;
        };
        for other in nodes.iter().filter(|other| other.id != node.id) {
            if let Some(other_expiry) = lease_expiry(other) {
                let detail = format!(
                    "at time {now}, S{} has a lease until {expiry} and S{} until {other_expiry}",
                    node.id, other.id
                );
                return self.fail(Check::OneLease, detail);
            }
        }
    }

    /// Checks a read served at local time `now`. `lease` is the expiry of the lease that the read
    /// relies on, if any.
    pub fn on_read_served(&mut self, node: u64, now: Time, lease: Option<Time>) {
        if let Some(expiry) = lease.filter(|expiry| now >= *expiry) {
            let now = now.0;
            let expiry = expiry.0;
            let detail = format!("S{node} reads at {now} from a lease that expired at {expiry}");
            self.fail(Check::OneLease, detail);
        }
    }
}
