//! Fuzz targets for binary formats: peer frames, WAL records, snapshot files, requests and store
//! snapshots.
//!
//! A checksum would reject almost every mutation. So such inputs are decoded twice: unchanged, and
//! with repaired checksums, as a malicious peer would send them.

use crate::meter::with_memory_limit;
use raftwerk_disk::wal::older_versions;
use raftwerk_kv::{Command, Request, Store};
use raftwerk_wire::frame::{self, Incoming};
use raftwerk_wire::record::{self, Change, FileStart, HEADER_BYTES, Header, Record, RecordKind};
use raftwerk_wire::snapshot::SnapshotHeader;

/// The allocation limit, as a multiple of the input size. A list preallocates at most one entry per
/// remaining input byte. The factor of two covers reallocation and nesting.
const MAX_EXPANSION: usize = 2 * size_of::<raftwerk_core::Entry>();

/// Decodes a peer frame and checks that it round-trips.
pub fn frame(bytes: &[u8]) -> bool {
    let mut repaired = bytes.to_vec();
    // A frame starts with a version byte, a kind byte, and a 4-byte CRC of the kind and the body.
    // Repair the CRC, which would otherwise reject almost every mutation.
    if let Some((head, body)) = repaired.split_at_mut_checked(6) {
        let mut sum = crc32fast::Hasher::new();
        sum.update(&head[1..2]);
        sum.update(body);
        head[2..6].copy_from_slice(&sum.finalize().to_le_bytes());
    }
    let decoded =
        [bytes, &repaired].map(|bytes| with_memory_limit(bytes, MAX_EXPANSION, frame::decode));
    for incoming in decoded.iter().flatten() {
        let encoded_again = encode(incoming);
        assert!(
            encoded_again.len() <= bytes.len(),
            "re-encoding should not grow the input"
        );
        assert_eq!(frame::decode(&encoded_again).as_ref(), Ok(incoming));
    }
    let [_, with_repaired_checksum] = &decoded;
    with_repaired_checksum.is_ok()
}

fn encode(incoming: &Incoming) -> Vec<u8> {
    match incoming {
        Incoming::Hello(hello) => hello.encode(),
        Incoming::Chunk(chunk) => chunk.encode(),
        Incoming::ChunkAck(ack) => ack.encode(),
        Incoming::Leaders(reports) => frame::encode_leaders(reports),
        Incoming::Message(frame) => {
            let group = frame.group;
            let serial = frame.serial;
            let boot = frame.boot;
            frame::encode(group, serial, boot, &frame.message)
                .expect("a decoded value should fit the size limit")
        }
    }
}

/// Decodes one WAL record and checks that its body round-trips.
pub fn record(bytes: &[u8]) -> bool {
    with_memory_limit(bytes, MAX_EXPANSION, |bytes| {
        let header = Header::read(bytes)?;
        header.body(bytes).map(<[u8]>::len)
    });
    // The unchanged input only had to stay within the memory limit. Its body is decoded after
    // repairing the checksums, which would otherwise reject almost every mutation.
    let mut repaired = bytes.to_vec();
    repair_record(&mut repaired);
    let Some(header) = Header::read(&repaired) else {
        return false;
    };
    let Some(body) = header.body(&repaired) else {
        return false;
    };
    // `Open` is a file's first record. The others are `Record`, or `Change` in older formats.
    match header.kind {
        RecordKind::Record => round_trips::<Record>(header.kind, body),
        RecordKind::Change => {
            round_trips::<Change>(header.kind, body) || decodes_in_older_format(header.kind, body)
        }
        RecordKind::Open => {
            round_trips::<FileStart>(header.kind, body)
                || decodes_in_older_format(header.kind, body)
        }
    }
}

/// Whether `body` decodes as a `T`. If so, asserts that it round-trips.
fn round_trips<T>(kind: RecordKind, body: &[u8]) -> bool
where
    T: serde::Serialize + serde::de::DeserializeOwned + PartialEq + std::fmt::Debug,
{
    let Some(value) = with_memory_limit(body, MAX_EXPANSION, |body| record::read_body::<T>(body))
    else {
        return false;
    };
    let mut encoded_again = Vec::new();
    let number = 1;
    let last_synced = 0;
    record::push(&mut encoded_again, kind, number, last_synced, &value);
    let header = Header::read(&encoded_again).expect("what was written is read");
    let written = header.body(&encoded_again).expect("with its body");
    assert_eq!(record::read_body(written), Some(value));
    assert!(
        written.len() <= body.len(),
        "re-encoding should not grow the input"
    );
    true
}

