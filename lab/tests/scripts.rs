//! The regression scripts in `lab/scripts`, and the recording, parsing and shrinking of scripts.

use raftwerk_lab::profiles::{CLUSTER_PROFILES, ClusterProfile, plugin};
use raftwerk_lab::runner::{Context, Outcome, Plugin, Script, same_failure};
use raftwerk_sim::Setup;
use raftwerk_sim::ranges::{Cluster, Event, TICK};
use raftwerk_wire::view::NodeCondition::Frozen;
use std::fs;

#[test]
fn regression_scripts_pass_and_reach_their_counters() {
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts")).unwrap() {
        let path = file.unwrap().path();
        let script: Script = fs::read_to_string(&path).unwrap().parse().unwrap();
        assert!(!script.expected.is_empty(), "{path:?} has no `expect` line");
        assert_eq!(script.run().violation, None, "{path:?}");
    }
}

#[test]
fn a_recorded_script_replays_its_run_exactly() {
    let state = |it: Outcome| {
        let counts = Vec::from_iter(
            it.cluster
                .groups()
                .map(|group| it.cluster.world(group).counts()),
        );
        (it.script.to_string(), it.cluster.now(), counts, it.counters)
    };
    for profile in CLUSTER_PROFILES {
        for seed in 0..3 {
            let outcome = profile.run(seed);
            let script: Script = outcome.script.to_string().parse().unwrap();
            assert_eq!(state(script.run()), state(outcome));
        }
    }
}

/// Pauses and resumes nodes, and panics when nodes 1 and 3 are both paused.
struct Fragile;

impl Plugin for Fragile {
    fn actions(&mut self, cx: &Context) -> Vec<Event> {
        let tick = cx.cluster.now() / TICK;
        let node = tick / 2 % 3 + 1;
        vec![if tick < 100 && tick % 2 == 1 {
            Event::Start(node)
        } else {
            Event::Freeze(node)
        }]
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        let is_paused = |id| cx.cluster.nodes().any(|it| it == (id, Frozen));
        assert!(
            !is_paused(1) || !is_paused(3),
            "both paused at {}",
            cx.cluster.now()
        );
        Ok(())
    }
}

struct Unrelated;

impl Plugin for Unrelated {}

#[test]
fn a_failure_shrinks_to_its_cause() {
    static PROFILE: ClusterProfile = ClusterProfile {
        name: "fragile",
        about: "",
        cluster: |seed| Cluster::new(Setup::playground(3, seed), 0),
        opening: &[],
        plugins: &[
            plugin("unrelated", |_| Box::new(Unrelated)),
            plugin("fragile", |_| Box::new(Fragile)),
        ],
    };
    let outcome = PROFILE.run(0);
    let violation = outcome.violation.unwrap();
    assert!(violation.contains("both paused") && outcome.script.actions.len() > 90);
    assert!(!same_failure(&violation, "Panic, index out of bounds"));
    let fails = |it: &Outcome| it.violation.iter().any(|it| same_failure(it, &violation));
    let script = outcome.script.shrink(200, &fails);
    assert!(fails(&script.run()));
    assert_eq!((script.actions.len(), script.plugins), (2, vec!["fragile"]));
}

#[cfg(feature = "sabotage")]
#[test]
fn a_migration_bug_shrinks_to_a_short_script() {
    let _active = raftwerk_lab::sabotage::Mutant::named("keys-old-revision")
        .unwrap()
        .activate();
    let mixed = CLUSTER_PROFILES
        .iter()
        .find(|it| it.name == "mixed")
        .unwrap();
    let fails = |it: &Outcome| {
        it.violation
            .iter()
            .any(|it| it.contains("revision that falls"))
    };
    let mut outcomes = (0..50).map(|seed| mixed.run(seed));
    let long = outcomes
        .find(|it| fails(it) && it.script.actions.len() > 12)
        .unwrap()
        .script;
    let short = long.shrink(100, &fails);
    println!("{} actions shrink to:\n{short}", long.actions.len());
    assert!(short.actions.len() <= 5 && fails(&short.run()));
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
        let error = text.parse::<Script>().err().unwrap();
        assert!(error.contains(message), "{error}");
    }
}
