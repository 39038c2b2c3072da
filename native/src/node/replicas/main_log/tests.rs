//! The move of `main` into the shared log, on disks that fail and crash at every step.

use super::*;
use crate::node::disk::shared::OpenShared;
use futures_util::FutureExt;
use raftwerk_core::{
    ClusterId, Entry, EntryBody, HardState, LogId, NodeId, SnapshotMeta, Term, WriteSeq,
};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_disk::wal::faulty::{Crash, MemFiles};
use raftwerk_disk::wal::shared::{SENTINEL_GROUP, SharedLog};
use raftwerk_disk::wal::{Sizes, State, Wal, WalError, segment_name};
use raftwerk_wire::record::{FORMAT, Opening};
use std::pin::pin;
use std::sync::Barrier;
use std::time::Duration;

const OPENING: Opening = Opening {
    format: FORMAT,
    cluster: ClusterId(1),
    node: NodeId(1),
};

/// Every write begins a file.
const SIZES: Sizes = Sizes {
    segment: 1,
    growth: 0,
};

/// The own log, and the shared one.
type Disks = [MemFiles; 2];

/// Write `n` votes in term `n`, and appends entry `n`. Every fourth installs a snapshot instead.
fn write(n: u64) -> Write {
    let (id, body) = (LogId::new(n, n), EntryBody::Command(vec![7; 40].into()));
    let meta = SnapshotMeta {
        last: id,
        ..SnapshotMeta::default()
    };
    let installs = n.is_multiple_of(4);
    Write {
        seq: WriteSeq(n),
        install: installs.then(|| meta.into()),
        hard_state: Some(HardState {
            term: Term(n),
            vote: Some(NodeId(n)),
        }),
        cut_from: None,
        append: (!installs)
            .then_some(Entry { id, body })
            .into_iter()
            .collect(),
        trim_to: None,
        must_sync: true,
    }
}

/// Checks that a log is the result of its first writes, and returns their number.
fn writes_in(state: &State) -> u64 {
    let count = state.hard_state.term.0;
    let base = count - count % 4;
    let entries = (base + 1..=count).flat_map(|n| write(n).append.to_vec());
    assert_eq!(state.entries, entries.collect::<Vec<_>>());
    assert_eq!(state.installed, (base > 0).then(|| LogId::new(base, base)));
    assert_eq!(state.hard_state.vote, (count > 0).then_some(NodeId(count)));
    count
}

/// The logs of a running node.
struct Node {
    main: Arc<MainLog<MemFiles>>,
    disk: Arc<SharedDisk>,
    inbox: Arc<Inbox>,
    /// The last write that `main` has made.
    written: u64,
}

/// How a node starts.
struct Setup {
    complete: Complete,
    suspect: bool,
    /// That of the own log, and that of the shared one.
    reserves: [u64; 2],
}

impl Default for Setup {
    fn default() -> Setup {
        Setup {
            complete: Arc::new(|_| Ok(())),
            suspect: false,
            reserves: [0, 0],
        }
    }
}

impl Node {
    fn start([own, shared]: &Disks, setup: Setup) -> Node {
        let (mut wal, found) = Wal::open(shared.clone(), OPENING, SIZES).unwrap();
        let mut log = SharedLog::replay(found.state, 0).unwrap();
        let sentinel = log.replace(SENTINEL_GROUP, ReplicaLog::default());
        wal.append(&[sentinel]).unwrap();
        let (inbox, opened) = (Arc::<Inbox>::default(), OpenShared { wal, log });
        let disk = SharedDisk::start(opened, setup.reserves[1], Arc::default(), inbox.clone());
        let main = Arc::new(MainLog::new(inbox.clone(), setup.complete));
        let state = if retired::is_retired(own).unwrap() {
            retired::clear(own).unwrap();
            main.use_shared(&disk, false);
            disk.read(MAIN).state
        } else {
            let (wal, found) = Wal::open(own.clone(), OPENING, SIZES).unwrap();
            let reserve = setup.reserves[0];
            main.use_own(LogDisk { wal, reserve }, Arc::default(), setup.suspect);
            found.state
        };
        Node {
            main,
            disk,
            inbox,
            written: writes_in(&state),
        }
    }

    fn write(&mut self) {
        self.written += 1;
        self.main.write(write(self.written));
    }

    /// Moves, with writes before, during and after that. Returns whether the move has succeeded.
    async fn move_under_writes(&mut self) -> bool {
        (0..5).for_each(|_| self.write());
        let (main, disk) = (Arc::clone(&self.main), Arc::clone(&self.disk));
        let mut moving = pin!(main.move_to(&disk));
        let early = (&mut moving).now_or_never();
        self.write();
        let moved = match early {
            Some(moved) => moved,
            None => moving.await,
        };
        self.write();
        moved.is_ok()
    }

    /// Ends the threads. Returns the last write that was reported as on disk.
    fn end(self) -> u64 {
        drop((self.main, self.disk));
        let reports = self.inbox.take().urgent.into_iter();
        let synced = reports.filter_map(|report| match report {
            Urgent::Disk(DiskReport::Synced(seq)) => Some(seq.0),
            _ => None,
        });
        let synced: Vec<u64> = synced.collect();
        assert!(synced.is_sorted(), "{synced:?}");
        synced.last().copied().unwrap_or(0)
    }

