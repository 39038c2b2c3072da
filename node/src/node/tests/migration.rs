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
