//! Carries the signals of the wrapper process to the holder process, one byte each, through a socket.
//! The end of that stream tells the holder that the wrapper has died.

#![allow(unsafe_code)]

use super::inherited::{self, SIGNALS};
use crate::cli::output::Failure;
use libc::{c_int, c_void, siginfo_t};
use rustix::process::{self, Pid, Signal};
use std::future::pending;
use std::io;
use std::mem::zeroed;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::Relaxed};
use tokio::io::AsyncReadExt;

/// Signals that do not terminate a process, or that recur if a handler returns.
#[rustfmt::skip]
const NOT_CAUGHT: [Signal; 12] = [
    Signal::CHILD, Signal::CONT, Signal::PIPE, Signal::URG, Signal::WINCH,
    Signal::TSTP, Signal::TTIN, Signal::TTOU,
    Signal::BUS, Signal::FPE, Signal::ILL, Signal::SEGV,
];

/// This bit of a byte marks a signal that was typed at the terminal.
const TYPED: u8 = 0x80;

static WRAPPER: AtomicI32 = AtomicI32::new(0);
static SENDER: AtomicI32 = AtomicI32::new(-1);
static HAS_LEFT_GROUP: AtomicBool = AtomicBool::new(false);
static WAS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Catches every signal that would terminate this process. Returns the receiving and the sending socket.
/// This process must never close the latter.
pub fn catch() -> io::Result<(UnixStream, UnixStream)> {
    let (receiver, sender) = UnixStream::pair()?;
    receiver.set_nonblocking(true)?;
    sender.set_nonblocking(true)?;
    WRAPPER.store(process::getpid().as_raw_pid(), Relaxed);
    SENDER.store(sender.as_raw_fd(), Relaxed);
    let is_caught =
        |number: &c_int| Signal::from_named_raw(*number).is_none_or(|it| !NOT_CAUGHT.contains(&it));
    // SAFETY: Zeros are valid for these structs, and the handler is async-signal-safe.
    unsafe {
        let mut action: libc::sigaction = zeroed();
        action.sa_sigaction = on_signal as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
        libc::sigemptyset(&raw mut action.sa_mask);
        for number in SIGNALS.filter(is_caught) {
            // This fails for signals that do not exist or cannot be caught.
            libc::sigaction(number, &raw const action, null_mut());
        }
        // If SIGCHLD were ignored, the kernel would discard exit statuses.
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const action.sa_mask, null_mut());
    }
    Ok((receiver, sender))
}

extern "C" fn on_signal(number: c_int, info: *mut siginfo_t, _: *mut c_void) {
    let wrapper = Pid::from_raw(WRAPPER.load(Relaxed));
    if wrapper == Some(process::getpid()) {
        // SAFETY: The kernel passes a valid `info`, and the wrapper never closes the socket.
        let (info, sender) = unsafe { (&*info, BorrowedFd::borrow_raw(SENDER.load(Relaxed))) };
        let is_typed = matches!(number, libc::SIGINT | libc::SIGQUIT) && is_from_kernel(info);
        WAS_INTERRUPTED.fetch_or(is_typed && number == libc::SIGINT, Relaxed);
        let _ = rustix::io::write(sender, &[number as u8 | if is_typed { TYPED } else { 0 }]);
    } else if let Some(wrapper) = wrapper
        && HAS_LEFT_GROUP.load(Relaxed)
        && process::getppid() == Some(wrapper)
    {
        let _ = process::kill_process(wrapper, signal(number));
    }
}

#[cfg(target_os = "linux")]
fn is_from_kernel(info: &siginfo_t) -> bool {
    info.si_code == libc::SI_KERNEL
}

#[cfg(not(target_os = "linux"))]
fn is_from_kernel(info: &siginfo_t) -> bool {
    info.si_pid == 0
}

fn signal(number: c_int) -> Signal {
    // SAFETY: This signal was caught, so it exists and the C library does not reserve it.
    unsafe { Signal::from_raw_unchecked(number) }
}

/// From now on the holder relays its own signals to the wrapper. While they shared a process group, the
/// wrapper received each of them anyway.
pub fn relay_to_wrapper() {
    HAS_LEFT_GROUP.store(true, Relaxed);
}

/// Dies of SIGINT if Ctrl-C was typed. A shell stops its script only then, and not for status 130.
pub fn repeat_interrupt() {
    if WAS_INTERRUPTED.load(Relaxed) {
        // SAFETY: The default action involves no code of this process.
        unsafe { libc::signal(libc::SIGINT, libc::SIG_DFL) };
        let _ = process::kill_process(process::getpid(), Signal::INT);
    }
}

/// A signal that the wrapper has received.
#[derive(Clone, Copy)]
pub struct Received {
    pub signal: Signal,
    /// The terminal has sent it to the wrapper's whole process group.
    pub is_typed: bool,
}

impl Received {
    /// Whether it is ignored or blocked by inheritance. A job may still choose to handle it.
    pub fn is_suppressed(self) -> bool {
        inherited::is_suppressed(self.signal.as_raw())
    }
}

/// The signals of the wrapper process.
pub struct Signals(tokio::net::UnixStream);

impl Signals {
    pub fn new(receiver: UnixStream) -> io::Result<Signals> {
        tokio::net::UnixStream::from_std(receiver).map(Signals)
    }

    /// The next signal, or `None` if the wrapper has died. This is cancel safe.
    pub async fn next(&mut self) -> Option<Received> {
        let byte = self.0.read_u8().await.ok()?;
        Some(Received {
            signal: signal((byte & !TYPED).into()),
            is_typed: byte & TYPED != 0,
        })
    }

    async fn next_terminating(&mut self) -> Option<Signal> {
        loop {
            let received = self.next().await?;
            if !received.is_suppressed() {
                return Some(received.signal);
            }
        }
    }

    /// Waits until the wrapper is told to terminate, or has died.
    pub async fn interruption(&mut self) -> Failure {
        let reason = match self.next_terminating().await {
            Some(Signal::HUP) => "received SIGHUP".to_string(),
            Some(Signal::INT) => "received SIGINT".to_string(),
            Some(Signal::TERM) => "received SIGTERM".to_string(),
            Some(other) => format!("received signal {}", other.as_raw()),
            None => "the parent process was killed".to_string(),
        };
        Failure::new("interrupted", reason)
    }

    /// Runs the final cleanup. Another signal abandons it, but the wrapper's death does not.
    pub async fn clean_up(&mut self, cleanup: impl Future<Output = ()>) {
        let impatient = async {
            if self.next_terminating().await.is_none() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            () = cleanup => {}
            () = impatient => {}
        }
    }
}
