//! Hidden input, and job control for commands that must keep renewing a lease.

use crate::base::inherited::is_in_group;
use rustix::process::{Signal, getpid, kill_process};
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcgetpgrp, tcsetattr,
};
use std::fs::File;
use std::io::{self, BufRead, Write, stdin};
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

/// Reads a line without echo after each prompt, from the terminal on standard input. It does not open
/// the terminal again, which is impossible under `su -c`.
pub fn read_hidden<const N: usize>(prompts: [&str; N]) -> io::Result<[Vec<u8>; N]> {
    let original = tcgetattr(stdin())?;
    let ctrl_c = original.special_codes[SpecialCodeIndex::VINTR];
    let mut hidden = original.clone();
    // A signal would end the process with the echo still off, so Ctrl-C ends the line instead.
    hidden.local_modes -= LocalModes::ECHO | LocalModes::ISIG;
    hidden.local_modes |= LocalModes::ICANON | LocalModes::ECHONL;
    hidden.special_codes[SpecialCodeIndex::VEOL] = ctrl_c;
    tcsetattr(stdin(), OptionalActions::Now, &hidden)?;
    let mut lines = [const { Vec::new() }; N];
    let result = prompts
        .iter()
        .zip(&mut lines)
        .try_for_each(|(prompt, line)| {
            // Standard error may be redirected, and standard input may be read-only.
            if rustix::io::write(stdin(), prompt.as_bytes()).is_err() {
                io::stderr().write_all(prompt.as_bytes())?;
            }
            // A terminal returns one line per read.
            let mut input = stdin().lock();
            line.extend(input.fill_buf()?);
            input.consume(line.len());
            match line.last() {
                None => Err(io::ErrorKind::UnexpectedEof.into()),
                Some(last) if *last == ctrl_c => Err(io::ErrorKind::Interrupted.into()),
                Some(_) => io::Result::Ok(()),
            }
        });
    tcsetattr(stdin(), OptionalActions::Now, &original)?;
    if result
        .as_ref()
        .is_err_and(|err| err.kind() == io::ErrorKind::Interrupted)
    {
        kill_process(getpid(), Signal::INT)?;
    }
    result.map(|()| lines)
}
