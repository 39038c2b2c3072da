//! Manual and random leadership transfers and membership changes.

use raftwerk_core::NodeId;
use raftwerk_sim::{Action, Churn, Op, Setup, World, heal};

fn stable_cluster(nodes: u64) -> (World, u64) {
    let mut world = World::new(&Setup::playground(nodes, 11));
    run_micros(&mut world, 2_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 2 s");
    (world, leader)
}

fn run_micros(world: &mut World, micros: u64) {
    run_until(world, world.now() + micros);
}

fn run_until(world: &mut World, until: u64) {
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
    assert_eq!(world.main().violation(), None);
}

fn reconfigure(node: u64, voters: &[u64], learners: &[u64]) -> Action {
    Action::Reconfigure {
        node,
        voters: voters.to_vec(),
        learners: learners.to_vec(),
    }
}

#[test]
fn leader_transfers_leadership_on_request() {
    let (mut world, leader) = stable_cluster(3);
    let to = leader % 3 + 1;
    let transfer = |node, to| Action::Transfer { node, to };
    let hash = world.main().hash();
    for (action, expected) in [
        (transfer(to, None), "it is not the leader; try S"),
        (transfer(leader, Some(9)), "There is no S9"),
        (transfer(0, None), "There is no S0"),
    ] {
        let message = world.main_mut().act(&action).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
    assert_eq!(
        world.main().hash(),
        hash,
        "a rejected action must change nothing"
    );
    world.main_mut().act(&transfer(leader, Some(to))).unwrap();
    run_micros(&mut world, 500_000);
    assert_eq!(world.main().newest_leader(), Some(to));
    assert!(
        world.main().has_no_pending_requests(),
        "the transfer request is resolved"
    );
}

#[test]
fn members_are_removed_demoted_and_readmitted() {
    let (mut world, leader) = stable_cluster(5);
    let followers: Vec<u64> = (1..=5).filter(|node| *node != leader).collect();
    let voters = |world: &World| world.main().members().voters;
    let message = world
        .main_mut()
        .act(&reconfigure(leader, &[], &[1]))
        .unwrap_err()
        .to_string();
    assert!(message.contains("there would be no voters"), "{message}");
    // Removing two voters at once requires joint consensus.
    let three = [leader, followers[0], followers[1]];
    world
        .main_mut()
        .act(&reconfigure(leader, &three, &followers[2..3]))
        .unwrap();
    let message = world
        .main_mut()
        .act(&reconfigure(leader, &three, &[]))
        .unwrap_err()
        .to_string();
    assert!(message.contains("in progress"), "{message}");
    run_micros(&mut world, 2_000_000);
    assert_eq!(voters(&world).len(), 3);
    assert_eq!(world.main().members().learners, [NodeId(followers[2])]);
    // The leader itself is removed: the others continue without it.
    world
        .main_mut()
        .act(&reconfigure(leader, &three[1..], &[]))
        .unwrap();
    run_micros(&mut world, 2_000_000);
    assert_eq!(voters(&world).len(), 2);
    let next = world.main().newest_leader().unwrap();
    assert!(three[1..].contains(&next));
    let key = "x".to_string();
    let value = "1".to_string();
    let client = 1;
    let node = leader;
    let op = Op::Put { key, value };
    world
        .main_mut()
        .act(&Action::Request { client, node, op })
        .unwrap();
    run_micros(&mut world, 2_000_000);
    assert_eq!(world.main().counts().answered, 1);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
    assert_eq!(voters(&world).len(), 5, "healing makes every node a voter");
}

/// Requests take effect: leadership is transferred, the membership changes, and every request is
/// resolved.
#[test]
fn random_admin_requests_change_leaders_and_members() {
    let mut elections = 0;
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..5 {
        let mut setup = Setup::playground(5, seed);
        setup.faults.churn = Churn {
            pause_min: 100_000,
            pause_max: 600_000,
            transfer: 1,
            change_one: 1,
            change_many: 1,
        };
        assert_eq!(setup.validate(), Ok(()));
        let mut world = World::new(&setup);
        for tick in 1..=200 {
            run_until(&mut world, 100_000 * tick);
            seen.insert(world.main().members());
        }
        heal(&mut world);
        assert_eq!(world.main().violation(), None, "seed {seed}");
        elections += world.main().counts().elections;
    }
    assert!(elections > 25, "{elections}");
    assert!(seen.len() > 50, "{}", seen.len());
    assert!(seen.iter().any(|members| members.is_joint()));
}

/// An isolated leader appends a promotion that never commits, and its successor crashes. The
/// learner then has the newest log of the running nodes, which must not deadlock the election. Full
/// healing would hide the deadlock, because the crashed leader can resolve it.
#[test]
fn majority_makes_progress_after_lost_promotion() {
    let mut world = World::new(&Setup {
        learners: 1,
        ..Setup::playground(4, 11)
    });
    run_micros(&mut world, 2_000_000);
    let first = world.main().newest_leader().unwrap();
    world.main_mut().act(&Action::Isolate(first)).unwrap();
    world
        .main_mut()
        .act(&reconfigure(first, &[1, 2, 3, 4], &[]))
        .unwrap();
    let second = loop {
        assert!(world.step() && world.now() < 10_000_000);
        if let Some(leader) = world
            .main()
            .newest_leader()
            .filter(|leader| *leader != first)
        {
            break leader;
        }
    };
    // The remaining voter. Isolating it lets the second leader replicate only to the learner, S4.
    let third = (1..=3).find(|id| ![first, second].contains(id)).unwrap();
    world.main_mut().act(&Action::Isolate(third)).unwrap();
    run_micros(&mut world, 1_000_000);
    world.main_mut().act(&Action::Crash(second)).unwrap();
    let last = |id: u64| world.main().raft(id).unwrap().view().last();
    // The learner S4 now has the newest log of the running nodes.
    assert!(last(third) < last(first) && last(first) < last(4));
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}
