//! Snapshots in the simulator: taken, sent in chunks over lossy links, installed, and continued
//! after interruptions (paper 7, thesis 5).

use crate::random_run;
use raftwerk_sim::{Action, Counts, Op, Setup, World};
use raftwerk_wire::view::{ClusterView, NodeView};

/// Three nodes with a snapshot threshold of ten entries, four retained entries, and small chunks.
fn setup(seed: u64) -> Setup {
    let mut setup = Setup::playground(3, seed);
    setup.limits.snapshot_entries = 10;
    setup.limits.retained_entries = 4;
    setup.snapshots.chunk_bytes = 64;
    setup
}

fn run_micros(world: &mut World, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
        assert_eq!(world.main().violation(), None);
    }
}

fn write(world: &mut World, node: u64, count: u64) {
    for number in 0..count {
        let key = format!("k{}", number % 3);
        let value = number.to_string();
        let op = Op::Put { key, value };
        let client = 1;
        world
            .main_mut()
            .act(&Action::Request { client, node, op })
            .expect("the action is valid");
        run_micros(world, 200_000);
        // Client 1 has finished the write, and got a response.
        assert!(world.main().is_idle(1) && !world.main().last_had_no_response(1));
    }
}

fn node(view: &ClusterView, id: u64) -> &NodeView {
    let found = view.nodes.iter().find(|node| node.id == id);
    found
        .and_then(|node| node.view.as_ref())
        .expect("the node exists")
}

/// The leader has compacted its log, so an isolated follower needs a snapshot. Also returns the IDs
/// of the leader and that follower.
fn cluster_with_lagging_follower(seed: u64) -> (World, u64, u64) {
    let mut world = World::new(&setup(seed));
    run_micros(&mut world, 2_000_000);
    let leader = world.main().newest_leader().expect("a leader is elected");
    let follower = leader % 3 + 1;
    world
        .main_mut()
        .act(&Action::Isolate(follower))
        .expect("the action is valid");
    write(&mut world, leader, 40);
    (world, leader, follower)
}

/// The IDs of in-flight chunks.
fn chunks(world: &World) -> Vec<u64> {
    let flights = world.main().view(world.now()).flights;
    let chunks = flights
        .iter()
        .filter(|flight| flight.content.kind == "SnapshotChunk");
    chunks.map(|flight| flight.id).collect()
}

#[test]
fn log_is_compacted_to_retained_entries() {
    let (world, leader, _) = cluster_with_lagging_follower(1);
    let view = world.main().view(world.now());
    let leader_view = node(&view, leader);
    let snapshot = leader_view
        .snapshot
        .as_ref()
        .expect("the leader has a snapshot");
    // The log keeps the last four entries that the snapshot covers (`retained_entries`).
    assert!(leader_view.first > 1 && leader_view.first + 4 == snapshot.last + 1);
    // A snapshot is due every ten entries, and may lag slightly.
    assert!(leader_view.log.last - snapshot.last <= 12);
    assert_eq!(world.main().counts().installs, 0);
    assert!(world.main().counts().snapshots >= 3);
}

#[test]
fn lagging_follower_catches_up_from_snapshot() {
    let (mut world, leader, follower) = cluster_with_lagging_follower(2);
    world
        .main_mut()
        .act(&Action::Reconnect(follower))
        .expect("the action is valid");
    run_micros(&mut world, 3_000_000);
    let view = world.main().view(world.now());
    let leader_view = node(&view, leader);
    let follower_view = node(&view, follower);
    assert_eq!(world.main().counts().installs, 1);
    assert_eq!(follower_view.store.digest, leader_view.store.digest);
    assert_eq!(
        (follower_view.commit, follower_view.applied),
        (leader_view.commit, leader_view.commit)
    );
    assert!(follower_view.first > 1);
    // It restarts from the received snapshot, and can lead.
    world
        .main_mut()
        .act(&Action::Crash(follower))
        .expect("the action is valid");
    world
        .main_mut()
        .act(&Action::Restart(follower))
        .expect("the action is valid");
    run_micros(&mut world, 1_000_000);
    world
        .main_mut()
        .act(&Action::Isolate(leader))
        .expect("the action is valid");
    run_micros(&mut world, 1_000_000);
    world
        .main_mut()
        .act(&Action::Reconnect(leader))
        .expect("the action is valid");
    run_micros(&mut world, 2_000_000);
    let new_leader = world.main().newest_leader().expect("a leader is elected");
    write(&mut world, new_leader, 3);
    world.main_mut().check_everything();
    assert_eq!(world.main().violation(), None);
}

