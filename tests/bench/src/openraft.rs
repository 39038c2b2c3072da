//! The benchmark driver for `openraft`, on a single-threaded runtime. The network is a direct call
//! to the other node's handle, the log is a vector, and commands are reference-counted. As for the
//! other libraries, no timers run. Each batch is proposed in one call.

mod host;

use crate::harness::{COMPACT_EVERY, Digest, RETAINED_ENTRIES, RaftCluster};
use futures_util::TryStreamExt;
use host::{Command, Connection, Log, Router, StateMachine, Types};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::WriteOption;
use openraft::{Config, SnapshotPolicy};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};

type Raft = openraft::Raft<Types, StateMachine>;

/// Three replicas and the runtime that they share.
pub struct Openraft {
    runtime: Runtime,
    nodes: Vec<Raft>,
    machines: Vec<StateMachine>,
    network: Router,
}

impl RaftCluster for Openraft {
    fn start() -> Openraft {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let config = Config {
            enable_tick: false,
            // The leader lease uses real time, so it must be long enough to survive a busy machine.
            election_timeout_min: 60_000,
            election_timeout_max: 120_000,
            heartbeat_interval: 10_000,
            enable_pre_vote: Some(true),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(COMPACT_EVERY),
            max_in_snapshot_log_to_keep: RETAINED_ENTRIES,
            ..Config::default()
        };
        let config = Arc::new(config.validate().expect("a sound configuration"));
        let network = Router::default();
        let machines: Vec<StateMachine> = (0..3).map(|_| StateMachine::default()).collect();
        let nodes = runtime.block_on(async {
            let mut nodes = Vec::new();
            for (id, machine) in (1..).zip(&machines) {
                let factory = Connection::new(&network);
                let log = Log::default();
                let node = Raft::new(id, config.clone(), factory, log, machine.clone()).await;
                nodes.push(node.expect("boots"));
            }
            network.connect(&nodes);
            let members: BTreeSet<u64> = (1..=3).collect();
            nodes[0]
                .initialize(members)
                .await
                .expect("a new node should initialize");
            let leader = nodes[0].wait(None).current_leader(1, "elected").await;
            leader.expect("node 1 should be elected");
            nodes
        });
        Openraft {
            runtime,
            nodes,
            machines,
            network,
        }
    }

    fn commit(&mut self, commands: &[Vec<u8>]) {
        let leader = &self.nodes[0];
        self.runtime.block_on(async {
            if let [command] = commands {
                let result = leader.client_write(Command::copy(command)).await;
                result.expect("the write should commit");
                return;
            }
            let copies = commands.iter().map(|command| Command::copy(command));
            let mut results = leader
                .client_write_many(copies, WriteOption::default())
                .await
                .expect("the batch should be accepted");
            while let Some(result) = results
                .try_next()
                .await
                .expect("the node should keep running")
            {
                result.expect("the write should commit");
            }
        });
    }

    fn finish(&mut self) -> [Digest; 3] {
        self.runtime.block_on(async {
            let leader = self.nodes[0].metrics();
            let last = leader
                .borrow_watched()
                .last_applied
                .expect("something is applied")
                .index;
            for node in &self.nodes {
                let wait = node.wait(None);
                let done = wait.applied_index_at_least(Some(last), "applied");
                done.await.expect("the node should keep running");
            }
        });
        [0, 1, 2].map(|position: usize| self.machines[position].digest())
    }

    fn messages(&self) -> u64 {
        self.network.messages()
    }
}
