//! The recording, parsing and shrinking of scripts.

use raftwerk_kv::Capacities;
use raftwerk_kv::Command;
use raftwerk_lab::profiles::{Driver, Profile, plugin};
use raftwerk_lab::runner::{CheckError, Context, Plugin, Script};
use raftwerk_sim::Setup;
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::view::NodeCondition::Frozen;

#[test]
fn a_short_run_passes_and_its_script_replays_it() {
    for name in ["mixed", "service"] {
        let outcome = Profile::named(name).unwrap().script(1).generate(2_000);
        assert_eq!(outcome.failure(), None, "{name}");
        let script: Script = outcome.script.to_string().parse().unwrap();
        assert_eq!(script.run().hash, outcome.hash, "{name}");
    }
}

#[test]
fn scripts_record_adaptive_timeouts() {
    for (text, expected) in [
        ("mixed\nseed 3", false),
        ("adaptive-mixed\nseed 3", true),
        ("mixed\nseed 3\ntimeouts adaptive", true),
        ("mixed\ntimeouts adaptive\nseed 3", true),
    ] {
        let script: Script = format!("profile {text}").parse().unwrap();
        assert_eq!(script.setup.adaptive_timeouts, expected, "{text}");
        let printed: Script = script.to_string().parse().unwrap();
        assert_eq!(printed.setup, script.setup, "{text}");
    }
    for invalid in ["", "fixed", "adaptive except 1"] {
        let text = format!("profile mixed\ntimeouts {invalid}");
        assert!(text.parse::<Script>().is_err(), "{invalid}");
    }
}

#[test]
fn scripts_record_small_tables() {
    let profile = Profile::named("mixed").unwrap();
    let is_small = |script: &Script| script.setup.capacities != Capacities::default();
    let small = (0..100)
        .map(|seed| profile.script(seed))
        .find(is_small)
        .unwrap();
    let printed: Script = small.to_string().parse().unwrap();
    assert_eq!(printed.setup, small.setup);
    // A script from before the line existed has the server's capacities, whatever its seed.
    let old = format!("profile mixed\nseed {}", small.setup.seed);
    assert!(!is_small(&old.parse().unwrap()));
    for invalid in [
        "",
        "sessions 1",
        "sessions 0 lease-records 1 migrated-intervals 1",
        "sessions 4097 lease-records 1 migrated-intervals 1",
        "lease-records 1 sessions 1 migrated-intervals 1",
        "sessions 1 lease-records 1 migrated-intervals 1 1",
    ] {
        let text = format!("profile mixed\ncapacities {invalid}");
        assert!(text.parse::<Script>().is_err(), "{invalid}");
    }
}

#[test]
fn new_seeds_have_adaptive_timeouts() {
    for profile in Profile::all().filter(|profile| profile.is_cluster()) {
        let setups = Vec::from_iter((0..100).map(profile.setup));
        assert!(setups.iter().all(|setup| setup.adaptive_timeouts));
    }
}

/// A misdirected write lands at the wrong place on disk. Only the simulator's disk model supports this
/// fault, so it has no effect if the `wal` plug-in replaces that model with the real WAL.
#[test]
fn misdirected_write_applies_only_to_the_modeled_disk() {
    let node = 1;
    // How many records too early the write lands. Even the largest value must survive printing.
    let before = u64::MAX;
    let fault = raftwerk_sim::Action::Misdirect { node, before };
    assert!(fault.to_string().contains(&before.to_string()));
    for (plugins, misdirected_writes) in [("", 1), ("wal", 0)] {
        // `Load 600000` starts a write in 60% of all ticks, and `heal` ends the faults.
        let text =
            format!("profile mixed\nseed 58\nplugins {plugins}\nat 25ms Load 600000\nheal 2000ms");
        let mut script: Script = text.parse().unwrap();
        let fault_at_micros = 1_000_000;
        script
            .actions
            .push((fault_at_micros, Event::Machine(fault.clone())));
        let outcome = script.run();
        assert_eq!(outcome.failure(), None);
        assert_eq!(
            outcome.counters.get("misdirected write"),
            misdirected_writes
        );
    }
}

/// Pauses and resumes nodes, and panics when nodes 1 and 3 are both paused.
struct Fragile;

impl Plugin for Fragile {
    fn actions(&mut self, cx: &Context) -> Vec<Event> {
        let tick = cx.cluster.now() / TICK;
        // Take the three nodes in turn: pause one, and resume it in the next tick. From tick 100
        // on, nodes stay paused.
        let node = tick / 2 % 3 + 1;
        vec![if tick < 100 && tick % 2 == 1 {
            Event::Start(NodeId(node))
        } else {
            Event::Freeze(NodeId(node))
        }]
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let is_paused = |id| cx.cluster.nodes().any(|node| node == (id, Frozen));
        assert!(
            !is_paused(NodeId(1)) || !is_paused(NodeId(3)),
            "both paused at {}",
            cx.cluster.now()
        );
        Ok(())
    }
}

/// Does nothing, so shrinking should remove it.
struct Unrelated;

impl Plugin for Unrelated {}

