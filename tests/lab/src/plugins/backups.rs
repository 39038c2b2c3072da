//! Takes whole-cluster backups with the server's algorithm.
//!
//! A backup must contain each key once, and must equal the expected state at some instant between its start and end.

use super::{BACKUP_CLIENT, ledger::all_items};
use crate::runner::{CheckError, Context, Phase, Plugin, Source, Streams};
use raftwerk_core::{Span, Time};
use raftwerk_disk::backup::{BackupError, BackupHeader, SavedRange, keep_owned_keys, min_revision};
use raftwerk_disk::recover::plan::{SavedStore, Visitor};
use raftwerk_kv::{KeyValue, Lease, Payload, Store};
use raftwerk_node::backup::{BackupRounds, RoundStep};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Op, OperationOutcome, Stream};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::RangeMap;
use std::collections::BTreeMap;

/// The average number of ticks between backups.
const MEAN_INTERVAL: u64 = 60;
/// The longest write pause, in microseconds.
const MAX_PAUSE: u64 = 200_000;
/// The timeout for all rounds of a backup, in microseconds.
const TIMEOUT: u64 = 1_500_000;
/// The number of backups kept for recoveries.
const MAX_KEPT: usize = 4;

/// A backup file.
#[derive(Clone)]
pub struct Backup {
    pub header: BackupHeader,
    pub store: Store,
    /// The ranges that the header lists.
    pub ranges: Vec<Backup>,
}

impl Backup {
    pub fn new(head: BackupHeader, store: Store) -> Backup {
        Backup {
            header: head,
            store,
            ranges: Vec::new(),
        }
    }
}

impl SavedStore for Backup {
    fn revision(&self) -> u64 {
        self.store.revision()
    }

    fn leases(&self) -> Vec<Lease> {
        self.store.leases().collect()
    }

    fn scan(&self, visit: Visitor) -> Result<(), BackupError> {
        SavedStore::scan(&self.store, visit)
    }
}

/// A client that takes backups one at a time.
pub struct Backups {
    running: Option<BackupInProgress>,
    rng: Stream,
}

/// A backup in progress. Each round reads the store of every Raft group. The backup is consistent
/// once two consecutive rounds have read the same revisions, which `rounds` detects.
struct BackupInProgress {
    /// The coordinating node.
    node: NodeId,
    map: RangeMap,
    rounds: BackupRounds,
    /// The round that is running or about to start.
    step: RoundStep,
    /// When the next round starts.
    next_round_at: u64,
    deadline: u64,
    /// The workload is paused until this time.
    paused_until: u64,
    /// The reads of this round. A confirmation is a round that reads only `main`.
    reads: Vec<Read>,
    /// The store of each group, as the last complete round read it.
    copies: Vec<(GroupId, Store)>,
    /// Every state that the cluster's keys had during the backup.
    expected_states: Vec<BTreeMap<Payload, KeyValue>>,
    /// The value of `cx.expected.version` when the last of `expected_states` was recorded.
    recorded_version: Option<u64>,
}

/// A linearizable read of one group's whole store.
struct Read {
    group: GroupId,
    is_sent: bool,
    copy: Option<Store>,
}

#[derive(Clone, Copy, PartialEq)]
enum BackupStatus {
    Running,
    Succeeded,
    Abandoned,
}

impl Plugin for Backups {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        if cx.phase != Phase::Faults {
            return Ok(());
        }
        let Some(mut running) = self
            .running
            .take()
            .or_else(|| self.maybe_start(&cx.cluster))
        else {
            return Ok(());
        };
        // Remember each state of the cluster's keys, because the backup must equal one of them.
        if running.recorded_version != Some(cx.expected.version) {
            running.recorded_version = Some(cx.expected.version);
            running.expected_states.push(cx.expected.items());
        }
        let status = running.advance(&mut cx.cluster, BACKUP_CLIENT);
        // A round may request a pause in writes. Simulate that by stopping the background load.
        let is_paused = status == BackupStatus::Running && cx.cluster.now() < running.paused_until;
        cx.cluster
            .act(Event::Load(if is_paused { 0 } else { cx.load_rate }))?;
        match status {
            BackupStatus::Running => self.running = Some(running),
            BackupStatus::Abandoned => cx.count("backups.abandoned", 1),
            BackupStatus::Succeeded => Backups::complete(cx, running)?,
        }
        Ok(())
    }
}

impl Backups {
    pub fn new(streams: &mut Streams) -> Backups {
        Backups {
            running: None,
            rng: streams.claim(Source::Backups),
        }
    }

