//! Starting from a snapshot, and log compaction (paper 7, thesis 5).

use crate::kit::*;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::*;
use std::assert_matches;

fn config(id: u64) -> Config {
    let mut config = crate::kit::config(id);
    retain_no_entries(&mut config);
    config
}

/// Snapshot metadata with the three bootstrap voters.
fn snapshot_ending_at(term: u64, index: u64) -> SnapshotMeta {
    SnapshotMeta {
        last: LogId::new(term, index),
        membership: Membership {
            id: BOOTSTRAP_ENTRY,
            members: Members::of_voters((1..=3).map(NodeId)),
        },
        bytes: 1,
        hash: 1,
    }
}

/// A disk with a snapshot and a log, which may overlap the snapshot. Its term is that of the last
/// entry.
fn disk(snapshot: SnapshotMeta, entries: Vec<Entry>) -> Durable {
    let term = entries
        .last()
        .map_or(snapshot.last.term, |last| last.id.term);
    Durable {
        hard_state: HardState { term, vote: None },
        snapshot: Some(snapshot),
        entries,
        condition: Condition::Clean,
    }
}

fn boot(disk: Durable) -> Result<Raft, BootError> {
    let mut raft = Raft::boot(config(S1), disk, Time(0))?;
    while raft.poll().is_some() {}
    raft.check().expect("invariants hold");
    Ok(raft)
}

/// A node boots with the snapshot's entries committed and applied, and the later entries in its log
/// (pitfall S4). `base` is the last compacted entry.
#[test]
fn s4_boot_from_snapshot_and_log() {
    let raft = boot(disk(
        snapshot_ending_at(2, 10),
        vec![noop(2, 11), noop(3, 12)],
    ))
    .expect("valid state");
    let view = raft.view();
    assert_eq!(
        (view.base(), view.last()),
        (LogId::new(2, 10), LogId::new(3, 12))
    );
    assert_eq!((view.commit(), view.applied()), (Index(10), Index(10)));
    assert_eq!(view.durable(), Index(12));
    assert_eq!(
        view.membership(),
        Some(&snapshot_ending_at(2, 10).membership)
    );
    assert_eq!(view.snapshot(), Some(&snapshot_ending_at(2, 10)));
}

/// Boot fails if the log leaves a gap after the snapshot or contradicts it (pitfall S4). `noop`
/// takes a term and an index.
#[test]
fn s4_boot_rejects_a_gap_or_conflict() {
    let cases = [
        // The snapshot ends at index 10 in term 2, and entry 11 is missing.
        vec![noop(2, 12)],
        // The term decreases after the snapshot.
        vec![noop(1, 11)],
        // Entry 10 has a different term than in the snapshot.
        vec![noop(2, 9), noop(3, 10)],
        // The log itself has a gap.
        vec![noop(2, 10), noop(2, 12)],
    ];
    for entries in cases {
        let started = boot(disk(snapshot_ending_at(2, 10), entries.clone()));
        assert_matches!(started, Err(BootError::Log(_)), "{entries:?}");
    }
    let mut old = disk(snapshot_ending_at(2, 10), vec![]);
    old.hard_state.term = Term(1);
    assert!(boot(old).is_err(), "the snapshot is newer than the term");
}

/// A log that ends before the snapshot is deleted by the first write, because keeping it would
/// leave a gap on disk (pitfall S4).
#[test]
fn s4_boot_deletes_a_log_that_ends_before_the_snapshot() {
    let mut config = config(S1);
    config.switches.pre_vote = false;
    let disk = disk(snapshot_ending_at(2, 10), vec![noop(1, 7), noop(2, 8)]);
    let mut raft = Raft::boot(config, disk.clone(), Time(0)).expect("valid state");
    let mut disk = disk;
    while let Some(output) = raft.poll() {
        if let Output::Write(write) = output {
            assert_eq!(write.cut_from, Some(Index(7)));
            assert!(write.must_sync);
            disk.perform(&write);
        }
    }
    assert_eq!(disk.entries, []);
    assert_eq!(raft.view().last(), LogId::new(2, 10));
}

