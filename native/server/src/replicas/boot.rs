//! Starts the event loop of one replica of a range.

use super::Host;
use crate::disk::{Booted, GroupDisk};
use crate::event_loop::Parts;
use crate::logging;
use crate::publisher::Publisher;
use crate::start::{bug, start_loop};
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_core::{Condition, Config, NodeId};
use raftwerk_disk::boot::Others;
use raftwerk_disk::identity::{cluster_of, new_id};
use raftwerk_peers::groups::LocalReplica;
use raftwerk_wire::client::Status;
use raftwerk_wire::ranges::KeyRange;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::warn;

impl Host {
    /// Starts the replica with this id, which is in the log. Returns the task that ends with it.
    pub(super) fn start(&self, range: &KeyRange, id: u64) -> Result<JoinHandle<()>, NodeError> {
        let _speaks = logging::replica(self.options.id, &range.name, id).entered();
        let group = range.group;
        let config = Config {
            id: NodeId(id),
            cluster: cluster_of(self.options.cluster, group),
            autopilot: None,
            ..self.options.config(new_id().map_err(NodeError::Fenced)?)
        };
        let (inbox, metrics) = (Arc::new(Inbox::default()), Arc::new(Metrics::default()));
        let observer = Arc::new(Observer::new(id, self.boot, Arc::clone(&metrics)).without_past());
        let Booted {
            raft,
            store,
            log,
            snapshots,
            applied,
        } = self.load(range, id)?.boot(
            config,
            &self.writers,
            &inbox,
            &self.peers,
            &self.settings,
        )?;
        let (running, ended) = watch::channel(());
        self.peers
            .groups
            .get(group)
            .set_replica(Some(Arc::new(LocalReplica {
                id,
                inbox: Arc::clone(&inbox),
                observer: Arc::clone(&observer),
                metrics: Arc::clone(&metrics),
                chunks: snapshots.chunks(),
                ended,
            })));
        let (_, end) = start_loop(Parts {
            group,
            raft,
            store,
            retention: self.options.bounds.retention(self.options.quota_bytes),
            inbox,
            flusher: log,
            snapshots,
            peers: Arc::clone(&self.peers),
            settings: Arc::clone(&self.settings),
            node: Arc::clone(&self.node),
            publisher: Publisher::new(observer),
            applied,
            metrics,
            leader: watch::Sender::default(),
            status: Status {
                node: self.options.id,
                ..Status::default()
            },
        });
        let main = Arc::clone(&self.main);
        Ok(tokio::spawn(async move {
            if let Err(why) = end.await.unwrap_or_else(|_| Err(bug())) {
                main.urgent(Urgent::Fail(why));
            }
            drop(running);
        }))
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
