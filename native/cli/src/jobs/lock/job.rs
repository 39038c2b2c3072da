//! The command that runs while a lock is held or a service is registered.
//!
//! With a controlling terminal, it stays in the wrapper's process group, so that prompts, Ctrl-C and Ctrl-Z
//! work as usual. Otherwise it gets its own group, so that a signal to the wrapper's group arrives only once.
//!
//! A job consists of the command and its descendants. Descendants that start their own session are daemons:
//! the job neither waits for them nor forwards signals to them, but [`Job::kill`] includes them.
//! If the command itself has to fork to start a session, all descendants belong to the job.

use super::descendants;
use super::group::GroupLeader;
use super::signals::{self, Received, Signals, Source};
use crate::base::inherited;
use crate::base::output::Failure;
use crate::base::terminal;
use rustix::io::Errno;
use rustix::process::{self, Pid, Signal, WaitOptions, WaitStatus};
use std::ffi::{OsStr, OsString};
use std::io;
use std::process::Command;
use std::time::Duration;
use tokio::signal::unix::{self, SignalKind};
use tokio::time::timeout;

/// Processes can leave a job without a SIGCHLD, so it is also polled, less and less often.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait for processes that cannot be killed, before the error is reported anyway.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// A running command.
pub struct Job {
    child: Pid,
    /// The job's own process groups: the one that it starts in if there is no terminal, and the one
    /// with the child's ID, if that differs. The child may create it, as `timeout` and `setsid` do.
    groups: Vec<Pid>,
    /// Present while a command runs that must not lead its group.
    leader: Option<GroupLeader>,
    /// Whether the reaped child was a `setsid` that had to fork; see [`Job::has_forked`].
    was_setsid: bool,
    /// The session that the child started in.
    session: Option<Pid>,
    /// The child's exit status, once it has been reaped.
    exit_status: Option<u8>,
    sigchld: unix::Signal,
    has_terminal: bool,
    /// Whether this process has suspended its own parent (the wrapper, which the shell waits for),
    /// to show the shell that the child has stopped.
    is_suspended: bool,
    /// Closing these sockets makes the kernel kill the job's process groups, even if this process
    /// dies of SIGKILL.
    #[cfg(target_os = "linux")]
    _tethers: Vec<[std::os::unix::net::UnixStream; 2]>,
}

impl Job {
    /// Starts a program with additional environment variables. Only the process that `wrapper::run`
    /// forks to hold the lease may call this.
    pub fn start(
        program: &OsStr,
        arguments: &[OsString],
        environment: Vec<(&str, OsString)>,
    ) -> Result<Job, Failure> {
        let mut command = Command::new(program);
        command.args(arguments).envs(environment);
        Job::spawn(command).map_err(|error| {
            let detail = format!("cannot run {}: {error}", program.display());
            Failure::new("command", detail)
        })
    }

    fn spawn(mut command: Command) -> io::Result<Job> {
        inherited::pass_to(&mut command, &[]);
        #[cfg(target_os = "linux")]
        super::tether::tie_process(&mut command);
        descendants::adopt_orphans();
        let sigchld = unix::signal(SignalKind::child())?;
        let session = descendants::session_of(process::getpid());
        let has_terminal = terminal::has_controlling_terminal();
        // This process renews the lease. It must leave the process group of its parent (the
        // wrapper), so that a signal to that group, such as Ctrl-Z, does not stop the renewals.
        // Without a terminal, it leaves before the job starts, and the job gets its own group.
        let (child, leader) = if has_terminal {
            let child = Pid::from_child(&command.spawn()?);
            // The shell gives the terminal to the process group of this process's parent (the
            // wrapper). The job must inherit that group, so this process leaves it only after the
            // spawn.
            //
            // This process leaves the session too. The kernel ignores Ctrl-Z for an orphaned group,
            // which no shell could resume. But a group does not count as orphaned while one of its
            // processes has a parent in another group of the same session.
            process::setsid().expect("a forked process leads no group");
            signals::report_holder_signals();
            (child, None)
        } else {
            process::setpgid(None, None)?;
            signals::report_holder_signals();
            let leader = GroupLeader::start(&mut command)?;
            (Pid::from_child(&command.spawn()?), leader)
        };
        let groups = Vec::from_iter(leader.iter().map(|leader| leader.id).chain([child]));
        Ok(Job {
            child,
            session,
            exit_status: None,
            was_setsid: false,
            sigchld,
            has_terminal,
            is_suspended: false,
            // This makes the kernel kill the job if this process dies. If that cannot be set up,
            // the parent process (the wrapper) still kills the job.
            #[cfg(target_os = "linux")]
            _tethers: groups
                .iter()
                .copied()
                .flat_map(super::tether::tie_group)
                .collect(),
            groups,
            leader,
        })
    }

