//! The saved stores from which a recovered range gets its keys, chosen as `raftwerk range recover` does.
//!
//! The result of saving the survivors must have every committed write that one of them has in its log. Of the
//! keys that a hand-over is bringing, none may be missing unless the operator is warned.

use super::backups::Backup;
use super::ledger::{Ledger, all_items};
use raftwerk_core::{Index, Raft};
use raftwerk_disk::backup::{Head, SavedLeases, best_survivor};
use raftwerk_kv::{KeyValue, Keys, Lease, Store};
use raftwerk_node::unapplied::Unapplied;
use raftwerk_sim::World;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ranges::{Donor, HandOver, KeyRange, range_keys, without};

/// What a recovered range gets.
#[derive(Default)]
pub(super) struct Content {
    pub leases: Vec<Lease>,
    pub items: Vec<KeyValue>,
    pub revision: u64,
    /// The intervals about which the operator is warned.
    missing: Vec<Keys>,
}

/// The store of the range itself with the intervals of which it has all keys, and those of other groups.
#[derive(Default)]
struct Stores {
    own: Store,
    complete: Vec<Keys>,
    donors: Vec<(Donor, Store)>,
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
        let bounds = map.complete_in(range, ended).into_iter();
        let stores = Stores {
            own,
            complete: bounds
                .flat_map(|(from, to)| range_keys(&from, &to))
                .collect(),
            donors: Vec::new(),
        };
        let content = stores.gather(cluster, range)?;
        content.check_survived(cluster, range)?;
        content.check_arriving(cluster, ledger, range)?;
        Ok(content)
    }

    /// From a backup of the cluster, whose ranges may have had other bounds.
    pub fn of_backup(
        cluster: &Cluster,
        backup: &Backup,
        range: &KeyRange,
    ) -> Result<Content, String> {
        let (mut stores, mut rest) = (Stores::default(), vec![Keys::all()]);
        let is_complete = true;
        for (then, (_, store)) in backup.map.ranges.iter().zip(&backup.stores[1..]) {
            let (keys, store) = (range_keys(&then.from, &then.to), store.clone());
            rest = without(&rest, &keys);
            if then.name == range.name {
                (stores.own, stores.complete) = (store, keys);
            } else {
                stores.donors.push((Donor { keys, is_complete }, store));
            }
        }
        let (keys, main) = (rest, backup.stores[0].1.clone());
        stores.donors.push((Donor { keys, is_complete }, main));
        stores.gather(cluster, range)
    }

    /// Whether it has this write or a later one. Only keys with a lease are ever deleted.
    fn has(&self, item: &KeyValue) -> bool {
        let found = self.items.iter().find(|it| it.key == item.key);
        item.lease != 0 || found.is_some_and(|it| it.mod_revision >= item.mod_revision)
    }

    fn check_survived(&self, cluster: &Cluster, range: &KeyRange) -> Result<(), String> {
        let (group, world) = (range.group, cluster.world(range.group));
        let held = survivors(cluster, range).map(|(raft, _)| committed_in(world, raft));
        // An older key may have left the range and come back since.
        let last_step = cluster.store_at(group, u64::MAX).map_or(0, Store::applied);
        let indexes = last_step + 1..=held.max().unwrap_or(0);
        let changes = (0..).map_while(|at| world.model_change(at));
        let mut items = changes.filter_map(|it| it.after.filter(|_| indexes.contains(&it.index)));
        match items.find(|item| cluster.map().group_of(&item.key) == group && !self.has(item)) {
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
    ) -> Result<(), String> {
        let parts = cluster.map().arriving_at(range.group).map(HandOver::parts);
        let promised = without(&parts.unwrap_or_default(), &self.missing);
        let is_promised = |item: &KeyValue| promised.iter().any(|keys| keys.contains(&item.key));
        match ledger
            .travelling()
            .find(|item| is_promised(item) && !self.has(item))
        {
            Some(item) => Err(format!("a recovery loses a key of its hand-over: {item:?}")),
            None => Ok(()),
        }
    }
}

