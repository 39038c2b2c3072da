//! Node tests on a three-node cluster with instant fsync and 1 ms message latency. `node_index` is
//! a node's index, which is its ID minus one.

mod calls;
mod guard;
mod locks;
mod migration;
mod range_batch;
mod rerouting;
mod slow_disks;
mod sole_ranges;
mod stalls;

use super::*;
use crate::forward::{RequestError, RetryWindow};
use crate::host::Host;
use crate::placement::{ReplicaStep, Timing};
use crate::replica::{Replica, ReplicaInput};
use crate::request::{ReplicaRequest, Reply, WriteOutcome};
use raftwerk_core::{ClusterId, Config, Durable, HardState, Members, Message, Raft, Span};
use raftwerk_kv::{Command, CommandResult, Store};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{KeyRange, RangeChange};
use std::assert_matches;

#[derive(Clone, Copy, Debug)]
enum TestCaller {
    Client,
    /// A forwarded attempt from the node at this index.
    Node(usize, AttemptId),
}

impl Caller for TestCaller {
    fn is_abandoned(&self, _: Time) -> bool {
        false
    }
}

struct TestHost;

impl Host for TestHost {
    type Reader = ();

    fn is_disk_full(&self) -> bool {
        false
    }
}

/// A healthy cluster, in which a test can signal that authentication may have been enabled.
#[derive(Default)]
struct TestEnvironment {
    auth_epoch: u64,
    is_diverged: bool,
    disconnected: Option<NodeId>,
}

impl Environment for TestEnvironment {
    fn is_reachable(&self, node: NodeId) -> bool {
        self.disconnected != Some(node)
    }

    fn is_diverged(&self, _group: GroupId, _replica: ReplicaId) -> bool {
        self.is_diverged
    }

    fn auth_epoch(&self) -> u64 {
        self.auth_epoch
    }
}

#[derive(Default)]
struct Cluster {
    nodes: Vec<Node<TestCaller>>,
    now: Time,
    env: TestEnvironment,
    /// While this is set, entries are committed but not applied.
    delays_apply: bool,
    /// Replicas reject stale reads until they have caught up.
    starting: bool,
    /// When a lagging member without progress counts as stalled.
    stalled_after: Option<Span>,
    has_adaptive_timeouts: bool,
    /// The interval between placement rounds, if it is not the default.
    round: Option<Span>,
    /// The delay before leadership returns to a range's preferred replica.
    return_after: Span,
    /// The latency of each node's WAL writes.
    fsync_latency: [Span; 3],
    /// The WAL writes in progress, as (node index, group, write, start), oldest first.
    writes: Vec<(usize, GroupId, raftwerk_core::WriteSeq, Time)>,
    /// This node sends and receives nothing.
    isolated_node: Option<usize>,
    /// The Raft messages of this group are lost.
    isolated_group: Option<GroupId>,
    /// Messages in flight, as (sender index, group, message).
    messages: Vec<(usize, GroupId, Message)>,
    results: Vec<Result<Reply, RequestError<Box<AttemptError>>>>,
    /// The outcomes of range changes.
    changes: Vec<Result<(), ChangeError>>,
    /// The steps of lock calls, each with the call's number.
    lock_steps: Vec<(u64, LockStep)>,
    rerouted: Vec<Option<Rerouting>>,
}

impl Cluster {
    fn new() -> Cluster {
        let is_starting = false;
        let mut cluster = Cluster::boot(is_starting);
        cluster.run_until(|cluster| {
            cluster
                .nodes
                .iter()
                .all(|node| node.groups[MAIN.index()].leadership.leader.is_some())
        });
        cluster
    }

    /// Three nodes that have not elected a leader yet. With `starting`, their replicas reject stale
    /// reads until they have caught up.
    fn boot(starting: bool) -> Cluster {
        Cluster::with_nodes(Cluster {
            starting,
            ..Cluster::default()
        })
    }

