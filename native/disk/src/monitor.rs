//! Notices missing files while their data is still in memory. The WAL thread runs these checks.
//!
//! | Missing or replaced | Response                                                            |
//! |---------------------|---------------------------------------------------------------------|
//! | `identity.json`     | It is rewritten.                                                    |
//! | `lock`              | It is created and locked again.                                     |
//! | A snapshot          | Its group takes a new one, unless the file passes its checksum.     |
//! | A WAL file          | The WAL is rewritten, once snapshots cover what is not in memory.   |
//! | The data directory  | Nothing is created, because its volume may have been unmounted.     |
//!
//! A copy of the data directory is accepted in its place only if it has every acknowledged write.
//! If files cannot be rewritten, no write is acknowledged until they can.

use crate::identity::{
    DirLock, Identity, group_cluster_id, read_json, snapshot_dir_name, write_json,
};
use crate::limits::{REWRITE_WARNING, SNAPSHOT_RETRY};
use crate::ownership::{AccessDenied, check_writable};
use crate::snapshots::directory::{SnapshotDir, active_name, parse};
use crate::wal::inspect::ReadOnly;
use crate::wal::{
    DirFiles, Files, Stamp, Tail, Wal, WalError, is_out_of_descriptors, is_same_file,
};
use raftwerk_core::{ClusterId, Index, LogId};
use raftwerk_wire::ids::GroupId;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

const IDENTITY: &str = "identity.json";
const LOCK: &str = "lock";

/// A snapshot that fails this often in a row has a lasting cause. The first attempt may have begun
/// before a repair.
const SNAPSHOT_ATTEMPTS: u32 = 2;

/// The result of the latest check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileStatus {
    /// A file that is being rewritten.
    pub rewriting: Option<String>,
    /// What is missing and cannot be rewritten. No write is acknowledged meanwhile.
    pub lost: Option<String>,
    /// Whether `lost` is a permission error, so that it is unknown whether anything is missing.
    pub is_access_denied: bool,
    /// A file that went missing within the last [`REWRITE_WARNING`].
    pub recently_missing: Option<String>,
    /// Why a group's latest snapshot failed.
    pub snapshot_error: Option<String>,
}

/// Watches the files of a running node.
pub struct FileMonitor {
    path: PathBuf,
    /// The data directory in use, and the lock file as it was at startup.
    dir: File,
    lock: File,
    /// The lock on a file that has replaced `lock`.
    new_lock: Option<DirLock>,
    identity: Identity,
    groups: BTreeMap<GroupId, GroupFiles>,
    /// Only a rewrite clears this, because a file that is put back lacks the later writes.
    missing_wal_file: Option<String>,
    last_missing: Option<(String, Instant)>,
    /// The end of the WAL when writes were last acknowledged.
    acknowledged: Tail,
    is_stopping: bool,
    status: FileStatus,
    publish: Box<dyn Fn(FileStatus) + Send>,
}

/// A new snapshot's last entry and its file's stamp, or why it could not be written. A file
/// without a stamp is rewritten.
pub type SnapshotResult = io::Result<(LogId, Option<Stamp>)>;

/// Why a restart would lose data. Each message continues a sentence about the node.
#[derive(Debug, thiserror::Error)]
enum FileLoss {
    #[error("its data directory was deleted, moved or replaced")]
    Directory,
    #[error("the files in its data directory were deleted or replaced")]
    Contents,
    #[error("its lock file was replaced, and another process may be using it ({0})")]
    Lock(#[from] std::fs::TryLockError),
    #[error("its file {name} is missing or damaged, and cannot be rewritten ({cause})")]
    Rewrite { name: String, cause: String },
}

#[derive(Default)]
struct GroupFiles {
    /// The last entry of the current snapshot, and its file's stamp when it was written.
    snapshot: Option<(LogId, Option<Stamp>)>,
    /// The stamp of the last modified file that was verified.
    checked: Option<Stamp>,
    is_snapshot_requested: bool,
    /// The number of snapshots that have failed in a row.
    failures: u32,
    last_failure: Option<(io::Error, Instant)>,
}

impl FileMonitor {
    /// Watches the locked data directory at `path`. `publish` receives the result of each check.
    pub fn new(
        path: &Path,
        publish: impl Fn(FileStatus) + Send + 'static,
    ) -> io::Result<FileMonitor> {
        Ok(FileMonitor {
            path: path.to_path_buf(),
            dir: File::open(path)?,
            lock: File::open(path.join(LOCK))?,
            new_lock: None,
            identity: read_json(&path.join(IDENTITY))?.ok_or(io::ErrorKind::NotFound)?,
            groups: BTreeMap::new(),
            missing_wal_file: None,
            last_missing: None,
            acknowledged: Tail::default(),
            is_stopping: false,
            status: FileStatus::default(),
            publish: Box::new(publish),
        })
    }

