//! A manually driven cluster: messages, disk writes and time advance only when a test says so.
//!
//! Every drain is checked against the host contract: outputs are in order, each ticket is settled
//! once and only after its `Apply`, and the node's invariants hold.
// The two test binaries use different parts of the kit.
#![allow(dead_code, unused_imports)]

mod drive;
mod host;
mod input;
mod messages;
mod snapshots;

pub use host::*;
pub use input::*;
pub use messages::*;
pub use snapshots::*;

use raftwerk_core::trace::Event;
use raftwerk_core::*;
use std::collections::{BTreeMap, BTreeSet};

// Node IDs, named as in the paper's figures.
pub const S1: u64 = 1;
pub const S2: u64 = 2;
pub const S3: u64 = 3;
pub const S4: u64 = 4;
pub const S5: u64 = 5;
pub const S6: u64 = 6;
pub const S9: u64 = 9;

pub const CLUSTER_ID: ClusterId = ClusterId(7);

/// A time at which every timeout from a test's setup has expired.
pub const MUCH_LATER: Time = Time(10_000_000);

// The link states of `Input::Link`.
pub const LINK_UP: bool = true;
pub const LINK_DOWN: bool = false;

/// A node, its host's state, and a record of its outputs since it last started.
pub struct Node {
    pub raft: Raft,
    pub disk: Durable,
    /// Writes that have not completed yet.
    pub writes: Vec<Write>,
    /// The state machine: all applied entries, in order.
    pub applied: Vec<Entry>,
    pub last_applied: Index,
    /// The IDs (tickets) of accepted requests that have no result yet.
    pub pending_tickets: BTreeSet<Ticket>,
    /// Current and earlier snapshots on disk.
    pub files: Files,
    /// Received snapshots that are not installed yet.
    pub staged: Files,
    /// For each snapshot that the core has asked for, the index that it must cover at least.
    pub snapshot_requests: Vec<Index>,
    pub installed_snapshots: Vec<SnapshotMeta>,
    pub discarded_snapshots: Vec<SnapshotMeta>,
    /// The outcome of each finished proposal, transfer or membership change.
    pub completed: Vec<(Ticket, Outcome)>,
    /// The result of each finished read: the index at which it was served, or why it failed.
    pub read_results: Vec<(Ticket, Result<Index, Refusal>)>,
    /// Each read that was served from a lease, and when that lease ends.
    pub lease_reads_served: Vec<(Ticket, Time)>,
    pub events: Vec<Event>,
    /// Why the node has halted, if it has.
    pub halted: Option<Fence>,
    /// How often the core has told the host that this node was removed from the cluster.
    pub removal_reports: usize,
    pub recording: Recording,
}

/// Nodes, the messages between them, and a clock that only tests move.
pub struct Cluster {
    pub nodes: BTreeMap<u64, Node>,
    pub messages: Vec<Message>,
    /// Snapshot transfers in flight.
    pub snapshot_transfers: Vec<Transfer>,
    /// The number of tickets that `commit_all` has used.
    tickets: u64,
    /// Whether [`Cluster::deliver_all`] also completes snapshot transfers.
    pub auto_deliver_snapshots: bool,
    pub now: Time,
    /// Whether writes complete immediately. Otherwise the test completes them.
    pub auto_persist: bool,
    /// Nodes whose writes the test completes manually, even if `auto_persist` is on.
    pub slow_disks: BTreeSet<u64>,
    /// Whether entries are reported as applied immediately. Otherwise the test feeds
    /// [`Input::Applied`].
    pub auto_apply: bool,
    /// The `(from, to)` links that drop all messages.
    pub blocked_links: BTreeSet<(u64, u64)>,
    /// Whether to record each node's inputs and outputs for replay.
    pub is_recording: bool,
    /// The recordings that ended with a restart.
    pub past_recordings: Vec<Recording>,
}

