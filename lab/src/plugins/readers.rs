//! Reads through any node, however stale its range map is.
//!
//! A group checks its own reads, but cannot tell whether it was the right group to ask. A response must come
//! from the group that owned the key when the read started, unless the key migrated in between. It must
//! also be at least as new as every write or read of that key that had completed by then.

use crate::runner::{Context, Phase, Plugin, Source, Streams};
use raftwerk_kv::{Keys, Store};
use raftwerk_sim::ranges::{Cluster, OWN_CLIENTS};
use raftwerk_sim::{Ending, Op, Stream};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::ranges::DNS_PREFIX;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;

/// The number of concurrent reads.
const READERS: usize = 3;

/// A pending read.
struct Read {
    key: String,
    mode: ReadMode,
    /// The group that was asked.
    group: u32,
    /// The range that had the key at the start.
    owner: Option<u32>,
    /// The number of completed migrations at the start.
    switches: u64,
    /// The newest revision of the key that had been written or read by then.
    floor: u64,
}

/// The reading clients of a cluster, whose setup must have [`Readers::CLIENTS`].
pub struct Readers {
    /// Reads that were answered.
    pub answered: u64,
    /// Reads that a group rejected because it did not own the key.
    pub refused: u64,
    modes: Vec<ReadMode>,
    rng: Stream,
    waiting: [Option<Read>; READERS],
    /// The revision of the newest answer for each key.
    seen: BTreeMap<String, u64>,
}

impl Readers {
    /// The clients of every group: those of the cluster, then the readers.
    pub const CLIENTS: u64 = OWN_CLIENTS + READERS as u64;

    /// Each read uses one of these modes, and must be linearizable.
    #[must_use]
    pub fn new(streams: &mut Streams, modes: &[ReadMode]) -> Readers {
        Readers {
            answered: 0,
            refused: 0,
            modes: modes.to_vec(),
            rng: streams.claim(Source::Reads),
            waiting: Default::default(),
            seen: BTreeMap::new(),
        }
    }

    /// Uses every linearizable mode that the cluster has enabled.
    pub(crate) fn linearizable(streams: &mut Streams) -> Readers {
        use ReadMode::{Follower, Leader, Lease, Quorum};
        Readers::new(streams, &[Lease, Leader, Follower, Quorum])
    }

    fn maybe_begin(&mut self, cluster: &mut Cluster) {
        let up = cluster.nodes().filter(|(_, is)| *is == NodeCondition::Up);
        let up: Vec<u64> = up.map(|(id, _)| id).collect();
        if up.is_empty() || self.rng.below(2) == 0 {
            return;
        }
        let node = up[self.rng.below(up.len() as u64) as usize];
        let key = self.random_key(cluster);
        self.begin(cluster, node, key);
    }

    fn random_key(&mut self, cluster: &Cluster) -> String {
        if let keys @ [_, ..] = cluster.workload_keys() {
            return keys[self.rng.below(keys.len() as u64) as usize].to_string();
        }
        // The newest range twice as often: it is the one that old maps lack.
        let newest = cluster.map().ranges.len() as u64;
        let group = self.rng.below(newest + 2).min(newest) as u32;
        let range = cluster.map().group(group);
        let first = range.map_or(DNS_PREFIX, |range| &range.from);
        format!("{first}{}", self.rng.below(8))
    }

    /// Begins a read through a node, unless all readers are busy.
    pub fn begin(&mut self, cluster: &mut Cluster, node: u64, key: String) {
        let Some(at) = self.waiting.iter().position(Option::is_none) else {
            return;
        };
        let route = cluster.route(node, &key);
        let (group, replica) = (route.group, route.own.unwrap_or(route.leader));
        let owner = cluster.map().range_of(key.as_bytes());
        let written = cluster.receipt(&key).map_or(0, |it| it.revision);
        let read = Read {
            mode: self.modes[self.rng.below(self.modes.len() as u64) as usize],
            group,
            owner: owner.map(|range| range.group),
            switches: cluster.totals().switches,
            floor: written.max(self.seen.get(&key).copied().unwrap_or(0)),
            key,
        };
        self.send(cluster, at, replica, read);
    }

    /// A range was recovered, so its keys may have gone back.
    fn forget(&mut self, cluster: &Cluster, group: u32) {
        let is_own = |key: &str| cluster.map().group_of(key.as_bytes()) == group;
        self.seen.retain(|key, _| !is_own(key));
        for read in &mut self.waiting {
            read.take_if(|read| is_own(&read.key));
        }
    }

