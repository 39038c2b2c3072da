//! Playback of a cluster with ranges. Its events are ticks.

use super::{Driver, Model};
use crate::base::text::{UserError, t};
use crate::model::action::LessonCommand;
use crate::model::cluster::Undo;
use crate::source::ranges::changes::split_main;
use crate::source::ranges::link::{Link, MAX_ACTIONS, MAX_RECORDED_TICKS, Operation};
use crate::source::ranges::requests::client_request;
use crate::source::ranges::state::{State, client_write};
use crate::source::ranges::{Focus, Scene};
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_sim::scenario::{Advance, LessonView};
use raftwerk_sim::{Action as SimAction, History, Op, Timeline};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangeChange;
use raftwerk_wire::view::ClusterView;

/// The longest key or value in characters, so that every run fits in a link.
const MAX_TEXT_CHARS: usize = 32;

/// The [`Model`] of the Ranges view.
pub struct Sharded {
    /// Whether the reader still follows the lesson that the run began with.
    in_lesson: bool,
    /// Why the cluster rejected a request, until the UI has shown it.
    rejection: Option<String>,
    focus: Focus,
}

impl Sharded {
    /// The key in the action bar of a new run. Background clients never write it.
    pub const FIRST_KEY: &str = "pin";
}

impl Model for Sharded {
    type State = State;

    const TIME_STEP: f64 = 10.0 * TICK as f64;

    /// 1:5, which is slow enough to follow a replica move.
    const DEFAULT_SPEED: i32 = 9;

    fn is_scripted(driver: &Driver<Self>) -> bool {
        driver.model.in_lesson
    }

    fn advance(driver: &mut Driver<Self>, until: u64) -> Advance {
        let step_before = driver.state().progress.step;
        let recorded_ticks_before = driver.history.end();
        if driver.cannot_continue() {
            return Advance::Stop;
        }
        let max_ticks = 1;
        let ticks_played = driver.history.run_until(until, max_ticks);
        if ticks_played == 0 {
            return Advance::NotDue;
        }
        // If the cluster rejected a request in this tick, report it only the first time that the
        // tick runs. After a rewind the tick runs again, but the recording does not grow.
        if driver.history.end() > recorded_ticks_before {
            driver.record_rejection();
        }
        // A lesson pauses at the start of each step.
        if driver.model.in_lesson && driver.state().progress.step != step_before {
            return Advance::Stop;
        }
        Advance::Played
    }

    fn next_notable_event(driver: &mut Driver<Self>) -> bool {
        // A tick is notable if the feed has a sentence for it.
        driver.step_until(|driver| {
            let state = driver.state();
            state
                .facts
                .last()
                .is_some_and(|(tick, _)| *tick == state.tick)
        })
    }

    fn previous_notable_event(driver: &mut Driver<Self>) -> bool {
        let state = driver.state();
        let previous = state
            .facts
            .iter()
            .map(|(tick, _)| *tick)
            .rfind(|tick| *tick < state.tick);
        previous.map(|tick| driver.history.seek(tick)).is_some()
    }

    fn timeline(driver: &Driver<Self>) -> Timeline {
        driver
            .state()
            .timeline(driver.focus(), driver.history.timeline())
    }

    fn stage_view(driver: &mut Driver<Self>) -> ClusterView {
        driver.state().minimal_view()
    }

    fn full_view(driver: &Driver<Self>) -> ClusterView {
        driver.state().minimal_view()
    }

    fn intervene(driver: &mut Driver<Self>, action: SimAction) -> Result<Option<Undo>, UserError> {
        driver.change(match action {
            SimAction::Crash(node) => Event::Crash(NodeId(node)),
            SimAction::Freeze(node) => Event::Freeze(NodeId(node)),
            SimAction::Restart(node) | SimAction::Thaw(node) => Event::Start(NodeId(node)),
            SimAction::Isolate(node) => driver.also_cut_off(&[node])?,
            SimAction::Partition(sides) if !sides.is_empty() => driver.also_cut_off(&sides[0])?,
            SimAction::Request { op, .. } => driver.request(op)?,
            SimAction::Reconnect(_) | SimAction::Heal => Event::CutOff(Vec::new()),
            _ => return Err(UserError::new(t!("ranges.one-group"))),
        })
    }
}

