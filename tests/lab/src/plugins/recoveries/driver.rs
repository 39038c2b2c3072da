//! Connects the recovery procedure to simulated replicas, in place of HTTP, files and a terminal.

use super::checks::rejection;
use super::may_replace;
use super::task::{Handle, Task};
use crate::plugins::RECOVERY_CLIENT;
use crate::plugins::backups::Backup;
use crate::runner::CheckError;
use raftwerk_core::Raft;
use raftwerk_disk::backup::{BackupHeader, BackupSource, RevisionClock, import_chunks};
use raftwerk_disk::recover::LeaseCopies;
use raftwerk_disk::recover::plan::{Plan, Planner};
use raftwerk_disk::recover::range::{
    Driver, Loss, RangeRecoveryError, RecoverySource, ReplicaUnavailable, Saved, recover,
};
use raftwerk_kv::{Command, CommandResult, ImportStep, KeyValue, Keys, Lease, Store, StoreError};
use raftwerk_node::node::MAIN;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{OperationOutcome, Purpose, Stream};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{KeyMigration, KeyRange, RangeMap, RangesView};
use std::rc::Rc;
use std::time::Duration;

/// The Unix time at the start of a run.
const START: Duration = Duration::from_hours(500000);
/// The import chunk size, which fits about four keys.
const CHUNK_BYTES: u64 = 200;
/// The longest wait at the confirmation prompt, and the timeout for a new map, in microseconds.
const MAX_PROMPT: u64 = 500_000;
const PROPOSAL_TIMEOUT: u64 = 500_000;

/// The keys and leases that `range recover` plans to import into a range's new Raft group.
#[derive(Clone)]
pub struct PlannedStore {
    /// The range and its incoming migration, as the command saw them.
    pub range: KeyRange,
    pub migration: Option<u64>,
    pub leases: Vec<Lease>,
    pub items: Vec<KeyValue>,
    revision: u64,
    /// The key intervals that cannot be restored. The command warns the operator about them.
    pub reported_as_lost: Vec<Keys>,
}

impl PlannedStore {
    /// Whether this store was planned for the keys that the range owns in `map`.
    pub fn fits(&self, map: &RangeMap) -> bool {
        let group = self.range.group;
        map.group(group).map(KeyRange::keys) == Some(self.range.keys())
            && matches_incoming_migration(map, group, self.migration)
    }
}

/// Whether a plan that was made during `migration` is still valid for the group: either no keys are
/// migrating into the group now, or the same migration is still running.
fn matches_incoming_migration(map: &RangeMap, group: GroupId, migration: Option<u64>) -> bool {
    map.incoming_migration(group)
        .is_none_or(|incoming| Some(incoming.id) == migration)
}

/// Why the command ended early.
enum RecoveryAbort {
    Interrupted,
    Violation(CheckError),
}

/// Starts one run of the command, with `--accept-loss`.
pub(super) fn start(
    view: RangesView,
    range: KeyRange,
    source: RecoverySource<Backup>,
    seed: u64,
) -> Task {
    let handle = Handle::default();
    let view = Rc::new(view);
    let source = Rc::new(source);
    let mut recovery = Recovery {
        sim: handle.clone(),
        view: Rc::clone(&view),
        range: range.clone(),
        source: Rc::clone(&source),
        file: None,
        lacks_migrating_keys: false,
        // The stream number is arbitrary, because each command has its own seed.
        rng: Stream::new(seed, Purpose::Ranges, 8),
    };
    let future = Box::pin(async move {
        match recover(&mut recovery, &view, &range, &source).await {
            Err(RangeRecoveryError::Driver(RecoveryAbort::Violation(violation))) => Err(violation),
            _ => Ok(()),
        }
    });
    Task { handle, future }
}

/// The simulated environment of one `range recover` command.
struct Recovery {
    sim: Handle,
    /// The range map and the health of the nodes, as the command saw them when it started.
    view: Rc<RangesView>,
    range: KeyRange,
    source: Rc<RecoverySource<Backup>>,
    /// The data to restore: a backup, or the download of a surviving replica.
    file: Option<Backup>,
    /// Whether `file` lacks the keys of a migration in progress.
    lacks_migrating_keys: bool,
    rng: Stream,
}

/// The I/O of `raftwerk range recover`, which replaces a range's Raft group after it has lost its
/// quorum. `self.sim` runs closures against the simulated cluster.
impl Driver for Recovery {
    type File = Backup;
    type Backup = Backup;
    type Staged = PlannedStore;
    type Output = ();
    type Error = RecoveryAbort;

