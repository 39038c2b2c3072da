//! Many logs in one: what a start finds, wherever the machine has stopped.

use super::*;
use proptest::prelude::*;
use raftwerk_core::{Durable, HardState, NodeId, Term};

fn perform(disk: &mut State, write: &Write) {
    let (cut_from, append) = (write.cut_from, write.append.to_vec());
    assert!(disk.replay(Change {
        cut_from,
        append,
        ..Change::default()
    }));
    disk.forget_to(write.trim_to.unwrap_or_default());
}

/// One more entry, in a new term with a new vote.
fn next_write(log: &Durable, bytes: usize) -> Write {
    let (term, index) = (log.hard_state.term.0 + 1, log.last().index.0 + 1);
    let body = EntryBody::Command(vec![7; bytes].into());
    Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: Some(HardState {
            term: Term(term),
            vote: Some(NodeId(term % 3 + 1)),
        }),
        cut_from: None,
        append: vec![Entry {
            id: LogId::new(term, index),
            body,
        }]
        .into(),
        trim_to: None,
        must_sync: true,
    }
}

fn begun(groups: u32) -> (SharedLog, State) {
    let (mut shared, mut disk) = (SharedLog::default(), State::default());
    for group in 0..groups {
        perform(&mut disk, &shared.replace(group, ReplicaLog::default()));
    }
    (shared, disk)
}

#[test]
fn what_an_idle_group_has_applied_is_recorded_once() {
    let ((mut shared, mut disk), mut model) = (begun(2), Durable::default());
    let (first, second) = (LogId::new(1, 1), LogId::new(2, 2));
    for applied in [None, Some(first)] {
        let write = next_write(&model, 2);
        model.perform(&write);
        perform(&mut disk, &shared.write(1, &write, applied));
    }
    assert!(shared.record_applied(1, first).is_none());
    perform(&mut disk, &shared.record_applied(1, second).expect("news"));
    assert!(shared.record_applied(1, second).is_none());
    let found = SharedLog::replay(disk, 0).expect("it can be read");
    let log = found.get(1).expect("it is there");
    assert_eq!(log.applied, Some(second));
    assert_eq!(log.state.entries, model.entries);
}

proptest! {
    #[test]
    fn a_changed_record_is_refused_or_leaves_no_hole(record in 0..3_usize, at: usize, byte: u8) {
        let ((mut shared, mut disk), mut model) = (begun(1), Durable::default());
        for _ in 0..2 {
            let write = next_write(&model, 2);
            model.perform(&write);
            perform(&mut disk, &shared.write(0, &write, None));
        }
        let EntryBody::Command(bytes) = &mut disk.entries[record].body else { unreachable!() };
        let mut changed = bytes.to_vec();
        changed[at % bytes.len()] = byte;
        *bytes = changed.into();
        if let Some(log) = SharedLog::replay(disk, 0).as_ref().and_then(|found| found.get(0)) {
            prop_assert_eq!(log.state.end().0 - log.state.base.0, log.state.entries.len() as u64);
        }
    }

    #[test]
    fn every_group_finds_its_log_after_a_restart(steps in prop::collection::vec((0..3_u32, 0..6_u8), 1..60)) {
        let ((mut shared, mut disk), mut models) = (begun(3), vec![Durable::default(); 3]);
        for (group, kind) in steps {
            let model = &mut models[group as usize];
            let (mut write, last) = (next_write(model, 20), model.last().index);
            match kind {
                0 => write.trim_to = Some(last),
                1 if model.entries.len() > 1 => (write.cut_from, write.append) = (Some(last), Vec::new().into()),
                2 => shared = SharedLog::replay(disk.clone(), 0).unwrap(),
                _ => {}
            }
            model.perform(&write);
            perform(&mut disk, &shared.write(group, &write, None));
            let found = SharedLog::replay(disk.clone(), 0).unwrap();
            for (group, model) in (0..).zip(&models) {
                let state = &found.get(group).unwrap().state;
                prop_assert_eq!((state.hard_state, &state.entries), (model.hard_state, &model.entries));
            }
        }
    }
}

#[test]
fn a_copy_that_was_cut_short_does_not_count_even_when_more_follows() {
    let ((mut shared, mut disk), mut model) = (begun(2), Durable::default());
    for _ in 0..3 {
        let write = next_write(&model, 600_000);
        model.perform(&write);
        perform(&mut disk, &shared.write(0, &write, None));
    }
    let old = shared.get(0).unwrap().clone();
    let copy = shared.replace(
        0,
        ReplicaLog {
            replica: 9,
            ..old.clone()
        },
    );
    assert_eq!(copy.append.len(), 4);
    for written in 0..4 {
        let mut torn = disk.clone();
        torn.entries
            .extend(copy.append.iter().take(written).cloned());
        let mut again = SharedLog::replay(torn.clone(), 0).unwrap();
        for _ in 0..4 {
            perform(&mut torn, &again.replace(1, ReplicaLog::default()));
        }
        assert!(SharedLog::replay(torn, 0).unwrap().get(0) == Some(&old));
    }
}

#[test]
fn a_destroyed_replica_is_remembered_and_does_not_keep_the_log_from_being_trimmed() {
    let ((mut shared, mut disk), mut model) = (begun(2), Durable::default());
    let gone = ReplicaLog {
        replica: 4,
        destroyed: true,
        ..ReplicaLog::default()
    };
    perform(&mut disk, &shared.replace(1, gone.clone()));
    for round in 0..1_000 {
        let trim_to = (round % 10 == 0).then_some(model.last().index);
        let write = Write {
            trim_to,
            ..next_write(&model, 100)
        };
        model.perform(&write);
        perform(&mut disk, &shared.write(0, &write, None));
        assert!(disk.entries.len() < 40);
    }
    assert_eq!(SharedLog::replay(disk, 0).unwrap().get(1), Some(&gone));
}

#[test]
fn d7_a_copy_waits_until_it_fits_on_the_disk() {
    let ((mut shared, mut disk), mut model) = (begun(1), Durable::default());
    let mut write = |shared: &mut SharedLog, trim_to| {
        let write = Write {
            trim_to,
            ..next_write(&model, 1_000)
        };
        model.perform(&write);
        let written = shared.write(0, &write, None);
        perform(&mut disk, &written);
        let found = SharedLog::replay(disk.clone(), 0).unwrap();
        let state = &found.get(0).unwrap().state;
        assert!(state.entries.ends_with(&model.entries));
        assert_eq!(state.hard_state, model.hard_state);
        (written.append.len(), state.base)
    };
    shared.limit_copies(|| Some(3_000));
    for _ in 0..20 {
        write(&mut shared, None);
    }
    assert_eq!(write(&mut shared, Some(Index(16))), (1, Index(0)));
    assert_eq!(write(&mut shared, None), (1, Index(0)));
    shared.limit_copies(|| Some(30_000));
    assert_eq!(write(&mut shared, None), (3, Index(16)));
}
