//! Boots one group's Raft core from disk, and connects it to the writer threads. `main` and range
//! replicas share this code.

use super::messages::{describe, loss_error};
use super::{data_error, progress};
use crate::options::NodeOptions;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_channels::stats::Activity;
use raftwerk_core::{Condition, Config, Raft, Write};
use raftwerk_disk::Progress;
use raftwerk_disk::boot::{self, BootError, LoadedGroup, NO_OTHER_VOTER, OtherNodes};
use raftwerk_disk::flusher::{Flusher, LogQueue};
use raftwerk_disk::identity::applied::{APPLIED, AppliedRecorder, AppliedTracker};
use raftwerk_disk::identity::{group_cluster_id, snapshot_dir_name};
use raftwerk_disk::limits::RESERVE_BYTES;
use raftwerk_disk::monitor::FileMonitor;
use raftwerk_disk::snapshots::directory::SnapshotDir;
use raftwerk_disk::snapshots::{SnapshotDisk, SnapshotEvent, SnapshotObserver, Snapshots};
use raftwerk_disk::wal::{DirFiles, MAIN, Repair, State, TornTail, Wal, WalError};
use raftwerk_kv::Store;
use raftwerk_peers::{Links, Peers};
use raftwerk_wire::frame::ChunkAck;
use raftwerk_wire::ids::{GroupId, NodeId};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::warn;

/// A slower fsync is logged, because a single one can cause an election.
const SLOW_FSYNC: Duration = Duration::from_secs(1);
const SLOW_FSYNC_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The writer threads shared by all groups of a node. They exit once no group uses them.
pub struct Writers {
    /// The WAL writer.
    pub log: Flusher<DirFiles>,
    /// Saves each group's applied index, so that a restart can replay the log up to it.
    pub applied: Arc<AppliedRecorder>,
}

impl Writers {
    /// Starts the threads.
    pub fn start(
        options: &NodeOptions,
        wal: Wal<DirFiles>,
        metrics: Arc<Metrics>,
        activity: Arc<Activity>,
    ) -> Writers {
        let next_warning = Cell::new(Instant::now());
        let on_sync = move |took: Duration, writes| {
            if took > SLOW_FSYNC && Instant::now() >= next_warning.get() {
                next_warning.set(Instant::now() + SLOW_FSYNC_LOG_INTERVAL);
                warn!("slow disk: a WAL write and its fsync took {took:.1?}");
            }
            metrics.record_sync(took, writes);
            activity.syncs.add(took);
        };
        Writers {
            log: Flusher::start(wal, reserve_bytes(options), on_sync),
            applied: AppliedRecorder::start(&options.data.join(APPLIED)),
        }
    }

    /// Starts checking the node's files. The results are published in `inbox`, which is `main`'s.
    fn monitor_files(&self, data: &Path, inbox: &Arc<Inbox>) -> Result<(), NodeError> {
        let publish_to = Arc::clone(inbox);
        let monitor = FileMonitor::new(data, move |status| publish_to.progress().set_files(status));
        let monitor = monitor.map_err(|err| data_error(data, &err))?;
        inbox.progress().set_file_checker(self.log.monitor(monitor));
        Ok(())
    }
}

/// The disk space to set aside, so that the node can keep running when the disk fills up.
fn reserve_bytes(options: &NodeOptions) -> u64 {
    options.disk_reserve.unwrap_or(RESERVE_BYTES)
}

/// One group's stored state.
pub struct GroupDisk {
    group: GroupId,
    data: PathBuf,
    snapshots: SnapshotDisk<DirFiles>,
    /// The state that the core boots from.
    pub loaded: LoadedGroup,
    /// Tells operators whether the log was intact, had a torn tail, or has lost entries.
    pub log_health: String,
}

/// A booted core with its store and disk handles, ready for the event loop.
pub struct Booted {
    pub raft: Raft,
    pub store: Store,
    pub log: Box<dyn LogQueue>,
    pub snapshots: Snapshots,
    pub applied: AppliedTracker,
}

impl GroupDisk {
    /// Opens a group's snapshot directory for [`GroupDisk::load`].
    pub fn open_snapshots(
        options: &NodeOptions,
        group: GroupId,
    ) -> Result<SnapshotDir<DirFiles>, NodeError> {
        let path = options.data.join(snapshot_dir_name(group));
        let files = DirFiles::new(&path).map_err(|error| data_error(&path, &error))?;
        let snapshot_dir = SnapshotDir::new(files, group_cluster_id(options.cluster, group));
        let first_byte = 0;
        let loading = progress::logged("loading the snapshot", first_byte, "bytes");
        Ok(snapshot_dir.with_progress(loading))
    }

