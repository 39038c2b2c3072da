//! Entries that are corrupt or from a newer version, and when a replica notices them.

use super::*;
use raftwerk_core::{Entry, Round, Standing};

#[test]
fn corrupt_write_is_rejected() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    let reply = harness.call(ReplicaRequest::Write(corrupt_command()));
    assert_eq!(reply, Some(Reply::Write(WriteOutcome::Corrupt)));
    // The log still has only the initial membership and the leader's empty entry.
    assert_eq!(harness.replica.raft().view().last().index, Index(2));
    assert!(is_applied(&harness.call(put())));
}

#[test]
fn corrupt_entry_halts_replica() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    harness.propose_unchecked(corrupt_command());
    assert_eq!(harness.call(put()), None);
    assert_eq!(
        harness.replica.halted(),
        Some(Halt::Corrupt(LogId::new(1, 3)))
    );
    assert_eq!(harness.replica.store().revision(), 1);
}

/// A backlog of 1,000 puts is applied in slices of ten. The replica must not decode the whole
/// backlog for each slice. To detect that, the backlog ends with a corrupt entry, at which the
/// replica halts as soon as it decodes that far.
#[test]
fn applying_a_slice_of_the_backlog_reads_only_one_entry_beyond_it() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    (0..1_000).for_each(|_| harness.request(put()));
    harness.propose_unchecked(corrupt_command());
    harness.sync();
    let first = harness.replica.applied().next();
    let to = harness.replica.applicable();
    let size = harness
        .replica
        .raft()
        .entries(first, to)
        .next()
        .unwrap()
        .size();
    let logged = harness.replica.snapshots.log_bytes;
    // Each slice applies ten entries, and decodes only one more.
    for slices in 1..=100 {
        assert_eq!(harness.replica.halted(), None);
        harness.host.budget = Some(ApplyBudget::new(10));
        harness.replica.apply(harness.now, to, &mut harness.host);
        assert_eq!(harness.replica.store().revision(), 1 + 10 * slices);
        assert!(harness.host.offered <= 11 * slices);
        assert_eq!(
            harness.replica.snapshots.log_bytes,
            logged + 10 * slices * size
        );
    }
    assert_eq!(
        harness.replica.halted(),
        Some(Halt::Corrupt(LogId::new(1, to.0)))
    );
}

/// The replica halts at an entry that only a newer version can read. The store has applied the put
/// before that entry, but the applied index has not advanced. A snapshot would thus contain more
/// than its index claims, so none may be taken, even with a full disk.
#[test]
fn newer_entry_halts_replica_without_snapshot() {
    // An unknown request format (9), and an unknown command tag (99) in format 3.
    for content in [&[9, 0, 6][..], &[3, 0, 99, 1]] {
        let mut harness = Harness::leading(ReplicaOptions::default());
        harness.request(put());
        harness.propose_unchecked(raftwerk_kv::Request::with_checksum(content.to_vec()).into());
        harness.replica.input(harness.now, ReplicaInput::DiskFull);
        assert_eq!(harness.call(put()), None);
        let halt = Halt::Unreadable(LogId::new(1, 4));
        assert_eq!(harness.replica.halted(), Some(halt));
        assert_eq!(harness.replica.store().revision(), 2);
        assert_eq!(harness.replica.begin_snapshot(harness.now), None);
    }
}

/// If an entry is corrupted in the leader's memory, no follower accepts it. The leader verifies it
/// only when it retransmits.
#[test]
fn corrupt_entry_is_detected_on_retransmission() {
    let mut sent = applying::LastSent::default();
    // Sends AppendEntries from index 2 on, and returns the corrupt entry if one is detected.
    let mut send = |to: u64, commands: Vec<Payload>| {
        let entries = commands.into_iter().zip(2..).map(|(command, index)| Entry {
            id: LogId::new(1, index),
            body: EntryBody::Command(command),
        });
        let body = Body::Append {
            lane: Lane::default(),
            round: Round(0),
            prev: LogId::new(1, 1),
            entries: entries.collect(),
            commit: Index(0),
            standing: Standing::default(),
        };
        sent.corrupt_retransmission(&message(to, Term(1), body))
    };
    let intact = || encoded(Command::put("x", "1"));
    assert_eq!(send(2, vec![intact()]), None);
    assert_eq!(
        send(2, vec![intact(), corrupt_command()]),
        None,
        "first transmission"
    );
    assert_eq!(
        send(3, vec![intact(), corrupt_command()]),
        None,
        "first transmission"
    );
    assert_eq!(send(2, vec![]), None, "a heartbeat");
    assert_eq!(send(2, vec![intact()]), None, "an intact retransmission");
    let again = send(2, vec![intact(), corrupt_command()]);
    assert_eq!(again, Some(LogId::new(1, 3)));
}
