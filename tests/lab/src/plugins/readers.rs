//! Reads through any node, however stale its range map is.
//!
//! A group checks its own reads, but cannot tell whether it was the right group to ask. A response must come
//! from the group that owned the key when the read started, unless the key migrated in between. It must
//! also be at least as new as every write or read of that key that had completed by then.

use crate::runner::{CheckError, Context, Phase, Plugin, Source, Streams};
use raftwerk_kv::{Keys, Store};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::{Cluster, WRITER_CLIENTS};
use raftwerk_sim::{Op, OperationOutcome, Stream};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::DNS_PREFIX;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;

/// The number of concurrent reads.
const READERS: usize = 3;

/// A pending read.
struct Read {
    key: String,
    mode: ReadMode,
    /// The group that the read was sent to.
    group: GroupId,
    /// The range that had the key at the start.
    owner: Option<GroupId>,
    /// The number of completed migrations at the start.
    completed_migrations: u64,
    /// The newest revision of the key that had been written or read by then.
    min_revision: u64,
}

/// The reading clients of a cluster, whose setup must have [`Readers::CLIENTS`].
pub struct Readers {
    /// The number of reads that completed.
    pub completed: u64,
    /// Reads that a group rejected because it did not own the key.
    pub redirected: u64,
    modes: Vec<ReadMode>,
    rng: Stream,
    /// The pending read of each reader.
    pending: [Option<Read>; READERS],
    /// The highest revision that a read has returned for each key.
    newest_read: BTreeMap<String, u64>,
}

impl Readers {
    /// The number of clients that every group needs: the cluster's own, followed by the readers.
    pub const CLIENTS: u64 = WRITER_CLIENTS + READERS as u64;

    /// Each read uses one of these modes, and must be linearizable.
    #[must_use]
    pub fn new(streams: &mut Streams, modes: &[ReadMode]) -> Readers {
        Readers {
            completed: 0,
            redirected: 0,
            modes: modes.to_vec(),
            rng: streams.claim(Source::Reads),
            pending: Default::default(),
            newest_read: BTreeMap::new(),
        }
    }

    /// Uses every linearizable mode that the cluster has enabled.
    pub(crate) fn linearizable(streams: &mut Streams) -> Readers {
        use ReadMode::{Follower, Leader, Lease, Quorum};
        Readers::new(streams, &[Lease, Leader, Follower, Quorum])
    }

    /// In about half of the ticks, reads a random key through a random running node.
    fn maybe_start(&mut self, cluster: &mut Cluster) {
        let running_nodes = cluster
            .nodes()
            .filter(|(_, condition)| *condition == NodeCondition::Up);
        let running_nodes: Vec<NodeId> = running_nodes.map(|(id, _)| id).collect();
        if running_nodes.is_empty() || self.rng.below(2) == 0 {
            return;
        }
        let node = running_nodes[self.rng.below(running_nodes.len() as u64) as usize];
        let key = self.random_key(cluster);
        self.begin(cluster, node, key);
    }

    fn random_key(&mut self, cluster: &Cluster) -> String {
        if let keys @ [_, ..] = cluster.workload_keys() {
            return keys[self.rng.below(keys.len() as u64) as usize].to_string();
        }
        // Pick a group from 0 (`main`) to `newest`. The draw has one extra value, which `min` maps
        // to `newest`. That doubles the reads of the newest range, which nodes with a stale range
        // map do not know yet.
        let newest = cluster.map().ranges.len() as u64;
        let group = self.rng.below(newest + 2).min(newest) as u32;
        let range = cluster.map().group(GroupId(group));
        // A range owns the keys that start with its lower bound, and `main` owns the DNS keys.
        let prefix = range.map_or(DNS_PREFIX, |range| &range.from);
        format!("{prefix}{}", self.rng.below(8))
    }

    /// Starts a read through a node, unless all readers are busy.
    pub fn begin(&mut self, cluster: &mut Cluster, node: NodeId, key: String) {
        let Some(reader) = self.pending.iter().position(Option::is_none) else {
            return;
        };
        // The node routes the read by its own range map, which may be stale. `owner` comes from
        // the current map.
        let route = cluster.route(node, &key);
        let group = route.group;
        let replica = route.local_replica.unwrap_or(route.leader);
        let owner = cluster.map().range_of(key.as_bytes());
        // The revision of the key's last acknowledged write.
        let written = cluster
            .acked_write(&key)
            .map_or(0, |receipt| receipt.revision);
        let read = Read {
            mode: self.modes[self.rng.below(self.modes.len() as u64) as usize],
            group,
            owner: owner.map(|range| range.group),
            // A migration completes when the range map switches its keys to the new group.
            completed_migrations: cluster.totals().switches,
            min_revision: written.max(self.newest_read.get(&key).copied().unwrap_or(0)),
            key,
        };
        self.send(cluster, reader, replica, read);
    }

    /// Discards what is known about a recovered range, whose keys may have been rolled back.
    fn forget(&mut self, cluster: &Cluster, group: GroupId) {
        let is_in_group = |key: &str| cluster.map().group_of(key.as_bytes()) == group;
        self.newest_read.retain(|key, _| !is_in_group(key));
        for read in &mut self.pending {
            read.take_if(|read| is_in_group(&read.key));
        }
    }

