//! The saved stores from which a recovered range gets its keys, chosen as `raftwerk range recover` does.
//!
//! The result of saving the survivors must have every committed write that one of them has in its log. Of the
//! keys that a hand-over is bringing, none may be missing unless the operator is warned.

use super::backups::Backup;
use super::ledger::Ledger;
use raftwerk_core::{Index, Raft};
use raftwerk_disk::backup::{Head, best_survivor};
use raftwerk_disk::recover::LeaseCopies;
use raftwerk_disk::recover::plan::{Planner, Role, complete_keys, owned_keys};
use raftwerk_kv::{KeyValue, Keys, Lease, Store};
use raftwerk_node::unapplied::Unapplied;
use raftwerk_sim::GroupView;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ranges::{HandOver, KeyRange, without};

/// What a recovered range gets.
#[derive(Default)]
pub(super) struct Content {
    pub leases: Vec<Lease>,
    pub items: Vec<KeyValue>,
    pub revision: u64,
    /// The intervals about which the operator is warned.
    missing: Vec<Keys>,
}

impl Content {
    /// From the best survivor. If there is none, the keys of the range are given up.
    pub fn of_survivors(
        cluster: &Cluster,
        ledger: &Ledger,
        range: &KeyRange,
    ) -> Result<Content, String> {
        let (map, mut own) = (cluster.map(), best_of(cluster, range)?.unwrap_or_default());
        let ended = match own.applied() {
            0 => range.received,
            _ => own.ended_hand_over(),
        };
        own.forget_hand_overs(|key| map.group_of(key) == range.group);
        let mut planner = Planner::new(map, range.group);
        planner.add(Role::Own, complete_keys(map, range.group, ended), &own);
        let content = Content::planned(planner, cluster, range)?;
        content.check_survived(cluster, range, &own)?;
        // Until the survivor has received the keys, it cannot have deleted any of them.
        let has_received = map.hand_over.as_ref().is_some_and(|it| ended >= it.id);
        content.check_arriving(cluster, ledger, range, has_received.then_some(&own))?;
        Ok(content)
    }

    /// From a backup of the cluster, whose ranges may have had other bounds.
    pub fn of_backup(
        cluster: &Cluster,
        backup: &Backup,
        range: &KeyRange,
    ) -> Result<Content, String> {
        let mut planner = Planner::new(cluster.map(), range.group);
        for (group, store) in &backup.stores {
            let role = if backup.map.name_of(*group) == range.name {
                Role::Own
            } else {
                Role::Donor
            };
            planner.add(role, owned_keys(&backup.map, *group), store);
        }
        Content::planned(planner, cluster, range)
    }

    fn planned(
        planner: Planner<Store>,
        cluster: &Cluster,
        range: &KeyRange,
    ) -> Result<Content, String> {
        let (mut planner, donor) = (planner, &mut None);
        if let Some(state) = planner.pending_migration()
            && let Some((role, store)) = source_of(cluster, state)?
        {
            planner.add(role, state.parts(), donor.insert(store));
        }
        let (plan, mut items) = (planner.plan(), Vec::new());
        let scanned = plan.scan(&mut |item| {
            items.push(item.clone());
            Ok(())
        });
        let leases = scanned.and_then(|()| plan.leases(&copies_for(cluster, range)));
        Ok(Content {
            leases: leases.map_err(|why| why.to_string())?,
            items,
            revision: plan.revision(),
            missing: plan.missing,
        })
    }

    /// Whether this write or a later one is restored. A leased key may be missing only if the survivor's
    /// log has deleted it since. Workloads delete no other keys.
    fn has(&self, item: &KeyValue, survivor: Option<&Store>) -> bool {
        let has_deleted =
            |store: &Store| store.revision() > item.mod_revision && store.get(&item.key).is_none();
        match self.items.iter().find(|it| it.key == item.key) {
            Some(restored) => restored.mod_revision >= item.mod_revision,
            None => item.lease != 0 && survivor.is_some_and(has_deleted),
        }
    }

    fn check_survived(
        &self,
        cluster: &Cluster,
        range: &KeyRange,
        survivor: &Store,
    ) -> Result<(), String> {
        let (group, world) = (range.group, cluster.world(range.group));
        let held = survivors(cluster, range).map(|(raft, _)| committed_in(world, raft));
        // An older key may have left the range and come back since.
        let last_step = cluster.store_at(group, u64::MAX).map_or(0, Store::applied);
        let indexes = last_step + 1..=held.max().unwrap_or(0);
        let changes = (0..).map_while(|at| world.model_change(at));
        let mut items = changes.filter_map(|it| it.after.filter(|_| indexes.contains(&it.index)));
        match items.find(|item| {
            cluster.map().group_of(&item.key) == group && !self.has(item, Some(survivor))
        }) {
            Some(item) => Err(format!(
                "a recovery loses a write that has survived: {item:?}"
            )),
            None => Ok(()),
        }
    }