    /// Occasionally starts a backup, coordinated by a random node.
    fn maybe_start(&mut self, cluster: &Cluster) -> Option<BackupInProgress> {
        if self.rng.below(MEAN_INTERVAL) > 0 {
            return None;
        }
        let index = self.rng.below(cluster.nodes().count() as u64) as usize;
        let (node, _) = cluster.nodes().nth(index)?;
        let now = cluster.now();
        let map = cluster.view_of(node).map.clone();
        let rounds = BackupRounds::new(map.clone(), Span(MAX_PAUSE), Time(now + TIMEOUT));
        let mut running = BackupInProgress {
            node,
            map,
            rounds,
            step: RoundStep::FIRST,
            next_round_at: now,
            // `rounds` checks its timeout only between rounds. This later deadline also ends a
            // round in which some group never responds.
            deadline: now + 2 * TIMEOUT,
            paused_until: 0,
            reads: Vec::new(),
            copies: Vec::new(),
            expected_states: Vec::new(),
            recorded_version: None,
        };
        running.plan(now, RoundStep::FIRST);
        Some(running)
    }

    /// Assembles and checks a finished backup, and keeps it for recoveries.
    fn complete(cx: &mut Context, running: BackupInProgress) -> Result<(), CheckError> {
        let map = running.map;
        // While keys migrate between two Raft groups, both stores may hold them. Keep those keys
        // only in the store of the group that owns them according to the range map.
        let mut stores = running.copies;
        for (group, store) in &mut stores {
            let owns_migrating_keys = running.rounds.owns_staged_keys(*group);
            keep_owned_keys(store, |_| owns_migrating_keys, min_revision(&map, *group));
        }
        check(&stores, &running.expected_states)?;
        cx.count("backups.completed", 1);
        cx.count("backups.during_migration", map.migration.is_some().into());
        if cx.backups.len() == MAX_KEPT {
            cx.backups.remove(0);
        }
        // The first store is that of `main`, and the ranges follow in map order.
        let (_, main_store) = stores.remove(0);
        let mut backup = Backup::new(BackupHeader::default(), main_store);
        for (range, (_, store)) in map.ranges.iter().zip(stores) {
            let saved = SavedRange::new(&map, range, store.revision(), store.keys() as u64);
            backup.header.ranges.push(saved);
            backup
                .ranges
                .push(Backup::new(BackupHeader::default(), store));
        }
        cx.backups.push(backup);
        Ok(())
    }
}

impl BackupInProgress {
    /// Advances the reads of the current round, and starts the next round once all have completed.
    fn advance(&mut self, cluster: &mut Cluster, client: u64) -> BackupStatus {
        let now = cluster.now();
        if self.step == RoundStep::TimedOut || now > self.deadline {
            return BackupStatus::Abandoned;
        }
        if now < self.next_round_at {
            return BackupStatus::Running;
        }
        // A round may start a write pause. Clear the flag, so that it starts only once.
        if let RoundStep::Round { pauses_writes, .. } = &mut self.step
            && *pauses_writes
        {
            *pauses_writes = false;
            self.paused_until = now + MAX_PAUSE;
        }
        for read in &mut self.reads {
            read.advance(cluster, self.node, client);
        }
        if self.reads.iter().any(|read| read.copy.is_none()) {
            return BackupStatus::Running;
        }
        // Every group has responded, so this round is complete.
        let copies = self.reads.drain(..);
        let copies: Vec<_> = copies
            .filter_map(|read| Some((read.group, read.copy?)))
            .collect();
        // The final round, `Confirm`, reads only `main`, the group that stores the range map. The
        // backup succeeds if the map at the time of that read is still valid for the copied stores.
        if self.step == RoundStep::Confirm {
            let read_index = cluster.group(MAIN).read_at(client);
            let current_map = cluster.map_at(read_index);
            return match self.rounds.is_valid_for(current_map) {
                true => BackupStatus::Succeeded,
                false => BackupStatus::Abandoned,
            };
        }
        let revisions = copies.iter().map(|(_, store)| store.revision()).collect();
        let next = self.rounds.after_round(Time(now), revisions);
        self.copies = copies;
        self.plan(now, next);
        self.advance(cluster, client)
    }

