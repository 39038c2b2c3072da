//! Files that `raftwerk restore` reads.

use crate::meter::bounded;
use raftwerk_api::etcd::snapshot::to_backup;
use raftwerk_disk::backup::{Bad, Digest, Preamble, Reader, Sha256};
use raftwerk_kv::KeyValue;
use std::io::Cursor;

/// A key without a value takes 34 bytes there, and no more than this in memory.
const TIMES: usize = 16;

/// A whole backup, as it is and with a checksum that fits.
pub fn backup(bytes: &[u8]) -> bool {
    let mut mended = bytes.to_vec();
    if let Some(end) = bytes.len().checked_sub(32) {
        mended[end..].copy_from_slice(&Sha256::digest(&bytes[..end]));
    }
    let decoded = [bytes, &mended].map(|bytes| bounded(bytes, TIMES, read));
    for decoded in decoded.iter().flatten() {
        let again = read(&decoded.0.clone().with_keys(&decoded.1));
        assert!(again.is_ok_and(|again| again == *decoded));
    }
    decoded[1].is_ok()
}

/// A snapshot of etcd, as it is and without the checksum, which would refuse every mutation.
pub fn etcd(bytes: &[u8]) -> bool {
    let convert = |bytes: &[u8]| {
        let mut backup = Vec::new();
        to_backup(Cursor::new(bytes), &mut backup, &mut |_, _| ()).map(|_| backup)
    };
    let database = &bytes[..bytes.len() - bytes.len() % 512];
    let converted = [bytes, database].map(|bytes| bounded(bytes, TIMES, convert));
    converted[1]
        .as_ref()
        .is_ok_and(|backup| read(backup).is_ok())
}

fn read(bytes: &[u8]) -> Result<(Preamble, Vec<KeyValue>), Bad> {
    let (mut backup, mut items) = (Reader::open(bytes)?, Vec::new());
    while let Some(item) = backup.next_key()? {
        items.push(item);
    }
    Ok((backup.preamble, items))
}