/// Each lost snapshot chunk is sent again exactly once, and no other chunk is (pitfall S7).
#[test]
fn only_lost_chunks_are_resent() {
    // Returns the number of chunks sent and lost. With `lose`, every third chunk is dropped.
    let sent = |lose: bool| {
        let (mut world, _, follower) = cluster_with_lagging_follower(3);
        world
            .main_mut()
            .act(&Action::Reconnect(follower))
            .expect("the action is valid");
        let mut seen = Vec::new();
        let mut lost = 0;
        while world.main().counts().installs == 0 {
            assert!(world.step());
            for id in chunks(&world) {
                if seen.contains(&id) {
                    continue;
                }
                seen.push(id);
                if lose && seen.len() % 3 == 0 {
                    world
                        .main_mut()
                        .act(&Action::Drop(id))
                        .expect("the action is valid");
                    lost += 1;
                }
            }
        }
        (seen.len(), lost)
    };
    let (sent_without_loss, lost_without_loss) = sent(false);
    assert!(
        sent_without_loss > 8 && lost_without_loss == 0,
        "{sent_without_loss}"
    );
    let (sent_with_loss, lost) = sent(true);
    assert_eq!(sent_with_loss, sent_without_loss + lost);
    assert!(lost > 3);
}

/// The follower is isolated in the middle of a snapshot transfer, and still installs the snapshot
/// after it reconnects.
#[test]
fn interrupted_stream_resumes() {
    let (mut world, _, follower) = cluster_with_lagging_follower(4);
    world
        .main_mut()
        .act(&Action::Reconnect(follower))
        .expect("the action is valid");
    let mut seen = Vec::new();
    let mut has_interrupted = false;
    while world.main().counts().installs == 0 {
        assert!(world.step());
        let new: Vec<u64> = chunks(&world)
            .into_iter()
            .filter(|id| !seen.contains(id))
            .collect();
        seen.extend(new);
        // Interrupt the transfer once, after six chunks.
        if seen.len() == 6 && !has_interrupted {
            has_interrupted = true;
            world
                .main_mut()
                .act(&Action::Isolate(follower))
                .expect("the action is valid");
            // Long enough for the sender to give up.
            run_micros(&mut world, 2_000_000);
            assert!(chunks(&world).is_empty());
            world
                .main_mut()
                .act(&Action::Reconnect(follower))
                .expect("the action is valid");
        }
    }
    assert!(chunks(&world).is_empty());
}

/// Random runs take and install many snapshots, and no check fails.
#[test]
fn random_runs_take_send_and_install_snapshots() {
    let counts: Vec<Counts> = (0..30)
        .map(|seed| random_run(seed, 6_000).main().counts())
        .collect();
    let taken: u64 = counts.iter().map(|counts| counts.snapshots).sum();
    let installed: u64 = counts.iter().map(|counts| counts.installs).sum();
    let runs_without_snapshots = counts.iter().filter(|counts| counts.snapshots == 0);
    assert!(
        taken > 300 && installed > 20,
        "{taken} taken, {installed} installed"
    );
    // The 30 runs must cover both cases: at least three take no snapshot, and at least six do.
    assert!((3..25).contains(&runs_without_snapshots.count()));
}
