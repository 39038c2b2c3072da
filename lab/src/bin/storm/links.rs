//! Shrinks and replays single-group runs, and prints them as playground links.

use crate::options::{COMMAND, Options};
use raftwerk_lab::runner::catch_panic;
use raftwerk_lab::{CheckOptions, GroupProfile, Report, replay};
use raftwerk_sim::{
    Claim, History, IN_ADDRESS, PANIC, Recording, Run, Setup, SmallerRun, World, shrink,
};
use std::process::ExitCode;

/// The shrinker's budget, in runs.
const TRIES: u64 = 2_000;
/// Most actions listed.
const LISTED: usize = 40;

/// Replays a run from the command line.
pub fn replay_run(text: &str) -> Result<ExitCode, String> {
    let run = match std::fs::read(text) {
        Ok(file) => Recording::from_file(&file)?.run(),
        Err(_) => Run::from_word(text)?,
    };
    let checks = CheckOptions {
        refine: true,
        ..CheckOptions::default()
    };
    let done = replayed(&run, &checks);
    let done = done.ok_or("This run panics at startup.")?;
    let done = with_state(done);
    describe(&done).iter().for_each(|line| println!("{line}"));
    let place = |claim: &Claim| (claim.check.clone(), claim.event, claim.hash);
    let (was, is) = (
        run.claim.as_ref().map(place),
        done.claim.as_ref().map(place),
    );
    match (was, is) {
        (None, None) => println!("no check fails"),
        (was, is) if was == is => {
            println!("reproduced: the same check, event and state")
        }
        (Some((check, ..)), None) => println!("{check} does not fail here"),
        _ => println!("not reproduced: this build behaves differently"),
    }
    let failed = done.claim.is_some();
    Ok(ExitCode::from(u8::from(failed)))
}

/// Runs in a recorded world. The recording survives a panic, except for one at startup.
fn play(
    setup: &Setup,
    checks: &CheckOptions,
    how: impl FnOnce(&mut World) -> Report,
) -> Option<Run> {
    let mut world = catch_panic(|| World::recorded(setup, checks.refine)).ok()?;
    let failed = catch_panic(|| how(&mut world)).err();
    let mut run = Run::of(&world);
    if let (Some(detail), None) = (failed, &run.claim) {
        run.claim = Some(Claim {
            check: PANIC.to_string(),
            detail,
            event: world.events().saturating_sub(1),
            hash: 0,
        });
    }
    Some(run)
}

/// The result of replaying a run.
fn replayed(run: &Run, checks: &CheckOptions) -> Option<Run> {
    play(&run.setup, checks, |world| replay(world, run, checks))
}

/// Adds the hash of the last state before a panic.
pub fn with_state(mut run: Run) -> Run {
    let stops = |claim: &Claim| claim.check == PANIC;
    if run.claim.as_ref().is_some_and(stops) {
        let hash = catch_panic(|| History::of_run(&run).hash());
        let claim = run.claim.as_mut();
        claim
            .into_iter()
            .for_each(|claim| claim.hash = hash.clone().unwrap_or_default());
    }
    run
}

/// Describes a failing seed with a link, after shrinking it if requested.
pub fn reproduction(
    options: &Options,
    profile: &GroupProfile,
    seed: u64,
    check: &str,
    shrinks: bool,
) -> Vec<String> {
    let checks = CheckOptions {
        order: check == "Linearizable history",
        refine: check == "Refinement of Figure 2",
        ..CheckOptions::default()
    };
    let whole = play(&(profile.setup)(seed), &checks, |world| {
        profile.run_in(world, options.steps, &checks)
    });
    let Some(whole) = whole else {
        return vec!["  no link: the run panics at startup".to_string()];
    };
    let fails = |run: &Run| {
        let run = replayed(run, &checks)?;
        let same = run.claim.as_ref().is_some_and(|claim| claim.check == check);
        same.then_some(run)
    };
    let again = if shrinks {
        shrink(&whole, TRIES, &fails)
    } else {
        fails(&whole).map(|run| SmallerRun { run, tries: 1 })
    };
    let before = whole.deeds();
    let Some(SmallerRun { run, tries }) = again else {
        let label = "it does not fail when its faults are replayed as actions";
        let by_hand = replayed(&whole, &checks).map_or(whole, with_state);
        return vec![link(&by_hand, label, &options.page)];
    };
    let run = with_state(run);
    let (mut lines, mut label) = (Vec::new(), "see it".to_string());
    if shrinks {
        let deeds = run.deeds();
        lines.push(format!(
            "  smaller: {deeds} actions of {before}, found with {tries} runs"
        ));
        lines.extend(describe(&run));
        lines.push(format!("  reproduce: {COMMAND} --run {}", run.to_word()));
    } else {
        label += &format!(", all {before} actions");
    }
    if check == PANIC {
        label += ", up to the event before the panic";
    }
    lines.push(link(&run, &label, &options.page));
    lines
}

/// Formats a link, or explains why the web UI could not open it.
fn link(run: &Run, label: &str, page: &str) -> String {
    let word = run.to_word();
    match Run::from_word(&word) {
        Ok(_) => format!("  {label}: {page}{IN_ADDRESS}{word}"),
        Err(why) => format!("  {label}: too large for a link. {why}"),
    }
}

/// The actions of a run, and its result.
fn describe(run: &Run) -> Vec<String> {
    let time = |micros: u64| format!("{}.{:03} ms", micros / 1_000, micros % 1_000);
    let acts = run.acts[..run.deeds()].iter().take(LISTED);
    let mut lines: Vec<String> = acts
        .map(|act| format!("    {}: {}", time(act.at), act.what))
        .collect();
    if run.deeds() > LISTED {
        lines.push(format!("    and {} more", run.deeds() - LISTED));
    }
    let claim = run.claim.as_ref();
    lines.extend(claim.map(|claim| {
        let (until, Claim { check, detail, .. }) = (time(run.until), claim);
        format!("    {until}: {check}: {detail}")
    }));
    lines
}
