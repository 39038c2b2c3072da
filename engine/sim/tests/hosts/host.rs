//! The host around a core: a busy host processes many inputs at once, a slow state machine delays
//! responses, a leader with a stalled disk loses its leadership (pitfall D8), a write error stops
//! the node (D2), and messages from other clusters are ignored (E20). None of these shifts other
//! random draws.

use super::{ANY_PLAYHEAD, CLIENT_1, act, node, run_micros};
use raftwerk_core::trace::{Kind, Role, TransferReason};
use raftwerk_sim::{Action, FaultPlan, Op, Setup, World, heal};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::NodeCondition;

fn stable_cluster(setup: &Setup) -> (World, u64) {
    let mut world = World::traced(setup);
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    (world, leader)
}

fn send_request(world: &mut World, client: u64, node: u64, op: Op) {
    let action = Action::Request { client, node, op };
    world.main_mut().act(&action).expect("the client is idle");
}

fn put(key: &str, value: &str) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
    }
}

/// Sixteen clients open their sessions at a busy leader: all their requests become one write.
#[test]
fn busy_host_batches_inputs_into_one_write() {
    let mut setup = Setup::playground(3, 1);
    setup.clients = 16;
    setup.host.busy_per_million = 1_000_000;
    setup.host.busy_max = 30_000;
    let (mut world, leader) = stable_cluster(&setup);
    for client in 1..=16 {
        send_request(&mut world, client, leader, put("x", "1"));
    }
    // Find the step in which the leader appends the most commands while its disk is idle.
    let mut largest_batch = 0;
    let mut writes_started = 0;
    while !(1..=16).all(|client| world.main().is_idle(client)) {
        let pending_writes = node(&world, leader).disk.writing;
        assert!(world.step());
        let appended = |event: &&raftwerk_wire::view::EventView| {
            matches!(event.event.kind, Kind::AppendedCommand { .. })
        };
        let count = world.last_step_events().iter().filter(appended).count();
        if count > largest_batch && pending_writes == 0 {
            largest_batch = count;
            writes_started = node(&world, leader).disk.writing;
        }
    }
    assert!(
        largest_batch >= 4,
        "at most {largest_batch} requests were batched"
    );
    assert_eq!(writes_started, 1, "one drain makes one write");
    run_micros(&mut world, 1_000_000);
    assert_eq!(node(&world, leader).store.keys, 1);
}

/// Applying a batch takes 200 ms. Neither a write's response nor a follower read may overtake it.
#[test]
fn slow_state_machine_delays_responses_and_reads() {
    let mut setup = Setup::playground(3, 1);
    setup.host.apply_min = 200_000;
    setup.host.apply_max = 200_000;
    let (mut world, leader) = stable_cluster(&setup);
    send_request(&mut world, CLIENT_1, leader, put("x", "1"));
    let last_operation = |world: &World, client_id: usize| {
        let view = world.main().view(world.now());
        view.clients[client_id - 1].done.last().cloned()
    };
    // The client opens a session and then sends its write, and each takes 200 ms to apply. Until
    // the leader has applied the write, the client must have no result.
    let mut max_lag = 0;
    let mut follower = leader % 3 + 1;
    while node(&world, leader).store.keys == 0 {
        assert!(world.step());
        let view = node(&world, leader);
        max_lag = max_lag.max(view.commit - view.applied);
        assert_eq!(last_operation(&world, 1), None);
    }
    assert!(max_lag > 0, "committed and not yet applied");
    // Read through a node that has not applied the write yet. The read must wait for it.
    if node(&world, follower).applied == world.main().committed() {
        follower = follower % 3 + 1;
    }
    assert!(node(&world, follower).applied < world.main().committed());
    let key = "x".into();
    let mode = ReadMode::Follower;
    send_request(&mut world, 2, follower, Op::Get { key, mode });
    while !world.main().is_idle(2) {
        assert!(world.step());
    }
    let read = last_operation(&world, 2).and_then(|read| read.answer);
    assert_eq!(read.as_deref(), Some("x=1 at revision 2"));
    assert_eq!(node(&world, follower).applied, world.main().committed());
    let written = last_operation(&world, 1).expect("the operation has finished");
    assert_eq!(written.outcome.as_deref(), Some("ok"));
    assert!(
        written
            .ended
            .is_some_and(|ended| ended - written.started > 400_000)
    );
    assert_eq!(world.main().violation(), None);
}