    pub(crate) fn add_group(&mut self, group: GroupId) {
        self.groups.insert(group, GroupFiles::default());
    }

    pub(crate) fn remove_group(&mut self, group: GroupId) {
        self.groups.remove(&group);
    }

    /// Records a group's new snapshot, or why it could not be written.
    pub(crate) fn on_snapshot(&mut self, group: GroupId, result: SnapshotResult) {
        let files = self.groups.entry(group).or_default();
        files.is_snapshot_requested = false;
        match result {
            // An installed snapshot has overtaken this one.
            Ok((last, _)) if last.index < files.covered() => {}
            Ok((last, written)) => {
                *files = GroupFiles {
                    snapshot: Some((last, written)),
                    ..GroupFiles::default()
                };
            }
            Err(reason) => {
                files.failures = files.failures.saturating_add(1);
                files.last_failure = Some((reason, Instant::now()));
            }
        }
    }

    /// Whether a group's snapshots fail for a reason that the next check can repair.
    pub(crate) fn lacks_snapshot_dir(&self, group: GroupId) -> bool {
        !self.path.join(snapshot_dir_name(group)).is_dir()
    }

    /// Gives failing snapshots a last round of attempts, without waiting for [`SNAPSHOT_RETRY`].
    pub(crate) fn on_shutdown(&mut self) {
        if !std::mem::replace(&mut self.is_stopping, true) {
            for files in self.groups.values_mut() {
                files.failures = 0;
                files.last_failure = None;
            }
        }
    }

    /// Whether a restart would lose the writes that are made now.
    pub(crate) fn blocks_writes(&self) -> bool {
        self.status.lost.is_some() || self.missing_wal_file.is_some()
    }

    /// Checks the files, and rewrites what it can. Returns the groups that must take a snapshot.
    pub(crate) fn check<F: Files>(&mut self, wal: &mut Wal<F>, reserve: u64) -> Vec<GroupId> {
        let mut status = FileStatus::default();
        let mut requests = Vec::new();
        if !self.blocks_writes() {
            self.acknowledged = wal.tail();
        }
        if !is_same_file(&self.dir, &self.path) {
            self.adopt_copy(wal);
        }
        status.lost = self.check_directory().err().map(|loss| loss.to_string());
        if status.lost.is_none() {
            self.missing_wal_file = self.missing_wal_file.take().or_else(|| wal.missing_file());
            requests = self.check_snapshots(wal, &mut status);
            // The remaining segments stay until the snapshots that replace them exist.
            if status.rewriting.is_none() && status.lost.is_none() {
                status.lost = self
                    .rewrite_wal(wal, reserve)
                    .err()
                    .map(|loss| loss.to_string());
            }
        }
        if status.lost.is_some()
            && let Some(path) = self.denied_path()
        {
            status.is_access_denied = true;
            status.lost = Some(format!("it has no permission to use {}", path.display()));
        }
        self.last_missing
            .take_if(|(_, at)| at.elapsed() >= REWRITE_WARNING);
        status.recently_missing = self.last_missing.clone().map(|(name, _)| name);
        self.status = status.clone();
        wal.set_detached(self.blocks_writes());
        (self.publish)(status);
        requests
    }

    /// A file of this node that it may not access. Another directory in its place does not count.
    fn denied_path(&self) -> Option<PathBuf> {
        let is_replaced = self.path.exists() && !is_same_file(&self.dir, &self.path);
        let AccessDenied(path) = check_writable(&self.path).err()?;
        (!is_replaced).then_some(path)
    }

    /// Switches to a copy that has replaced the data directory, unless it lacks acknowledged writes.
    /// An older copy may be a backup, or lie beneath an unmounted volume, so it is left alone.
    fn adopt_copy<F: Files>(&mut self, wal: &Wal<F>) -> Option<()> {
        let dir = File::open(&self.path).ok()?;
        read_json::<Identity>(&self.path.join(IDENTITY))
            .ok()?
            .filter(|found| *found == self.identity)?;
        let segment = wal.segment_with(&self.acknowledged)?;
        self.restore_lock().ok().filter(|()| self.holds_lock())?;
        // The copy may be neither complete nor durable, so its data is rewritten from memory.
        write_json(&self.path, IDENTITY, &self.identity).ok()?;
        File::open(self.path.join("..")).ok()?.sync_all().ok()?;
        for files in self.groups.values_mut() {
            files.snapshot = files.snapshot.map(|(last, _)| (last, None));
        }
        self.missing_wal_file = Some(segment);
        self.dir = dir;
        Some(())
    }

