//! Starts, monitors and signals one child process, which never outlives the supervisor.
//!
//! A dedicated thread spawns the process, captures its log and reaps it. The thread must live as
//! long as the process, because Linux sends the parent death signal when the parent *thread* exits.
//!
//! Reaping and signaling take the same lock, so a signal never reaches another process that reused
//! the PID. The log file and its in-memory tail are bounded.

use anyhow::{Result, anyhow};
use parking_lot::Mutex;
use raftwerk_disk::identity::private;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};

/// The size at which the log is rotated to `log.old.txt`.
const LOG_BYTES: u64 = 4 << 20;
/// The size of the log tail that is kept in memory.
const TAIL_BYTES: usize = 8 << 10;
/// The number of log lines reported when a process exits.
const TAIL_LINES: usize = 12;

/// How a process ended.
#[derive(Debug)]
pub struct Exit {
    /// Its process id.
    pub pid: u32,
    /// A description of its exit status, such as "signal 9".
    pub status: String,
    /// The last lines it logged.
    pub lines: Vec<String>,
}

/// A running process.
#[derive(Clone, Debug)]
pub struct Process {
    /// Its process id.
    pub pid: u32,
    // `None` once the process has been reaped and its PID may be reused.
    alive: Arc<Mutex<Option<Pid>>>,
}

impl Process {
    /// Starts `command`. When it exits, the supervising thread calls `on_exit`.
    pub fn start(
        command: Command,
        log: PathBuf,
        on_exit: impl FnOnce(Exit) + Send + 'static,
    ) -> Result<Process> {
        let (result, started) = sync_channel(1);
        std::thread::Builder::new()
            .name("supervise".to_string())
            .spawn(move || supervise(command, &log, &result, on_exit))
            .map_err(|err| anyhow!("cannot start a thread: {err}"))?;
        started
            .recv()
            .unwrap_or_else(|_| Err(anyhow!("the launcher thread exited")))
    }

    /// Sends a signal; `false` if the process has ended.
    #[must_use]
    pub fn signal(&self, signal: Signal) -> bool {
        let alive = self.alive.lock();
        alive.is_some_and(|pid| kill_process(pid, signal).is_ok())
    }
}

/// Spawns the process, captures its log and waits for it to exit.
fn supervise(
    mut command: Command,
    log: &Path,
    result: &SyncSender<Result<Process>>,
    on_exit: impl FnOnce(Exit),
) {
    // The stdin pipe stays open as long as this thread runs. EOF tells the process that the
    // supervisor is gone.
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let started = Log::create(log).and_then(|log| Ok((log, command.spawn()?)));
    let (log, mut child) = match started {
        Ok(started) => started,
        Err(err) => {
            let program = command.get_program().to_string_lossy().into_owned();
            let _ = result.send(Err(anyhow!("cannot start {program}: {err}")));
            return;
        }
    };
    let _input = child.stdin.take();
    let pid = child.id();
    let os_pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let alive = Arc::new(Mutex::new(os_pid));
    let process = Process {
        pid,
        alive: Arc::clone(&alive),
    };
    let _ = result.send(Ok(process));
    let log = match child.stderr.take() {
        Some(from) => log.capture(from),
        None => log,
    };
    let status = reap(&mut child, os_pid, &alive);
    on_exit(Exit {
        pid,
        status,
        lines: log.last_lines(),
    });
}

/// Waits for the process to exit, reaps it and describes its exit status. Reaping frees the PID for
/// reuse, so it happens under the `alive` lock: `Process::signal` must not hit an unrelated process.
/// The long wait comes before that, so that it does not block the signals.
fn reap(child: &mut Child, os_pid: Option<Pid>, alive: &Mutex<Option<Pid>>) -> String {
    if let Some(os_pid) = os_pid {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        while let Err(rustix::io::Errno::INTR) = waitid(WaitId::Pid(os_pid), options) {}
    }
    let mut alive = alive.lock();
    *alive = None;
    match child.wait() {
        Ok(status) => describe_status(status),
        Err(err) => format!("an unknown status: {err}"),
    }
}

fn describe_status(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("status {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => status.to_string(),
    }
}

/// The log of a process: a bounded file, with its end also in memory.
struct Log {
    path: PathBuf,
    file: Option<File>,
    written: u64,
    tail: Vec<u8>,
}

