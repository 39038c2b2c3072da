//! The backups that a node writes by itself, at an interval (`--backup-dir`).
//!
//! Time and revision are in the name of each file, so the folder is all the state there is, and a node
//! that starts again keeps its rhythm.

use super::{Moment, copy_with, head_of, queued_permit};
use crate::groups::Groups;
use raftwerk_disk::backup::Partial;
use raftwerk_net::problem::ApiError;
use std::cmp::Ordering;
use std::fs::DirBuilder;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

/// Longest wait after a failure, in seconds.
const RETRY: u64 = 60;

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

/// The scheduled backups of one node.
pub struct Backups {
    schedule: BackupSchedule,
    /// The names of its files begin with this. Other files are left alone.
    prefix: String,
    /// When the data directory was created. Older backups are of data that was lost, and are never removed.
    created: SystemTime,
    /// When the newest one was made, or else when the node started; in seconds since 1970.
    newest: AtomicU64,
    /// Why the last attempt failed, if it did.
    pub failure: watch::Sender<Option<String>>,
}

/// Writes a backup.
type Content = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A file in the folder.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Saved {
    time: u64,
    revision: u64,
    is_complete: bool,
    path: PathBuf,
}

impl Backups {
    pub fn new(schedule: BackupSchedule, cluster: &str, node: u64, data: &Path) -> Backups {
        // The lock file is never written, and the identity only by some upgrades and recoveries.
        let times = ["lock", "identity.json"].map(|name| modified(&data.join(name)));
        Backups {
            created: times
                .into_iter()
                .flatten()
                .min()
                .unwrap_or_else(SystemTime::now),
            schedule,
            prefix: format!("{}-node{node}-", cluster.trim_start_matches('0')),
            newest: AtomicU64::new(now()),
            failure: watch::Sender::default(),
        }
    }

    /// The metric: its name, its help and its value.
    pub fn age(&self) -> (&'static str, &'static str, usize) {
        let help = "Age of the newest scheduled backup, or the uptime if there is none. Requires \
                    --backup-dir";
        let age = now().saturating_sub(self.newest.load(Relaxed));
        ("backup_age_seconds", help, age as usize)
    }

    /// Writes a backup, and then removes the old ones.
    fn save(&self, write: Content, time: u64, revision: u64) -> Result<PathBuf, String> {
        let dir = &self.schedule.dir;
        let failed = |why: io::Error| format!("{}: {why}", dir.display());
        let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        made.map_err(failed)?;
        let path = dir.join(format!("{}{time}-r{revision}.backup", self.prefix));
        // The disk may be full, for example until a lower --backup-keep takes effect.
        self.prune(revision);
        let partial = Partial::begin(&path)?;
        write(&mut BufWriter::new(&partial.file)).map_err(failed)?;
        partial.finish(true).map_err(|why| why.to_string())?;
        self.newest.store(time, Relaxed);
        self.prune(revision);
        Ok(path)
    }

    fn prune(&self, revision: u64) {
        for old in self.surplus(revision) {
            if let Err(why) = std::fs::remove_file(&old) {
                warn!("cannot remove the old backup {}: {why}", old.display());
            }
        }
    }

    /// The files that are not kept. One of a later revision stays: the cluster has lost its data, and
    /// its new backups must not displace those that are needed now.
    fn surplus(&self, revision: u64) -> Vec<PathBuf> {
        let earlier = self.saved().into_iter();
        let earlier = earlier.filter(|one| one.revision <= revision);
        let (mut complete, mut surplus): (Vec<_>, Vec<_>) =
            earlier.partition(|one| one.is_complete);
        // By revision first, since the clock may have been set back.
        complete.sort_by_key(|one| (one.revision, one.time));
        complete.truncate(complete.len().saturating_sub(self.schedule.keep));
        surplus.extend(complete);
        surplus.into_iter().map(|one| one.path).collect()
    }

