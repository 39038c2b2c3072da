//! Starts a command in a new process group.
//!
//! The command normally leads it, as at a prompt, so that `kill -- -$$` works. But a leader cannot
//! start a session, so the `setsid` program would fork and exit at once. A helper therefore leads
//! the group of a command that uses `setsid`.

#![allow(unsafe_code)]

use rustix::process::{self, Pid};
use std::io::{self, PipeReader, PipeWriter};
use std::mem::zeroed;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr::null_mut;

/// An idle helper process that leads the group. While it lives, the group's ID cannot be reused, even
/// if the command leaves the group.
pub struct GroupLeader {
    pub id: Pid,
    /// Closing this makes the helper exit.
    _pipe: PipeWriter,
}

impl GroupLeader {
    /// Creates a group, and makes `command` join it when it is spawned. Returns `None` if the
    /// command will lead the group itself.
    pub fn start(command: &mut Command) -> io::Result<Option<GroupLeader>> {
        if !uses_setsid(command) {
            command.process_group(0);
            return Ok(None);
        }
        let (reader, writer) = io::pipe()?;
        let id = fork_idle(&reader, &writer)?;
        process::setpgid(Some(id), Some(id))?;
        command.process_group(id.as_raw_pid());
        Ok(Some(GroupLeader { id, _pipe: writer }))
    }
}

/// Whether the command line has `setsid`, other than in a script that needs to lead its group.
fn uses_setsid(command: &Command) -> bool {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_".contains(letter);
    command
        .get_args()
        .chain([command.get_program()])
        .any(|argument| {
            let text = argument.to_string_lossy().replace('"', "");
            text.split(is_separator).any(|word| word == "setsid") && !text.contains("-$$")
        })
}

/// Forks a process that waits until the pipe is closed, so it cannot outlive this one. It blocks all
/// signals, because its inherited handlers would report them as signals to this process.
fn fork_idle(reader: &PipeReader, writer: &PipeWriter) -> io::Result<Pid> {
    // SAFETY: Zeros are valid signal sets. The child makes only async-signal-safe calls.
    unsafe {
        let mut all = zeroed();
        let mut previous = zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut previous);
        let forked = match libc::fork() {
            ..0 => Err(io::Error::last_os_error()),
            0 => {
                #[cfg(target_os = "linux")]
                super::wrapper::rename(c"group-leader");
                libc::close(writer.as_raw_fd());
                let _ = rustix::io::read(reader, &mut [0_u8]);
                libc::_exit(0)
            }
            id => Ok(Pid::from_raw(id).expect("the ID is positive")),
        };
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const previous, null_mut());
        forked
    }
}