    /// Checks that the path still leads to this node's directory, and restores its identity.
    fn check_directory(&mut self) -> Result<(), FileLoss> {
        if !is_same_file(&self.dir, &self.path) {
            return Err(FileLoss::Directory);
        }
        let known = &mut self.identity;
        match read_json::<Identity>(&self.path.join(IDENTITY)) {
            Ok(Some(found)) => {
                // The node raises the layout version while it runs.
                known.format = known.format.max(found.format);
                if found == *known {
                    return self.restore_lock();
                }
            }
            Err(err) if is_out_of_descriptors(&err) => return Ok(()),
            _ => {}
        }
        // Without the lock, another process may be using the directory.
        if !self.holds_lock() {
            return Err(FileLoss::Contents);
        }
        self.last_missing = Some((IDENTITY.to_string(), Instant::now()));
        write_json(&self.path, IDENTITY, &self.identity)
            .map_err(|err| cannot_rewrite(IDENTITY, &err))
    }

    fn holds_lock(&self) -> bool {
        let is_current = |file: &File| is_same_file(file, &self.path.join(LOCK));
        is_current(&self.lock) || self.new_lock.as_ref().is_some_and(|new| is_current(&new.0))
    }

    /// Locks the directory again if its lock file was deleted or replaced.
    fn restore_lock(&mut self) -> Result<(), FileLoss> {
        if self.holds_lock() {
            return Ok(());
        }
        let path = self.path.join(LOCK);
        let file = match File::options().create(true).append(true).open(path) {
            Ok(file) => file,
            Err(err) if is_out_of_descriptors(&err) => return Ok(()),
            Err(err) => return Err(cannot_rewrite(LOCK, &err)),
        };
        file.try_lock()?;
        self.new_lock = Some(DirLock(file));
        self.last_missing = Some((LOCK.to_string(), Instant::now()));
        Ok(())
    }

    fn check_snapshots<F: Files>(&mut self, wal: &Wal<F>, status: &mut FileStatus) -> Vec<GroupId> {
        let mut requests = Vec::new();
        for (group, files) in &mut self.groups {
            let dir_name = snapshot_dir_name(*group);
            let dir = self.path.join(&dir_name);
            // A deleted directory is recreated once a snapshot has failed, so that the log and the
            // metrics record the fault. Such failures do not show a lasting one.
            let is_needed = files.failures > 0 || files.snapshot.is_none() || self.is_stopping;
            if is_needed && !dir.is_dir() && DirFiles::new(&dir).is_ok() {
                files.failures = 0;
            }
            if let Some(cluster) = self.identity.cluster_id() {
                files.adopt_if_intact(&dir, group_cluster_id(cluster, *group));
            }
            // The WAL keeps only the newest entries of a large log in memory.
            let has_evicted = wal.group(*group).base > files.covered();
            let wal_file = self.missing_wal_file.as_ref().filter(|_| has_evicted);
            let missing = files
                .missing_snapshot(&dir)
                .map(|name| format!("{dir_name}/{name}"));
            let missing = missing.or(wal_file.map(|name| format!("log/{name}")));
            let is_failing = files.failures >= SNAPSHOT_ATTEMPTS;
            let mut is_due = missing.is_some();
            if let Some((reason, at)) = &files.last_failure {
                status.snapshot_error = Some(format!("{dir_name}: {reason}"));
                is_due = !is_failing || at.elapsed() >= SNAPSHOT_RETRY;
            }
            if let Some(name) = missing {
                match files.last_failure.as_ref().filter(|_| is_failing) {
                    Some((reason, _)) => {
                        status.lost = Some(cannot_rewrite(&name, reason).to_string())
                    }
                    None => status.rewriting = Some(name.clone()),
                }
                self.last_missing = Some((name, Instant::now()));
            }
            if is_due && !std::mem::replace(&mut files.is_snapshot_requested, true) {
                requests.push(*group);
            }
        }
        requests
    }

