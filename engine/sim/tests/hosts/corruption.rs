//! Corrupt hard state and snapshots (pitfalls D3, D9). A node that has lost its vote does not
//! return under its ID. A node with a corrupt snapshot neither loads nor sends it, and recovers
//! from its peers.

use super::{ANY_PLAYHEAD, CLIENT_1, act, node, run_micros};
use raftwerk_core::NodeId;
use raftwerk_sim::{Action, CorruptionPlan, FaultPlan, Op, Setup, World, heal};
use raftwerk_wire::view::NodeCondition;

// The report labels of the fault counters that these tests read.
const FAILED_RESTARTS: &str = "no start without term and vote";
const CORRUPT_SNAPSHOTS_FOUND: &str = "rotten snapshot found";
const STARTS_WITH_CORRUPT_LOG: &str = "start with damaged log";
const LOGS_REPAIRED: &str = "damaged log trusted again";

/// How often the fault class with this report label has taken effect.
fn fault_count(world: &World, name: &str) -> u64 {
    let found = world
        .main()
        .injected()
        .by_class()
        .find(|(class, _)| *class == name);
    found.expect("the fault class exists").1
}

fn put(world: &mut World, leader: u64, value: u64) {
    let key = format!("k{}", value % 5);
    let value = value.to_string();
    let client = 1;
    let node = leader;
    let op = Op::Put { key, value };
    act(world, Action::Request { client, node, op });
    run_micros(world, 300_000);
    assert_eq!(
        world.main().responder(CLIENT_1),
        Some(leader),
        "the leader acknowledges the write"
    );
}

/// The nodes take snapshots often, and keep none of the entries that a snapshot covers. A spare is
/// not a member, and starts only to replace a node that lost its disk.
fn three_voters_with_spares(spares: u64) -> Setup {
    let mut setup = Setup::playground(3 + spares, 1);
    setup.spares = spares;
    setup.limits.snapshot_entries = 4;
    setup.limits.retained_entries = 0;
    setup
}

/// A cluster after this many writes. Also returns the IDs of the leader and a follower.
fn stable_cluster(setup: &Setup, writes: u64) -> (World, u64, u64) {
    let mut world = World::traced(setup);
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    (0..writes).for_each(|value| put(&mut world, leader, value));
    (world, leader, leader % 3 + 1)
}

/// A node that cannot read its term and vote might vote twice, so it never restarts under its ID.
/// Its disk is wiped, and the machine joins under a spare ID instead. Here S1 to S3 are voters, and
/// S4 is the spare.
#[test]
fn d9_node_with_corrupt_vote_returns_under_new_id() {
    let writes = 3;
    let (mut world, leader, follower) = stable_cluster(&three_voters_with_spares(1), writes);
    act(&mut world, Action::CorruptVote(follower));
    run_micros(&mut world, 1_000_000);
    let (.., condition) = world.main().node_status(follower).expect("the node exists");
    assert_eq!(
        condition,
        NodeCondition::Up,
        "a running node does not read its hard state"
    );
    // The only spare is reserved for `follower`, so the remaining voter cannot be corrupted too.
    let third = (1..=3).find(|id| ![leader, follower].contains(id)).unwrap();
    let message = world
        .main_mut()
        .act(&Action::CorruptVote(third))
        .unwrap_err()
        .to_string();
    assert!(message.contains("no new node left"), "{message}");
    // The restart detects the corruption, and the machine returns as S4.
    act(&mut world, Action::Crash(follower));
    act(&mut world, Action::Restart(follower));
    assert_eq!(fault_count(&world, FAILED_RESTARTS), 1);
    // The failed restart wiped the disk, so the old ID can never start again.
    let message = world
        .main_mut()
        .act(&Action::Restart(follower))
        .unwrap_err()
        .to_string();
    assert_eq!(message, format!("The disk of S{follower} was wiped."));
    let (.., spare_condition) = world.main().node_status(4).expect("the node exists");
    assert_eq!(spare_condition, NodeCondition::Up);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
    let members = world.main().members();
    assert!(members.is_voter(NodeId(4)) && !members.contains(NodeId(follower)));
}

