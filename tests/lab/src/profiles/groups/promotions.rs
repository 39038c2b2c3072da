//! Interrupted promotions, after which a learner may have to campaign.

use super::availability::{act, await_leader, put, run_for, run_until};
use super::bad_messages;
use raftwerk_sim::{Action, Churn, FaultPlan, Purpose, Setup, Stream, World};

const LEARNER: u64 = 4;

/// Frequent membership changes, and partitions that often leave no stable leader.
pub(super) fn random(seed: u64) -> Setup {
    let mut rng = Stream::new(seed, Purpose::Profile, 5);
    let mut setup = super::reads(seed);
    setup.nodes = rng.within(4, 5);
    setup.learners = setup.nodes - 3;
    // Idle clients leave the run's events to elections.
    setup.clients = 1;
    setup.workload.pause_min = 100_000;
    setup.workload.pause_max = 1_000_000;
    setup.faults = FaultPlan {
        pause_min: 20_000,
        pause_max: rng.between(100_000, 500_000),
        duration_min: 200_000,
        duration_max: rng.between(500_000, 2_000_000),
        max_down: 2,
        target_leader_per_million: 800_000,
        // These are the relative weights of each kind of fault.
        crash: rng.below(4) as u32,
        isolate: 4,
        partition: 4,
        ..FaultPlan::default()
    };
    setup.faults.churn = Churn {
        pause_min: 5_000,
        pause_max: rng.between(20_000, 100_000),
        // These are the relative weights of leadership transfers, and of membership changes that
        // affect one node or several.
        transfer: 0,
        change_one: 4,
        change_many: rng.below(3) as u32,
    };
    setup
}

pub(super) fn one_learner(seed: u64) -> Setup {
    Setup {
        nodes: LEARNER,
        learners: 1,
        ..bad_messages::setup(seed)
    }
}

/// The first leader appends the learner's promotion only to its own log. The second leader
/// replicates its first entry only to the learner, and stays down. A voter must still become
/// leader.
pub(super) fn lost_promotion(world: &mut World) {
    let Some((first, ..)) = await_leader(world) else {
        return;
    };
    put(world, first, "x");
    run_for(world, 1_000_000);
    act(world, Action::Isolate(first));
    let promotion = Action::Reconfigure {
        node: first,
        voters: (1..=LEARNER).collect(),
        learners: Vec::new(),
    };
    act(world, promotion);
    run_for(world, 20_000);
    act(world, Action::Crash(first));

    let timeout = 20 * world.main().setup().timing.election_max.0;
    run_until(world, timeout, |world| {
        world.main().leaders().next().is_some()
    });
    let Some(second) = world.main().leaders().next().map(|id| id.0) else {
        return world
            .main_mut()
            .report_unavailable(format!("no node replaces S{first}"));
    };
    // The voter IDs 1, 2 and 3 add up to 6.
    let third = 6 - first - second;
    // Of the nodes that stay up, only the learner may keep the second leader's entry. So stall the
    // third voter's disk, and crash that voter before its fsync. The learner then has the newest
    // log, and the voters `first` and `third` must still elect a leader without `second`.
    act(world, Action::StallDisk(third));
    run_for(world, 100_000);
    act(world, Action::Crash(second));
    act(world, Action::Crash(third));
    act(world, Action::ResumeDisk(third));
    act(world, Action::Restart(third));
    act(world, Action::Restart(first));
    act(world, Action::Heal);
    run_for(world, timeout);
    if world.main().leaders().all(|id| id.0 == LEARNER) {
        world.main_mut().report_unavailable(format!(
            "S{second} is down, and no voter leads after {timeout} us"
        ));
    }
}
