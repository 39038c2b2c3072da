//! Feeds simulated replicas to the server's backup code and the recovery planner, in place of HTTP and files.

use crate::plugins::backups::Backup;
use raftwerk_core::Raft;
use raftwerk_disk::backup::{Head, Source, best_survivor};
use raftwerk_disk::recover::LeaseCopies;
use raftwerk_disk::recover::plan::Planner;
use raftwerk_kv::{KeyValue, Keys, Lease, Store};
use raftwerk_node::node::MAIN;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ranges::KeyRange;

/// The planned store of a recovered range.
#[derive(Default)]
pub struct Content {
    pub leases: Vec<Lease>,
    pub items: Vec<KeyValue>,
    pub revision: u64,
    /// The intervals that the operator is warned about.
    pub missing: Vec<Keys>,
    /// Whether the backup lacks the keys of a migration in progress.
    pub needs_source: bool,
}

impl Content {
    /// Without a backup, this is `range recover --empty`.
    pub fn plan(
        cluster: &Cluster,
        range: &KeyRange,
        backup: Option<&Backup>,
    ) -> Result<Content, String> {
        let mut planner = Planner::new(cluster.map(), range.group);
        match backup {
            Some(backup) => planner.add_backup(&backup.head, &backup.store, &backup.ranges),
            None => planner.discard_own(),
        }
        let sources;
        let migration = planner.pending_migration();
        if let Some(migration) = migration {
            sources = save_all(cluster, migration.source, Some(migration.id))?;
            let sealed = sources.iter().find(|(head, _)| head.is_sealed());
            if let Some((head, store)) = sealed.or(best_survivor(&sources)) {
                planner.add_migration_source(migration, head, store);
            }
        }
        let (mut copies, unread) = LeaseCopies::begin(cluster.view(), range.group);
        for group in unread {
            let newest = survivors(cluster, group).max_by_key(|(_, store)| store.applied());
            let leases = newest.into_iter().flat_map(|(_, store)| store.leases());
            copies
                .leases
                .extend(leases.filter(|it| it.copies.is_some()));
        }
        let (plan, mut items) = (planner.plan(), Vec::new());
        let scanned = plan.scan(&mut |item| {
            items.push(item.clone());
            Ok(())
        });
        let leases = scanned.and_then(|()| plan.leases(&copies));
        Ok(Content {
            leases: leases.map_err(|why| why.to_string())?,
            items,
            revision: plan.revision(),
            missing: plan.missing,
            needs_source: migration.is_some(),
        })
    }
}

pub fn save_best_survivor(cluster: &Cluster, range: &KeyRange) -> Result<Option<Backup>, String> {
    let (saved, ranges) = (save_all(cluster, range.group, None)?, Vec::new());
    Ok(best_survivor(&saved).cloned().map(|(head, store)| Backup {
        head,
        store,
        ranges,
    }))
}

/// The replicas of a group that can serve a stale backup.
pub fn survivors(cluster: &Cluster, group: u32) -> impl Iterator<Item = (&Raft, &Store)> {
    let (world, range) = (cluster.world(group), cluster.map().group(group));
    let alive = cluster
        .nodes()
        .filter(|(node, _)| cluster.view().health(*node).is_alive());
    let ids = alive
        .filter_map(move |(node, _)| range.map_or(Some(node), |range| Some(range.on(node)?.id)));
    let running = ids.filter_map(move |id| world.raft(id).zip(world.store(id)));
    running.filter(|(raft, _)| Unapplied::of(raft.view()).is_some())
}

fn save_all(
    cluster: &Cluster,
    group: u32,
    migration: Option<u64>,
) -> Result<Vec<(Head, Store)>, String> {
    let (map, mut saved) = (cluster.map(), Vec::new());
    for (raft, store) in survivors(cluster, group) {
        let mut source = Source::new(
            store.clone(),
            Unapplied::of(raft.view()).unwrap_or_default(),
        );
        if let Some(id) = migration {
            source.include_migration(id);
        }
        source.apply_log(group == MAIN)?;
        let head = Head {
            range: map.name_of(group).to_string(),
            ..Head::default()
        };
        saved.push(source.finish(map, group, head));
    }
    saved.retain(|(_, store)| !store.is_importing());
    Ok(saved)
}
