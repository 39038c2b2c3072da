//! The backups that a node writes by itself, at an interval (`--backup-dir`).
//!
//! Time and revision are in the name of each file, so the folder is all the state there is, and a node
//! that starts again keeps its rhythm.

use super::{Moment, copy_with, head_of, permit};
use crate::groups::Groups;
use raftwerk_disk::backup::Partial;
use raftwerk_net::problem::ApiError;
use std::fs::DirBuilder;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};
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
    /// When the newest one was made, or else when the node started; in seconds since 1970.
    newest: AtomicU64,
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
    pub fn new(schedule: BackupSchedule, cluster: &str, node: u64) -> Backups {
        Backups {
            schedule,
            prefix: format!("{}-node{node}-", cluster.trim_start_matches('0')),
            newest: AtomicU64::new(now()),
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
        let partial = Partial::begin(&path)?;
        write(&mut BufWriter::new(&partial.file)).map_err(failed)?;
        partial.finish(true).map_err(|why| why.to_string())?;
        self.newest.store(time, Relaxed);
        for old in self.surplus(revision) {
            if let Err(why) = std::fs::remove_file(&old) {
                warn!("cannot remove the old backup {}: {why}", old.display());
            }
        }
        Ok(path)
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

    /// The files of this node, oldest first.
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
        wait = match back_up(groups, Arc::clone(backups), began).await {
            Ok(path) => {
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

async fn back_up(groups: &Groups, backups: Arc<Backups>, time: u64) -> Result<PathBuf, String> {
    let said = |error: ApiError| error.problem().detail.clone();
    let permit = permit().map_err(said)?;
    let (content, revision) = content(groups).await.map_err(said)?;
    let saved = spawn_blocking(move || {
        let _permit = permit;
        backups.save(content, time, revision)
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

fn now() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed();
    since.unwrap_or_default().as_secs()
}