/// The default configuration for tests: a 50 ms heartbeat and an election timeout of 150 to 300 ms.
/// With the `mutants` feature, `RAFTWERK_SABOTAGE` names a deliberate bug (a mutant) to enable, to
/// check that some test catches it.
pub fn config(id: u64) -> Config {
    let seed = id * 1_000;
    #[allow(unused_mut)]
    let mut config = Config::demo(NodeId(id), CLUSTER_ID, seed);
    #[cfg(feature = "mutants")]
    if let Ok(name) = std::env::var("RAFTWERK_SABOTAGE") {
        let rule = Rule::named(&name);
        assert!(rule.is_some(), "unknown mutant {name}");
        config.sabotage.0 = rule;
    }
    config
}

impl Cluster {
    /// `size` voters, with no leader yet. Each log holds only [`BOOTSTRAP_ENTRY`]. So the
    /// first leader's no-op gets index 2, and its first command index 3.
    pub fn new(size: u64) -> Cluster {
        Cluster::with(size, |_| {})
    }

    /// A cluster whose nodes' configurations are adjusted by `change`.
    pub fn with(size: u64, change: impl Fn(&mut Config)) -> Cluster {
        Cluster::with_members(&Members::of_voters((1..=size).map(NodeId)), change)
    }

    pub fn with_members(members: &Members, change: impl Fn(&mut Config)) -> Cluster {
        let disk = Durable::bootstrap(members);
        let all = members.all().into_iter();
        Cluster::with_disks(all.map(|node| (node.0, disk.clone())), change)
    }

    /// A cluster with one node for each `(node ID, disk)` pair.
    pub fn with_disks(
        disks: impl IntoIterator<Item = (u64, Durable)>,
        change: impl Fn(&mut Config),
    ) -> Cluster {
        let mut cluster = Cluster {
            nodes: BTreeMap::new(),
            messages: Vec::new(),
            snapshot_transfers: Vec::new(),
            tickets: 0,
            auto_deliver_snapshots: true,
            now: Time(0),
            auto_persist: true,
            slow_disks: BTreeSet::new(),
            auto_apply: true,
            blocked_links: BTreeSet::new(),
            is_recording: false,
            past_recordings: Vec::new(),
        };
        for (id, disk) in disks {
            let mut config = config(id);
            change(&mut config);
            cluster.boot(config, disk, Files::new());
        }
        cluster
    }

    /// Starts a node, or starts it again, from a disk and its snapshot files.
    pub fn boot(&mut self, config: Config, disk: Durable, files: Files) {
        let id = config.id.0;
        let recording = Recording::new(config.clone(), disk.clone(), self.now);
        let snapshot = disk.snapshot.as_ref();
        let state = snapshot.map(|meta| files[&meta.last].state.clone());
        let last_applied = snapshot.map_or(Index(0), |meta| meta.last.index);
        let mut raft = Raft::boot(config, disk.clone(), self.now).expect("boots");
        raft.listen(true);
        let node = Node {
            raft,
            disk,
            writes: Vec::new(),
            applied: state.unwrap_or_default(),
            last_applied,
            pending_tickets: BTreeSet::new(),
            files,
            staged: Files::new(),
            snapshot_requests: Vec::new(),
            installed_snapshots: Vec::new(),
            discarded_snapshots: Vec::new(),
            completed: Vec::new(),
            read_results: Vec::new(),
            lease_reads_served: Vec::new(),
            events: Vec::new(),
            halted: None,
            removal_reports: 0,
            recording,
        };
        self.nodes.insert(id, node);
        self.drain(id);
    }

    /// Starts a node with an empty disk, which may become a member later.
    pub fn join(&mut self, id: u64) {
        self.boot(config(id), Durable::default(), Files::new());
    }

    /// Crashes and restarts a node. Pending writes are lost, and messages in flight are not.
    pub fn restart(&mut self, id: u64) {
        let node = self.nodes.remove(&id).expect("known node");
        let is_adaptive = node.raft.view().has_adaptive_timeouts();
        let mut config = node.raft.view().config().clone();
        config.seed += 1;
        if self.is_recording {
            self.past_recordings.push(node.recording);
        }
        self.boot(config, node.disk, node.files);
        if is_adaptive {
            self.feed(id, [Input::AdaptTimeouts]);
        }
    }

