//! A process-wide memory limit for input that has arrived but that its request has not read.
//!
//! The connection window cannot serve as that limit. If blocked requests could fill it, the
//! requests that they wait for would never receive the rest of their input (RFC 9113, section
//! 5.2.2).

use crate::limits::{HTTP2_UNREAD_BYTES, HTTP2_UNREAD_OWN_BYTES};
use std::sync::{Mutex, PoisonError};

/// The sum of all shares.
static TOTAL: Mutex<usize> = Mutex::new(0);

/// One connection's usage beyond [`HTTP2_UNREAD_OWN_BYTES`].
#[derive(Default)]
pub struct Share(usize);

impl Share {
    /// Requests a new total size, and returns how much is granted. A share can grow to three
    /// quarters of what the others leave, so that no connection takes everything.
    pub fn resize(&mut self, bytes: usize) -> usize {
        let wanted = bytes.saturating_sub(HTTP2_UNREAD_OWN_BYTES);
        if wanted != self.0 {
            let mut total = TOTAL.lock().unwrap_or_else(PoisonError::into_inner);
            let others = *total - self.0;
            // A connection may grow to three quarters of the memory that the other connections
            // leave, so that some always remains for the next one.
            let limit = (HTTP2_UNREAD_BYTES - others) / 4 * 3;
            self.0 = wanted.min(limit.max(self.0));
            *total = others + self.0;
        }
        bytes.min(HTTP2_UNREAD_OWN_BYTES + self.0)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}
