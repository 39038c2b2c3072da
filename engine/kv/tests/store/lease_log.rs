//! The lease log, which decides whether a shared lease is alive.

use crate::Log;
use raftwerk_kv::LeaseStep::{self, Expire, Renew, Revoke};
use raftwerk_kv::{Command, CommandResult, ImportStep, MAX_LEASE_RECORDS, SharedLease, Store};

impl Log {
    /// Returns whether the step succeeded for all leases. Checks the snapshot afterwards.
    fn update(&mut self, step: LeaseStep, ids: impl IntoIterator<Item = i64>) -> bool {
        let leases = ids
            .into_iter()
            .map(|id| SharedLease { id, mark: 5 })
            .collect();
        let result = self.submit(Command::SharedLeases { step, leases });
        assert!(Store::decode(&self.store.encode()).as_ref() == Ok(&self.store));
        matches!(
            result,
            CommandResult::Compared {
                succeeded: true,
                ..
            }
        )
    }
}

#[test]
fn an_ended_lease_is_never_renewed() {
    for end in [Revoke, Expire { seen: 1 }] {
        let mut log = Log::default();
        assert!(log.update(Renew, [7]) && log.update(end, [7]));
        assert!(!log.update(Renew, [7]) && log.update(Renew, [8]));
    }
}

/// Lease 7 is renewed twice, which appends records 1 and 2 to the lease log. `seen` is the last
/// record that the proposer of the expiry had read.
#[test]
fn an_expiry_that_has_missed_a_renewal_fails() {
    let mut log = Log::default();
    assert!(log.update(Renew, [7, 7]));
    assert!(!log.update(Expire { seen: 1 }, [7]));
    assert!(log.update(Expire { seen: 2 }, [7]));
}

/// The lease log overflows, and drops its oldest record: the renewal of lease 1. The proposer of
/// the expiry has read no record, so the expiry must still fail.
#[test]
fn a_truncated_renewal_still_prevents_an_expiry() {
    let mut log = Log::default();
    log.update(Renew, (1..).take(MAX_LEASE_RECORDS + 1));
    assert_eq!(
        log.store.lease_log().unwrap().after(0).len(),
        MAX_LEASE_RECORDS
    );
    assert!(!log.update(Expire { seen: 0 }, [1]));
}

/// A backup may hold a lease that has ended since, and a restore brings it back to life.
#[test]
fn a_restore_forgets_which_leases_have_ended() {
    let mut log = Log::default();
    let step = ImportStep::Begin;
    log.update(Revoke, [7]);
    log.submit(Command::Import { id: 1, step });
    assert!(log.update(Renew, [7]));
}
