//! A file system in memory for tests and simulations. It fails on request, and when it crashes it
//! forgets or tears what was not synced, or garbles the blocks that were being written.

use super::{Files, LogFile};
use raftwerk_core::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

/// Unit that a crash keeps or loses as a whole.
const SECTOR: usize = 16;

#[derive(Clone, Debug, Default)]
struct Content {
    /// What certainly survives a crash.
    durable: Vec<u8>,
    /// What a reader sees.
    visible: Vec<u8>,
    /// Ranges that the next sync has to write. A failed sync forgets them, as kernels do: the bytes
    /// are still visible, but are never written (trap D2).
    dirty: Vec<std::ops::Range<usize>>,
}

#[derive(Debug, Default)]
struct Disk {
    /// The files by name. A name is durable once the directory was synced.
    visible: BTreeMap<String, Arc<Mutex<Content>>>,
    durable: BTreeMap<String, Arc<Mutex<Content>>>,
    /// Calls that change something, so far.
    calls: u64,
    /// The call that fails, if any. It has a partial effect.
    fail_at: Option<u64>,
    /// The most bytes that all files may have together.
    space: Option<u64>,
    /// How many more attempts to create a file fail, as if the process had too many open files.
    no_file: u32,
}

/// The directory; clones are the same one.
#[derive(Clone, Debug, Default)]
pub struct MemFiles(Arc<Mutex<Disk>>);

/// An open file of it.
#[derive(Debug)]
pub struct MemFile {
    disk: MemFiles,
    content: Arc<Mutex<Content>>,
}

/// What a crash does to bytes that were written and not synced.
#[derive(Clone, Copy, Debug)]
pub enum Crash {
    /// Nothing: only the process died. What a failed sync left unwritten still looks written.
    Process,
    /// All are lost.
    Lose,
    /// Each sector, length and name is kept or lost by the bits of this number.
    Tear(u64),
    /// The same, and a block of this size that was being written may be spoiled as a whole, with
    /// whatever it held before.
    Garble {
        /// Decides what happens to each block.
        seed: u64,
        /// The size of a block.
        block: usize,
    },
}

