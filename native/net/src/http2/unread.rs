//! A process-wide memory limit for input that has arrived but that its request has not read.
//!
//! The connection window cannot serve as that limit. If blocked requests could fill it, the
//! requests that they wait for would never receive the rest of their input (RFC 9113, section
//! 5.2.2).

use crate::limits::{HTTP2_UNREAD_BYTES_PER_CONNECTION, HTTP2_UNREAD_BYTES_SHARED};
use parking_lot::Mutex;

/// The sum of all shares.
static TOTAL: Mutex<usize> = Mutex::new(0);

/// One connection's usage beyond [`HTTP2_UNREAD_BYTES_PER_CONNECTION`].
#[derive(Default)]
pub struct Share(usize);

impl Share {
    /// Asks to buffer `bytes` of unread input on this connection, and returns how many are allowed.
    /// The first [`HTTP2_UNREAD_BYTES_PER_CONNECTION`] are always allowed. The rest comes from
    /// memory that all connections share.
    pub fn resize(&mut self, bytes: usize) -> usize {
        let wanted = bytes.saturating_sub(HTTP2_UNREAD_BYTES_PER_CONNECTION);
        if wanted != self.0 {
            let mut total = TOTAL.lock();
            let others = *total - self.0;
            // A connection may grow to three quarters of the memory that the other connections
            // leave, so that some always remains for the next one.
            let limit = (HTTP2_UNREAD_BYTES_SHARED - others) / 4 * 3;
            // The limit only restricts growth. A connection may keep what it already has.
            self.0 = wanted.min(limit.max(self.0));
            *total = others + self.0;
        }
        bytes.min(HTTP2_UNREAD_BYTES_PER_CONNECTION + self.0)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}
