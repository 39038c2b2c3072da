//! Creates, boots and destroys the replicas of ranges on the disk, as the machine `Node` says. They all share
//! the log and the connections of the node. Everything here waits for the disk.

use crate::disk::{GroupDisk, Writers};
use crate::event_loop::Parts;
use crate::logging;
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Condition, Config, Entry, NodeId};
use raftwerk_disk::boot::Others;
use raftwerk_disk::identity::{cluster_of, new_id, snapshots_folder};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_peers::Peers;
use raftwerk_wire::client::Status;
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::mpsc::UnboundedSender;
use tracing::{info, warn};

/// What the replicas share with `main`.
pub struct Replicas {
    pub options: NodeOptions,
    pub boot: u64,
    pub peers: Arc<Peers>,
    pub settings: Arc<LocalSettings>,
    pub main: Arc<Inbox>,
    pub writers: Writers,
    /// The event loop takes a replica from here when its step is done.
    pub booted: UnboundedSender<Parts>,
    /// The name of each range that was booted, which the map forgets when that is merged away.
    pub names: Mutex<BTreeMap<u32, String>>,
}

impl Replicas {
    /// Carries out a step. A replica that is to be destroyed must not run.
    pub fn carry_out(&self, range: &KeyRange, step: ReplicaStep) -> Result<(), NodeError> {
        let done = self.take_step(range, step);
        done.map_err(|why| NodeError::Data(format!("range {}: {why}", range.name)))
    }

    fn take_step(&self, range: &KeyRange, step: ReplicaStep) -> Result<(), NodeError> {
        let (group, data) = (range.group, &self.options.data);
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        match step {
            ReplicaStep::Create(id) => {
                remove_snapshots(data, group)?;
                let destroyed = false;
                self.set_replica(group, Replica { id, destroyed }, range.first_entries(id))
            }
            ReplicaStep::Start(id) => {
                names.insert(group, range.name.clone());
                // If the loop has ended meanwhile, the replica is not needed.
                let _ = self.booted.send(self.start(range, id)?);
                Ok(())
            }
            ReplicaStep::Destroy(id) => {
                let destroyed = true;
                self.set_replica(group, Replica { id, destroyed }, Vec::new())?;
                let name = names.remove(&group).unwrap_or_else(|| range.name.clone());
                info!("removed the local replica of range {name}");
                remove_snapshots(data, group)
            }
        }
    }

    /// Replaces the log of a group.
    fn set_replica(
        &self,
        group: u32,
        replica: Replica,
        entries: Vec<Entry>,
    ) -> Result<(), NodeError> {
        let log = &self.writers.log;
        let set = log.call(move |wal| wal.set_replica(group, replica, entries));
        set.map_err(|why| NodeError::disk(&why.to_string()))
    }

    /// Boots the replica with this id, which is in the log.
    fn start(&self, range: &KeyRange, id: u64) -> Result<Parts, NodeError> {
        let span = logging::replica(self.options.id, &range.name, id);
        let _speaks = span.clone().entered();
        let config = Config {
            id: NodeId(id),
            cluster: cluster_of(self.options.cluster, range.group),
            autopilot: None,
            ..self.options.config(new_id()?)
        };
        let (inbox, metrics) = (Arc::new(self.main.sibling()), Arc::new(Metrics::default()));
        let disk = self.load(range, id)?;
        Ok(Parts {
            group: range.group,
            booted: disk.boot(config, &self.writers, &inbox, &self.peers, &self.settings)?,
            retention: self.options.api.bounds.retention(),
            inbox,
            observer: Arc::new(Observer::new(id, self.boot, Arc::clone(&metrics)).without_past()),
            metrics,
            status: Status {
                node: self.options.id,
                ..Status::default()
            },
            span,
        })
    }

    fn load(&self, range: &KeyRange, id: u64) -> Result<GroupDisk, NodeError> {
        let (group, log) = (range.group, &self.writers.log);
        let state = log.call(move |wal| Ok(wal.group(group).clone()));
        let state = state.map_err(|why| NodeError::disk(&why.to_string()))?;
        let others = Others {
            me: NodeId(id),
            noted: None,
            addresses: range.replicas.len() > 1,
        };
        let repair = |how| log.call(move |wal| wal.repair(group, how));
        let disk = GroupDisk::load(&self.options, group, state, None, &others, repair)?;
        if disk.loaded.durable.condition != Condition::Clean {
            warn!("log: {}", disk.condition);
        }
        Ok(disk)
    }
}

/// Removes the snapshots of a group whose replica is gone.
pub fn remove_snapshots(data: &Path, group: u32) -> Result<(), NodeError> {
    let folder = data.join(snapshots_folder(group));
    if !folder.exists() {
        return Ok(());
    }
    std::fs::remove_dir_all(folder).map_err(|why| {
        NodeError::Data(format!(
            "cannot remove the snapshots of group {group}: {why}"
        ))
    })
}