    /// Adds the three nodes to an empty cluster.
    fn with_nodes(mut cluster: Cluster) -> Cluster {
        for id in 1..=3 {
            let mut options = NodeConfig {
                confirmation_ttl: Some(Span::millis(10_000)),
                chunk_bytes: 1_000,
                ..NodeConfig::default()
            };
            options.placement.id = NodeId(id);
            options.placement.migrates_new_ranges = true;
            options.placement.timing = Timing {
                round: cluster.round.unwrap_or(Span::millis(20)),
                report_lifetime: Span::millis(200),
                dead_after: Span::millis(60_000),
                retry: Span::millis(5_000),
                stalled_after: cluster.stalled_after,
                return_after: cluster.return_after,
                ..Timing::default()
            };
            cluster.nodes.push(Node::new(options));
            let durable = Durable::bootstrap(&Members::of_voters([1, 2, 3].map(ReplicaId)));
            cluster.start(id as usize - 1, MAIN, ReplicaId(id), durable);
        }
        cluster
    }

    fn start(&mut self, node_index: usize, group: GroupId, id: ReplicaId, durable: Durable) {
        let seed = id;
        let config = Config::demo(id, ClusterId(u128::from(group.0) + 1), seed.0);
        let options = crate::host::ReplicaOptions {
            node: NodeId(node_index as u64 + 1),
            group,
            needs_confirmed_map: group != MAIN,
            starting: self.starting,
            ..crate::host::ReplicaOptions::server()
        };
        let mut raft = Raft::boot(config, durable, self.now).unwrap();
        raft.set_adaptive_timeouts(self.has_adaptive_timeouts);
        let mut replica = Replica::new(raft, Store::new(), options);
        if group == MAIN {
            replica.track_settings();
        }
        self.nodes[node_index].handle(self.now, Input::Start(group, replica.into()));
    }

    /// The index in `nodes` of the leader of `main`, as the first node knows it.
    fn leader(&self) -> usize {
        let leadership = self.nodes[0].groups[MAIN.index()].leadership;
        leadership.leader.unwrap().index()
    }

    /// Steps the cluster until the condition holds. Fails after 20 simulated seconds.
    #[track_caller]
    fn run_until(&mut self, condition: impl Fn(&Cluster) -> bool) {
        assert!((0..20_000).any(|_| {
            self.step();
            condition(self)
        }));
    }

    fn run_for_millis(&mut self, millis: u64) {
        let end = self.now + Span::millis(millis);
        self.run_until(|cluster| cluster.now >= end);
    }

    /// Advances every node by one millisecond.
    fn step(&mut self) {
        self.now = self.now + Span::millis(1);
        let messages = std::mem::take(&mut self.messages);
        for node_index in 0..3 {
            self.nodes[node_index].advance(self.now, &self.env);
            while let Some(output) = self.nodes[node_index].poll() {
                self.handle_output(node_index, output);
            }
            for group in 0..self.nodes[node_index].groups.len() as u32 {
                if self.nodes[node_index].groups[group as usize]
                    .replica
                    .is_some()
                {
                    self.run_replica(node_index, GroupId(group), &messages);
                }
            }
        }
    }

    fn is_connected(&self, from: usize, to: usize) -> bool {
        self.isolated_node
            .is_none_or(|isolated| isolated != from && isolated != to)
    }

    fn handle_output(&mut self, node_index: usize, output: Output<TestCaller>) {
        match output {
            // Node IDs start at 1, and indexes at 0. Forwarded requests arrive immediately.
            Output::Forward(attempt) => {
                let to = attempt.node.index();
                let caller = TestCaller::Node(node_index, attempt.id);
                if self.is_connected(node_index, to) {
                    let call = Call::direct(attempt.group, attempt.request);
                    self.nodes[to].handle(self.now, Input::Call(call, caller));
                }
            }
            Output::Reports(reports) => {
                for (to, report) in
                    (0..3).flat_map(|to| reports.iter().map(move |report| (to, report)))
                {
                    if to != node_index && self.is_connected(node_index, to) {
                        self.nodes[to].on_leader_report(
                            self.now,
                            NodeId(node_index as u64 + 1),
                            report.clone(),
                        );
                    }
                }
            }
            Output::Replica(range, step) => self.replica_step(node_index, &range, step),
            Output::Failed(TestCaller::Client, err) => self.results.push(Err(err)),
            Output::Rerouted(_, next) => self.rerouted.push(next),
            Output::Lock(number, step) => self.lock_steps.push((number, *step)),
            Output::RangesChanged(_, outcome) => self.changes.push(outcome),
            _ => {}
        }
    }

