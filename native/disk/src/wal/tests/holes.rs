//! Unsynced records can reach the disk in any order. A record after a gap must be discarded, and
//! must not reappear once the gap is overwritten.

use super::*;

const GROWING: Sizes = Sizes {
    segment: u64::MAX,
    growth: 4_096,
    block: 8,
};

/// A segment before and after an unsynced batch of four records.
struct Unsynced {
    files: MemFiles,
    name: String,
    watermark: Vec<u8>,
    before_batch: Vec<u8>,
    after_batch: Vec<u8>,
    /// The offset of each record in the batch, followed by the end offset.
    offsets: Vec<usize>,
}

/// All but the last four writes are synced; each of those is one record.
fn unsynced(writes: &[Write], sizes: Sizes) -> Unsynced {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, sizes).unwrap();
    let (synced, in_flight) = writes.split_at(writes.len() - 4);
    append(&mut wal, synced).unwrap();
    let watermark = files.bytes(WATERMARK);
    let names = files.names().unwrap().into_iter();
    let mut logs = names.filter(|name| name != WATERMARK);
    let name = logs.next_back().unwrap();
    let before_batch = files.bytes(&name);
    let mut offset = wal.offset as usize;
    append(&mut wal, in_flight).unwrap();
    let after_batch = files.bytes(&name);
    let mut offsets = vec![offset];
    while let Some(header) = after_batch.get(offset..).and_then(Header::read) {
        offset += header.record_bytes();
        offsets.push(offset);
    }
    // The batch has four records and a closing seal. Five starts and the end make six offsets.
    assert_eq!(offsets.len(), 6, "one record for each write, and a seal");
    Unsynced {
        files,
        name,
        watermark,
        before_batch,
        after_batch,
        offsets,
    }
}

impl Unsynced {
    /// Simulates a power failure. Bit `i` of `persisted` says whether record `i` reached the disk.
    fn crash(&self, persisted: u32) -> MemFiles {
        let files = self.files.duplicate();
        let mut bytes = self.before_batch.clone();
        bytes.resize(self.after_batch.len(), 0);
        for record in (0..4).filter(|record| persisted >> record & 1 == 1) {
            let end = self.offsets[record + 1].min(self.after_batch.len());
            let range = self.offsets[record]..end;
            bytes[range.clone()].copy_from_slice(&self.after_batch[range]);
        }
        files.set_bytes(&self.name, bytes);
        files.set_bytes(WATERMARK, self.watermark.clone());
        files
    }
}

/// For every subset of four records, the log ends before the first missing one. The rest is a torn
/// write, because none of it was acknowledged.
#[test]
fn d3_record_after_gap_is_discarded() {
    for sizes in [ONE_FILE, GROWING] {
        let writes = script(14);
        let expected_states = states_after_each(&writes);
        let unsynced = unsynced(&writes, sizes);
        // Each bit of `persisted` says whether one of the four unsynced records reached the disk.
        for persisted in 0..16_u32 {
            let files = unsynced.crash(persisted);
            let records_before_gap = persisted.trailing_ones() as usize;
            let (_, found) =
                open(&files, sizes).expect("a gap in unsynced records should be recoverable");
            assert_eq!(
                found.state,
                expected_states[writes.len() - 4 + records_before_gap],
                "{persisted:04b}"
            );
            let has_later_record = persisted >> records_before_gap != 0;
            assert_eq!(
                found.torn.is_some(),
                has_later_record,
                "{persisted:04b}: {found:?}"
            );
        }
    }
}

/// A crash loses one record of a batch but keeps a later one, which recovery discards. The lost
/// write is then repeated, and fills the gap exactly. The discarded record would now have the right
/// offset and number again, but must not come back.
#[test]
fn d3_record_after_gap_does_not_reappear() {
    for sizes in [ONE_FILE, GROWING] {
        let writes = script(14);
        let expected_states = states_after_each(&writes);
        let unsynced = unsynced(&writes, sizes);
        // Each bit of `persisted` says whether one of the four unsynced records reached the disk.
        for persisted in 0..16_u32 {
            let records_before_gap = persisted.trailing_ones() as usize;
            let files = unsynced.crash(persisted);
            let (mut wal, _) =
                open(&files, sizes).expect("a gap in unsynced records should be recoverable");
            // Repeat the first lost write, if any was lost.
            let recovered_writes = writes.len() - 4 + records_before_gap;
            let rewritten: Vec<Write> =
                writes[recovered_writes..].iter().take(1).cloned().collect();
            append(&mut wal, &rewritten).unwrap();
            for mode in [Crash::Process, Crash::Lose, Crash::Tear(persisted.into())] {
                let (_, found) = open(&files.crash(mode), sizes).unwrap();
                let state = &expected_states[recovered_writes + rewritten.len()];
                assert_eq!(found.state, *state, "{persisted:04b}, {mode:?}");
                assert_eq!(found.torn, None, "{persisted:04b}, {mode:?}");
            }
        }
    }
}