    /// Loads a group's snapshot, and repairs the log if the two disagree (see
    /// `raftwerk_disk::boot`). `torn` is the incomplete last write that opening the WAL truncated,
    /// if there was one. `others` tells whether another node could restore lost entries.
    pub fn load(
        options: &NodeOptions,
        group: GroupId,
        snapshot_dir: SnapshotDir<DirFiles>,
        log: State,
        torn: Option<TornTail>,
        others: &OtherNodes,
        repair: impl FnMut(Repair) -> Result<State, WalError>,
    ) -> Result<GroupDisk, NodeError> {
        // The first index that a torn tail would have held.
        let cut_at = log.last_index().next();
        let loaded = boot::load(log, &snapshot_dir, others, repair);
        let mut loaded = loaded.map_err(|err| match err {
            BootError::SnapshotLost(_) | BootError::CorruptEntry(_) => {
                loss_error(&options.data, &err)
            }
            _ => data_error(&options.data, &err),
        })?;
        // Report a torn tail, unless the loader has found worse damage.
        if torn.is_some() && loaded.durable.condition == Condition::Clean {
            loaded.durable.condition = Condition::TornTail { cut_at };
        }
        Ok(GroupDisk {
            group,
            data: options.data.clone(),
            log_health: describe(loaded.durable.condition, torn),
            snapshots: SnapshotDisk {
                // Snapshots that arrive later are not part of the startup progress.
                dir: snapshot_dir.with_progress(Progress::default()),
                path: options.data.join(snapshot_dir_name(group)),
                reserve: reserve_bytes(options),
            },
            loaded,
        })
    }

    /// Boots the core, and starts the snapshot thread. The disk reports to `inbox`.
    pub fn boot(
        self,
        config: Config,
        writers: &Writers,
        inbox: &Arc<Inbox>,
        peers: &Peers,
        settings: &Arc<LocalSettings>,
    ) -> Result<Booted, NodeError> {
        let GroupDisk { group, loaded, .. } = self;
        loaded.repairs.iter().for_each(|note| warn!("{note}"));
        let mut raft = Raft::boot(config, loaded.durable, clock::now())
            .map_err(|error| loss_error(&self.data, &error))?;
        raft.set_adaptive_timeouts(true);
        // A suspect log has lost acknowledged entries, which only another voter can restore.
        if raft.view().suspect().is_some() {
            // Truncating the damaged log may have removed a membership change. Refuse to start if
            // this node is the only voter either before or after the truncation.
            let was_sole_voter = loaded.is_sole_voter;
            let is_sole_voter_now = raft.view().suspect_alone();
            if was_sole_voter || is_sole_voter_now {
                let loss = format!("{}. {NO_OTHER_VOTER}", self.log_health);
                return Err(loss_error(&self.data, &loss));
            }
            warn!("not voting until the lost log entries are recovered");
        }
        let snapshot_dir = self.snapshots.dir.clone();
        let feature_levels = Arc::clone(&peers.levels);
        let settings = Arc::clone(settings);
        // Runs on the WAL thread for each write, before the write is acknowledged.
        let on_write = move |write: &Write| {
            // An entry that enables authentication takes effect as soon as it is written.
            settings.on_entries_written(&write.append);
            if group == MAIN {
                // If the entries have a newer format, keep older versions of Raftwerk out of this
                // directory.
                feature_levels.on_entries_written(&write.append)?;
            } else if write.install.is_some() {
                // This range is installing a snapshot, and will never see the entries that the
                // snapshot replaces. One of those may have enabled authentication. Assume that it
                // did, until the cluster-wide group `main` confirms this node's settings.
                settings.on_range_snapshot();
            }
            // If the write installs a received snapshot, install the snapshot's file too.
            let installed = write.install.as_ref();
            installed.map_or(Ok(None), |meta| snapshot_dir.install(meta.last))
        };
        let report_inbox = Arc::clone(inbox);
        let report = move |report| report_inbox.push_event(PriorityEvent::Disk(report));
        let listener = SnapshotListener {
            inbox: Arc::clone(inbox),
            links: Arc::clone(&peers.links),
        };
        let replaying = progress::logged("replaying the log", raft.view().applied().0, "entries");
        // The last entry that the previous run applied is committed. `recall` restores the commit
        // index to that entry, so that the log can be replayed without a leader.
        let applied = writers.applied.tracker(group, |entry| raft.recall(entry));
        // `main` boots first.
        if group == MAIN {
            writers.monitor_files(&self.data, inbox)?;
        }
        let log = writers.log.queue(group, on_write, report);
        if let Some(meta) = raft.view().snapshot() {
            let stamp = self.snapshots.dir.verified_stamp(meta.last);
            log.on_snapshot(Ok((meta.last, stamp)));
        }
        Ok(Booted {
            applied: applied
                .of_replica(raft.view().id())
                .with_progress(replaying),
            raft,
            store: loaded.store,
            log: Box::new(log),
            snapshots: Snapshots::start(self.snapshots, listener),
        })
    }
}

/// Forwards the snapshot thread's reports to the event loop, and its acknowledgements to peers.
struct SnapshotListener {
    inbox: Arc<Inbox>,
    links: Arc<Links>,
}

impl SnapshotObserver for SnapshotListener {
    fn report(&self, report: SnapshotEvent) {
        self.inbox.push_event(PriorityEvent::Snapshot(report));
    }

    fn acknowledge(&self, to: NodeId, ack: ChunkAck) {
        self.links.send_bulk(to, ack.encode());
    }

    /// Fetches a clone of the replica's store, with which a received snapshot can share memory.
    /// That is only an optimization, so an empty store will do if the event loop does not reply.
    fn store(&self) -> Store {
        let (reply, response) = std::sync::mpsc::channel();
        self.inbox.push_event(PriorityEvent::Store(reply));
        // A stopped event loop never replies, and is waiting for this thread, so do not wait
        // forever.
        let store = response.recv_timeout(Duration::from_secs(2));
        store.unwrap_or_else(|_| Store::new())
    }
}