impl Log {
    fn create(path: &Path) -> std::io::Result<Log> {
        if let Some(dir) = path.parent() {
            private::ensure_private_dir(dir)?;
        }
        // Keep the previous log, to help diagnose a crash.
        let _ = std::fs::rename(path, path.with_extension("old.txt"));
        Ok(Log {
            path: path.to_path_buf(),
            file: Some(File::create(path)?),
            written: 0,
            tail: Vec::new(),
        })
    }

    /// Copies the child's standard error to the log until EOF.
    fn capture(mut self, mut from: ChildStderr) -> Log {
        let mut buffer = vec![0; 8 << 10];
        loop {
            match from.read(&mut buffer) {
                Ok(0) => return self,
                Ok(count) => self.add(&buffer[..count]),
                Err(err) if err.kind() == std::io::ErrorKind::Interrupted => {}
                Err(_) => return self,
            }
        }
    }

    fn add(&mut self, bytes: &[u8]) {
        if self.written + bytes.len() as u64 > LOG_BYTES {
            // Ignore log errors, which must not affect the node.
            let _ = std::fs::rename(&self.path, self.path.with_extension("old.txt"));
            self.file = File::create(&self.path).ok();
            self.written = 0;
        }
        if let Some(file) = &mut self.file {
            let _ = file.write_all(bytes);
            self.written += bytes.len() as u64;
        }
        self.tail.extend_from_slice(bytes);
        let extra = self.tail.len().saturating_sub(TAIL_BYTES);
        self.tail.drain(..extra);
    }

    fn last_lines(&self) -> Vec<String> {
        let text = String::from_utf8_lossy(&self.tail);
        let lines: Vec<&str> = text
            .lines()
            .filter(|line| !line.trim().is_empty())
            .collect();
        let from = lines.len().saturating_sub(TAIL_LINES);
        lines[from..].iter().map(ToString::to_string).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{Receiver, channel};
    use std::time::Duration;

    fn shell(script: &str, log: &Path) -> (Process, Receiver<Exit>) {
        let (send, receive) = channel();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        let on_exit = move |exit_info| send.send(exit_info).unwrap();
        (
            Process::start(command, log.to_path_buf(), on_exit).unwrap(),
            receive,
        )
    }

    fn wait(receive: &Receiver<Exit>) -> Exit {
        receive.recv_timeout(Duration::from_secs(20)).unwrap()
    }

    #[test]
    fn exit_is_reported_with_the_log_tail() {
        let temp = tempfile::tempdir().unwrap();
        let log = temp.path().join("node/log.txt");
        let (process, exits) = shell("echo one >&2; echo two >&2; exit 3", &log);
        let exit = wait(&exits);
        assert_eq!((exit.pid, exit.status.as_str()), (process.pid, "status 3"));
        assert_eq!(exit.lines, ["one", "two"]);
        assert_eq!(std::fs::read_to_string(&log).unwrap(), "one\ntwo\n");
        assert!(!process.signal(Signal::KILL));
    }

    #[test]
    fn a_stopped_process_can_be_killed() {
        let temp = tempfile::tempdir().unwrap();
        let (process, exits) = shell("read nothing", &temp.path().join("log.txt"));
        assert!(process.signal(Signal::STOP));
        assert!(process.signal(Signal::KILL));
        assert_eq!(wait(&exits).status, "signal 9");
    }

    #[test]
    fn the_log_is_bounded() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("log.txt");
        let mut log = Log::create(&path).unwrap();
        let line = [b'x'; 1 << 16];
        for _ in 0..200 {
            log.add(&line);
        }
        assert!(std::fs::metadata(&path).unwrap().len() <= LOG_BYTES);
        assert!(
            std::fs::metadata(temp.path().join("log.old.txt"))
                .unwrap()
                .len()
                <= LOG_BYTES
        );
        assert!(log.tail.len() <= TAIL_BYTES);
        assert_eq!(std::fs::read_dir(temp.path()).unwrap().count(), 2);
    }

    #[test]
    fn spawn_error_names_the_program() {
        let temp = tempfile::tempdir().unwrap();
        let command = Command::new("/no/such/program");
        let error = Process::start(command, temp.path().join("log.txt"), |_| ())
            .unwrap_err()
            .to_string();
        assert!(error.contains("/no/such/program"), "{error}");
    }
}