    /// Runs the cluster until every read has completed.
    ///
    /// # Errors
    /// The violation.
    pub fn wait(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        // A client gives up by itself, so this ends.
        while self.waiting.iter().any(Option::is_some) {
            cluster.tick();
            if let Some(violation) = cluster.violation() {
                return Err(violation.to_string());
            }
            self.check_responses(cluster)?;
        }
        Ok(())
    }

    fn read_every_range(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.wait(cluster)?;
        let nodes: Vec<u64> = cluster.nodes().map(|(id, _)| id).collect();
        for ranges in cluster.map().ranges.clone().chunks(READERS) {
            let wanted = self.answered + ranges.len() as u64;
            for range in ranges {
                let node = nodes[self.rng.below(nodes.len() as u64) as usize];
                self.begin(cluster, node, format!("{}0", range.from));
            }
            self.wait(cluster)?;
            if self.answered < wanted {
                let view = cluster.view();
                return Err(format!("a read after healing gets no response: {view:?}"));
            }
        }
        Ok(())
    }

    fn send(&mut self, cluster: &mut Cluster, at: usize, replica: u64, read: Read) {
        let (key, mode) = (read.key.clone(), read.mode);
        let asked = cluster.ask(read.group, client(at), replica, Op::Get { key, mode });
        self.waiting[at] = asked.then_some(read);
    }

    fn check_responses(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        (0..READERS).try_for_each(|at| self.end(cluster, at))
    }

    fn end(&mut self, cluster: &mut Cluster, at: usize) -> Result<(), String> {
        let has_ended = |read: &mut Read| cluster.world(read.group).is_idle(client(at));
        let Some(read) = self.waiting[at].take_if(has_ended) else {
            return Ok(());
        };
        let world = cluster.world(read.group);
        let last = world.last_operation(client(at));
        let Some(Ending::Read { item, .. }) = last.map(|last| &last.ending) else {
            return Ok(());
        };
        // As in the server, the checks follow the read: map and store are then as new as what was read.
        let (index, key) = (world.read_at(client(at)), read.key.as_bytes());
        let (store, keys) = (cluster.store_at(read.group, index), Keys::One(key.into()));
        let is_claimed = read.group == 0 && cluster.map_at(index).range_of(key).is_some();
        let refuses = |store: &Store| store.is_importing() || store.check_keys(&keys).is_err();
        if is_claimed || store.is_some_and(refuses) {
            self.refused += 1;
            let (group, replica) = match cluster.map().range_of(key) {
                Some(range) => (range.group, range.replicas[0].id),
                None => (0, cluster.world(0).newest_leader().unwrap_or(1)),
            };
            self.send(cluster, at, replica, Read { group, ..read });
            return Ok(());
        }
        let revision = item.as_ref().map_or(0, |item| item.mod_revision);
        read.check(cluster, revision)?;
        self.answered += 1;
        let seen = self.seen.entry(read.key).or_default();
        *seen = revision.max(*seen);
        Ok(())
    }
}

impl Plugin for Readers {
    fn install(&mut self, cx: &mut Context) {
        if !cx.cluster.world(0).setup().switches.lease_reads {
            self.modes.retain(|mode| *mode != ReadMode::Lease);
        }
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        for group in &cx.recovered {
            self.forget(&cx.cluster, *group);
        }
        self.check_responses(&mut cx.cluster)?;
        if cx.phase == Phase::Faults {
            self.maybe_begin(&mut cx.cluster);
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), String> {
        cx.count("reads.completed", self.answered);
        cx.count("reads.redirected", self.refused);
        self.read_every_range(&mut cx.cluster)
    }
}

impl Read {
    fn check(&self, cluster: &Cluster, revision: u64) -> Result<(), String> {
        let Read {
            key, group, floor, ..
        } = self;
        let (mode, has_stayed) = (self.mode.name(), cluster.totals().switches == self.switches);
        if let Some(owner) = self.owner.filter(|owner| owner != group && has_stayed) {
            return Err(format!(
                "a {mode} read is misrouted: group {group} responds for {key}, which is in group {owner}"
            ));
        }
        if revision < *floor {
            return Err(format!(
                "a {mode} read is stale: {key} has revision {revision} in group {group}, but had revision \
                 {floor} before"
            ));
        }
        Ok(())
    }
}

fn client(reader: usize) -> u64 {
    OWN_CLIENTS + 1 + reader as u64
}
