//! Runs with transactions, so that stores and snapshots hold MVCC history.

use raftwerk_lab::runner::Script;
use raftwerk_sim::Setup;

#[test]
fn transactions_are_linearizable_under_faults() {
    let mut installed = 0;
    for seed in 0..12 {
        let mut setup = Setup::random(seed);
        // Send each compare-and-set as a transaction, and give that operation a weight of 8 in the
        // clients' random mix.
        setup.workload.transactions = true;
        setup.workload.compare = 8;
        let outcome = Script::classic(setup).generate(6_000);
        assert_eq!(outcome.failure(), None, "seed {seed}");
        assert!(outcome.counters.get("raft.commits") > 0, "seed {seed}");
        installed += outcome.counters.get("snapshots.installed");
    }
    assert!(installed > 0, "no snapshot was received");
}