/// A fully compacted log remembers its last entry's term and index, so replication and elections
/// still work (pitfall S5).
#[test]
fn s5_fully_compacted_log_keeps_its_last_term() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b", "c"]);
    for id in [S1, S2, S3] {
        let snapshot = cluster.take_snapshot(id);
        assert_eq!(cluster.view(id).base(), snapshot.last);
        assert_eq!(cluster.view(id).tail(usize::MAX), Vec::new());
        assert_eq!(cluster.view(id).last(), LogId::new(1, 5));
        assert_eq!(
            cluster.view(id).term_at(Index(4)),
            None,
            "a compacted entry has no term"
        );
        assert_eq!(
            cluster.view(id).term_at(Index(0)),
            None,
            "a compacted entry has no term"
        );
        assert_eq!(cluster.node(id).disk.entries, []);
    }
    cluster.commit_all(S1, &["d"]);
    cluster.now = MUCH_LATER;
    cluster.elect(S2);
    cluster.commit_all(S2, &["e"]);
    for id in [S1, S2, S3] {
        assert_eq!(cluster.applied_commands(id), ["a", "b", "c", "d", "e"]);
    }
}

/// Compaction is a single write that only sets `trim_to` and needs no fsync. Later appends are
/// synced as usual.
#[test]
fn compaction_is_one_write_without_fsync() {
    let mut cluster = Cluster::with(1, |config| config.limits.retained_entries = 2);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b", "c"]);
    cluster.auto_persist = false;
    cluster.take_snapshot(S1);
    let write = cluster.node(S1).writes.last().expect("a write").clone();
    // The log ends at index 5, and two entries are retained, so entries 1 to 3 are removed.
    assert_eq!((write.trim_to, write.must_sync), (Some(Index(3)), false));
    let other_fields = (
        write.hard_state,
        write.cut_from,
        write.append.len(),
        write.install,
    );
    assert_eq!(other_fields, (None, None, 0, None));
    cluster.complete_write(S1);
    assert_eq!(cluster.view(S1).first(), Index(4));
    assert!(cluster.has_event(S1, |kind| matches!(kind, Kind::Trimmed { removed: 3, .. })));
    cluster.propose(S1, Ticket(9), "d").expect("accepted");
    assert!(cluster.node(S1).writes.last().expect("a write").must_sync);
    assert_eq!(
        cluster.node(S1).writes.last().expect("a write").trim_to,
        None
    );
}

/// A large compaction is split over several writes, so that none blocks the host for long.
#[test]
fn long_log_is_compacted_one_step_per_write() {
    let mut cluster = Cluster::with(1, |config| {
        config.limits.retained_entries = 0;
        config.limits.uncommitted_bytes = 4 << 20;
        config.limits.snapshot_bytes = 64 << 20;
    });
    cluster.elect(S1);
    cluster.commit_all(S1, &["x".repeat(500_000).as_str(); 40]);
    cluster.auto_persist = false;
    cluster.take_snapshot(S1);
    let last_trim_index = |cluster: &mut Cluster| {
        cluster
            .node(S1)
            .writes
            .last()
            .and_then(|write| write.trim_to)
    };
    // The log has the bootstrap entry, the no-op and 40 commands. One write removes at most 16 MiB,
    // which is the first two entries and 33 commands.
    assert_eq!(last_trim_index(&mut cluster), Some(Index(35)));
    cluster.complete_write(S1);
    assert_eq!(last_trim_index(&mut cluster), Some(Index(42)));
    assert_eq!(cluster.view(S1).first(), Index(43));
}

/// Entries kept behind a snapshot are still in the log after a restart (pitfall S4).
#[test]
fn s4_retained_entries_survive_a_restart() {
    let mut cluster = Cluster::with(3, |config| config.limits.retained_entries = 3);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b", "c", "d"]);
    let snapshot = cluster.take_snapshot(S1);
    assert_eq!(cluster.view(S1).first(), Index(4));
    let applied = cluster.node(S1).applied.clone();
    cluster.restart(S1);
    assert_eq!(
        cluster.node(S1).applied,
        applied,
        "the state machine comes from the snapshot"
    );
    assert_eq!(cluster.view(S1).snapshot(), Some(&snapshot));
    // Entries 4 to 6 are on disk. The term of entry 3 is unknown after the restart, so entry 4
    // now serves as the entry before the log (its `base`).
    assert_eq!(cluster.view(S1).base(), LogId::new(1, 4));
    assert_eq!(cluster.view(S1).last(), snapshot.last);
    cluster.run_for(Span::millis(1_000));
    assert_eq!(cluster.leaders().len(), 1);
}

