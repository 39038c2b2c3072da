//! Watchers on the store of `main`, while its keys are handed over.
//!
//! The world of `main` only puts entries in order, and the cluster computes their effect once. So each
//! replica gets its watches here, and leads them through those stores as far as it has applied the log.

use super::model::Model;
use super::users::Users;
use super::watchers::{Replicas, Watchers};
use crate::ranges::ledger::changes;
use raftwerk_kv::{Keys, Store};
use raftwerk_sim::ranges::Cluster;
use raftwerk_sim::{HostState, NodeEvent};
use std::collections::BTreeMap;

/// See the module. They do nothing unless the replicas run as servers.
pub(crate) struct MainWatchers {
    watchers: Watchers,
    users: Users,
    model: Model,
    /// How many entries the model has followed.
    followed: usize,
    replicas: BTreeMap<u64, Replica>,
}

struct Replica {
    /// The place of its store among those of `main`.
    at: usize,
    host: HostState,
}

/// The replicas at one tick.
struct Main<'a> {
    cluster: &'a Cluster,
    replicas: &'a mut BTreeMap<u64, Replica>,
}

impl MainWatchers {
    pub fn new(seed: u64) -> MainWatchers {
        MainWatchers {
            watchers: Watchers::new(seed),
            users: Users::new(seed),
            model: Model::default(),
            followed: 0,
            replicas: BTreeMap::new(),
        }
    }

    /// How many events were right, and how many watches had to begin again.
    pub fn counts(&self) -> (u64, u64) {
        (self.watchers.counts.events, self.watchers.counts.compacted)
    }

    /// To be called after each tick.
    pub fn tick(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        if !cluster.world(0).setup().as_server {
            return Ok(());
        }
        for pair in cluster.main_stores()[self.followed..].windows(2) {
            self.followed += 1;
            changes(&pair[0], &pair[1]).for_each(|change| self.model.add(change));
        }
        for (node, event, store) in cluster.world_mut(0).take_node_events() {
            self.observe(cluster, node, &event, store.applied());
        }
        for Replica { at, host } in self.replicas.values_mut() {
            let published = host.watches.publish(&cluster.main_stores()[*at]);
            host.woken.extend(published.wake);
        }
        let replicas = &mut self.replicas;
        self.watchers
            .take_turn(
                &mut Main { cluster, replicas },
                &self.model,
                &mut self.users,
            )
            .map_err(|wrong| format!("in main, {wrong}"))
    }

    /// A replica has done something, and has applied the log up to an index now.
    fn observe(&mut self, cluster: &Cluster, node: u64, event: &NodeEvent, applied: u64) {
        let stores = cluster.main_stores();
        let at = stores.partition_point(|it| it.applied() <= applied) - 1;
        if let NodeEvent::Started = event {
            let host = HostState::new(cluster.world(0).setup());
            self.replicas.insert(node, Replica { at, host });
        }
        let replica = self.replicas.get_mut(&node).expect("it has started");
        let HostState { watches, woken, .. } = &mut replica.host;
        match event {
            NodeEvent::Applied(..) => {
                for from in replica.at..at {
                    let ((entry, answer), after) =
                        (&cluster.main_entries()[from], &stores[from + 1]);
                    watches.prepare(&stores[from], after.applied(), entry);
                    watches.note(after);
                    let event = NodeEvent::Applied(entry.clone(), answer.clone());
                    self.watchers.observe(node, &event);
                }
            }
            NodeEvent::Started | NodeEvent::Installed => {
                woken.extend(watches.publish(&stores[at]).wake);
                self.watchers.observe(node, event);
            }
            NodeEvent::KnowsLeader(_) | NodeEvent::Replied(..) => return,
        }
        replica.at = at;
    }
}

impl Replicas for Main<'_> {
    fn count(&self) -> u64 {
        self.cluster.world(0).setup().nodes
    }

    fn store(&self, node: u64) -> Option<&Store> {
        self.cluster.world(0).store(node)?;
        self.cluster.main_stores().get(self.replicas.get(&node)?.at)
    }

    fn host(&mut self, node: u64) -> &mut HostState {
        &mut self.replicas.get_mut(&node).expect("it has started").host
    }

    /// This storm has no users.
    fn may_watch(&mut self, _: &mut Users, _: u64, _: &Keys) -> bool {
        true
    }
}
