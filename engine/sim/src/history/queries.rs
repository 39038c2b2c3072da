//! Queries on a recorded run: events and their causes, notable events, views and the timeline.

use super::branch::Branch;
use super::{History, Simulation};
use crate::base::action::Action;
use crate::base::setup::Setup;
use crate::history::timeline::{Observation, Timeline, TimelineMarker, TimelineMarkerKind};
use crate::world::World;
use raftwerk_core::LogId;
use raftwerk_wire::view::{ClusterView, EntryView, EventView};

/// How far [`History::next_notable_event`] plays beyond the end, in events and in microseconds.
const LOOKAHEAD_EVENTS: u64 = 20_000;
const LOOKAHEAD_TIME: u64 = 10_000_000;

impl History {
    /// Seeks to the next notable event, such as an election or a commit, extending the run by up to
    /// 10 simulated seconds. Returns false if there is none.
    pub fn next_notable_event(&mut self) -> bool {
        let position = self.position();
        if let Some(found) = self.recorded_notable_event_after(position) {
            self.seek(found);
            return true;
        }
        // None is recorded yet, so play on. Return to the starting position if none occurs.
        self.seek(self.end());
        let until = self.now().saturating_add(LOOKAHEAD_TIME);
        for _ in 0..LOOKAHEAD_EVENTS {
            if self.next_time().is_none_or(|next| next > until) || !self.forward() {
                break;
            }
            let new_events = self.world.last_step_events();
            if new_events.iter().any(|view| view.event.kind.is_landmark()) {
                return true;
            }
        }
        self.seek(position);
        false
    }

    fn recorded_notable_event_after(&self, position: u64) -> Option<u64> {
        let ancestry: Vec<(&Branch, u64)> = self.ancestry().collect();
        let mut oldest_first = ancestry.into_iter().rev();
        oldest_first.find_map(|(branch, last_position)| {
            branch.trace_log.notable_step_after(position, last_position)
        })
    }

    /// The notable events and the actions after a position, as (position, time), in order.
    #[must_use]
    pub fn notable_events(&self, after: u64) -> Vec<(u64, u64)> {
        let ancestry: Vec<(&Branch, u64)> = self.ancestry().collect();
        let mut all = Vec::new();
        // Walk from the root to the current branch. Each ancestor contributes the positions from
        // its own fork up to `last_position`, where its child forks from it.
        for (branch, last_position) in ancestry.into_iter().rev() {
            let from = after.max(branch.fork_position);
            if from >= last_position {
                continue;
            }
            let actions = branch.actions.range(from..last_position);
            // An action is stored under the position before it, so add one to get its own position.
            let actions = actions.map(|(position, _)| position + 1);
            let mut positions: Vec<u64> = branch
                .trace_log
                .notable_steps(from, last_position)
                .chain(actions)
                .collect();
            positions.sort_unstable();
            positions.dedup();
            // `times` starts with the first event after the branch's fork.
            let time = |position: u64| {
                branch
                    .times
                    .at((position - branch.fork_position) as usize - 1)
            };
            all.extend(
                positions
                    .into_iter()
                    .map(|position| (position, time(position))),
            );
        }
        all
    }

    /// The last `count` client requests up to a position, oldest first.
    #[must_use]
    pub fn requests(&self, until: u64, count: usize) -> Vec<TimelineMarker> {
        let actions = self.ancestry().flat_map(|(branch, last_position)| {
            branch.actions.range(..last_position.min(until)).rev()
        });
        let requests = actions.filter(|(_, (_, action))| matches!(action, Action::Request { .. }));
        let to_marker = |(position, (time, action)): (&u64, &(u64, Action))| TimelineMarker {
            time: *time,
            // An action is stored under the position before it.
            position: position + 1,
            kind: TimelineMarkerKind::Request,
            text: action.to_string(),
            action: Some(action.clone()),
            nodes: Vec::new(),
        };
        let mut requests = Vec::from_iter(requests.take(count).map(to_marker));
        requests.reverse();
        requests
    }

    /// The ID of the last trace event on this branch, for [`History::event`].
    #[must_use]
    pub fn last_event(&self) -> u64 {
        let branch = &self.branches[self.current];
        branch
            .trace_log
            .last_id()
            .unwrap_or(branch.last_shared_trace_id)
    }

    /// The entry at this index on a node's disk. The UI may describe an entry that the node has not
    /// yet written at the current position. So if the disk lacks the entry, this looks at the same
    /// disk in the branch's newest checkpoint (saved copy of the world).
    #[must_use]
    pub fn entry_view(&self, node: u64, index: u64) -> Option<EntryView> {
        let read = |world: &World| {
            let node = world.main().replica(node)?;
            let device = node.disk.device();
            // `device.entries` starts after `base`, the last compacted index.
            let at = usize::try_from(index.checked_sub(device.base + 1)?).ok()?;
            Some(EntryView::from(device.entries.get(at)?))
        };
        read(&self.world).or_else(|| self.nearest_checkpoint(self.end()).and_then(read))
    }

    /// The setup of the run.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        self.world.main().group.initial_setup.as_ref()
    }

    /// The full view for the UI. `playhead` is a time between now and the next event.
    #[must_use]
    pub fn view(&self, playhead: u64) -> ClusterView {
        let mut view = self.world.main().view(playhead);
        // Add what only the history knows: a client write that has vanished from the logs, and each
        // node's latest trace event.
        let writes = &self.branches[self.current].timeline.writes;
        view.lost = writes.lost(&view, self.position());
        for (node_view, node) in view.nodes.iter_mut().zip(&self.world.main().nodes) {
            node_view.last_event = self.event(node.last_event);
        }
        view
    }

    /// A reduced view for the animated cluster diagram (the *stage*), cheap enough to build for
    /// every frame. `playhead` is the displayed time, between now and the next event. Only the
    /// in-flight message with the ID `detailed_message` includes its fields.
    #[must_use]
    pub fn stage(&self, playhead: u64, detailed_message: Option<u64>) -> ClusterView {
        self.world.main().stage(playhead, detailed_message)
    }
}