#[test]
fn an_older_snapshot_changes_nothing() {
    let mut cluster = Cluster::with(1, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    let meta = |cluster: &Cluster, at| cluster.node(S1).raft.snapshot_meta(Index(at));
    let old = meta(&cluster, 2).expect("the entry is in the log");
    cluster.take_snapshot(S1);
    cluster.feed(S1, [Input::SnapshotStored(old)]);
    assert_eq!(cluster.view(S1).base(), LogId::new(1, 3));
    assert!(cluster.has_event(S1, |kind| matches!(kind, Kind::SnapshotIgnored { .. })));
    assert_eq!(meta(&cluster, 2), None, "that entry is gone");
    assert_eq!(meta(&cluster, 4), None, "nothing was applied there");
}

/// A follower accepts an AppendEntries that overlaps its compacted entries (pitfall S2). Those are
/// committed, so they must match.
#[test]
fn s2_append_overlapping_the_snapshot_is_accepted() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    let before = cluster.view(S1).last();
    cluster.messages.clear();
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    let old = cluster
        .messages
        .iter()
        .find(|message| message.to == NodeId(S2))
        .expect("an append")
        .clone();
    cluster.deliver_all();
    cluster.commit_all(S1, &["b"]);
    let snapshot = cluster.take_snapshot(S2);
    assert!(snapshot.last.index > before.index);

    // A delayed request holds only entries that S2 has compacted.
    cluster.feed(S2, [Input::Receive(old)]);
    assert_eq!(cluster.view(S2).last(), LogId::new(1, 4));
    assert_eq!(cluster.view(S2).fenced(), None);

    // The next request holds entries 2 to 5. S2 has compacted 2 to 4, so only the last is new.
    let prev = Prev(BOOTSTRAP_ENTRY);
    let entries = [2, 3, 4, 5].map(|index| LogId::new(1, index));
    let commit = LeaderCommit(5);
    let request = crate::kit::append(Term(1), Round(9), prev, &entries, commit);
    cluster.inject(S1, S2, Term(1), request);
    assert_eq!(
        cluster.view(S2).last(),
        LogId::new(1, 5),
        "only the new entry is appended"
    );
}

/// A follower acknowledges its compacted entries to any new leader, because they are committed
/// (pitfall S2).
#[test]
fn s2_follower_acknowledges_its_compacted_prefix() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    let base = cluster.take_snapshot(S3).last.index;
    cluster.messages.clear();
    cluster.inject(
        S2,
        S3,
        Term(2),
        crate::kit::heartbeat(Term(2), Round(1), Prev(LogId::new(0, 0)), LeaderCommit(0)),
    );
    let reply = |body: &Body| {
        matches!(body, Body::AppendReply { result, .. }
        if *result == crate::kit::accepted(Index(base.0)))
    };
    assert!(cluster.is_in_flight(S3, S2, reply));
}

/// Heartbeats still succeed when the peer's `matchIndex` points into the compacted part of the log
/// (pitfall R5).
#[test]
fn r5_heartbeat_works_after_the_match_index_is_compacted() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    // S3's disk is stalled, so its `matchIndex` falls behind the start of the leader's log.
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.complete_write(S1);
    cluster.deliver_if(|message| message.to != NodeId(S3));
    cluster.complete_write(S2);
    cluster.deliver_all();
    cluster.messages.clear();
    cluster.take_snapshot(S1);
    cluster.complete_write(S1);
    let peer = |cluster: &Cluster| cluster.peer(S1, S3);
    assert!(peer(&cluster).matched < cluster.view(S1).base().index);
    cluster.fire_heartbeat_timer(S1);
    let heartbeat_commit = |cluster: &Cluster| {
        let heartbeats = cluster
            .messages
            .iter()
            .filter(|message| message.to == NodeId(S3));
        let commit = |message: &Message| match message.body {
            Body::Append { commit, .. } => Some(commit),
            _ => None,
        };
        heartbeats.filter_map(commit).max()
    };
    assert!(
        heartbeat_commit(&cluster).expect("a heartbeat") <= peer(&cluster).matched,
        "leaderCommit is capped at matchIndex"
    );
    cluster.deliver_all();
    assert!(peer(&cluster).heard.is_some());
    // A heartbeat normally names the entry at `matchIndex` as its previous entry. The leader has
    // compacted that entry, so it names index 0 instead, which S3 must not reject.
    assert!(!cluster.has_event(
        S3,
        |kind| matches!(kind, Kind::RefusedAppend { prev, .. } if prev.index == Index(0))
    ));
    assert_eq!(cluster.view(S3).role(), Role::Follower);
}