/// A leader whose disk completes no writes transfers leadership, and catches up once the disk
/// resumes.
#[test]
fn d8_leader_with_stalled_disk_transfers_leadership() {
    let (mut world, leader) = stable_cluster(&Setup::playground(3, 1));
    act(&mut world, Action::StallDisk(leader));
    let message = world
        .main_mut()
        .act(&Action::StallDisk(leader))
        .unwrap_err()
        .to_string();
    assert_eq!(message, format!("The disk of S{leader} hangs already."));
    run_micros(&mut world, 3_000_000);
    assert_eq!(
        node(&world, leader).role,
        Role::Leader,
        "an idle leader does not notice the stall"
    );
    // A write makes the leader wait for its disk.
    send_request(&mut world, CLIENT_1, leader, put("x", "1"));
    let mut transferred = false;
    let until = world.now() + 3_000_000;
    while world.now() < until {
        assert!(world.step());
        transferred |= world.last_step_events().iter().any(|event| {
            let kind = &event.event.kind;
            matches!(
                kind,
                Kind::TransferStarted {
                    why: TransferReason::DiskStalled,
                    ..
                }
            ) && event.event.node.0 == leader
        });
    }
    assert!(transferred);
    assert_ne!(world.main().newest_leader(), Some(leader));
    let stalled = node(&world, leader);
    assert!(stalled.disk.writing > 0 && stalled.disk.durable < world.main().committed());
    act(&mut world, Action::ResumeDisk(leader));
    assert!(world.main_mut().act(&Action::ResumeDisk(leader)).is_err());
    run_micros(&mut world, 1_000_000);
    let recovered = node(&world, leader);
    assert_eq!(
        (recovered.disk.writing, recovered.disk.durable),
        (0, world.main().committed())
    );
    assert_eq!(recovered.applied, world.main().committed());
}

/// A follower with a stalled disk receives a write, and crashes before it is durable.
fn follower_that_lost_a_write() -> (World, u64, u64) {
    let (mut world, leader) = stable_cluster(&Setup::playground(3, 1));
    let follower = leader % 3 + 1;
    act(&mut world, Action::StallDisk(follower));
    send_request(&mut world, CLIENT_1, leader, put("x", "1"));
    run_micros(&mut world, 500_000);
    assert!(node(&world, follower).disk.writing > 0);
    act(&mut world, Action::Crash(follower));
    act(&mut world, Action::Restart(follower));
    (world, leader, follower)
}

/// A crash does not repair a stalled disk.
#[test]
fn disk_stall_survives_restart() {
    let (mut world, leader, follower) = follower_that_lost_a_write();
    send_request(&mut world, CLIENT_1, leader, put("x", "2"));
    run_micros(&mut world, 500_000);
    let view = node(&world, follower);
    assert!(view.disk.writing > 0 && view.disk.durable < world.main().committed());
    act(&mut world, Action::ResumeDisk(follower));
    run_micros(&mut world, 500_000);
    assert_eq!(
        node(&world, follower).disk.durable,
        world.main().committed()
    );
}

/// Entries that a follower received and lost in a crash are sent again even if nothing new is
/// written. The leader considered them received and learns from every heartbeat that they are
/// missing.
#[test]
fn entries_lost_in_a_follower_crash_are_resent() {
    let (mut world, _, follower) = follower_that_lost_a_write();
    act(&mut world, Action::ResumeDisk(follower));
    run_micros(&mut world, 5_000_000);
    let view = node(&world, follower);
    assert_eq!(
        (view.disk.durable, view.applied),
        (world.main().committed(), world.main().committed())
    );
}

/// Each class of faults draws from its own random stream. So up to the first disk stall, at 5 s or
/// later, a world with stalls is identical to the same world without them.
#[test]
fn fault_class_does_not_shift_other_streams() {
    let mut with_stalls = Setup::random(3);
    with_stalls.faults.stall_pause_min = 5_000_000;
    with_stalls.faults.stall_pause_max = 6_000_000;
    with_stalls.faults.stall_min = 1_000_000;
    with_stalls.faults.stall_max = 1_000_000;
    let mut without_stalls = with_stalls.clone();
    without_stalls.faults.stall_pause_min = 0;
    without_stalls.faults.stall_pause_max = 0;
    let mut with_stalls = World::new(&with_stalls);
    let mut without_stalls = World::new(&without_stalls);
    while with_stalls.next_time().is_some_and(|next| next < 5_000_000) {
        assert!(with_stalls.step() && without_stalls.step());
        let now = with_stalls.now();
        assert_eq!(
            with_stalls.main().view(now),
            without_stalls.main().view(now)
        );
    }
    assert!(with_stalls.main().events() > 1_000);
    let differs = (0..20_000).any(|_| {
        with_stalls.step();
        without_stalls.step();
        with_stalls.main().view(ANY_PLAYHEAD) != without_stalls.main().view(ANY_PLAYHEAD)
    });
    assert!(differs, "a stall changes something");
}

