//! Many groups in one log: what a start finds after a crash, a torn block, or damage anywhere.

use super::*;
use crate::wal::Groups;
use raftwerk_core::rng::Rng;
use raftwerk_wire::record::{Header, Replica};

/// One sync.
#[derive(Clone)]
enum Step {
    Writes(Vec<(u32, Write)>),
    Replica(u32, Replica),
}

impl Step {
    fn perform(&self, wal: &mut Wal<MemFiles>) -> Result<(), WalError> {
        match self {
            Step::Writes(writes) => wal.append(writes),
            Step::Replica(group, replica) => wal.set_replica(*group, *replica, vec![]),
        }
    }
}

/// Steps, and the groups after each record of them.
struct Story {
    steps: Vec<Step>,
    history: Vec<Groups>,
    /// The place in the history after each number of steps.
    marks: Vec<usize>,
}

impl Story {
    /// `main` and these ranges vote, append, cut and perhaps trim. Range 1 falls quiet after its first
    /// writes, and the replica of range 2 is destroyed and made again.
    fn new(seed: u64, ranges: u32, length: u64, trims: bool) -> Story {
        let mut story = Story {
            steps: Vec::new(),
            history: vec![Groups::from([(MAIN, State::default())])],
            marks: vec![0],
        };
        let replica = |id, destroyed| Replica { id, destroyed };
        for group in 1..=ranges {
            story.add(Step::Replica(group, replica(1, false)));
        }
        let mut random = Rng::new(seed);
        for round in 0..length {
            if ranges >= 2 && round == length / 2 {
                story.add(Step::Replica(2, replica(1, true)));
                story.add(Step::Replica(2, replica(4, false)));
            }
            let mut writes = Vec::new();
            for (group, state) in story.last() {
                let is_active = round < 2 || (*group != 1 && random.below(2) == 0);
                if is_active {
                    writes.push((*group, next_write(state, &mut random, trims && round > 2)));
                }
            }
            if !writes.is_empty() {
                story.add(Step::Writes(writes));
            }
        }
        story
    }

    fn add(&mut self, step: Step) {
        let mut groups = self.last().clone();
        match &step {
            Step::Replica(group, replica) => {
                let state = State {
                    replica: *replica,
                    ..State::default()
                };
                groups.insert(*group, state);
                self.history.push(groups);
            }
            Step::Writes(writes) => {
                for (group, write) in writes {
                    perform(groups.get_mut(group).expect("it was made"), write);
                    self.history.push(groups.clone());
                }
            }
        }
        self.steps.push(step);
        self.marks.push(self.history.len() - 1);
    }

