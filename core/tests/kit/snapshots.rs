//! The host's side of snapshots: taking, streaming, staging and loading them.
//!
//! The test state machine is the list of applied entries, so a snapshot is a copy of that list.

use super::{Cluster, Input, Node, S1, S2, S3};
use raftwerk_core::trace::Kind;
use raftwerk_core::*;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

/// A snapshot on a disk.
pub struct SnapshotFile {
    pub meta: SnapshotMeta,
    pub state: Vec<Entry>,
}

impl SnapshotFile {
    pub fn new(meta: &SnapshotMeta, state: Vec<Entry>) -> SnapshotFile {
        let meta = meta.clone();
        SnapshotFile { meta, state }
    }
}

/// Snapshots on a disk, by the last entry that each covers.
pub type Files = BTreeMap<LogId, SnapshotFile>;

/// Snapshot bytes in flight.
pub struct Transfer {
    pub from: u64,
    pub to: u64,
    pub lane: Lane,
    pub meta: SnapshotMeta,
    pub state: Vec<Entry>,
}

impl Cluster {
    /// Stores a snapshot of everything that a node has applied, and reports it to the core.
    pub fn take_snapshot(&mut self, id: u64) -> SnapshotMeta {
        let bytes = self.node(id).applied.iter().map(Entry::size).sum();
        self.take_snapshot_with_size(id, bytes)
    }

    /// Like [`Cluster::take_snapshot`], with the given reported size.
    pub fn take_snapshot_with_size(&mut self, id: u64, bytes: u64) -> SnapshotMeta {
        let node = self.nodes.get_mut(&id).expect("known node");
        let at = node.raft.view().applied();
        let mut meta = node.raft.snapshot_meta(at).expect("something was applied");
        let state = node.applied.clone();
        meta.hash = hash(&state);
        meta.bytes = bytes;
        node.files
            .insert(meta.last, SnapshotFile::new(&meta, state));
        node.disk.snapshot = Some(meta.clone());
        self.feed(id, [Input::SnapshotStored(meta.clone())]);
        meta
    }

    /// Starts sending a snapshot. `lane` identifies the leader's replication session with `to`.
    pub(super) fn start_snapshot_transfer(
        &mut self,
        from: u64,
        to: NodeId,
        lane: Lane,
        meta: SnapshotMeta,
    ) {
        let state = self.node(from).files[&meta.last].state.clone();
        let to = to.0;
        self.snapshot_transfers.push(Transfer {
            from,
            to,
            lane,
            meta,
            state,
        });
    }

    /// Completes the oldest snapshot transfer, successfully if `arrives` is set and the link is up.
    pub fn end_snapshot_transfer(&mut self, arrives: bool) {
        let transfer = self.snapshot_transfers.remove(0);
        let from = transfer.from;
        let to = transfer.to;
        let lane = transfer.lane;
        let arrives = arrives && !self.blocked_links.contains(&(from, to));
        let outcome = match self.nodes.get_mut(&to).filter(|_| arrives) {
            Some(node) => {
                let meta = transfer.meta;
                node.staged
                    .insert(meta.last, SnapshotFile::new(&meta, transfer.state));
                self.feed(to, [Input::SnapshotReceived(lane, meta)]);
                Streamed::Delivered
            }
            None => Streamed::Failed,
        };
        if self.nodes.contains_key(&from) {
            self.feed(
                from,
                [Input::SnapshotTransferEnded(NodeId(to), lane, outcome)],
            );
        }
    }

    /// Completes the oldest snapshot transfer successfully, unless its link is blocked.
    pub fn deliver_snapshot(&mut self) {
        self.end_snapshot_transfer(true);
    }

    /// Fails the oldest snapshot transfer.
    pub fn lose_snapshot(&mut self) {
        self.end_snapshot_transfer(false);
    }

    /// Gives a node a snapshot to install, as if the leader of `term` had sent it.
    pub fn receive_snapshot(&mut self, id: u64, term: Term, meta: &SnapshotMeta, state: &[Entry]) {
        let node = self.nodes.get_mut(&id).expect("known node");
        let file = SnapshotFile::new(meta, state.to_vec());
        node.staged.insert(meta.last, file);
        let lane = Lane {
            term,
            ..Lane::default()
        };
        self.feed(id, [Input::SnapshotReceived(lane, meta.clone())]);
    }

    /// Commits the commands one at a time, and tells all followers.
    pub fn commit_all(&mut self, leader: u64, texts: &[&str]) {
        for text in texts {
            self.tickets += 1;
            // Start above the tickets that tests choose themselves.
            let ticket = (1 << 20) + self.tickets;
            self.propose(leader, Ticket(ticket), text)
                .expect("accepted");
            self.deliver_all();
        }
        self.fire_heartbeat_timer(leader);
        self.deliver_all();
    }

    /// Runs three heartbeat rounds, which is enough for a leader to detect lost messages.
    pub fn run_heartbeats(&mut self, leader: u64) {
        for _ in 0..3 {
            self.now = self.now + Span::millis(60);
            self.fire_heartbeat_timer(leader);
            self.deliver_all();
        }
    }

    /// The number of a node's trace events that match `pick`.
    pub fn count_events(&self, id: u64, pick: impl Fn(&Kind) -> bool) -> usize {
        let events = self.node(id).events.iter();
        events.filter(|event| pick(&event.kind)).count()
    }

    /// The state machine of a node reports what it has applied.
    pub fn finish_apply(&mut self, id: u64) {
        let at = self.node(id).last_applied;
        self.feed(id, [Input::Applied(at)]);
    }
}

/// Retains no entries, so that every snapshot empties the log.
pub fn retain_no_entries(config: &mut Config) {
    config.limits.retained_entries = 0;
}

/// S1 leads. It has committed and compacted three commands while S3 was partitioned.
pub fn s3_behind_a_snapshot() -> (Cluster, SnapshotMeta) {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["b", "c", "d"]);
    let snapshot = cluster.take_snapshot(S1);
    cluster.messages.clear();
    cluster.blocked_links.clear();
    (cluster, snapshot)
}

/// Like [`s3_behind_a_snapshot`], but S3 has received the snapshot, and the write that installs it
/// is pending.
pub fn installing_on_s3() -> (Cluster, SnapshotMeta) {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    cluster.auto_persist = false;
    cluster.deliver_snapshot();
    (cluster, snapshot)
}

impl Node {
    /// Moves a received snapshot from `staged` to `files`, as part of a write.
    pub(super) fn install(&mut self, meta: &SnapshotMeta) {
        let staged = self.staged.remove(&meta.last).expect("it is staged");
        assert_eq!(&staged.meta, meta);
        self.files.insert(meta.last, staged);
    }

    /// Replaces the state machine with the contents of an installed snapshot.
    pub(super) fn load(&mut self, meta: SnapshotMeta) {
        let current = self.disk.snapshot.as_ref();
        assert_eq!(
            current,
            Some(&meta),
            "a snapshot is durable before it is loaded"
        );
        assert!(
            meta.last.index > self.last_applied,
            "the state machine never goes back"
        );
        self.applied = self.files[&meta.last].state.clone();
        assert_eq!(hash(&self.applied), meta.hash);
        self.last_applied = meta.last.index;
        self.installed_snapshots.push(meta);
    }
}

/// Digest of a state machine.
pub fn hash(applied: &[Entry]) -> u64 {
    let mut hasher = StableHasher::new();
    applied.hash(&mut hasher);
    hasher.finish()
}