    /// Forwards signals until the job has ended, and kills it if the wrapper dies. Returns the command's
    /// exit status as a shell would.
    pub async fn run(&mut self, signals: &mut Signals) -> u8 {
        loop {
            let received = tokio::select! {
                status = self.wait_for_exit() => return status,
                received = signals.next() => received,
            };
            match received {
                Some(received) => self.forward(received),
                None => return self.kill().await,
            }
        }
    }

    /// Sends SIGTERM, and kills what remains after `grace`.
    pub async fn terminate(&mut self, grace: Duration, signals: &mut Signals) {
        self.signal(Signal::TERM);
        let _ = timeout(grace, self.run(signals)).await;
        let _ = timeout(KILL_TIMEOUT, self.kill()).await;
    }

    /// Passes a signal on to those processes of the job that have not yet received it.
    fn forward(&self, received: Received) {
        let Received { signal, source } = received;
        // A signal such as Ctrl-C, or the SIGCONT of a shell's `fg`, goes to the wrapper's whole
        // process group. The job's processes in that group already have the signal. It remains to
        // signal the command's own process group, if the command has one.
        if source == Source::WrapperGroup || signal == Signal::CONT {
            self.signal_groups(signal);
            return;
        }
        self.signal(signal);
        // A stopped process cannot act on a signal that should end it, so resume the job. That is
        // skipped if the job was started with the signal ignored or blocked, as under `nohup`.
        if matches!(signal, Signal::HUP | Signal::INT | Signal::TERM) && !received.is_suppressed() {
            self.signal(Signal::CONT);
        }
    }

    /// Sends a signal to all processes of the job.
    fn signal(&self, signal: Signal) {
        let signaled_groups = self.signal_groups(signal);
        // Only processes outside those groups are signaled one by one, so none gets the signal twice.
        let mut others = self.processes();
        others.retain(|process| {
            process
                .group
                .is_none_or(|group| !signaled_groups.contains(&group))
        });
        let mut ids = Vec::from_iter(others.iter().map(|process| process.id));
        // The process list can lack the running child, for example on a system without `/proc`.
        if self.exit_status.is_none() && signaled_groups.is_empty() && !ids.contains(&self.child) {
            ids.push(self.child);
        }
        for id in ids {
            let _ = process::kill_process(id, signal);
        }
    }

    /// Signals the job's own process groups, and returns those that it reached.
    fn signal_groups(&self, signal: Signal) -> Vec<Pid> {
        let mut groups = self.groups.clone();
        groups.retain(|group| process::kill_process_group(*group, signal).is_ok());
        groups
    }

    /// Kills all descendants, including daemons that have started their own session, and returns
    /// the command's exit status. The kill is repeated, because a process may fork in the meantime.
    /// A process that belongs to another user cannot be killed, so this waits for it to exit.
    async fn kill(&mut self) -> u8 {
        let mut interval = MIN_POLL_INTERVAL;
        loop {
            self.signal(Signal::KILL);
            descendants::kill_all_except(&[]);
            if let Some(status) = self.poll().filter(|_| !descendants::exist()) {
                return status;
            }
            self.back_off(&mut interval).await;
        }
    }