    /// The files written from this data directory, oldest first.
    fn saved(&self) -> Vec<Saved> {
        let read = |path: PathBuf| {
            let name = path.file_name()?.to_str()?.strip_prefix(&self.prefix)?;
            let (numbers, ending) = name.split_once('.')?;
            let (time, revision) = numbers.split_once("-r")?;
            ["backup", "backup.partial"]
                .contains(&ending)
                .then_some(Saved {
                    time: time.parse().ok()?,
                    revision: revision.parse().ok()?,
                    is_complete: ending == "backup",
                    path: path.clone(),
                })
        };
        let files = std::fs::read_dir(&self.schedule.dir).into_iter().flatten();
        let mut saved = Vec::from_iter(files.filter_map(|file| read(file.ok()?.path())));
        let created = self
            .created
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        // Names survive copying, but have a resolution of only one second.
        saved.retain(|one| match one.time.cmp(&created.as_secs()) {
            Ordering::Equal => modified(&one.path) >= Some(self.created),
            order => order.is_gt(),
        });
        saved.sort();
        saved
    }
}

/// Writes the backups of this node, if it has a schedule. Never returns.
pub async fn keep_schedule(groups: &Groups) {
    let main = &groups.main;
    let Some(backups) = &main.node.backups else {
        return std::future::pending().await;
    };
    let (interval, own) = (backups.schedule.interval, Arc::clone(backups));
    let saved = spawn_blocking(move || own.saved())
        .await
        .unwrap_or_default();
    let mut wait = 0;
    if let Some(newest) = saved.iter().rfind(|one| one.is_complete) {
        backups.newest.store(newest.time, Relaxed);
        wait = interval.saturating_sub(now().saturating_sub(newest.time));
    }
    loop {
        sleep(Duration::from_secs(wait)).await;
        let mut leader = main.leader.clone();
        drop(leader.wait_for(|known| known.leader.is_some()).await);
        let began = now();
        let outcome = back_up(groups, Arc::clone(backups), began).await;
        backups.failure.send_replace(outcome.clone().err());
        wait = match outcome {
            Ok(None) => {
                backups.newest.store(began, Relaxed);
                interval.min(RETRY)
            }
            Ok(Some(path)) => {
                info!("wrote the backup {}", path.display());
                interval.saturating_sub(now().saturating_sub(began)).max(1)
            }
            Err(why) => {
                warn!("cannot write a backup; will try again: {why}");
                interval.min(RETRY)
            }
        };
    }
}

/// Skips a cluster that was never written to: it may be replacing a lost one, whose last backup must
/// remain the newest file.
async fn back_up(
    groups: &Groups,
    backups: Arc<Backups>,
    time: u64,
) -> Result<Option<PathBuf>, String> {
    let said = |error: ApiError| error.problem().detail.clone();
    let permit = queued_permit().await.map_err(said)?;
    let (content, revision) = content(groups).await.map_err(said)?;
    if revision <= 1 {
        return Ok(None);
    }
    let saved = spawn_blocking(move || {
        let _permit = permit;
        backups.save(content, time, revision).map(Some)
    });
    saved.await.map_err(|why| why.to_string())?
}

/// A backup of the cluster, and the highest revision of its groups.
async fn content(groups: &Groups) -> Result<(Content, u64), ApiError> {
    let store = groups.main.store(true).await?;
    if groups.node.settings().ranges.groups().next().is_none() {
        let revision = store.revision();
        let copy = copy_with(head_of(&groups.main), store, Arc::default()).await?;
        return Ok((Box::new(move |to| copy.write(to)), revision));
    }
    let moment = Moment::take(groups).await?;
    let revision = moment.revisions.iter().copied().fold(0, u64::max);
    Ok((Box::new(move |to| moment.write(to)), revision))
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

fn now() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed();
    since.unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surplus_backups_are_removed_even_if_the_new_one_fails() {
        let folder = tempfile::tempdir().unwrap();
        let (dir, later) = (folder.path().to_path_buf(), now() + 1_000);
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
        let backups = Backups::new(schedule, "c", 1, folder.path());
        let full: Content = Box::new(|_| Err(io::ErrorKind::StorageFull.into()));
        assert!(backups.save(full, later, 5).is_err());
        assert_eq!(files.map(|file| file.exists()), [false, true, false, true]);
    }
}