    pub fn node(&self, id: u64) -> &Node {
        &self.nodes[&id]
    }

    pub fn view(&self, id: u64) -> View<'_> {
        self.nodes[&id].raft.view()
    }

    /// Gives a node all these inputs, and only then handles its outputs. Returns the result of each
    /// input.
    pub fn feed(
        &mut self,
        id: u64,
        inputs: impl IntoIterator<Item = Input>,
    ) -> Vec<Result<(), Refusal>> {
        let inputs = inputs.into_iter();
        let results = inputs.map(|input| self.input(id, input)).collect();
        self.drain(id);
        results
    }

    /// Gives a node one input, and handles its outputs.
    pub fn feed_one(&mut self, id: u64, input: Input) -> Result<(), Refusal> {
        let result = self.input(id, input);
        self.drain(id);
        result
    }

    fn input(&mut self, id: u64, input: Input) -> Result<(), Refusal> {
        let node = self.nodes.get_mut(&id).expect("known node");
        let ticket = input.ticket();
        if self.is_recording {
            node.recording.record_input(self.now, input.clone());
        }
        let result = input.feed(&mut node.raft, self.now);
        if let (Some(ticket), Ok(())) = (ticket, &result) {
            assert!(
                node.pending_tickets.insert(ticket),
                "the test gives each ticket once"
            );
        }
        result
    }

    /// Handles a node's outputs, and completes its immediate writes and applies, until it is idle.
    pub fn drain(&mut self, id: u64) {
        for _ in 0..10_000 {
            self.drain_once(id);
            let node = &self.nodes[&id];
            let applied = node.last_applied;
            let mut has_progress = false;
            if self.auto_apply && applied > node.raft.view().applied() {
                self.input(id, Input::Applied(applied))
                    .expect("reports cannot fail");
                has_progress = true;
            }
            let writes_complete_at_once = self.auto_persist && !self.slow_disks.contains(&id);
            if writes_complete_at_once && !self.nodes[&id].writes.is_empty() {
                let seq = self.store_oldest_write(id);
                self.input(id, Input::Persisted(seq))
                    .expect("reports cannot fail");
                has_progress = true;
            }
            if !has_progress {
                return;
            }
        }
        panic!("node {id} never becomes idle");
    }

    /// Polls and handles all pending outputs (one drain), and checks them against the host
    /// contract.
    fn drain_once(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).expect("known node");
        let outputs: Vec<Output> = std::iter::from_fn(|| node.raft.poll()).collect();
        assert_output_order(&outputs);
        node.raft.check().expect("invariants hold");
        if self.is_recording {
            node.recording
                .record_drain(outputs.clone(), node.raft.digest());
        }
        while let Some(event) = node.raft.poll_event() {
            assert_reports_a_change(&event);
            node.events.push(event);
        }
        for output in outputs {
            match output {
                Output::Send(message) => {
                    assert_eq!(message.from, NodeId(id), "wrong sender");
                    self.messages.push(message);
                }
                Output::Stream { to, meta, lane } => {
                    self.start_snapshot_transfer(id, to, lane, *meta)
                }
                other => self
                    .nodes
                    .get_mut(&id)
                    .expect("known node")
                    .handle_output(other),
            }
        }
    }

    /// Stores the oldest pending write without reporting it to the core.
    pub fn store_oldest_write(&mut self, id: u64) -> WriteSeq {
        let node = self.nodes.get_mut(&id).expect("known node");
        let write = node.writes.remove(0);
        if let Some(meta) = &write.install {
            node.install(meta);
        }
        node.disk.perform(&write);
        write.seq
    }

    /// Completes the oldest waiting write of a node.
    pub fn complete_write(&mut self, id: u64) {
        let seq = self.store_oldest_write(id);
        self.feed(id, [Input::Persisted(seq)]);
    }

    /// Completes writes of a node until none waits.
    pub fn complete_writes(&mut self, id: u64) {
        while !self.node(id).writes.is_empty() {
            self.complete_write(id);
        }
    }
}
