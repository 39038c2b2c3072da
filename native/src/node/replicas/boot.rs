//! Starts the event loop of one replica from its snapshot and its part of the shared log.

use super::disk::{GroupQueue, SharedDisk};
use super::{Host, install};
use crate::clock;
use crate::inbox::{Inbox, Urgent};
use crate::logging;
use crate::metrics::Metrics;
use crate::node::disk::shared::REPLACE;
use crate::node::event_loop::Parts;
use crate::node::publisher::Publisher;
use crate::node::start::{SnapshotListener, bug, start_loop};
use crate::observe::Observer;
use crate::peers::groups::LocalReplica;
use raftwerk_core::{ClusterId, Config, Durable, NodeId, Raft};
use raftwerk_disk::identity::applied::Keeper;
use raftwerk_disk::identity::new_id;
use raftwerk_disk::snapshots::boot::{self, Lookup};
use raftwerk_disk::snapshots::{SnapshotDisk, Snapshots, folder::Folder};
use raftwerk_disk::wal::{DirFiles, State};
use raftwerk_kv::Store;
use raftwerk_wire::client::Status;
use raftwerk_wire::ranges::KeyRange;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;

impl Host {
    /// Returns the task that ends with the replica.
    pub(super) fn start(
        &self,
        range: &KeyRange,
        disk: Arc<SharedDisk>,
    ) -> Result<JoinHandle<()>, String> {
        let (group, found) = (range.group, disk.read(range.group));
        let (id, path) = (found.replica, self.snapshots(group));
        let config = self.config(group, id)?;
        let folder = Folder::new(
            DirFiles::new(&path).map_err(|why| why.to_string())?,
            config.cluster,
        );
        let (durable, store) =
            load(&folder, found.state).map_err(|why| format!("range {}: {why}", range.name))?;
        let mut raft = Raft::boot(config, durable, clock::now()).map_err(|why| why.to_string())?;
        let (reached, applied) = watch::channel(None);
        let complete = found.applied.is_some_and(|entry| raft.recall(entry));
        let keeper = Keeper::without_file(complete, move |entry| {
            reached.send_replace(Some(entry));
        });

        let (inbox, metrics) = (Arc::new(Inbox::default()), Arc::new(Metrics::default()));
        let observer = Arc::new(Observer::new(id, self.boot, Arc::clone(&metrics)).without_past());
        let snapshots = folder.clone();
        let queue = GroupQueue {
            disk: Arc::clone(&disk),
            group,
            inbox: Arc::clone(&inbox),
            complete: Arc::new(move |write| install(&snapshots, write)),
            applied: Some(applied.clone()),
        };
        let reserve = self.reserve();
        let listener = SnapshotListener {
            inbox: Arc::clone(&inbox),
            peers: Arc::clone(&self.peers),
        };
        let snapshots = Snapshots::start(
            SnapshotDisk {
                folder,
                path,
                reserve,
            },
            listener,
        );
        let (running, ended) = watch::channel(());
        self.peers
            .group(group)
            .set_replica(Some(Arc::new(LocalReplica {
                id,
                inbox: Arc::clone(&inbox),
                observer: Arc::clone(&observer),
                metrics: Arc::clone(&metrics),
                chunks: snapshots.chunks(),
                ended,
            })));
        let _speaks = logging::replica(self.options.id, &range.name, id).entered();
        let (_, end) = start_loop(Parts {
            group,
            raft,
            store,
            inbox,
            flusher: Box::new(queue),
            snapshots,
            peers: Arc::clone(&self.peers),
            publisher: Publisher::new(observer),
            applied: keeper,
            metrics,
            leader: watch::Sender::default(),
            status: Status {
                node: self.options.id,
                ..Status::default()
            },
        });
        let main = Arc::clone(&self.main);
        Ok(tokio::spawn(async move {
            let (end, ()) = tokio::join!(end, disk.record_applied(group, applied));
            if let Err(why) = end.unwrap_or_else(|_| Err(bug())) {
                main.urgent(Urgent::Fail(why));
            }
            drop(running);
        }))
    }

    fn config(&self, group: u32, replica: u64) -> Result<Config, String> {
        Ok(Config {
            id: NodeId(replica),
            // So a message or a snapshot of another group is refused like one of another cluster.
            cluster: ClusterId(self.options.cluster.0 ^ u128::from(group)),
            autopilot: None,
            ..self.options.config(new_id()?)
        })
    }
}

fn load(folder: &Folder<DirFiles>, log: State) -> Result<(Durable, Store), String> {
    let (snapshot, store) = match boot::find(folder, &log).map_err(|why| why.to_string())?.0 {
        Lookup::Nothing => (None, Store::new()),
        Lookup::Snapshot(meta, store) if meta.last.index <= log.end() => (Some(*meta), *store),
        Lookup::Foreign(why) => return Err(why),
        Lookup::Snapshot(..) | Lookup::Lost => {
            return Err(format!("no snapshot fits its log. {REPLACE}"));
        }
    };
    let State {
        hard_state,
        entries,
        ..
    } = log;
    Ok((
        Durable {
            hard_state,
            snapshot,
            entries,
            ..Durable::default()
        },
        store,
    ))
}
