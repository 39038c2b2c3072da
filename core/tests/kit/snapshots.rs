//! The host's side of snapshots: taking, streaming, staging and loading them.
//!
//! The test state machine is the list of applied entries, so a snapshot is a copy of that list.

use super::{Cluster, Input, Node, S1, S2, S3};
use raftwerk_core::trace::Kind;
use raftwerk_core::*;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

/// Snapshots on a disk, by the last entry inside.
pub type Files = BTreeMap<LogId, (SnapshotMeta, Vec<Entry>)>;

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
    pub fn snapshot(&mut self, id: u64) -> SnapshotMeta {
        let bytes = self.node(id).applied.iter().map(Entry::size).sum();
        self.snapshot_with_size(id, bytes)
    }

    /// Like [`Cluster::snapshot`], with the given reported size.
    pub fn snapshot_with_size(&mut self, id: u64, bytes: u64) -> SnapshotMeta {
        let node = self.nodes.get_mut(&id).expect("known node");
        let at = node.raft.view().applied();
        let mut meta = node.raft.snapshot_meta(at).expect("something was applied");
        let state = node.applied.clone();
        meta.hash = hash(&state);
        meta.bytes = bytes;
        node.files.insert(meta.last, (meta.clone(), state));
        node.disk.snapshot = Some(meta.clone());
        self.feed(id, [Input::Snapshotted(meta.clone())]);
        meta
    }

    /// Starts sending a snapshot. It stays in `snapshot_transfers` until the transfer is ended.
    pub(super) fn stream(&mut self, from: u64, to: NodeId, lane: Lane, meta: SnapshotMeta) {
        let state = self.node(from).files[&meta.last].1.clone();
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
        let stream = self.snapshot_transfers.remove(0);
        let from = stream.from;
        let to = stream.to;
        let lane = stream.lane;
        let arrives = arrives && !self.blocked_links.contains(&(from, to));
        let outcome = match self.nodes.get_mut(&to).filter(|_| arrives) {
            Some(node) => {
                let meta = stream.meta;
                node.staged.insert(meta.last, (meta.clone(), stream.state));
                self.feed(to, [Input::Staged(lane, meta)]);
                Streamed::Delivered
            }
            None => Streamed::Failed,
        };
        if self.nodes.contains_key(&from) {
            self.feed(from, [Input::Streamed(NodeId(to), lane, outcome)]);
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
        let file = (meta.clone(), state.to_vec());
        node.staged.insert(meta.last, file);
        let lane = Lane {
            term,
            ..Lane::default()
        };
        self.feed(id, [Input::Staged(lane, meta.clone())]);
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
        self.heartbeat(leader);
        self.deliver_all();
    }

    /// Runs three heartbeat rounds, which is enough for a leader to detect lost messages.
    pub fn run_heartbeats(&mut self, leader: u64) {
        for _ in 0..3 {
            self.now = self.now + Span::millis(60);
            self.heartbeat(leader);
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
    let snapshot = cluster.snapshot(S1);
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
    /// Moves a received snapshot among the node's own snapshot files, as part of a write.
    pub(super) fn install(&mut self, meta: &SnapshotMeta) {
        let staged = self.staged.remove(&meta.last).expect("it is staged");
        assert_eq!(&staged.0, meta);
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
        let (_, state) = &self.files[&meta.last];
        self.applied = state.clone();
        assert_eq!(hash(&self.applied), meta.hash);
        self.last_applied = meta.last.index;
        self.installed.push(meta);
    }
}

/// Digest of a state machine.
pub fn hash(applied: &[Entry]) -> u64 {
    let mut hasher = StableHasher::new();
    applied.hash(&mut hasher);
    hasher.finish()
}
