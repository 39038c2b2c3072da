//! Clients of the whole store. Each write is routed by the map of one node, however old that is.
//!
//! A write is retried in its session while its outcome is unknown. It is sent to another group only
//! after a rejection.

use super::Cluster;
use crate::base::action::Op;
use crate::world::clients::OperationOutcome;
use raftwerk_kv::{CommandResult, Keys};
use raftwerk_node::node::MAIN;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{DNS_PREFIX, RangeMap};

/// The number of concurrent writes. Each writer uses the same client ID in every group.
pub(super) const WRITERS: usize = 3;

/// The newest acknowledged write to a key.
#[derive(Clone)]
pub struct AckedWrite {
    /// The key.
    pub key: String,
    /// The group that must have the key, after any migrations.
    pub group: GroupId,
    /// The revision of the write.
    pub revision: u64,
}

/// Where a request for a key goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The number of the Raft group that owns the key. Group 0, `main`, owns the keys outside all
    /// ranges.
    pub group: GroupId,
    /// The group's replica on the contacted node, if that replica serves clients.
    pub local_replica: Option<ReplicaId>,
    /// The replica that is most likely to get a write to the leader.
    pub leader: ReplicaId,
}

/// A pending write.
#[derive(Clone)]
pub(super) struct Write {
    /// The Raft group to which the write was sent.
    group: GroupId,
    value: String,
    /// The record to keep once the write is acknowledged, at which point its revision is set.
    record: AckedWrite,
}

#[derive(Clone, Default)]
pub(super) struct Writers {
    /// The probability that a random write begins in a tick, per million.
    pub rate: u32,
    /// Each writer's pending write.
    pub waiting: [Option<Write>; WRITERS],
    /// The newest acknowledged write to each key.
    pub acked_writes: Vec<AckedWrite>,
}

impl Writers {
    /// Forgets the writes to Raft group `group`, which an operator has replaced by force. The new
    /// group may lack any of them, so the checks must not expect them.
    pub fn on_range_recovered(&mut self, group: GroupId) {
        self.acked_writes.retain(|record| record.group != group);
        for write in &mut self.waiting {
            // A key migration may have moved the key since the write was sent, so the group that
            // received the write and the group that now owns its key can differ.
            write.take_if(|write| write.group == group || write.record.group == group);
        }
    }