    async fn members(&mut self) -> Result<Vec<NodeId>, RecoveryAbort> {
        let nodes = self
            .sim
            .with(|cx, _| cx.cluster.nodes().map(|(id, _)| id).collect());
        Ok(nodes.await)
    }

    /// Whether the command can still reach a node that the cluster considers lost. It never can,
    /// because the simulated operator is on the same side of any partition as the leader of `main`.
    async fn is_running(&mut self, _: NodeId) -> bool {
        false
    }

    /// Reads the group's shared leases, which have copies in other groups, from a random live replica.
    async fn shared_leases(&mut self, group: GroupId) -> Vec<Lease> {
        let choice = self.rng.bits() as usize;
        let store = self.sim.with(move |cx, _| {
            let cluster = &cx.cluster;
            let nodes = cx.cluster.nodes().map(|(id, _)| id);
            let alive = nodes.filter(|node| cluster.view().health(*node).is_alive());
            let replicas =
                Vec::from_iter(alive.filter_map(|node| replica_on(cluster, group, node)));
            let index = choice.checked_rem(replicas.len())?;
            let (_, store) = replicas[index];
            // Return the store as a backup of this replica would contain it.
            let source = BackupSource::new(store.clone(), Unapplied::default());
            let (_, saved_store) = source.finish(cluster.map(), group, BackupHeader::default());
            Some(saved_store)
        });
        let store = store.await;
        let leases = store.iter().flat_map(|store| store.leases());
        leases.filter(|lease| lease.copies.is_some()).collect()
    }

    /// Simulates the confirmation prompt. Half of the commands skip it, as with `--yes`. The others
    /// wait, so that the cluster state that they have read can become stale.
    async fn confirm(&mut self) -> Result<(), RecoveryAbort> {
        let wait = self.rng.below(2) * self.rng.below(MAX_PROMPT);
        let end = self.now().await + wait;
        self.sim
            .until(move |cx, _| (cx.cluster.now() >= end).then_some(Ok(())))
            .await
    }

    /// Accepts any loss of data, as with `--accept-loss`.
    fn accept(&mut self, _: Loss) -> Result<(), RecoveryAbort> {
        Ok(())
    }

    /// Downloads a node's replica of the range. If `incoming_migration` is set, downloads the node's
    /// replica of the group that the migrating keys come from instead.
    async fn save(
        &mut self,
        node: NodeId,
        incoming_migration: Option<&KeyMigration>,
    ) -> Result<Saved<Backup>, RecoveryAbort> {
        let group = incoming_migration.map_or(self.range.group, |migration| migration.source);
        let migration = incoming_migration.map(|migration| migration.id);
        self.sim
            .with(move |cx, _| save(&cx.cluster, group, node, migration))
            .await
    }

    fn open(&mut self, file: &Backup) -> Result<Backup, RecoveryAbort> {
        Ok(file.clone())
    }

