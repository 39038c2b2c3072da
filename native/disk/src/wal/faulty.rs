//! An in-memory file system with fault injection, for tests and simulations.
//!
//! Any operation can be made to fail. A simulated crash loses or tears unsynced data, or garbles
//! the blocks that were being written.

use super::{Files, LogFile};
use parking_lot::{Mutex, MutexGuard};
use raftwerk_core::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// The unit that a crash keeps or loses atomically.
const SECTOR: usize = 16;

#[derive(Clone, Debug, Default)]
struct Content {
    /// The bytes that are guaranteed to survive a crash.
    durable: Vec<u8>,
    /// The bytes that a read returns, as if from the page cache.
    visible: Vec<u8>,
    /// The ranges that the next fsync must write. As in Linux, a failed fsync marks them clean: the
    /// bytes stay visible, but never reach the disk.
    dirty: Vec<std::ops::Range<usize>>,
}

#[derive(Debug, Default)]
struct Disk {
    /// The current directory entries. A directory fsync copies them to `durable`.
    visible: BTreeMap<String, Arc<Mutex<Content>>>,
    durable: BTreeMap<String, Arc<Mutex<Content>>>,
    /// The number of mutating operations so far.
    calls: u64,
    /// The number of the operation that will fail. A failed write has a partial effect.
    fail_at: Option<u64>,
    /// The disk's capacity in bytes.
    space: Option<u64>,
    /// How many more file creations will fail with `EMFILE`.
    failing_creates: u32,
}

/// An in-memory directory. Clones share the same files.
#[derive(Clone, Debug, Default)]
pub struct MemFiles(Arc<Mutex<Disk>>);

/// An open file in a [`MemFiles`] directory.
#[derive(Debug)]
pub struct MemFile {
    disk: MemFiles,
    content: Arc<Mutex<Content>>,
}

/// What a crash does to bytes that were written and not synced.
#[derive(Clone, Copy, Debug)]
pub enum Crash {
    /// Only the process dies, so the page cache survives. Reads still return data that a failed
    /// fsync never wrote to the disk.
    Process,
    /// All unsynced data is lost.
    Lose,
    /// Each sector, file length and directory entry is randomly kept or lost, using this seed.
    Tear(u64),
    /// Like `Tear`, but a block that was being written may be destroyed entirely, including its
    /// previous content.
    Garble {
        /// Decides what happens to each block.
        seed: u64,
        /// The size of a block.
        block: usize,
    },
}

