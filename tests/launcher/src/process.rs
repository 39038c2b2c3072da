//! A child process that does not outlive its handle.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result, bail};

/// A child process, which is killed on drop.
pub struct Process {
    child: Child,
    pub(crate) name: String,
    log: PathBuf,
    /// The offset in the log file at which its output starts.
    log_offset: usize,
    /// Set once the process has been reaped, after which its PID may be reused.
    pub(crate) status: Option<ExitStatus>,
}

impl Process {
    /// Starts a process and appends its stdout and stderr to `log`. Its stdin stays open and empty.
    pub fn start(mut command: Command, log: &Path) -> Result<Self> {
        let name = command.get_program().to_string_lossy().into_owned();
        let file = File::options().create(true).append(true).open(log);
        let file = file.with_context(|| format!("cannot write {}", log.display()))?;
        let log_offset = usize::try_from(file.metadata()?.len())?;
        let child = command
            .stdin(Stdio::piped())
            .stdout(file.try_clone()?)
            .stderr(file)
            .spawn()
            .with_context(|| format!("cannot start {name}"))?;
        Ok(Self {
            child,
            name,
            log: log.to_path_buf(),
            log_offset,
            status: None,
        })
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The process's output so far.
    pub fn output(&self) -> String {
        let bytes = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(bytes.get(self.log_offset..).unwrap_or_default()).into_owned()
    }

    /// The exit status, or `None` if the process is still running.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        self.status = self.child.try_wait()?;
        Ok(self.status)
    }

    /// Returns an error with the process's output if it has exited.
    pub fn ensure_running(&mut self) -> Result<()> {
        if let Some(status) = self.exit_status()? {
            bail!("{} ended ({status}):\n{}", self.name, self.output());
        }
        Ok(())
    }

    /// Sends SIGKILL and waits until the process has exited.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.status = Some(self.child.wait()?);
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails only if the process has already exited.
        let _ = self.kill();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signals::{Signal, pid};

    #[test]
    fn process_is_killed_on_drop() {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new("sleep");
        command.arg("600");
        let mut process = Process::start(command, &dir.path().join("log")).unwrap();
        process.ensure_running().unwrap();
        process.signal(Signal::STOP).unwrap();
        let pid = pid(process.id()).unwrap();
        drop(process);
        assert!(rustix::process::test_kill_process(pid).is_err());
    }

    #[test]
    fn early_exit_reports_the_output() {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "echo the reason >&2; exit 3"]);
        let mut process = Process::start(command, &dir.path().join("log")).unwrap();
        process.child.wait().unwrap();
        let error = process.ensure_running().unwrap_err().to_string();
        assert!(error.contains("the reason"), "{error}");
    }
}