    fn check_arriving(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        range: &KeyRange,
        survivor: Option<&Store>,
    ) -> Result<(), String> {
        let parts = cluster.map().arriving_at(range.group).map(HandOver::parts);
        let promised = without(&parts.unwrap_or_default(), &self.missing);
        let is_promised = |item: &KeyValue| promised.iter().any(|keys| keys.contains(&item.key));
        match ledger
            .travelling()
            .find(|item| is_promised(item) && !self.has(item, survivor))
        {
            Some(item) => Err(format!("a recovery loses a key of its hand-over: {item:?}")),
            None => Ok(()),
        }
    }
}

/// The source of a migration: a replica that has sealed the keys, or else the best one.
fn source_of(cluster: &Cluster, state: &HandOver) -> Result<Option<(Role, Store)>, String> {
    let is_sealed = |store: &&Store| store.piece(state.id, Default::default(), 0).is_some();
    let (sealed, best) = match cluster.map().group(state.source) {
        Some(source) => {
            let mut stores = survivors(cluster, source).map(|(_, store)| store);
            (stores.find(is_sealed), best_of(cluster, source)?)
        }
        None => (newest_of_main(cluster).filter(is_sealed), None),
    };
    let role = sealed.map_or(Role::Partial, |_| Role::Sealed);
    Ok(sealed.cloned().or(best).map(|mut store| {
        store.forget_hand_overs(|_| true);
        (role, store)
    }))
}

/// The leases of the other groups that have a running replica.
fn copies_for(cluster: &Cluster, range: &KeyRange) -> LeaseCopies {
    let others = cluster
        .map()
        .ranges
        .iter()
        .filter(|it| it.group != range.group);
    let down = others
        .clone()
        .filter(|it| cluster.view().has_lost_majority(it));
    let stores =
        others.filter_map(|other| survivors(cluster, other).next().map(|(_, store)| store));
    let leases = newest_of_main(cluster)
        .into_iter()
        .chain(stores)
        .flat_map(Store::leases);
    LeaseCopies {
        leases: leases.collect(),
        unavailable: down.map(|it| it.group).collect(),
    }
}

/// The store that the leader of `main` would save.
fn newest_of_main(cluster: &Cluster) -> Option<&Store> {
    let stores = cluster
        .nodes()
        .filter_map(|(id, _)| cluster.world(0).store(id));
    stores.max_by_key(|store| store.applied())
}

/// The replicas of a range that can be saved.
pub(super) fn survivors<'a>(
    cluster: &'a Cluster,
    range: &'a KeyRange,
) -> impl Iterator<Item = (&'a Raft, &'a Store)> {
    let (view, world) = (cluster.view(), cluster.world(range.group));
    let alive = range
        .replicas
        .iter()
        .filter(|it| view.health(it.node).is_alive());
    let running = alive.filter_map(|it| world.raft(it.id).zip(world.store(it.id)));
    running.filter(|(raft, _)| Unapplied::of(raft.view()).is_some())
}

/// Saves each of them with its whole log, and returns the store of the best.
fn best_of(cluster: &Cluster, range: &KeyRange) -> Result<Option<Store>, String> {
    let mut saved = Vec::new();
    for (raft, store) in survivors(cluster, range) {
        let (mut log, mut store) = (
            Unapplied::of(raft.view()).unwrap_or_default(),
            store.clone(),
        );
        log.apply(&mut store, false)?;
        let head = Head {
            last_term: log.last().map(|last| last.term.0),
            last_index: log.last().map(|last| last.index.0),
            ..Head::default()
        };
        if !store.is_importing() {
            saved.push((head, store));
        }
    }
    Ok(best_survivor(&saved).map(|(_, store)| store.clone()))
}

/// The last committed entry in the log of a replica, whether or not that knows of the commit.
fn committed_in(world: GroupView, raft: &Raft) -> u64 {
    let view = raft.view();
    let term_at = |index| view.term_at(Index(index)).map(|term| term.0);
    let mut unknown = view.commit().0 + 1..=view.last().index.0;
    let last = unknown.rfind(|index| term_at(*index) == world.committed_term(*index));
    last.unwrap_or(view.commit().0)
}
