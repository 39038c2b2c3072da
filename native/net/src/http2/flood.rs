//! Limits how often a client sends frames that make work and bring it nothing: pings, settings, and
//! resets, with which it could begin calls faster than any limit on open streams allows.

use crate::limits::Rate;
use tokio::time::Instant;

/// How many frames of one kind a client may still send: a token bucket.
pub struct Allowance {
    rate: Rate,
    left: u32,
    filled: Instant,
}

impl Allowance {
    pub fn new(rate: Rate) -> Allowance {
        Allowance {
            rate,
            left: rate.burst,
            filled: Instant::now(),
        }
    }

    /// Useful work allows one more.
    pub fn earn(&mut self) {
        self.left = self.rate.burst.min(self.left + 1);
    }

    /// Counts a frame. False: it is one too many.
    pub fn spend(&mut self) -> bool {
        if self.left == 0 {
            let due = self.filled.elapsed().as_millis() * u128::from(self.rate.per_second) / 1_000;
            self.left = due.min(self.rate.burst.into()) as u32;
            self.filled = Instant::now();
        }
        let is_allowed = self.left > 0;
        self.left -= u32::from(is_allowed);
        is_allowed
    }
}
