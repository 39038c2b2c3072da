//! Unix signals. They are a separate module because `cargo xtask` uses the rest of this crate on
//! Windows.

use anyhow::{Context, Result, ensure};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitId, WaitIdOptions, kill_process, waitid};

use crate::Process;

/// The signals that tests send.
pub use rustix::process::Signal;

impl Process {
    /// Sends a signal. Fails if the process is known to have exited.
    ///
    /// After `STOP`, it returns only once the process has stopped. The signal goes to one thread,
    /// and the others keep serving requests until that thread is scheduled.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        ensure!(self.status.is_none(), "{} has ended", self.name);
        let pid = pid(self.id())?;
        kill_process(pid, signal).with_context(|| format!("cannot signal {}", self.name))?;
        if signal == Signal::STOP {
            // `NOWAIT` leaves an exit status for `Child` to collect.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            retry_on_intr(|| waitid(WaitId::Pid(pid), options))
                .with_context(|| format!("cannot wait for {} to stop", self.name))?;
        }
        Ok(())
    }
}

/// Kills a process that a child started, unless it has already exited.
pub fn kill_other(id: u32) {
    if let Ok(pid) = pid(id) {
        let _ = kill_process(pid, Signal::KILL);
    }
}

pub(crate) fn pid(id: u32) -> Result<Pid> {
    i32::try_from(id)
        .ok()
        .and_then(Pid::from_raw)
        .context("invalid PID")
}