    /// Schedules the reads for the next round.
    fn plan(&mut self, now: u64, next: RoundStep) {
        let mut groups = vec![MAIN];
        if let RoundStep::Round { pause, .. } = next {
            groups.extend(self.map.ranges.iter().map(|range| range.group));
            self.next_round_at = now + pause.0;
        } else {
            // The stores have been copied, or the backup has timed out. Let writes resume.
            self.paused_until = 0;
        }
        let read = |group| Read {
            group,
            is_sent: false,
            copy: None,
        };
        self.step = next;
        self.reads = groups.into_iter().map(read).collect();
    }
}

impl Read {
    /// Retries until a leader responds.
    fn advance(&mut self, cluster: &mut Cluster, node: NodeId, client: u64) {
        if self.copy.is_some() || !cluster.group(self.group).is_idle(client) {
            return;
        }
        if self.is_sent {
            self.copy = self.served_store(cluster, client);
        }
        if self.copy.is_none() {
            let leader = cluster.group(self.group).newest_leader().unwrap_or(1);
            // Normally the leader serves the read. Mutation testing can inject a bug that makes
            // `read_path` return `None`. The backup then reads the coordinating node's own replica,
            // which may be stale.
            let (mode, replica) = if BackupRounds::read_path().is_none() {
                (ReadMode::Stale, node)
            } else {
                (ReadMode::Leader, NodeId(leader))
            };
            // Only the timing of the read matters, because `served_store` copies the whole store.
            let key = "#backup".to_string();
            self.is_sent = cluster.send_request(
                self.group,
                client,
                replica.main_replica(),
                Op::Get { key, mode },
            );
        }
    }

    /// Copies the store of the replica that served the client's last read. Returns `None` if the
    /// read must be repeated.
    ///
    /// The copy is taken a little after the read. The replica may have applied more entries by
    /// then, which is harmless. But a replica that has restarted may be behind the read, and is not
    /// copied.
    fn served_store(&self, cluster: &Cluster, client: u64) -> Option<Store> {
        let world = cluster.group(self.group);
        let last = world.last_operation(client)?;
        let read_index = world.read_at(client);
        let OperationOutcome::Read { .. } = last.outcome else {
            return None;
        };
        let has_restarted = world.raft(last.node)?.view().applied().0 < read_index;
        let store = world.store(last.node)?;
        (!has_restarted && !store.is_importing()).then(|| store.clone())
    }
}

/// Checks that the stores together equal one of the states that the keys had during the backup.
fn check(
    stores: &[(GroupId, Store)],
    expected_states: &[BTreeMap<Payload, KeyValue>],
) -> Result<(), CheckError> {
    let mut saved = BTreeMap::new();
    for item in stores.iter().flat_map(|(_, store)| all_items(store)) {
        if let Some(other) = saved.insert(item.key.clone(), item) {
            return Err(format!("a backup has a key twice: {other:?}").into());
        }
    }
    if expected_states.contains(&saved) {
        return Ok(());
    }
    // The backup is inconsistent. The rest of this function only looks for two keys that show why.
    // For example, clients write `a` and then `b`, and the backup has the old `a` with the new `b`.
    // Then `b` is `written_last`, and `a` is `overwritten_first`. Each variable holds a position in
    // `expected_states` and the key's name.
    let mut written_last = (0, None);
    let mut overwritten_first = (expected_states.len(), None);
    for key in expected_states
        .iter()
        .chain([&saved])
        .flat_map(BTreeMap::keys)
    {
        // Find the first and the last state in which the key had its saved value.
        let is_as_saved = |state: &BTreeMap<_, _>| state.get(key) == saved.get(key);
        let first = expected_states.iter().position(is_as_saved);
        let Some((first, last)) = first.zip(expected_states.iter().rposition(is_as_saved)) else {
            return Err(CheckError::from(match saved.get(key) {
                Some(item) => format!("a backup has a value of another time: {item:?}"),
                None => format!("a backup lacks a key: {:?}", expected_states[0].get(key)),
            }));
        };
        let name = Some(String::from_utf8_lossy(key));
        written_last = written_last.max((first, name.clone()));
        overwritten_first = overwritten_first.min((last, name));
    }
    Err(CheckError::from(match (written_last, overwritten_first) {
        // The saved value of the key `earlier` was current up to state `last`, and overwritten in
        // the next state. The saved value of the key `later` was written only after that, in state
        // `first`.
        ((first, Some(later)), (last, Some(earlier))) if first > last + 1 => {
            format!(
                "a backup has a later write, to {later}, and lacks an earlier one, to {earlier}"
            )
        }
        _ => format!("a backup matches no single point in time: {saved:?}"),
    }))
}
