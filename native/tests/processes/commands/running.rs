//! A command that keeps running while a test reads its lines.

use crate::common::TIMEOUT;
use crate::launcher::wait_until_stopped;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};

/// A running command, which is killed on drop.
pub struct Running {
    child: Child,
    lines: Receiver<String>,
}

impl Running {
    pub fn start(command: Command) -> Running {
        Running::with_input(command, Stdio::piped())
    }

    pub fn with_input(mut command: Command, input: Stdio) -> Running {
        let mut child = command.stdin(input).stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = sync_channel(1_024);
        std::thread::spawn(move || output.lines().try_for_each(|line| send.send(line.unwrap())));
        Running { child, lines }
    }

    #[track_caller]
    pub fn line(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).expect("another line")
    }

    pub fn id(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends a signal. After `STOP`, it returns only once the command has stopped.
    pub fn signal(&self, signal: Signal) {
        kill_process(self.id(), signal).unwrap();
        if signal == Signal::STOP {
            wait_until_stopped(self.id());
        }
    }

    /// Waits for the command and its children to exit, and returns its exit code. Panics if it
    /// prints another line.
    pub fn wait_for_exit(mut self) -> Option<i32> {
        let line = self.lines.recv_timeout(TIMEOUT);
        assert_eq!(line, Err(RecvTimeoutError::Disconnected));
        self.child.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