impl Driver<Sharded> {
    /// Opens a link. Lessons and saved runs start paused.
    pub fn of_link(link: &Link) -> Self {
        let start = link.initial_state();
        let history = match &link.run {
            Some(recording) => History::replayed(start, recording),
            None => History::starting_at(start),
        };
        let model = Sharded {
            in_lesson: link.in_lesson,
            rejection: None,
            focus: Focus::Key(
                history
                    .world()
                    .latest_request()
                    .map_or(Sharded::FIRST_KEY, |request| request.op.key())
                    .to_string(),
            ),
        };
        Driver {
            playing: link.run.is_none() && !link.in_lesson,
            ..Driver::with(history, model)
        }
    }

    pub fn link(&self) -> Link {
        Link::to(&self.history, self.model.in_lesson)
    }

    pub fn state(&self) -> &State {
        self.history.world()
    }

    pub fn scene(&self) -> Scene {
        self.state().scene(self.focus(), self.cannot_continue())
    }

    pub fn focus(&self) -> &Focus {
        &self.model.focus
    }

    pub fn focused_name(&self) -> &str {
        self.focus().name(self.state().cluster.map())
    }

    /// The group that the user has selected, unless the logs follow a key.
    pub fn chosen_group(&self) -> Option<String> {
        matches!(self.focus(), Focus::Group(_)).then(|| self.focused_name().to_string())
    }

    pub fn set_focus(&mut self, focus: Focus) {
        self.model.focus = focus;
    }

    /// The event that adds `nodes` to those that are cut off. The network has at most two sides.
    fn also_cut_off(&self, nodes: &[u64]) -> Result<Event, UserError> {
        let state = self.state();
        let mut side = state.cut_off.clone();
        let nodes = nodes.iter().copied().map(NodeId);
        side.extend(nodes.filter(|node| !state.cut_off.contains(node)));
        if side == state.cut_off || state.cluster.nodes().all(|(node, _)| side.contains(&node)) {
            return Err(UserError::new(t!("ranges.two-sides")));
        }
        Ok(Event::CutOff(side))
    }

    /// The event that sends a read or a write from the action bar.
    fn request(&self, op: Op) -> Result<Event, UserError> {
        let value = match &op {
            Op::Put { value, .. } => value,
            Op::Get { .. } => "",
            _ => return Err(UserError::new(t!("ranges.one-group"))),
        };
        let fits_in_link =
            |text: &str| text.chars().count() <= MAX_TEXT_CHARS && !text.contains(char::is_control);
        if !fits_in_link(op.key()) || !fits_in_link(value) {
            return Err(UserError::new(t!(
                "ranges.too-long",
                limit = MAX_TEXT_CHARS
            )));
        }
        // A lesson that asks for a write to this key accepts any value.
        let is_put = matches!(op, Op::Put { .. });
        let task = self
            .task()
            .filter(|task| is_put && *task == client_write(op.key()));
        Ok(task.unwrap_or_else(|| client_request(op)))
    }

    pub fn take_rejection(&mut self) -> Option<String> {
        self.model.rejection.take()
    }

    /// If the cluster rejected a request in the last tick, stores the reason for the UI to show.
    /// Otherwise an earlier reason that the UI has not shown yet stays in place.
    fn record_rejection(&mut self) {
        let earlier = self.take_rejection();
        self.model.rejection = self.state().rejection.clone().or(earlier);
    }

    /// Whether the ticks recorded on all branches of the run have reached the limit for a link.
    fn is_recording_full(&self) -> bool {
        let branches = self.history.branches().into_iter();
        branches
            .map(|branch| branch.end - branch.fork_position)
            .sum::<u64>()
            >= MAX_RECORDED_TICKS
    }

    /// Whether playback must stop: the run has ended, or the next tick is new and cannot be
    /// recorded.
    fn cannot_continue(&self) -> bool {
        let next_tick_is_new = self.history.position() == self.history.end();
        self.state().has_ended() || next_tick_is_new && self.is_recording_full()
    }

