//! A recorded run of any [`Simulation`], with playback, seeking and branches.
//!
//! A position is an event count; an action counts as one event. Seeking restores the nearest
//! earlier checkpoint and replays from there. The result is identical, including trace event IDs,
//! because the state depends only on the setup and the actions. An action in the past starts a new
//! branch and keeps the original.
//!
//! Memory is bounded: checkpoints are thinned to [`MAX_CHECKPOINT_BYTES`], trace events and marks
//! have their own limits, a branch ends at [`MAX_POSITION`], and there are at most
//! [`MAX_BRANCHES`].
//!
//! | file | content |
//! |---|---|
//! | `run` | a setup and its actions, without branches |
//! | `recording` | the file and link formats |
//! | `timeline` | a summary of a run |
//! | `trail` | the state hashes of a run |

mod annotations;
mod branch;
mod error;
mod events;
mod messages;
mod queries;
pub(crate) mod recording;
mod replay;
pub(crate) mod run;
mod simulation;
pub(crate) mod timeline;
pub(crate) mod trail;

use crate::base::setup::Setup;
use crate::history::timeline::Recorder;
use crate::world::World;
use branch::Branch;
pub use error::HistoryError;
pub use messages::{MessageCache, MessageInFlight, MessageOutcome, TracedMessage};
pub use simulation::Simulation;
use std::sync::Arc;

/// Limit on the estimated total size of all checkpoints. A checkpoint is a copy of the whole
/// simulation to seek from.
pub const MAX_CHECKPOINT_BYTES: u64 = 32 << 20;
/// Checkpoint limit per branch.
const MAX_CHECKPOINTS: usize = 512;
/// A branch with no more checkpoints than this is not thinned, even above the memory limit.
const MIN_CHECKPOINTS: usize = 8;
/// A long branch drops detail from its timeline chart to save memory. A new branch that forks from
/// it replays the shared events to restore that detail, but only up to this many, because the
/// replay blocks the UI.
const MAX_REBUILT_EVENTS: u64 = 50_000;
/// At this limit, a new branch evicts the oldest leaf branch.
pub const MAX_BRANCHES: usize = 64;
/// Event limit per run.
pub const MAX_POSITION: u64 = 4_000_000;

/// One branch of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchInfo {
    /// The branch ID.
    pub id: usize,
    /// The parent's ID, or `None` for the root.
    pub parent: Option<usize>,
    /// The position of the fork.
    pub fork_position: u64,
    /// The time of the fork, in microseconds.
    pub fork_time: u64,
    /// The last recorded position.
    pub end: u64,
}

/// A recorded run with a current position.
#[derive(Clone, Debug)]
pub struct History<S: Simulation = World> {
    /// Holds no data. Two histories are clones of the same run if their `Arc`s are the same
    /// pointer, which lets a `MessageCache` tell whether it is still valid.
    run_identity: Arc<()>,
    world: S,
    /// Sorted by ID.
    branches: Vec<Branch<S>>,
    /// The current branch's index in `branches`.
    current: usize,
    /// The ID for the next new branch.
    next_branch: usize,
}

impl History {
    /// Starts a run.
    ///
    /// # Panics
    /// If the setup is invalid. Call [`Setup::validate`] first on external input.
    #[must_use]
    pub fn new(setup: Setup) -> History {
        History::starting_at(World::traced(&setup))
    }
}

impl<S: Simulation> History<S> {
    /// Starts a run from a state in which no event has happened yet.
    #[must_use]
    pub fn starting_at(world: S) -> Self {
        let root_id = 0;
        let parent = None;
        let mut root = Branch::new(root_id, parent, &world, Recorder::new(&world));
        // A branch normally leaves the trace events before its start to its parent. The root has no
        // parent, so it stores the events that the nodes emitted while booting.
        root.store_trace_events(&world);
        root.last_shared_trace_id = 0;
        History {
            run_identity: Arc::default(),
            world,
            branches: vec![root],
            current: 0,
            next_branch: 1,
        }
    }

    /// Plays one event; false if there are no more events or the run is full.
    pub fn forward(&mut self) -> bool {
        if self.position() < self.end() {
            self.replay_next();
            return true;
        }
        if self.end() >= MAX_POSITION || !self.world.step() {
            return false;
        }
        let no_action = None;
        self.record_last_event(no_action);
        true
    }

    /// Goes back one event; false at the start.
    pub fn back(&mut self) -> bool {
        let position = self.position();
        if position > 0 {
            self.seek(position - 1);
        }
        position > 0
    }

