//! A fuzz target for WAL recovery (`raftwerk_disk::wal`).
//!
//! The input holds the watermark file, the length of the first WAL file, and two WAL files. For any
//! input, opening must not panic. It either fails or returns a usable log, possibly marked suspect,
//! and reopening gives the same log.

use crate::binary::repair_record;
use crate::meter::{with_memory_limit, with_memory_limit_for_len};
use raftwerk_core::{ClusterId, LogId};
use raftwerk_disk::wal::older_versions::suspect_file::{SUSPECT_FILE, SuspectRecord};
use raftwerk_disk::wal::{Files, Groups, LogFile, Sizes, WATERMARK, Wal};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::record::{self, FORMAT, FileIdentity, Header};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

/// The size of the watermark file, which holds the number of the WAL's last synced record.
const WATERMARK_BYTES: usize = 16;

/// The identity of the node that owns the WAL.
pub const IDENTITY: FileIdentity = FileIdentity {
    format: FORMAT,
    cluster: ClusterId(77),
    node: NodeId(1),
};

/// Segment sizes small enough that a few writes span two files.
pub const SIZES: Sizes = Sizes {
    segment: 400,
    growth: 64,
    block: 32,
};

type Content = Arc<Mutex<Vec<u8>>>;

/// An in-memory directory. Clones share its contents.
#[derive(Clone, Debug, Default)]
pub struct MemoryDir(Arc<Mutex<BTreeMap<String, Content>>>);

/// An open file in a [`MemoryDir`] directory.
#[derive(Debug)]
pub struct MemoryFile(Content);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics while holding it")
}

impl Files for MemoryDir {
    type File = MemoryFile;

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(lock(&self.0).keys().cloned().collect())
    }

    fn create(&self, name: &str) -> io::Result<MemoryFile> {
        let content = Content::default();
        let old = lock(&self.0).insert(name.to_string(), content.clone());
        match old {
            None => Ok(MemoryFile(content)),
            Some(_) => Err(io::ErrorKind::AlreadyExists.into()),
        }
    }

    fn open(&self, name: &str) -> io::Result<MemoryFile> {
        let content = lock(&self.0).get(name).cloned();
        content
            .map(MemoryFile)
            .ok_or(io::ErrorKind::NotFound.into())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let old = lock(&self.0).remove(name);
        old.map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let content = lock(&self.0).remove(from);
        let content = content.ok_or(io::Error::from(io::ErrorKind::NotFound))?;
        lock(&self.0).insert(to.to_string(), content);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }

    fn free_space(&self) -> Option<u64> {
        None
    }
}

impl LogFile for MemoryFile {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        Ok(lock(&self.0).clone())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut content = lock(&self.0);
        let offset = usize::try_from(offset).map_err(io::Error::other)?;
        let end = offset + bytes.len();
        let length = content.len().max(end);
        content.resize(length, 0);
        content[offset..end].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(lock(&self.0).len() as u64)
    }

    fn set_len(&mut self, length: u64) -> io::Result<()> {
        let length = usize::try_from(length).map_err(io::Error::other)?;
        lock(&self.0).resize(length, 0);
        Ok(())
    }
}

impl MemoryDir {
    fn put(&self, name: &str, bytes: &[u8]) {
        let content = Arc::new(Mutex::new(bytes.to_vec()));
        lock(&self.0).insert(name.to_string(), content);
    }

    /// Unpacks a fuzz input into a directory. The input holds the watermark file (the number of the
    /// last synced record), the length of the first WAL file, and up to two WAL files.
    #[must_use]
    pub fn unpack(input: &[u8]) -> MemoryDir {
        let files = MemoryDir::default();
        let (watermark, rest) = input.split_at(input.len().min(WATERMARK_BYTES));
        files.put(WATERMARK, watermark);
        let (length, rest) = rest.split_at(rest.len().min(4));
        // The first WAL file's length, in little-endian order. A short input may cut it off.
        let length = length
            .iter()
            .rev()
            .fold(0, |sum, byte| (sum << 8) | usize::from(*byte));
        let (first, second) = rest.split_at(rest.len().min(length));
        if !first.is_empty() {
            files.put("log-0000000000000001.rwl", first);
        }
        // A WAL file is named after the number of its first record.
        if let Some(header) = Header::read(second) {
            files.put(&format!("log-{:016x}.rwl", header.number), second);
        }
        files
    }

