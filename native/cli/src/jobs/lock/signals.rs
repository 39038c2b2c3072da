//! Carries the signals of the wrapper process to the holder process, one byte each, through a socket.
//! The end of that stream tells the holder that the wrapper has died. The `wrapper` module
//! describes the processes: the shell starts the wrapper, whose child, the holder, runs the user's
//! job.

#![allow(unsafe_code)]

use super::witness::Witness;
use crate::base::inherited::{self, SIGNALS};
use crate::base::output::Failure;
use libc::{c_int, c_void, siginfo_t};
use rustix::process::{self, Pid, Signal};
use std::future::pending;
use std::io;
use std::mem::zeroed;
use std::os::fd::{AsRawFd, BorrowedFd, IntoRawFd};
use std::os::unix::net::UnixStream;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

/// Signals that are not forwarded to the user's job. Those in the first row concern only the
/// receiving process. Those in the second row must suspend it. Those in the third row are faults,
/// which would recur if a handler returned.
#[rustfmt::skip]
const NOT_CAUGHT: [Signal; 10] = [
    Signal::CHILD, Signal::PIPE, Signal::URG,
    Signal::TSTP, Signal::TTIN, Signal::TTOU,
    Signal::BUS, Signal::FPE, Signal::ILL, Signal::SEGV,
];

/// Caught signals that do not terminate a process by default.
const NON_TERMINATING: &[c_int] = &[
    libc::SIGCONT,
    libc::SIGWINCH,
    #[cfg(target_os = "macos")]
    libc::SIGINFO,
    #[cfg(target_os = "macos")]
    libc::SIGIO,
];

/// A signal handler reports a signal by writing one byte to a socket. These bits of the byte hold
/// the signal's number minus one, and the other bits hold its [`Source`].
const NUMBER_MASK: u8 = 0x3f;

/// How long the copies of a signal that was sent to several processes may take to arrive.
const DELIVERY_WINDOW: Duration = Duration::from_secs(1);

/// The process that the shell started. These values are statics because the signal handler reads
/// them.
static WRAPPER_PID: AtomicI32 = AtomicI32::new(0);
/// The wrapper's child, which holds the lease and runs the user's job.
static HOLDER_PID: AtomicI32 = AtomicI32::new(-1);
/// The socket to which the wrapper writes the signals that it receives.
static WRAPPER_SENDER_FD: AtomicI32 = AtomicI32::new(-1);
/// The socket to which the holder writes the signals that it receives. Passing them to the wrapper
/// with `kill` could lose some, because the kernel merges pending signals of the same number.
static HOLDER_SENDER_FD: AtomicI32 = AtomicI32::new(-1);
/// Whether the holder has left the wrapper's process group.
static HAS_LEFT_GROUP: AtomicBool = AtomicBool::new(false);
/// Whether the terminal has sent SIGINT (Ctrl-C) to the wrapper's process group.
static WAS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Catches the signals that a job should get. Returns the receiving and the sending socket.
/// This process must never close the latter.
pub fn catch() -> io::Result<(UnixStream, UnixStream)> {
    let (wrapper_receiver, sender) = UnixStream::pair()?;
    wrapper_receiver.set_nonblocking(true)?;
    sender.set_nonblocking(true)?;
    WRAPPER_PID.store(process::getpid().as_raw_pid(), Relaxed);
    WRAPPER_SENDER_FD.store(sender.as_raw_fd(), Relaxed);
    let is_caught = |number: &c_int| {
        Signal::from_named_raw(*number).is_none_or(|other| !NOT_CAUGHT.contains(&other))
    };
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
        // Unblock all signals: `sa_mask` is the empty set.
        libc::sigprocmask(libc::SIG_SETMASK, &raw const action.sa_mask, null_mut());
    }
    Ok((wrapper_receiver, sender))
}

