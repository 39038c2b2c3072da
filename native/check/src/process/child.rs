//! A child process whose pipes never block the checker. Dropping it kills its process group.

use mio::unix::pipe::{Receiver, Sender};
use mio::{Events, Interest, Poll, Token};
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

/// How much debug output is kept. It is also the capacity of a pipe, so one read empties it.
const BUFFER: usize = 64 << 10;
/// The longest wait between two checks for a deadline or Ctrl-C.
const TICK: Duration = Duration::from_millis(50);

/// The result of [`Child::read`].
pub enum Read {
    Line(String),
    /// Part of a line. More output may be available immediately.
    Partial,
    /// No output is available yet.
    Empty,
    Closed,
}

/// A child process whose standard streams are non-blocking pipes.
pub struct Child {
    process: std::process::Child,
    /// A helper process that kills the child if the checker itself is killed.
    watchdog: Option<std::process::Child>,
    poll: Poll,
    events: Events,
    stdin: Option<Sender>,
    stdout: BufReader<Receiver>,
    stderr: BufReader<Receiver>,
    /// Input that has not been written to the pipe yet.
    unsent: Vec<u8>,
    partial_line: Vec<u8>,
    debug_output: VecDeque<u8>,
    /// The bytes read from standard output since the last input.
    pub bytes_since_input: usize,
}

impl Child {
    pub fn spawn(command: &[OsString]) -> io::Result<Child> {
        let (program, arguments) = command.split_first().ok_or(ErrorKind::InvalidInput)?;
        // Polling only wakes the checker when any of the three pipes is ready. The events are never
        // inspected, so all pipes share one token.
        let poll = Poll::new()?;
        let output_pipe = || {
            let (reader, writer) = io::pipe()?;
            let mut reader = Receiver::from(OwnedFd::from(reader));
            reader.set_nonblocking(true)?;
            poll.registry()
                .register(&mut reader, Token(0), Interest::READABLE)?;
            io::Result::Ok((BufReader::with_capacity(BUFFER, reader), writer))
        };
        let (stdout, child_stdout) = output_pipe()?;
        let (stderr, child_stderr) = output_pipe()?;
        let (child_stdin, stdin) = io::pipe()?;
        let mut stdin = Sender::from(OwnedFd::from(stdin));
        stdin.set_nonblocking(true)?;
        poll.registry()
            .register(&mut stdin, Token(0), Interest::WRITABLE)?;
        let process = Command::new(program)
            .args(arguments)
            .stdin(child_stdin)
            .stdout(child_stdout)
            .stderr(child_stderr)
            .process_group(0)
            .spawn()?;
        Ok(Child {
            watchdog: watchdog(&process).ok(),
            process,
            poll,
            events: Events::with_capacity(3),
            stdin: Some(stdin),
            stdout,
            stderr,
            unsent: Vec::new(),
            partial_line: Vec::new(),
            debug_output: VecDeque::new(),
            bytes_since_input: 0,
        })
    }

    /// Queues a line. [`Child::write_and_wait`] writes it.
    pub fn send(&mut self, line: &str) {
        self.unsent.extend(line.as_bytes());
        self.unsent.push(b'\n');
        self.bytes_since_input = 0;
    }

    pub fn close_input(&mut self) {
        self.stdin = None;
    }

    /// Writes the queued input, reads standard error, and waits at most one `TICK` until a pipe is
    /// ready. It skips the wait if standard error had output, because more may be ready to read.
    pub fn write_and_wait(&mut self) {
        while !self.unsent.is_empty()
            && let Some(stdin) = &mut self.stdin
            && let Ok(written @ 1..) = stdin.write(&self.unsent)
        {
            self.unsent.drain(..written);
        }
        if !self.drain_stderr() {
            // A signal only shortens the wait.
            let _ = self.poll.poll(&mut self.events, Some(TICK));
        }
    }

    /// Reads from standard output without blocking.
    pub fn read(&mut self) -> Read {
        let mut available = match self.stdout.fill_buf() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Read::Empty,
            Ok([]) | Err(_) => return Read::Closed,
            Ok(available) => available,
        };
        let length = available.read_until(b'\n', &mut self.partial_line);
        let length = length.expect("reading from a slice cannot fail");
        self.stdout.consume(length);
        self.bytes_since_input += length;
        match self.partial_line.last() {
            Some(b'\n') => Read::Line(self.take_partial_line()),
            _ => Read::Partial,
        }
    }

    pub fn take_partial_line(&mut self) -> String {
        let line = std::mem::take(&mut self.partial_line);
        String::from_utf8(line)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into())
    }

    /// Returns whether there was anything to read.
    fn drain_stderr(&mut self) -> bool {
        let available = self.stderr.fill_buf().unwrap_or_default().to_vec();
        self.stderr.consume(available.len());
        self.add_debug_output(&available);
        !available.is_empty()
    }

    pub fn add_debug_output(&mut self, bytes: &[u8]) {
        self.debug_output.extend(bytes);
        let excess = self.debug_output.len().saturating_sub(BUFFER);
        self.debug_output.drain(..excess);
    }

    pub fn take_debug_output(&mut self) -> String {
        self.drain_stderr();
        let bytes = Vec::from(std::mem::take(&mut self.debug_output));
        String::from_utf8_lossy(&bytes).into()
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().ok().flatten()
    }
}

/// Kills the process group if the checker dies without running `drop`, for example from a grader's
/// SIGKILL. Starting it fails if the group has already ended or the system has no shell.
fn watchdog(program: &std::process::Child) -> io::Result<std::process::Child> {
    // The shell joins the program's process group and blocks on a pipe that only the checker holds
    // open. When that pipe closes, `kill -9 0` kills the shell's own group.
    Command::new("/bin/sh")
        .args(["-c", "read line; kill -9 0"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(program.id().cast_signed())
        .spawn()
}

impl Drop for Child {
    fn drop(&mut self) {
        // Either kill fails if its target has already exited.
        let _ = kill_process_group(Pid::from_child(&self.process), Signal::KILL);
        let _ = self.process.kill();
        let _ = self.process.wait();
        if let Some(watchdog) = &mut self.watchdog {
            let _ = watchdog.wait();
        }
    }
}