    /// Performs an action. If the user has rewound, this starts a new branch of the run, and
    /// returns the position that Undo goes back to.
    ///
    /// # Errors
    /// Why the action is impossible. The run is unchanged.
    pub fn change(&mut self, mut event: Event) -> Result<Option<Undo>, UserError> {
        // Count the actions on all branches. The recording's setup does not matter for that.
        let branches = self.history.recording_with(()).branches;
        let actions: u64 = branches
            .iter()
            .map(|branch| branch.actions.len() as u64)
            .sum();
        if actions >= MAX_ACTIONS || self.is_recording_full() {
            return Err(UserError::new(t!("ranges.full")));
        }
        // `Add` creates an empty range, but a user expects the new range to take over the existing
        // keys in its interval. Split those keys off the main group instead. An `Add` that a lesson
        // is waiting for stays as it is, or the lesson would not recognize it.
        if let Event::Change(RangeChange::Add { name, from, to }) = &event
            && self.task().as_ref() != Some(&event)
        {
            event = split_main(name, from, to);
        }
        // Validate on a copy, so that a rejected action is not recorded.
        self.state().clone().apply(&event).map_err(UserError::new)?;
        let before = self.undo_point();
        self.model.focus.follow(&event);
        self.history
            .act(Operation(event), self.history.now() + TICK)
            .map_err(UserError::new)?;
        self.record_rejection();
        // A lesson pauses for the reader's action, so resume it.
        self.playing |= self.model.in_lesson;
        self.sync_playhead();
        Ok((self.history.branch() != before.branch).then_some(before))
    }

    pub fn lesson_view(&self) -> Option<LessonView> {
        self.state().lesson_view().filter(|_| self.model.in_lesson)
    }

    /// The action that the lesson is waiting for, if any.
    fn task(&self) -> Option<Event> {
        self.state().task().filter(|_| self.model.in_lesson)
    }

    /// Handles a lesson control.
    ///
    /// # Errors
    /// The error message for the user, if the control cannot be applied.
    pub fn handle_lesson_command(&mut self, command: &LessonCommand) -> Result<(), UserError> {
        let progress = self.state().progress;
        match command {
            LessonCommand::Continue => {
                self.play(true);
                // Perform the task for the reader. After a rewind, it may already be the next
                // recorded action. Step over it then, because performing it again would start a
                // branch.
                let recorded = self.history.action_at(self.history.position());
                match self.task() {
                    Some(task) if recorded.is_some_and(|(_, operation)| operation.0 == task) => {
                        _ = self.forward()
                    }
                    Some(task) => _ = self.change(task)?,
                    None => {}
                }
            }
            // Skip only works once the step's task is done. It plays until the lesson pauses again.
            LessonCommand::Skip if progress.task_done_at.is_some() => {
                let never = |_: &Self| false;
                let lesson_paused = self.step_until(never);
                self.playing = !lesson_paused;
                self.sync_playhead();
            }
            LessonCommand::Previous => {
                self.play(false);
                // Go back to the start of this step if its task is done, and otherwise to the start
                // of the previous step. To find that, first seek to the previous step's last tick.
                if progress.task_done_at.is_none() {
                    self.seek(progress.step_started_at.saturating_sub(1));
                }
                self.seek(self.state().progress.step_started_at);
            }
            LessonCommand::Return => {
                // Rewind to the tick where the reader left the lesson's script. A new branch from
                // there omits the reader's own actions. Pause if the step's task is still to do.
                if let Some(tick) = progress.first_unscripted_action_at {
                    self.seek(tick);
                    self.history.branch_here().map_err(UserError::new)?;
                    self.play(progress.task_done_at.is_some());
                }
            }
            LessonCommand::Leave => {
                self.model.in_lesson = false;
                self.playing = true;
            }
            LessonCommand::Skip
            | LessonCommand::Start(_)
            | LessonCommand::ChooseAnswer(_)
            | LessonCommand::TakeFork(_) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
