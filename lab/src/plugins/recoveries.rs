//! Recovers ranges that have lost their quorum, as `raftwerk range recover` does: from the best survivor,
//! from a backup, or empty. The lost nodes may return at any time.
//!
//! The range must continue above every revision of its lost groups. The ledger checks that its keys arrive.

mod checks;
mod content;

use super::RECOVERY_CLIENT;
use super::backups::Backup;
use super::ledger::{Ledger, awaits_keys};
use crate::runner::{Context, Phase, Plugin};
use content::{Content, save_best_survivor};
use raftwerk_disk::backup::{Head, RevisionClock};
use raftwerk_kv::{Answer, Command, ImportStep, Keys, Store, StoreError};
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{Ending, Purpose, Stream, World};
use raftwerk_wire::ranges::KeyRange;
use std::collections::BTreeMap;
use std::time::Duration;

/// The average number of ticks between checks for lost ranges.
const RARITY: u64 = 16;
/// A range that has had more replicas is not recovered, since its world would run out of ids.
const MOST_REPLICAS: u64 = 9;
/// The Unix time at the start of a run.
const START: Duration = Duration::from_secs(1_800_000_000);
/// Keys in one step of an import.
const PIECE: usize = 4;

pub struct Recoveries {
    /// By group. A proposal may be committed long after it was made, so its plan stays.
    plans: BTreeMap<u32, Plan>,
    rng: Stream,
}

#[derive(Default)]
struct Plan {
    content: Content,
    is_from_backup: bool,
    is_in_migration: bool,
    /// The keys that the lost group rejected because they had migrated away.
    fenced: Vec<&'static str>,
    /// How many recoveries of the range the operator has seen.
    recoveries: u64,
    /// What the new group has yet to execute, last first; and whether the next step was sent.
    steps: Vec<Command>,
    is_sent: bool,
}

impl Plugin for Recoveries {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        self.start_imports(cx);
        cx.ledger.follow(&cx.cluster)?;
        self.restore(&mut cx.cluster)?;
        if cx.phase == Phase::Faults {
            self.maybe_recover(&mut cx.cluster, &cx.ledger, &cx.backups)?;
        }
        Ok(())
    }

    fn is_idle(&self, _: &Context) -> bool {
        self.plans.values().all(|plan| plan.steps.is_empty())
    }
}

impl Recoveries {
    pub fn new(seed: u64) -> Recoveries {
        Recoveries {
            plans: BTreeMap::new(),
            rng: Stream::new(seed, Purpose::Ranges, 8),
        }
    }

    /// Now and then, asks the leader of `main` to replace a group that has lost its majority.
    fn maybe_recover(
        &mut self,
        cluster: &mut Cluster,
        ledger: &Ledger,
        backups: &[Backup],
    ) -> Result<(), String> {
        if self.rng.below(RARITY) > 0 {
            return Ok(());
        }
        let view = cluster.view();
        let is_lost =
            |it: &&KeyRange| it.last_replica <= MOST_REPLICAS && view.has_lost_majority(it);
        if view.map.generation == cluster.map().generation
            && let Some(leader) = view.leader
            && let Some(range) = view.map.ranges.iter().find(is_lost)
            && let Ok(next) = view.recover(range)
        {
            self.plan(cluster, ledger, range, backups)?;
            cluster.propose(leader, next);
        }
        Ok(())
    }

    fn plan(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        range: &KeyRange,
        backups: &[Backup],
    ) -> Result<(), String> {
        let (view, plan) = (cluster.view(), self.plans.entry(range.group).or_default());
        let state = view.map.hand_over.as_ref();
        plan.is_in_migration =
            state.is_some_and(|it| [it.source, it.target].contains(&range.group));
        // An interrupted recovery is run again with its file.
        if !plan.steps.is_empty() {
            return Ok(());
        }
        let backup = backups.get(self.rng.below(backups.len().max(1) as u64) as usize);
        let survivor = save_best_survivor(cluster, range)?;
        let backup = backup.filter(|_| survivor.is_none() || self.rng.below(3) == 0);
        plan.is_from_backup = backup.is_some();
        plan.fenced = cluster.storm_keys().to_vec();
        plan.fenced
            .retain(|key| rejection(cluster, range.group, key) == Some(StoreError::Moved));
        plan.content = Content::plan(cluster, range, backup.or(survivor.as_ref()))?;
        match backup {
            Some(_) => Ok(()),
            None => plan.content.check(
                cluster,
                ledger,
                range,
                survivor.as_ref().map(|it| &it.store),
            ),
        }
    }