/// A single voter whose log has room for only this many more entries before the maximum index.
fn with_indexes_left(indexes_left: u64) -> Cluster {
    let mut cluster = Cluster::new(1);
    let mut snapshot = snapshot_ending_at(2, Index::LAST.0 - indexes_left);
    snapshot.membership.members = Members::of_voters([NodeId(S1)]);
    let files = Files::from([(snapshot.last, SnapshotFile::new(&snapshot, Vec::new()))]);
    cluster.boot(config(S1), disk(snapshot, vec![]), files);
    cluster
}

/// A proposal beyond the maximum index halts (fences) the node instead of wrapping around (pitfall
/// E18).
#[test]
fn e18_index_overflow_halts_a_proposal() {
    let mut cluster = with_indexes_left(2);
    cluster.elect(S1);
    // The leader's no-op has taken one of the two indexes.
    assert_eq!(cluster.view(S1).last().index, Index(Index::LAST.0 - 1));
    cluster
        .propose(S1, Ticket(1), "the last")
        .expect("there is room for one");
    assert_eq!(cluster.view(S1).commit(), Index::LAST);
    assert_eq!(
        cluster.propose(S1, Ticket(2), "too many"),
        Err(Refusal::Fenced)
    );
    assert_eq!(cluster.node(S1).halted, Some(Fence::Overflow));
}

/// A node halts if there is no index left for its no-op entry (pitfall E18).
#[test]
fn e18_index_overflow_halts_a_new_leader() {
    let mut cluster = with_indexes_left(0);
    cluster.fire_election_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).halted, Some(Fence::Overflow));
    assert_ne!(cluster.view(S1).role(), Role::Leader);
}

/// A snapshot records the membership at its last entry, not a later uncommitted one (pitfall S6).
#[test]
fn s6_snapshot_has_the_membership_at_its_last_entry() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    let before = cluster.view(S1).membership().cloned();
    cluster.partition(&[S1], &[S2, S3]);
    let two = Members::of_voters([S1, S2].map(NodeId));
    cluster.reconfigure(S1, Ticket(9), &two).expect("accepted");
    let newest = cluster.view(S1).membership().cloned();
    assert!(newest != before && cluster.view(S1).commit() < cluster.view(S1).last().index);
    let meta = cluster
        .node(S1)
        .raft
        .snapshot_meta(cluster.view(S1).applied());
    assert_eq!(meta.map(|meta| meta.membership), before);
}

#[test]
fn boot_rejects_an_empty_snapshot() {
    let mut empty = snapshot_ending_at(0, 0);
    empty.membership.id = LogId::ORIGIN;
    let error = boot(disk(empty, Vec::new())).expect_err("refused");
    assert_eq!(
        error.to_string(),
        "the data on disk is inconsistent: the snapshot that ends at 0:0 is invalid"
    );
}

#[test]
fn boot_keeps_a_log_that_ends_at_the_snapshot() {
    // The snapshot ends at index 5. A log that ends earlier is deleted by the first write.
    for (log_end, is_deleted) in [(4, true), (5, false)] {
        let disk = disk(snapshot_ending_at(1, 5), vec![noop(1, log_end)]);
        let mut raft = Raft::boot(config(S1), disk, Time(0)).expect("boots");
        assert_eq!(matches!(raft.poll(), Some(Output::Write(_))), is_deleted);
    }
}

/// An AppendEntries that contradicts the snapshot's last entry would truncate committed data, so
/// the node halts.
#[test]
fn conflict_with_the_snapshot_halts_the_node() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    assert_eq!(cluster.take_snapshot(S2).last, LogId::new(1, 3));
    cluster.inject(
        S3,
        S2,
        Term(2),
        append(
            Term(2),
            Round(1),
            Prev(LogId::new(1, 2)),
            &[LogId::new(2, 3)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(cluster.node(S2).halted, Some(Fence::CommittedCut));
}
