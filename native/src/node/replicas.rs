//! Keeps the replicas of this node as the map wants them, and reports those that lead to all nodes.
//!
//! Each replica is an event loop like that of `main` (`boot`). They share one log (`disk`), which
//! `main` joins (`main_log`), and the connections of the node. After a start the map may be older than the
//! log, so the log decides: a replica is never made twice, and one that the map does not know yet waits.

mod boot;
mod disk;
mod main_log;

use crate::error::NodeError;
use crate::inbox::{Inbox, Urgent};
use crate::limits::RANGE_REPORTS;
use crate::metrics::Metrics;
use crate::node::disk::Log;
use crate::node::disk::shared::{self, OpenShared};
use crate::options::NodeOptions;
use crate::peers::Peers;
use crate::shutdown::{ShutdownPhase, Stages, reached};
use disk::SharedDisk;
use main_log::MainLog;
use raftwerk_core::{Durable, Members, NodeId, Write};
use raftwerk_disk::flusher::{DiskReport, LogDisk, LogQueue};
use raftwerk_disk::identity::{RANGES, RANGES_PROOF};
use raftwerk_disk::limits::RESERVE_BYTES;
use raftwerk_disk::snapshots::folder::Folder;
use raftwerk_disk::wal::DirFiles;
use raftwerk_disk::wal::shared::ReplicaLog;
use raftwerk_wire::ranges::KeyRange;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{sleep, timeout};
use tracing::info;

/// What the replicas share with `main`.
pub struct Host {
    pub options: NodeOptions,
    pub boot: u64,
    pub peers: Arc<Peers>,
    pub main: Arc<Inbox>,
    pub metrics: Arc<Metrics>,
}

/// See the module.
pub struct Replicas {
    host: Arc<Host>,
    /// `None` until this node gets its first replica.
    disk: Option<Arc<SharedDisk>>,
    main_log: Arc<MainLog<DirFiles>>,
    event_loops: BTreeMap<u32, JoinHandle<()>>,
}

impl Host {
    fn open_disk(&self) -> Result<Arc<SharedDisk>, String> {
        shared::open(&self.options).map(|(opened, _)| self.start_disk(opened))
    }

    fn start_disk(&self, opened: OpenShared) -> Arc<SharedDisk> {
        let (metrics, main) = (Arc::clone(&self.metrics), Arc::clone(&self.main));
        SharedDisk::start(opened, self.reserve(), metrics, main)
    }

    fn reserve(&self) -> u64 {
        self.options.disk_reserve.unwrap_or(RESERVE_BYTES)
    }

    fn snapshots(&self, group: u32) -> PathBuf {
        self.options
            .data
            .join(RANGES)
            .join(format!("snapshots-{group}"))
    }

    fn error(&self, why: &str) -> NodeError {
        NodeError::Data(format!(
            "{}: {why}",
            self.options.data.join(RANGES).display()
        ))
    }
}

impl Replicas {
    /// Starts the log threads, given the log of `main`, its snapshots, and whether it is suspect.
    pub fn open(
        host: Host,
        log: Log,
        snapshots: Folder<DirFiles>,
        suspect: bool,
    ) -> Result<Replicas, NodeError> {
        let peers = Arc::clone(&host.peers);
        let complete = Arc::new(move |write: &Write| {
            peers.note_entries(&write.append)?;
            install(&snapshots, write)
        });
        let main_log = Arc::new(MainLog::new(Arc::clone(&host.main), complete));
        let disk = match log {
            Log::Shared(opened) => {
                let disk = host.start_disk(opened);
                main_log.use_shared(&disk, false);
                Some(disk)
            }
            Log::Own(wal) => {
                let exists = host.options.data.join(RANGES_PROOF).exists();
                let disk = exists.then(|| host.open_disk()).transpose();
                let disk = disk.map_err(|why| host.error(&why))?;
                let reserve = host.reserve();
                main_log.use_own(LogDisk { wal, reserve }, Arc::clone(&host.metrics), suspect);
                disk
            }
        };
        Ok(Replicas {
            host: Arc::new(host),
            disk,
            main_log,
            event_loops: BTreeMap::new(),
        })
    }

    /// Where `main` sends its writes.
    pub fn main_log(&self) -> Box<dyn LogQueue> {
        Box::new(Arc::clone(&self.main_log))
    }

