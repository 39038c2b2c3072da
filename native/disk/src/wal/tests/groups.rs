//! Recovery of a WAL with several groups after crashes, torn blocks and corruption.

use super::*;
use crate::wal::Groups;
use raftwerk_core::rng::Rng;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::record::{Header, Replica};
use std::assert_matches;

/// One batch, written with a single fsync.
#[derive(Clone)]
enum Batch {
    Writes(Vec<(GroupId, Write)>),
    Replica(GroupId, Replica),
}

impl Batch {
    fn perform(&self, wal: &mut Wal<MemFiles>) -> Result<(), WalError> {
        match self {
            Batch::Writes(writes) => wal.append(writes),
            Batch::Replica(group, replica) => wal.set_replica(*group, *replica, vec![]),
        }
    }
}

// Values for the `trims` argument of `Workload::new`.
const WITH_COMPACTION: bool = true;
const NO_COMPACTION: bool = false;

/// A random workload, with the expected state of all groups after each record.
struct Workload {
    steps: Vec<Batch>,
    /// The state of all groups at the start, and after each write. A step can have several writes.
    history: Vec<Groups>,
    /// `history[step_ends[n]]` is the state after the first `n` steps.
    step_ends: Vec<usize>,
}

impl Workload {
    /// Generates `length` rounds in which `main` and `ranges` other groups vote, append, truncate
    /// and optionally compact. Range 1 goes idle after its first writes, and range 2's replica is
    /// destroyed and recreated halfway through.
    fn new(seed: u64, ranges: u32, length: u64, trims: bool) -> Workload {
        let mut workload = Workload {
            steps: Vec::new(),
            history: vec![Groups::from([(MAIN, State::default())])],
            step_ends: vec![0],
        };
        let live_replica = |id| Replica {
            id,
            destroyed: false,
        };
        for group in 1..=ranges {
            workload.add(Batch::Replica(GroupId(group), live_replica(ReplicaId(1))));
        }
        let mut rng = Rng::new(seed);
        for round in 0..length {
            // Halfway through, range 2's replica is destroyed and recreated with another ID.
            if ranges >= 2 && round == length / 2 {
                let destroyed = Replica {
                    id: ReplicaId(1),
                    destroyed: true,
                };
                let recreated = live_replica(ReplicaId(4));
                workload.add(Batch::Replica(GroupId(2), destroyed));
                workload.add(Batch::Replica(GroupId(2), recreated));
            }
            let mut writes = Vec::new();
            for (group, state) in workload.last() {
                // After two rounds, range 1 stays idle, and each other group writes half of the
                // time.
                let is_active = round < 2 || (*group != GroupId(1) && rng.below(2) == 0);
                if is_active {
                    writes.push((*group, next_write(state, &mut rng, trims && round > 2)));
                }
            }
            if !writes.is_empty() {
                workload.add(Batch::Writes(writes));
            }
        }
        workload
    }

    /// Appends a step, and the expected state after each of its writes to `history`.
    fn add(&mut self, step: Batch) {
        let mut groups = self.last().clone();
        match &step {
            Batch::Replica(group, replica) => {
                let state = State {
                    replica: *replica,
                    ..State::default()
                };
                groups.insert(*group, state);
                self.history.push(groups);
            }
            Batch::Writes(writes) => {
                for (group, write) in writes {
                    perform(groups.get_mut(group).unwrap(), write);
                    self.history.push(groups.clone());
                }
            }
        }
        self.steps.push(step);
        self.step_ends.push(self.history.len() - 1);
    }

    fn last(&self) -> &Groups {
        self.history.last().unwrap()
    }

    /// Performs steps until one fails. Returns how many were acknowledged.
    fn run(&self, files: &MemFiles, sizes: Sizes, steps: std::ops::Range<usize>) -> usize {
        let Ok((mut wal, _)) = open(files, sizes) else {
            return 0;
        };
        let steps = self.steps[steps].iter();
        steps
            .take_while(|step| step.perform(&mut wal).is_ok())
            .count()
    }

    /// Runs the whole workload without faults, and returns the resulting files.
    fn written(&self, sizes: Sizes) -> MemFiles {
        let files = MemFiles::default();
        let all = self.steps.len();
        assert_eq!(self.run(&files, sizes, 0..all), all);
        files
    }

