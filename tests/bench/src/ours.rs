//! The benchmark driver for `raftwerk-core`, with a queue as its network and a vector as its disk.

use crate::harness::{COMPACT_EVERY, Digest, RETAINED_ENTRIES, RaftCluster};
use raftwerk_core::trace::{Role, Timer};
use raftwerk_core::*;
use std::collections::VecDeque;

/// The simulated disk: batches of entries in write order.
#[derive(Default)]
struct Disk(Vec<Entries>);

impl Disk {
    fn perform(&mut self, write: Write) -> WriteSeq {
        assert!(
            write.cut_from.is_none(),
            "a stable leader never causes truncation"
        );
        if !write.append.is_empty() {
            self.0.push(write.append);
        }
        // Compaction: drop the batches that end at or before this index.
        if let Some(to) = write.trim_to {
            let is_trimmed = |run: &Entries| run.last().is_some_and(|last| last.id.index <= to);
            let trimmed = self.0.partition_point(is_trimmed);
            self.0.drain(..trimmed);
        }
        write.seq
    }
}

/// A replica with its disk and its state machine.
struct Replica {
    raft: Raft,
    disk: Disk,
    digest: Digest,
}

/// Three replicas and the messages between them.
pub struct Ours {
    replicas: Vec<Replica>,
    network: VecDeque<Message>,
    messages: u64,
    /// The number of proposals so far. Each is identified by a `Ticket` with its number.
    proposed: u64,
    /// The number of proposals that have completed.
    settled: u64,
}

/// The clock never advances, so no timer fires during a run.
const NOW: Time = Time(1_000_000);

impl RaftCluster for Ours {
    fn start() -> Ours {
        let members = Members::of_voters((1..=3).map(NodeId));
        let boot = |id: u64| {
            // The last argument is the random seed.
            let mut config = Config::server(NodeId(id), ClusterId(7), id);
            // The same limits as for TiKV's `raft`: 1 MiB per append, 256 appends in flight per
            // peer.
            config.limits.append_bytes = 1 << 20;
            config.limits.window_messages = 256;
            config.limits.window_bytes = 256 << 20;
            config.switches.snapshots = true;
            config.limits.snapshot_entries = COMPACT_EVERY;
            config.limits.retained_entries = RETAINED_ENTRIES;
            let raft = Raft::boot(config, Durable::bootstrap(&members), NOW).expect("boots");
            Replica {
                raft,
                disk: Disk::default(),
                digest: Digest::default(),
            }
        };
        let mut cluster = Ours {
            replicas: (1..=3).map(boot).collect(),
            network: VecDeque::new(),
            messages: 0,
            proposed: 0,
            settled: 0,
        };
        // Handle the startup outputs, and then make the first replica win an election.
        (0..3).for_each(|position| cluster.drain(position));
        cluster.replicas[0].raft.fire(NOW, Timer::Election);
        cluster.drain(0);
        cluster.run();
        assert_eq!(cluster.replicas[0].raft.view().role(), Role::Leader);
        cluster
    }

    fn commit(&mut self, commands: &[Vec<u8>]) {
        // Copy the commands out of the client's buffers, into one allocation per batch.
        for payload in Payload::batch(commands.iter().map(Vec::as_slice)) {
            self.proposed += 1;
            let leader = &mut self.replicas[0].raft;
            leader
                .propose(NOW, Ticket(self.proposed), payload)
                .expect("the leader should accept the proposal");
        }
        self.drain(0);
        self.run();
        assert_eq!(
            self.settled, self.proposed,
            "every proposal should be settled"
        );
    }

    fn finish(&mut self) -> [Digest; 3] {
        [0, 1, 2].map(|position: usize| self.replicas[position].digest)
    }

    fn messages(&self) -> u64 {
        self.messages
    }
}

impl Ours {
    /// Delivers messages until there are none.
    fn run(&mut self) {
        while let Some(message) = self.network.front() {
            let to = message.to.0 as usize - 1;
            let raft = &mut self.replicas[to].raft;
            self.messages += 1;
            raft.receive(
                NOW,
                self.network.pop_front().expect("the queue is not empty"),
            );
            self.drain(to);
        }
    }

    /// Handles a replica's outputs and reports their completion, until it has no more.
    fn drain(&mut self, position: usize) {
        let Replica { raft, disk, digest } = &mut self.replicas[position];
        loop {
            // Collect the last write, applied index and snapshot request. Their completion is
            // reported afterwards, which may produce further outputs.
            let mut written = None;
            let mut applied = None;
            let mut snapshot = None;
            loop {
                match raft.poll() {
                    None => break,
                    Some(Output::Send(message)) => self.network.push_back(message),
                    Some(Output::Write(write)) => written = Some(disk.perform(write)),
                    Some(Output::Apply { from, to }) => {
                        raft.entries(from, to).for_each(|entry| {
                            if let EntryBody::Command(command) = &entry.body {
                                digest.apply(command);
                            }
                        });
                        applied = Some(to);
                    }
                    Some(Output::Settled { .. }) => self.settled += 1,
                    Some(Output::TakeSnapshot { at_least }) => snapshot = Some(at_least),
                    Some(_) => {}
                }
            }
            if written.is_none() && applied.is_none() && snapshot.is_none() {
                return;
            }
            if let Some(seq) = written {
                raft.persisted(NOW, seq);
            }
            if let Some(to) = applied {
                raft.applied(NOW, to);
            }
            if let Some(meta) = snapshot.and_then(|index| raft.snapshot_meta(index)) {
                raft.snapshotted(NOW, meta);
            }
        }
    }
}
