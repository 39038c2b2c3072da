//! Runs in which clients compare in transactions, so that the stores keep versions, and their
//! snapshots, too.

use raftwerk_lab::{CheckOptions, run_setup};
use raftwerk_sim::Setup;

#[test]
fn transactions_are_linearizable_in_storms() {
    let mut installed = 0;
    for seed in 0..12 {
        let mut setup = Setup::storm(seed);
        setup.workload.transactions = true;
        setup.workload.compare = 8;
        let report = run_setup(&setup, 6_000, &CheckOptions::default());
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.counts.commits > 0, "seed {seed}");
        installed += report.counts.installs;
    }
    assert!(installed > 0, "no snapshot was received");
}

/// In this run a disk reports just when the leader has waited long enough for a new voter: the
/// change of members ends then, not at the next timer. Debug builds of the core check that.
#[test]
fn a_change_of_members_ends_in_time_though_only_a_disk_reports() {
    let mut setup = Setup::storm(371);
    setup.workload.transactions = true;
    setup.workload.compare = 8;
    let report = run_setup(&setup, 10_000, &CheckOptions::default());
    assert_eq!(report.violation, None);
}
