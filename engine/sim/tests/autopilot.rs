//! Tests that the autopilot replaces permanently failed voters, and that healing checks this.

use crate::random_run;
use raftwerk_core::NodeId;
use raftwerk_core::autopilot::Policy;
use raftwerk_sim::{Action, Setup, World, heal};

/// S1 to S3 vote, S4 and S5 are spares.
fn setup_with_spares() -> Setup {
    let mut setup = Setup::playground(5, 11);
    setup.learners = 2;
    setup.autopilot = Some(Policy::demo(3));
    setup
}

fn run_micros(world: &mut World, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
    assert_eq!(world.main().violation(), None);
}

fn voters(world: &World) -> Vec<u64> {
    world
        .main()
        .members()
        .voters
        .iter()
        .map(|node| node.0)
        .collect()
}

#[test]
fn failed_voters_are_replaced_while_there_are_spares() {
    for victim in 1..=3 {
        let mut world = World::new(&setup_with_spares());
        run_micros(&mut world, 4_000_000);
        assert_eq!(voters(&world), [1, 2, 3]);
        // Times are in microseconds. The autopilot demotes the dead voter and promotes a spare.
        world.main_mut().act(&Action::Crash(victim)).unwrap();
        run_micros(&mut world, 12_000_000);
        let current = voters(&world);
        assert_eq!(current.len(), 3);
        assert!(!current.contains(&victim), "{current:?}");
        assert!(world.main().members().learners.contains(&NodeId(victim)));
        // The next failed voter is replaced, too.
        let second = current.into_iter().find(|node| *node <= 3).unwrap();
        world.main_mut().act(&Action::Crash(second)).unwrap();
        run_micros(&mut world, 12_000_000);
        let current = voters(&world);
        assert!(
            !current.contains(&second) && !current.contains(&victim),
            "{current:?}"
        );
        // No spare is left: the next node that dies stays a voter.
        let third = current[0];
        world.main_mut().act(&Action::Crash(third)).unwrap();
        run_micros(&mut world, 20_000_000);
        assert_eq!(voters(&world), current);
        heal(&mut world);
        assert_eq!(world.main().violation(), None);
    }
}

#[test]
fn spares_are_promoted_only_to_reach_target() {
    for autopilot in [Some(Policy::demo(3)), None] {
        let mut world = World::new(&Setup {
            autopilot,
            ..setup_with_spares()
        });
        run_micros(&mut world, 20_000_000);
        assert_eq!(voters(&world), [1, 2, 3]);
    }
    let mut world = World::new(&Setup {
        autopilot: Some(Policy::demo(5)),
        ..setup_with_spares()
    });
    run_micros(&mut world, 20_000_000);
    assert_eq!(voters(&world), [1, 2, 3, 4, 5]);
}

/// Healing reports a dead node that stays a voter. Here the policy's timeout exceeds the run.
#[test]
fn healing_detects_unreplaced_voter() {
    let mut setup = setup_with_spares();
    // S2 fails for good after one second. With the normal policy, the autopilot replaces it.
    setup.faults.permanent_failure = 2;
    setup.faults.permanent_failure_at = 1_000_000;
    let mut world = World::new(&setup);
    run_micros(&mut world, 2_000_000);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
    assert!(!world.main().members().is_voter(NodeId(2)));

    // With a policy that waits 50 minutes, S2 stays a voter, which healing must report.
    let slow_policy = Policy {
        dead_after: raftwerk_core::Span::millis(3_000_000),
        ..Policy::demo(3)
    };
    setup.autopilot = Some(slow_policy);
    let mut world = World::new(&setup);
    run_micros(&mut world, 2_000_000);
    heal(&mut world);
    let detail = &world
        .main()
        .violation()
        .expect("healing reports the dead voter")
        .detail;
    assert!(
        detail.contains("permanently failed node is still a voter"),
        "{detail}"
    );
}

#[test]
fn random_runs_with_an_autopilot_pass() {
    let with_autopilot = (0..400).filter(|seed| Setup::random(*seed).autopilot.is_some());
    let seeds = Vec::from_iter(with_autopilot.take(12));
    assert_eq!(seeds.len(), 12, "too few seeds select an autopilot");
    for seed in seeds {
        random_run(seed, 6_000);
    }
}