    /// Whether `found` equals `history[position]`. It may lack a group's oldest entries, but only
    /// those that a write in the first `steps` steps allowed to be compacted.
    fn matches_at(&self, found: &Groups, position: usize, steps: usize) -> bool {
        let max_compacted = |group: GroupId| {
            let batches = self.steps[..steps].iter().filter_map(|step| match step {
                Batch::Writes(writes) => Some(writes),
                Batch::Replica(..) => None,
            });
            let writes = batches.flatten().filter(|(id, _)| *id == group);
            writes.filter_map(|(_, write)| write.trim_to).max()
        };
        let expected_groups = &self.history[position];
        found.keys().eq(expected_groups.keys())
            && found.iter().all(|(group, state)| {
                let mut expected = expected_groups[group].clone();
                expected.compact_to(state.base);
                *state == expected && state.base <= max_compacted(*group).unwrap_or_default()
            })
    }
}

/// Generates a valid next write: either a new term that may replace the last entry, or two appends.
fn next_write(state: &State, rng: &mut Rng, may_trim: bool) -> Write {
    let term = state.hard_state.term.0;
    let end = state.last_index().0;
    let starts_term = term == 0 || rng.below(3) == 0;
    let term = term + u64::from(starts_term);
    let truncates = starts_term && end > 2;
    let first = if truncates { end } else { end + 1 };
    let count = if starts_term { rng.below(2) } else { 2 };
    // A truncated entry is always replaced.
    let count = count.max(u64::from(truncates));
    let append = (first..first + count).map(|index| entry(term, index, "value"));
    Write {
        trim_to: (may_trim && end > 3 && rng.below(4) == 0).then(|| Index(end - 3)),
        ..write(
            starts_term.then_some(term),
            truncates.then_some(end),
            append.collect(),
        )
    }
}

fn recover_groups(files: &MemFiles, sizes: Sizes) -> Result<Groups, WalError> {
    let (wal, _) = open(files, sizes)?;
    let groups = wal.groups().map(|(group, state)| (group, state.clone()));
    Ok(groups.collect())
}

/// Replaces a segment's content with `bytes` and recovers. Asserts that every group keeps its
/// replica, term and vote, and either has all its entries or reports the missing ones as lost (in
/// `suspicion`). Returns the number of groups that report a loss.
fn assert_repaired(
    workload: &Workload,
    files: &MemFiles,
    sizes: Sizes,
    name: &str,
    bytes: Vec<u8>,
) -> usize {
    let copy = files.duplicate();
    let offset = bytes
        .iter()
        .zip(files.bytes(name))
        .position(|(new, old)| *new != old);
    copy.set_bytes(name, bytes);
    let case = format!("{name} at {offset:?}");
    let found = recover_groups(&copy, sizes).unwrap_or_else(|err| panic!("{case}: {err}"));
    assert!(found.keys().eq(workload.last().keys()), "{case}");
    for (group, state) in &found {
        let last = &workload.last()[group];
        let Some(lost) = state.suspicion else {
            assert_eq!(state, last, "{case}");
            continue;
        };
        let replica_and_vote = |state: &State| (state.replica, state.hard_state);
        assert_eq!(
            (replica_and_vote(state), lost.since),
            (replica_and_vote(last), last.hard_state.term),
            "{case}"
        );
        assert!(
            lost.from <= state.last_index().next() && lost.to >= Some(last.last_index()),
            "{case}"
        );
        // The remaining entries must match some earlier state of the same replica.
        let mut earlier = workload
            .history
            .iter()
            .filter_map(|groups| groups.get(group));
        let is_same_log =
            |other: &State| (other.replica, &other.entries) == (state.replica, &state.entries);
        assert!(earlier.any(is_same_log), "{case}");
    }
    // A second start finds the same state.
    assert_eq!(
        recover_groups(&copy, sizes).ok().as_ref(),
        Some(&found),
        "{case}"
    );
    found
        .values()
        .filter(|other| other.suspicion.is_some())
        .count()
}

/// With or without ranges, no single corrupt byte prevents startup or silently loses data.
#[test]
fn d3_any_bit_flip_is_repaired() {
    for ranges in [0, 3] {
        let seed = 1;
        let rounds = 8;
        let workload = Workload::new(seed, ranges, rounds, NO_COMPACTION);
        for sizes in [SMALL, ONE_FILE] {
            let files = workload.written(sizes);
            let mut affected_counts = Vec::new();
            for name in log_files(&files) {
                let original = files.bytes(&name);
                for offset in 0..original.len() {
                    let mut corrupt = original.clone();
                    corrupt[offset] ^= 1 << (offset % 8);
                    affected_counts.push(assert_repaired(&workload, &files, sizes, &name, corrupt));
                }
            }
            // Each count is the number of groups that report a loss. Early corruption affects all
            // groups, late corruption spares the idle one, and corruption in unused space affects
            // none.
            let all = ranges as usize + 1;
            assert!(
                [0, all - 1, all]
                    .iter()
                    .all(|count| affected_counts.contains(count))
            );
        }
    }
}