    fn last(&self) -> &Groups {
        self.history.last().expect("not empty")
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

    fn written(&self, sizes: Sizes) -> MemFiles {
        let (files, all) = (MemFiles::default(), self.steps.len());
        assert_eq!(self.run(&files, sizes, 0..all), all);
        files
    }

    /// Whether a log is the one at this place of the history, except for what the first `steps` steps
    /// have trimmed.
    fn is_at(&self, found: &Groups, place: usize, steps: usize) -> bool {
        let covered = |group: u32| {
            let batches = self.steps[..steps].iter().filter_map(|step| match step {
                Step::Writes(writes) => Some(writes),
                Step::Replica(..) => None,
            });
            let writes = batches.flatten().filter(|(of, _)| *of == group);
            writes.filter_map(|(_, write)| write.trim_to).max()
        };
        let whole = &self.history[place];
        found.keys().eq(whole.keys())
            && found.iter().all(|(group, state)| {
                let mut expected = whole[group].clone();
                expected.forget_to(state.base);
                *state == expected && state.base <= covered(*group).unwrap_or_default()
            })
    }
}

fn next_write(state: &State, random: &mut Rng, may_trim: bool) -> Write {
    let (term, end) = (state.hard_state.term.0, state.end().0);
    let votes = term == 0 || random.below(3) == 0;
    let (term, cuts) = (term + u64::from(votes), votes && end > 2);
    let first = if cuts { end } else { end + 1 };
    let count = if votes { random.below(2) } else { 2 };
    let append =
        (first..first + count.max(u64::from(cuts))).map(|index| entry(term, index, "value"));
    Write {
        trim_to: (may_trim && end > 3 && random.below(4) == 0).then(|| Index(end - 3)),
        ..write(votes.then_some(term), cuts.then_some(end), append.collect())
    }
}

fn groups(files: &MemFiles, sizes: Sizes) -> Result<Groups, WalError> {
    let (wal, _) = open(files, sizes)?;
    let groups = wal.groups().map(|(group, state)| (group, state.clone()));
    Ok(groups.collect())
}

/// Opens a log after a file was changed. Every group has its replica, term and vote, and either all of
/// its entries, or a suspicion that covers them. Returns how many groups are suspect.
fn is_repaired(story: &Story, files: &MemFiles, sizes: Sizes, name: &str, bytes: Vec<u8>) -> usize {
    let copy = files.crash(Crash::Process);
    let place = bytes
        .iter()
        .zip(files.bytes(name))
        .position(|(new, old)| *new != old);
    copy.set_bytes(name, bytes);
    let what = format!("{name} at {place:?}");
    let found = groups(&copy, sizes).unwrap_or_else(|why| panic!("{what}: {why}"));
    assert!(found.keys().eq(story.last().keys()), "{what}");
    for (group, state) in &found {
        let last = &story.last()[group];
        let Some(lost) = state.suspicion else {
            assert_eq!(state, last, "{what}");
            continue;
        };
        let head = |of: &State| (of.replica, of.hard_state);
        assert_eq!(
            (head(state), lost.since),
            (head(last), last.hard_state.term),
            "{what}"
        );
        assert!(
            lost.from <= state.end().next() && lost.to >= Some(last.end()),
            "{what}"
        );
        let mut earlier = story.history.iter().filter_map(|groups| groups.get(group));
        let is_as_it_was =
            |one: &State| (one.replica, &one.entries) == (state.replica, &state.entries);
        assert!(earlier.any(is_as_it_was), "{what}");
    }
    assert_eq!(groups(&copy, sizes).ok().as_ref(), Some(&found), "{what}");
    found.values().filter(|one| one.suspicion.is_some()).count()
}

/// Trap D3, with and without ranges: no single byte keeps a node from starting, or goes unnoticed.
#[test]
fn d3_each_byte_may_be_flipped_with_ranges_as_without() {
    for ranges in [0, 3] {
        let story = Story::new(1, ranges, 8, false);
        for sizes in [SMALL, ONE_FILE] {
            let (files, mut outcomes) = (story.written(sizes), Vec::new());
            for name in log_files(&files) {
                let good = files.bytes(&name);
                for at in 0..good.len() {
                    let mut bad = good.clone();
                    bad[at] ^= 1 << (at % 8);
                    outcomes.push(is_repaired(&story, &files, sizes, &name, bad));
                }
            }
            // Early damage strikes all groups, and late damage spares the quiet one.
            let all = ranges as usize + 1;
            assert!([0, all - 1, all].iter().all(|one| outcomes.contains(one)));
        }
    }
}

/// With so many records between, most seals leave the quiet groups out.
#[test]
fn d3_each_block_may_rot_as_a_whole() {
    let sizes = Sizes {
        segment: 16 << 10,
        growth: 0,
        block: 512,
    };
    let story = Story::new(2, 5, 60, false);
    let files = story.written(sizes);
    for name in log_files(&files) {
        let good = files.bytes(&name);
        for (start, fill) in (0..good.len()).step_by(512).zip([0, 0xaa].iter().cycle()) {
            let mut bad = good.clone();
            bad[start..good.len().min(start + 512)].fill(*fill);
            is_repaired(&story, &files, sizes, &name, bad);
        }
    }
}

/// The only seals that name the quiet group are lost together with its vote.
#[test]
fn d3_a_vote_that_no_later_seal_repeats_keeps_the_node_from_starting() {
    let story = Story::new(3, 1, 200, false);
    let files = story.written(ONE_FILE);
    let name = only_file(&files);
    let (mut bytes, mut at) = (files.bytes(&name), 0);
    while let Some(header) = Header::read(&bytes[at..]) {
        if (6..100).contains(&header.number) {
            bytes[at + raftwerk_wire::record::HEADER_BYTES] ^= 1;
        }
        at += header.record_bytes();
    }
    files.set_bytes(&name, bytes.clone());
    assert!(matches!(
        groups(&files, ONE_FILE),
        Err(WalError::Suspect { .. })
    ));
    assert_eq!(files.bytes(&name), bytes, "nothing was changed");
}

/// Any call fails, and the power failure spoils blocks that were being written. This also interrupts
/// the copies of the quiet group, and the removal of files.
#[test]
fn a_torn_block_takes_nothing_that_was_acknowledged() {
    let story = Story::new(4, 3, 40, true);
    let (all, quiet) = (story.steps.len(), story.written(SMALL));
    assert!(!log_files(&quiet).contains(&crate::wal::segment_name(1)));
    for call in 0..quiet.calls() {
        let files = MemFiles::default();
        files.fail_after(call);
        let done = story.run(&files, SMALL, 0..all);
        let tried = all.min(done + 1);
        for seed in 3 * call..3 * call + 3 {
            let block = SMALL.block as usize;
            let after = files.crash(Crash::Garble { seed, block });
            let found = groups(&after, SMALL).unwrap_or_else(|why| panic!("{seed}: {why}"));
            let mut possible = story.marks[done]..=story.marks[tried];
            assert!(
                possible.any(|place| story.is_at(&found, place, tried)),
                "{seed}: {found:?}"
            );
        }
    }
}

/// Whether each group is as it was at one of these places of the history, or has the replica and the
/// vote of that place and a suspicion that reaches to its end.
fn is_covered(story: &Story, found: &Groups, places: std::ops::RangeInclusive<usize>) -> bool {
    let covers = |state: &State, whole: &State| match state.suspicion {
        // The damage has taken a copy of its first entries. No snapshot covers them, so `boot` makes
        // it suspect up to its end.
        None if state.base > whole.base => {
            let mut rest = whole.clone();
            rest.forget_to(state.base);
            *state == rest && state.end() == whole.end()
        }
        None => state == whole,
        Some(lost) => {
            (state.replica, state.hard_state) == (whole.replica, whole.hard_state)
                && lost.from <= state.end().next()
                && lost.to >= Some(whole.end())
        }
    };
    story.history[places].iter().any(|whole| {
        found.keys().eq(whole.keys()) && found.iter().all(|(of, one)| covers(one, &whole[of]))
    })
}

/// A byte has rotted unnoticed. Then the power fails, spoils the block with the last seal, and may
/// leave the watermark behind.
#[test]
fn d3_rot_and_a_torn_block_together_hide_no_loss() {
    let (mut suspect, mut refused) = (0, 0);
    for seed in 0..3000 {
        let mut random = Rng::new(seed);
        let sizes = Sizes {
            segment: [600, u64::MAX][random.below(2) as usize],
            ..SMALL
        };
        let story = Story::new(seed, 3, 8, false);
        let done = 2 + random.below(story.steps.len() as u64 - 2) as usize;
        let files = MemFiles::default();
        let (mut wal, _) = open(&files, sizes).expect("a new log");
        // The watermark after each step, and where its seal is.
        let (mut watermarks, mut seals) = (Vec::new(), Vec::new());
        for step in &story.steps[..done] {
            step.perform(&mut wal).expect("no fault");
            watermarks.push(files.bytes(WATERMARK));
            let seal = records(&files.bytes(&wal.name)).pop().expect("a seal");
            seals.push((wal.name.clone(), seal.0));
        }
        let names = log_files(&files);
        let name = names[random.below(names.len() as u64) as usize].clone();
        let at = random.below(files.bytes(&name).len() as u64) as usize;
        files.fail_after(random.below(2));
        story.steps[done].perform(&mut wal).expect_err("it fails");

        let block = sizes.block as usize;
        let after = files.crash(Crash::Garble { seed, block });
        let mut bytes = after.bytes(&name);
        bytes[at] ^= 1 << random.below(8);
        after.set_bytes(&name, bytes);
        let lag = random.below(3).min(done as u64 - 1) as usize;
        after.set_bytes(WATERMARK, watermarks[done - 1 - lag].clone());

        // If the last batch itself is damaged, and neither the watermark nor a later record calls it
        // synced, the bytes are those of a batch that was never finished.
        let is_unprovable = lag > 0 && (name, at) >= seals[done - 2];
        let places = story.marks[done - usize::from(is_unprovable)]..=story.marks[done + 1];
        match groups(&after, sizes) {
            Ok(found) => {
                assert!(is_covered(&story, &found, places), "{seed}: {found:?}");
                suspect += usize::from(found.values().any(|one| one.suspicion.is_some()));
            }
            Err(WalError::Suspect { .. }) => refused += 1,
            Err(other) => panic!("{seed}: {other}"),
        }
    }
    assert!(suspect > 300 && refused > 0, "{suspect}, {refused}");
}

/// That is why batches are padded.
#[test]
fn without_padding_a_torn_block_does_take_what_was_acknowledged() {
    let story = Story::new(4, 0, 20, false);
    let all = story.steps.len();
    let is_lost = |seed| {
        let files = MemFiles::default();
        story.run(&files, ONE_FILE, 0..all - 1);
        let (mut wal, _) = open(&files, ONE_FILE).expect("a good log");
        files.fail_after(1);
        append(&mut wal, &[write(Some(99), None, vec![])]).expect_err("the sync fails");
        let found = groups(&files.crash(Crash::Garble { seed, block: 512 }), ONE_FILE);
        !found.is_ok_and(|found| found[&MAIN].entries == story.history[all - 1][&MAIN].entries)
    };
    assert!((0..20).any(is_lost));
}

/// Restarts forget what was trimmed, and find the quiet group in copies only.
#[test]
fn a_quiet_group_and_a_destroyed_replica_do_not_keep_the_log_from_being_trimmed() {
    for seed in 0..5 {
        let (story, files) = (Story::new(seed, 3, 300, true), MemFiles::default());
        for from in (0..story.steps.len()).step_by(25) {
            let to = story.steps.len().min(from + 25);
            assert_eq!(story.run(&files, SMALL, from..to), to - from);
            let found = groups(&files, SMALL).expect("a good log");
            assert!(
                story.is_at(&found, story.marks[to], to),
                "{seed}, {to}: {found:?}"
            );
            assert!(log_files(&files).len() < 20, "{:?}", log_files(&files));
        }
    }
}

#[test]
fn a_quiet_group_with_too_many_entries_for_a_copy_needs_a_snapshot() {
    let sizes = Sizes {
        segment: 1 << 10,
        ..ONE_FILE
    };
    let (mut wal, _) = open(&MemFiles::default(), sizes).expect("a new log");
    wal.set_replica(1, Replica::default(), vec![])
        .expect("no fault");
    let text = "x".repeat(1 << 20);
    let kept = (1..=64).map(|index| entry(1, index, &text)).collect();
    wal.append(&[(1, write(Some(1), None, kept))])
        .expect("no fault");
    for index in 1..=66 {
        assert!(index > 60 || wal.needs_snapshot().is_none());
        let next = Write {
            trim_to: Some(Index(index - 1)),
            ..write(Some(1), None, vec![entry(1, index, &text)])
        };
        append(&mut wal, &[next]).expect("no fault");
    }
    let last = Write {
        trim_to: Some(Index(66)),
        ..write(None, None, Vec::new())
    };
    append(&mut wal, &[last]).expect("no fault");
    assert_eq!(wal.needs_snapshot(), Some(1));
}

#[test]
fn d7_a_copy_of_several_records_waits_until_it_fits_on_the_disk() {
    let files = MemFiles::default();
    let sizes = Sizes {
        segment: 1 << 20,
        ..ONE_FILE
    };
    let (mut wal, _) = open(&files, sizes).expect("a new log");
    let text = "x".repeat(600_000);
    let kept: Vec<Entry> = (1..=3).map(|index| entry(1, index, &text)).collect();
    wal.set_replica(1, Replica::default(), vec![])
        .expect("no fault");
    wal.append(&[(1, write(Some(1), None, kept.clone()))])
        .expect("no fault");
    for index in 1..=22 {
        let room = if index <= 20 { 2 << 20 } else { 8 << 20 };
        files.set_space(Some(files.used() + room));
        let next = Write {
            trim_to: Some(Index(index - 1)),
            ..write(Some(1), None, vec![entry(1, index, &text)])
        };
        append(&mut wal, &[next]).expect("it fits");
        let has_first = log_files(&files).contains(&crate::wal::segment_name(1));
        assert_eq!(has_first, index <= 20);
    }
    assert!(groups(&files, sizes).expect("a good log")[&1].entries == kept);
}