    fn rewrite_wal<F: Files>(&mut self, wal: &mut Wal<F>, reserve: u64) -> Result<(), FileLoss> {
        let Some(name) = &self.missing_wal_file else {
            return Ok(());
        };
        let name = format!("log/{name}");
        // This can take a while, and a shutdown has to wait for it.
        (self.publish)(FileStatus {
            rewriting: Some(name.clone()),
            ..self.status.clone()
        });
        DirFiles::new(&self.path.join("log")).map_err(|err| cannot_rewrite(&name, &err))?;
        wal.rewrite_from_memory().map_err(|err| match err {
            // The full message may advise a restart, which would lose the data.
            WalError::Io { source, .. } | WalError::Sync { source, .. } => {
                cannot_rewrite(&name, &source)
            }
            err => cannot_rewrite(&name, &err),
        })?;
        wal.ensure_reserve(reserve);
        self.missing_wal_file = None;
        self.last_missing = Some((name, Instant::now()));
        Ok(())
    }
}

impl GroupFiles {
    fn covered(&self) -> Index {
        self.snapshot.map_or(Index(0), |(last, _)| last.index)
    }

    /// Accepts a snapshot file that was only touched, or copied back. Verification delays the WAL,
    /// so it happens once per change, and only if the length is right.
    fn adopt_if_intact(&mut self, dir: &Path, cluster: ClusterId) {
        let Some((last, written)) = self.snapshot else {
            return;
        };
        let path = dir.join(active_name(last));
        let found = stamp(&path);
        let has_same_length = found.zip(written).is_some_and(|(new, old)| new.0 == old.0);
        if !has_same_length || found == written || found == self.checked {
            return;
        }
        self.checked = found;
        let intact = SnapshotDir::new(ReadOnly(dir.to_path_buf()), cluster).newest_intact();
        // A copy may not be durable yet.
        let sync = |path: &Path| File::open(path).and_then(|file| file.sync_all()).is_ok();
        if intact.is_some_and(|meta| meta.last == last) && sync(&path) && sync(dir) {
            self.snapshot = Some((last, found));
        }
    }

    /// The name of the current snapshot, if its file in `dir` is missing or has been modified.
    fn missing_snapshot(&self, dir: &Path) -> Option<String> {
        let (last, written) = self.snapshot?;
        let name = active_name(last);
        if written.is_some() && stamp(&dir.join(&name)) == written {
            return None;
        }
        // The report of a newer snapshot, which has replaced this one, may still be queued.
        let names = ReadOnly(dir.to_path_buf()).names().unwrap_or_default();
        let mut found = names.iter().filter_map(|name| parse(name, ".snap"));
        (!found.any(|other| other.index > last.index)).then_some(name)
    }
}

fn stamp(path: &Path) -> Option<Stamp> {
    let metadata = path.metadata().ok()?;
    Some((metadata.len(), metadata.modified().ok()?))
}

fn cannot_rewrite(name: &str, err: &dyn std::fmt::Display) -> FileLoss {
    FileLoss::Rewrite {
        name: name.to_string(),
        cause: err.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::DataDir;
    use crate::recover::tests::{open_wal, survivor, write_snapshot};
    use crate::snapshots::directory::staged_name;
    use crate::wal::{LogFile, MAIN};
    use raftwerk_kv::Store;

    #[test]
    fn deleted_lock_file_is_locked_again() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor(path, 1);
        let mut monitor = FileMonitor::new(path, |_| {}).unwrap();
        std::fs::remove_file(path.join(LOCK)).unwrap();
        let other_process = DataDir::lock(path).unwrap();
        assert!(monitor.check_directory().is_err());
        drop(other_process);
        std::fs::remove_file(path.join(LOCK)).unwrap();
        monitor.check_directory().unwrap();
        assert!(DataDir::lock(path).is_err());
    }

    #[test]
    fn snapshot_truncated_before_it_is_reported_is_rewritten() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor(path, 3);
        let last = write_snapshot(path, 3);
        let mut wal = open_wal(path);
        let files = DirFiles::new(&path.join("snapshots")).unwrap();
        let mut file = files.open(&active_name(last)).unwrap();
        let mut monitor = FileMonitor::new(path, |_| {}).unwrap();
        let written = file.stamp();
        monitor.on_snapshot(MAIN, Ok((last, written)));
        assert_eq!(monitor.check(&mut wal, 0), []);
        file.set_len(20).unwrap();
        monitor.on_snapshot(MAIN, Ok((last, written)));
        assert_eq!(monitor.check(&mut wal, 0), [MAIN]);
    }

