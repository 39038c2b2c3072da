//! What key migrations do to revisions and leases, and why they abort.

use super::*;
use raftwerk_kv::{LeaseStep, Operation, Put, SharedLease, Transaction};

fn add() -> RangeChange {
    let (name, from, to) = ("r".into(), "m".into(), String::new());
    RangeChange::Add { name, from, to }
}

impl Rig {
    fn write_to(&mut self, group: u32, command: Command) -> Answer {
        self.begin_write(0, group, command);
        self.answer().unwrap()
    }

    /// Lease 7 has the key `a`, and the key `n` in the interval of [`add`].
    fn with_lease(seconds: u64) -> Rig {
        let mut rig = Rig::new();
        rig.write_to(MAIN, Command::GrantLease { lease: 7, seconds });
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
        rig.write_to(MAIN, Command::Transaction(puts));
        rig
    }

    fn log(&mut self, step: LeaseStep, lease: SharedLease) -> bool {
        let leases = vec![lease];
        let answer = self.write_to(MAIN, Command::SharedLeases { step, leases });
        matches!(
            answer,
            Answer::Compared {
                succeeded: true,
                ..
            }
        )
    }

    fn shared(&self) -> Option<SharedLease> {
        self.nodes[0][MAIN].store().shared_lease(7)
    }

    fn keys(&self) -> [usize; 2] {
        [MAIN, 1].map(|group| self.nodes[0][group].store().keys())
    }

    fn run(&mut self, millis: u64) {
        let end = self.now + Span::millis(millis);
        self.until(|rig| rig.now >= end);
    }

    fn leader_of(&self, group: u32) -> Option<usize> {
        let role = |at: &usize| self.nodes[*at][group].raft().view().role();
        (0..3).find(|at| role(at) == raftwerk_core::trace::Role::Leader)
    }

    fn abort_of_removal(&mut self) -> String {
        self.change(0, RangeChange::Remove { name: "r".into() });
        self.nodes[0].view().map.last_abort().unwrap().to_string()
    }
}

#[test]
fn a_range_over_an_empty_interval_continues_above_the_revision_of_main() {
    let mut rig = Rig::new();
    rig.write_to(MAIN, Command::put("n", ""));
    rig.write_to(MAIN, Command::delete("n"));
    rig.change(0, add());
    let answer = rig.write_to(1, Command::put("n", ""));
    assert!(matches!(answer, Answer::Put { revision: 4.., .. }));
}

#[test]
fn renewals_in_main_keep_all_copies_alive_until_they_stop() {
    let mut rig = Rig::with_lease(2);
    rig.change(0, add());
    let lease = rig.shared().unwrap();
    for _ in 0..3 {
        let next = rig.now + Span::millis(1_800);
        assert!(rig.log(LeaseStep::Renew, lease));
        rig.until(|rig| rig.now >= next);
        assert_eq!(rig.keys(), [1, 1]);
    }
    let end = rig.now + Span::millis(500);
    rig.until(|rig| rig.keys() == [0, 0]);
    assert!(rig.now < end && !rig.log(LeaseStep::Renew, lease));
}

/// The lease's deadline falls before, around and after the time at which the nodes notice the outage.
#[test]
fn a_shared_lease_gets_a_full_ttl_after_an_outage_of_main() {
    for (is_renewed, changes_leader) in [(false, false), (false, true), (true, false)] {
        for (before, outage) in [(500, 3_000), (1_500, 800), (1_750, 600)] {
            let mut rig = Rig::with_lease(2);
            let mut start = rig.now;
            rig.change(0, add());
            if is_renewed {
                assert!(rig.log(LeaseStep::Renew, rig.shared().unwrap()));
                start = rig.now;
            }
            rig.until(|rig| rig.now >= start + Span::millis(before));
            rig.silent_group = Some(MAIN);
            rig.run(outage);
            rig.silent_group = None;
            rig.until(|rig| rig.leader_of(MAIN).is_some());
            let end = rig.now + Span::millis(1_990);
            if changes_leader {
                let transfer = Request::Admin(crate::AdminRequest::Transfer(None));
                rig.call(rig.leader_of(1).unwrap(), Call::direct(1, transfer));
            }
            rig.until(|rig| rig.now >= end);
            assert_eq!(rig.keys(), [1, 1], "{is_renewed} {changes_leader} {before}");
            rig.run(500);
            assert_eq!(rig.keys(), [0, 0], "{is_renewed} {changes_leader} {before}");
        }
    }
}

#[test]
fn a_rejection_from_before_the_upgrade_ends_no_renewed_lease() {
    let mut rig = Rig::with_lease(2);
    rig.change(0, add());
    let (lease, at) = (rig.shared().unwrap(), rig.leader_of(1).unwrap());
    assert!(rig.log(LeaseStep::Renew, lease));
    rig.run(10);
    // The range's leader finds its copy overdue, and has not read the renewal yet.
    let replica = rig.nodes[at].groups[1].replica.as_mut().unwrap();
    let (mut expired, store) = (replica.leases.over(Time::NEVER), replica.store().clone());
    replica.leases.hold_shared(&mut expired, &store);
    let too_old = Failure::Replied(Reply::Write(WriteOutcome::TooOld(3)));
    rig.nodes[at].expiry_ended(rig.now, 1, Some(End::Failed(too_old.into())));
    let replica = rig.nodes[at].groups[1].replica.as_mut().unwrap();
    let mut expired = replica.leases.over(Time::NEVER);
    replica.leases.hold_shared(&mut expired, &store);
    assert!(expired.is_empty(), "only `main` may end it");
    assert!(replica.leases.shared_expiry(&store).is_some());
}

#[test]
fn a_lease_that_ends_during_a_migration_does_not_come_back() {
    for end in [LeaseStep::Revoke, LeaseStep::Expire { seen: 0 }] {
        let mut rig = Rig::with_lease(3_600);
        rig.nodes[0].change_ranges(rig.now, add(), Asker::Client);
        rig.until(|rig| rig.shared().is_some());
        let lease = rig.shared().unwrap();
        assert!(rig.log(end, lease) && !rig.nodes[0][1].store().has_received(1));
        rig.until(|rig| rig.nodes[0][1].store().has_received(1) && rig.keys() == [0, 0]);
        assert!(!rig.log(LeaseStep::Renew, lease));
    }
}

#[test]
fn an_abort_names_the_key_or_lease_in_its_way() {
    let mut rig = Rig::with_lease(3_600);
    rig.change(0, add());
    rig.write_to(1, Command::put("hidden", ""));
    let why = rig.abort_of_removal();
    assert!(
        why.contains(r#"r has keys outside its bounds, such as "hidden""#),
        "{why}"
    );

    rig.write_to(1, Command::delete("hidden"));
    for (group, lease) in (20..27).map(|lease| (1, lease)).chain([(MAIN, 24)]) {
        rig.write_to(
            group,
            Command::GrantLease {
                lease,
                seconds: 3_600,
            },
        );
    }
    let why = rig.abort_of_removal();
    assert!(why.contains("the same id, 24;"), "{why}");
}
