//! The server's replica comparison finds a replica that runs a mutant.

#![cfg(feature = "mutants")]

use raftwerk_kv::{Command, Request, Store, mutants};
use raftwerk_node::comparison::{Divergence, GroupMember};
use raftwerk_wire::ids::ReplicaId;

/// The replicas that are reported after all three restart from a snapshot. Only replica 2 runs the mutant.
fn reported(mutant: Option<&'static str>) -> Vec<u64> {
    let mut store = Store::new();
    for (index, command) in (1..).zip([Command::OpenSession, Command::put("a", "1")]) {
        store.apply(index, 0, &Request::from(command).encode());
    }
    let digests = [1, 2, 3].map(|id| {
        let _active = mutant.filter(|_| id == 2).map(mutants::activate);
        let restarted = Store::decode(&store.encode()).expect("a valid snapshot");
        (id, restarted.content_digest())
    });
    let members = digests.map(|(id, _)| GroupMember {
        id: ReplicaId(id),
        is_voter: true,
        match_index: 2,
    });
    let mut divergence = Divergence::default();
    divergence.update(
        &members,
        &digests.map(|(id, digest)| (ReplicaId(id), digest)).into(),
    );
    assert!(divergence.undecided.is_empty());
    divergence.replicas.iter().map(|id| id.0).collect()
}

/// The mutant drops client sessions when it restores a snapshot, and leaves keys and revisions
/// intact. It runs only on replica 2, which the comparison must report.
#[test]
fn a_replica_that_lost_its_sessions_is_reported() {
    assert_eq!(reported(None), Vec::<u64>::new());
    assert_eq!(reported(Some("s11-no-sessions")), [2]);
}
