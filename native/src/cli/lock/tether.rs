//! Makes Linux kill a job when the holder dies. This covers the case that the wrapper is killed with it.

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
    /// Ties the group if a job will run in it. A group that another process leads may contain the calling
    /// script, so it is spared. The holder has to be forked afterward.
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
    /// Spares the rest of a pipeline. Both processes share these flags.
    fn drop(&mut self) {
        for socket in &self.0 {
            let _ = fcntl_setfl(socket, OFlags::empty());
        }
    }
}

/// Ties the command's own process to this thread.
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

/// Ties a process group to the returned sockets. When either is closed, the kernel reports that to the
/// owner of the other. The owner is the group, and the report is SIGKILL.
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
