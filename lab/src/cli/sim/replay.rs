//! Replays a script file, a playground link or a saved run.

use crate::options::Options;
use crate::report;
use crate::summary::coverage;
use raftwerk_lab::runner::{Script, check_title};
use raftwerk_sim::{Claim, Recording, Run, decode, unfenced};
use std::fs;
use std::path::Path;
use std::process::ExitCode;

pub fn script(options: &Options, file: &Path) -> Result<ExitCode, String> {
    let script = read(file).map_err(|why| format!("cannot read {}: {why}", file.display()))?;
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

fn read(file: &Path) -> Result<Script, String> {
    let bytes = fs::read(file).map_err(|why| why.to_string())?;
    unfenced(&decode(&bytes).ok_or("it is not a text file")?).parse()
}

/// Also says whether the result is the one that the link recorded.
pub fn link(text: &str) -> Result<ExitCode, String> {
    let run = match fs::read(text) {
        Ok(file) => Recording::from_file(&file)?.run(),
        Err(why) if text.ends_with(".json") => return Err(format!("cannot read {text}: {why}")),
        Err(_) => Run::from_token(text)?,
    };
    let outcome = Script::of_run(&run).run();
    let done = outcome
        .playground_run()
        .ok_or("This run panics at startup.")?;
    report::describe(&outcome)
        .iter()
        .for_each(|line| println!("{line}"));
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
        (Some((check, ..)), None) => println!("{} does not fail here", check_title(&check)),
        _ => println!("not reproduced: this build behaves differently"),
    }
    let failed = done.claim.is_some();
    Ok(ExitCode::from(u8::from(failed)))
}
