//! Playback pacing for a single Raft group: lessons, idle periods and violations.

use super::{Driver, Group, Model};
use crate::model::{message, nodes};
use raftwerk_wire::view::NodeCondition;

/// Idle periods play this much faster.
const IDLE_SPEEDUP: f64 = 20.0;
/// The last microseconds of a race between election timers play at normal speed.
const VISIBLE_RACE: f64 = 75_000.0;

impl Driver {
    /// Plays a frame that lasts `remaining` simulated microseconds at normal speed.
    pub(super) fn play_paced(&mut self, mut remaining: f64) -> bool {
        self.is_skipping_idle = false;
        if self.waits_after_reveal(remaining) {
            return false;
        }
        if let Some(target) = self.lesson_target(remaining) {
            return self.run_to(target);
        }
        // Spend part of the frame crossing the idle period quickly, and the rest at normal speed.
        if self.skips_idle
            && let Some(until) = self.idle_until()
            && until > self.playhead
        {
            let skipped = (remaining * IDLE_SPEEDUP).min(until - self.playhead);
            self.playhead += skipped;
            remaining -= skipped / IDLE_SPEEDUP;
            self.is_skipping_idle = true;
        }
        self.run_to(self.playhead + remaining.max(0.0))
    }

    /// Pauses at the first event that violates a check. Lessons choose their own pauses.
    pub(super) fn stop_at_violation(&mut self) {
        let lesson_branch = self.model.lesson.as_ref().map(|lesson| lesson.branch());
        let follows_lesson = lesson_branch == Some(self.history.branch());
        // The harm of an unsafe decision may only be visible after its first violation.
        if follows_lesson || self.has_decision() {
            return;
        }
        let violating_event = self
            .history
            .world()
            .main()
            .violation()
            .map(|found| found.event);
        // Pause only once. `self.view` is from before this frame, so if it has no violation yet,
        // the violation has just happened.
        if let Some(event) = violating_event
            && self.view.violation.is_none()
        {
            self.playing = false;
            self.is_skipping_idle = false;
            self.history.seek(event);
            self.playhead = self.history.now() as f64;
        }
    }

    /// Whether a majority is connected, but has no leader.
    fn has_timer_race(&self) -> bool {
        let view = &self.view;
        let leaders = nodes::leaders(view);
        let is_up = |id: u64| nodes::condition(view, id) == NodeCondition::Up;
        let all = view.nodes.iter().filter_map(|card| card.view.as_ref());
        all.filter(|node| is_up(node.id)).any(|node| {
            let hears = |id: u64| is_up(id) && !nodes::is_cut(view, id, node.id);
            let heard = node.voters.iter().filter(|id| hears(**id)).count();
            heard > node.voters.len() / 2 && !leaders.iter().any(|leader| hears(leader.id))
        })
    }

    /// The time until which the cluster is idle: no message is in flight and no timer is about to
    /// fire. `None` if it is not idle now.
    fn idle_until(&self) -> Option<f64> {
        // A message that the user holds back does not move, so it does not count as in flight.
        if message::all(&self.view).any(|message| !message.held) {
            return None;
        }
        // Return to normal speed 2% of an election timeout before a timer fires, so that the user
        // sees the timer expire.
        let margin = self.history.setup().timing.election_min.0 as f64 / 50.0;
        let shows_race =
            self.reader.is_some() && !Group::is_scripted(self) && self.has_timer_race();
        let margin = if shows_race { VISIBLE_RACE } else { margin };
        let mut until = self.history.next_time()? as f64;
        for card in self
            .view
            .nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Up)
        {
            let Some(view) = &card.view else { continue };
            // A timer's due time is on the node's own clock. The offset converts it to simulated
            // time.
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