    /// Waits until all processes of the job have exited, and returns the command's exit status.
    async fn wait_for_exit(&mut self) -> u8 {
        let mut interval = MIN_POLL_INTERVAL;
        loop {
            match self.poll() {
                Some(status) => return status,
                // The command has exited, but its descendants have not. They may exit without a
                // SIGCHLD to this process, so poll them.
                None if self.exit_status.is_some() => self.back_off(&mut interval).await,
                // The command is still running, and a SIGCHLD will report its next change.
                None => drop(self.sigchld.recv().await),
            }
        }
    }

    /// Sleeps for `interval` or until a SIGCHLD arrives, then doubles the interval.
    async fn back_off(&mut self, interval: &mut Duration) {
        let _ = timeout(*interval, self.sigchld.recv()).await;
        *interval = MAX_POLL_INTERVAL.min(2 * *interval);
    }

    /// Reaps children. Returns the exit status once all processes of the job have exited.
    fn poll(&mut self) -> Option<u8> {
        let options = WaitOptions::NOHANG | WaitOptions::UNTRACED | WaitOptions::CONTINUED;
        while let Some(pid) = descendants::next_changed() {
            self.was_setsid = self.has_forked();
            let is_fork = self.was_setsid && descendants::session_of(pid) == Some(pid);
            let Ok(Some((_, status))) = process::waitpid(Some(pid), options) else {
                break;
            };
            // A stopped helper would never exit, and the command may be resumed without its group.
            if status.stopped() && self.leader.as_ref().is_some_and(|leader| leader.id == pid) {
                let _ = process::kill_process(pid, Signal::CONT);
            }
            // `setsid` itself reports success, so the status comes from its fork.
            let is_command = match self.exit_status {
                None => pid == self.child,
                Some(status) => status == 0 && is_fork,
            };
            if !is_command {
                continue;
            }
            self.mirror_suspension(status);
            if !status.stopped() && !status.continued() {
                // Like a shell, report death by signal N as status 128 + N.
                let signaled = status.terminating_signal().map(|signal| 128 + signal);
                let code = status.exit_status().or(signaled);
                self.exit_status = code.and_then(|code| code.try_into().ok()).or(Some(u8::MAX));
            }
        }
        let status = self.exit_status?;
        self.leader = None;
        // Forget empty process groups, because their IDs may be reused.
        self.groups
            .retain(|group| process::test_kill_process_group(*group) != Err(Errno::SRCH));
        (self.groups.is_empty() && !self.has_processes()).then_some(status)
    }

    /// Suspends this process's parent (the wrapper) when the user's command stops, and resumes the
    /// wrapper when the command continues. The shell waits only for the wrapper, so it would not
    /// notice otherwise that the command has stopped.
    fn mirror_suspension(&mut self, status: WaitStatus) {
        let is_suspended = self.has_terminal && status.stopped();
        if is_suspended {
            // The kernel ignores SIGTSTP if no shell could resume the wrapper. SIGSTOP would stop
            // the wrapper forever in that case.
            signals::send_to_wrapper(Signal::TSTP);
        } else if self.is_suspended {
            signals::send_to_wrapper(Signal::CONT);
        }
        self.is_suspended = is_suspended;
    }

    /// Whether the command leads its group and has become `setsid`, as a script does with `exec
    /// setsid JOB`. The work then continues in a fork, which cannot be told from a daemon.
    fn has_forked(&self) -> bool {
        match self.exit_status {
            Some(_) => self.was_setsid,
            None => {
                !self.has_terminal && self.leader.is_none() && descendants::is_setsid(self.child)
            }
        }
    }

    fn has_processes(&self) -> bool {
        if self.has_forked() {
            return descendants::exist();
        }
        // A scan can miss a process whose parent exits during the scan. This process then adopts
        // the orphan, so a second scan finds it.
        (0..2).any(|_| !self.processes().is_empty())
    }

    /// The job's live processes: all descendants in the original session, or in one that the
    /// command itself has started.
    fn processes(&self) -> Vec<descendants::Process> {
        let mut processes = descendants::all();
        if !self.has_forked() {
            processes.retain(|process| [self.session, Some(self.child)].contains(&process.session));
        }
        processes
    }
}
