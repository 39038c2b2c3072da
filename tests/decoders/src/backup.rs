//! Fuzz targets for the files that `raftwerk restore` reads.

use crate::meter::with_memory_limit;
use raftwerk_api::etcd::snapshot::to_backup;
use raftwerk_disk::backup::{BackupError, Digest, Preamble, Reader, Sha256};
use raftwerk_kv::KeyValue;
use std::io::Cursor;

/// The allocation limit, as a multiple of the input size. A key without a value takes 34 bytes in
/// the file.
const MAX_EXPANSION: usize = 16;

/// Decodes a backup, both unchanged and with its checksum repaired.
pub fn backup(bytes: &[u8]) -> bool {
    let mut repaired = bytes.to_vec();
    // A backup ends with the SHA-256 of everything before it.
    if let Some(end) = bytes.len().checked_sub(32) {
        repaired[end..].copy_from_slice(&Sha256::digest(&bytes[..end]));
    }
    let decoded = [bytes, &repaired].map(|bytes| with_memory_limit(bytes, MAX_EXPANSION, read));
    for backup in decoded.iter().flatten() {
        let (preamble, keys) = backup;
        let round_trip = read(&preamble.clone().with_keys(keys));
        assert!(round_trip.is_ok_and(|round_trip| round_trip == *backup));
    }
    let [_, with_repaired_checksum] = &decoded;
    with_repaired_checksum.is_ok()
}

/// Converts an etcd snapshot, both unchanged and without its checksum, which would reject every
/// mutation.
pub fn etcd(bytes: &[u8]) -> bool {
    let convert = |bytes: &[u8]| {
        let mut backup = Vec::new();
        to_backup(Cursor::new(bytes), &mut backup, &mut |_, _| ()).map(|_| backup)
    };
    // etcd appends the checksum to a database whose size is a multiple of 512 bytes.
    let database = &bytes[..bytes.len() - bytes.len() % 512];
    let [_, without_checksum] =
        [bytes, database].map(|bytes| with_memory_limit(bytes, MAX_EXPANSION, convert));
    without_checksum
        .as_ref()
        .is_ok_and(|backup| read(backup).is_ok())
}

fn read(bytes: &[u8]) -> Result<(Preamble, Vec<KeyValue>), BackupError> {
    let mut backup = Reader::open(bytes)?;
    let mut items = Vec::new();
    while let Some(item) = backup.next_key()? {
        items.push(item);
    }
    Ok((backup.preamble, items))
}
