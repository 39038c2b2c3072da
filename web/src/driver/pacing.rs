//! The pace of a single Raft group: lessons, reduced motion, skipped quiet time and failed checks.

use super::play::BUDGET;
use super::{Driver, real_now};
use crate::message;
use raftwerk_sim::scenario::Pace;
use raftwerk_wire::view::NodeCondition;

/// Quiet time runs this much faster.
const QUIET_FACTOR: f64 = 20.0;

impl Driver {
    /// Plays a frame that lasts `left` simulated microseconds at the normal pace.
    pub(super) fn play_paced(&mut self, mut left: f64) -> bool {
        self.skipping = false;
        if let Some(target) = self.paced(left) {
            return self.run_to(target);
        }
        if self.calm {
            return self.calm_step();
        }
        if self.quiet_skip
            && let Some(until) = self.quiet_until()
            && until > self.playhead
        {
            let leap = (left * QUIET_FACTOR).min(until - self.playhead);
            self.playhead += leap;
            left -= leap / QUIET_FACTOR;
            self.skipping = true;
        }
        self.run_to(self.playhead + left.max(0.0))
    }

    /// To the next interesting event, or two heartbeats further when nothing happens.
    fn calm_step(&mut self) -> bool {
        let until = self.history.now() + 2 * self.history.setup().timing.heartbeat.0;
        let (begun, since) = (real_now(), self.history.position());
        let mut played = false;
        let mut pace = self.one(until);
        while pace == Pace::Played {
            played = true;
            if self.is_at_narrated_event() || real_now() - begun > BUDGET {
                break;
            }
            pace = self.one(until);
        }
        if !played && pace != Pace::Stop {
            // Nothing at all for two heartbeats: the next event, whatever it is.
            pace = self.one(u64::MAX);
            played = pace == Pace::Played;
        }
        if pace == Pace::Stop {
            self.playing = false;
        }
        self.stop_at_remark(since);
        self.stop_at_violation();
        self.settle();
        played || pace == Pace::Stop
    }

    /// Stops the clock at the event at which a check fails for the first time. A lesson has stops of its
    /// own.
    pub(super) fn stop_at_violation(&mut self) {
        if self.model.lesson.as_ref().map(|lesson| lesson.branch()) == Some(self.history.branch()) {
            return;
        }
        let found = self.history.world().violation().map(|found| found.event);
        if let (Some(event), None) = (found, &self.view.violation) {
            self.playing = false;
            self.skipping = false;
            self.history.seek(event);
            self.playhead = self.history.now() as f64;
        }
    }

    /// Until when nothing is in flight and no timer is close to its end; `None`: not quiet.
    fn quiet_until(&self) -> Option<f64> {
        if message::all(&self.view).any(|message| !message.held) {
            return None;
        }
        let margin = self.history.setup().timing.election_min.0 as f64 / 50.0;
        let mut until = self.history.next_time()? as f64;
        for card in self
            .view
            .nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Up)
        {
            let Some(view) = &card.view else { continue };
            let offset = self.view.now as f64 - view.clock as f64;
            for timer in [view.election, view.heartbeat, view.check_quorum]
                .into_iter()
                .flatten()
            {
                until = until.min(timer.due as f64 + offset - margin);
            }
        }
        Some(until)
    }
}
