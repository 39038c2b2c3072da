//! What the nodes have promised about leases, and whether they keep it.
//!
//! An acknowledged grant or renewal promises the whole time of the lease from the moment at which it
//! was sent. Clocks drift and jump, so time is measured as the fastest clock of each moment runs.

use raftwerk_core::Time;
use raftwerk_kv::{Lease, Store};
use raftwerk_sim::World;
use std::collections::BTreeMap;

/// What the leases of a run went through.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LeaseCounts {
    pub promises: u64,
    pub expired: u64,
    /// Requests whose answer was that the lease is gone.
    pub gone: u64,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaseJudge {
    pub counts: LeaseCounts,
    /// The time, and what the clock of each node showed when it was last read.
    now: u64,
    clocks: Vec<u64>,
    /// The newest store of any node.
    newest: Store,
    /// Until when a lease must last, unless its owner has asked to revoke it; and when it ended.
    promised: BTreeMap<i64, u64>,
    ended: BTreeMap<i64, u64>,
}

impl LeaseJudge {
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Reads the clocks.
    pub fn tick(&mut self, world: &World) {
        let read = |node| world.own_time(node, Time(world.now())).0;
        let new_nodes = self.clocks.len() as u64 + 1..=world.setup().nodes;
        self.clocks.extend(new_nodes.map(read));
        let passed = self.clocks.iter_mut().zip(1..).map(|(before, node)| {
            let shown = read(node);
            shown - std::mem::replace(before, shown)
        });
        self.now += passed.max().unwrap_or(0);
    }

    /// The newest store of any node.
    pub fn newest(&self) -> &Store {
        &self.newest
    }

    /// The leases that exist.
    pub fn living(&self) -> impl Iterator<Item = i64> {
        self.newest.leases().map(|lease| lease.id)
    }

    /// The time that is still promised to a lease.
    pub fn time_left(&self, lease: i64) -> u64 {
        let until = self.promised.get(&lease);
        until.map_or(0, |until| until.saturating_sub(self.now))
    }

    /// A node has applied a command, and has this store now.
    pub fn applied(&mut self, world: &mut World, store: &Store) {
        if store.applied() <= self.newest.applied() {
            return;
        }
        let before = std::mem::replace(&mut self.newest, store.clone());
        for lease in before.leases().filter(|one| store.lease(one.id).is_none()) {
            self.ended.insert(lease.id, self.now);
            self.counts.expired += u64::from(self.promised.contains_key(&lease.id));
            self.compare(world, lease.id);
        }
    }

    /// A grant or a renewal that was sent at this time is acknowledged.
    pub fn acknowledged(&mut self, world: &mut World, lease: &Lease, sent: u64) {
        self.counts.promises += 1;
        let until = sent + lease.seconds * 1_000_000;
        self.promised.insert(lease.id, until);
        self.compare(world, lease.id);
    }

    fn compare(&self, world: &mut World, lease: i64) {
        if let (Some(ended), Some(until)) = (self.ended.get(&lease), self.promised.get(&lease))
            && ended < until
        {
            let early = until - ended;
            world.report_lease(format!("lease {lease} has ended {early} µs early"));
        }
    }

    /// The owner of a lease is about to revoke it.
    pub fn revokes(&mut self, lease: i64) {
        self.promised.remove(&lease);
    }

    /// A node has told the owner of a lease that it does not exist.
    pub fn told_gone(&mut self, world: &mut World, node: u64, lease: i64) {
        self.counts.gone += 1;
        if !self.ended.contains_key(&lease) {
            world.report_lease(format!(
                "S{node} says that the living lease {lease} is gone"
            ));
        }
    }
}
