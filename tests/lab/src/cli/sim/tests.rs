//! Tests the report for failing seeds, and that its links replay.

use super::*;
use crate::profiles::{Driver, PluginEntry, plugin};
use crate::runner::{CheckError, Context, Phase, Plugin, Script};
use raftwerk_sim::{History, Run, Setup, URL_FRAGMENT};
use raftwerk_wire::ids::GroupId;

/// The disks lose synced writes.
static LYING: Profile = Profile {
    name: "lying",
    about: "",
    setup: |seed| {
        let mut setup = Setup::random(seed);
        setup.disk.volatile_syncs = 8;
        setup
    },
    driver: Driver::Events,
    plugins: &[],
};

/// The panic is in the profile's driver and not in the simulated cluster, so a replay does not
/// reproduce it.
static PANICKING: Profile = Profile {
    name: "panicking",
    setup: Setup::random,
    driver: Driver::Scenario(|world| {
        while world.main().events() < 400 && world.step() {}
        panic!("the bug");
    }),
    ..LYING
};

fn run_seeds(profile: &'static Profile, seeds: &str) -> (Totals, Vec<String>) {
    let options = Options::parse_from(["sim", "--steps", "6000", "--seeds", seeds]);
    let total = run_batch(
        &options,
        &Batch {
            profile,
            ..options.batches()[0]
        },
    );
    let lines = total.report(&options, profile);
    (total, lines)
}

fn links(lines: &[String]) -> Vec<Run> {
    let links = lines.iter().filter(|line| line.contains(URL_FRAGMENT));
    links
        .map(|line| Run::from_token(line.rsplit(' ').next().unwrap()).unwrap())
        .collect()
}

/// Each failing seed gets a replay command, and a link that replays to the same violation.
#[test]
fn every_failure_has_a_link_and_the_first_is_shrunk() {
    let (total, lines) = run_seeds(&LYING, "8");
    assert!(total.violations > 1 && links(&lines).len() == total.violations);
    // Only the first failure is shrunk. That result follows its description and replay command.
    assert_eq!(
        lines
            .iter()
            .rposition(|line| line.starts_with("  smaller: ")),
        Some(2)
    );
    for (run, failure) in links(&lines).into_iter().zip(total.failures) {
        let seed = failure.script.setup.seed;
        let command =
            format!("  reproduce: cargo xtask sim --profile lying --seed {seed} --steps 6000");
        assert!(lines.contains(&command), "{lines:?}");
        let history = History::of_run(&run);
        let claim = run.claim.unwrap();
        assert_eq!(claim.check, failure.violation.unwrap().check);
        assert_eq!(
            (history.position(), history.fingerprint().into()),
            (claim.event, claim.fingerprint)
        );
    }
}

/// Of 13 failing seeds, only `MAX_REPORTED` (ten) are described. A replay does not reproduce this
/// profile's panic, so their links carry no expected failure (`claim`).
#[test]
fn unreproducible_failures_are_linked_up_to_the_limit() {
    let (total, lines) = run_seeds(&PANICKING, "13");
    assert_eq!(lines[0], "seed 0, event 400: Panic: the bug");
    assert!(lines[2].contains("do not reproduce"), "{lines:?}");
    assert_eq!(lines.last().unwrap(), "and 3 more");
    assert_eq!(total.json()["violations"], 13);
    assert_eq!(links(&lines).len(), MAX_REPORTED);
    for (run, seed) in links(&lines).into_iter().zip(0..) {
        assert_eq!((run.setup.seed, run.claim), (seed, None));
    }
}

#[test]
fn a_panic_is_linked_up_to_the_previous_event() {
    let mut outcome = PANICKING.run(1);
    // Pretend that the panic happened at event 301. The link must then stop at event 300.
    outcome.violation.as_mut().unwrap().event = 301;
    let run = outcome.playground_run().unwrap();
    let history = History::of_run(&run);
    assert_eq!((history.position(), history.end()), (300, 300));
    assert_eq!(
        run.claim.unwrap().fingerprint,
        u64::from(history.fingerprint())
    );
}

#[test]
fn an_inconclusive_run_fails_without_a_violation() {
    let mut total = Totals::default();
    let mut outcome = PANICKING.run(4);
    outcome.violation = None;
    outcome.inconclusive = Some("too hard".into());
    total.add(outcome);
    let lines = total.report(&Options::parse_from(["sim"]), &PANICKING);
    assert_eq!(lines, ["seed 4 is inconclusive: too hard"]);
    assert_eq!(total.json()["searches_cut_off"], 1);
    assert_eq!(total.json()["violations"], 0);
}

/// Fails if node 1 is down in the fault phase.
struct NeedsFirstNode;

impl Plugin for NeedsFirstNode {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        match cx.cluster.group(GroupId(0)).raft(1) {
            None if cx.phase == Phase::Faults => Err("node 1 is down".into()),
            _ => Ok(()),
        }
    }
}

/// Only the crash of node 1 causes the failure, so the saved script must drop the other crash.
#[test]
fn failing_script_is_shrunk_into_a_new_file() {
    static PLUGINS: &[PluginEntry] = &[plugin("first-node", |_| Box::new(NeedsFirstNode))];
    let text = "profile real-log\nat 50ms Crash 2\nat 100ms Crash 1\nheal 200ms";
    let mut script: Script = text.parse().unwrap();
    script.profile = Box::leak(Box::new(Profile {
        plugins: PLUGINS,
        ..*script.profile
    }));
    script.plugins.push("first-node");
    // The source has the name that a saved run could get, and must not be overwritten.
    let out = tempfile::tempdir().unwrap();
    let source = out.path().join("replayed-real-log-0.sim");
    std::fs::write(&source, text).unwrap();
    let [out, source] = [out.path(), &source].map(|path| path.to_str().unwrap());
    let options = Options::parse_from(["sim", "--script", source, "--out", out]);

    let lines = report::failure(&options, &script.run(), true);
    let saved = lines.iter().find_map(|line| line.split_once("--script "));
    let saved = std::fs::read_to_string(saved.unwrap().1).unwrap();
    assert!(
        saved.contains("Crash 1") && !saved.contains("Crash 2"),
        "{saved}"
    );
    // The parser does not know this test's plug-in.
    let mut replay: Script = saved.replace("plugins first-node", "").parse().unwrap();
    replay.profile = script.profile;
    replay.plugins = script.plugins.clone();
    assert!(replay.run().fails_like(&script.run()));
    assert_eq!(std::fs::read_to_string(source).unwrap(), text);
}