    /// Seeks to a position, clamped to the end of the branch.
    pub fn seek(&mut self, position: u64) {
        let position = position.min(self.end());
        let current_position = self.position();
        let checkpoint = self.nearest_checkpoint(position);
        let checkpoint_position = checkpoint.map_or(0, S::events);
        // Events can only be played forward. Restore the checkpoint (a saved copy of the world) if
        // the target lies behind the current position, or if the checkpoint is closer to it.
        if (current_position > position || current_position < checkpoint_position)
            && let Some(checkpoint) = checkpoint
        {
            self.world = checkpoint.clone();
        }
        while self.position() < position {
            self.replay_next();
        }
    }

    /// Plays events with time up to `time`, at most `max_events`; returns how many.
    pub fn run_until(&mut self, time: u64, max_events: u64) -> u64 {
        let mut played = 0;
        while played < max_events && self.next_time().is_some_and(|next| next <= time) {
            if !self.forward() {
                break;
            }
            played += 1;
        }
        played
    }

    /// Performs an action at a time between now and the next event. If later events are already
    /// recorded, the action starts a new branch, so that those events are kept.
    ///
    /// # Errors
    /// The action is not possible. The history is unchanged.
    pub fn act(&mut self, action: S::Action, at: u64) -> Result<(), HistoryError> {
        let starts_branch = self.position() < self.end();
        self.perform(action, at, starts_branch)
    }

    /// Like [`History::act`], but always starts a branch.
    ///
    /// # Errors
    /// The action is not possible. The history is unchanged.
    pub fn act_on_new_branch(&mut self, action: S::Action, at: u64) -> Result<(), HistoryError> {
        let starts_branch = true;
        self.perform(action, at, starts_branch)
    }

    /// Performs and records an action, on a new branch if `starts_branch` is set.
    fn perform(
        &mut self,
        action: S::Action,
        at: u64,
        starts_branch: bool,
    ) -> Result<(), HistoryError> {
        let position = self.position();
        if position >= MAX_POSITION {
            return Err(HistoryError::RunFull);
        }
        // The action must not come after the next event. Without a next event, any time is allowed
        // except `u64::MAX`, which the simulator uses for "never".
        let latest = self.next_time().unwrap_or(u64::MAX - 1);
        let at = at.clamp(self.now(), latest.max(self.now()));
        if starts_branch {
            // Try the action first, so that a rejected action creates no branch. The branch must
            // start from the state before the action, so that state is put back for `branch_here`.
            let before = self.world.clone();
            self.world.act_at(&action, at)?;
            let after = std::mem::replace(&mut self.world, before);
            self.branch_here()?;
            self.world = after;
        } else {
            self.world.act_at(&action, at)?;
        }
        self.record_last_event(Some(&action));
        self.branches[self.current]
            .actions
            .insert(position, (at, action));
        Ok(())
    }

    /// Starts a branch at the current position.
    ///
    /// # Errors
    /// The branch limit has been reached.
    pub fn branch_here(&mut self) -> Result<(), HistoryError> {
        let evicted_index = self.branch_to_evict()?;
        let parent = self.branch_owning(self.position());
        // To save memory, a long branch drops detail from its whole timeline chart. If the parent
        // did that after this position, replay the events up to here to restore the detail, unless
        // that would take too long.
        let has_lost_detail = self.position() < parent.timeline.last_thinned_position;
        let timeline = if has_lost_detail && self.position() < MAX_REBUILT_EVENTS {
            self.rebuild_timeline()
        } else {
            parent.timeline.truncated_to(&self.world)
        };
        let fork = Branch::new(self.next_branch, Some(parent.id), &self.world, timeline);
        self.branches.push(fork);
        self.next_branch += 1;
        if let Some(index) = evicted_index {
            self.branches.remove(index);
        }
        self.current = self.branches.len() - 1;
        Ok(())
    }

    /// Rebuilds the timeline up to the current position by replaying it.
    fn rebuild_timeline(&self) -> Recorder {
        let mut world = self
            .branch_owning(0)
            .nearest_checkpoint(0)
            .expect("the first snapshot is never dropped")
            .clone();
        let mut timeline = Recorder::new(&world);
        for position in 0..self.position() {
            let recorded = self.action_at(position);
            replay_event(&mut world, recorded.clone());
            timeline.record(&world, recorded.as_ref().map(|(_, action)| action));
        }
        timeline
    }

    /// Plays an event that is already recorded.
    fn replay_next(&mut self) {
        let recorded = self.action_at(self.position());
        replay_event(&mut self.world, recorded);
    }

