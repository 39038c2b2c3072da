//! Leader lease checks (thesis 6.4.1): at most one node at a time may serve reads without
//! contacting a quorum, and only until its lease expires.

use super::{Check, Checks};
use crate::machine::Machine;
use crate::node::Node;
use raftwerk_core::Time;

impl Checks {
    /// A node was drained. If it has a lease now, no other node may have one.
    pub(super) fn one_lease(&mut self, nodes: &[Node], machines: &[Machine], at: usize) {
        let now = self.now;
        // Use each node's own clock, since the node decides by that clock.
        let lease = |node: &Node| {
            let end = node.on(machines).raft()?.view().lease()?;
            (end > node.time(now)).then(|| node.clock.when(end))
        };
        let Some(own) = lease(&nodes[at]) else {
            return;
        };
        let others = nodes.iter().enumerate().filter(|(place, _)| *place != at);
        for (_, other) in others {
            if let Some(end) = lease(other) {
                let (one, two) = (nodes[at].id, other.id);
                let detail =
                    format!("S{one} until {own} and S{two} until {end}, and it is {now} now");
                return self.fail(Check::OneLease, detail);
            }
        }
    }

    /// Checks a read served at local time `now`. `lease` is the expiry of the lease that the read
    /// relies on, if any.
    pub fn on_served(&mut self, node: u64, now: Time, lease: Option<Time>) {
        if let Some(end) = lease.filter(|end| now >= *end) {
            let (now, end) = (now.0, end.0);
            let detail = format!("S{node} reads at {now} from a lease that expired at {end}");
            self.fail(Check::OneLease, detail);
        }
    }
}
