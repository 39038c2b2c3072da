//! Scheduled backups (`--backup-dir`).
//!
//! Each file name includes the time and revision, so the directory is the only state, and the
//! schedule continues across restarts.
//!
//! A cluster that replaces a lost one writes to a subdirectory until it is restored, so that the lost
//! cluster's last backup remains the newest file.

use super::consistent_cut::ConsistentCut;
use super::{base_header, copy_with, queued_permit};
use crate::options::ApiOptions;
use crate::service::divergence::local_problem;
use crate::service::groups::GroupRouter;
use raftwerk_disk::backup::{LOST_REVISIONS, PartialBackup};
use raftwerk_disk::identity::private::create_private_dir;
use raftwerk_kv::Store;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ids::NodeId;
use std::cmp::Ordering;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

/// The maximum delay after a failure, in seconds.
const MAX_RETRY_SECONDS: u64 = 60;

/// How often a waiting node checks the wall clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// Another node's partial file is abandoned after this long without a write.
const ABANDONED_AFTER: Duration = Duration::from_hours(1);

/// Where and how often a node writes backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSchedule {
    /// `--backup-dir`.
    pub dir: PathBuf,
    /// `--backup-interval`, in seconds.
    pub interval: u64,
    /// `--backup-keep`.
    pub keep: usize,
}

impl BackupSchedule {
    pub(crate) fn of(options: &ApiOptions) -> Option<BackupSchedule> {
        Some(BackupSchedule {
            dir: options.backup_dir.clone()?,
            interval: options.backup_interval.unwrap_or(3_600),
            keep: options.backup_keep.unwrap_or(24).into(),
        })
    }

    /// The highest revision in the names of a directory's scheduled backups, or 0.
    #[must_use]
    pub fn highest_revision_in(dir: &Path) -> u64 {
        files_in(dir).map(|file| file.revision).fold(0, u64::max)
    }
}

/// The scheduled backups of one node.
pub struct Backups {
    schedule: BackupSchedule,
    cluster: String,
    node: NodeId,
    earlier_ids: Vec<NodeId>,
    /// Whether the last backup went to the subdirectory [`Backups::dir_until_restore`].
    pub uses_dir_until_restore: AtomicBool,
    /// A backup from before this time came from an earlier data directory. It may be the only copy
    /// of that data, so it is never removed.
    data_dir_created: SystemTime,
    /// In seconds since the Unix epoch. If there is no backup, this is when the node started.
    newest_backup_time: AtomicU64,
    /// Why the last attempt failed, if it did.
    pub failure: watch::Sender<Option<String>>,
}

/// Writes a backup.
type WriteBackup = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A backup file, as described by its name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct BackupFile {
    time: u64,
    revision: u64,
    cluster: String,
    node: NodeId,
    is_complete: bool,
    path: PathBuf,
}

impl Backups {
    pub fn new(schedule: BackupSchedule, cluster: &str, node: NodeId, data: &Path) -> Backups {
        // Estimate when the data directory was created from two files that rarely change: the lock
        // file is never modified, and `identity.json` only by some upgrades and recoveries.
        let times = ["lock", "identity.json"].map(|name| modified(&data.join(name)));
        Backups {
            data_dir_created: times
                .into_iter()
                .flatten()
                .min()
                .unwrap_or_else(SystemTime::now),
            schedule,
            // File names contain the hexadecimal cluster ID without its zero padding.
            cluster: cluster.trim_start_matches('0').to_string(),
            node,
            earlier_ids: Vec::new(),
            uses_dir_until_restore: AtomicBool::new(false),
            newest_backup_time: AtomicU64::new(now()),
            failure: watch::Sender::default(),
        }
    }

    /// Also rotates the backups that this node wrote before it rejoined under a new ID. A rejoin
    /// keeps the lock file, so those are not older than the data directory.
    #[must_use]
    pub fn with_earlier_ids(self, ids: &[NodeId]) -> Backups {
        Backups {
            earlier_ids: ids.to_vec(),
            ..self
        }
    }

