//! Many groups on few nodes.

use raftwerk_lab::fleet::Fleet;

#[test]
fn a_thousand_idle_groups_send_only_heartbeats() {
    let traffic = Fleet::new(5, 1_000).unwrap().idle();
    // Twenty times a second, two heartbeats and two answers, and nothing else.
    assert!(
        (78_000..=82_000).contains(&traffic.messages),
        "{}",
        traffic.messages
    );
}

#[test]
fn a_dead_node_costs_one_move_for_each_of_its_replicas() {
    let mut fleet = Fleet::new(10, 100).unwrap();
    let leaders = fleet.kill(1).unwrap();
    assert!(leaders.groups > 0 && leaders.time < 3_000_000);
    assert_eq!(fleet.evacuate(1).unwrap().groups, 30);
}
