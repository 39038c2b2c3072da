//! A recorded run of any [`Simulation`]: play it, step back, seek, and branch.
//!
//! A position counts events; an intervention is one event. To go to a position, the history takes
//! the nearest snapshot at or before it and plays on from there. That gives exactly the same world,
//! including the numbers of trace events, because a world is a function of its setup and its
//! interventions. An intervention in the past starts a branch; the earlier recording is kept.
//!
//! Memory is bounded: snapshots are thinned to [`MAX_SNAPSHOT_BYTES`], trace events and marks have
//! their own limits, a branch ends at [`MAX_POSITION`], and there are at most [`MAX_BRANCHES`].

mod branch;
mod events;
mod look;
mod messages;
mod remarks;
mod replay;
mod simulation;

use crate::setup::Setup;
use crate::text::t;
use crate::timeline::Recorder;
use crate::world::World;
use branch::Branch;
pub use messages::{Messages, Passage, PassageEnd, Sent};
pub use simulation::Simulation;
use std::sync::Arc;

/// Most bytes of all snapshots together, by their own estimate.
pub const MAX_SNAPSHOT_BYTES: u64 = 32 << 20;
/// Most snapshots of one branch.
const MAX_SNAPSHOTS: usize = 512;
/// Most events that are played again for the timeline of a new branch, since a click waits for that.
/// A later branch keeps the coarser timeline of its parent.
const MAX_REDRAWN: u64 = 50_000;
/// Most branches. Beyond that, the oldest one without children is dropped.
pub const MAX_BRANCHES: usize = 64;
/// Most events of a run.
pub const MAX_POSITION: u64 = 4_000_000;

/// One branch of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchInfo {
    /// Its number.
    pub id: usize,
    /// The branch it leaves; `None` for the first.
    pub parent: Option<usize>,
    /// The event number where it leaves.
    pub fork_position: u64,
    /// When it leaves, microseconds.
    pub fork_time: u64,
    /// Number of its last recorded event.
    pub end: u64,
}

/// A recorded run with a current position.
#[derive(Clone, Debug)]
pub struct History<S: Simulation = World> {
    /// Distinguishes this run from every other: copies share it.
    run: Arc<()>,
    world: S,
    /// In order of number.
    branches: Vec<Branch<S>>,
    current: usize,
    next_branch: usize,
}

impl History {
    /// A new run at its start.
    ///
    /// # Panics
    /// If the setup is invalid. Call [`Setup::validate`] first if it comes from outside.
    #[must_use]
    pub fn new(setup: Setup) -> History {
        History::starting_at(World::traced(&setup))
    }
}

impl<S: Simulation> History<S> {
    /// A new run from a state in which no event has happened yet.
    #[must_use]
    pub fn starting_at(world: S) -> Self {
        let mut root = Branch::new(0, None, &world, Recorder::new(&world));
        root.trace(&world);
        root.fork_event = 0;
        History {
            run: Arc::default(),
            world,
            branches: vec![root],
            current: 0,
            next_branch: 1,
        }
    }

    // ------------------------------------------------------------------ playing

