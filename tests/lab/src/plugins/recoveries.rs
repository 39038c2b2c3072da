//! An operator who runs `raftwerk range recover` for ranges that have lost their quorum, and reruns it after
//! an interruption. The lost nodes may return at any time. The `ledger` plug-in checks the restored keys.

mod checks;
mod driver;
mod task;

use super::backups::Backup;
use super::ledger::awaits_keys;
use crate::runner::{CheckError, Context, Phase, Plugin, Source, Streams};
use driver::PlannedStore;
use raftwerk_disk::recover::range::RecoverySource;
use raftwerk_sim::Stream;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use std::collections::BTreeMap;
use task::Task;

/// The average number of ticks between checks for lost ranges.
const MEAN_INTERVAL: u64 = 16;
/// A range that has used more replica IDs than this is not recovered, because it would run out of IDs.
const MAX_REPLICAS: u64 = 9;

pub struct Recoveries {
    /// The state and the running command of each group.
    ranges: BTreeMap<GroupId, (RangeState, Option<Task>)>,
    rng: Stream,
}

/// The recovery state of a range. It outlives a command, whose proposal may commit after the
/// command has given up.
#[derive(Default)]
struct RangeState {
    /// The keys and leases that the last `range recover` command planned to import.
    planned: Option<PlannedStore>,
    /// The backup, or the download of a surviving replica, that this plan was made from.
    file: Option<Backup>,
    /// The coverage counter to increment when the recovery completes. It names the source of the
    /// data.
    completion_counter: &'static str,
    /// The keys that the lost group rejected because they had migrated away.
    migrated_keys: Vec<&'static str>,
    /// How often the range's Raft group has been replaced.
    recoveries: u64,
    /// Whether the new group is still empty, because no import has finished.
    awaits_keys: bool,
}

impl Plugin for Recoveries {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for (group, (state, _)) in &mut self.ranges {
            state.follow(cx, *group)?;
        }
        cx.expected.update(&cx.cluster)?;
        // Now and then look for lost ranges, if the operator's view of the range map is current.
        if self.rng.below(MEAN_INTERVAL) == 0
            && cx.cluster.view().map.generation == cx.cluster.map().generation
        {
            for range in &cx.cluster.map().ranges {
                self.maybe_start(cx, range);
            }
        }
        for (state, running) in self.ranges.values_mut() {
            if let Some(task) = running
                && task.poll(cx, state)?.is_ready()
            {
                *running = None;
            }
        }
        Ok(())
    }

    fn is_idle(&self, _: &Context) -> bool {
        let mut ranges = self.ranges.values();
        ranges.all(|(state, task)| !state.awaits_keys && task.is_none())
    }
}

impl Recoveries {
    pub fn new(streams: &mut Streams) -> Recoveries {
        Recoveries {
            ranges: BTreeMap::new(),
            rng: streams.claim(Source::Recoveries),
        }
    }

    /// Starts a recovery if the range needs one. The range is restored from a surviving replica or
    /// a backup, or starts empty.
    fn maybe_start(&mut self, cx: &Context, range: &KeyRange) {
        let view = cx.cluster.view();
        let rng = &mut self.rng;
        let (state, task) = self.ranges.entry(range.group).or_default();
        if task.is_some() || !(state.awaits_keys || may_replace(cx, range)) {
            return;
        }
        // If the range already has a new, empty group, an earlier `range recover` command was
        // interrupted before it imported the keys. Run it again with the same data.
        let source = if state.awaits_keys {
            state
                .file
                .clone()
                .map_or(RecoverySource::Empty, RecoverySource::Backup)
        } else {
            let mut nodes = range.replicas.iter().map(|replica| replica.node);
            let has_survivor = nodes.any(|node| view.health(node).is_alive());
            let index = rng.below(cx.backups.len().max(1) as u64) as usize;
            match cx.backups.get(index) {
                Some(backup) if !has_survivor || rng.below(3) == 0 => {
                    RecoverySource::Backup(backup.clone())
                }
                _ if has_survivor => RecoverySource::Survivors,
                _ => RecoverySource::Empty,
            }
        };
        *task = Some(driver::start(
            view.clone(),
            range.clone(),
            source,
            rng.bits(),
        ));
    }
}

/// Whether the range has lost its quorum, and may be recovered now.
fn may_replace(cx: &Context, range: &KeyRange) -> bool {
    cx.phase == Phase::Faults
        && range.last_replica <= ReplicaId(MAX_REPLICAS)
        && cx.cluster.view().has_lost_majority(range)
}

impl RangeState {
    /// Follows a recovery, which replaces a range's lost Raft group with an empty one, and then
    /// imports keys. Tells the other plug-ins about the replacement, and checks the new group after
    /// the import.
    fn follow(&mut self, cx: &mut Context, group: GroupId) -> Result<(), CheckError> {
        let cluster = &cx.cluster;
        let map = cx.cluster.map();
        let range = map.group(group);
        // A higher recovery count in the map means that a new, empty group has replaced the lost
        // one. The second branch runs once that group has imported its keys.
        if let Some(range) = range.filter(|range| range.recoveries > self.recoveries) {
            self.recoveries = range.recoveries;
            self.awaits_keys = true;
            // Expect the planned keys, unless the range's bounds or its incoming migration have
            // changed since the planning.
            let planned = self.planned.as_ref().filter(|planned| planned.fits(map));
            let items = planned.map_or_default(|planned| planned.items.clone());
            cx.expected.recover(cluster, group, items);
            cx.recovered.push(group);
            let migration = map.migration.as_ref();
            let is_migrating = migration
                .is_some_and(|migration| [migration.source, migration.target].contains(&group));
            cx.count("recoveries.during_migration", is_migrating.into());
        } else if self.awaits_keys && !range.is_some_and(|range| awaits_keys(cluster, range)) {
            // The recovery has imported the keys into the new group.
            self.awaits_keys = false;
            checks::check_revision(cluster, group)?;
            checks::check_rejects_migrated_keys(cluster, group, &self.migrated_keys)?;
            let keys = self
                .planned
                .as_ref()
                .map_or(0, |planned| planned.items.len());
            cx.count("recoveries.keys_restored", keys as u64);
            cx.count(self.completion_counter, 1);
        }
        Ok(())
    }
}
