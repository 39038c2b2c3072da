//! Keeps the replicas of this node as the map wants them, and reports those that lead to all nodes.
//!
//! Each replica is an event loop like that of `main` (`boot`). They all share the log and the
//! connections of the node. After a start the map may be older than the log, so the log decides: a
//! replica is never made twice, and one that the map does not know yet waits.

mod boot;

use crate::disk::Writers;
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_core::{Durable, Entry, Members, NodeId};
use raftwerk_disk::identity::snapshots_folder;
use raftwerk_net::shutdown::{ShutdownPhase, Stages, reached};
use raftwerk_peers::Peers;
use raftwerk_peers::limits::RANGE_REPORTS;
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;
use tracing::info;

/// What the replicas share with `main`.
pub struct Host {
    pub options: NodeOptions,
    pub boot: u64,
    pub peers: Arc<Peers>,
    pub main: Arc<Inbox>,
    pub writers: Writers,
}

/// See the module.
pub struct Replicas {
    host: Arc<Host>,
    /// The last replica that each group had on this node, as the log has it.
    held: BTreeMap<u32, Replica>,
    event_loops: BTreeMap<u32, JoinHandle<()>>,
}

impl Replicas {
    /// Starts no replica yet. `held`: those in the log.
    pub fn new(host: Host, held: BTreeMap<u32, Replica>) -> Replicas {
        Replicas {
            host: Arc::new(host),
            held,
            event_loops: BTreeMap::new(),
        }
    }

    /// Runs until the node stops. If a replica cannot go on, neither does the node.
    pub async fn run(mut self, phases: Stages) {
        let host = Arc::clone(&self.host);
        tokio::select! {
            followed = self.follow_map(phases) => if let Err(why) = followed {
                host.main.urgent(Urgent::Fail(why));
            },
            () = host.peers.report_leaders() => {}
        }
        while let Some(group) = self.event_loops.keys().next().copied() {
            self.stop(group).await;
        }
        // That waits for the log thread.
        let _ = spawn_blocking(|| drop((self, host))).await;
    }

    async fn follow_map(&mut self, phases: Stages) -> Result<(), NodeError> {
        let (mut changes, mut followed) = (self.host.peers.settings.changes(), 0);
        loop {
            let settings = Arc::clone(&changes.borrow_and_update());
            if std::mem::replace(&mut followed, settings.ranges.generation) != followed {
                for range in &settings.ranges.ranges {
                    let named = |why| NodeError::Data(format!("range {}: {why}", range.name));
                    self.follow(range).await.map_err(named)?;
                }
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = reached(phases.clone(), ShutdownPhase::Over) => return Ok(()),
            }
        }
    }

    async fn follow(&mut self, range: &KeyRange) -> Result<(), NodeError> {
        let (host, group) = (Arc::clone(&self.host), range.group);
        for replica in &range.replicas {
            host.peers.group(group).locate(replica.id, replica.node);
        }
        let wanted = range.on(host.options.id).map(|replica| replica.id);
        let last = self.held.get(&group).map_or(0, |replica| replica.id);
        if self.live(group).is_some() && range.has_retired(last) {
            self.stop(group).await;
            let gone = Replica {
                id: last,
                destroyed: true,
            };
            self.set_replica(group, gone, Vec::new()).await?;
            info!("has given up its replica of range {}", range.name);
        }
        let snapshots = host.options.data.join(snapshots_folder(group));
        if self.live(group).is_none() && snapshots.exists() {
            let failed = |why| NodeError::Data(format!("cannot remove its snapshots: {why}"));
            self.blocking(move |_| std::fs::remove_dir_all(snapshots).map_err(failed))
                .await?;
        }
        let Some(wanted) = wanted else {
            return Ok(());
        };
        if wanted > last {
            let new = Replica {
                id: wanted,
                destroyed: false,
            };
            self.set_replica(group, new, first_entries(range, wanted))
                .await?;
        }
        if self.live(group) == Some(wanted) && !self.event_loops.contains_key(&group) {
            let range = range.clone();
            let started = self
                .blocking(move |host| host.start(&range, wanted))
                .await?;
            self.event_loops.insert(group, started);
        }
        // In a new range, the replica that should lead only waits for the others to start.
        if wanted > last
            && wanted <= range.founders
            && wanted == range.preferred
            && let Some(own) = host.peers.group(group).replica()
        {
            tokio::spawn(async move {
                sleep(RANGE_REPORTS).await;
                if own.inbox.progress().term() == 0 {
                    own.inbox.urgent(Urgent::TimeOut);
                }
            });
        }
        Ok(())
    }

    /// The id of the replica that a group has on this node, whether it runs or not.
    fn live(&self, group: u32) -> Option<u64> {
        let held = self.held.get(&group).filter(|replica| !replica.destroyed);
        held.map(|replica| replica.id)
    }

    /// Replaces the log of a group that does not run, and waits for the disk.
    async fn set_replica(
        &mut self,
        group: u32,
        replica: Replica,
        entries: Vec<Entry>,
    ) -> Result<(), NodeError> {
        let set = self.blocking(move |host| {
            let noted = host.peers.note_ranges();
            noted.map_err(|why| NodeError::disk(&why.to_string()))?;
            let log = &host.writers.log;
            let set = log.call(move |wal| wal.set_replica(group, replica, entries));
            set.map_err(|why| NodeError::disk(&why.to_string()))
        });
        set.await?;
        self.held.insert(group, replica);
        Ok(())
    }

    /// Returns when nothing of the replica runs, so that no snapshot can arrive in its folder any more.
    async fn stop(&mut self, group: u32) {
        if let Some(replica) = self.host.peers.group(group).set_replica(None) {
            replica.inbox.urgent(Urgent::Stop);
        }
        if let Some(event_loop) = self.event_loops.remove(&group) {
            let _ = event_loop.await;
        }
        self.host.peers.end_streams(group);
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

/// The first voters all begin with the same entry. A later replica gets its log from a leader.
fn first_entries(range: &KeyRange, replica: u64) -> Vec<Entry> {
    if replica > range.founders {
        return Vec::new();
    }
    let founders = Members::of_voters((1..=range.founders).map(NodeId));
    Durable::bootstrap(&founders).entries
}
