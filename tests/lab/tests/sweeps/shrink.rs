//! Random single-group runs replay from their actions, which shrinking relies on.

use raftwerk_lab::runner::Script;
use raftwerk_sim::{Action, History, Setup};

/// Replaying a random run's recorded actions gives the same counters and actions.
#[test]
fn random_faults_replay_as_actions() {
    // Counts of replayed faults and client requests, to show that the test is not vacuous.
    let mut faults = 0;
    let mut requests = 0;
    for seed in 0..60 {
        let first = Script::classic(Setup::random(seed))
            .without("trace")
            .generate(3_000);
        assert_eq!(first.failure(), None);
        let second = first.script.run();
        for name in [
            "raft.elections",
            "raft.commits",
            "clients.responses",
            "clients.unknown_outcomes",
            "run.microseconds",
        ] {
            assert_eq!(
                second.counters.get(name),
                first.counters.get(name),
                "seed {seed}: {name}"
            );
        }
        let [run, replayed] = [&first, &second].map(|outcome| outcome.playground_run().unwrap());
        // The replay must perform the original actions in the same order. It may skip only the kinds
        // below, which a node can reject or which can already be in effect.
        let mut replayed_actions = replayed.actions.iter().peekable();
        for timed in &run.actions {
            let is_admin_request = matches!(
                timed.action,
                Action::Transfer { .. } | Action::Reconfigure { .. }
            );
            let is_timeout = matches!(timed.action, Action::TimeOut(_));
            let is_stall = matches!(timed.action, Action::StallDisk(_) | Action::ResumeDisk(_));
            let is_disk_failure = matches!(timed.action, Action::FailDisk(_));
            let may_be_skipped = is_admin_request || is_timeout || is_stall || is_disk_failure;
            let is_replayed = replayed_actions.next_if_eq(&timed).is_some();
            assert!(
                is_replayed || may_be_skipped,
                "seed {seed}: {timed:?} {:?}",
                replayed_actions.peek()
            );
        }
        assert_eq!(replayed_actions.next(), None, "seed {seed}");
        // The web UI's player (`History`) must end in the same state, after the actions that end all
        // faults.
        let history = History::of_run(&replayed);
        assert_eq!(history.hash(), second.hash, "seed {seed}");
        let is_request = |action: &Action| matches!(action, Action::Request { .. });
        let client_requests = run
            .actions
            .iter()
            .filter(|timed| is_request(&timed.action))
            .count();
        faults = faults + run.actions.len() - client_requests;
        requests += client_requests;
    }
    assert!(faults > 500 && requests > 1_000, "{faults} {requests}");
}
