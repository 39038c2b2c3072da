//! Creates, starts and destroys the replicas of ranges on this node, as the machine `Node` says.
//!
//! Each replica is an event loop like that of `main` (`boot`). They all share the log and the
//! connections of the node.

mod boot;

use crate::disk::Writers;
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_channels::node::SharedNode;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::Entry;
use raftwerk_disk::identity::snapshots_folder;
use raftwerk_net::shutdown::{ShutdownPhase, ShutdownPhases, reached};
use raftwerk_node::node::ReplicaStep;
use raftwerk_peers::Peers;
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::{JoinHandle, spawn_blocking};
use tracing::info;

/// What the replicas share with `main`.
pub struct Host {
    pub options: NodeOptions,
    pub boot: u64,
    pub peers: Arc<Peers>,
    pub settings: Arc<LocalSettings>,
    pub node: Arc<SharedNode>,
    pub main: Arc<Inbox>,
    pub writers: Writers,
}

/// See the module.
pub struct Replicas {
    host: Arc<Host>,
    /// Each with the name of its range, which the map forgets when that is merged away.
    event_loops: BTreeMap<u32, (String, JoinHandle<()>)>,
}

impl Replicas {
    /// Starts no replica yet.
    pub fn new(host: Host) -> Replicas {
        Replicas {
            host: Arc::new(host),
            event_loops: BTreeMap::new(),
        }
    }

    /// Passes each map to the machine and carries out its steps, until the node stops.
    pub async fn follow_map(&mut self, phases: ShutdownPhases) -> Result<(), NodeError> {
        let machine = Arc::clone(&self.host.node);
        let mut changes = self.host.settings.changes();
        loop {
            let settings = Arc::clone(&changes.borrow_and_update());
            machine.with(|node, _| node.set_map(&settings.ranges));
            let map = &settings.ranges;
            map.groups().for_each(|range| self.locate(range));
            while let Some((range, step)) = machine.with(|node, now| node.next_replica_step(now)) {
                let done = self.carry_out(&range, step).await;
                done.map_err(|why| of_range(&range, &why))?;
            }
            for group in 1..map.next_group() {
                // Also those that a crash has left behind.
                if !machine.with(|node, _| node.holds(group)) {
                    self.remove_snapshots(group).await?;
                }
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = reached(phases.clone(), ShutdownPhase::Over) => return Ok(()),
            }
        }
    }

    /// Returns when no replica runs, and the log has finished its work.
    pub async fn stop_all(mut self) {
        while let Some(group) = self.event_loops.keys().next().copied() {
            self.stop(group).await;
        }
        let _ = spawn_blocking(|| drop(self)).await;
    }

    async fn carry_out(&mut self, range: &KeyRange, step: ReplicaStep) -> Result<(), NodeError> {
        let group = range.group;
        match step {
            ReplicaStep::Create(id) => {
                self.remove_snapshots(group).await?;
                let destroyed = false;
                self.set_replica(group, Replica { id, destroyed }, range.first_entries(id))
                    .await?;
            }
            ReplicaStep::Start(id) => {
                // The machine may have a newer map than the one that is being followed.
                self.locate(range);
                let (name, range) = (range.name.clone(), range.clone());
                let started = self.blocking(move |host| host.start(&range, id)).await?;
                self.event_loops.insert(group, (name, started));
            }
            ReplicaStep::Destroy(id) => {
                let running = self.event_loops.get(&group).map(|(name, _)| name);
                let name = running.unwrap_or(&range.name).clone();
                self.stop(group).await;
                let destroyed = true;
                self.set_replica(group, Replica { id, destroyed }, Vec::new())
                    .await?;
                info!("has given up its replica of range {name}");
            }
        }
        Ok(())
    }

    /// Tells the connections where the replicas of a range are.
    fn locate(&self, range: &KeyRange) {
        let group = self.host.peers.groups.get(range.group);
        for replica in &range.replicas {
            group.locate(replica.id, replica.node);
        }
    }

    async fn remove_snapshots(&self, group: u32) -> Result<(), NodeError> {
        let folder = self.host.options.data.join(snapshots_folder(group));
        if !folder.exists() {
            return Ok(());
        }
        let failed = move |why| {
            NodeError::Data(format!(
                "cannot remove the snapshots of group {group}: {why}"
            ))
        };
        self.blocking(move |_| std::fs::remove_dir_all(folder).map_err(failed))
            .await
    }

    /// Replaces the log of a group that does not run, and waits for the disk.
    async fn set_replica(
        &self,
        group: u32,
        replica: Replica,
        entries: Vec<Entry>,
    ) -> Result<(), NodeError> {
        let set = self.blocking(move |host| {
            let noted = host.peers.disks.note_ranges();
            noted.map_err(|why| NodeError::disk(&why.to_string()))?;
            let log = &host.writers.log;
            let set = log.call(move |wal| wal.set_replica(group, replica, entries));
            set.map_err(|why| NodeError::disk(&why.to_string()))
        });
        set.await
    }

    /// Returns when nothing of the replica runs, so that no snapshot can arrive in its folder any more.
    async fn stop(&mut self, group: u32) {
        if let Some(replica) = self.host.peers.groups.get(group).set_replica(None) {
            replica.inbox.urgent(Urgent::Stop);
        }
        if let Some((_, event_loop)) = self.event_loops.remove(&group) {
            let _ = event_loop.await;
        }
        self.host.peers.streams.end(group);
    }

    /// Does work that waits for the disk.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Host) -> Result<T, NodeError> + Send + 'static,
    ) -> Result<T, NodeError> {
        let host = Arc::clone(&self.host);
        let done = spawn_blocking(move || work(&host)).await;
        done.unwrap_or_else(|_| Err(super::start::bug()))
    }
}

fn of_range(range: &KeyRange, why: &NodeError) -> NodeError {
    NodeError::Data(format!("range {}: {why}", range.name))
}