/// The signal handler of both the wrapper (the process that the shell started) and the holder (its
/// forked child, which runs the user's job). It writes the signal's number and source to a socket,
/// from which [`Signals::next`] reads them in the holder.
extern "C" fn on_signal(number: c_int, info: *mut siginfo_t, _: *mut c_void) {
    let is_holder = WRAPPER_PID.load(Relaxed) != process::getpid().as_raw_pid();
    if is_holder {
        // The holder reports its signals only after leaving the wrapper's process group. Until
        // then, the wrapper receives and reports the same ones. SIGCONT is never reported, because
        // it only resumes the holder and is not meant for the job.
        if HAS_LEFT_GROUP.load(Relaxed) && number != libc::SIGCONT {
            // SAFETY: The socket is created before a job starts, and is never closed.
            let sender = unsafe { BorrowedFd::borrow_raw(HOLDER_SENDER_FD.load(Relaxed)) };
            let _ = rustix::io::write(sender, &[encode(number, Source::Holder)]);
        }
        return;
    }
    // SAFETY: The kernel passes a valid `info`, and the wrapper never closes the socket.
    let (info, sender) = unsafe {
        (
            &*info,
            BorrowedFd::borrow_raw(WRAPPER_SENDER_FD.load(Relaxed)),
        )
    };
    let source = Source::of(number, info);
    let is_sent_by_holder = source == Source::Holder;
    if number == libc::SIGCONT && is_sent_by_holder {
        // The holder (the wrapper's child) sends this to wake the wrapper after the user's job has
        // resumed. The job is already running, so the signal is not reported.
        return;
    }
    if (number, source) == (libc::SIGINT, Source::WrapperGroup) {
        WAS_INTERRUPTED.store(true, Relaxed);
    }
    let _ = rustix::io::write(sender, &[encode(number, source)]);
}

/// Packs a signal's number and source into one byte, as [`NUMBER_MASK`] describes.
fn encode(number: c_int, source: Source) -> u8 {
    (number - 1) as u8 | source as u8
}

fn is_from_kernel(info: &siginfo_t) -> bool {
    cfg_select! {
        target_os = "linux" => info.si_code == libc::SI_KERNEL,
        _ => info.si_pid == 0,
    }
}

fn signal(number: c_int) -> Signal {
    // SAFETY: This signal was caught, so it exists and the C library does not reserve it.
    unsafe { Signal::from_raw_unchecked(number) }
}

/// Lets the wrapper recognize the signals that its holder sends.
pub fn set_holder(holder: Pid) {
    HOLDER_PID.store(holder.as_raw_pid(), Relaxed);
}

/// Signals the wrapper from the holder, unless it has died.
pub fn send_to_wrapper(signal: Signal) {
    let parent = process::getppid();
    if let Some(wrapper) = parent.filter(|parent| parent.as_raw_pid() == WRAPPER_PID.load(Relaxed))
    {
        let _ = process::kill_process(wrapper, signal);
    }
}

/// Makes the holder (the child process that runs the job) report the signals that it receives
/// itself. Call this when it leaves the process group of its parent, the wrapper. Until then, the
/// wrapper has received and reported the same signals.
pub fn report_holder_signals() {
    HAS_LEFT_GROUP.store(true, Relaxed);
}

/// If the user has typed Ctrl-C, terminates this process with SIGINT. A shell aborts its script
/// only if a command dies of that signal, and not if it exits with status 130.
pub fn repeat_interrupt() {
    if WAS_INTERRUPTED.load(Relaxed) {
        // SAFETY: The default action involves no code of this process.
        unsafe { libc::signal(libc::SIGINT, libc::SIG_DFL) };
        let _ = process::kill_process(process::getpid(), Signal::INT);
    }
}

/// How a signal arrived. The wrapper is the process that the shell started, and the holder is its
/// child, which runs the user's job. The values are the bits outside [`NUMBER_MASK`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The wrapper received the signal, and nothing shows that its whole process group did.
    WrapperOnly = 0,
    /// The holder received the signal, or sent it to the wrapper.
    Holder = 0x40,
    /// The terminal or a process signaled the wrapper's whole process group.
    WrapperGroup = 0x80,
}

impl Source {
    /// Classifies a signal that the wrapper has received.
    fn of(number: c_int, info: &siginfo_t) -> Source {
        // The kernel sends these signals to a terminal's whole process group, such as on Ctrl-C.
        let is_terminal_signal =
            matches!(number, libc::SIGINT | libc::SIGQUIT) || NON_TERMINATING.contains(&number);
        // SAFETY: The kernel initializes all of `info`, and any bytes are a valid ID.
        let sender = unsafe { info.si_pid() };
        if is_terminal_signal && is_from_kernel(info) {
            Source::WrapperGroup
        } else if sender == HOLDER_PID.load(Relaxed) {
            Source::Holder
        } else {
            Source::WrapperOnly
        }
    }

    fn decode(byte: u8) -> Source {
        [Source::Holder, Source::WrapperGroup]
            .into_iter()
            .find(|source| *source as u8 == byte & !NUMBER_MASK)
            .unwrap_or(Source::WrapperOnly)
    }
}

/// A signal that the wrapper or the holder has received.
#[derive(Clone, Copy)]
pub struct Received {
    pub signal: Signal,
    pub source: Source,
}

impl Received {
    /// Whether the program was started with this signal ignored or blocked, as under `nohup`. The
    /// user's job may still choose to handle it.
    pub fn is_suppressed(self) -> bool {
        inherited::is_suppressed(self.signal.as_raw())
    }
}