    /// Appends the event that the world has just played to the current branch. `action` is set if
    /// that event was an action.
    fn record_last_event(&mut self, action: Option<&S::Action>) {
        let branch = &mut self.branches[self.current];
        branch.end = self.world.events();
        branch.times.push(self.world.now());
        branch.store_trace_events(&self.world);
        branch.timeline.record(&self.world, action);
        if branch.end.is_multiple_of(branch.checkpoint_interval) {
            branch.save_checkpoint(&self.world);
            self.thin_checkpoints();
        }
    }

    /// While the checkpoints are too many or too large, drops every second checkpoint of the branch
    /// whose checkpoints take the most memory.
    fn thin_checkpoints(&mut self) {
        loop {
            let total: u64 = self
                .branches
                .iter()
                .map(|branch| branch.checkpoint_bytes)
                .sum();
            let Some(largest) = self
                .branches
                .iter_mut()
                .max_by_key(|branch| branch.checkpoint_bytes)
            else {
                return;
            };
            let has_too_many = largest.checkpoints.len() > MAX_CHECKPOINTS;
            if (total <= MAX_CHECKPOINT_BYTES && !has_too_many)
                || largest.checkpoints.len() <= MIN_CHECKPOINTS
            {
                return;
            }
            largest.thin_checkpoints();
        }
    }

    /// The branch to evict if the limit has been reached: the oldest leaf.
    fn branch_to_evict(&self) -> Result<Option<usize>, HistoryError> {
        if self.branches.len() < MAX_BRANCHES {
            return Ok(None);
        }
        let current_id = self.branches[self.current].id;
        let is_parent = |id| self.branches.iter().any(|branch| branch.parent == Some(id));
        let oldest = self
            .branches
            .iter()
            .position(|branch| branch.id != current_id && !is_parent(branch.id));
        oldest.map(Some).ok_or(HistoryError::TooManyBranches)
    }

    /// The current branch, then its parent, and so on up to the root. Each ancestor comes with the
    /// position at which its child forks off, because its later events do not lead to the current
    /// branch. The current branch has no such limit, and comes with `u64::MAX`.
    fn ancestry(&self) -> impl Iterator<Item = (&Branch<S>, u64)> {
        let first = (&self.branches[self.current], u64::MAX);
        std::iter::successors(Some(first), |(branch, _)| {
            let parent = branch.parent?;
            let at = self.branches.iter().position(|other| other.id == parent)?;
            Some((&self.branches[at], branch.fork_position))
        })
    }

    /// The branch that recorded the event after this position: the current branch or one of its
    /// ancestors. At a fork position, that is the child.
    fn branch_owning(&self, position: u64) -> &Branch<S> {
        let owner = self
            .ancestry()
            .find(|(branch, _)| position >= branch.fork_position);
        let (branch, _) = owner.expect("the first branch begins at 0");
        branch
    }

    /// The action that follows a position on this branch, with its time.
    #[must_use]
    pub fn action_at(&self, position: u64) -> Option<(u64, S::Action)> {
        self.branch_owning(position).actions.get(&position).cloned()
    }

    fn nearest_checkpoint(&self, position: u64) -> Option<&S> {
        self.ancestry().find_map(|(branch, last_position)| {
            branch.nearest_checkpoint(position.min(last_position))
        })
    }

    /// All branches, oldest first.
    #[must_use]
    pub fn branches(&self) -> Vec<BranchInfo> {
        let info = |branch: &Branch<S>| BranchInfo {
            id: branch.id,
            parent: branch.parent,
            fork_position: branch.fork_position,
            fork_time: branch.fork_time,
            end: branch.end,
        };
        self.branches.iter().map(info).collect()
    }

    /// The ID of the current branch.
    #[must_use]
    pub fn branch(&self) -> usize {
        self.branches[self.current].id
    }

    /// Switches branches and keeps the position, clamped to the branch's end. Ignores an unknown
    /// ID.
    pub fn switch(&mut self, id: usize) {
        let Some(index) = self.branches.iter().position(|branch| branch.id == id) else {
            return;
        };
        let position = self.position();
        self.current = index;
        let target = position.min(self.end());
        // The current world belongs to the old branch, so restart from a saved copy on the new one.
        if let Some(checkpoint) = self.nearest_checkpoint(target) {
            self.world = checkpoint.clone();
        }
        self.seek(target);
    }
}

/// Replays one event: the given action, or else the simulation's next event.
pub(crate) fn replay_event<S: Simulation>(world: &mut S, recorded: Option<(u64, S::Action)>) {
    match recorded {
        Some((at, action)) => {
            let result = world.act_at(&action, at);
            assert!(
                result.is_ok(),
                "replay diverged: a recorded action was rejected: {result:?}"
            );
        }
        None => {
            let stepped = world.step();
            assert!(stepped, "replay diverged: a recorded event is missing");
        }
    }
}
