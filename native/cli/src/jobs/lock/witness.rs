//! Tells a signal to the wrapper's process group from a signal to the wrapper alone.
//!
//! On a terminal the job shares that group, so forwarding `kill %1` would deliver it twice. `siginfo` does
//! not show how a signal was addressed. So an idle process stays in the group with all signals blocked. A
//! signal that is pending there has reached the job too.

#![allow(unsafe_code)]

use libc::c_int;
use rustix::process::Signal;
use std::io::{Read, Write};
use std::mem::zeroed;
use std::os::unix::net::UnixStream;
use std::ptr::null_mut;
use std::time::Duration;

/// How long to wait for the witness process, which may have been stopped. Without a reply in time,
/// the signal is assumed not to have reached the process group, and is forwarded to the user's job.
const REPLY_TIMEOUT: Duration = Duration::from_millis(250);

/// A connection to the witness, a helper process that tells whether a signal was sent to the whole
/// process group. The witness exits once every process has closed this connection.
pub struct Witness {
    socket: UnixStream,
    /// Numbers the queries, so that a late reply is recognized.
    sequence: u8,
}

impl Witness {
    /// Forks the witness: an idle process that blocks all signals, so that a signal to this process
    /// group stays pending there. No thread may have been started yet.
    pub fn start() -> Option<Witness> {
        let (socket, theirs) = UnixStream::pair().ok()?;
        socket.set_read_timeout(Some(REPLY_TIMEOUT)).ok()?;
        socket.set_write_timeout(Some(REPLY_TIMEOUT)).ok()?;
        // SAFETY: Zeros are valid signal sets. The process has a single thread, so the child inherits no
        // lock that another thread holds.
        unsafe {
            let mut all = zeroed();
            let mut previous = zeroed();
            libc::sigfillset(&raw mut all);
            libc::sigprocmask(libc::SIG_SETMASK, &raw const all, &raw mut previous);
            let child = libc::fork();
            if child == 0 {
                drop(socket);
                serve(theirs);
                libc::_exit(0);
            }
            libc::sigprocmask(libc::SIG_SETMASK, &raw const previous, null_mut());
            (child > 0).then_some(Witness {
                socket,
                sequence: 0,
            })
        }
    }

    /// Whether the group has received `signal` since the last call for it.
    pub fn has_received(&mut self, signal: Signal) -> bool {
        self.sequence = self.sequence.wrapping_add(1);
        let mut message = [self.sequence, signal.as_raw() as u8];
        if self.socket.write_all(&message).is_err() {
            return false;
        }
        while self.socket.read_exact(&mut message).is_ok() {
            let [sequence, was_pending] = message;
            if sequence == self.sequence {
                return was_pending == 1;
            }
        }
        false
    }
}

/// The witness process's loop. A query is `[sequence, signal]`, and its reply is `[sequence,
/// was_pending]`.
fn serve(mut socket: UnixStream) {
    #[cfg(target_os = "linux")]
    super::wrapper::rename(c"signal-witness");
    let mut query = [0; 2];
    while socket.read_exact(&mut query).is_ok() {
        let reply = [query[0], take_pending(query[1].into()).into()];
        if socket.write_all(&reply).is_err() {
            return;
        }
    }
}

/// Clears a blocked signal, and returns whether it was pending.
fn take_pending(number: c_int) -> bool {
    // SAFETY: Zeros are a valid signal set. `sigwait` returns at once for a pending signal.
    unsafe {
        let mut set = zeroed();
        libc::sigpending(&raw mut set);
        if libc::sigismember(&raw const set, number) != 1 {
            return false;
        }
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, number);
        let mut taken = 0;
        libc::sigwait(&raw const set, &raw mut taken) == 0
    }
}
