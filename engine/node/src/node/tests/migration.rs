//! What key migrations do to revisions and leases, and why they abort.

use super::*;
use raftwerk_kv::{LeaseStep, Operation, Put, SharedLease, Transaction};
use raftwerk_wire::ids::GroupId;
use std::assert_matches;

/// Adds range `r` (group 1), which takes all keys from `m` on out of `main`.
fn add_range() -> RangeChange {
    let name = "r".into();
    let from = "m".into();
    let to = String::new();
    RangeChange::Add { name, from, to }
}

impl Cluster {
    fn write_to(&mut self, group: GroupId, command: Command) -> CommandResult {
        self.start_write(0, group, command);
        self.next_result().unwrap()
    }

    /// Lease 7 has the key `a`, and the key `n` in the interval of [`add_range`].
    fn with_lease_of_seconds(seconds: u64) -> Cluster {
        let mut cluster = Cluster::new();
        cluster.write_to(MAIN, Command::GrantLease { lease: 7, seconds });
        let put = |key| {
            Operation::Put(Put {
                lease: Some(7),
                ..Put::new(key, "")
            })
        };
        let puts = Transaction {
            success: vec![put("a"), put("n")],
            ..Transaction::default()
        };
        cluster.write_to(MAIN, Command::Transaction(puts));
        cluster
    }

    /// Records a renewal or the end of a shared lease in `main`. Returns false if that is refused,
    /// for example because the lease has already ended.
    fn append_to_lease_log(&mut self, step: LeaseStep, lease: SharedLease) -> bool {
        let leases = vec![lease];
        let result = self.write_to(MAIN, Command::SharedLeases { step, leases });
        matches!(
            result,
            CommandResult::Compared {
                succeeded: true,
                ..
            }
        )
    }

    /// The identity of lease 7, once a migration has copied it to another group.
    fn shared_lease(&self) -> Option<SharedLease> {
        self.nodes[0][MAIN].store().shared_lease(7)
    }

    /// The key counts of `main` and range 1.
    fn key_counts(&self) -> [usize; 2] {
        [MAIN, GroupId(1)].map(|group| self.nodes[0][group].store().keys())
    }

    fn leader_of(&self, group: GroupId) -> Option<usize> {
        let role = |node_index: &usize| self.nodes[*node_index][group].raft().view().role();
        (0..3).find(|node_index| role(node_index) == raftwerk_core::trace::Role::Leader)
    }

    /// Tries to merge range `r` back into `main`, and returns the reason why the merge was aborted.
    fn removal_abort_reason(&mut self) -> String {
        self.change_ranges(0, RangeChange::Remove { name: "r".into() });
        self.nodes[0].view().map.last_abort().unwrap().to_string()
    }
}

#[test]
fn empty_range_starts_above_main_revision() {
    let mut cluster = Cluster::new();
    cluster.write_to(MAIN, Command::put("n", ""));
    cluster.write_to(MAIN, Command::delete("n"));
    cluster.change_ranges(0, add_range());
    // `main` is at revision 3, so the first write to the new range (group 1) must be above that.
    let result = cluster.write_to(GroupId(1), Command::put("n", ""));
    assert_matches!(result, CommandResult::Put { revision: 4.., .. });
}

/// The migration leaves lease 7 (TTL 2 s) with one key in `main` and one in range 1. Renewals in
/// `main` keep both keys, and both expire once the renewals stop.
#[test]
fn renewals_in_main_keep_all_copies_alive_until_they_stop() {
    let mut cluster = Cluster::with_lease_of_seconds(2);
    cluster.change_ranges(0, add_range());
    let lease = cluster.shared_lease().unwrap();
    for _ in 0..3 {
        let next = cluster.now + Span::millis(1_800);
        assert!(cluster.append_to_lease_log(LeaseStep::Renew, lease));
        cluster.run_until(|cluster| cluster.now >= next);
        assert_eq!(cluster.key_counts(), [1, 1]);
    }
    let end = cluster.now + Span::millis(500);
    cluster.run_until(|cluster| cluster.key_counts() == [0, 0]);
    assert!(cluster.now < end && !cluster.append_to_lease_log(LeaseStep::Renew, lease));
}

