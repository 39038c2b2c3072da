//! The command that runs while a lock is held, or a service is registered.
//!
//! It gets a process group of its own, so that signals also reach what it has started. On a
//! terminal it stays in this group, because only the foreground group can read from a terminal.

use crate::cli::output::Failure;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::ffi::{OsStr, OsString};
use std::io::IsTerminal;
use std::os::unix::process::ExitStatusExt;
use tokio::process::{Child, Command};

/// A running command.
pub struct Job {
    child: Child,
    /// Its own process group.
    group: Option<Pid>,
}

impl Job {
    /// Starts a program, with these further variables in its environment.
    pub fn start(
        program: &OsStr,
        arguments: &[OsString],
        environment: Vec<(&str, OsString)>,
    ) -> Result<Job, Failure> {
        let mut command = Command::new(program);
        command.args(arguments).envs(environment);
        let apart = !std::io::stdin().is_terminal();
        if apart {
            command.process_group(0);
        }
        let child = command.spawn().map_err(|why| {
            Failure::new(
                "command",
                format!("cannot run {}: {why}", program.display()),
            )
        })?;
        let group = pid(&child).filter(|_| apart);
        Ok(Job { child, group })
    }

    /// Passes on a signal that this process has received.
    pub fn pass_on(&self, name: &str) {
        match name {
            // The terminal has sent Ctrl-C to the whole group.
            "SIGINT" if self.group.is_none() => {}
            "SIGINT" => self.signal(Signal::INT),
            "SIGHUP" => self.signal(Signal::HUP),
            _ => self.signal(Signal::TERM),
        }
    }

    /// Sends a signal, unless the command has ended.
    pub fn signal(&self, signal: Signal) {
        let _ = match (self.group, pid(&self.child)) {
            (Some(group), _) => kill_process_group(group, signal),
            (None, Some(process)) => kill_process(process, signal),
            (None, None) => Ok(()),
        };
    }

    /// Waits for its end, and returns its exit status as a shell does.
    pub async fn end(&mut self) -> Result<u8, Failure> {
        let status = self.child.wait().await;
        let status = status
            .map_err(|why| Failure::unknown(format!("cannot wait for the command: {why}")))?;
        let code = status.code().or(status.signal().map(|signal| 128 + signal));
        Ok(code
            .and_then(|code| code.try_into().ok())
            .unwrap_or(u8::MAX))
    }
}

fn pid(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}