/// Whether `body` decodes in an older WAL format.
fn decodes_in_older_format(kind: RecordKind, body: &[u8]) -> bool {
    let record_number = 1;
    let format = 1;
    match kind {
        RecordKind::Open => with_memory_limit(body, MAX_EXPANSION, |body| {
            older_versions::records::read_start(record_number, body)
        })
        .is_some(),
        _ => with_memory_limit(body, MAX_EXPANSION, |body| {
            older_versions::records::read_change(format, body)
        })
        .is_some(),
    }
}

/// Decodes a snapshot file's header and checks that it round-trips.
pub fn snapshot(bytes: &[u8]) -> bool {
    let mut repaired = bytes.to_vec();
    // Repair the checksum. Bytes 8 to 11 hold the header's length, and bytes 12 to 15 its CRC.
    let length = bytes.get(8..12).map_or(0, |length| {
        u32::from_le_bytes([length[0], length[1], length[2], length[3]]) as usize
    });
    if let Some(head) = bytes.get(16..).and_then(|rest| rest.get(..length)) {
        repaired[12..16].copy_from_slice(&crc32fast::hash(head).to_le_bytes());
    }
    let decoded = [bytes, &repaired]
        .map(|bytes| with_memory_limit(bytes, MAX_EXPANSION, SnapshotHeader::read));
    for (head, header_len) in decoded.iter().flatten() {
        let encoded_again = head
            .encode()
            .expect("a decoded value should fit the size limit");
        assert!(
            encoded_again.len() <= *header_len,
            "re-encoding should not grow the input"
        );
        assert_eq!(
            SnapshotHeader::read(&encoded_again).as_ref(),
            Ok(&(head.clone(), encoded_again.len()))
        );
    }
    let [_, with_repaired_checksum] = &decoded;
    with_repaired_checksum.is_ok()
}

/// Repairs the checksums of the first record. Returns its padded length, unless it is cut off.
pub fn repair_record(bytes: &mut [u8]) -> Option<usize> {
    let (head, rest) = bytes.split_at_mut_checked(HEADER_BYTES)?;
    // The record header has the body's length at byte 12, the body's CRC at 32 and its own CRC at
    // 36.
    let length = u32::from_le_bytes([head[12], head[13], head[14], head[15]]) as usize;
    if let Some(body) = rest.get(..length) {
        head[32..36].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
    }
    let sum = crc32fast::hash(&head[..36]);
    head[36..40].copy_from_slice(&sum.to_le_bytes());
    let total = record::aligned(HEADER_BYTES + length);
    (total <= bytes.len()).then_some(total)
}

/// Decodes a logged request. Each version has a single encoding, so accepted input must re-encode
/// identically.
pub fn request(bytes: &[u8]) -> bool {
    // A request ends in a 4-byte checksum. Also try the input with that checksum repaired.
    let payload = &bytes[..bytes.len().saturating_sub(4)];
    let with_valid_checksum = check_request(&Request::with_checksum(payload.to_vec()));
    check_request(bytes) | with_valid_checksum
}

fn check_request(bytes: &[u8]) -> bool {
    let max_expansion = 2 * size_of::<raftwerk_kv::Operation>();
    let Ok((request, detail)) =
        with_memory_limit(bytes, max_expansion, Request::decode_with_detail)
    else {
        // The store must still apply an invalid entry without panicking.
        let index = 1;
        let timestamp = 0;
        Store::new().apply(index, timestamp, bytes);
        return false;
    };
    assert!(Request::is_intact(bytes));
    // `encode_with` picks the oldest format that can hold the request, which may not be the input's:
    // - A leader may have upgraded the request to a newer format. So also try upgrading `encoded`
    //   to the input's format. `upgrade_format` supports only the formats from 4 on.
    // - Format 1 is still read but never written, so such an input cannot be reproduced.
    let input_format = bytes[0];
    let encoded = request.encode_with(detail);
    let upgraded = Request::upgrade_format(&encoded, input_format.max(4));
    assert!(
        encoded == bytes || upgraded.as_deref() == Some(bytes) || input_format == 1,
        "an accepted request should re-encode identically, unless it has format 1"
    );
    assert_eq!(Request::decode(&request.encode()), Ok(request));
    true
}

/// Decodes a store snapshot, checks that it re-encodes identically, and applies one more entry to
/// it.
pub fn store(bytes: &[u8]) -> bool {
    let Ok(mut store) = with_memory_limit(bytes, MAX_EXPANSION, Store::decode) else {
        return false;
    };
    assert_eq!(store.encode(), bytes);
    if let Some(next) = store.applied().checked_add(1) {
        let timestamp = 1;
        store.apply(
            next,
            timestamp,
            &Request::from(Command::put("k", "v")).encode(),
        );
        assert_eq!(Store::decode(&store.encode()), Ok(store));
    }
    true
}
