//! Creates, boots and destroys range replicas on disk, as directed by the `Node` state machine. All
//! replicas share the node's log and connections. Every function here blocks on disk I/O.

use crate::disk::{GroupDisk, Writers};
use crate::event_loop::ReplicaParts;
use crate::logging;
use crate::options::NodeOptions;
use parking_lot::Mutex;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Condition, Config, Entry};
use raftwerk_disk::boot::OtherNodes;
use raftwerk_disk::identity::{RANGES, generate_id, group_cluster_id, snapshot_dir_name};
use raftwerk_disk::wal::{DirFiles, Files};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_peers::Peers;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedSender;
use tracing::{info, warn};

/// Creates, boots and destroys this node's range replicas. Holds the resources that they share with
/// the replica of the cluster-wide group `main`.
pub struct Replicas {
    pub options: NodeOptions,
    /// The random ID of this run of the process.
    pub boot: u64,
    pub peers: Arc<Peers>,
    pub settings: Arc<LocalSettings>,
    pub main_inbox: Arc<Inbox>,
    pub writers: Writers,
    /// Sends a booted replica to the event loop.
    pub booted: UnboundedSender<ReplicaParts>,
    /// The name of each booted range, by group number, for logging its removal. By then, the range
    /// map no longer has the name if the range was merged into another.
    pub names: Mutex<BTreeMap<GroupId, String>>,
}

impl Replicas {
    /// Creates, boots or destroys the replica of `range`, and adds the range's name to any error. A
    /// replica must be stopped before it is destroyed.
    pub fn execute_step(&self, range: &KeyRange, step: ReplicaStep) -> Result<(), NodeError> {
        let result = self.change_replica(range, step);
        result.map_err(|err| NodeError::Data(format!("range {}: {err}", range.name)))
    }

    fn change_replica(&self, range: &KeyRange, step: ReplicaStep) -> Result<(), NodeError> {
        let group = range.group;
        let data = &self.options.data;
        let mut names = self.names.lock();
        match step {
            ReplicaStep::Create(id) => {
                // An earlier replica of this group may have left snapshots here.
                remove_snapshots(data, group)?;
                // If a power failure brought them back, they would be ahead of the new log, and the
                // node would refuse to start. This also covers a removal by an earlier step or run.
                let ranges = data.join(RANGES);
                let synced = DirFiles::new(&ranges).and_then(|dir| dir.sync_dir());
                synced.map_err(|err| {
                    NodeError::Data(format!("cannot sync {}: {err}", ranges.display()))
                })?;
                let destroyed = false;
                self.set_replica(group, Replica { id, destroyed }, range.initial_entries(id))
            }
            ReplicaStep::Start(id) => {
                names.insert(group, range.name.clone());
                // If the loop has ended meanwhile, the replica is not needed.
                let _ = self.booted.send(self.start(range, id)?);
                Ok(())
            }
            ReplicaStep::Destroy(id) => {
                // Replace the log with a tombstone.
                let destroyed = true;
                self.set_replica(group, Replica { id, destroyed }, Vec::new())?;
                self.writers.applied.forget(group);
                let name = names.remove(&group).unwrap_or_else(|| range.name.clone());
                info!("removed the local replica of range {name}");
                remove_snapshots(data, group)
            }
        }
    }

    /// Replaces the log of a group.
    fn set_replica(
        &self,
        group: GroupId,
        replica: Replica,
        entries: Vec<Entry>,
    ) -> Result<(), NodeError> {
        let log = &self.writers.log;
        let result = log.call(move |wal| wal.set_replica(group, replica, entries));
        result.map_err(|err| NodeError::disk(&err.to_string()))
    }

    /// Boots a replica of `range` that already exists in the WAL. `id` is its replica ID, which is
    /// its Raft ID within the range's group, and differs from the node ID.
    fn start(&self, range: &KeyRange, id: ReplicaId) -> Result<ReplicaParts, NodeError> {
        let span = logging::replica(self.options.id, &range.name, id);
        let _span_guard = span.clone().entered();
        let config = Config {
            id,
            cluster: group_cluster_id(self.options.cluster, range.group),
            // The autopilot manages only `main`. The range map decides the members of a range.
            autopilot: None,
            ..self.options.config(generate_id()?)
        };
        // The replica gets its own inbox, which wakes the same event loop.
        let inbox = Arc::new(self.main_inbox.sibling());
        let metrics = Arc::new(Metrics::default());
        let disk = self.load(range, id)?;
        Ok(ReplicaParts {
            group: range.group,
            booted: disk.boot(config, &self.writers, &inbox, &self.peers, &self.settings)?,
            retention: self.options.api.bounds.retention(),
            inbox,
            observer: Arc::new(
                Observer::new(id.0, self.boot, Arc::clone(&metrics)).without_history(),
            ),
            metrics,
            status: Status {
                node: self.options.id,
                ..Status::default()
            },
            span,
        })
    }

    /// Reads the replica's log and snapshot, and repairs the log if the two disagree.
    fn load(&self, range: &KeyRange, id: ReplicaId) -> Result<GroupDisk, NodeError> {
        let group = range.group;
        let log = &self.writers.log;
        let state = log.call(move |wal| Ok(wal.group(group).clone()));
        let state = state.map_err(|err| NodeError::disk(&err.to_string()))?;
        // Tells the repair whether another replica could restore lost entries.
        let others = OtherNodes {
            me: id,
            recorded_membership: None,
            has_peer_addresses: range.replicas.len() > 1,
        };
        let repair = |method| log.call(move |wal| wal.repair(group, method));
        // A torn tail of the shared WAL was already reported for `main` at startup.
        let torn_tail = None;
        let snapshot_dir = GroupDisk::open_snapshots(&self.options, group)?;
        let disk = GroupDisk::load(
            &self.options,
            group,
            snapshot_dir,
            state,
            torn_tail,
            &others,
            repair,
        )?;
        if disk.loaded.durable.condition != Condition::Clean {
            warn!("log: {}", disk.log_health);
        }
        Ok(disk)
    }
}

/// Removes the snapshots of a group whose replica is gone. This is not durable, so startup repeats
/// it for as long as the WAL has the replica's tombstone.
pub fn remove_snapshots(data: &Path, group: GroupId) -> Result<(), NodeError> {
    let dir = data.join(snapshot_dir_name(group));
    if !dir.exists() {
        return Ok(());
    }
    std::fs::remove_dir_all(dir).map_err(|err| {
        NodeError::Data(format!(
            "cannot remove the snapshots of group {group}: {err}"
        ))
    })
}
