//! The benchmark driver for TiKV's `raft` 0.7: `RawNode` over `MemStorage`, with logging off and
//! with pre-vote, check-quorum and batched appends on. Messages are limited to 1 MiB, with 256 in
//! flight.

use crate::harness::{COMPACT_EVERY, Digest, RETAINED_ENTRIES, RaftCluster};
use raft::eraftpb::{Entry, EntryType, Message};
use raft::storage::MemStorage;
use raft::{Config, RawNode};
use std::collections::VecDeque;

/// A replica with its state machine.
struct Replica {
    node: RawNode<MemStorage>,
    digest: Digest,
    /// Where the log was last compacted.
    compacted: u64,
}

/// Three replicas and the messages between them.
pub struct Tikv {
    replicas: Vec<Replica>,
    network: VecDeque<Message>,
    messages: u64,
}

impl RaftCluster for Tikv {
    fn start() -> Tikv {
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let boot = |id: u64| {
            let config = Config {
                id,
                election_tick: 10,
                heartbeat_tick: 1,
                max_size_per_msg: 1 << 20,
                max_inflight_msgs: 256,
                check_quorum: true,
                pre_vote: true,
                batch_append: true,
                ..Config::default()
            };
            let storage = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
            let node = RawNode::new(&config, storage, &logger).expect("boots");
            Replica {
                node,
                digest: Digest::default(),
                compacted: 0,
            }
        };
        let mut cluster = Tikv {
            replicas: (1..=3).map(boot).collect(),
            network: VecDeque::new(),
            messages: 0,
        };
        cluster.replicas[0].node.campaign().expect("campaigns");
        cluster.drain(0);
        cluster.run();
        assert_eq!(cluster.replicas[0].node.raft.state, raft::StateRole::Leader);
        cluster
    }

    fn commit(&mut self, commands: &[Vec<u8>]) {
        for command in commands {
            let leader = &mut self.replicas[0].node;
            leader
                .propose(Vec::new(), command.clone())
                .expect("the leader should accept the proposal");
        }
        self.drain(0);
        self.run();
    }

    fn finish(&mut self) -> [Digest; 3] {
        [0, 1, 2].map(|index: usize| self.replicas[index].digest)
    }

    fn messages(&self) -> u64 {
        self.messages
    }
}

impl Tikv {
    /// Delivers messages until there are none.
    fn run(&mut self) {
        while let Some(message) = self.network.front() {
            let to = message.to as usize - 1;
            let node = &mut self.replicas[to].node;
            let message = self.network.pop_front().expect("the queue is not empty");
            node.step(message).expect("the message should be valid");
            self.drain(to);
        }
    }

    /// Handles a replica's pending work as in the synchronous example of the `raft` crate's guide:
    /// ready, persist, send, apply, advance. `wl()` takes the storage's write lock, and `hs()` is
    /// the new hard state.
    fn drain(&mut self, index: usize) {
        let before = self.network.len();
        while self.replicas[index].node.has_ready() {
            let Replica { node, digest, .. } = &mut self.replicas[index];
            let mut ready = node.ready();
            self.network.extend(ready.take_messages());
            apply(digest, ready.take_committed_entries());
            if !ready.entries().is_empty() {
                let written = node.store().wl().append(ready.entries());
                written.expect("appends");
            }
            if let Some(state) = ready.hs() {
                node.store().wl().set_hardstate(state.clone());
            }
            self.network.extend(ready.take_persisted_messages());
            let mut light = node.advance(ready);
            if let Some(commit) = light.commit_index() {
                node.store().wl().mut_hard_state().set_commit(commit);
            }
            self.network.extend(light.take_messages());
            apply(digest, light.take_committed_entries());
            node.advance_apply();
            self.replicas[index].compact();
        }
        self.messages += (self.network.len() - before) as u64;
    }
}

impl Replica {
    fn compact(&mut self) {
        let applied = self.node.raft.raft_log.applied;
        if applied >= self.compacted + COMPACT_EVERY {
            self.compacted = applied;
            let store = self.node.store();
            store
                .wl()
                .compact(applied - RETAINED_ENTRIES)
                .expect("is applied");
        }
    }
}

fn apply(digest: &mut Digest, entries: Vec<Entry>) {
    for entry in entries {
        if entry.get_entry_type() == EntryType::EntryNormal && !entry.data.is_empty() {
            digest.apply(&entry.data);
        }
    }
}
