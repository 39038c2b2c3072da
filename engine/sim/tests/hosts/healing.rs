//! The liveness checks accept unusual clusters that do make progress.

use super::{act, run_micros};
use raftwerk_core::NodeId;
use raftwerk_sim::{Action, Op, Setup, World, heal};

#[test]
fn majority_check_reaches_sole_voter_with_highest_id() {
    let mut setup = Setup::playground(5, 1);
    // An operation times out before it has tried every node.
    setup.client_timeouts.operation = 3 * setup.client_timeouts.attempt;
    let mut world = World::new(&setup);
    run_micros(&mut world, 3_000_000);
    let change = Action::Reconfigure {
        node: world.main().newest_leader().unwrap(),
        voters: vec![5],
        learners: vec![1, 2, 3, 4],
    };
    act(&mut world, change);
    run_micros(&mut world, 3_000_000);
    assert_eq!(world.main().members().voters, [NodeId(5)]);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

#[test]
fn slow_store_gets_time_to_replay_its_log() {
    // With `as_server`, some seeds limit how many entries a node applies at a time, and 6 is one of
    // them. Each batch also takes at least 300 ms, so replaying 600 writes is slow. The liveness
    // checks in `heal` must wait for that.
    let mut setup = Setup::playground(3, 6);
    setup.as_server = true;
    setup.switches.snapshots = false;
    setup.host.apply_min = 300_000;
    setup.host.apply_max = 400_000;
    setup.network.delay_min = 1_000;
    setup.network.delay_max = 1_000;
    setup.disk.sync_min = 1_000;
    setup.disk.sync_max = 1_000;
    let mut world = World::new(&setup);
    run_micros(&mut world, 3_000_000);
    let client = 1;
    let node = world.main().newest_leader().unwrap();
    for value in 0..600 {
        let key = "x".to_string();
        let value = value.to_string();
        let op = Op::Put { key, value };
        act(&mut world, Action::Request { client, node, op });
        run_micros(&mut world, 2_000_000);
    }
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}