impl MemFiles {
    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.0.lock()
    }

    /// Makes one operation fail, after `calls` successful ones.
    pub fn fail_after(&self, calls: u64) {
        let mut disk = self.lock();
        disk.fail_at = Some(disk.calls + calls);
    }

    /// Sets the disk's capacity. `None` means unlimited.
    pub fn set_space(&self, bytes: Option<u64>) {
        self.lock().space = bytes;
    }

    /// Makes the next `tries` file creations fail with `EMFILE`.
    pub fn exhaust_descriptors(&self, tries: u32) {
        self.lock().failing_creates = tries;
    }

    /// The total size of all files.
    pub fn used(&self) -> u64 {
        let contents: Vec<_> = self.lock().visible.values().cloned().collect();
        let length = |content: &Arc<Mutex<Content>>| content.lock().visible.len() as u64;
        contents.iter().map(length).sum()
    }

    /// The number of mutating operations so far.
    pub fn calls(&self) -> u64 {
        self.lock().calls
    }

    /// Counts a mutating operation, and fails it if a fault is scheduled.
    fn count_call(&self) -> io::Result<()> {
        let mut disk = self.lock();
        let failing = disk.fail_at == Some(disk.calls);
        disk.calls += 1;
        if failing {
            Err(io::Error::other("the test wants this call to fail"))
        } else {
            Ok(())
        }
    }

    /// Returns an independent copy of the files, as a restarted process would find them.
    pub fn duplicate(&self) -> MemFiles {
        self.crash(Crash::Process)
    }

    /// Returns a new file system with the data that survives this kind of crash.
    pub fn crash(&self, mode: Crash) -> MemFiles {
        let mut rng = Rng::new(match mode {
            Crash::Tear(seed) | Crash::Garble { seed, .. } => seed.wrapping_mul(2).wrapping_add(1),
            _ => 1,
        });
        let disk = self.lock();
        let mut after = Disk::default();
        for (name, content) in disk.names_after(mode, &mut rng) {
            let content = content.lock();
            let bytes = match mode {
                Crash::Process => content.visible.clone(),
                Crash::Lose => content.durable.clone(),
                Crash::Tear(_) => torn(&content, &mut rng),
                Crash::Garble { block, .. } => garbled(&content, block, &mut rng),
            };
            let mut content = content.clone();
            // After a power failure, the page cache is gone, and what survived is on the disk.
            if !matches!(mode, Crash::Process) {
                content.durable = bytes.clone();
                content.dirty = Vec::new();
            }
            content.visible = bytes;
            after
                .visible
                .insert(name.clone(), Arc::new(Mutex::new(content)));
        }
        after.space = disk.space;
        after.durable.clone_from(&after.visible);
        MemFiles(Arc::new(Mutex::new(after)))
    }

    /// The visible bytes of a file.
    pub fn bytes(&self, name: &str) -> Vec<u8> {
        self.lock().visible[name].lock().visible.clone()
    }

    /// Replaces the bytes of a file, durably.
    pub fn set_bytes(&self, name: &str, bytes: Vec<u8>) {
        let disk = self.lock();
        let mut content = disk.visible[name].lock();
        content.durable.clone_from(&bytes);
        content.visible = bytes;
    }
}

impl Disk {
    /// Chooses the directory entries that survive a crash: for each name, the current or the synced
    /// one.
    fn names_after(&self, mode: Crash, rng: &mut Rng) -> BTreeMap<&String, &Arc<Mutex<Content>>> {
        let names: BTreeSet<&String> = self.visible.keys().chain(self.durable.keys()).collect();
        let mut surviving = BTreeMap::new();
        for name in names {
            let keep_current = match mode {
                Crash::Process => true,
                Crash::Lose => false,
                Crash::Tear(_) | Crash::Garble { .. } => coin(rng),
            };
            let files = if keep_current {
                &self.visible
            } else {
                &self.durable
            };
            surviving.extend(files.get_key_value(name));
        }
        // A rename is atomic: the file does not lose both of its names.
        for (name, content) in &self.visible {
            let is_same_file = |other: &Arc<Mutex<Content>>| Arc::ptr_eq(content, other);
            if self.durable.values().any(is_same_file)
                && !surviving.values().copied().any(is_same_file)
            {
                surviving.insert(name, content);
            }
        }
        surviving
    }
}

/// Returns the file after a crash that randomly keeps the old or new version of each sector and of
/// the length.
fn torn(content: &Content, rng: &mut Rng) -> Vec<u8> {
    let old = &content.durable;
    let new = &content.visible;
    let length = if coin(rng) { new.len() } else { old.len() };
    let mut bytes = vec![0; length];
    for start in (0..length).step_by(SECTOR) {
        let from = if coin(rng) { new } else { old };
        let end = (start + SECTOR).min(length);
        for (at, byte) in (start..end).zip(&mut bytes[start..end]) {
            *byte = from.get(at).or(old.get(at)).copied().unwrap_or(0);
        }
    }
    bytes
}