    /// Starts or destroys a range replica. There is no disk, so creating one does nothing.
    fn replica_step(&mut self, node_index: usize, range: &KeyRange, step: ReplicaStep) {
        match step {
            ReplicaStep::Create(_) => {}
            ReplicaStep::Start(id) => {
                let entries = range.initial_entries(id);
                let term = entries.last().map_or_default(|entry| entry.id.term);
                let durable = Durable {
                    hard_state: HardState { term, vote: None },
                    entries,
                    ..Durable::default()
                };
                self.start(node_index, range.group, id, durable);
            }
            ReplicaStep::Destroy(_) => drop(self.nodes[node_index].stop(range.group)),
        }
        self.nodes[node_index].replica_step_done();
    }

    /// Delivers a replica's messages, runs it, and performs its outputs like a server's driver.
    fn run_replica(
        &mut self,
        node_index: usize,
        group: GroupId,
        messages: &[(usize, GroupId, Message)],
    ) {
        let now = self.now;
        let id = self.nodes[node_index][group].raft().view().id();
        for (from, _, message) in messages
            .iter()
            .filter(|(_, to_group, message)| *to_group == group && message.to == id)
        {
            if self.is_connected(*from, node_index) && self.isolated_group != Some(group) {
                self.nodes[node_index].input(now, group, ReplicaInput::Message(message.clone()));
            }
        }
        let node = &mut self.nodes[node_index];
        while node.step(now, group, ReplicaWork::Queued, &mut TestHost) {}
        if now >= node[group].timer() {
            node.input(now, group, ReplicaInput::Deadline);
        }
        node.step(now, group, ReplicaWork::Flush, &mut TestHost);
        while let Some(output) = self.nodes[node_index].poll_replica(now, group, &mut TestHost) {
            let node = &mut self.nodes[node_index];
            match output {
                ReplicaOutput::Raft(raftwerk_core::Output::Write(write)) => {
                    self.writes.push((node_index, group, write.seq, now))
                }
                ReplicaOutput::Raft(raftwerk_core::Output::Send(message)) => {
                    self.messages.push((node_index, group, message))
                }
                ReplicaOutput::Drained
                    if node[group].applicable() > node[group].applied() && !self.delays_apply =>
                {
                    node.step(
                        now,
                        group,
                        ReplicaWork::Apply(node[group].applicable()),
                        &mut TestHost,
                    );
                }
                ReplicaOutput::Reply(mut caller, reply) => {
                    // Return a forwarded request's reply to the node that forwarded it.
                    if let Some(TestCaller::Node(from, attempt)) = caller {
                        caller = self
                            .is_connected(node_index, from)
                            .then(|| self.nodes[from].on_reply(attempt, &reply))
                            .flatten();
                    }
                    self.results.extend(caller.map(|_| Ok(reply)));
                }
                _ => {}
            }
        }
        let latency = self.fsync_latency[node_index];
        let synced = self.writes.extract_if(.., |(node, of_group, _, start)| {
            (*node, *of_group) == (node_index, group) && now.since(*start) >= latency
        });
        if let Some((_, _, seq, _)) = synced.last() {
            self.nodes[node_index].input(now, group, ReplicaInput::Persisted(seq));
        }
    }

    fn start_put(&mut self, node_index: usize, group: GroupId, key: &str) {
        self.start_write(node_index, group, Command::put(key, "1"));
    }

    fn start_write(&mut self, node_index: usize, group: GroupId, command: Command) {
        let entry = raftwerk_kv::Request::from(command).encode();
        let call = Call::new(
            group,
            ReplicaRequest::Write(entry.into()),
            RetryWindow::Election,
        );
        self.call(node_index, call);
    }

    fn call(&mut self, node_index: usize, call: Call) {
        self.nodes[node_index].handle(self.now, Input::Call(call, TestCaller::Client));
    }

    /// Runs until the next client result arrives.
    #[expect(clippy::result_large_err, reason = "patterns cannot match a box")]
    fn next_result(&mut self) -> Result<CommandResult, AttemptError> {
        self.run_until(|cluster| !cluster.results.is_empty());
        match self.results.remove(0) {
            Ok(Reply::Write(WriteOutcome::Applied(write))) => Ok(write.result),
            Err(RequestError::Failed(failure)) => Err(*failure),
            other => panic!("{other:?}"),
        }
    }