    /// The name, help text and value of the backup age metric.
    pub fn age_metric(&self) -> (&'static str, &'static str, usize) {
        let help = "Age of the newest scheduled backup, or the uptime if there is none. Requires \
                    --backup-dir";
        let age = now().saturating_sub(self.newest_backup_time.load(Relaxed));
        ("backup_age_seconds", help, age as usize)
    }

    /// The subdirectory for this cluster's backups while the main directory holds those of a lost
    /// cluster that has not been restored.
    pub fn dir_until_restore(&self) -> PathBuf {
        self.schedule
            .dir
            .join(format!("unrestored-{}", self.cluster))
    }

    /// Whether a new backup would hide the last backup of a lost cluster.
    ///
    /// For example, a cluster loses all of its disks, and restarts empty with the same
    /// `--backup-dir`. Its next backup would become the newest file there, and an operator might
    /// restore that one by mistake. So until the cluster `is_restored`, its backups go to
    /// [`Backups::dir_until_restore`].
    fn would_hide_lost_backup(&self, revision: u64, is_restored: bool) -> bool {
        let newest = files_in(&self.schedule.dir)
            .filter(|file| file.is_complete)
            .max();
        let Some(newest) = newest.filter(|file| self.is_older_than_data_dir(file)) else {
            return false;
        };
        // The newest backup is older than this node's data directory, so either the whole cluster
        // or only this node was replaced. Any of these signs shows that it was the cluster.
        let has_other_id = newest.cluster != self.cluster;
        let is_behind_backup = revision < newest.revision;
        // The revision may have passed the backup's by now. But if it was once behind, `save` has
        // created the subdirectory.
        let was_behind_backup = || self.dir_until_restore().exists();
        !is_restored && (has_other_id || is_behind_backup || was_behind_backup())
    }

    /// Writes a backup unless the cluster is unused, and then removes the old ones.
    fn save(
        &self,
        write: WriteBackup,
        time: u64,
        revision: u64,
        is_restored: bool,
    ) -> Result<Option<PathBuf>, ScheduleError> {
        let would_hide_lost_backup = self.would_hide_lost_backup(revision, is_restored);
        let dir = &match would_hide_lost_backup {
            true => self.dir_until_restore(),
            false => self.schedule.dir.clone(),
        };
        let failed = |err| ScheduleError::Write {
            dir: dir.clone(),
            err,
        };
        create_private_dir(dir).map_err(failed)?;
        // A store starts at revision 1, so nothing has been written yet.
        if revision <= 1 {
            return Ok(None);
        }
        self.uses_dir_until_restore
            .store(would_hide_lost_backup, Relaxed);
        let path = dir.join(format!(
            "{}-node{}-{}-r{revision}.backup",
            self.cluster,
            self.node,
            self.time_in_name(time)
        ));
        // Also prune before writing, because the disk may be full of surplus backups, for example
        // after --backup-keep was lowered.
        self.prune(revision);
        let partial =
            PartialBackup::create(&path).map_err(|err| ScheduleError::File(err.into()))?;
        write(&mut BufWriter::new(&partial.file)).map_err(failed)?;
        partial
            .finish(/* replace */ true)
            .map_err(|err| ScheduleError::File(err.into()))?;
        self.newest_backup_time.store(time, Relaxed);
        self.prune(revision);
        Ok(Some(path))
    }

    /// The time to put in a new file's name. If the clock is behind, the current `time` would mark
    /// the file as older than the data directory, and it would never be removed.
    fn time_in_name(&self, time: u64) -> u64 {
        match unix_seconds(self.data_dir_created) {
            created if time < created => created + 1,
            _ => time,
        }
    }

    /// The time of the last backup. A file from the future does not count, because a clock that is
    /// behind would postpone the next backup at every restart.
    fn last_backup_time(&self, now: u64) -> Option<u64> {
        let times = self.saved().map(|file| file.time);
        times.filter(|time| *time <= now).max()
    }

    fn prune(&self, revision: u64) {
        for old in self.expired_files(revision) {
            if let Err(err) = std::fs::remove_file(&old) {
                warn!("cannot remove the old backup {}: {err}", old.display());
            }
        }
    }

