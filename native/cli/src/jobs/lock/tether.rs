//! Makes the Linux kernel kill the user's command (the job) if both raftwerk processes die.
//!
//! `raftwerk lock` runs as two processes: the wrapper, which the shell started, and its child, the
//! holder, which renews the lease and starts the job. If one dies, the other kills the job. If both
//! get SIGKILL at once, only the kernel can keep the job from running without its lock.

#![allow(unsafe_code)]

use crate::base::{inherited, terminal};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{self, Pid, Signal};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// From `fcntl.h`; the `libc` crate lacks it.
const F_SETSIG: libc::c_int = 10;

/// A guard that keeps the user's job from outliving the two raftwerk processes: the wrapper, which
/// the shell started, and its child, the holder. Both keep the guard's sockets open. Once both have
/// died, the sockets close, and the kernel sends SIGKILL to the wrapper's process group, which
/// contains the job. Dropping the guard cancels that.
pub struct WrapperGroup([UnixStream; 2]);

impl WrapperGroup {
    /// Creates the guard if the job will run in the wrapper's process group, as it does on a
    /// terminal. A group led by another process gets no guard, because it may contain the calling
    /// script. Call this before forking the holder, so that both processes hold the sockets.
    pub fn tie() -> Option<WrapperGroup> {
        let wrapper = process::getpid();
        if !inherited::is_in_group(wrapper) || !terminal::has_controlling_terminal() {
            return None;
        }
        tie_group(wrapper).ok().map(WrapperGroup)
    }
}

impl Drop for WrapperGroup {
    /// Clears `O_ASYNC`, so that a normal exit does not kill the rest of a shell pipeline. Both
    /// processes share the sockets' flags.
    fn drop(&mut self) {
        for socket in &self.0 {
            let _ = fcntl_setfl(socket, OFlags::empty());
        }
    }
}

/// Makes the kernel kill the process that `command` spawns when the calling thread exits.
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

/// Makes the kernel kill a process group when either returned socket is closed. Closing one socket
/// is an I/O event on the other. `O_ASYNC` makes the kernel report that event with a signal, which
/// is set to SIGKILL and addressed to the group.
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