impl Stores {
    fn gather(mut self, cluster: &Cluster, range: &KeyRange) -> Result<Content, String> {
        if let Some(state) = cluster.map().arriving_at(range.group) {
            self.add_source(cluster, state)?;
        }
        let (donors, stores): (Vec<Donor>, Vec<Store>) = self.donors.into_iter().unzip();
        let gathering = range.gather(&self.complete, &donors);
        let mut leases = SavedLeases::default();
        self.own.leases().for_each(|lease| leases.add(&lease));
        let (mut items, mut revision) = (Vec::<KeyValue>::new(), 0);
        for (keys, donor) in gathering.parts {
            let store = donor.map_or(&self.own, |at| &stores[at]);
            revision = revision.max(store.revision());
            for lease in store.leases() {
                if lease.is_anchored_in(std::slice::from_ref(&keys)) {
                    leases.add(&lease);
                }
            }
            for item in all_items(store) {
                if keys.contains(&item.key) && items.last().is_none_or(|last| last.key < item.key) {
                    if let Some(lease) = store.lease(item.lease) {
                        leases.add(&lease);
                    }
                    items.push(item);
                }
            }
        }
        Ok(Content {
            leases: leases.unite(&copies_for(cluster, range)),
            items,
            revision,
            missing: gathering.missing,
        })
    }

    /// Adds the source of a hand-over whose keys the own store lacks: a replica that has sealed them, or else
    /// the best one.
    fn add_source(&mut self, cluster: &Cluster, state: &HandOver) -> Result<(), String> {
        let keys = state.parts();
        if self.own.revision() >= state.revision && without(&keys, &self.complete).is_empty() {
            return Ok(());
        }
        let is_sealed = |store: &&Store| store.piece(state.id, Default::default(), 0).is_some();
        let (sealed, best) = match cluster.map().group(state.source) {
            Some(source) => {
                let mut stores = survivors(cluster, source).map(|(_, store)| store);
                (stores.find(is_sealed), best_of(cluster, source)?)
            }
            None => (newest_of_main(cluster).filter(is_sealed), None),
        };
        let is_complete = sealed.is_some();
        if is_complete {
            self.complete = without(&self.complete, &keys);
        }
        if let Some(mut store) = sealed.cloned().or(best) {
            store.forget_hand_overs(|_| true);
            self.donors.insert(0, (Donor { keys, is_complete }, store));
        }
        Ok(())
    }
}

/// The leases of other groups that have an anchor in this range. A group that does not answer is left out.
fn copies_for(cluster: &Cluster, range: &KeyRange) -> Vec<Lease> {
    let others = cluster
        .map()
        .ranges
        .iter()
        .filter(|it| it.group != range.group);
    let stores =
        others.filter_map(|other| survivors(cluster, other).next().map(|(_, store)| store));
    let leases = newest_of_main(cluster)
        .into_iter()
        .chain(stores)
        .flat_map(Store::leases);
    let keys = range_keys(&range.from, &range.to);
    leases.filter(|lease| lease.is_anchored_in(&keys)).collect()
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
        if !planted!(cluster, RecoveryWithoutLog) {
            log.apply(&mut store, false)?;
        }
        let head = Head {
            last_term: log.last().map(|last| last.term.0),
            last_index: log.last().map(|last| last.index.0),
            ..Head::default()
        };
        if !store.is_importing() {
            saved.push((head, store));
        }
    }
    let best = match planted!(cluster, RecoveryFromWorst) {
        true => saved.iter().min_by_key(|(head, _)| head.last_index),
        false => best_survivor(&saved),
    };
    Ok(best.map(|(_, store)| store.clone()))
}

/// The last committed entry in the log of a replica, whether or not that knows of the commit.
fn committed_in(world: &World, raft: &Raft) -> u64 {
    let view = raft.view();
    let term_at = |index| view.term_at(Index(index)).map(|term| term.0);
    let mut unknown = view.commit().0 + 1..=view.last().index.0;
    let last = unknown.rfind(|index| term_at(*index) == world.committed_term(*index));
    last.unwrap_or(view.commit().0)
}
