//! Clients of the whole store. Each write is routed by the map of one node, however old that is.
//!
//! A write is retried in its session while its outcome is unknown. It is sent to another group only
//! after a rejection.

use super::Cluster;
use crate::{Op, OperationOutcome};
use raftwerk_kv::{CommandResult, Keys};
use raftwerk_wire::ranges::{DNS_PREFIX, RangeMap};

/// The number of concurrent writes. Each writer uses the same client ID in every group.
pub(super) const WRITERS: usize = 3;

/// The newest acknowledged write to a key.
#[derive(Clone)]
pub struct Receipt {
    /// The key.
    pub key: String,
    /// The group that must have the key, after any migrations.
    pub group: u32,
    /// The revision of the write.
    pub revision: u64,
}

/// Where a request for a key goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The group; 0 is `main`.
    pub group: u32,
    /// The group's replica on the contacted node, if that replica serves clients.
    pub local_replica: Option<u64>,
    /// The replica that is most likely to get a write to the leader.
    pub leader: u64,
}

/// A pending write.
#[derive(Clone)]
pub(super) struct Write {
    /// The group that was asked.
    group: u32,
    value: String,
    /// The revision is set when the write is acknowledged.
    receipt: Receipt,
}

#[derive(Clone, Default)]
pub(super) struct Writers {
    /// The probability that a random write begins in a tick, per million.
    pub rate: u32,
    pub waiting: [Option<Write>; WRITERS],
    pub receipts: Vec<Receipt>,
}

impl Writers {
    /// Forgets the writes to a range that was recovered, since it may have lost any of them.
    pub fn on_range_recovered(&mut self, group: u32) {
        self.receipts.retain(|receipt| receipt.group != group);
        for write in &mut self.waiting {
            write.take_if(|write| write.group == group || write.receipt.group == group);
        }
    }

    /// Moves the receipts of the keys that a migration has switched.
    pub fn on_migration_switched(&mut self, source: u32, target: u32, map: &RangeMap) {
        let pending = self.waiting.iter_mut().flatten();
        for Receipt { key, group, .. } in pending
            .map(|write| &mut write.receipt)
            .chain(&mut self.receipts)
        {
            let owner = map.group_of(key.as_bytes());
            if (*group, owner) == (source, target) {
                *group = target;
            }
        }
    }
}

impl Cluster {
    /// The newest acknowledged write to a key.
    #[must_use]
    pub fn receipt(&self, key: &str) -> Option<&Receipt> {
        self.writers
            .receipts
            .iter()
            .find(|receipt| receipt.key == key)
    }

    /// Where a node sends a request for a key.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn route(&self, node: u64, key: &str) -> Route {
        let view = self.view_of(node);
        // One key cannot span two groups.
        let Ok(Some(range)) = view.map.route(&[Keys::One(key.as_bytes().into())]) else {
            return Route {
                group: 0,
                local_replica: Some(node),
                leader: node,
            };
        };
        let report = view.report(range.group);
        Route {
            group: range.group,
            local_replica: range.serving_on(node).map(|replica| replica.id),
            leader: report.map_or(range.replicas[0].id, |report| report.replica),
        }
    }

    /// Collects responses, and may start a write.
    pub(super) fn step_writers(&mut self) {
        for writer in 0..WRITERS {
            self.end_write(writer);
        }
        if self.rng.chance(self.writers.rate) {
            let node = self.rng.within(1, self.machines.len() as u64);
            let key = self.random_key();
            if self.is_up(node) {
                self.begin_write(node, key);
            }
        }
    }

    fn random_key(&mut self) -> String {
        if self.tests_migrations() {
            return self.keys[self.rng.below(self.keys.len() as u64) as usize].to_string();
        }
        let group = self.rng.below(self.groups().len() as u64) as u32;
        let number = self.rng.below(8);
        // In `main`, write only DNS keys: any other key could prevent a range from being created.
        let prefix = self
            .map()
            .group(group)
            .map_or(DNS_PREFIX, |range| &range.from);
        format!("{prefix}{number}")
    }

    pub(super) fn begin_write(&mut self, node: u64, key: String) -> Option<()> {
        self.send_write(node, key, None)
    }

    /// Sends a write from the first idle writer. `value` is set when a misrouted write is resent.
    fn send_write(&mut self, node: u64, key: String, value: Option<String>) -> Option<()> {
        let writer = self.writers.waiting.iter().position(Option::is_none)?;
        // The lab's ledger identifies a write by its value. The playground keeps its released
        // values.
        let is_unique = self.world.setup.clients > super::WRITER_CLIENTS;
        let number = self.world.now / 1_000 + u64::from(is_unique) * writer as u64;
        let value = value.unwrap_or_else(|| number.to_string());
        let route = self.route(node, &key);
        let group = route.group;
        let revision = 0;
        let op = Op::Put {
            key: key.clone(),
            value: value.clone(),
        };
        let receipt = Receipt {
            key,
            group,
            revision,
        };
        let client = writer as u64 + 1;
        let node = route.leader;
        let is_sent = self.send_request(group, client, node, op);
        is_sent.then(|| {
            self.writers.waiting[writer] = Some(Write {
                group,
                value,
                receipt,
            })
        })
    }

    /// Collects a writer's response, if there is one. Records a receipt for a successful write, and
    /// resends a write that reached the wrong group.
    fn end_write(&mut self, writer: usize) -> Option<()> {
        let client = writer as u64 + 1;
        let group = self.writers.waiting[writer].as_ref()?.group;
        let group_view = self.world.group_at(self.group(group).index);
        // A range that has given all its keys away stays sealed until it is retired.
        let has_keys = || group == 0 || self.map().ranges.iter().any(|range| range.group == group);
        let is_sealed_forever = group_view.is_rejected_as_sealed(client) && !has_keys();
        let has_ended = group_view.is_idle(client) || is_sealed_forever;
        let Write {
            value, mut receipt, ..
        } = self.writers.waiting[writer].take_if(|_| has_ended)?;
        let result = || match &group_view.last_operation(client)?.outcome {
            OperationOutcome::Written(result) => Some(result),
            _ => None,
        };
        if !is_sealed_forever && let CommandResult::Put { revision, .. } = *result()? {
            self.totals.written += 1;
            receipt.revision = revision;
            let mut receipts = self.writers.receipts.iter_mut();
            match receipts.find(|old| old.group == receipt.group && old.key == receipt.key) {
                Some(old) => old.revision = old.revision.max(revision),
                None => self.writers.receipts.push(receipt),
            }
            return Some(());
        }
        // The group rejected the write because it no longer owns the key, so route it again.
        self.totals.misrouted += 1;
        if group == 0 {
            // The rejecting node has a map with the key's range. `main` rejects before it checks
            // sessions, so an earlier attempt may have been executed, and this is a new write.
            return self.begin_write(group_view.last_operation(client)?.node, receipt.key);
        }
        self.send_write(self.group(0).newest_leader()?, receipt.key, Some(value))
    }
}