    /// The files to delete: this node's backups beyond `--backup-keep`, and abandoned partial
    /// files.
    ///
    /// A backup with a revision above the current `revision` shows that the cluster has lost data.
    /// It is needed for the restore, so it is always kept.
    fn expired_files(&self, revision: u64) -> Vec<PathBuf> {
        let mut expired_files =
            Vec::from_iter(self.saved().filter(|file| file.revision <= revision));
        // By revision first, since the clock may have been set back.
        expired_files.sort_by_key(|file| (file.revision, file.time));
        expired_files.truncate(expired_files.len().saturating_sub(self.schedule.keep));
        expired_files.extend(
            self.files()
                .filter(|file| !file.is_complete && self.is_abandoned(file)),
        );
        expired_files.into_iter().map(|file| file.path).collect()
    }

    /// Whether nobody is writing a partial file any more. A writer locks its file, but not every
    /// network file system shares locks between hosts, so another node's file must also be old.
    fn is_abandoned(&self, partial: &BackupFile) -> bool {
        let written = modified(&partial.path);
        let is_old = written.is_some_and(|time| {
            time < self.data_dir_created || time + ABANDONED_AFTER < SystemTime::now()
        });
        (self.is_own(partial) || is_old)
            && File::open(&partial.path).is_ok_and(|file| file.try_lock_shared().is_ok())
    }

    /// The complete backups written from this data directory.
    fn saved(&self) -> impl Iterator<Item = BackupFile> {
        self.files().filter(|file| {
            file.is_complete && self.is_own(file) && !self.is_older_than_data_dir(file)
        })
    }

    fn files(&self) -> impl Iterator<Item = BackupFile> {
        files_in(&self.schedule.dir).chain(files_in(&self.dir_until_restore()))
    }

    fn is_own(&self, file: &BackupFile) -> bool {
        file.cluster == self.cluster
            && (file.node == self.node || self.earlier_ids.contains(&file.node))
    }

    /// Whether a file is older than the data directory.
    fn is_older_than_data_dir(&self, file: &BackupFile) -> bool {
        // Prefer the time in the file's name, which survives copying. It is in whole seconds, so
        // the modification time breaks a tie.
        match file.time.cmp(&unix_seconds(self.data_dir_created)) {
            Ordering::Equal => modified(&file.path) < Some(self.data_dir_created),
            order => order.is_lt(),
        }
    }
}

/// The scheduled backups of all nodes and clusters in a directory.
fn files_in(dir: &Path) -> impl Iterator<Item = BackupFile> + use<> {
    let files = std::fs::read_dir(dir).into_iter().flatten();
    files.filter_map(|file| {
        let path = file.ok()?.path();
        let (name, extension) = path.file_name()?.to_str()?.split_once('.')?;
        let [cluster, node, time, revision] = Vec::from_iter(name.split('-'))[..] else {
            return None;
        };
        ["backup", "backup.partial"]
            .contains(&extension)
            .then_some(BackupFile {
                time: time.parse().ok()?,
                revision: revision.strip_prefix('r')?.parse().ok()?,
                cluster: cluster.to_string(),
                node: node.strip_prefix("node")?.parse().ok()?,
                is_complete: extension == "backup",
                path: path.clone(),
            })
    })
}

/// Writes the backups of this node, if it has a schedule. Never returns.
pub async fn run_schedule(groups: &GroupRouter) {
    let main = &groups.main;
    let Some(backups) = &main.node.backups else {
        return std::future::pending().await;
    };
    let interval = backups.schedule.interval;
    let scanner = Arc::clone(backups);
    let newest_backup = spawn_blocking(move || scanner.last_backup_time(now()))
        .await
        .unwrap_or_default();
    let mut wait_seconds = 0;
    if let Some(newest) = newest_backup {
        backups.newest_backup_time.store(newest, Relaxed);
        wait_seconds = interval.saturating_sub(now().saturating_sub(newest));
    }
    loop {
        wait(Duration::from_secs(wait_seconds)).await;
        let mut leader = main.leader.clone();
        drop(leader.wait_for(|known| known.leader.is_some()).await);
        let started_at = now();
        let outcome = back_up(groups, Arc::clone(backups), started_at).await;
        backups
            .failure
            .send_replace(outcome.as_ref().err().map(ToString::to_string));
        wait_seconds = match outcome {
            // The cluster has no data yet, so no file was written. Reset the age metric anyway,
            // because no backup is missing.
            Ok(None) => {
                backups.newest_backup_time.store(started_at, Relaxed);
                interval.min(MAX_RETRY_SECONDS)
            }
            Ok(Some(path)) => {
                info!("wrote the backup {}", path.display());
                interval
                    .saturating_sub(now().saturating_sub(started_at))
                    .max(1)
            }
            Err(err) => {
                warn!("cannot write a backup; will try again: {err}");
                interval.min(MAX_RETRY_SECONDS)
            }
        };
    }
}

