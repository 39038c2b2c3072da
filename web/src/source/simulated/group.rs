//! Playback of a single Raft group.

use super::consequence::Decision;
use super::{Driver, Model};
use crate::base::text::{UserError, t};
use crate::model::cluster::Undo;
use crate::model::decisions::Story;
use raftwerk_sim::scenario::{Advance, Lesson};
use raftwerk_sim::{
    Action as SimAction, Claim, History, MAX_POSITION, Op, Setup, Timeline, TimelineMarker, World,
};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{ClusterView, StoreView, ViolationView};
use std::rc::Rc;

/// Bounds the search for a first leader.
const MAX_ELECTION_EVENTS: u64 = 1_000;

/// The [`Model`] of the playground, the story and their lessons.
#[derive(Default)]
pub struct Group {
    pub(super) lesson: Option<Lesson>,
    /// Whether the lesson's answers or the challenge's actions came with someone's link or file.
    pub(super) is_borrowed: bool,
    pub(super) decision: Option<Decision>,
    /// Narrates the run once the decision is made.
    pub(super) story: Option<Rc<Story>>,
    /// The message whose fields are shown.
    selected_message: Option<u64>,
    /// The violation that a command-line tool stored in this run's recording. It applies only to
    /// the original run, not to branches in which the user has acted.
    pub(super) reported_violation: Option<Claim>,
}

impl Model for Group {
    type State = World;

    const TIME_STEP: f64 = 10_000.0;

    const DEFAULT_SPEED: i32 = 0;

    fn is_scripted(driver: &Driver) -> bool {
        let lesson = driver.model.lesson.as_ref();
        driver.has_decision() || lesson.is_some_and(|lesson| !lesson.is_challenge())
    }

    fn advance(driver: &mut Driver, until: u64) -> Advance {
        driver.run_next_event(until)
    }

    fn play(driver: &mut Driver, span: f64) -> bool {
        driver.play_paced(span)
    }

    fn after_playback(driver: &mut Driver) {
        driver.stop_at_violation();
        if driver.has_consequence_ended() {
            driver.playhead = driver.history.now() as f64;
        }
        let is_at_max_length = driver.limit_notice().is_some();
        driver.playing &= !is_at_max_length;
    }

    fn next_notable_event(driver: &mut Driver) -> bool {
        driver.step_forward()
    }

    fn previous_notable_event(driver: &mut Driver) -> bool {
        driver.step_back()
    }

    fn requests(driver: &Driver, until: u64, limit: usize) -> Vec<TimelineMarker> {
        driver.history.requests(until, limit)
    }

    fn timeline(driver: &Driver) -> Timeline {
        let mut timeline = driver.history.timeline();
        timeline
            .marks
            .extend(driver.model.decision.map(Decision::marker));
        timeline
    }

    fn stage_view(driver: &mut Driver) -> ClusterView {
        let mut stage = driver
            .history
            .stage(driver.playhead as u64, driver.model.selected_message);
        // The stage can draw a node's stored values inside the node, so add its key-value store.
        for view in stage.nodes.iter_mut().filter_map(|card| card.view.as_mut()) {
            if let Some(store) = driver.history.world().main().store(view.id) {
                view.store = StoreView::of(store);
            }
        }
        // This function runs after every action and seek, so it also updates a challenge's
        // progress.
        if let Some(lesson) = &mut driver.model.lesson {
            lesson.check_goals(&driver.history);
        }
        driver.with_reported_violation(stage)
    }

    fn full_view(driver: &Driver) -> ClusterView {
        driver.complete_view()
    }

    fn intervene(driver: &mut Driver, action: SimAction) -> Result<Option<Undo>, UserError> {
        // Every node would reject it, and the client would keep trying until its timeout.
        if let SimAction::Request {
            op: Op::Get {
                mode: ReadMode::Lease,
                ..
            },
            ..
        } = action
            && !driver.history.setup().switches.lease_reads
        {
            return Err(UserError::new(t!("request.leases_off")));
        }
        driver.act(action)
    }
}

impl Driver {
    /// Creates a new run and starts playing it.
    #[must_use]
    pub fn new(setup: Setup) -> Driver {
        Driver::with(History::new(setup), Group::default())
    }

    /// Starts a new run, keeping the playback settings.
    pub fn restart(&mut self, setup: Setup) {
        let mut next = Driver {
            skips_idle: self.skips_idle,
            reduced_motion: self.reduced_motion,
            ..Driver::new(setup)
        };
        next.take_over_from(self);
        *self = next;
    }

    /// Starts a new run with the network quality and the timeouts that the user has set in this one.
    /// They are its first actions, so that links record them and Reset undoes them.
    pub fn restart_with_settings(&mut self, setup: Setup) {
        let is_own_run = self.model.lesson.is_none() && self.replicas.copied_group().is_none();
        let old = self.complete_view().settings.filter(|_| is_own_run);
        self.restart(setup);
        let Some((old, new)) = old.zip(self.complete_view().settings) else {
            return;
        };
        let link = |ends, quality| SimAction::Link {
            ends,
            quality: Some(quality),
        };
        let mut changes = Vec::new();
        if old.timeouts_changed {
            changes.push(SimAction::Timeouts(Some(old.timeouts)));
        }
        if old.links_changed && old.links != new.links {
            changes.push(link(None, old.links));
        }
        for (ends, quality) in old.link_overrides {
            changes.push(link(Some(ends), quality));
        }
        for change in changes {
            // The simulator rejects a link to a node that the new run lacks.
            let _ = self.history.act(change, 0);
        }
        self.refresh();
    }

