//! The signal state, standard streams, process group and huge-page setting with which this process was started.
//!
//! A job or a restarted node must get the same ones. Before `main`, Rust's runtime ignores SIGPIPE and
//! reopens closed streams, and mimalloc disables huge pages. So a constructor records them even earlier.

#![allow(unsafe_code)]

use libc::c_int;
use rustix::process::Pid;
use std::mem::zeroed;
use std::ops::RangeInclusive;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The signal numbers of Linux. Other systems reject those that they lack.
pub const SIGNALS: RangeInclusive<c_int> = 1..=64;
const STREAMS: RangeInclusive<c_int> = 0..=2;

static IGNORED: NumberSet = NumberSet::new();
static BLOCKED: NumberSet = NumberSet::new();
static CLOSED: NumberSet = NumberSet::new();
#[cfg(target_os = "linux")]
static HAD_HUGE_PAGES: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
/// An unused argument of `prctl`, which must be zero in all 64 bits.
#[cfg(target_os = "linux")]
const ZERO: libc::c_ulong = 0;

/// A bit set of signal numbers (1 to 64) or file descriptors. Each number uses the bit `number %
/// 64`.
struct NumberSet(AtomicU64);

impl NumberSet {
    const fn new() -> NumberSet {
        NumberSet(AtomicU64::new(0))
    }

    fn insert(&self, number: c_int) {
        self.0.fetch_or(1 << (number % 64), Relaxed);
    }

    fn contains(&self, number: c_int) -> bool {
        self.0.load(Relaxed) & (1 << (number % 64)) != 0
    }
}

/// Makes the loader call [`record`] before `main`, and before mimalloc's constructor, whose priority is 101.
#[used]
#[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
#[cfg_attr(not(target_os = "macos"), unsafe(link_section = ".init_array.00100"))]
static RECORD: extern "C" fn() = record;

/// Records the ignored and blocked signals, the closed standard streams and the huge-page setting.
extern "C" fn record() {
    // SAFETY: These calls only read the process's state into local structs, for which zeros are valid.
    unsafe {
        let mut mask = zeroed();
        libc::sigprocmask(libc::SIG_BLOCK, null(), &raw mut mask);
        for signal in SIGNALS {
            let mut action: libc::sigaction = zeroed();
            if libc::sigaction(signal, null(), &raw mut action) != 0 {
                continue;
            }
            if action.sa_sigaction == libc::SIG_IGN {
                IGNORED.insert(signal);
            }
            if libc::sigismember(&raw const mask, signal) == 1 {
                BLOCKED.insert(signal);
            }
        }
        for stream in STREAMS.filter(|stream| libc::fcntl(*stream, libc::F_GETFD) < 0) {
            CLOSED.insert(stream);
        }
        #[cfg(target_os = "linux")]
        if libc::prctl(libc::PR_GET_THP_DISABLE, ZERO, ZERO, ZERO, ZERO) == 0 {
            HAD_HUGE_PAGES.store(true, Relaxed);
        }
    }
}

/// Whether the parent process has ignored a signal for this one.
pub fn is_ignored(signal: c_int) -> bool {
    IGNORED.contains(signal)
}

/// Whether the parent process has ignored or blocked a signal for this one, as `nohup` does.
pub fn is_suppressed(signal: c_int) -> bool {
    is_ignored(signal) || BLOCKED.contains(signal)
}

/// Whether this process is in the process group that `leader` leads.
pub fn is_in_group(leader: Pid) -> bool {
    // The result is 0 if the group's leader is outside the PID namespace.
    // SAFETY: This call only reads an ID.
    unsafe { libc::getpgrp() == leader.as_raw_pid() }
}

/// Makes a command start in the recorded state, except that it does not ignore the signals in `heeded`.
pub fn pass_to(command: &mut Command, heeded: &'static [c_int]) {
    // SAFETY: Between fork and exec, the closure makes only async-signal-safe calls and does not allocate.
    unsafe {
        command.pre_exec(move || {
            let mut mask = zeroed();
            libc::sigemptyset(&raw mut mask);
            for signal in SIGNALS {
                if IGNORED.contains(signal) && !heeded.contains(&signal) {
                    libc::signal(signal, libc::SIG_IGN);
                }
                if BLOCKED.contains(signal) {
                    libc::sigaddset(&raw mut mask, signal);
                }
            }
            libc::sigprocmask(libc::SIG_SETMASK, &raw const mask, null_mut());
            for stream in STREAMS.filter(|stream| CLOSED.contains(*stream)) {
                libc::close(stream);
            }
            #[cfg(target_os = "linux")]
            if HAD_HUGE_PAGES.load(Relaxed) {
                libc::prctl(libc::PR_SET_THP_DISABLE, ZERO, ZERO, ZERO, ZERO);
            }
            Ok(())
        });
    }
}
