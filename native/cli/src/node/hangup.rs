//! Stops a node when the terminal in whose foreground it runs is closed.
//!
//! SIGHUP does not prove that: tools send it to reload, and shells also send it to background jobs.
//! A closed terminal cannot tell which job was in its foreground, and `fg` need not send a signal, so
//! the terminal is polled.

use crate::base::inherited::{is_ignored, is_in_group, is_suppressed};
use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;
use rustix::process::{Signal, getpid, kill_process};
use rustix::termios::tcgetpgrp;
use std::io;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;
use tracing::info;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A shell that passes SIGHUP on takes the foreground back before it exits. Polling pauses for this
/// long, so that the node does not mistake itself for a background job.
const SHELL_EXIT_TIME: Duration = Duration::from_secs(1);

/// Starts watching the controlling terminal, unless the node was started to outlive it.
pub fn stop_with_terminal() -> io::Result<()> {
    let Ok(mut was_foreground) = is_foreground() else {
        return Ok(());
    };
    if is_script_job() || is_suppressed(libc::SIGHUP) {
        return Ok(());
    }
    let mut hangups = signal(SignalKind::hangup())?;
    let mut resumptions = signal(SignalKind::from_raw(libc::SIGCONT))?;
    tokio::spawn(async move {
        loop {
            tokio::select! {
                biased;
                _ = hangups.recv() => sleep(SHELL_EXIT_TIME).await,
                _ = resumptions.recv() => {}
                () = sleep(POLL_INTERVAL) => {}
            }
            match is_foreground() {
                Ok(now) => was_foreground = now,
                Err(Errno::NXIO | Errno::IO | Errno::NOTTY) => break,
                // Other errors, such as a lack of file descriptors, say nothing about the terminal.
                Err(_) => {}
            }
        }
        if was_foreground {
            info!("the terminal was closed");
            // Signaling this process cannot fail.
            let _ = kill_process(getpid(), Signal::TERM);
        }
    });
    Ok(())
}

/// Opens the terminal each time, because an open descriptor can keep a logout waiting.
fn is_foreground() -> Result<bool, Errno> {
    let terminal = open(
        "/dev/tty",
        OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    tcgetpgrp(terminal).map(is_in_group)
}

/// A script's `&` leaves the command in the script's process group, with SIGINT ignored.
pub(super) fn is_script_job() -> bool {
    is_ignored(libc::SIGINT) && !is_in_group(getpid())
}