    /// Packs a directory with at most two WAL files into a fuzz input: the watermark file, the
    /// length of the first WAL file, and the WAL files.
    #[must_use]
    pub fn pack(&self) -> Vec<u8> {
        let files = lock(&self.0);
        let content = |name: &String| lock(&files[name]).clone();
        let logs: Vec<Vec<u8>> = files
            .keys()
            .filter(|name| *name != WATERMARK)
            .map(content)
            .collect();
        let mut input = content(&WATERMARK.to_string());
        let first_len = logs.first().map_or(0, Vec::len) as u32;
        input.extend(first_len.to_le_bytes());
        logs.iter().for_each(|bytes| input.extend(bytes));
        input
    }
}

/// Repairs the checksums of consecutive records, skipping the zero padding between files.
fn repair_checksums(mut bytes: &mut [u8]) {
    while bytes.len() >= 8 {
        let length = match bytes[..8] {
            [0, 0, 0, 0, 0, 0, 0, 0] => Some(8),
            _ => repair_record(bytes),
        };
        let Some(length) = length else { break };
        bytes = &mut bytes[length..];
    }
}

/// Opens a WAL directory, both unchanged and with its checksums repaired. Returns whether either
/// opened.
pub fn log(bytes: &[u8]) -> bool {
    let mut repaired = bytes.to_vec();
    // The records follow the watermark file and the 4-byte length of the first WAL file.
    if let Some(records) = repaired.get_mut(WATERMARK_BYTES + 4..) {
        repair_checksums(records);
    }
    let opens_unchanged = open(bytes);
    open(&repaired) || opens_unchanged
}

fn open(input: &[u8]) -> bool {
    open_and_reopen(input.len(), || MemoryDir::unpack(input))
}

/// Decodes the `suspect` file, in which version 0.1.0 recorded the entries that it had lost to
/// corruption. Then opens a WAL with that file next to it. Both are tried with the input unchanged,
/// and with its checksum repaired. Returns whether the repaired input decoded.
pub fn suspect_file(bytes: &[u8]) -> bool {
    let mut repaired = bytes.to_vec();
    if let Some((payload, sum)) = repaired.split_last_chunk_mut::<4>() {
        *sum = record::checksum(payload).to_le_bytes();
    }
    let max_expansion = 2;
    let decoded = [bytes, &repaired]
        .map(|bytes| with_memory_limit(bytes, max_expansion, SuspectRecord::decode));
    for suspect in decoded.iter().flatten() {
        assert_eq!(
            SuspectRecord::decode(&suspect.encode()).as_ref(),
            Some(suspect)
        );
    }
    let log = crate::samples::intact_log();
    for bytes in [bytes, &repaired] {
        open_and_reopen(log.len() + bytes.len(), || {
            let files = MemoryDir::unpack(&log);
            files.put(SUSPECT_FILE, bytes);
            files
        });
    }
    let [_, with_repaired_checksum] = &decoded;
    with_repaired_checksum.is_some()
}

/// Opens the WAL in the directory that `build_dir` makes from `input_len` bytes. If that succeeds,
/// checks the log's invariants, reopens it, and returns true.
fn open_and_reopen(input_len: usize, build_dir: impl FnOnce() -> MemoryDir) -> bool {
    let groups = |wal: &Wal<MemoryDir>| -> Groups {
        let all = wal.groups();
        all.map(|(group, state)| (group, state.clone())).collect()
    };
    let max_expansion = 400;
    let opened = with_memory_limit_for_len(input_len, max_expansion, || {
        let files = build_dir();
        let opened = Wal::open(files.clone(), IDENTITY, SIZES);
        opened.ok().map(|(wal, _)| (files, wal))
    });
    let Some((files, wal)) = opened else {
        return false;
    };
    let found = groups(&wal);
    for state in found.values() {
        // `base` is the index before the first entry.
        let mut last = LogId::new(0, state.base.0);
        for entry in &state.entries {
            assert_eq!(
                entry.id.index,
                last.index.next(),
                "indexes should be consecutive"
            );
            assert!(entry.id.term >= last.term, "terms should never decrease");
            last = entry.id;
        }
    }
    let Ok((reopened, torn)) = Wal::open(files, IDENTITY, SIZES) else {
        panic!("a WAL that opened once failed to reopen");
    };
    assert_eq!(
        groups(&reopened),
        found,
        "reopening should preserve all group state"
    );
    assert_eq!(
        torn, None,
        "the first open should have removed any torn tail"
    );
    true
}
