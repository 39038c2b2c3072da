//! A wiped disk (pitfall D9). The machine returns as a new node, and the cluster adds it. Wipes
//! that the cluster could not survive are rejected. Under its old id the node would break its
//! promises.

use super::run_micros;
use raftwerk_core::NodeId;
use raftwerk_sim::{Action, FaultPlan, Setup, World, heal};

/// Three voters and one spare.
fn setup() -> Setup {
    Setup {
        nodes: 4,
        spares: 1,
        ..Setup::playground(4, 1)
    }
}

/// S2's disk is wiped after three seconds. Its machine starts as the spare, S4, which replaces S2
/// as a voter.
#[test]
fn d9_wiped_machine_returns_as_new_node() {
    let mut setup = setup();
    setup.faults = FaultPlan {
        wiped: 2,
        wiped_at: 3_000_000,
        ..FaultPlan::default()
    };
    let mut world = World::traced(&setup);
    run_micros(&mut world, 2_900_000);
    let message = world
        .main_mut()
        .act(&Action::Restart(4))
        .unwrap_err()
        .to_string();
    assert_eq!(message, "S4 is not there yet.");
    run_micros(&mut world, 10_000_000);
    let members = world.main().members();
    assert_eq!(members.voters.len(), 3, "{members:?}");
    assert!(
        members.is_voter(NodeId(4)) && !members.contains(NodeId(2)),
        "{members:?}"
    );
    let message = world
        .main_mut()
        .act(&Action::Restart(2))
        .unwrap_err()
        .to_string();
    assert_eq!(message, "The disk of S2 was wiped.");
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

#[test]
fn healing_adds_node_wiped_before_first_commit() {
    let mut world = World::traced(&setup());
    world
        .main_mut()
        .act(&Action::Wipe(3))
        .expect("two of three voters remain");
    assert_eq!(world.main().committed(), 0);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
    assert_eq!(world.main().members().voters, [1, 2, 4].map(NodeId));
}

/// The simulator rejects a wipe that would leave no quorum, or for which no spare node ID is left.
#[test]
fn x5_unsurvivable_faults_are_not_injected() {
    let mut world = World::traced(&setup());
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    let follower = leader % 3 + 1;
    // With two voters, neither may be wiped.
    let change = Action::Reconfigure {
        node: leader,
        voters: vec![leader, follower],
        learners: vec![],
    };
    world.main_mut().act(&change).expect("the action is valid");
    run_micros(&mut world, 1_000_000);
    let message = world
        .main_mut()
        .act(&Action::Wipe(follower))
        .unwrap_err()
        .to_string();
    assert!(message.contains("no majority would be left"), "{message}");
    let third = follower % 3 + 1;
    world
        .main_mut()
        .act(&Action::Wipe(third))
        .expect("a non-member may be wiped");
    let message = world
        .main_mut()
        .act(&Action::Wipe(leader))
        .unwrap_err()
        .to_string();
    assert!(message.contains("no new node left"), "{message}");
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

/// Reusing a wiped node's ID allows it to vote twice.
#[cfg(feature = "mutants")]
#[test]
fn d9_reusing_wiped_id_violates_safety() {
    // `HostMutant::NewId` breaks the rule that a wiped node gets a new ID, and restarts the node
    // under its old ID. At least one of 20 random setups with spare nodes must then fail a check.
    let setups = (0..400).map(Setup::random).filter(|setup| setup.spares > 0);
    let is_unsafe = |mut setup: Setup| {
        setup.host_mutant = Some(raftwerk_sim::HostMutant::NewId);
        let mut world = World::new(&setup);
        while world.main().events() < 10_000 && world.main().violation().is_none() && world.step() {
        }
        world.main().violation().is_some()
    };
    assert!(setups.clone().take(20).any(is_unsafe));
}
