//! Tells a paused upload from a stalled connection.
//!
//! Requests wait once their connection has used up its share. Behind a proxy they may be other
//! clients', and an upload that has paused must make way. If the whole link or client has stalled
//! instead, they are stalled too, and gain nothing. So the server pings while the share is used up.

use crate::budget::share;
use crate::limits::HTTP2_PROBE_INTERVAL;
use std::task::Context;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// Has a timer while the current connection's share is used up.
#[derive(Default)]
pub struct Probe(Option<Interval>);

impl Probe {
    /// Records whether the client has just sent something. Returns whether a ping is due.
    pub fn poll(&mut self, context: &mut Context<'_>, has_input: bool) -> bool {
        if !share::is_blocking_requests() {
            self.0 = None;
            return false;
        }
        if has_input {
            share::record_input();
        }
        let timer = self.0.get_or_insert_with(|| {
            let first = Instant::now() + HTTP2_PROBE_INTERVAL;
            let mut timer = interval_at(first, HTTP2_PROBE_INTERVAL);
            timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
            timer
        });
        let mut is_due = false;
        while timer.poll_tick(context).is_ready() {
            is_due = true;
        }
        is_due
    }
}
