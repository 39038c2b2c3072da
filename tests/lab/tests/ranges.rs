//! Reads through nodes with stale range maps.

use raftwerk_lab::Readers;
use raftwerk_lab::runner::{CheckError, Streams};
use raftwerk_sim::Setup;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::RangeChange;

/// Five nodes, of which 1 to 3 hold a range. Node 3 leads neither group, and is partitioned from
/// the rest.
fn with_node_3_cut_off() -> Cluster {
    let with_seed = |seed| {
        let mut setup = Setup::playground(5, seed);
        setup.clients = Readers::CLIENTS;
        setup.switches.lease_reads = true;
        let zones = 0;
        let mut cluster = Cluster::new(setup, zones);
        // The range (shard) `r` holds the keys from `a` up to `g`.
        cluster.act_when_idle(vec![Event::add("r", "a", "g")]);
        cluster.act_when_idle(vec![Event::CutOff(vec![NodeId(3)])]);
        cluster
    };
    let found = (0..)
        .map(with_seed)
        .find(|cluster| cluster.view().leader != Some(NodeId(3)));
    found.expect("some seed has another leader")
}

#[derive(Debug, PartialEq, Eq)]
struct ReadCounts {
    completed: u64,
    redirected: u64,
}

/// Writes a key through node 1, and reads it through node 3, which has an outdated range map (the table
/// that routes keys to Raft groups).
fn write_and_read(
    mut cluster: Cluster,
    key: &str,
    mode: &'static ReadMode,
) -> Result<ReadCounts, CheckError> {
    let is_current = |cluster: &Cluster| cluster.view_of(NodeId(1)).map == *cluster.map();
    cluster.wait("node 1 does not learn the map", &is_current)?;
    let node = 1;
    let key = key.to_string();
    cluster.act(Event::Write {
        node: NodeId(node),
        key: key.clone(),
    })?;
    // `wait` runs the cluster until the condition holds. The text is the error if it never does.
    cluster.wait("no write", &|cluster| cluster.acked_write(&key).is_some())?;
    // Node 3 is still part of the cluster, but has missed the latest map.
    assert!(cluster.view_of(NodeId(3)).map.generation < cluster.map().generation);
    assert!(cluster.nodes().any(|(id, _)| id == NodeId(3)));
    // `Readers` performs the read, and returns an error if the result is stale or misrouted.
    let seed = 0;
    let mut readers = Readers::new(&mut Streams::new(seed), std::slice::from_ref(mode));
    readers.begin(&mut cluster, NodeId(3), key);
    readers.wait(&mut cluster)?;
    Ok(ReadCounts {
        completed: readers.completed,
        redirected: readers.redirected,
    })
}

/// Adds a range while node 3 is partitioned, so that its map routes the key to the wrong group.
fn read_with_stale_map(mode: &'static ReadMode) -> Result<ReadCounts, CheckError> {
    let mut cluster = with_node_3_cut_off();
    // The new range `s` holds the keys from `g` up to `m`, which include `hat`.
    cluster.act(Event::add("s", "g", "m"))?;
    cluster.wait("no range", &|cluster| cluster.map().ranges.len() == 2)?;
    write_and_read(cluster, "hat", mode)
}

/// Moves node 3's replica away while it is partitioned, so that it still runs an outdated replica.
fn read_at_a_retired_replica(mode: &'static ReadMode) -> Result<ReadCounts, CheckError> {
    let mut cluster = with_node_3_cut_off();
    let name = "r".into();
    let from = 3;
    let to = 4;
    cluster.act(Event::Change(RangeChange::Move {
        name,
        from: NodeId(from),
        to: NodeId(to),
    }))?;
    cluster.wait("no move", &|cluster| {
        cluster.map().ranges[0].has_retired(ReplicaId(3))
    })?;
    // Node 3 has not learned of the move, and still runs its replica of the range (group 1).
    assert!(cluster.group(GroupId(1)).raft(3).is_some());
    write_and_read(cluster, "cat", mode)
}

#[test]
fn stale_map_read_finds_the_newest_value() {
    for mode in ReadMode::ALL
        .iter()
        .filter(|mode| **mode != ReadMode::Stale)
    {
        // Node 3's outdated map sends the read to the wrong group, which redirects it.
        let redirected_once = ReadCounts {
            completed: 1,
            redirected: 1,
        };
        assert_eq!(read_with_stale_map(mode), Ok(redirected_once));
        // Here only a replica has moved, so the outdated map still names the right group.
        let not_redirected = ReadCounts {
            completed: 1,
            redirected: 0,
        };
        assert_eq!(read_at_a_retired_replica(mode), Ok(not_redirected));
    }
}

/// Control test: `Readers` requires linearizable results. Given the stale read mode, it must report
/// a read from the wrong group, and a read from a replica that has been moved away.
#[test]
fn misrouted_and_stale_reads_are_detected() {
    let violation = read_with_stale_map(&ReadMode::Stale)
        .unwrap_err()
        .to_string();
    assert!(violation.contains("is misrouted"), "{violation}");
    let violation = read_at_a_retired_replica(&ReadMode::Stale)
        .unwrap_err()
        .to_string();
    assert!(violation.contains("is stale"), "{violation}");
}
