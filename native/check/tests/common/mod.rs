//! Runs the checker on a child process.

use raftwerk_check::{Options, Processes, Report, check};
use std::ffi::OsString;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// The step timeout for a program that is expected to respond.
pub const LONG_TIMEOUT: Duration = Duration::from_secs(60);

pub fn run(command: &[&str], options: &Options, timeout: Duration) -> Report {
    let command = Vec::from_iter(command.iter().map(OsString::from));
    let interrupted = AtomicBool::new(false);
    let mut processes = Processes::new(&command, Some(timeout), &interrupted);
    let outcome = check(&mut processes, options, &mut |_, _| {});
    Report::new(outcome, options, processes)
}