    #[test]
    fn snapshot_truncated_after_loading_is_rewritten() {
        for is_staged in [false, true] {
            let temp = tempfile::tempdir().unwrap();
            let path = temp.path();
            survivor(path, 3);
            let last = write_snapshot(path, 3);
            let mut wal = open_wal(path);
            let mut monitor = FileMonitor::new(path, |_| {}).unwrap();
            let files = DirFiles::new(&path.join("snapshots")).unwrap();
            let dir = SnapshotDir::new(files.clone(), monitor.identity.cluster_id().unwrap());
            let mut name = active_name(last);
            let mut file = files.open(&name).unwrap();
            if is_staged {
                files.rename(&name, &staged_name(last)).unwrap();
                name = staged_name(last);
            }
            dir.preload().unwrap();
            dir.load(&name, &Store::new()).unwrap().unwrap();
            monitor.on_snapshot(MAIN, Ok((last, dir.install(last).unwrap())));
            assert_eq!(monitor.check(&mut wal, 0), []);
            file.set_len(20).unwrap();
            monitor.on_snapshot(MAIN, Ok((last, dir.verified_stamp(last))));
            assert_eq!(monitor.check(&mut wal, 0), [MAIN]);
        }
    }

    #[test]
    fn modified_snapshot_is_rewritten_only_if_corrupt() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor(path, 3);
        let last = write_snapshot(path, 3);
        let mut wal = open_wal(path);
        let mut monitor = FileMonitor::new(path, |_| {}).unwrap();
        let file = path.join("snapshots").join(active_name(last));
        monitor.on_snapshot(MAIN, Ok((last, stamp(&file))));
        let mut bytes = std::fs::read(&file).unwrap();
        for (flip, requests) in [(0_u8, vec![]), (1, vec![MAIN])] {
            *bytes.last_mut().unwrap() ^= flip;
            std::fs::write(&file, &bytes).unwrap();
            let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(flip.into());
            File::open(&file).unwrap().set_modified(time).unwrap();
            assert_eq!(monitor.check(&mut wal, 0), requests);
        }
    }

    /// A node whose snapshot is deleted, and whose latest attempts to write one have failed.
    fn failing_snapshots(path: &Path) -> (FileMonitor, Wal<DirFiles>) {
        survivor(path, 3);
        let mut monitor = FileMonitor::new(path, |_| {}).unwrap();
        monitor.on_snapshot(MAIN, Ok((LogId::new(3, 3), None)));
        for _ in 0..SNAPSHOT_ATTEMPTS {
            monitor.on_snapshot(MAIN, Err(io::Error::other("failed")));
        }
        (monitor, open_wal(path))
    }

    #[test]
    fn failures_without_a_directory_do_not_pause_writes() {
        let temp = tempfile::tempdir().unwrap();
        let (mut monitor, mut wal) = failing_snapshots(temp.path());
        assert_eq!(monitor.check(&mut wal, 0), [MAIN]);
        assert!(temp.path().join("snapshots").is_dir());
        assert!(!monitor.blocks_writes());
    }

    #[test]
    fn stopping_node_recreates_the_directory_without_a_failed_snapshot() {
        let temp = tempfile::tempdir().unwrap();
        let (mut monitor, mut wal) = failing_snapshots(temp.path());
        monitor.on_snapshot(MAIN, Ok((LogId::new(3, 3), None)));
        assert_eq!(monitor.check(&mut wal, 0), [MAIN]);
        assert!(monitor.lacks_snapshot_dir(MAIN));
        monitor.on_shutdown();
        monitor.check(&mut wal, 0);
        assert!(!monitor.lacks_snapshot_dir(MAIN));
    }

    #[test]
    fn shutdown_retries_a_failing_snapshot_for_one_round() {
        let temp = tempfile::tempdir().unwrap();
        let (mut monitor, mut wal) = failing_snapshots(temp.path());
        std::fs::create_dir(temp.path().join("snapshots")).unwrap();
        for _ in 0..SNAPSHOT_ATTEMPTS {
            monitor.on_shutdown();
            assert_eq!(monitor.check(&mut wal, 0), [MAIN]);
            assert!(monitor.status.rewriting.is_some());
            monitor.on_snapshot(MAIN, Err(io::Error::other("failed")));
        }
        monitor.on_shutdown();
        monitor.check(&mut wal, 0);
        assert!(monitor.status.lost.is_some() && monitor.status.rewriting.is_none());
    }
}