/// Overwrites each disk block in turn. The workload is so long that most seals (the records that
/// repeat recent votes after a batch) no longer list the idle group.
#[test]
fn d3_any_corrupt_block_is_repaired() {
    let sizes = Sizes {
        segment: 16 << 10,
        growth: 0,
        block: 512,
    };
    let seed = 2;
    let ranges = 5;
    let rounds = 60;
    let workload = Workload::new(seed, ranges, rounds, NO_COMPACTION);
    let files = workload.written(sizes);
    for name in log_files(&files) {
        let original = files.bytes(&name);
        for (start, fill) in (0..original.len())
            .step_by(512)
            .zip([0, 0xaa].iter().cycle())
        {
            let mut corrupt = original.clone();
            corrupt[start..original.len().min(start + 512)].fill(*fill);
            assert_repaired(&workload, &files, sizes, &name, corrupt);
        }
    }
}

/// Corrupts the record with an idle group's vote, and every later record that repeats the vote. The
/// node could then vote twice, so it must not start.
#[test]
fn d3_lost_vote_prevents_startup() {
    let seed = 3;
    let ranges = 1;
    let rounds = 200;
    let workload = Workload::new(seed, ranges, rounds, NO_COMPACTION);
    let files = workload.written(ONE_FILE);
    let name = only_file(&files);
    // Corrupt every record that has the latest vote of range 1, which is idle after two rounds. Its
    // first write is record 6. After its last write, the seals (the records that end a batch)
    // repeat the vote for about 64 more records (`SEAL_REACH`), which ends before record 100.
    let mut bytes = files.bytes(&name);
    let mut offset = 0;
    while let Some(header) = Header::read(&bytes[offset..]) {
        if (6..100).contains(&header.number) {
            bytes[offset + raftwerk_wire::record::HEADER_BYTES] ^= 1;
        }
        offset += header.record_bytes();
    }
    files.set_bytes(&name, bytes.clone());
    assert_matches!(
        recover_groups(&files, ONE_FILE),
        Err(WalError::Unrecoverable { .. })
    );
    assert_eq!(files.bytes(&name), bytes, "nothing was changed");
}

/// Fails each operation in turn, then garbles the blocks that were being written. The workload
/// includes copying the idle group's entries and deleting segments.
#[test]
fn torn_block_loses_no_acknowledged_write() {
    let seed = 4;
    let ranges = 3;
    let rounds = 40;
    let workload = Workload::new(seed, ranges, rounds, WITH_COMPACTION);
    let all = workload.steps.len();
    let fault_free = workload.written(SMALL);
    // The first segment was deleted.
    assert!(!log_files(&fault_free).contains(&crate::wal::segment_name(1)));
    for call in 0..fault_free.calls() {
        let files = MemFiles::default();
        files.fail_after(call);
        let acknowledged = workload.run(&files, SMALL, 0..all);
        let attempted = all.min(acknowledged + 1);
        // Crash three times, each time with a seed that no other call uses.
        for seed in 3 * call..3 * call + 3 {
            let block = SMALL.block as usize;
            let after = files.crash(Crash::Garble { seed, block });
            let found = recover_groups(&after, SMALL).unwrap_or_else(|err| panic!("{seed}: {err}"));
            let mut possible = workload.step_ends[acknowledged]..=workload.step_ends[attempted];
            assert!(
                possible.any(|position| workload.matches_at(&found, position, attempted)),
                "{seed}: {found:?}"
            );
        }
    }
}

/// Whether the recovered groups in `found` report every loss. They are compared with the states at
/// these `positions` of the history, and must agree with one of them. A group agrees if it is
/// equal, or if it has the same replica and vote, and its `suspicion` covers all its missing
/// entries.
fn is_loss_reported(
    workload: &Workload,
    found: &Groups,
    positions: std::ops::RangeInclusive<usize>,
) -> bool {
    let hides_no_loss = |state: &State, expected: &State| match state.suspicion {
        // The corruption destroyed a copy of the group's oldest entries, so the recovered log
        // starts too late. The WAL does not report this loss, but `boot` will: it finds no snapshot
        // that covers the missing entries, and reports the whole log as lost.
        None if state.base > expected.base => {
            let mut rest = expected.clone();
            rest.compact_to(state.base);
            *state == rest && state.last_index() == expected.last_index()
        }
        None => state == expected,
        Some(lost) => {
            (state.replica, state.hard_state) == (expected.replica, expected.hard_state)
                && lost.from <= state.last_index().next()
                && lost.to >= Some(expected.last_index())
        }
    };
    workload.history[positions].iter().any(|expected| {
        found.keys().eq(expected.keys())
            && found
                .iter()
                .all(|(id, state)| hides_no_loss(state, &expected[id]))
    })
}

