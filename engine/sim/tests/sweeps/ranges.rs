//! Sharded clusters, with a fault at many different times.

use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ids::NodeId;

use crate::sharded::{GROUP_OF_S, act, create_range, loaded_cluster, move_to_4, run_until, ticks};

/// After a power cut, a node may restart with a routing table (the map) from before a range was
/// created, although it already has a replica of that range. The node must keep the replica's term
/// and vote. If it destroyed and recreated the replica, the replica could vote twice in one term.
#[test]
fn hard_state_survives_power_cut_during_range_change() {
    // Cut the power at varying times after the new range appears. A run is dangerous if a
    // replica has voted and the restarted cluster's map lacks its range.
    let mut dangerous_runs = 0;
    for delay_ticks in 0..30 {
        let mut cluster = loaded_cluster();
        cluster.act_when_idle(vec![create_range("s", "g".."m"), move_to_4()]);
        run_until(&mut cluster, |cluster| cluster.map().ranges.len() == 2);
        ticks(&mut cluster, delay_ticks);
        // The durable term and vote of each replica of the new range.
        let hard_states = |cluster: &Cluster| {
            [1, 2, 3].map(|id| {
                cluster
                    .group(GROUP_OF_S)
                    .raft(id)
                    .map(|raft| raft.view().hard_state_on_disk())
            })
        };
        let before = hard_states(&cluster);
        (1..=5).for_each(|node| act(&mut cluster, Event::Crash(NodeId(node))));
        cluster.heal();
        cluster.tick();
        let has_older_map = cluster.view().map.ranges.len() < 2;
        // A replica does not start until its node's map has its range again.
        run_until(&mut cluster, |cluster| {
            hard_states(cluster).iter().all(Option::is_some)
        });
        for (before, after) in before.iter().zip(hard_states(&cluster)) {
            // Requests for votes that were in flight may have arrived since.
            let before = before.unwrap_or_default();
            let after = after.unwrap_or_default();
            let same_vote = before.vote.is_none() || before.vote == after.vote;
            assert!(after.term > before.term || (after.term == before.term && same_vote));
        }
        let has_voted = before.iter().flatten().any(|state| state.vote.is_some());
        dangerous_runs += u64::from(has_voted && has_older_map);
        cluster.finish().unwrap();
    }
    assert!(
        dangerous_runs > 0,
        "no run had a vote in a range that was missing from the map after the restart"
    );
}
