//! Lets Ctrl-C and `docker stop` end a command that is a container's entry point.
//!
//! Linux drops the signals for which process 1 has no handler.

#![allow(unsafe_code)]

use super::inherited::is_ignored;
use libc::c_int;

/// As process 1, exits on SIGINT and SIGTERM with the status that a shell would report. Not for a
/// command that handles them with Tokio, which would also call this handler.
pub fn exit_on_stop_signals() {
    extern "C" fn exit(signal: c_int) {
        // SAFETY: `_exit` is async-signal-safe.
        unsafe { libc::_exit(128 + signal) }
    }
    for signal in [libc::SIGINT, libc::SIGTERM] {
        if std::process::id() == 1 && !is_ignored(signal) {
            // SAFETY: The handler has the signature that `signal` expects.
            unsafe { libc::signal(signal, exit as *const () as usize) };
        }
    }
}