    /// Requests a range change, and runs until every node has seen its migration finish.
    fn change_ranges(&mut self, node_index: usize, change: RangeChange) {
        self.nodes[node_index].change_ranges(self.now, change, TestCaller::Client);
        self.run_until(|cluster| !cluster.changes.is_empty());
        self.changes.remove(0).unwrap();
        self.run_until(|cluster| {
            cluster
                .nodes
                .iter()
                .all(|node| node.view().map.migration_count > 0)
        });
        let generation = self.nodes[node_index].view().map.generation;
        let has_ended = |map: &raftwerk_wire::ranges::RangeMap| {
            map.generation >= generation && map.migration.is_none()
        };
        self.run_until(|cluster| cluster.nodes.iter().all(|node| has_ended(&node.view().map)));
    }
}

#[test]
fn write_succeeds_at_any_node_and_leaves_no_timer() {
    let mut cluster = Cluster::new();
    for node_index in 0..3 {
        cluster.start_put(node_index, MAIN, "a");
        // The empty store is at revision 1, so the first put gets revision 2.
        assert_matches!(
            cluster.next_result(), Ok(CommandResult::Put { revision, .. }) if revision == node_index as u64 + 2
        );
    }
    cluster.step();
    assert!(
        cluster
            .nodes
            .iter()
            .all(|node| node.deadline() == Time::NEVER)
    );
}

#[test]
fn diverged_leader_accepts_only_settings() {
    let mut cluster = Cluster::new();
    let leader = cluster.leader();
    cluster.env.is_diverged = true;
    cluster.start_put(leader, MAIN, "a");
    let result = cluster.next_result();
    assert_matches!(result, Err(AttemptError::Reported(_)));
    cluster.start_write(leader, MAIN, Settings::default().to_command());
    cluster.next_result().unwrap();
    assert_eq!(cluster.nodes[leader][MAIN].store().keys(), 0);
}

#[test]
fn write_to_isolated_leader_fails_after_election() {
    let mut cluster = Cluster::new();
    let leader = cluster.leader();
    let started = cluster.now;
    cluster.isolated_node = Some(leader);
    cluster.start_put((leader + 1) % 3, MAIN, "a");
    assert_matches!(cluster.next_result(), Err(AttemptError::LeaderDeposed));
    assert!(cluster.now.since(started) < crate::forward::FORWARD_TIMEOUT);
}

/// A read that insists on replica 9 must fail, because the node runs replica 1 of that group.
#[test]
fn pinned_read_rejects_other_replica() {
    let mut cluster = Cluster::new();
    let replica = LocalReplicaPolicy::Only(ReplicaId(9));
    cluster.call(
        0,
        Call {
            replica,
            ..tasks::main_read_barrier()
        },
    );
    assert_matches!(
        cluster.next_result(),
        Err(AttemptError::Stopped(was_submitted)) if !was_submitted);
}

#[test]
fn keys_migrate_to_new_range_and_back() {
    let mut cluster = Cluster::new();
    let follower = (cluster.leader() + 1) % 3;
    for key in ["b1", "b2", "z"] {
        cluster.start_put(follower, MAIN, key);
        cluster.next_result().unwrap();
    }
    // Migrate `b..c` to range 1. Afterwards `main` rejects those keys, and the range accepts them.
    let name = "r".to_string();
    let from = "b".into();
    let to = "c".into();
    cluster.change_ranges(
        follower,
        RangeChange::Add {
            name: name.clone(),
            from,
            to,
        },
    );
    cluster.start_put(follower, MAIN, "b3");
    assert_matches!(
        cluster.next_result(),
        Err(AttemptError::Replied(Reply::Write(WriteOutcome::StaleMap)))
    );
    for node_index in 0..3 {
        cluster.start_put(node_index, GroupId(1), "b3");
        cluster.next_result().unwrap();
    }
    let key_counts = |cluster: &Cluster, group| {
        Vec::from_iter(cluster.nodes.iter().map(|node| node[group].store().keys()))
    };
    // On all three nodes, `main` has only `z`, and the range has `b1` to `b3`.
    cluster.run_until(|cluster| {
        key_counts(cluster, MAIN) == [1; 3] && key_counts(cluster, GroupId(1)) == [3; 3]
    });

    cluster.change_ranges(follower, RangeChange::Remove { name });
    cluster.run_until(|cluster| key_counts(cluster, MAIN) == [4; 3]);
    cluster.run_until(|cluster| {
        cluster
            .nodes
            .iter()
            .all(|node| node.groups[1].replica.is_none())
    });
}
