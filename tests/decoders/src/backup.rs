//! Files that `raftwerk restore` reads.

use crate::meter::bounded;
use raftwerk_disk::backup::{Bad, Digest, Head, Reader, Sha256, push};
use raftwerk_kv::KeyValue;

/// A key without a value takes 34 bytes there, and no more than this in memory.
const TIMES: usize = 16;

/// A whole backup, as it is and with a checksum that fits.
pub fn backup(bytes: &[u8]) -> bool {
    let mut mended = bytes.to_vec();
    if let Some(end) = bytes.len().checked_sub(32) {
        mended[end..].copy_from_slice(&Sha256::digest(&bytes[..end]));
    }
    let decoded = [bytes, &mended].map(|bytes| bounded(bytes, TIMES, read));
    for (head, items) in decoded.iter().flatten() {
        let again = read(&write(head, items));
        assert!(again.is_ok_and(|again| again == (head.clone(), items.clone())));
    }
    decoded[1].is_ok()
}

fn read(bytes: &[u8]) -> Result<(Head, Vec<KeyValue>), Bad> {
    let (mut backup, mut items) = (Reader::open(bytes)?, Vec::new());
    while let Some(item) = backup.next_key()? {
        items.push(item);
    }
    Ok((backup.head().clone(), items))
}

/// A backup with these keys.
#[must_use]
pub fn write(head: &Head, items: &[KeyValue]) -> Vec<u8> {
    let mut bytes = head.encode();
    items.iter().for_each(|item| push(&mut bytes, item));
    bytes.push(0);
    let sum = Sha256::digest(&bytes);
    bytes.extend(sum);
    bytes
}