    /// Passes the data to restore to the planner, and keeps a copy for the checks in `stage`.
    fn add_stores<'a>(
        &mut self,
        planner: &mut Planner<'a, Backup>,
        file: &'a Backup,
    ) -> Result<(), RecoveryAbort> {
        planner.add_backup(&file.header, file, &file.ranges);
        self.file = Some(file.clone());
        self.lacks_migrating_keys = planner.pending_migration().is_some();
        Ok(())
    }

    /// Collects the planned keys and leases, checks them, and remembers them for the final checks.
    async fn stage(
        &mut self,
        plan: &Plan<'_, Backup>,
        copies: &LeaseCopies,
    ) -> Result<PlannedStore, RecoveryAbort> {
        let group = self.range.group;
        let mut items = Vec::new();
        let scanned = plan.scan(&mut |item| {
            items.push(item.clone());
            Ok(())
        });
        let leases = scanned.and_then(|()| plan.leases(copies));
        let planned = PlannedStore {
            range: self.range.clone(),
            migration: self
                .view
                .map
                .incoming_migration(group)
                .map(|incoming| incoming.id),
            leases: leases.expect("the stores are in memory"),
            items,
            revision: plan.revision(),
            reported_as_lost: plan.missing.clone(),
        };
        planned
            .check_leases(&self.view, self.file.as_ref(), &copies.leases)
            .map_err(RecoveryAbort::Violation)?;
        // Check that the plan contains every key that the recovery must preserve. Skip this if the
        // keys come from a backup, which may be arbitrarily old, or if the range has changed since
        // the planning.
        let view = Rc::clone(&self.view);
        let source = Rc::clone(&self.source);
        let file = self.file.take();
        let lacks_migrating_keys = self.lacks_migrating_keys;
        let checked = self.sim.with(move |cx, state| {
            let cluster = &cx.cluster;
            // Without a backup, `file` is the downloaded store of a replica that has survived.
            let survivor = file.as_ref().map(|file| &file.store);
            if planned.fits(cluster.map()) && !matches!(*source, RecoverySource::Backup(_)) {
                if survivor.is_some() {
                    planned.check_survived(cluster, &view, survivor)?;
                }
                // The check excuses a migrating key that the survivor has deleted. A survivor that
                // never received the migrating keys would seem to have deleted them all, so it is
                // not passed to the check.
                let survivor_with_keys = survivor.filter(|_| !lacks_migrating_keys);
                planned.check_arriving(cluster, &cx.expected, survivor_with_keys)?;
            }
            // Remember which keys the lost Raft group rejects because they have migrated away,
            // since its replacement must reject them too. `awaits_keys` means that an earlier,
            // interrupted command has already done this and replaced the group.
            if !state.awaits_keys {
                let has_migrated_away =
                    |key: &&str| rejection(cluster, group, key) == Some(StoreError::Moved);
                state.migrated_keys = cluster.workload_keys().to_vec();
                state.migrated_keys.retain(has_migrated_away);
                state.completion_counter = match *source {
                    RecoverySource::Survivors => "recoveries.from_survivors",
                    RecoverySource::Backup(_) => "recoveries.from_backup",
                    RecoverySource::Empty => "recoveries.empty",
                };
            }
            cx.count("recoveries.reruns", state.awaits_keys.into());
            state.planned = Some(planned.clone());
            state.file = file.clone();
            Ok(planned.clone())
        });
        checked.await.map_err(RecoveryAbort::Violation)
    }

    /// Proposes a map with a new group for the range, and waits for it to commit.
    async fn replace_group(&mut self) -> Result<RangeMap, RecoveryAbort> {
        let group = self.range.group;
        let deadline = self.now().await + PROPOSAL_TIMEOUT;
        // `state.recoveries` counts how often the range's group has been replaced. The closure
        // returns the count to wait for, or `None` to give up.
        let proposed = self.sim.with(move |cx, state| {
            let view = cx.cluster.view();
            let range = view.map.group(group)?;
            if !may_replace(cx, range) {
                // Propose nothing. If an earlier, interrupted command has already created the new
                // group, continue with that group. Otherwise give up.
                return state.awaits_keys.then_some(state.recoveries);
            }
            let leader = view.leader?;
            let map = view.recover(range).ok()?;
            cx.cluster.propose_range_map(leader, map);
            Some(state.recoveries + 1)
        });
        let target_count = proposed.await.ok_or(RecoveryAbort::Interrupted)?;
        let committed = self.sim.until(move |cx, state| {
            if state.recoveries >= target_count {
                return Some(Ok(cx.cluster.map().clone()));
            }
            (cx.cluster.now() > deadline).then_some(Err(RecoveryAbort::Interrupted))
        });
        committed.await
    }

    /// Imports the planned keys and leases into the new group, in chunks.
    async fn import(
        &mut self,
        store: PlannedStore,
        migration: Option<u64>,
    ) -> Result<(), RecoveryAbort> {
        let group = self.range.group;
        let import_id = self.rng.within(1, 1 << 62);
        let map = self.sim.with(|cx, _| cx.cluster.map().clone()).await;
        let range = map
            .group(group)
            .filter(|_| matches_incoming_migration(&map, group, migration));
        let range = range.ok_or(RecoveryAbort::Interrupted)?;
        // First make the new group reject the keys that have migrated away.
        if let Some(reject_moved_keys) = map.after_recovery(range) {
            self.execute(range, reject_moved_keys).await?;
        }
        let import = |step| {
            self.execute(
                range,
                Command::Import {
                    id: import_id,
                    step,
                },
            )
        };
        import(ImportStep::Begin).await?;
        // `Begin` cancels any unfinished import of an earlier, interrupted command. So the range
        // will get this command's keys, and the checker must expect those.
        let items = store.items.clone();
        self.sim
            .with(move |cx, _| cx.expected.recover(&cx.cluster, group, items.clone()))
            .await;
        let key_count = store.items.len() as u64;
        for chunk in import_chunks::<RecoveryAbort>(
            &store.leases,
            store.items.into_iter().map(Ok),
            CHUNK_BYTES,
        ) {
            let (leases, items) = chunk?;
            import(ImportStep::Add { leases, items }).await?;
        }
        // The lost group may have reached a higher revision than the restored data has. The new
        // revision is derived from the wall clock, so that it exceeds every revision that clients
        // have seen.
        let now = START + Duration::from_micros(self.now().await);
        let clock = RevisionClock::covering(store.revision);
        let revision = clock.after_restore(&BackupHeader::default(), store.revision, now);
        import(ImportStep::Finish {
            keys: key_count,
            revision,
        })
        .await
    }
}

