//! Shrinks a failed run, and prints how to replay it and view it in the web UI.

use super::options::{COMMAND, Options};
use crate::runner::{Outcome, Script};
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{PANIC, Run, URL_FRAGMENT};
use std::fs;
use std::path::Path;

/// The maximum number of actions to print.
const MAX_LISTED: usize = 40;

/// Describes a failed run, after shrinking it if `shrinks` is set. Returns the lines to print.
pub fn failure(options: &Options, failed: &Outcome, shrinks: bool) -> Vec<String> {
    let original_len = failed.script.actions.len();
    let is_cluster = failed.script.profile.is_cluster();
    let mut lines = Vec::new();
    let mut max_runs = 0;
    if shrinks {
        // A cluster run takes much longer than a run of a single group.
        max_runs = if is_cluster { 400 } else { 2_000 };
        eprintln!(
            "shrinking {original_len} actions with up to {max_runs} runs; --no-shrink skips this"
        );
    }
    // With zero runs, `shrink` only replays the script.
    let outcome = failed
        .shrink(max_runs)
        .unwrap_or_else(|| failed.script.run());
    if !outcome.fails_like(failed) {
        lines.push("  its actions alone do not reproduce this failure; use the seed".into());
    } else if shrinks {
        lines.push(format!(
            "  smaller: {} actions of {original_len}",
            outcome.script.actions.len()
        ));
        lines.extend(describe(&outcome));
    }
    match outcome.playground_run() {
        Some(run) => lines.extend(link(options, &run, shrinks)),
        None if is_cluster => lines.extend(save(options, &outcome.script)),
        None => lines.push("  no link: the run panics at startup".into()),
    }
    lines
}

/// The actions of a run, and its failure.
pub fn describe(outcome: &Outcome) -> Vec<String> {
    let mut lines = list(&outcome.script.actions);
    lines.extend(outcome.failure().map(|failure| format!("    {failure}")));
    lines
}

/// Formats up to [`MAX_LISTED`] actions, one per line.
pub fn list(actions: &[(u64, Event)]) -> Vec<String> {
    let line = |(at, action): &(u64, Event)| {
        let action = match action {
            Event::Machine(action) => action.to_string(),
            action => format!("{action:?}"),
        };
        format!("    {}.{:03} ms: {action}", at / 1_000, at % 1_000)
    };
    let mut lines = Vec::from_iter(actions.iter().take(MAX_LISTED).map(line));
    if actions.len() > MAX_LISTED {
        lines.push(format!("    and {} more", actions.len() - MAX_LISTED));
    }
    lines
}

/// Formats a playground link, and for a shrunk run also the command that replays it.
fn link(options: &Options, run: &Run, is_shrunk: bool) -> Vec<String> {
    let token = run.to_token();
    if let Err(err) = Run::from_token(&token) {
        return vec![format!("  no link: {err}")];
    }
    let label = match &run.claim {
        Some(claim) if claim.check == PANIC => "see it, up to the event before the panic",
        _ => "see it",
    };
    let mut lines =
        Vec::from_iter(is_shrunk.then(|| format!("  reproduce: {COMMAND} --run {token}")));
    lines.push(format!("  {label}: {}{URL_FRAGMENT}{token}", options.page));
    lines
}

/// Saves a cluster run as a script and as a recording. Returns hints on how to use the files.
fn save(options: &Options, script: &Script) -> Vec<String> {
    let write = |file: &Path, text: String, hint: String| match fs::create_dir_all(&options.out)
        .and_then(|()| fs::write(file, text))
    {
        Ok(()) => hint,
        Err(err) => format!("  cannot write {}: {err}", file.display()),
    };
    // The name of a replayed script gets a prefix, so that its file is never overwritten.
    let name = match options.script.as_deref().and_then(Path::file_stem) {
        Some(name) => format!("replayed-{}.sim", name.display()),
        None => format!("{}-{}.sim", script.profile.name, script.setup.seed),
    };
    let file = options.out.join(name);
    let hint = format!("  reproduce: {COMMAND} --script {}", file.display());
    let mut lines = vec![write(&file, script.to_string(), hint)];
    if let Some(recording) = script.recording() {
        let file = file.with_extension("json");
        let json = serde_json::to_string(&recording).expect("a recording is plain data");
        let hint = format!("  see it: drop {} onto the web UI", file.display());
        lines.push(write(&file, json, hint));
    }
    lines
}
