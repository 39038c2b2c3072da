//! Keeps a stop signal from getting lost while a node restarts itself.
//!
//! `exec` discards a signal that any thread has taken, but keeps one that is blocked. So all threads
//! block SIGTERM and SIGINT, except one that exists only to run their handlers. A restart ends that
//! thread first. By then a signal has either set [`RECEIVED`], or is pending for the new process.

#![allow(unsafe_code)]

use super::hangup::is_script_job;
use libc::c_int;
use parking_lot::Mutex;
use std::io;
use std::mem::zeroed;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};

pub const SIGNALS: [c_int; 2] = [libc::SIGTERM, libc::SIGINT];

/// Set by a handler. Tokio reports a signal only later, from another thread.
static RECEIVED: AtomicBool = AtomicBool::new(false);

/// The thread that runs the handlers, until the sender is dropped.
static HANDLER_THREAD: Mutex<Option<(Sender<()>, JoinHandle<()>)>> = Mutex::new(None);

/// Blocks the signals in this thread, and in all that it starts. Call it before any other exists.
pub fn block() {
    change_mask(libc::SIG_BLOCK);
}

/// Starts delivering the signals, including any that arrived during a restart. Install their handlers first.
pub fn deliver() -> io::Result<()> {
    for signal in SIGNALS {
        // SAFETY: Storing to an atomic is async-signal-safe.
        unsafe { signal_hook_registry::register(signal, || RECEIVED.store(true, SeqCst)) }?;
    }
    let (sender, receiver) = channel();
    let run = move || {
        change_mask(libc::SIG_UNBLOCK);
        // Nothing is ever sent.
        let _ = receiver.recv();
        block();
    };
    let thread = thread::Builder::new().name("signals".into()).spawn(run)?;
    let mut slot = HANDLER_THREAD.lock();
    *slot = Some((sender, thread));
    Ok(())
}

/// Replaces this process with `command`, or exits if it was told to stop. Returns only if it fails.
pub fn exec_unless_stopped(mut command: Command) -> io::Error {
    // The lock is held until the `exec`, so that a concurrent restart waits for the thread too.
    let mut slot = HANDLER_THREAD.lock();
    if let Some((sender, thread)) = slot.take() {
        drop(sender);
        // The thread cannot panic.
        let _ = thread.join();
    }
    // SAFETY: The closure makes only async-signal-safe calls. It runs after the command's earlier
    // closures, which may unblock the signals.
    unsafe {
        command.pre_exec(move || {
            block();
            if RECEIVED.load(SeqCst) {
                libc::_exit(0);
            }
            // The new process does not inherit an ignored SIGINT. It also outlives its terminal this way.
            if is_script_job() {
                libc::signal(libc::SIGHUP, libc::SIG_IGN);
            }
            Ok(())
        });
    }
    command.exec()
}

fn change_mask(how: c_int) {
    // SAFETY: The set is a local struct, for which zeros are valid.
    unsafe {
        let mut set = zeroed();
        libc::sigemptyset(&raw mut set);
        for signal in SIGNALS {
            libc::sigaddset(&raw mut set, signal);
        }
        libc::pthread_sigmask(how, &raw const set, null_mut());
    }
}
