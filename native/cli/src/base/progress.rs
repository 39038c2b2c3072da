//! A single-line progress indicator for long-running commands.

use crate::base::output::print_stderr;
use std::io::{IsTerminal, Write, stderr};
use std::time::{Duration, Instant};

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Draws progress on standard error if it is a terminal, and clears it when dropped.
pub struct Progress {
    label: &'static str,
    unit: &'static str,
    total: Option<u64>,
    last_drawn: Option<Instant>,
    enabled: bool,
}

impl Progress {
    /// Creates an indicator that counts `unit`, up to `total` if that is known.
    pub fn new(label: &'static str, unit: &'static str, total: impl Into<Option<u64>>) -> Progress {
        Progress {
            label,
            unit,
            total: total.into(),
            last_drawn: None,
            enabled: stderr().is_terminal(),
        }
    }

    /// Reports that `done` units are complete.
    pub fn update(&mut self, done: u64) {
        if !self.enabled
            || self
                .last_drawn
                .is_some_and(|last| last.elapsed() < REDRAW_INTERVAL)
        {
            return;
        }
        self.last_drawn = Some(Instant::now());
        let Progress { label, unit, .. } = self;
        let _ = match self.total {
            Some(total) => {
                let percent = (done * 100).checked_div(total).unwrap_or(100);
                write!(
                    stderr(),
                    "\r{label} {percent:3} %, {done} of {total} {unit} "
                )
            }
            None => write!(stderr(), "\r{label} {done} {unit} "),
        };
    }

    /// Prints a line that stays, in place of the indicator. The next update draws that below it.
    pub fn print(&mut self, line: &str) {
        self.clear();
        print_stderr(line);
    }

    fn clear(&mut self) {
        if self.last_drawn.take().is_some() {
            // Clears the line for the output that follows.
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}
