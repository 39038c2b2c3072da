//! The command that runs while a lock is held or a service is registered.
//!
//! It gets its own process group, so that signals reach its descendants, and it is finished only when
//! that group is empty. On a terminal it shares this process's group, because only the foreground group
//! can read from the terminal. Its processes are then signaled one by one.

use super::descendants;
use crate::cli::output::Failure;
use crate::cli::terminal::{STOP_SIGNALS, is_background};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use rustix::io::Errno;
use rustix::process::{self, Pid, Signal, WaitOptions};
use std::ffi::{OsStr, OsString};
use std::io::{IsTerminal, stdin};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

/// Group members that are not children of this process exit without a SIGCHLD.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Gives a program that handles SIGTSTP time to stop itself before it is resumed.
const RESUME_DELAY: Duration = Duration::from_millis(200);

/// `SIGRTMAX` on Linux.
const LAST_SIGNAL: i32 = 64;

/// Signals that the caller handles, that do not terminate a process, or that recur if a handler returns.
#[rustfmt::skip]
const NOT_CAUGHT: [Signal; 8] = [
    Signal::HUP, Signal::INT, Signal::TERM,
    Signal::CONT, Signal::PIPE, Signal::URG, Signal::WINCH,
    Signal::BUS,
];

/// A running command.
pub struct Job {
    child: Pid,
    has_own_group: bool,
    /// The group that the child leads or may create, as `timeout` does. `None` once its ID can be reused.
    group: Option<Pid>,
    /// The terminal may have stopped the job. The shell will not resume it, because this process still runs.
    is_suspended: bool,
    /// The child's exit status, once it has been reaped.
    status: Option<u8>,
    signals: BoxStream<'static, Signal>,
}

impl Job {
    /// Starts a program with additional environment variables.
    pub fn start(
        program: &OsStr,
        arguments: &[OsString],
        environment: Vec<(&str, OsString)>,
    ) -> Result<Job, Failure> {
        let mut command = Command::new(program);
        command.args(arguments).envs(environment);
        let has_own_group = !stdin().is_terminal();
        if has_own_group {
            command.process_group(0);
        }
        // Adopt orphans: a container's init process may never reap them, and zombies stay in the group.
        #[cfg(target_os = "linux")]
        let _ = process::set_child_subreaper(Some(process::getpid()));
        let signals = catch_signals();
        let child = command.spawn().map_err(|why| {
            Failure::new(
                "command",
                format!("cannot run {}: {why}", program.display()),
            )
        })?;
        Ok(Job {
            child: Pid::from_child(&child),
            has_own_group,
            group: Some(Pid::from_child(&child)),
            is_suspended: false,
            status: None,
            signals,
        })
    }

    /// Forwards a signal that the caller has received.
    pub fn pass_on(&self, name: &str) {
        match name {
            // The terminal has sent Ctrl-C to this process's group, but not to the child's.
            "SIGINT" if !self.has_own_group && !is_background(stdin()) => {
                if let Some(group) = self.group {
                    let _ = process::kill_process_group(group, Signal::INT);
                }
            }
            "SIGINT" => self.signal(Signal::INT),
            "SIGHUP" => self.signal(Signal::HUP),
            _ => self.signal(Signal::TERM),
        }
    }

    /// Sends a signal to all processes of the job.
    pub fn signal(&self, signal: Signal) {
        self.send(signal);
        if self.is_suspended {
            // A stopped process cannot act on the signal.
            self.send(Signal::CONT);
        }
    }

    fn send(&self, signal: Signal) {
        let leads_group = self
            .group
            .is_some_and(|group| process::kill_process_group(group, signal).is_ok());
        if self.has_own_group {
            return;
        }
        let mut all = descendants::in_own_group();
        if self.status.is_none() && !leads_group && !all.contains(&self.child) {
            all.push(self.child);
        }
        for id in all {
            let _ = process::kill_process(id, signal);
        }
    }

    /// Kills the job, including processes that it forks in the meantime.
    pub async fn kill(&mut self) {
        self.send(Signal::KILL);
        while timeout(POLL_INTERVAL, self.end()).await.is_err() {
            self.send(Signal::KILL);
        }
    }

    /// Waits for the whole process group, and returns the command's exit status as a shell would.
    pub async fn end(&mut self) -> u8 {
        loop {
            self.reap();
            if let Some(status) = self.status.filter(|_| !self.has_descendants()) {
                return status;
            }
            let pause = if self.is_suspended {
                RESUME_DELAY
            } else {
                POLL_INTERVAL
            };
            tokio::select! {
                Some(signal) = self.signals.next() => {
                    if STOP_SIGNALS.contains(&signal) {
                        self.is_suspended = !self.has_own_group;
                    } else if signal != Signal::CHILD {
                        self.signal(signal);
                    }
                }
                () = sleep(pause), if self.is_suspended || self.status.is_some() => {
                    if self.is_suspended && !is_background(stdin()) {
                        self.is_suspended = false;
                        self.send(Signal::CONT);
                    }
                }
            }
        }
    }

    fn reap(&mut self) {
        while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
            if pid == self.child {
                let signaled = status.terminating_signal().map(|signal| 128 + signal);
                let code = status.exit_status().or(signaled);
                self.status = code.and_then(|code| code.try_into().ok()).or(Some(u8::MAX));
            }
        }
        if self.status.is_some() {
            self.group
                .take_if(|group| process::test_kill_process_group(*group) == Err(Errno::SRCH));
        }
    }

    fn has_descendants(&self) -> bool {
        self.group.is_some()
            || (!self.has_own_group
                && process::waitpgid(process::getpgrp(), WaitOptions::NOHANG).is_ok())
    }
}

/// Catches SIGCHLD, and every signal that would stop lease renewal while the command keeps running.
/// Real-time signals are reported as SIGTERM.
fn catch_signals() -> BoxStream<'static, Signal> {
    let caught = (1..=LAST_SIGNAL).filter_map(|number| {
        let reported = match Signal::from_named_raw(number) {
            Some(named) if NOT_CAUGHT.contains(&named) => return None,
            named => named.unwrap_or(Signal::TERM),
        };
        // This fails for signals that do not exist or cannot be caught.
        let mut listener = signal(SignalKind::from_raw(number)).ok()?;
        Some(stream::poll_fn(move |context| listener.poll_recv(context)).map(move |()| reported))
    });
    stream::select_all(caught).boxed()
}
