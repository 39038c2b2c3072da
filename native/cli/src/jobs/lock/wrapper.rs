//! Splits `lock`, `elect` and `register` into two processes, so that either can stop the job if the other
//! is killed.
//!
//! ```text
//! shell
//! └─ wrapper      forwards signals, and exits with the holder's status
//!    ├─ witness   on a terminal, notices signals to the whole process group
//!    └─ holder    renews the lease; leaves the wrapper's process group when the job starts
//!       ├─ leader without a terminal, leads the job's process group
//!       └─ job
//! ```
//!
//! The shell sees only the wrapper, which it can suspend or kill together with its process group. The holder
//! is unaffected: it keeps the lease of a suspended job, and kills the job before it releases the lease.
//! Without a job, one process has both roles.

#![allow(unsafe_code)]

use super::descendants;
use super::signals::{self, Signals};
use super::witness::Witness;
use crate::base::output::{self, CommandKind, Failure};
use crate::base::terminal;
use crate::client::endpoints::Endpoints;
use crate::client::{ClientFlags, block_on};
use rustix::io::retry_on_intr;
use rustix::process::{self, Pid, Signal, WaitOptions};
use std::io;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

const KILL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs `hold`, which holds the lease and runs the user's command (the job), if there is one. With
/// a job, this process forks: the parent (the wrapper) forwards signals, and the child (the holder)
/// runs `hold`. No thread may have been started yet.
pub fn run(
    client_flags: &ClientFlags,
    has_job: bool,
    hold: impl AsyncFnOnce(&Endpoints, &mut Signals) -> Result<u8, Failure>,
) -> ExitCode {
    let status = client_flags.connect().and_then(|endpoints| {
        // On a terminal, the job shares this process group, and a helper process (the witness)
        // detects signals to the whole group. It is forked first, so that it inherits none of the
        // sockets that report the wrapper's death.
        let shares_group = has_job && terminal::has_controlling_terminal();
        let witness = shares_group.then(Witness::start).flatten();
        let (receiver, sender) = signals::catch().map_err(setup_failed)?;
        // Processes that already exist are not part of the job. A shell may have started them for a
        // redirection such as `> >(tee log)`.
        let unrelated_pids = Vec::from_iter(descendants::all().iter().map(|process| process.id));
        // This guard makes the kernel kill the job if both the wrapper and the holder are killed.
        #[cfg(target_os = "linux")]
        let _tether = has_job.then(super::tether::WrapperGroup::tie);
        // The child (the holder) detects the death of its parent (the wrapper) by EOF on
        // `receiver`. So the parent keeps `sender` open forever, and the child closes its copy.
        if !has_job {
            // Without a job there is no fork, and this process has both roles.
            std::mem::forget(sender);
        } else if let Some(holder) = fork().map_err(setup_failed)? {
            // This is the parent process, the wrapper.
            std::mem::forget(sender);
            drop(witness);
            signals::set_holder(holder);
            return await_holder(holder, &unrelated_pids);
        } else {
            // This is the child process, the holder, which renews the lease and runs the job.
            drop(sender);
            #[cfg(target_os = "linux")]
            rename(c"lease-holder");
        }
        let mut status = None;
        block_on(pin!(async {
            status = Some(match Signals::new(receiver, witness) {
                Ok(mut signals) => hold(&endpoints, &mut signals).await,
                Err(error) => Err(setup_failed(error)),
            });
        }))?;
        status.expect("the future has completed")
    });
    output::finish(status, client_flags.json, CommandKind::Write)
}

fn setup_failed(error: io::Error) -> Failure {
    Failure::new(
        "runtime",
        format!("cannot start the holder process: {error}"),
    )
}

/// Returns the child's ID in the parent, and `None` in the child.
fn fork() -> io::Result<Option<Pid>> {
    descendants::adopt_orphans();
    // SAFETY: The process has a single thread, so the child inherits no lock that another thread holds.
    match unsafe { libc::fork() } {
        ..0 => Err(io::Error::last_os_error()),
        id => Ok(Pid::from_raw(id)),
    }
}

/// Renames this helper process, so that `pkill raftwerk` and `killall raftwerk` do not reach it.
#[cfg(target_os = "linux")]
pub(super) fn rename(name: &std::ffi::CStr) {
    // SAFETY: The argument is a C string, which the kernel copies.
    unsafe { libc::prctl(libc::PR_SET_NAME, name.as_ptr()) };
}

/// Runs in the parent process (the wrapper), and waits for the child that holds the lease (the
/// holder). Returns the holder's exit status. If the holder is killed, this kills the user's job.
fn await_holder(holder: Pid, unrelated_pids: &[Pid]) -> Result<u8, Failure> {
    while let Ok(Some((id, status))) = retry_on_intr(|| process::wait(WaitOptions::UNTRACED)) {
        if id != holder {
            continue;
        }
        if let Some(code) = status.exit_status() {
            // By shell convention, status 128 + N means that the job died of signal N.
            if code == 128 + Signal::INT.as_raw() {
                signals::repeat_interrupt();
            }
            return Ok(code as u8);
        }
        match status.stopping_signal() {
            // A stopped holder would let the lease expire while the job runs.
            Some(libc::SIGSTOP) => drop(process::kill_process(holder, Signal::CONT)),
            Some(_) => {}
            // The holder has neither exited nor stopped, so a signal has killed it.
            None => break,
        }
    }
    // The process that renews the lease is dead, so the job must not keep running. Repeat until no
    // process of the job is left to kill.
    while descendants::kill_all_except(unrelated_pids) {
        std::thread::sleep(KILL_INTERVAL);
    }
    let detail = "the process that renews the lease was killed, so the command was stopped. The \
                  lease expires after its TTL";
    Err(Failure {
        outcome_unknown: true,
        ..Failure::new("lock_lost", detail)
    })
}