/// Combines a bit flip with a power failure. The power failure may destroy the last seal (the
/// record that repeats terms and votes after a batch), and leave the watermark (the number of the
/// last synced record) out of date. Recovery must report any loss, or refuse to start.
#[test]
fn d3_corruption_with_torn_block_hides_no_loss() {
    let mut runs_with_reported_loss = 0;
    let mut runs_refused = 0;
    for seed in 0..3000 {
        let mut rng = Rng::new(seed);
        let sizes = Sizes {
            segment: [600, u64::MAX][rng.below(2) as usize],
            ..SMALL
        };
        let ranges = 3;
        let rounds = 8;
        let workload = Workload::new(seed, ranges, rounds, NO_COMPACTION);
        // At least two steps succeed, and at least one is left to fail.
        let acknowledged = 2 + rng.below(workload.steps.len() as u64 - 2) as usize;
        let files = MemFiles::default();
        let (mut wal, _) = open(&files, sizes).unwrap();
        // After each step, record the watermark and the position of the last seal.
        let mut watermarks = Vec::new();
        let mut seals = Vec::new();
        for step in &workload.steps[..acknowledged] {
            step.perform(&mut wal).unwrap();
            watermarks.push(files.bytes(WATERMARK));
            let (seal_offset, _) = records(&files.bytes(&wal.name)).pop().unwrap();
            seals.push((wal.name.clone(), seal_offset));
        }
        // Choose the byte to corrupt, and fail the next step during its write or fsync.
        let names = log_files(&files);
        let name = names[rng.below(names.len() as u64) as usize].clone();
        let offset = rng.below(files.bytes(&name).len() as u64) as usize;
        files.fail_after(rng.below(2));
        workload.steps[acknowledged]
            .perform(&mut wal)
            .expect_err("the injected fault should fail the step");

        let block = sizes.block as usize;
        let after = files.crash(Crash::Garble { seed, block });
        let mut bytes = after.bytes(&name);
        bytes[offset] ^= 1 << rng.below(8);
        after.set_bytes(&name, bytes);
        // The watermark file is not synced, so it may be up to two steps out of date.
        let lag = rng.below(3).min(acknowledged as u64 - 1) as usize;
        after.set_bytes(WATERMARK, watermarks[acknowledged - 1 - lag].clone());

        // If the flipped bit is in the last acknowledged batch and the watermark is out of date,
        // nothing shows that this batch was synced. It looks like a torn write, so losing it is
        // allowed. The batch starts at the seal of the step before it.
        let last_batch_start = &seals[acknowledged - 2];
        let is_flip_in_last_batch = (name, offset) >= *last_batch_start;
        let may_lose_last_batch = lag > 0 && is_flip_in_last_batch;
        let min_steps = acknowledged - usize::from(may_lose_last_batch);
        // The failed step may have reached the disk too.
        let positions = workload.step_ends[min_steps]..=workload.step_ends[acknowledged + 1];
        match recover_groups(&after, sizes) {
            Ok(found) => {
                assert!(
                    is_loss_reported(&workload, &found, positions),
                    "{seed}: {found:?}"
                );
                runs_with_reported_loss +=
                    usize::from(found.values().any(|state| state.suspicion.is_some()));
            }
            Err(WalError::Unrecoverable { .. }) => runs_refused += 1,
            Err(other) => panic!("{seed}: {other}"),
        }
    }
    assert!(
        runs_with_reported_loss > 300 && runs_refused > 0,
        "{runs_with_reported_loss}, {runs_refused}"
    );
}