/// Rewriting a corrupt hard state repairs it.
#[test]
fn new_term_repairs_corrupt_hard_state() {
    let writes = 1;
    let (mut world, leader, follower) = stable_cluster(&three_voters_with_spares(1), writes);
    act(&mut world, Action::CorruptVote(follower));
    // An election makes the follower rewrite its term and vote.
    act(&mut world, Action::Isolate(leader));
    run_micros(&mut world, 5_000_000);
    act(&mut world, Action::Heal);
    act(&mut world, Action::Crash(follower));
    act(&mut world, Action::Restart(follower));
    assert_eq!(fault_count(&world, FAILED_RESTARTS), 0);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

/// Random faults corrupt the hard state of voters and restart them. The simulated operator replaces
/// each with one of the two spare nodes.
#[test]
fn d9_nodes_with_corrupt_votes_are_replaced() {
    let mut setup = three_voters_with_spares(2);
    setup.faults = FaultPlan {
        corruption: CorruptionPlan {
            pause_min: 500_000,
            pause_max: 1_000_000,
            // The weight of this kind of corruption. All other kinds have weight 0.
            vote: 1,
            ..CorruptionPlan::default()
        },
        bursts: raftwerk_sim::Bursts {
            pause_min: 1_000_000,
            pause_max: 2_000_000,
            gap_max: 200_000,
            max_faults: 3,
            restart: 1,
            transfer: 0,
        },
        ..FaultPlan::default()
    };
    let mut world = World::traced(&setup);
    run_micros(&mut world, 60_000_000);
    // Two nodes failed to restart, one for each spare.
    assert_eq!(fault_count(&world, FAILED_RESTARTS), 2);
    let members = world.main().members();
    assert_eq!(members.voters.len(), 3, "{members:?}");
    let is_running = |node: &NodeId| {
        let (.., condition) = world.main().node_status(node.0).expect("the node exists");
        condition == NodeCondition::Up
    };
    assert!(members.voters.iter().all(is_running), "{members:?}");
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

/// A node that restarts with a corrupt snapshot loses its whole log. It is then *suspect*: it does
/// not vote until a leader has sent the log again.
#[test]
fn d3_corrupt_snapshot_makes_whole_log_suspect() {
    let writes = 12;
    let (mut world, leader, follower) = stable_cluster(&three_voters_with_spares(0), writes);
    act(&mut world, Action::CorruptSnapshot(follower));
    act(&mut world, Action::Crash(follower));
    // With the leader isolated, the third node needs the follower's vote to be elected.
    act(&mut world, Action::Isolate(leader));
    act(&mut world, Action::Restart(follower));
    // The fault counters show that the node detected the corruption and started as suspect.
    assert_eq!(fault_count(&world, CORRUPT_SNAPSHOTS_FOUND), 1);
    assert_eq!(fault_count(&world, STARTS_WITH_CORRUPT_LOG), 1);
    let view = node(&world, follower);
    assert_eq!(
        (view.log.last, view.applied),
        (0, 0),
        "the log and the store are dropped"
    );
    assert!(view.term > 0, "the term is kept");
    run_micros(&mut world, 5_000_000);
    assert_eq!(
        world.main().newest_leader(),
        Some(leader),
        "a suspect node does not vote"
    );
    // The leader repairs the follower's log.
    act(&mut world, Action::Reconnect(leader));
    run_micros(&mut world, 3_000_000);
    assert_eq!(fault_count(&world, LOGS_REPAIRED), 1);
    assert!(node(&world, follower).applied > 12);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

/// A leader verifies its snapshot before sending it, and takes a new one if it is corrupt.
#[test]
fn d3_leader_replaces_corrupt_snapshot_before_sending() {
    let writes = 2;
    let (mut world, leader, follower) = stable_cluster(&three_voters_with_spares(0), writes);
    act(&mut world, Action::Crash(follower));
    // These writes compact the leader's log, so the follower will need a snapshot.
    (0..12).for_each(|value| put(&mut world, leader, value));
    act(&mut world, Action::CorruptSnapshot(leader));
    act(&mut world, Action::Restart(follower));
    run_micros(&mut world, 5_000_000);
    assert_eq!(fault_count(&world, CORRUPT_SNAPSHOTS_FOUND), 1);
    assert_eq!(node(&world, follower).applied, node(&world, leader).applied);
    assert_eq!(fault_count(&world, STARTS_WITH_CORRUPT_LOG), 0);
    act(&mut world, Action::Crash(leader));
    act(&mut world, Action::Restart(leader));
    assert_eq!(
        fault_count(&world, STARTS_WITH_CORRUPT_LOG),
        0,
        "the new snapshot is intact"
    );
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

/// A snapshot is corrupted while it is being sent: the receiver drops it, and the sender verifies
/// its copy again.
#[test]
fn d3_snapshot_corrupted_in_transfer_is_not_loaded() {
    let mut setup = three_voters_with_spares(0);
    setup.snapshots.chunk_bytes = 16;
    let writes = 2;
    let (mut world, leader, follower) = stable_cluster(&setup, writes);
    act(&mut world, Action::Crash(follower));
    (0..12).for_each(|value| put(&mut world, leader, value));
    act(&mut world, Action::Restart(follower));
    let is_chunk_in_flight = |world: &World| {
        let flights = world.main().view(ANY_PLAYHEAD).flights;
        flights
            .iter()
            .any(|flight| flight.content.kind == "SnapshotChunk")
    };
    while !is_chunk_in_flight(&world) {
        world.step();
    }
    run_micros(&mut world, 50_000);
    let leader_applied = node(&world, leader).applied;
    assert!(
        node(&world, follower).applied < leader_applied,
        "the transfer is still in progress"
    );
    act(&mut world, Action::CorruptSnapshot(leader));
    run_micros(&mut world, 20_000_000);
    assert_eq!(fault_count(&world, CORRUPT_SNAPSHOTS_FOUND), 1);
    assert_eq!(node(&world, follower).applied, node(&world, leader).applied);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}
