//! Checks the content that a recovery restores from the surviving replicas.
//!
//! It must have every committed write in a survivor's log. No key that is migrating into the range may be
//! missing unless the operator is warned.

use super::content::{Content, survivors};
use crate::plugins::ledger::Ledger;
use raftwerk_core::{Index, Raft};
use raftwerk_kv::{KeyValue, Store};
use raftwerk_sim::GroupView;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ranges::{HandOver, KeyRange, without};

impl Content {
    pub fn check(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        range: &KeyRange,
        survivor: Option<&Store>,
    ) -> Result<(), String> {
        self.check_survived(cluster, range, survivor)?;
        // Until the survivor has received the keys, it cannot have deleted any of them.
        self.check_arriving(
            cluster,
            ledger,
            range,
            survivor.filter(|_| !self.needs_source),
        )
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
        survivor: Option<&Store>,
    ) -> Result<(), String> {
        let (group, world) = (range.group, cluster.world(range.group));
        let held = survivors(cluster, group).map(|(raft, _)| committed_in(world, raft));
        // An older key may have left the range and come back since.
        let last_step = cluster.store_at(group, u64::MAX).map_or(0, Store::applied);
        let indexes = last_step + 1..=held.max().unwrap_or(0);
        let changes = (0..).map_while(|at| world.model_change(at));
        let mut items = changes.filter_map(|it| it.after.filter(|_| indexes.contains(&it.index)));
        match items
            .find(|item| cluster.map().group_of(&item.key) == group && !self.has(item, survivor))
        {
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

/// The last committed entry in the log of a replica, whether or not it knows of the commit.
fn committed_in(world: GroupView, raft: &Raft) -> u64 {
    let view = raft.view();
    let term_at = |index| view.term_at(Index(index)).map(|term| term.0);
    let mut unknown = view.commit().0 + 1..=view.last().index.0;
    let last = unknown.rfind(|index| term_at(*index) == world.committed_term(*index));
    last.unwrap_or(view.commit().0)
}
