//! Scenario files and runs.

use super::{Samples, json};
use raftwerk_sim::{Action, Claim, History, Op, Recording, Run, Setup, TimedAction};
use raftwerk_wire::client::ReadMode;

/// Scenario files.
pub fn scenarios() -> Samples {
    let cold_start = include_bytes!("../../../../static/scenarios/cold-start.json");
    vec![("cold-start", cold_start.to_vec())]
}

/// Saved runs: a playground run with every action, and a randomized simulation.
pub fn runs() -> Samples {
    let key = || "x".to_string();
    let value = key;
    let get = |mode| Op::Get { key: key(), mode };
    let request = |op| Action::Request {
        client: 1,
        node: 2,
        op,
    };
    let cas = Op::CompareAndSet {
        key: key(),
        expect: None,
        value: value(),
    };
    let put = Op::Put {
        key: key(),
        value: value(),
    };
    let all_actions = vec![
        Action::Crash(1),
        Action::Restart(1),
        Action::Freeze(2),
        Action::Thaw(2),
        Action::TimeOut(3),
        Action::StallDisk(3),
        Action::ResumeDisk(3),
        Action::Isolate(4),
        Action::Reconnect(4),
        Action::Cut { from: 1, to: 2 },
        Action::Restore { from: 1, to: 2 },
        Action::Partition(vec![vec![1, 2], vec![3, 4, 5]]),
        Action::Heal,
        Action::Drop(1),
        Action::Deliver(2),
        Action::Duplicate(3),
        Action::Transfer { node: 1, to: None },
        Action::Reconfigure {
            node: 1,
            voters: vec![1, 2, 3],
            learners: vec![4],
        },
        request(put),
        request(get(ReadMode::Follower)),
        request(Op::Delete { key: key() }),
        request(cas),
    ];
    let actions = (0u64..)
        .zip(all_actions)
        .map(|(at, action)| TimedAction { at, action });
    let nodes = 5;
    let seed = 1;
    let manual = Run {
        setup: Setup::playground(nodes, seed),
        actions: actions.collect(),
        until: 1_000,
        claim: None,
    };
    // A randomized run. Its `claim` describes the violation that a replay should reproduce.
    let mut setup = Setup::random(seed);
    setup.disk.volatile_syncs = 3;
    let random = Run {
        setup,
        actions: vec![TimedAction {
            at: 7,
            action: Action::Heal,
        }],
        until: 50_000,
        claim: Some(Claim {
            check: "Election safety".to_string(),
            detail: "two leaders".to_string(),
            event: 12,
            fingerprint: 13,
        }),
    };
    let played = Recording::from(manual.clone());
    let played = History::of(&played).recording();
    // The sample names are those of stored files. `word` stands for a URL token, and `storm` for
    // the randomized run.
    vec![
        ("recording", played.to_file().into_bytes()),
        ("word", manual.to_token().into_bytes()),
        ("storm-word", random.to_token().into_bytes()),
        ("file", json(&manual)),
        ("storm-file", json(&random)),
    ]
}
