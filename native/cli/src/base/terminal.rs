//! Job control for commands that must keep renewing a lease.

use crate::base::inherited::is_in_group;
use rustix::process::Signal;
use rustix::termios::{LocalModes, tcgetattr, tcgetpgrp};
use std::fs::File;
use std::io::stdin;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::signal::unix::{SignalKind, signal};

/// The catchable signals that suspend a process.
const STOP_SIGNALS: [Signal; 3] = [Signal::TSTP, Signal::TTIN, Signal::TTOU];

static CATCHES_STOP_SIGNALS: AtomicBool = AtomicBool::new(false);

/// Catches [`STOP_SIGNALS`] until the process exits.
pub fn prevent_suspension() {
    CATCHES_STOP_SIGNALS.store(true, Relaxed);
    for stop in STOP_SIGNALS {
        // Tokio keeps the handler installed after the listener is dropped.
        let _ = signal(SignalKind::from_raw(stop.as_raw()));
    }
}

/// Whether this process has a controlling terminal, even if all its streams are redirected.
pub fn has_controlling_terminal() -> bool {
    File::open("/dev/tty").is_ok() || tcgetpgrp(stdin()).is_ok()
}

/// Whether this is the controlling terminal, and another process group is in its foreground.
fn is_background(terminal: impl AsFd) -> bool {
    tcgetpgrp(terminal).is_ok_and(|foreground| !is_in_group(foreground))
}

/// Whether output must be dropped. Under `stty tostop`, a background process that writes to its
/// terminal gets SIGTTOU, which normally suspends the process. After [`prevent_suspension`] the
/// signal is caught instead, and the kernel would restart the write forever.
pub fn rejects_output(output: &impl AsFd) -> bool {
    CATCHES_STOP_SIGNALS.load(Relaxed)
        && is_background(output)
        && tcgetattr(output).is_ok_and(|settings| settings.local_modes.contains(LocalModes::TOSTOP))
}
