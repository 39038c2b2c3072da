//! Memory for input that has arrived and that its request has not read, with one limit for all
//! connections together.
//!
//! The window of a connection cannot be that limit. If requests that wait could fill it, those that
//! they wait for would never get the rest of their input (RFC 9113, section 5.2.2).

use crate::limits::{HTTP2_UNREAD_BYTES, HTTP2_UNREAD_OWN_BYTES};
use std::sync::{Mutex, PoisonError};

/// The sum of all shares.
static TOTAL: Mutex<usize> = Mutex::new(0);

/// What one connection holds beyond its own bytes.
#[derive(Default)]
pub struct Share(usize);

impl Share {
    /// Asks to hold this many bytes from now on, and returns how many are granted. A share grows to
    /// three quarters of what the others leave, so that no connection takes all.
    pub fn resize(&mut self, bytes: usize) -> usize {
        let wanted = bytes.saturating_sub(HTTP2_UNREAD_OWN_BYTES);
        if wanted != self.0 {
            let mut total = TOTAL.lock().unwrap_or_else(PoisonError::into_inner);
            let others = *total - self.0;
            let most = (HTTP2_UNREAD_BYTES - others) / 4 * 3;
            self.0 = wanted.min(most.max(self.0));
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