static FRAGILE: Profile = Profile {
    name: "fragile",
    about: "",
    setup: |seed| Setup {
        // A cluster with ranges, whose nodes have no zones.
        zones: Some(0),
        clients: 3,
        ..Setup::playground(3, seed)
    },
    driver: Driver::Ticks(&[]),
    plugins: &[
        plugin("unrelated", |_| Box::new(Unrelated)),
        plugin("fragile", |_| Box::new(Fragile)),
    ],
};

/// Of over 90 actions and two plug-ins, only the two pauses and the failing plug-in remain.
#[test]
fn a_failure_shrinks_to_its_cause() {
    let seed = 0;
    let mut outcome = FRAGILE.run(seed);
    assert!(
        outcome.failure().unwrap().contains("both paused") && outcome.script.actions.len() > 90
    );
    let max_runs = 200;
    let script = outcome.shrink(max_runs).unwrap().script;
    assert!(script.run().fails_like(&outcome));
    assert_eq!((script.actions.len(), script.plugins), (2, vec!["fragile"]));
    // A failure that the script does not reproduce cannot be shrunk.
    outcome.violation.as_mut().unwrap().detail = "another panic".into();
    assert!(outcome.shrink(max_runs).is_none());
}

/// A profile's opening is a list of steps that run before the random actions. A step returns `None`
/// until the cluster is ready for it, so the one step here never completes.
#[test]
fn an_opening_that_times_out_is_a_violation() {
    static STUCK: Profile = Profile {
        driver: Driver::Ticks(&[|_| None]),
        ..FRAGILE
    };
    assert!(
        STUCK
            .run(0)
            .failure()
            .unwrap()
            .contains("opening step 1 timed out")
    );
}

/// After its faults, a run must make progress with only a majority of the nodes. This script has no
/// fault phase, so that majority must also elect the very first leader.
#[test]
fn a_majority_must_elect_the_first_leader() {
    let outcome = FRAGILE.script(0).run();
    assert_eq!(outcome.counters.get("run.commits_before_healing"), 0);
    assert_eq!(outcome.counters.get("liveness.majority_only"), 1);
}

#[cfg(feature = "mutants")]
mod mutants {
    use super::*;
    use raftwerk_lab::mutation::Mutant;
    use raftwerk_lab::runner::Outcome;

    #[test]
    fn a_migration_bug_shrinks_to_a_short_script() {
        let _active = Mutant::named("keys-old-revision").unwrap().activate();
        let fails = |outcome: &Outcome| {
            outcome
                .failure()
                .is_some_and(|failure| failure.contains("revision that falls"))
        };
        let mut outcomes = (0..50).map(|seed| Profile::named("mixed").unwrap().run(seed));
        let long = outcomes.find(|outcome| fails(outcome) && outcome.script.actions.len() > 12);
        let short = long.unwrap().shrink(100).unwrap().script;
        assert!(short.actions.len() <= 5 && fails(&short.run()), "{short}");
    }
}

/// Deletes `j0` from its new range behind the clients' backs. Each group's own history stays
/// linearizable.
struct KeyLoss;

impl Plugin for KeyLoss {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        if cx.cluster.now() == 10_000_000 {
            let delete = Command::Delete {
                key: "j0".as_bytes().into(),
            };
            let range_group = 1;
            let client = 4;
            let replica = 1;
            // A label that starts with `#` keeps the command out of the recorded history.
            cx.cluster
                .group_mut(GroupId(range_group))
                .submit(client, replica, "#", delete);
        }
        Ok(())
    }
}

/// Disables the `ledger` plug-in, so that only the linearizability checker can notice the lost key.
#[test]
fn linearizability_is_checked_across_a_migration() {
    let text = r#"profile migrations
        seed 3
        at 2000ms Write {"node":1,"key":"j0"}
        at 4000ms Change {"do":"add","name":"p","from":"j","to":"n"}
        heal 13000ms
        expect migrations.completed"#;
    let mut script = text.parse::<Script>().unwrap().without("ledger");
    assert_eq!(script.run().failure(), None);
    // Add the plug-in that deletes the key at 10 s, and write the key again at 12 s.
    let plugins = [
        script.profile.plugins,
        &[plugin("key-loss", |_| Box::new(KeyLoss))],
    ]
    .concat();
    script.profile = Box::leak(Box::new(Profile {
        plugins: plugins.leak(),
        ..*script.profile
    }));
    script.plugins.push("key-loss");
    let node = 1;
    let key = "j0".into();
    script.actions.push((
        12_000_000,
        Event::Write {
            node: NodeId(node),
            key,
        },
    ));
    let failure = script.run().failure().unwrap();
    assert!(failure.starts_with("Linearizable history"), "{failure}");
}

#[test]
fn invalid_scripts_are_explained() {
    for (text, message) in [
        ("", "must start with `profile"),
        ("profile classic", "not a cluster profile"),
        ("profile mixed\n\nseed x", "line 3: invalid seed"),
        ("profile mixed\nplugins x", "unknown plug-in `x`"),
        ("profile mixed\nat 5ms Explode 1", "invalid action"),
        ("profile mixed\nat 5ms Join\nheal 4ms", "a time from 5ms"),
        ("profile mixed\nheal 3600001ms", "to 3600000ms"),
        ("profile mixed\nCrash 1", "found `Crash`"),
    ] {
        let error = text.parse::<Script>().err().unwrap().to_string();
        assert!(error.contains(message), "{error}");
    }
}