impl Recovery {
    async fn now(&self) -> u64 {
        self.sim.with(|cx, _| cx.cluster.now()).await
    }

    /// Sends a command to the range's new group, and retries until it is applied. Gives up if the group
    /// no longer awaits its keys, has been replaced again, or has lost its quorum too.
    async fn execute(&self, range: &KeyRange, command: Command) -> Result<(), RecoveryAbort> {
        let range = range.clone();
        let mut is_sent = false;
        let result = self.sim.until(move |cx, state| {
            if !state.awaits_keys || state.recoveries > range.recoveries || may_replace(cx, &range)
            {
                return Some(Err(RecoveryAbort::Interrupted));
            }
            let mut group = cx.cluster.group_mut(range.group);
            if !group.is_idle(RECOVERY_CLIENT) {
                return None;
            }
            // Return the result if the command was applied. Otherwise send it to the current
            // leader.
            let last = group.last_operation(RECOVERY_CLIENT).filter(|_| is_sent);
            if let Some(OperationOutcome::Written(result)) = last.map(|last| &last.outcome) {
                return Some(match result {
                    CommandResult::Imported { .. } => Ok(()),
                    // The `Begin` of an earlier, interrupted command was applied late, and has
                    // canceled this import.
                    CommandResult::Rejected(StoreError::NoSuchImport) => {
                        Err(RecoveryAbort::Interrupted)
                    }
                    other => Err(RecoveryAbort::Violation(
                        format!("a recovery gets {other:?}").into(),
                    )),
                });
            }
            let leader = group.leaders().next()?;
            group.submit(RECOVERY_CLIENT, leader.0, "#import", command.clone());
            is_sent = true;
            None
        });
        result.await
    }
}

/// A node's replica of a group, if it is running and a backup can be taken from it without a
/// quorum.
pub fn replica_on(cluster: &Cluster, group: GroupId, node: NodeId) -> Option<(&Raft, &Store)> {
    let id = match group {
        MAIN => node.main_replica(),
        _ => cluster.map().group(group)?.replica_on(node)?.id,
    };
    let world = cluster.group(group);
    // A backup includes the entries that the replica has not applied, so those must be available.
    Unapplied::of(world.raft(id.0)?.view())?;
    world.raft(id.0).zip(world.store(id.0))
}

/// Simulates `GET /v1/backup?read=stale&uncommitted=true` on a node.
fn save(
    cluster: &Cluster,
    group: GroupId,
    node: NodeId,
    migration: Option<u64>,
) -> Result<Saved<Backup>, RecoveryAbort> {
    let map = cluster.map();
    if migration.is_some() && migration != map.migration.as_ref().map(|current| current.id) {
        return Ok(Err(ReplicaUnavailable("the migration has ended".into())));
    }
    let Some((raft, store)) = replica_on(cluster, group, node) else {
        return Ok(Err(ReplicaUnavailable("it is not running".into())));
    };
    let unapplied = Unapplied::of(raft.view()).unwrap_or_default();
    let mut source = BackupSource::new(store.clone(), unapplied);
    if let Some(id) = migration {
        source.include_migration(id);
    }
    source
        .apply_log(group == MAIN)
        .map_err(|err| RecoveryAbort::Violation(err.to_string().into()))?;
    let head = BackupHeader {
        range: map.name_of(group).to_string(),
        ..BackupHeader::default()
    };
    Ok(match source.finish(map, group, head) {
        (_, store) if store.is_importing() => Err(ReplicaUnavailable("it is importing".into())),
        (head, store) => Ok((head.clone(), Backup::new(head, store))),
    })
}
