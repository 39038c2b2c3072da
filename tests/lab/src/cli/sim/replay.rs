//! Replays a script file, a playground link or a saved run.

use super::options::Options;
use super::report;
use super::summary::coverage;
use crate::runner::{Script, check_title};
use anyhow::{Context, Result, bail};
use raftwerk_sim::{Recording, Run, strip_code_fence};
use raftwerk_wire::encoding::decode_text;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

/// Replays a script file, and prints its coverage and any failure.
pub fn script(options: &Options, file: &Path) -> Result<ExitCode> {
    let script = read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let outcome = script.run();
    coverage(&outcome.counters).for_each(|line| println!("{line}"));
    if !outcome.skipped.is_empty() {
        println!("  skipped, because they were impossible or already in effect:");
        println!("{}", report::list(&outcome.skipped).join("\n"));
    }
    let Some(failure) = outcome.failure() else {
        println!("no check fails");
        return Ok(ExitCode::SUCCESS);
    };
    println!("{failure}");
    if outcome.violation.is_some() {
        println!(
            "{}",
            report::failure(options, &outcome, options.shrink).join("\n")
        );
    }
    Ok(ExitCode::FAILURE)
}

fn read(file: &Path) -> Result<Script> {
    let bytes = fs::read(file)?;
    let text = decode_text(&bytes).ok().context("it is not a text file")?;
    Ok(strip_code_fence(&text).parse::<Script>()?)
}

/// Replays a link or a saved run, and reports whether it fails in the same way as when it was recorded.
pub fn link(text: &str) -> Result<ExitCode> {
    let run = match fs::read(text) {
        Ok(file) => Recording::from_file(&file)?.run(),
        Err(err) if text.ends_with(".json") => bail!("cannot read {text}: {err}"),
        Err(_) => Run::from_token(text)?,
    };
    let outcome = Script::of_run(&run).run();
    let replayed = outcome
        .playground_run()
        .context("This run panics at startup.")?;
    report::describe(&outcome)
        .iter()
        .for_each(|line| println!("{line}"));
    match (&run.claim, &replayed.claim) {
        (None, None) => println!("no check fails"),
        (Some(recorded), Some(actual))
            if (&recorded.check, recorded.event) == (&actual.check, actual.event)
                && recorded.allows(actual.fingerprint) =>
        {
            println!("reproduced: the same check and event")
        }
        (Some(recorded), None) => println!("{} does not fail here", check_title(&recorded.check)),
        _ => println!("not reproduced: this build behaves differently"),
    }
    let failed = replayed.claim.is_some();
    Ok(ExitCode::from(u8::from(failed)))
}
