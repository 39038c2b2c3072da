//! Shrinks, saves and replays the scripts of cluster runs.

use crate::options::{COMMAND, Options};
use crate::summary::coverage;
use raftwerk_lab::Report;
use raftwerk_lab::runner::{Outcome, Script, same_failure};
use raftwerk_sim::{Counts, Violation, decode, unfenced};
use std::fs;
use std::path::Path;
use std::process::ExitCode;

/// The shrinker's budget, in runs.
const TRIES: u64 = 400;

/// Adds up the groups of a run.
pub fn summarize(outcome: Outcome) -> Report {
    let (cluster, mut counts) = (outcome.cluster, Counts::default());
    for group in cluster.groups() {
        crate::summary::add_counts(&mut counts, cluster.world(group).counts());
    }
    Report {
        seed: outcome.script.seed,
        counts,
        before_healing: counts,
        time: cluster.now(),
        counters: outcome.counters,
        violation: outcome.violation.map(|detail| Violation {
            check: "Ranges",
            detail,
            event: counts.events,
        }),
        ..Report::default()
    }
}

/// Replays a script file.
pub fn replay(options: &Options, file: &Path) -> Result<ExitCode, String> {
    let script = read(file).map_err(|why| format!("cannot read {}: {why}", file.display()))?;
    let outcome = script.run();
    coverage(&outcome.counters).for_each(|line| println!("{line}"));
    let Some(violation) = &outcome.violation else {
        println!("no check fails");
        return Ok(ExitCode::SUCCESS);
    };
    println!("{violation}");
    println!(
        "{}",
        report_failure(options, outcome, options.shrink).join("\n")
    );
    Ok(ExitCode::FAILURE)
}

fn read(file: &Path) -> Result<Script, String> {
    let bytes = fs::read(file).map_err(|why| why.to_string())?;
    unfenced(&decode(&bytes).ok_or("it is not a text file")?).parse()
}

/// Saves the script and recording of a failed run, after shrinking it if requested. Returns the lines to print.
pub fn report_failure(options: &Options, outcome: Outcome, shrinks: bool) -> Vec<String> {
    let (mut script, mut lines) = (outcome.script, Vec::new());
    let Some(violation) = outcome.violation else {
        return vec![
            "  the seed passed when it was repeated, so the run is not deterministic".into(),
        ];
    };
    if shrinks {
        let before = script.actions.len();
        eprintln!("shrinking {before} actions with up to {TRIES} runs; --no-shrink skips this");
        let is_same = |other: &String| same_failure(other, &violation);
        script = script.shrink(TRIES, &|it| it.violation.as_ref().is_some_and(is_same));
        lines.push(format!(
            "  smaller: {} actions of {before}",
            script.actions.len()
        ));
        lines.extend(script.to_string().lines().map(|line| format!("    {line}")));
    }
    let name = format!("{}-{}.sim", script.profile.name, script.seed);
    // A replayed script may be the very file that this would overwrite.
    let file = match &options.script {
        Some(_) => options.out.join(format!("replayed-{name}")),
        None => options.out.join(name),
    };
    let saved =
        fs::create_dir_all(&options.out).and_then(|()| fs::write(&file, script.to_string()));
    lines.push(match saved {
        Ok(()) => format!("  reproduce: {COMMAND} --script {}", file.display()),
        Err(why) => format!("  cannot write {}: {why}", file.display()),
    });
    if let Some(recording) = script.recording() {
        let file = file.with_extension("json");
        let json = serde_json::to_vec(&recording).expect("a recording is plain data");
        lines.push(match fs::write(&file, json) {
            Ok(()) => format!("  view: drop {} onto the web UI", file.display()),
            Err(why) => format!("  cannot write {}: {why}", file.display()),
        });
    }
    lines
}