    /// Waits for the report that the disk is full, or no longer.
    async fn expect_low(&self, low: bool) {
        let is_it = |one: &Urgent| matches!(one, Urgent::Disk(DiskReport::Low(is)) if *is == low);
        while !self.inbox.take().urgent.iter().any(is_it) {
            let filled = tokio::time::timeout(Duration::from_secs(60), self.inbox.filled());
            filled.await.expect("a report");
        }
    }
}

fn crash(disks: &Disks, how: Crash) -> Disks {
    disks.each_ref().map(|disk| disk.crash(how))
}

/// Starts on these disks, writes and finishes the move, loses power, and starts again.
async fn check_restart(disks: &Disks, acknowledged: u64) {
    // This is how a version reads the directory that knows nothing of the move.
    match Wal::open(disks[0].crash(Crash::Process), OPENING, SIZES) {
        Ok((_, found)) => assert!(writes_in(&found.state) >= acknowledged),
        Err(refusal) => assert!(matches!(refusal, WalError::Newer(_)), "{refusal}"),
    }
    let mut node = Node::start(disks, Setup::default());
    assert!(node.written >= acknowledged);
    node.write();
    if node.main.may_move() {
        assert!(node.move_under_writes().await);
    }
    let written = node.written;
    assert_eq!(node.end(), written);
    let disks = crash(disks, Crash::Lose);
    assert_eq!(Node::start(&disks, Setup::default()).written, written);
    assert_eq!(disks[0].names().unwrap(), [segment_name(u64::MAX)]);
}

#[tokio::test]
async fn nothing_acknowledged_is_lost_wherever_the_move_ends() {
    let mut ended_retired = [0, 0];
    for (failing, calls) in (0..2).flat_map(|disk| (0..60).map(move |calls| (disk, calls))) {
        let disks = Disks::default();
        let mut node = Node::start(&disks, Setup::default());
        let before = disks[failing].calls();
        disks[failing].fail_after(calls);
        let moved = node.move_under_writes().await;
        let acknowledged = node.end();
        assert!(disks[failing].calls() - before < 60, "every step is tried");
        if !moved {
            ended_retired[usize::from(retired::is_retired(&disks[0]).unwrap())] += 1;
        }
        for how in (0..8).map(Crash::Tear).chain([Crash::Lose]) {
            check_restart(&crash(&disks, how), acknowledged).await;
        }
        // Only the process has died: what it has not synced is visible, and may still be lost.
        disks[failing].fail_after(u64::from(u32::MAX));
        check_restart(&disks, acknowledged).await;
    }
    assert!(ended_retired.iter().all(|count| *count > 3));
}

#[tokio::test]
async fn main_and_the_ranges_share_one_sync() {
    let (disks, gate) = (Disks::default(), Arc::new(Barrier::new(2)));
    let (in_thread, completed) = (Arc::clone(&gate), Arc::new(Mutex::new(Vec::new())));
    let noted = Arc::clone(&completed);
    let complete: Complete = Arc::new(move |write| {
        lock(&noted).push(write.seq.0);
        if write.seq.0 == 8 {
            in_thread.wait();
            in_thread.wait();
        }
        Ok(())
    });
    let setup = Setup {
        complete,
        ..Setup::default()
    };
    let mut node = Node::start(&disks, setup);
    assert!(node.move_under_writes().await);
    node.write();
    // The thread stands behind the sync of that write, so the next ones collect.
    gate.wait();
    let before = disks.each_ref().map(MemFiles::calls);
    for group in 1..=3 {
        let begun = node.disk.replace(group, ReplicaLog::default());
        assert_eq!(begun.now_or_never(), None);
        node.write();
    }
    gate.wait();
    assert_eq!(node.end(), 11);
    assert_eq!(disks[0].calls(), before[0]);
    let calls = disks[1].calls() - before[1];
    assert_eq!(
        calls, 5,
        "a file, its name, one write, one sync, the watermark"
    );
    assert_eq!(*lock(&completed), Vec::from_iter(1..=11));
}

#[test]
fn main_stays_while_it_is_suspect_or_its_copy_does_not_fit() {
    let disks = Disks::default();
    let setup = Setup {
        suspect: true,
        ..Setup::default()
    };
    let node = Node::start(&disks, setup);
    assert!(!node.main.may_move());
    node.main.forget_suspicion();
    assert!(node.main.may_move());
    disks[0].set_space(Some(2 * disks[0].used()));
    assert!(!node.main.may_move());
}

#[tokio::test]
async fn a_log_that_was_damaged_under_the_running_node_is_not_copied() {
    let disks = Disks::default();
    let mut node = Node::start(&disks, Setup::default());
    node.write();
    node.end();
    let node = Node::start(&disks, Setup::default());
    disks[0].set_bytes(&segment_name(2), Vec::new());
    let refusal = node.main.move_to(&node.disk).await.unwrap_err();
    assert!(refusal.contains("not what was written"), "{refusal}");
    assert!(!retired::is_retired(&disks[0]).unwrap());
}

#[tokio::test]
async fn d7_after_the_move_the_shared_log_reports_a_full_disk_to_main() {
    let disks = Disks::default();
    disks.iter().for_each(|one| one.set_space(Some(100_000)));
    let setup = Setup {
        reserves: [100_000, 10_000],
        ..Setup::default()
    };
    let mut node = Node::start(&disks, setup);
    node.expect_low(true).await;
    node.main.move_to(&node.disk).await.unwrap();
    node.expect_low(false).await;
    disks[1].set_space(Some(disks[1].used()));
    node.write();
    node.expect_low(true).await;
    disks[1].set_space(None);
    node.expect_low(false).await;
}