    /// Runs the cluster until every read has completed.
    ///
    /// # Errors
    /// If a check fails.
    pub fn wait(&mut self, cluster: &mut Cluster) -> Result<(), CheckError> {
        // This terminates because every client has a timeout.
        while self.pending.iter().any(Option::is_some) {
            cluster.tick();
            if let Some(violation) = cluster.violation() {
                return Err(violation.clone().into());
            }
            self.check_responses(cluster)?;
        }
        Ok(())
    }

    /// Checks that every range serves reads after healing.
    fn read_every_range(&mut self, cluster: &mut Cluster) -> Result<(), CheckError> {
        self.wait(cluster)?;
        let nodes: Vec<NodeId> = cluster.nodes().map(|(id, _)| id).collect();
        for ranges in cluster.map().ranges.clone().chunks(READERS) {
            let expected = self.completed + ranges.len() as u64;
            for range in ranges {
                let node = nodes[self.rng.below(nodes.len() as u64) as usize];
                self.begin(cluster, node, format!("{}0", range.from));
            }
            self.wait(cluster)?;
            if self.completed < expected {
                let view = cluster.view();
                return Err(format!("a read after healing gets no response: {view:?}").into());
            }
        }
        Ok(())
    }

    fn send(&mut self, cluster: &mut Cluster, reader: usize, replica: ReplicaId, read: Read) {
        let key = read.key.clone();
        let mode = read.mode;
        let is_sent =
            cluster.send_request(read.group, client(reader), replica, Op::Get { key, mode });
        self.pending[reader] = is_sent.then_some(read);
    }

    fn check_responses(&mut self, cluster: &mut Cluster) -> Result<(), CheckError> {
        (0..READERS).try_for_each(|reader| self.complete(cluster, reader))
    }

    /// Completes a reader's read if it has a response. A read that reached the wrong group is
    /// redirected.
    fn complete(&mut self, cluster: &mut Cluster, reader: usize) -> Result<(), CheckError> {
        let has_ended = |read: &mut Read| cluster.group(read.group).is_idle(client(reader));
        let Some(read) = self.pending[reader].take_if(has_ended) else {
            return Ok(());
        };
        let world = cluster.group(read.group);
        let last = world.last_operation(client(reader));
        let Some(OperationOutcome::Read { item, .. }) = last.map(|last| &last.outcome) else {
            return Ok(());
        };
        // As in the server, check only after the read whether the group still served the key. Use the
        // range map and the store as of the log index at which the read was served.
        let read_index = world.read_at(client(reader));
        let key = read.key.as_bytes();
        let store = cluster.store_at(read.group, read_index);
        let keys = Keys::One(key.into());
        // Redirect the read if the group no longer owned the key. For `main`, which owns all keys
        // outside the ranges, the range map decides. For a range, its store knows its own bounds.
        let has_left_main =
            read.group == MAIN && cluster.map_at(read_index).range_of(key).is_some();
        let rejects = |store: &Store| store.is_importing() || store.check_keys(&keys).is_err();
        if has_left_main || store.is_some_and(rejects) {
            self.redirected += 1;
            let (group, replica) = match cluster.map().range_of(key) {
                Some(range) => (range.group, range.replicas[0].id),
                None => (
                    MAIN,
                    ReplicaId(cluster.group(MAIN).newest_leader().unwrap_or(1)),
                ),
            };
            self.send(cluster, reader, replica, Read { group, ..read });
            return Ok(());
        }
        // Revision 0 stands for a missing key.
        let revision = item.as_ref().map_or(0, |item| item.mod_revision);
        read.check(cluster, revision)?;
        self.completed += 1;
        let newest = self.newest_read.entry(read.key).or_default();
        *newest = revision.max(*newest);
        Ok(())
    }
}

impl Plugin for Readers {
    fn install(&mut self, cx: &mut Context) {
        if !cx.cluster.group(MAIN).setup().switches.lease_reads {
            self.modes.retain(|mode| *mode != ReadMode::Lease);
        }
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for group in &cx.recovered {
            self.forget(&cx.cluster, *group);
        }
        self.check_responses(&mut cx.cluster)?;
        if cx.phase == Phase::Faults {
            self.maybe_start(&mut cx.cluster);
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        cx.count("reads.completed", self.completed);
        cx.count("reads.redirected", self.redirected);
        self.read_every_range(&mut cx.cluster)
    }
}

impl Read {
    /// Checks that the right group responded, and that the revision is not stale.
    fn check(&self, cluster: &Cluster, revision: u64) -> Result<(), CheckError> {
        let Read {
            key,
            group,
            min_revision,
            ..
        } = self;
        let mode = self.mode.name();
        // The group that responded must be the key's owner from when the read began, unless a
        // migration has completed since then. `switches` counts the completed migrations.
        let no_migration_since = cluster.totals().switches == self.completed_migrations;
        if let Some(owner) = self
            .owner
            .filter(|owner| owner != group && no_migration_since)
        {
            return Err(CheckError::in_group(
                *group,
                format!(
                    "a {mode} read is misrouted: group {group} responds for {key}, which is in group {owner}"
                ),
            ));
        }
        if revision < *min_revision {
            return Err(CheckError::in_group(
                *group,
                format!(
                    "a {mode} read is stale: {key} has revision {revision} in group {group}, but had revision \
                 {min_revision} before"
                ),
            ));
        }
        Ok(())
    }
}

/// A reader's client ID. The readers' IDs follow those of the writers.
fn client(reader: usize) -> u64 {
    WRITER_CLIENTS + 1 + reader as u64
}
