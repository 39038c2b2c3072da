//! Helpers for sharded clusters. The `sweeps` target shares this module.

use raftwerk_sim::Setup;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::RangeChange;
use std::ops::Range;

/// The Raft group of the second range.
pub const GROUP_OF_S: GroupId = GroupId(2);

pub const NO_ZONES: u64 = 0;

pub fn create_range(name: &str, keys: Range<&str>) -> Event {
    Event::add(name, keys.start, keys.end)
}

/// Sets the rate of random writes.
pub fn writes_per_million_ticks(writes: u32) -> Event {
    Event::Load(writes)
}

pub fn act(cluster: &mut Cluster, event: Event) {
    assert_eq!(cluster.act(event), Ok(()));
}

#[track_caller]
pub fn run_until(cluster: &mut Cluster, condition: impl Fn(&Cluster) -> bool) {
    assert!(
        cluster.run_until(&condition),
        "{:?} {:?}",
        cluster.violation(),
        cluster.view()
    );
}

pub fn ticks(cluster: &mut Cluster, count: u64) {
    (0..count).for_each(|_| cluster.tick());
}

/// Five nodes. Range "r" (keys "a" to "g") is Raft group 1, with replicas on nodes 1 to 3 and a
/// snapshot of many chunks. Node 4 does not lead group 0, which stores the routing table.
pub fn loaded_cluster() -> Cluster {
    let with_seed = |seed| {
        let mut setup = Setup::playground(5, seed);
        setup.snapshots.chunk_bytes = 16;
        let mut cluster = Cluster::new(setup, NO_ZONES);
        // Write on every tick until the range has enough data, and then stop.
        cluster.act_when_idle(vec![
            create_range("r", "a".."g"),
            writes_per_million_ticks(1_000_000),
        ]);
        run_until(&mut cluster, |cluster| cluster.totals().written > 200);
        cluster.act_when_idle(vec![writes_per_million_ticks(0)]);
        ticks(&mut cluster, 10);
        cluster
    };
    (0..)
        .map(with_seed)
        .find(|cluster| cluster.view().leader != Some(NodeId(4)))
        .expect("some seed has another leader")
}

/// Moves the replica of range "r" from node 3 to node 4, where it gets replica ID 4.
pub fn move_to_4() -> Event {
    Event::Change(RangeChange::Move {
        name: "r".into(),
        from: NodeId(3),
        to: NodeId(4),
    })
}