/// The signals that are meant for the user's job, without duplicates. Two processes receive them:
/// the wrapper, which the shell started, and its child, the holder, which runs the job and reads
/// this stream.
pub struct Signals {
    /// Carries the signals that the wrapper receives. EOF means that the wrapper has died.
    wrapper_receiver: tokio::net::UnixStream,
    /// Carries the signals that the holder receives.
    holder_receiver: tokio::net::UnixStream,
    /// For each signal number, the source and time of its last report. If both processes receive a
    /// signal, this identifies the second report as a duplicate.
    last_reports: [Option<(Source, Instant)>; NUMBER_MASK as usize + 1],
    /// A helper process that detects signals to the wrapper's whole process group. It is present if
    /// the job runs in that group.
    witness: Option<Witness>,
}

impl Signals {
    pub fn new(wrapper_receiver: UnixStream, witness: Option<Witness>) -> io::Result<Signals> {
        let (holder_receiver, holder_sender) = UnixStream::pair()?;
        holder_receiver.set_nonblocking(true)?;
        holder_sender.set_nonblocking(true)?;
        HOLDER_SENDER_FD.store(holder_sender.into_raw_fd(), Relaxed);
        Ok(Signals {
            holder_receiver: tokio::net::UnixStream::from_std(holder_receiver)?,
            wrapper_receiver: tokio::net::UnixStream::from_std(wrapper_receiver)?,
            last_reports: [None; _],
            witness,
        })
    }

    /// The next signal, or `None` if the wrapper has died. This is cancel safe.
    ///
    /// `pkill -f` sends one signal to both the wrapper (the process that the shell started) and the
    /// holder (its child, which runs the user's job). Such a signal is returned only once, so that
    /// the job does not get it twice.
    pub async fn next(&mut self) -> Option<Received> {
        loop {
            let byte = tokio::select! {
                biased;
                byte = self.wrapper_receiver.read_u8() => byte.ok()?,
                byte = self.holder_receiver.read_u8() => byte.ok()?,
            };
            // The byte holds the signal's number minus one, and the signal's source.
            let index = byte & NUMBER_MASK;
            let source = Source::decode(byte);
            let signal = signal(c_int::from(index) + 1);
            // The witness is an idle process in the wrapper's process group. If it got the signal
            // too, the signal was probably sent to that whole group.
            let witness = self.witness.as_mut();
            let has_reached_group = witness.is_some_and(|witness| witness.has_received(signal));
            let last_report = &mut self.last_reports[usize::from(index)];
            // A report is a duplicate if the wrapper and the holder have both just reported this
            // signal, in either order.
            let is_duplicate = last_report.take().is_some_and(|(earlier_source, time)| {
                (earlier_source == Source::Holder) != (source == Source::Holder)
                    && time.elapsed() < DELIVERY_WINDOW
            });
            if is_duplicate {
                continue;
            }
            // Both the wrapper and the witness got the signal, which has two possible causes:
            // - `kill %1` signaled the whole group. The job is in that group and has the signal.
            // - `pkill -f` signaled the wrapper, the witness and the holder, but not the job.
            // Assume the first cause, but leave `last_report` empty. With the second cause, the
            // holder's report follows, does not count as a duplicate, and is forwarded to the job.
            if source == Source::WrapperOnly && has_reached_group {
                let source = Source::WrapperGroup;
                return Some(Received { signal, source });
            }
            *last_report = Some((source, Instant::now()));
            return Some(Received { signal, source });
        }
    }

    async fn next_terminating(&mut self) -> Option<Signal> {
        loop {
            let received = self.next().await?;
            if !received.is_suppressed() && !NON_TERMINATING.contains(&received.signal.as_raw()) {
                return Some(received.signal);
            }
        }
    }

    /// Waits until the wrapper, the process that the shell started, receives a terminating signal
    /// or dies.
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

    /// Runs the final cleanup, such as releasing the lease. The user can abandon it with another
    /// terminating signal, such as a second Ctrl-C. If this process's parent (the wrapper) dies, the
    /// cleanup continues.
    pub async fn clean_up(&mut self, cleanup: impl Future<Output = ()>) {
        let second_signal = async {
            // The signal that ended the job may have been sent to the wrapper too, and still be on
            // its way. It must not abandon the cleanup, so the first signals are discarded.
            let discard = async { while self.next().await.is_some() {} };
            let _ = timeout(DELIVERY_WINDOW, discard).await;
            // `None` means that the wrapper has died, so only the cleanup can end the `select!`.
            if self.next_terminating().await.is_none() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            () = cleanup => {}
            () = second_signal => {}
        }
    }
}
