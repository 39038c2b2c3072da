//! Rate limits for PING, SETTINGS and RST_STREAM frames. With resets, a client could otherwise
//! start calls faster than the concurrent stream limit allows (the Rapid Reset attack).

use crate::limits::Rate;
use tokio::time::Instant;

/// A token bucket for one kind of frame.
pub struct TokenBucket {
    rate: Rate,
    tokens: u32,
    refilled_at: Instant,
}

impl TokenBucket {
    pub fn new(rate: Rate) -> TokenBucket {
        TokenBucket {
            rate,
            tokens: rate.burst,
            refilled_at: Instant::now(),
        }
    }

    /// Adds a token, so that a client may send one more frame in return for useful work.
    pub fn add_token(&mut self) {
        self.tokens = self.rate.burst.min(self.tokens + 1);
    }

    /// Takes a token. Returns false if none is left.
    pub fn take_token(&mut self) -> bool {
        // Refill only when the bucket is empty, so that most frames need not read the clock.
        if self.tokens == 0 {
            let accrued =
                self.refilled_at.elapsed().as_millis() * u128::from(self.rate.per_second) / 1_000;
            self.tokens = accrued.min(self.rate.burst.into()) as u32;
            self.refilled_at = Instant::now();
        }
        if self.tokens == 0 {
            return false;
        }
        self.tokens -= 1;
        true
    }
}