    /// A key migration has moved keys from group `source` to group `target`, as the new routing
    /// table `map` shows. Writes to those keys must now be found in `target`.
    pub fn on_migration_switched(&mut self, source: GroupId, target: GroupId, map: &RangeMap) {
        let pending = self.waiting.iter_mut().flatten();
        let pending = pending.map(|write| &mut write.record);
        for AckedWrite { key, group, .. } in pending.chain(&mut self.acked_writes) {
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
    pub fn acked_write(&self, key: &str) -> Option<&AckedWrite> {
        self.writers
            .acked_writes
            .iter()
            .find(|record| record.key == key)
    }

    /// Where a node sends a request for a key.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn route(&self, node: NodeId, key: &str) -> Route {
        let view = self.view_of(node);
        // A key outside all ranges belongs to `main`, which has a replica on every node. Routing
        // fails only for requests that span groups, which one key cannot.
        let Ok(Some(range)) = view.map.route(&[Keys::One(key.as_bytes().into())]) else {
            return Route {
                group: MAIN,
                local_replica: Some(node.main_replica()),
                leader: node.main_replica(),
            };
        };
        // Send to the range's leader as last reported to this node, or else to its first replica.
        let leader_report = view.report(range.group);
        Route {
            group: range.group,
            local_replica: range.serving_on(node).map(|replica| replica.id),
            leader: leader_report.map_or(range.replicas[0].id, |report| report.replica),
        }
    }

    /// Collects each writer's response, and then starts a random write with probability `rate`.
    pub(super) fn step_writers(&mut self) {
        for writer in 0..WRITERS {
            self.end_write(writer);
        }
        if self.rng.chance(self.writers.rate) {
            let node = self.rng.within(1, self.machines.len() as u64);
            let key = self.random_key();
            if self.is_up(NodeId(node)) {
                self.begin_write(NodeId(node), key);
            }
        }
    }

    /// One of the fixed keys in a migration test; otherwise one of eight keys in a random Raft
    /// group.
    fn random_key(&mut self) -> String {
        if self.tests_migrations() {
            return self.keys[self.rng.below(self.keys.len() as u64) as usize].to_string();
        }
        let group = self.rng.below(self.groups().len() as u64) as u32;
        let key_suffix = self.rng.below(8);
        // To hit the chosen group, start the key with the lower bound (`from`) of its range. The
        // first group, `main`, has no range, and owns all keys outside ranges. Ordinary keys in
        // `main` would prevent later ranges from being created over them, so use the prefix of DNS
        // records, which always stays in `main`.
        let prefix = self
            .map()
            .group(GroupId(group))
            .map_or(DNS_PREFIX, |range| &range.from);
        format!("{prefix}{key_suffix}")
    }

    pub(super) fn begin_write(&mut self, node: NodeId, key: String) -> Option<()> {
        self.send_write(node, key, None)
    }

    /// Sends a write from the first idle writer, routed by the routing table of `node`. Generates a
    /// new value unless `resent_value` is given. Returns `None` if the write could not be sent.
    fn send_write(
        &mut self,
        node: NodeId,
        key: String,
        resent_value: Option<String>,
    ) -> Option<()> {
        let writer = self.writers.waiting.iter().position(Option::is_none)?;
        // A new value is the current time in milliseconds, so two writers could write the same
        // value. Tests that have added their own clients identify each write by its value, so for
        // them, add the writer's index. Other runs keep the plain time, because saved runs depend
        // on it.
        let needs_unique_value = self.world.main().setup.clients > super::WRITER_CLIENTS;
        let offset = if needs_unique_value { writer as u64 } else { 0 };
        let new_value = self.world.now / 1_000 + offset;
        let value = resent_value.unwrap_or_else(|| new_value.to_string());
        let route = self.route(node, &key);
        let group = route.group;
        // The real revision is filled in when the write is acknowledged.
        let revision = 0;
        let op = Op::Put {
            key: key.clone(),
            value: value.clone(),
        };
        let record = AckedWrite {
            key,
            group,
            revision,
        };
        let client = writer as u64 + 1;
        let is_sent = self.send_request(group, client, route.leader, op);
        is_sent.then(|| {
            self.writers.waiting[writer] = Some(Write {
                group,
                value,
                record,
            })
        })
    }

    /// Ends a writer's pending write, if its client has finished. There are three cases:
    ///
    /// - The write succeeded. It is recorded, so that the final checks can look for it.
    /// - The Raft group rejected it because it does not own the key. It is routed again.
    /// - The client gave up without a result from the store. The write is dropped.
    fn end_write(&mut self, writer: usize) -> Option<()> {
        let client = writer as u64 + 1;
        let group = self.writers.waiting[writer].as_ref()?.group;
        let group_view = self.world.group_at(self.group(group).index);
        // While a key migrates to another Raft group, its old group rejects writes to it as
        // *sealed*, and the client keeps retrying in case the migration is aborted. If the old
        // group has since given away all its keys, the client would retry forever. End such a write
        // here, and count it as misrouted.
        let group_owns_keys =
            || group == MAIN || self.map().ranges.iter().any(|range| range.group == group);
        let is_sealed_forever = group_view.is_rejected_as_sealed(client) && !group_owns_keys();
        let has_ended = group_view.is_idle(client) || is_sealed_forever;
        let Write {
            value, mut record, ..
        } = self.writers.waiting[writer].take_if(|_| has_ended)?;
        let store_result = || match &group_view.last_operation(client)?.outcome {
            OperationOutcome::Written(result) => Some(result),
            _ => None,
        };
        // If the client gave up without a result, `?` returns here and the write is dropped.
        if !is_sealed_forever && let CommandResult::Put { revision, .. } = *store_result()? {
            self.totals.written += 1;
            record.revision = revision;
            let mut acked_writes = self.writers.acked_writes.iter_mut();
            match acked_writes.find(|old| old.group == record.group && old.key == record.key) {
                Some(old) => old.revision = old.revision.max(revision),
                None => self.writers.acked_writes.push(record),
            }
            return Some(());
        }
        // The group rejected the write because it no longer owns the key, so route it again.
        self.totals.misrouted += 1;
        if group == MAIN {
            // The node that rejected the write knows the key's new owner, so use that node's
            // routing table.
            //
            // An earlier attempt of this write may have been executed, because `main` rejects a key
            // without first checking the client's session for a duplicate. Resending the same value
            // could then write it twice, so start a new write with a new value.
            return self.begin_write(NodeId(group_view.last_operation(client)?.node), record.key);
        }
        // The group `main` stores the routing table, so its leader has the newest version.
        let node = self.group(MAIN).newest_leader()?;
        self.send_write(NodeId(node), record.key, Some(value))
    }
}
