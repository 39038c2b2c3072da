//! Makes Linux kill a job when the lock holder process dies, even if the wrapper process that
//! normally cleans up is killed at the same time.

#![allow(unsafe_code)]

use crate::cli::terminal;
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{self, Pid, Signal};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// From `fcntl.h`; the `libc` crate lacks it.
const F_SETSIG: libc::c_int = 10;

/// Kills the wrapper's process group if the wrapper and the holder both die without dropping this.
pub struct WrapperGroup([UnixStream; 2]);

impl WrapperGroup {
    /// Arms the kill if the job will run in the wrapper's process group. A group led by another
    /// process is left alone, because it may contain the calling script. Call this before forking
    /// the holder.
    pub fn tie() -> Option<WrapperGroup> {
        let wrapper = process::getpid();
        // SAFETY: This only reads an ID. Unlike rustix, it allows a group outside the PID namespace.
        let is_leader = unsafe { libc::getpgrp() } == wrapper.as_raw_pid();
        if !is_leader || !terminal::has_controlling_terminal() {
            return None;
        }
        tie_group(wrapper).ok().map(WrapperGroup)
    }
}

impl Drop for WrapperGroup {
    /// Disarms the kill, so that the rest of a shell pipeline survives. Both processes share these
    /// flags.
    fn drop(&mut self) {
        for socket in &self.0 {
            let _ = fcntl_setfl(socket, OFlags::empty());
        }
    }
}

/// Makes the kernel kill the command's process when this thread exits.
pub fn tie_process(command: &mut Command) {
    // SAFETY: The closure makes one system call and does not allocate.
    unsafe {
        command.pre_exec(|| {
            Ok(process::set_parent_process_death_signal(Some(
                Signal::KILL,
            ))?)
        });
    }
}

/// Makes the kernel kill a process group when either returned socket is closed. Each socket has
/// `O_ASYNC` set, with the group as its owner and SIGKILL as its I/O signal.
pub fn tie_group(group: Pid) -> io::Result<[UnixStream; 2]> {
    let sockets: [UnixStream; 2] = UnixStream::pair()?.into();
    for socket in &sockets {
        for (command, argument) in [
            (F_SETSIG, libc::SIGKILL),
            (libc::F_SETOWN, -group.as_raw_pid()),
            (libc::F_SETFL, libc::O_ASYNC),
        ] {
            // SAFETY: The descriptor is open, and these commands take an integer.
            if unsafe { libc::fcntl(socket.as_raw_fd(), command, argument) } < 0 {
                return Err(io::Error::last_os_error());
            }
        }
    }
    Ok(sockets)
}