/// Each optional host or disk behavior is enabled in some random setups and disabled in others.
#[test]
fn random_setups_cover_host_and_disk_models() {
    let setups: Vec<Setup> = (0..200).map(Setup::random).collect();
    let count_where =
        |predicate: fn(&Setup) -> bool| setups.iter().filter(|setup| predicate(setup)).count();
    for count in [
        count_where(|setup| setup.host.busy_per_million > 0),
        count_where(|setup| setup.host.apply_max > 0),
        count_where(|setup| setup.disk.keep_per_million > 0),
        count_where(|setup| setup.disk.tear_per_million > 0),
        count_where(|setup| setup.disk.reorder_per_million > 0),
        count_where(|setup| setup.faults.stalls()),
    ] {
        assert!((50..=150).contains(&count), "{count} of 200");
    }
    assert!(!FaultPlan::default().stalls());
}

/// A write error fences the node (pitfall D2). The node is restarted later, and nothing that was
/// acknowledged is lost.
#[test]
fn write_error_stops_the_node() {
    let mut crashes = 0;
    for seed in 0..10 {
        let mut setup = Setup::random(seed);
        setup.faults = FaultPlan {
            duration_min: 100_000,
            duration_max: 400_000,
            max_down: 1,
            fail_pause_min: 200_000,
            fail_pause_max: 800_000,
            ..FaultPlan::default()
        };
        let mut world = World::new(&setup);
        // Write errors are the only fault, so each node that goes down counts as one crash caused
        // by them.
        let mut down = 0;
        for _ in 0..8_000 {
            world.step();
            let crashed = |node: &u64| {
                let (.., condition) = world.main().node_status(*node).unwrap();
                condition == NodeCondition::Crashed
            };
            let down_now = (1..=setup.nodes).filter(crashed).count();
            crashes += usize::from(down_now > down);
            down = down_now;
        }
        heal(&mut world);
        assert_eq!(world.main().violation(), None, "seed {seed}");
    }
    assert!(crashes > 30, "{crashes}");
}

/// Messages of another cluster arrive and are ignored (pitfall E20).
#[test]
fn messages_from_other_clusters_are_ignored() {
    let mut setup = Setup::playground(3, 5);
    setup.network.foreign_per_million = 1_000_000;
    let mut world = World::traced(&setup);
    let mut ignored = 0;
    let mut terms = std::collections::BTreeSet::new();
    while world.now() < 5_000_000 && world.step() {
        for view in world.last_step_events() {
            let message = format!("{:?}", view.event.kind);
            ignored += usize::from(message.contains("WrongAddress"));
            terms.insert(view.event.term);
        }
    }
    assert_eq!(world.main().violation(), None);
    assert!(ignored > 300, "{ignored}");
    assert_eq!(world.main().counts().elections, 1, "{terms:?}");
}

/// Two writes in separate fsyncs span a pause. Neither may make the disk seem slow, which would
/// raise the limit for a hung disk from 8 to 32 election timeouts.
#[test]
fn pause_is_not_disk_latency() {
    let mut setup = Setup::playground(3, 1);
    setup.clients = 3;
    // A retry would add a later write, and only the latest write counts.
    setup.client_timeouts.attempt = 20_000_000;
    setup.client_timeouts.operation = 20_000_000;
    setup.adaptive_timeouts = true;
    setup.initial_sessions = true;
    let (mut world, leader) = stable_cluster(&setup);
    world.main_mut().set_sync_latency(leader, 200_000, 200_000);
    for client in [1, 2] {
        send_request(&mut world, client, leader, put("x", "1"));
        world.run_to(world.now() + 80_000);
    }
    assert_eq!(node(&world, leader).disk.writing, 2);
    (1..=3).for_each(|id| act(&mut world, Action::Freeze(id)));
    world.run_to(world.now() + 10_000_000);
    (1..=3).for_each(|id| act(&mut world, Action::Thaw(id)));
    run_micros(&mut world, 300_000);
    assert_eq!(node(&world, leader).disk.writing, 0);
    // With a follower down, nothing can commit to prove that the others are faster.
    act(&mut world, Action::Crash(leader % 3 + 1));
    act(&mut world, Action::StallDisk(leader));
    send_request(&mut world, 3, leader, put("y", "2"));
    run_micros(&mut world, 7 * setup.timing.election_max.0);
    assert_eq!(world.main().leaders().count(), 1);
    run_micros(&mut world, 4 * setup.timing.election_max.0);
    assert_eq!(world.main().leaders().count(), 0);
}
