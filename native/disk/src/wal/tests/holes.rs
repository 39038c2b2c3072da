//! Unsynced records may reach the disk in any order. A later one without an earlier one does not
//! count, and does not come back after what is written in its place (trap D3).

use super::*;

const GROWING: Sizes = Sizes {
    segment: u64::MAX,
    growth: 4_096,
    block: 8,
};

/// Records that one sync was meant to cover, and the file without and with them.
struct Unsynced {
    files: MemFiles,
    name: String,
    watermark: Vec<u8>,
    without: Vec<u8>,
    with: Vec<u8>,
    /// Where each of them begins, and where the last one ends.
    places: Vec<usize>,
}

/// All but the last four writes are synced; each of those is one record.
fn unsynced(writes: &[Write], sizes: Sizes) -> Unsynced {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, sizes).expect("a new log");
    let (synced, under_way) = writes.split_at(writes.len() - 4);
    append(&mut wal, synced).expect("no fault");
    let watermark = files.bytes(WATERMARK);
    let names = files.names().expect("no fault").into_iter();
    let mut logs = names.filter(|name| name != WATERMARK);
    let name = logs.next_back().expect("a file");
    let (without, mut at) = (files.bytes(&name), wal.offset as usize);
    append(&mut wal, under_way).expect("no fault");
    let with = files.bytes(&name);
    let mut places = vec![at];
    while let Some(header) = with.get(at..).and_then(Header::read) {
        at += header.record_bytes();
        places.push(at);
    }
    assert_eq!(places.len(), 6, "one record for each write, and a seal");
    Unsynced {
        files,
        name,
        watermark,
        without,
        with,
        places,
    }
}

impl Unsynced {
    /// The power fails, and only some of the records have reached the disk.
    fn crash(&self, reached: u32) -> MemFiles {
        let files = self.files.crash(Crash::Process);
        let mut bytes = self.without.clone();
        bytes.resize(self.with.len(), 0);
        for record in (0..4).filter(|record| reached >> record & 1 == 1) {
            let end = self.places[record + 1].min(self.with.len());
            let range = self.places[record]..end;
            bytes[range.clone()].copy_from_slice(&self.with[range]);
        }
        files.set_bytes(&self.name, bytes);
        files.set_bytes(WATERMARK, self.watermark.clone());
        files
    }
}

/// Every subset of four records. The log ends before the first missing one. What follows it is a
/// torn tail, since none of it was promised.
#[test]
fn d3_a_later_record_without_the_earlier_one_is_not_taken() {
    for sizes in [ONE_FILE, GROWING] {
        let writes = script(14);
        let all = states(&writes);
        let unsynced = unsynced(&writes, sizes);
        for reached in 0..16_u32 {
            let files = unsynced.crash(reached);
            let first = reached.trailing_ones() as usize;
            let (_, found) = open(&files, sizes).expect("a hole is no reason to refuse");
            assert_eq!(found.state, all[writes.len() - 4 + first], "{reached:04b}");
            let behind = reached >> first != 0;
            assert_eq!(found.torn.is_some(), behind, "{reached:04b}: {found:?}");
        }
    }
}

/// The worst case: the missing record is written again, byte for byte, so that the record after the
/// hole would fit, including its number. But that one was cut off for good.
#[test]
fn d3_what_was_behind_a_hole_does_not_come_back() {
    for sizes in [ONE_FILE, GROWING] {
        let writes = script(14);
        let all = states(&writes);
        let unsynced = unsynced(&writes, sizes);
        for reached in 0..16_u32 {
            let first = reached.trailing_ones() as usize;
            let files = unsynced.crash(reached);
            let (mut wal, _) = open(&files, sizes).expect("a hole is no reason to refuse");
            let from = writes.len() - 4 + first;
            let again: Vec<Write> = writes[from..].iter().take(1).cloned().collect();
            append(&mut wal, &again).expect("no fault");
            for how in [Crash::Process, Crash::Lose, Crash::Tear(reached.into())] {
                let (_, found) = open(&files.crash(how), sizes).expect("a good log");
                let state = &all[from + again.len()];
                assert_eq!(found.state, *state, "{reached:04b}, {how:?}");
                assert_eq!(found.torn, None, "{reached:04b}, {how:?}");
            }
        }
    }
}