/// A control experiment that shows why batches are padded to whole blocks.
#[test]
fn torn_block_loses_acknowledged_writes_without_padding() {
    let seed = 4;
    let ranges = 0;
    let rounds = 20;
    let workload = Workload::new(seed, ranges, rounds, NO_COMPACTION);
    let all = workload.steps.len();
    // `ONE_FILE` does not pad to 512 bytes, so a failed write can garble a block that it shares
    // with the previous batch. Returns whether acknowledged entries were lost that way.
    let is_lost = |seed| {
        let files = MemFiles::default();
        workload.run(&files, ONE_FILE, 0..all - 1);
        let (mut wal, _) = open(&files, ONE_FILE).unwrap();
        // The write succeeds, and the fsync after it fails.
        files.fail_after(1);
        append(&mut wal, &[vote_in(99)]).expect_err("the sync fails");
        let found = recover_groups(&files.crash(Crash::Garble { seed, block: 512 }), ONE_FILE);
        !found.is_ok_and(|found| found[&MAIN].entries == workload.history[all - 1][&MAIN].entries)
    };
    assert!((0..20).any(is_lost));
}

/// Old segments must be deleted although one group is idle and a replica is destroyed. The WAL is
/// reopened every 25 steps, which makes it forget how far each log was compacted, and read the idle
/// group's entries from the copies in newer segments.
#[test]
fn idle_group_and_destroyed_replica_do_not_pin_segments() {
    for seed in 0..5 {
        let ranges = 3;
        let rounds = 300;
        let workload = Workload::new(seed, ranges, rounds, WITH_COMPACTION);
        let files = MemFiles::default();
        for from in (0..workload.steps.len()).step_by(25) {
            let to = workload.steps.len().min(from + 25);
            assert_eq!(workload.run(&files, SMALL, from..to), to - from);
            let found = recover_groups(&files, SMALL).unwrap();
            assert!(
                workload.matches_at(&found, workload.step_ends[to], to),
                "{seed}, {to}: {found:?}"
            );
            assert!(log_files(&files).len() < 20, "{:?}", log_files(&files));
        }
    }
}

/// An idle group with too many entries to copy is asked for a snapshot once it pins old segments.
#[test]
fn large_idle_group_is_asked_for_snapshot() {
    let sizes = Sizes {
        segment: 1 << 10,
        ..ONE_FILE
    };
    let (mut wal, _) = open(&MemFiles::default(), sizes).unwrap();
    wal.set_replica(GroupId(1), Replica::default(), vec![])
        .unwrap();
    // Group 1 writes just over 64 MiB, the most that the WAL copies, and goes idle.
    let text = "x".repeat(1 << 20);
    let idle_entries = (1..=64).map(|index| entry(1, index, &text)).collect();
    wal.append(&[(GroupId(1), vote_and_append(1, idle_entries))])
        .unwrap();
    // `main` keeps writing 1 MiB and compacting it away, but group 1 keeps the segments from being
    // deleted. A snapshot is needed once the WAL is twice the size of the uncompacted entries. That
    // is certainly not so after 60 writes, and is so after 66.
    for index in 1..=66 {
        assert!(index > 60 || wal.needs_snapshot().is_none());
        let next = Write {
            trim_to: Some(Index(index - 1)),
            ..vote_and_append(1, vec![entry(1, index, &text)])
        };
        append(&mut wal, &[next]).unwrap();
    }
    let last = Write {
        trim_to: Some(Index(66)),
        ..empty_write()
    };
    append(&mut wal, &[last]).unwrap();
    assert_eq!(wal.needs_snapshot(), Some(GroupId(1)));
}

/// An idle group's entries are copied out of an old segment only once the copy fits on the disk.
#[test]
fn d7_copy_forward_waits_for_disk_space() {
    let files = MemFiles::default();
    let sizes = Sizes {
        segment: 1 << 20,
        ..ONE_FILE
    };
    let (mut wal, _) = open(&files, sizes).unwrap();
    let text = "x".repeat(600_000);
    let idle_entries: Vec<Entry> = (1..=3).map(|index| entry(1, index, &text)).collect();
    wal.set_replica(GroupId(1), Replica::default(), vec![])
        .unwrap();
    wal.append(&[(GroupId(1), vote_and_append(1, idle_entries.clone()))])
        .unwrap();
    // Group 1 is now idle, with 1.8 MB of entries in the first segment. Copying them requires twice
    // that much free space, which the disk has only from index 21 on.
    for index in 1..=22 {
        let free_bytes = if index <= 20 { 2 << 20 } else { 8 << 20 };
        files.set_space(Some(files.used() + free_bytes));
        let next = Write {
            trim_to: Some(Index(index - 1)),
            ..vote_and_append(1, vec![entry(1, index, &text)])
        };
        append(&mut wal, &[next]).unwrap();
        let has_first = log_files(&files).contains(&crate::wal::segment_name(1));
        assert_eq!(has_first, index <= 20);
    }
    assert!(recover_groups(&files, sizes).unwrap()[&GroupId(1)].entries == idle_entries);
}