/// Like [`torn`], but also fills some of the blocks that were being written with zeros or random
/// bytes.
fn garbled(content: &Content, block: usize, rng: &mut Rng) -> Vec<u8> {
    let mut bytes = torn(content, rng);
    for (start, chunk) in (0..).step_by(block).zip(bytes.chunks_mut(block)) {
        let end = start + block;
        let differs = (start..end).any(|at| content.durable.get(at) != content.visible.get(at));
        let mut dirty = content.dirty.iter();
        if differs || dirty.any(|range| range.start < end && start < range.end) {
            // The block was being written. It becomes zeros or noise, or is left as it is.
            match rng.below(3) {
                0 => chunk.fill(0),
                1 => chunk.fill_with(|| rng.bits().to_le_bytes()[0]),
                _ => {}
            }
        }
    }
    bytes
}

fn coin(rng: &mut Rng) -> bool {
    rng.below(2) == 1
}

impl Files for MemFiles {
    type File = MemFile;

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.lock().visible.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<MemFile> {
        let mut disk = self.lock();
        if disk.failing_creates > 0 {
            disk.failing_creates -= 1;
            return Err(rustix::io::Errno::MFILE.into());
        }
        drop(disk);
        self.count_call()?;
        let content = Arc::new(Mutex::new(Content::default()));
        let earlier = self
            .lock()
            .visible
            .insert(name.to_string(), Arc::clone(&content));
        assert!(earlier.is_none(), "{name} exists");
        Ok(MemFile {
            disk: self.clone(),
            content,
        })
    }

    fn open(&self, name: &str) -> io::Result<MemFile> {
        let content = self.lock().visible.get(name).cloned();
        // Another thread may have removed it since it was listed.
        let content = content.ok_or(io::ErrorKind::NotFound)?;
        Ok(MemFile {
            disk: self.clone(),
            content,
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.count_call()?;
        self.lock()
            .visible
            .remove(name)
            .map(drop)
            .ok_or_else(|| io::Error::other("no such file"))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.count_call()?;
        let mut disk = self.lock();
        let content = disk.visible.remove(from);
        let content = content.ok_or_else(|| io::Error::other("no such file"))?;
        disk.visible.insert(to.to_string(), content);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.count_call()?;
        let mut disk = self.lock();
        disk.durable = disk.visible.clone();
        Ok(())
    }

    fn free_space(&self) -> Option<u64> {
        let space = self.lock().space?;
        Some(space.saturating_sub(self.used()))
    }
}

impl MemFile {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock()
    }
}

impl LogFile for MemFile {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        Ok(self.content().visible.clone())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut result = self.disk.count_call();
        let end = offset + bytes.len() as u64;
        // The number of bytes by which the file grows.
        let growth = end.saturating_sub(self.content().visible.len() as u64);
        if result.is_ok() && self.disk.free_space().is_some_and(|free| free < growth) {
            result = Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        // A failed write still writes half of its bytes.
        let written = if result.is_ok() {
            bytes.len()
        } else {
            bytes.len() / 2
        };
        let offset = usize::try_from(offset).expect("fits in usize");
        let mut content = self.content();
        let end = content.visible.len().max(offset + written);
        content.visible.resize(end, 0);
        content.visible[offset..offset + written].copy_from_slice(&bytes[..written]);
        content.dirty.push(offset..offset + written);
        result
    }

    fn sync(&mut self) -> io::Result<()> {
        let result = self.disk.count_call();
        let mut content = self.content();
        // As on Linux, even a failed fsync marks the data as clean, so a retry does not write it.
        let dirty = std::mem::take(&mut content.dirty);
        if result.is_ok() {
            let Content {
                durable, visible, ..
            } = &mut *content;
            durable.resize(visible.len(), 0);
            for range in dirty {
                let range = range.start.min(visible.len())..range.end.min(visible.len());
                durable[range.clone()].copy_from_slice(&visible[range]);
            }
        }
        result
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.content().visible.len() as u64)
    }

    fn set_len(&mut self, length: u64) -> io::Result<()> {
        self.disk.count_call()?;
        self.content()
            .visible
            .resize(usize::try_from(length).expect("fits in usize"), 0);
        Ok(())
    }
}
