//! Three nodes replicate a bank account, and keep it when their leader crashes.
//!
//! Run it with `cargo run -p raftwerk-core --example three_nodes`.
//!
//! The core decides what to do, and the host does it. A host provides four things:
//!
//! | part          | here                    | in a server                      |
//! |---------------|-------------------------|----------------------------------|
//! | state machine | [`Account`]             | yours                            |
//! | disk          | a [`Durable`] in memory | a log file that is synced        |
//! | network       | a list of messages      | sockets, which may lose messages |
//! | clock         | a counter               | a monotonic clock                |
//!
//! [`Node::drive`] is the part that every host has. The `counter` example adds real I/O,
//! snapshots, reads and membership changes.

use raftwerk_core::trace::Role;
use raftwerk_core::{
    ClusterId, Config, Durable, EntryBody, Members, Message, NodeId, Outcome, Output, Raft, Span,
    Ticket, Time,
};
use std::assert_matches;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

/// The state machine. It must be deterministic: the same commands give the same balance on every
/// node.
#[derive(Default)]
struct Account {
    balance: u64,
}

impl Account {
    /// A command is an amount to deposit, or to withdraw if it is negative. To the core it is only
    /// bytes.
    fn apply(&mut self, command: &[u8]) {
        let amount = i64::from_le_bytes(command.try_into().expect("only amounts are proposed"));
        // An overdraft is rejected here, because the balance is not yet known when it is proposed.
        if let Some(balance) = self.balance.checked_add_signed(amount) {
            self.balance = balance;
        }
    }
}

/// One node: the core, and what its host keeps for it.
struct Node {
    raft: Raft,
    disk: Durable,
    account: Account,
    /// The results of this node's proposals. A server would respond to its clients instead.
    outcomes: BTreeMap<Ticket, Outcome>,
}

impl Node {
    /// Starts a node from its disk. The account is empty until the committed log is applied again.
    fn boot(id: NodeId, disk: Durable, now: Time) -> Node {
        // Every start needs a new seed, because it numbers the read requests. With the same seed, a
        // delayed response from before a restart could match a new request and cause a stale read.
        let seed = RandomState::new().hash_one(id);
        let config = Config::server(id, ClusterId(1), seed);
        let mut raft = Raft::boot(config, disk.clone(), now).expect("the disk is intact");
        // Keeps a leader on slow disks. The setting is not persisted.
        raft.set_adaptive_timeouts(true);
        Node {
            raft,
            disk,
            account: Account::default(),
            outcomes: BTreeMap::new(),
        }
    }

    /// Handles outputs until there are none left.
    fn drive(&mut self, now: Time, network: &mut Vec<Message>) {
        loop {
            let mut written = None;
            let mut applied = None;
            while let Some(output) = self.raft.poll() {
                match output {
                    Output::Write(write) => {
                        self.disk.perform(&write);
                        written = Some(write.seq);
                    }
                    Output::Send(message) => network.push(message),
                    Output::Apply { from, to } => {
                        for entry in self.raft.entries(from, to) {
                            // The other entries are the core's own, such as the list of members.
                            if let EntryBody::Command(command) = &entry.body {
                                self.account.apply(command);
                            }
                        }
                        applied = Some(to);
                    }
                    Output::Settled { ticket, outcome } => {
                        self.outcomes.insert(ticket, outcome);
                    }
                    _ => {}
                }
            }
            // Reports are inputs, so they wait until `poll` has returned `None`. They may cause
            // more outputs: a follower acknowledges entries only when it knows that they are on its
            // disk.
            if written.is_none() && applied.is_none() {
                return;
            }
            if let Some(seq) = written {
                self.raft.persisted(now, seq);
            }
            if let Some(index) = applied {
                self.raft.applied(now, index);
            }
        }
    }
}

/// The running nodes, the messages between them, and the time.
struct Cluster {
    nodes: BTreeMap<NodeId, Node>,
    network: Vec<Message>,
    now: Time,
}

impl Cluster {
    /// Three nodes, whose new disks hold only the list of members.
    fn new() -> Cluster {
        let ids = [1, 2, 3].map(NodeId);
        let now = Time(0);
        let disk = Durable::bootstrap(&Members::of_voters(ids));
        let nodes = ids.map(|id| (id, Node::boot(id, disk.clone(), now)));
        Cluster {
            nodes: nodes.into(),
            network: Vec::new(),
            now,
        }
    }