impl<S: Simulation> History<S> {
    /// Seeks to the previous notable event, such as an election or a commit. Returns false if there
    /// is none.
    pub fn previous_notable_event(&mut self) -> bool {
        let position = self.position();
        // Search this branch, then its ancestors. Only an ancestor's events up to `last_position`,
        // where its child forks, lead to this position.
        let found = self.ancestry().find_map(|(branch, last_position)| {
            branch
                .trace_log
                .notable_step_before(position.min(last_position.saturating_add(1)))
        });
        // Some simulations record no trace events, and mark their notable events with notes on the
        // timeline instead.
        let note = || self.note_until(position.checked_sub(1)?);
        let found = found.or_else(|| Some(note()?.position));
        if let Some(found) = found {
            self.seek(found);
        }
        found.is_some()
    }

    /// The last `count` trace events up to this position, newest last.
    #[must_use]
    pub fn recent_events(&self, count: usize) -> Vec<EventView> {
        // Trace event IDs count from 1.
        let last_id = self.world.as_world().map_or(0, |world| world.trace_count);
        let first_id = (last_id + 1).saturating_sub(count as u64).max(1);
        (first_id..=last_id)
            .filter_map(|id| self.event(id))
            .collect()
    }

    /// The trace event with this ID, for following a chain of causes. `None` if it never happened
    /// on this branch or is no longer stored.
    #[must_use]
    pub fn event(&self, id: u64) -> Option<EventView> {
        let (branch, _) = self
            .ancestry()
            .find(|(branch, _)| id > branch.last_shared_trace_id)?;
        branch.trace_log.get(id)
    }

    /// Position of the last event at or before a time.
    #[must_use]
    pub fn position_of_time(&self, time: u64) -> u64 {
        // A branch stores only the times of the events after its fork. If all of those are later
        // than `time`, continue with its parent.
        for (branch, last_position) in self.ancestry() {
            let events_in_branch = branch.times.count_until(time);
            if events_in_branch > 0 {
                return (branch.fork_position + events_in_branch).min(last_position);
            }
        }
        0
    }

    /// The world at the current position.
    #[must_use]
    pub fn world(&self) -> &S {
        &self.world
    }

    /// The number of events played so far.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.world.events()
    }

    /// The last recorded position of this branch.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.branches[self.current].end
    }

    /// Time of the last event played, microseconds.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.world.now()
    }

    /// When the next event happens, microseconds: the recorded time, if there is one.
    #[must_use]
    pub fn next_time(&self) -> Option<u64> {
        let position = self.position();
        if position < self.end()
            && let Some((at, _)) = self.action_at(position)
        {
            return Some(at);
        }
        self.world.next_time()
    }

    /// The state hash at the current position.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.world.hash()
    }

    /// The [fingerprint](Simulation::fingerprint) at the current position.
    #[must_use]
    pub fn fingerprint(&self) -> u32 {
        self.world.fingerprint()
    }

    /// Reads the state after an event of a branch, and returns to the current position.
    pub(crate) fn read_at<T>(
        &mut self,
        branch: usize,
        event: u64,
        read: impl FnOnce(&S) -> T,
    ) -> T {
        let original_branch = self.branch();
        let original_position = self.position();
        self.switch(branch);
        self.seek(event);
        let result = read(&self.world);
        self.switch(original_branch);
        self.seek(original_position);
        result
    }

    /// A summary of the current branch.
    #[must_use]
    pub fn timeline(&self) -> Timeline {
        self.branches[self.current].timeline.to_timeline()
    }

    /// The last faults that began or ended before this position, oldest first.
    #[must_use]
    pub fn recent_faults(&self, count: usize) -> Vec<TimelineMarker> {
        let position = self.position();
        let timeline = &self.branches[self.current].timeline;
        let mut faults = timeline.faults_until(position, count);
        faults.reverse();
        faults
    }

    /// The last commands that leaders appended on this branch, including overwritten ones.
    #[must_use]
    pub fn recent_writes(&self) -> Vec<EntryView> {
        self.branches[self.current].timeline.writes.entries()
    }

    /// The recent entries whose write has succeeded in another attempt, each with the position at
    /// which its client learned that.
    #[must_use]
    pub fn retried_writes(&self) -> Vec<(LogId, u64)> {
        let retried = self.branches[self.current].timeline.writes.retried();
        retried.filter(|(_, at)| *at <= self.position()).collect()
    }

    /// The last `count` observations up to this position, oldest first.
    #[must_use]
    pub fn recent_observations(&self, count: usize) -> Vec<Observation> {
        let timeline = &self.branches[self.current].timeline;
        timeline.observations.until(self.position(), count)
    }

    /// Approximate memory use in bytes.
    #[must_use]
    pub fn memory_estimate(&self) -> u64 {
        let branches: u64 = self.branches.iter().map(Branch::memory).sum();
        branches + self.world.memory_estimate()
    }

    /// The last [`Note`](crate::Note) at or before a position.
    #[must_use]
    pub fn note_until(&self, position: u64) -> Option<TimelineMarker> {
        self.branches[self.current].timeline.note_until(position)
    }
}