impl MemFiles {
    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.0
            .lock()
            .expect("no test thread panics while holding it")
    }

    /// Lets one call fail, after this many successful ones.
    pub fn fail_after(&self, calls: u64) {
        let mut disk = self.lock();
        disk.fail_at = Some(disk.calls + calls);
    }

    /// Limits the bytes of all files together; `None` removes the limit.
    pub fn set_space(&self, bytes: Option<u64>) {
        self.lock().space = bytes;
    }

    /// Lets the next attempts to create a file fail, as if the process had too many open files.
    pub fn lack_files(&self, tries: u32) {
        self.lock().no_file = tries;
    }

    /// Bytes of all files together.
    pub fn used(&self) -> u64 {
        let contents: Vec<_> = self.lock().visible.values().cloned().collect();
        let length = |content: &Arc<Mutex<Content>>| {
            content.lock().expect("not poisoned").visible.len() as u64
        };
        contents.iter().map(length).sum()
    }

    /// How many calls have changed something so far.
    pub fn calls(&self) -> u64 {
        self.lock().calls
    }

    fn call(&self) -> io::Result<()> {
        let mut disk = self.lock();
        let failing = disk.fail_at == Some(disk.calls);
        disk.calls += 1;
        if failing {
            Err(io::Error::other("the test wants this call to fail"))
        } else {
            Ok(())
        }
    }

    /// What is on disk after a crash, as a new file system.
    pub fn crash(&self, how: Crash) -> MemFiles {
        let mut random = Rng::new(match how {
            Crash::Tear(seed) | Crash::Garble { seed, .. } => seed.wrapping_mul(2).wrapping_add(1),
            _ => 1,
        });
        let disk = self.lock();
        let mut after = Disk::default();
        for (name, content) in disk.names_after(how, &mut random) {
            let content = content.lock().expect("not poisoned");
            let bytes = match how {
                Crash::Process => content.visible.clone(),
                Crash::Lose => content.durable.clone(),
                Crash::Tear(_) => torn(&content, &mut random),
                Crash::Garble { block, .. } => garbled(&content, block, &mut random),
            };
            let mut content = content.clone();
            if !matches!(how, Crash::Process) {
                (content.durable, content.dirty) = (bytes.clone(), Vec::new());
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
        self.lock().visible[name]
            .lock()
            .expect("not poisoned")
            .visible
            .clone()
    }

    /// Replaces the bytes of a file, durably.
    pub fn set_bytes(&self, name: &str, bytes: Vec<u8>) {
        let disk = self.lock();
        let mut content = disk.visible[name].lock().expect("not poisoned");
        content.durable.clone_from(&bytes);
        content.visible = bytes;
    }
}

impl Disk {
    /// The files that a crash leaves. Each name is as it is now, or as it was synced.
    fn names_after(&self, how: Crash, random: &mut Rng) -> BTreeMap<&String, &Arc<Mutex<Content>>> {
        let names: BTreeSet<&String> = self.visible.keys().chain(self.durable.keys()).collect();
        let mut left = BTreeMap::new();
        for name in names {
            let keep_now = match how {
                Crash::Process => true,
                Crash::Lose => false,
                Crash::Tear(_) | Crash::Garble { .. } => coin(random),
            };
            let files = if keep_now {
                &self.visible
            } else {
                &self.durable
            };
            left.extend(files.get_key_value(name));
        }
        // A rename is atomic: the file does not lose both of its names.
        for (name, content) in &self.visible {
            let is_it = |other: &Arc<Mutex<Content>>| Arc::ptr_eq(content, other);
            if self.durable.values().any(is_it) && !left.values().copied().any(is_it) {
                left.insert(name, content);
            }
        }
        left
    }
}

/// Keeps or loses each sector that differs, and the length.
fn torn(content: &Content, random: &mut Rng) -> Vec<u8> {
    let (old, new) = (&content.durable, &content.visible);
    let length = if coin(random) { new.len() } else { old.len() };
    let mut bytes = vec![0; length];
    for start in (0..length).step_by(SECTOR) {
        let from = if coin(random) { new } else { old };
        let end = (start + SECTOR).min(length);
        for (at, byte) in (start..end).zip(&mut bytes[start..end]) {
            *byte = from.get(at).or(old.get(at)).copied().unwrap_or(0);
        }
    }
    bytes
}

/// Also fills some of the blocks that were being written with noise or zeros.
fn garbled(content: &Content, block: usize, random: &mut Rng) -> Vec<u8> {
    let mut bytes = torn(content, random);
    for (start, chunk) in (0..).step_by(block).zip(bytes.chunks_mut(block)) {
        let end = start + block;
        let differs = (start..end).any(|at| content.durable.get(at) != content.visible.get(at));
        let mut dirty = content.dirty.iter();
        if differs || dirty.any(|range| range.start < end && start < range.end) {
            match random.below(3) {
                0 => chunk.fill(0),
                1 => chunk.fill_with(|| random.bits().to_le_bytes()[0]),
                _ => {}
            }
        }
    }
    bytes
}

fn coin(random: &mut Rng) -> bool {
    random.below(2) == 1
}

impl Files for MemFiles {
    type File = MemFile;

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.lock().visible.keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<MemFile> {
        let mut disk = self.lock();
        if disk.no_file > 0 {
            disk.no_file -= 1;
            return Err(rustix::io::Errno::MFILE.into());
        }
        drop(disk);
        self.call()?;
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
        self.call()?;
        self.lock()
            .visible
            .remove(name)
            .map(drop)
            .ok_or_else(|| io::Error::other("no such file"))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call()?;
        let mut disk = self.lock();
        let content = disk.visible.remove(from);
        let content = content.ok_or_else(|| io::Error::other("no such file"))?;
        disk.visible.insert(to.to_string(), content);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.call()?;
        let mut disk = self.lock();
        disk.durable = disk.visible.clone();
        Ok(())
    }

    fn room(&self) -> Option<u64> {
        let space = self.lock().space?;
        Some(space.saturating_sub(self.used()))
    }
}

impl MemFile {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("not poisoned")
    }
}

impl LogFile for MemFile {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        Ok(self.content().visible.clone())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut result = self.disk.call();
        let end = offset + bytes.len() as u64;
        let more = end.saturating_sub(self.content().visible.len() as u64);
        if result.is_ok() && self.disk.room().is_some_and(|room| room < more) {
            result = Err(io::Error::from(io::ErrorKind::StorageFull));
        }
        // A failed write may have done half of its work.
        let done = if result.is_ok() {
            bytes.len()
        } else {
            bytes.len() / 2
        };
        let offset = usize::try_from(offset).expect("small");
        let mut content = self.content();
        let end = content.visible.len().max(offset + done);
        content.visible.resize(end, 0);
        content.visible[offset..offset + done].copy_from_slice(&bytes[..done]);
        content.dirty.push(offset..offset + done);
        result
    }

    fn sync(&mut self) -> io::Result<()> {
        let result = self.disk.call();
        let mut content = self.content();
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
        self.disk.call()?;
        self.content()
            .visible
            .resize(usize::try_from(length).expect("small"), 0);
        Ok(())
    }
}