    /// Runs until the node stops. If a replica cannot go on, neither does the node.
    pub async fn run(mut self, phases: Stages) {
        let host = Arc::clone(&self.host);
        tokio::select! {
            followed = self.follow_map(phases) => if let Err(why) = followed {
                host.main.urgent(Urgent::Fail(host.error(&why)));
            },
            () = host.peers.report_leaders() => {}
        }
        while let Some(group) = self.event_loops.keys().next().copied() {
            self.stop(group).await;
        }
        // That waits for the log thread.
        let _ = spawn_blocking(|| drop(self)).await;
    }

    async fn follow_map(&mut self, phases: Stages) -> Result<(), String> {
        let (mut changes, mut followed) = (self.host.peers.settings.changes(), 0);
        loop {
            let settings = Arc::clone(&changes.borrow_and_update());
            if std::mem::replace(&mut followed, settings.ranges.generation) != followed {
                for range in &settings.ranges.ranges {
                    self.follow(range).await?;
                }
            }
            self.move_main().await?;
            self.report_space();
            tokio::select! {
                _ = timeout(RANGE_REPORTS, changes.changed()) => {}
                () = reached(phases.clone(), ShutdownPhase::Over) => return Ok(()),
            }
        }
    }

    async fn follow(&mut self, range: &KeyRange) -> Result<(), String> {
        let (host, group) = (Arc::clone(&self.host), range.group);
        for replica in &range.replicas {
            host.peers.group(group).locate(replica.id, replica.node);
        }
        let wanted = range.on(host.options.id).map(|replica| replica.id);
        let disk = match &self.disk {
            Some(disk) => Arc::clone(disk),
            None if wanted.is_none() => return Ok(()),
            None => {
                let disk = self.blocking(Host::open_disk).await?;
                Arc::clone(self.disk.insert(disk))
            }
        };
        let (last, exists) = disk.last_replica(group);
        if exists && range.has_retired(last) {
            self.stop(group).await;
            disk.replace(
                group,
                ReplicaLog {
                    replica: last,
                    destroyed: true,
                    ..ReplicaLog::default()
                },
            )
            .await?;
            info!("has given up its replica of range {}", range.name);
        }
        if !disk.last_replica(group).1 && host.snapshots(group).exists() {
            let remove = move |host: &Host| std::fs::remove_dir_all(host.snapshots(group));
            self.blocking(move |host| remove(host).map_err(|why| why.to_string()))
                .await?;
        }
        let Some(wanted) = wanted else {
            return Ok(());
        };
        if wanted > last {
            disk.replace(group, first_log(range, wanted)).await?;
        }
        if disk.last_replica(group) == (wanted, true) && !self.event_loops.contains_key(&group) {
            let range = range.clone();
            let started = self.blocking(move |host| host.start(&range, disk)).await?;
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

    /// Moves `main` into the shared log, if there is one and `main` is ready.
    async fn move_main(&self) -> Result<(), String> {
        let Some(disk) = self.disk.as_ref().filter(|_| self.main_log.may_move()) else {
            return Ok(());
        };
        // The first release would take the retired log for a damaged one.
        self.blocking(|host| host.peers.note_ranges().map_err(|why| why.to_string()))
            .await?;
        let moved = self.main_log.move_to(disk).await;
        moved.map_err(|why| format!("cannot move the log of main here: {why}"))?;
        info!("main now shares the log of the ranges");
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

    fn report_space(&self) {
        let Some(disk) = &self.disk else { return };
        for replica in self.host.peers.replicas() {
            if disk.is_low() != replica.inbox.progress().is_disk_full() {
                replica
                    .inbox
                    .urgent(Urgent::Disk(DiskReport::Low(disk.is_low())));
            }
        }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Host) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let host = Arc::clone(&self.host);
        off_thread(move || work(&host)).await
    }
}

/// Does work that waits for the disk.
async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    spawn_blocking(work).await.map_err(|why| why.to_string())?
}

/// Puts the snapshot in force that a write installs.
fn install(snapshots: &Folder<DirFiles>, write: &Write) -> std::io::Result<()> {
    let installed = write.install.as_ref();
    installed.map_or(Ok(()), |meta| snapshots.install(meta.last))
}

/// The first voters all begin with the same entry. A later replica gets its log from a leader.
fn first_log(range: &KeyRange, replica: u64) -> ReplicaLog {
    let mut log = ReplicaLog {
        replica,
        ..ReplicaLog::default()
    };
    if replica <= range.founders {
        let founders = Members::of_voters((1..=range.founders).map(NodeId));
        log.state.entries = Durable::bootstrap(&founders).entries;
    }
    log
}