    /// Explains why playback cannot continue, once the run has reached its maximum length.
    #[must_use]
    pub fn limit_notice(&self) -> Option<String> {
        limit_notice(self.history.position())
    }

    /// The complete view as of the last event. Too expensive to call on every frame.
    #[must_use]
    pub fn complete_view(&self) -> ClusterView {
        self.with_reported_violation(self.history.view(self.playhead as u64))
    }

    /// Adds the externally reported violation to `view` once playback has reached its event. A
    /// violation found by the built-in checks takes precedence.
    fn with_reported_violation(&self, view: ClusterView) -> ClusterView {
        let position = self.history.position();
        // A `Claim` names the violated check and the event at which it failed.
        let is_reached = |claim: &&Claim| claim.event <= position;
        match self.reported_violation().filter(is_reached) {
            Some(claim) if view.violation.is_none() => ClusterView {
                violation: Some(ViolationView {
                    check: claim.check.clone(),
                    detail: claim.detail.clone(),
                    event: claim.event,
                }),
                ..view
            },
            _ => view,
        }
    }

    /// The violation that a command-line tool stored in the recording, while the original run
    /// (branch 0) is shown. On other branches the user has acted, so the violation may not occur.
    #[must_use]
    pub fn reported_violation(&self) -> Option<&Claim> {
        self.model
            .reported_violation
            .as_ref()
            .filter(|_| self.history.branch() == 0)
    }

    /// Selects the message whose fields the stage view includes.
    pub fn select_message(&mut self, message: Option<u64>) {
        if message != self.model.selected_message {
            self.model.selected_message = message;
            self.refresh();
        }
    }

    /// With reduced motion, playback advances in jumps, at the same speed.
    pub fn set_reduced_motion(&mut self, reduced_motion: bool) {
        self.reduced_motion = reduced_motion;
    }

    /// Advances a new run to the first quiet moment after its first election, which stays on the
    /// timeline.
    pub fn skip_first_election(&mut self) {
        while !is_settled(self.history.world())
            && self.history.position() < MAX_ELECTION_EVENTS
            && self.history.forward()
        {}
        self.sync_playhead();
    }

    /// Applies an action at the playhead. Acting in the past, or departing from a lesson's script,
    /// starts a new branch and returns an undo point. The action that a lesson is waiting for just
    /// resumes the lesson.
    ///
    /// # Errors
    /// Returns a message for the user if the lesson or the simulator rejects the action.
    pub fn act(&mut self, action: SimAction) -> Result<Option<Undo>, UserError> {
        let undo_point = self.undo_point();
        let progress = self.lesson().and_then(|lesson| lesson.challenge);
        let is_open_challenge = progress.is_some_and(|progress| progress.verdict.is_none());
        let mut forces_new_branch = false;
        if let Some(lesson) = &mut self.model.lesson {
            if !lesson.allows(&action) {
                return Err(UserError::new(t!("challenge.forbidden")));
            }
            // If the lesson is waiting for this action, the lesson performs it once playback
            // resumes.
            if lesson.accepts(&self.history, &action) {
                self.play(true);
                return Ok(None);
            }
            // Any other action departs from the script, and must not be recorded on the lesson's
            // branch. After a rewind, `act` starts a new branch by itself. At the end of the
            // lesson's branch, `act` would append, so force a new branch. A challenge has no script.
            forces_new_branch = !lesson.is_challenge() && lesson.is_at_its_end(&self.history);
        }
        let now = (self.playhead as u64).max(self.history.now());
        let outcome = if forces_new_branch {
            self.history.act_on_new_branch(action, now)
        } else {
            self.history.act(action, now)
        };
        // In a lesson or challenge, resume playback to show the action's effect. Pause instead if
        // the action has solved or failed the challenge.
        if outcome.is_ok()
            && let Some(lesson) = &mut self.model.lesson
            && (forces_new_branch || lesson.is_challenge())
        {
            self.model.is_borrowed &= !is_open_challenge;
            let challenge_has_ended = lesson.check_goals(&self.history);
            if challenge_has_ended {
                self.play(false);
            } else {
                self.resume();
            }
        }
        self.clamp_playhead();
        self.refresh();
        outcome.map_err(|err| UserError::new(self.replicas.error_text(err)))?;
        Ok((self.history.branch() != undo_point.branch).then_some(undo_point))
    }
}

/// Whether a leader and its followers have committed their logs, and no message is in flight.
fn is_settled(world: &World) -> bool {
    let group = world.main();
    let mut views = (1..=group.setup().nodes).filter_map(|node| Some(group.raft(node)?.view()));
    group.leaders().next().is_some()
        && views.all(|view| view.leader().is_none() || view.commit() == view.last().index)
        && group.messages().next().is_none()
}

fn limit_notice(position: u64) -> Option<String> {
    (position >= MAX_POSITION).then(|| t!("app.run-full", millions = MAX_POSITION / 1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_appears_at_four_million_events() {
        assert_eq!(limit_notice(3_999_999), None);
        assert!(limit_notice(4_000_000).unwrap().contains("4 million"));
    }
}