    /// Plays one event; false if there are no more events or the run is full.
    pub fn forward(&mut self) -> bool {
        if self.position() < self.end() {
            self.replay();
            return true;
        }
        if self.end() >= MAX_POSITION || !self.world.step() {
            return false;
        }
        self.record(None);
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

    /// Goes to a position, or to the end if it lies beyond.
    pub fn seek(&mut self, position: u64) {
        let position = position.min(self.end());
        let here = self.position();
        let base = self.nearest(position);
        let base_at = base.map_or(0, S::events);
        if (here > position || here < base_at)
            && let Some(base) = base
        {
            self.world = base.clone();
        }
        while self.position() < position {
            self.replay();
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

    /// Intervenes at a time between now and the next event. In the past this starts a branch.
    ///
    /// # Errors
    /// Why it is not possible, in one sentence; then nothing has changed.
    pub fn act(&mut self, what: S::Action, at: u64) -> Result<(), String> {
        self.intervene(what, at, self.position() < self.end())
    }

    /// The same on a branch of its own, even at the end.
    ///
    /// # Errors
    /// Why it is not possible, in one sentence; then nothing has changed.
    pub fn act_aside(&mut self, what: S::Action, at: u64) -> Result<(), String> {
        self.intervene(what, at, true)
    }

    fn intervene(&mut self, what: S::Action, at: u64, aside: bool) -> Result<(), String> {
        let position = self.position();
        if position >= MAX_POSITION {
            return Err(t!("error.run_full", MAX_POSITION));
        }
        let at = at.clamp(
            self.now(),
            self.next_time().unwrap_or(u64::MAX - 1).max(self.now()),
        );
        if aside {
            // It is tried on a copy, because a branch is created only if the intervention is
            // possible.
            let before = self.world.clone();
            self.world.act_at(&what, at)?;
            let after = std::mem::replace(&mut self.world, before);
            self.branch_here()?;
            self.world = after;
        } else {
            self.world.act_at(&what, at)?;
        }
        self.record(Some(&what));
        self.branches[self.current]
            .acts
            .insert(position, (at, what));
        Ok(())
    }

    /// Starts a branch here without an intervention.
    ///
    /// # Errors
    /// There are too many branches already.
    pub fn branch_here(&mut self) -> Result<(), String> {
        let room = self.room()?;
        let parent = self.owner(self.position());
        // The parent may have given up details of the shared past to make room for its own future.
        let timeline = if self.position() < parent.timeline.thinned.min(MAX_REDRAWN) {
            self.redrawn_timeline()
        } else {
            parent.timeline.until(&self.world)
        };
        let fork = Branch::new(self.next_branch, Some(parent.id), &self.world, timeline);
        self.branches.push(fork);
        self.next_branch += 1;
        if let Some(oldest) = room {
            self.branches.remove(oldest);
        }
        self.current = self.branches.len() - 1;
        Ok(())
    }

    /// The timeline up to here, as it was when it was first recorded.
    fn redrawn_timeline(&self) -> Recorder {
        let mut world = self.owner(0).nearest(0).expect("the start is kept").clone();
        let mut timeline = Recorder::new(&world);
        for position in 0..self.position() {
            let act = self.act_at(position);
            repeat(&mut world, act.clone());
            timeline.after(&world, act.as_ref().map(|(_, what)| what));
        }
        timeline
    }

    /// Plays an event that is already recorded.
    fn replay(&mut self) {
        let act = self.act_at(self.position());
        repeat(&mut self.world, act);
    }

    /// Records the event that has just happened at the end.
    fn record(&mut self, action: Option<&S::Action>) {
        let branch = &mut self.branches[self.current];
        branch.end = self.world.events();
        branch.times.push(self.world.now());
        branch.trace(&self.world);
        branch.timeline.after(&self.world, action);
        if branch.end.is_multiple_of(branch.spacing) {
            branch.snapshot(&self.world);
            self.thin();
        }
    }

    /// Keeps the snapshots within their limits.
    fn thin(&mut self) {
        loop {
            let total: u64 = self
                .branches
                .iter()
                .map(|branch| branch.snapshot_bytes)
                .sum();
            let Some(largest) = self.branches.iter_mut().max_by_key(|b| b.snapshot_bytes) else {
                return;
            };
            let many = largest.snapshots.len() > MAX_SNAPSHOTS;
            if (total <= MAX_SNAPSHOT_BYTES && !many) || largest.snapshots.len() <= 8 {
                return;
            }
            largest.thin();
        }
    }

    /// The branch to drop before another is made: the oldest one without children.
    fn room(&self) -> Result<Option<usize>, String> {
        if self.branches.len() < MAX_BRANCHES {
            return Ok(None);
        }
        let here = self.branches[self.current].id;
        let is_parent = |id| self.branches.iter().any(|branch| branch.parent == Some(id));
        let oldest = self
            .branches
            .iter()
            .position(|b| b.id != here && !is_parent(b.id));
        oldest
            .map(Some)
            .ok_or_else(|| t!("error.too_many_branches", MAX_BRANCHES))
    }

    // ------------------------------------------------------------------ the tree

    /// The current branch and its ancestors, each with its last position on this line.
    fn line(&self) -> impl Iterator<Item = (&Branch<S>, u64)> {
        let first = (&self.branches[self.current], u64::MAX);
        std::iter::successors(Some(first), |(branch, _)| {
            let parent = branch.parent?;
            let at = self.branches.iter().position(|other| other.id == parent)?;
            Some((&self.branches[at], branch.fork))
        })
    }

    /// The branch on this line that a position belongs to: a fork is its own first position.
    fn owner(&self, position: u64) -> &Branch<S> {
        let owner = self.line().find(|(branch, _)| position >= branch.fork);
        owner.expect("the first branch begins at 0").0
    }

    /// The action that follows a position on this branch, with its time.
    #[must_use]
    pub fn act_at(&self, position: u64) -> Option<(u64, S::Action)> {
        self.owner(position).acts.get(&position).cloned()
    }

    fn nearest(&self, position: u64) -> Option<&S> {
        self.line()
            .find_map(|(branch, last)| branch.nearest(position.min(last)))
    }

    /// All branches, oldest first.
    #[must_use]
    pub fn branches(&self) -> Vec<BranchInfo> {
        let info = |branch: &Branch<S>| BranchInfo {
            id: branch.id,
            parent: branch.parent,
            fork_position: branch.fork,
            fork_time: branch.fork_time,
            end: branch.end,
        };
        self.branches.iter().map(info).collect()
    }

    /// Number of the current branch.
    #[must_use]
    pub fn branch(&self) -> usize {
        self.branches[self.current].id
    }

    /// Switches to another branch: to the same position if it exists there, else to its end. An
    /// unknown number changes nothing.
    pub fn switch(&mut self, id: usize) {
        let Some(place) = self.branches.iter().position(|branch| branch.id == id) else {
            return;
        };
        let position = self.position();
        self.current = place;
        let target = position.min(self.end());
        if let Some(base) = self.nearest(target) {
            self.world = base.clone();
        }
        self.seek(target);
    }
}

/// Plays an event that is already recorded: the next of the world, or an intervention at its time.
pub(crate) fn repeat<S: Simulation>(world: &mut S, act: Option<(u64, S::Action)>) {
    match act {
        Some((at, what)) => {
            let done = world.act_at(&what, at);
            assert!(
                done.is_ok(),
                "what was possible once is possible again: {done:?}"
            );
        }
        None => {
            let stepped = world.step();
            assert!(stepped, "what happened once happens again");
        }
    }
}