    /// Advances time by a millisecond: delivers messages, fires timers and drives every node.
    fn tick(&mut self) {
        self.now = self.now + Span::millis(1);
        for message in std::mem::take(&mut self.network) {
            // A message to a crashed node is lost. The core sends again what is still needed.
            if let Some(node) = self.nodes.get_mut(&message.to) {
                node.raft.receive(self.now, message);
            }
        }
        for node in self.nodes.values_mut() {
            if node.raft.deadline() <= self.now {
                node.raft.expire(self.now);
            }
            node.drive(self.now, &mut self.network);
        }
    }

    /// Advances time until `condition` returns a value.
    fn wait_for<T>(&mut self, condition: impl Fn(&Cluster) -> Option<T>) -> T {
        for _ in 0..10_000 {
            if let Some(found) = condition(self) {
                return found;
            }
            self.tick();
        }
        panic!("the condition did not hold within ten simulated seconds");
    }

    fn leader(&self) -> Option<NodeId> {
        let is_leader = |id: &NodeId| self.nodes[id].raft.view().role() == Role::Leader;
        self.nodes.keys().copied().find(is_leader)
    }

    /// Proposes an amount at the leader and waits until a majority has it on disk. The ticket is
    /// any number that no open request at this node has; the outcome names it.
    fn transact(&mut self, leader: NodeId, ticket: Ticket, amount: i64) {
        let node = self.nodes.get_mut(&leader).expect("the leader runs");
        let command = amount.to_le_bytes().into();
        // A real client is ready for `Refusal::NotLeader` here, and for `Outcome::Unknown` below.
        let proposed = node.raft.propose(self.now, ticket, command);
        proposed.expect("the node leads");
        let outcome =
            self.wait_for(|cluster| cluster.nodes[&leader].outcomes.get(&ticket).copied());
        assert_matches!(outcome, Outcome::Committed(_));
        let balance = self.nodes[&leader].account.balance;
        println!("{amount:+} is committed; the balance is {balance}");
    }
}

fn main() {
    let mut cluster = Cluster::new();
    let first = cluster.wait_for(Cluster::leader);
    println!("node {} leads", first.0);
    cluster.transact(first, Ticket(1), 100);
    cluster.transact(first, Ticket(2), -30);

    // A crash loses everything but the disk.
    let disk = cluster.nodes.remove(&first).expect("it runs").disk;
    let second = cluster.wait_for(Cluster::leader);
    println!("node {} has crashed; node {} leads", first.0, second.0);
    cluster.transact(second, Ticket(3), -500);
    cluster.transact(second, Ticket(4), 5);

    let restarted = Node::boot(first, disk, cluster.now);
    cluster.nodes.insert(first, restarted);
    // The withdrawal of 500 was rejected as an overdraft, so the balance is 100 - 30 + 5.
    let agrees = |node: &Node| node.account.balance == 75;
    cluster.wait_for(|cluster| cluster.nodes.values().all(agrees).then_some(()));
    println!("node {} is back; all three have a balance of 75", first.0);
}

/// `main` panics unless all three nodes end with the right balance.
#[test]
fn the_account_survives_the_crash_of_the_leader() {
    main();
}

/// A ReadIndex reply from before a restart must not confirm a new read. This would fail if
/// `Node::boot` reused its seed.
#[test]
fn reply_from_before_a_restart_serves_no_read() {
    use raftwerk_core::{Body, ReadPath};
    let read = |cluster: &mut Cluster, id: NodeId| {
        cluster.wait_for(|cluster| cluster.nodes[&id].raft.view().leader());
        let node = cluster.nodes.get_mut(&id).unwrap();
        let accepted = node.raft.read(cluster.now, Ticket(1), ReadPath::Follower);
        accepted.unwrap();
    };
    let mut cluster = Cluster::new();
    let leader = cluster.wait_for(Cluster::leader);
    let follower = NodeId(leader.0 % 3 + 1);
    read(&mut cluster, follower);
    let is_response = |message: &&Message| matches!(message.body, Body::ReadIndexReply { .. });
    let delayed = cluster.wait_for(|cluster| cluster.network.iter().find(is_response).cloned());

    // The follower crashes, misses a write, restarts and reads again. Then the old reply arrives.
    let disk = cluster.nodes.remove(&follower).unwrap().disk;
    cluster.transact(leader, Ticket(1), 100);
    let restarted = Node::boot(follower, disk, cluster.now);
    cluster.nodes.insert(follower, restarted);
    read(&mut cluster, follower);
    let node = cluster.nodes.get_mut(&follower).unwrap();
    node.drive(cluster.now, &mut cluster.network);
    node.raft.receive(cluster.now, delayed);
    let mut outputs = std::iter::from_fn(|| node.raft.poll());
    assert!(!outputs.any(|output| matches!(output, Output::ReadAt { .. })));
}