/// Waits until `duration` has passed on either clock. The monotonic clock stops while the machine
/// sleeps, and the wall clock may be set back.
async fn wait(duration: Duration) {
    let monotonic = Instant::now();
    let wall = SystemTime::now();
    while let Some(pause) = next_pause(
        duration,
        monotonic.elapsed(),
        wall.elapsed().unwrap_or_default(),
    ) {
        sleep(pause).await;
    }
}

/// How long to sleep before the clocks are read again, or `None` if `duration` is over.
fn next_pause(duration: Duration, monotonic: Duration, wall: Duration) -> Option<Duration> {
    let remaining = duration.saturating_sub(monotonic.max(wall));
    (!remaining.is_zero()).then(|| remaining.min(CLOCK_CHECK_INTERVAL))
}

/// Why a scheduled backup failed.
#[derive(Debug, thiserror::Error)]
enum ScheduleError {
    /// This node's data differs from the other replicas'.
    #[error("{0}")]
    Diverged(String),
    #[error("{}", .0.problem().detail)]
    Read(ApiError),
    #[error("{}: {err}", .dir.display())]
    Write { dir: PathBuf, err: io::Error },
    /// The temporary file cannot be created or renamed.
    #[error(transparent)]
    File(Box<dyn std::error::Error + Send + Sync>),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

async fn back_up(
    groups: &GroupRouter,
    backups: Arc<Backups>,
    time: u64,
) -> Result<Option<PathBuf>, ScheduleError> {
    // Backups of wrong data would rotate out the good ones.
    if let Some(problem) = local_problem(&groups.node) {
        return Err(ScheduleError::Diverged(problem.message));
    }
    let permit = queued_permit(&groups.node.permits)
        .await
        .map_err(ScheduleError::Read)?;
    let store = groups
        .main
        .linearizable_store()
        .await
        .map_err(ScheduleError::Read)?;
    let is_restored = is_restored(&store);
    let (content, revision) = content(groups, store).await.map_err(ScheduleError::Read)?;
    let saved = spawn_blocking(move || {
        let _permit = permit;
        backups.save(content, time, revision, is_restored)
    });
    saved.await?
}

/// Whether a store comes from a full restore or from `raftwerk recover`.
///
/// A restore imports its keys. A recovery imports nothing, but makes the store's revision jump to a
/// number above [`LOST_REVISIONS`]. [`Store::origin`] is the target of the last such jump. A key
/// migration can cause a jump too, so a nonzero origin alone does not show a recovery.
fn is_restored(store: &Store) -> bool {
    store.has_imported() || store.origin() > LOST_REVISIONS
}

/// A backup of the cluster, and the highest revision of its groups.
async fn content(groups: &GroupRouter, store: Store) -> Result<(WriteBackup, u64), ApiError> {
    if groups.node.settings().ranges.groups().next().is_none() {
        let revision = store.revision();
        let copy = copy_with(base_header(&groups.main), store, Default::default()).await?;
        return Ok((Box::new(move |output| copy.write(output)), revision));
    }
    let cut = ConsistentCut::take(groups).await?;
    let revision = cut.revisions.iter().copied().fold(0, u64::max);
    Ok((Box::new(move |output| cut.write(output)), revision))
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

fn now() -> u64 {
    unix_seconds(SystemTime::now())
}

fn unix_seconds(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    since.unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_disk::backup::Preamble;
    use raftwerk_kv::{Command, ImportStep, Keys, MigrationStep, Request};

    #[test]
    fn surplus_backups_are_removed_even_if_the_new_one_fails() {
        let temp_dir = tempfile::tempdir().unwrap();
        let dir = temp_dir.path().to_path_buf();
        // The backups must be newer than the data directory, or they would never be removed.
        let later = now() + 1_000;
        // File names are `CLUSTER-nodeID-TIME-rREVISION`. The store is at revision 5.
        let names = ["r2.backup", "r3.backup", "r4.backup.partial", "r99.backup"];
        let files = names.map(|name| dir.join(format!("c-node1-{later}-{name}")));
        files
            .iter()
            .for_each(|file| std::fs::write(file, "").unwrap());
        let schedule = BackupSchedule {
            dir,
            interval: 1,
            keep: 1,
        };
        let backups = Backups::new(schedule, "c", /* node */ NodeId(1), temp_dir.path());
        let disk_full: WriteBackup = Box::new(|_| Err(io::ErrorKind::StorageFull.into()));
        assert!(
            backups
                .save(
                    disk_full, later, /* revision */ 5, /* is_restored */ false
                )
                .is_err()
        );
        // r2 exceeds `keep`, and r4 is an abandoned partial file. r3 is the newest backup. r99
        // stays because it is ahead of the store, and so may be needed for a restore.
        assert_eq!(files.map(|file| file.exists()), [false, true, false, true]);
    }

    #[test]
    fn backup_is_due_by_whichever_clock_is_further() {
        let pause = |monotonic, wall| {
            let [day, monotonic, wall] = [86_400, monotonic, wall].map(Duration::from_secs);
            next_pause(day, monotonic, wall).map(|pause| pause.as_secs())
        };
        assert!(pause(0, 0).is_some_and(|seconds| seconds < 60));
        assert_eq!(pause(86_395, 86_395), Some(5));
        assert_eq!(pause(100, 3 * 86_400), None, "the machine has slept");
        assert_eq!(pause(86_400, 0), None, "the clock was set back");
    }

    #[test]
    fn backups_rotate_while_the_clock_is_behind() {
        let dir = tempfile::tempdir().unwrap();
        // The clock is even behind the lost cluster's file, which has the same cluster and node ID.
        let lost = dir.path().join("c-node1-500-r2.backup");
        std::fs::write(&lost, "").unwrap();
        let schedule = BackupSchedule {
            dir: dir.path().into(),
            interval: 1,
            keep: 2,
        };
        let backups = Backups::new(schedule, "c", NodeId(1), dir.path());
        let written = [3, 4, 5, 6].map(|revision| {
            let empty: WriteBackup = Box::new(|file| {
                file.write_all(&Preamble::default().with_keys(&[]))?;
                file.flush()
            });
            let time = 100 + revision;
            let saved = backups.save(empty, time, revision, /* is_restored */ true);
            saved.unwrap().unwrap()
        });
        assert_eq!(
            written.map(|file| file.exists()),
            [false, false, true, true]
        );
        assert!(lost.exists());
        assert_eq!(backups.last_backup_time(/* now */ 107), None);
    }

    #[test]
    fn rejoined_node_rotates_only_its_own_earlier_backups() {
        let dir = tempfile::tempdir().unwrap();
        let later = now() + 1_000;
        // This is node 9 of cluster `c`, at revision 8. It was node 4, and then node 6.
        let files = [
            ("c-node4", later, 2),
            ("c-node6", later, 3),
            // The newest two.
            ("c-node6", later, 4),
            ("c-node9", later, 8),
            // Another node's, another cluster's, one ahead of the store, and one that predates the
            // data directory.
            ("c-node5", later, 2),
            ("d-node4", later, 2),
            ("c-node4", later, 99),
            ("c-node4", 7, 2),
        ]
        .map(|(owner, time, revision)| {
            let path = dir
                .path()
                .join(format!("{owner}-{time}-r{revision}.backup"));
            std::fs::write(&path, "").unwrap();
            path
        });
        let schedule = BackupSchedule {
            dir: dir.path().into(),
            interval: 1,
            keep: 2,
        };
        let backups = Backups::new(schedule, "c", NodeId(9), dir.path())
            .with_earlier_ids(&[NodeId(6), NodeId(4)]);
        assert_eq!(backups.expired_files(8), files[..2]);
    }

    /// A new node of `cluster`, whose backup directory holds revision 5 of the lost cluster `c`.
    fn after_cluster_loss(dir: &Path, cluster: &str) -> Backups {
        std::fs::write(dir.join("c-node2-7-r5.backup"), "").unwrap();
        let schedule = BackupSchedule {
            dir: dir.into(),
            interval: 1,
            keep: 1,
        };
        Backups::new(schedule, cluster, /* node */ NodeId(1), dir)
    }

    #[test]
    fn new_cluster_does_not_shadow_a_lost_clusters_backups() {
        let dir = tempfile::tempdir().unwrap();
        let [same_id, other_id] = ["c", "d"].map(|cluster| after_cluster_loss(dir.path(), cluster));
        let restored = true;
        let not_restored = false;
        // The cluster is still at revision 5, like the backup.
        assert!(
            !same_id.would_hide_lost_backup(5, not_restored),
            "only a node was replaced"
        );
        // The cluster was wiped, and starts again at revision 1. It has nothing to save, but the
        // attempt creates the subdirectory that marks the cluster as replaced.
        assert_eq!(
            same_id
                .save(
                    Box::new(|_| Ok(())),
                    now(),
                    /* revision */ 1,
                    not_restored
                )
                .unwrap(),
            None
        );
        // Until it is restored, a new cluster would hide the backup of revision 5, whether its own
        // revision is lower (2) or higher (9).
        for new in [same_id, other_id] {
            assert!(
                new.would_hide_lost_backup(2, not_restored)
                    && new.would_hide_lost_backup(9, not_restored)
            );
            assert!(!new.would_hide_lost_backup(/* revision */ 2, restored));
        }
    }

    #[test]
    fn partial_files_of_any_node_are_removed_once_abandoned() {
        let dir = tempfile::tempdir().unwrap();
        let backups = after_cluster_loss(dir.path(), "d");
        let partial = |name: &str, written| {
            let path = dir.path().join(format!("{name}.backup.partial"));
            let file = File::create(&path).unwrap();
            file.set_modified(written).unwrap();
            (path, file)
        };
        // File names are `CLUSTER-nodeID-TIME-rREVISION`. This is node 1 of cluster `d`.
        let (abandoned, _) = partial("c-node2-8-r99", SystemTime::UNIX_EPOCH);
        // These three are kept: a locked file, a recent one, and one that is not a scheduled
        // backup.
        let (_, locked) = partial("c-node3-8-r99", SystemTime::UNIX_EPOCH);
        locked.lock().unwrap();
        partial("d-node2-8-r2", SystemTime::now() + ABANDONED_AFTER);
        partial("monday", SystemTime::UNIX_EPOCH);
        assert_eq!(backups.expired_files(/* revision */ 2), [abandoned]);
    }

    #[test]
    fn imports_and_recoveries_count_as_restores_but_migrations_do_not() {
        let after = |commands: [Command; 2]| {
            let mut store = Store::new();
            for (index, command) in (1..).zip(commands) {
                store.apply(
                    index,
                    /* timestamp */ 0,
                    &Request::from(command).encode(),
                );
            }
            store
        };
        let import = [
            ImportStep::Begin,
            ImportStep::Finish {
                keys: 0,
                revision: 5,
            },
        ];
        assert!(is_restored(&after(
            import.map(|step| Command::Import { id: 1, step })
        )));
        let parts = vec![Keys::prefix(b"a")];
        let migration = [
            MigrationStep::Receive { parts },
            MigrationStep::Activate { revision: 5 },
        ];
        let mut store = after(migration.map(|step| Command::Migration { id: 1, step }));
        assert!(store.origin() > 0 && !is_restored(&store));
        store.skip_to(store.revision() + LOST_REVISIONS);
        assert!(is_restored(&store));
    }
}
