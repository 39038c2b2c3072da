//! Granting and revoking leases.

use raftwerk_kv::{
    Command, CommandError, CommandResult, MAX_LEASE_SECONDS, Operation, Put, StoreError,
};

use super::empty_store;
use crate::NO_LIMIT;

/// Revoking a lease deletes its keys in key order, at one revision. Unknown leases are ignored.
#[test]
fn a_lease_ends_with_its_keys_in_one_revision() {
    let mut log = empty_store();
    for lease in [3, -4] {
        log.submit(Command::GrantLease { lease, seconds: 9 });
    }
    for (key, lease) in [("c", 3), ("a", 3), ("b", -4), ("d", 0)] {
        let mut put = Put::new(key, "1");
        put.lease = Some(lease);
        log.run(vec![Operation::Put(put)]);
    }
    // Lease 8 does not exist. The four puts were revisions 2 to 5.
    let count = 1;
    let revision = 6;
    let leases = vec![3, 8];
    let revoked = log.submit(Command::RevokeLeases { leases });
    assert_eq!(revoked, CommandResult::LeasesRevoked { count, revision });
    let events = log.store.changes_after(5, NO_LIMIT).unwrap().items;
    let keys: Vec<&[u8]> = events.iter().map(|event| &event.key()[..]).collect();
    assert_eq!(keys, [b"a", b"c"]);
    assert_eq!(log.store.keys(), 2);
    let again = log.submit(Command::RevokeLeases { leases: vec![3] });
    assert_eq!(again, CommandResult::LeasesRevoked { count: 0, revision });
}

/// A grant takes any unused ID, or picks one if given 0. Its TTL must be in range.
#[test]
fn grant_takes_or_picks_an_unused_id() {
    let mut log = empty_store();
    let grant = |lease| Command::GrantLease { lease, seconds: 9 };
    let granted = |lease| CommandResult::LeaseGranted { lease, revision: 1 };
    // The store uses the log index as the ID, unless a client has taken it. These grants are
    // entries 2 to 5.
    assert_eq!(log.submit(grant(0)), granted(2));
    assert_eq!(log.submit(grant(-5)), granted(-5));
    assert_eq!(log.submit(grant(5)), granted(5));
    assert_eq!(log.submit(grant(0)), granted(6));
    let duplicate = CommandResult::Rejected(StoreError::LeaseExists);
    assert_eq!(log.submit(grant(5)), duplicate);
    let seconds = |seconds| Command::GrantLease { lease: 1, seconds }.validate();
    assert_eq!(seconds(MAX_LEASE_SECONDS), Ok(()));
    for invalid_ttl in [0, MAX_LEASE_SECONDS + 1] {
        assert_eq!(seconds(invalid_ttl), Err(CommandError::BadLeaseTime));
    }
}

/// A key is deleted only with the lease of its latest put.
#[test]
fn a_key_that_moved_to_another_lease_survives() {
    let mut log = empty_store();
    for lease in [1, 2] {
        log.submit(Command::GrantLease { lease, seconds: 9 });
        let mut put = Put::new("x", "1");
        put.lease = Some(lease);
        log.run(vec![Operation::Put(put)]);
    }
    log.submit(Command::RevokeLeases { leases: vec![1] });
    assert_eq!(log.store.get(b"x").unwrap().lease, 2);
    log.submit(Command::RevokeLeases { leases: vec![2] });
    assert_eq!(log.store.get(b"x"), None);
}