    /// Starts an import for each range that got a new group in the last tick.
    fn start_imports(&mut self, cx: &mut Context) {
        for (group, plan) in &mut self.plans {
            let cluster = &cx.cluster;
            let range = cluster.map().group(*group);
            let Some(range) = range.filter(|it| it.recoveries > plan.recoveries) else {
                continue;
            };
            (plan.recoveries, plan.is_sent) = (range.recoveries, false);
            plan.steps = import(cluster, range, &plan.content);
            cx.ledger
                .recover(cluster, *group, plan.content.items.clone());
            cx.recovered.push(*group);
            cx.count("recoveries.from_backup", plan.is_from_backup.into());
            cx.count("recoveries.from_survivors", (!plan.is_from_backup).into());
            cx.count("recoveries.during_migration", plan.is_in_migration.into());
        }
    }

    /// Sends the next step of each import.
    fn restore(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        for (group, plan) in self.plans.iter_mut().filter(|(_, it)| !it.steps.is_empty()) {
            let range = cluster.map().group(*group);
            if range.is_some_and(|range| awaits_keys(cluster, range)) {
                cluster.in_world(*group, |world| plan.send(world, RECOVERY_CLIENT))?;
            } else {
                plan.steps.clear();
                check_revision(cluster, *group)?;
                check_fence(cluster, *group, &plan.fenced)?;
            }
        }
        Ok(())
    }
}

impl Plan {
    fn send(&mut self, world: &mut World, client: u64) -> Result<(), String> {
        if !world.is_idle(client) {
            return Ok(());
        }
        let last = world.last_operation(client).filter(|_| self.is_sent);
        match last.map(|last| &last.ending) {
            Some(Ending::Written(Answer::Imported { .. })) => drop(self.steps.pop()),
            Some(Ending::Written(other)) => return Err(format!("a recovery gets {other:?}")),
            _ => {}
        }
        let next = self.steps.last().zip(world.leaders().next());
        self.is_sent = next.is_some();
        if let Some((step, leader)) = next {
            world.submit(client, leader.0, "#import", step.clone());
        }
        Ok(())
    }
}

/// The steps that give a new group its keys, last first.
fn import(cluster: &Cluster, range: &KeyRange, content: &Content) -> Vec<Command> {
    let add = |leases, items| ImportStep::Add { leases, items };
    let mut steps = vec![ImportStep::Begin, add(content.leases.clone(), Vec::new())];
    let pieces = content.items.chunks(PIECE);
    steps.extend(pieces.map(|piece| add(Vec::new(), piece.to_vec())));
    let now = START + Duration::from_micros(cluster.now());
    let head = Head::default();
    steps.push(ImportStep::Finish {
        keys: content.items.len() as u64,
        revision: RevisionClock::covering(content.revision).after_restore(
            &head,
            content.revision,
            now,
        ),
    });
    let fence = cluster.map().after_recovery(range);
    let command = |step| Command::Import { id: 1, step };
    steps.into_iter().rev().map(command).chain(fence).collect()
}

fn rejection(cluster: &Cluster, group: u32, key: &str) -> Option<StoreError> {
    let store = cluster.store_at(group, u64::MAX)?;
    store.check_keys(&Keys::One(key.as_bytes().into())).err()
}

/// A node with a stale range map may still send these keys to the group.
fn check_fence(cluster: &Cluster, group: u32, fenced: &[&str]) -> Result<(), String> {
    for key in fenced {
        if cluster.map().group_of(key.as_bytes()) != group
            && rejection(cluster, group, key).is_none()
        {
            return Err(format!(
                "a recovery drops a fence: group {group} accepts {key}"
            ));
        }
    }
    Ok(())
}

fn check_revision(cluster: &Cluster, group: u32) -> Result<(), String> {
    let changes = |group: raftwerk_sim::GroupView| {
        (0..)
            .map_while(|at| Some(group.model_change(at)?.revision))
            .max()
    };
    let lost = cluster.lost_worlds(group).flat_map(changes);
    let seen = lost.max().unwrap_or(0);
    match cluster.store_at(group, u64::MAX).map_or(0, Store::revision) {
        new if new <= seen => Err(format!(
            "group {group} goes on at revision {new}, but clients have seen {seen}"
        )),
        _ => Ok(()),
    }
}