/// Lease 7 has one key in `main` and one in range 1, and is renewed through `main`. While `main`
/// has no leader, neither key may expire. The cases put the lease's deadline before, around and
/// after the time at which the nodes notice the outage. `changes_leader` also moves the leadership
/// of range 1 afterwards.
#[test]
fn a_shared_lease_gets_a_full_ttl_after_an_outage_of_main() {
    for (is_renewed, changes_leader) in [(false, false), (false, true), (true, false)] {
        // How long the lease has run when the outage begins, and how long the outage lasts, in
        // milliseconds. The TTL is two seconds.
        for (lease_age, outage) in [(500, 3_000), (1_500, 800), (1_750, 600)] {
            let mut cluster = Cluster::with_lease_of_seconds(2);
            let mut start = cluster.now;
            cluster.change_ranges(0, add_range());
            if is_renewed {
                assert!(
                    cluster.append_to_lease_log(LeaseStep::Renew, cluster.shared_lease().unwrap())
                );
                start = cluster.now;
            }
            cluster.run_until(|cluster| cluster.now >= start + Span::millis(lease_age));
            cluster.isolated_group = Some(MAIN);
            cluster.run_for_millis(outage);
            cluster.isolated_group = None;
            cluster.run_until(|cluster| cluster.leader_of(MAIN).is_some());
            // Both keys must survive almost a full TTL after the outage, and expire soon
            // afterwards.
            let end = cluster.now + Span::millis(1_990);
            if changes_leader {
                let transfer = ReplicaRequest::Admin(crate::request::AdminRequest::Transfer(None));
                cluster.call(
                    cluster.leader_of(GroupId(1)).unwrap(),
                    Call::direct(GroupId(1), transfer),
                );
            }
            cluster.run_until(|cluster| cluster.now >= end);
            assert_eq!(
                cluster.key_counts(),
                [1, 1],
                "{is_renewed} {changes_leader} {lease_age}"
            );
            cluster.run_for_millis(500);
            assert_eq!(
                cluster.key_counts(),
                [0, 0],
                "{is_renewed} {changes_leader} {lease_age}"
            );
        }
    }
}

/// Lease 7 ends after `main` has begun to migrate one of its keys, but before range 1 has received
/// the key and its copy of the lease. Both keys must be deleted anyway. `nodes[0][1]` is the first
/// node's replica of range 1, and the migration has ID 1.
#[test]
fn a_lease_that_ends_during_a_migration_does_not_come_back() {
    for end in [LeaseStep::Revoke, LeaseStep::Expire { seen: 0 }] {
        let mut cluster = Cluster::with_lease_of_seconds(3_600);
        cluster.nodes[0].change_ranges(cluster.now, add_range(), TestCaller::Client);
        cluster.run_until(|cluster| cluster.shared_lease().is_some());
        let lease = cluster.shared_lease().unwrap();
        assert!(
            cluster.append_to_lease_log(end, lease)
                && !cluster.nodes[0][GroupId(1)].store().has_received(1)
        );
        cluster.run_until(|cluster| {
            cluster.nodes[0][GroupId(1)].store().has_received(1) && cluster.key_counts() == [0, 0]
        });
        assert!(!cluster.append_to_lease_log(LeaseStep::Renew, lease));
    }
}

#[test]
fn abort_names_conflicting_key_or_lease() {
    let mut cluster = Cluster::with_lease_of_seconds(3_600);
    cluster.change_ranges(0, add_range());
    // Range 1 owns the keys from `m` on, so a merge would lose this key.
    cluster.write_to(GroupId(1), Command::put("hidden", ""));
    let reason = cluster.removal_abort_reason();
    assert!(
        reason.contains(r#"r has keys outside its bounds, such as "hidden""#),
        "{reason}"
    );

    cluster.write_to(GroupId(1), Command::delete("hidden"));
    // Range 1 gets leases 20 to 26, and `main` an unrelated lease 24.
    for (group, lease) in (20..27)
        .map(|lease| (GroupId(1), lease))
        .chain([(MAIN, 24)])
    {
        cluster.write_to(
            group,
            Command::GrantLease {
                lease,
                seconds: 3_600,
            },
        );
    }
    let reason = cluster.removal_abort_reason();
    assert!(reason.contains("the same id, 24;"), "{reason}");
}
