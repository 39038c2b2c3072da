//! The last minutes of each node's states, events and gaps, for looking back in time.
//!
//! Each buffer is bounded by age, count and bytes. Old states are first thinned to one per two seconds,
//! keeping significant changes, and then evicted. Each buffer records how far back it reaches, so that
//! evicted data is not mistaken for silence. Times are on the browser's clock and unique per node. Periods
//! that the browser missed are filled from the nodes' own history ([`LiveHistory::backfill`]).

mod events;

use super::backfill::CLOCK_ERROR;
use super::crashes::Crash;
use super::health_log::HealthLog;
use super::node::Node;
use super::outages::Witnessed;
pub use events::is_routine;
use events::{EventLog, EventRecord, LEVELS, closest};
use raftwerk_wire::view::{EventView, NodeCondition, NodeView};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// Ten minutes, in microseconds.
pub const RETENTION: u64 = 600_000_000;
/// The limits on one node's states.
const MAX_STATES: usize = 6_000;
const MAX_STATE_BYTES: usize = 8 << 20;
/// The limit on one node's gaps.
const MAX_GAPS: usize = 256;
/// Thinning tiers as (age, interval) in microseconds. Similar states older than the age are merged if they
/// are closer together than the interval.
const MERGE_INTERVALS: [(u64, u64); 2] = [(15_000_000, ROUTINE_INTERVAL), (60_000_000, 2_000_000)];
/// The interval within which routine updates are merged into one state (microseconds).
const ROUTINE_INTERVAL: u64 = 250_000;

/// A node's state, which holds until the next one.
#[derive(Clone, Debug)]
pub struct State {
    /// When the state began.
    pub at: u64,
    pub node: Node,
}

/// A period for which some of a node's reports are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The time of the last report before the gap.
    pub from: u64,
    /// The time of the first report after the gap.
    pub to: u64,
}

impl Gap {
    /// Whether this is the period before the UI was opened, which is marked by a `from` of 0.
    fn is_before_page_load(self) -> bool {
        self.from == 0
    }

    /// Whether the time is strictly inside the gap.
    fn contains(self, moment: u64) -> bool {
        self.from < moment && moment < self.to
    }
}

/// One node's retained history.
#[derive(Default)]
pub struct NodeHistory {
    states: VecDeque<State>,
    /// For each tier of [`MERGE_INTERVALS`], the index in `states` up to which it has thinned them.
    thinned_up_to: [usize; 2],
    /// The estimated memory use of `states`.
    state_bytes: usize,
    /// The time before which states have been evicted, or 0 if none have.
    states_from: u64,
    events: EventLog,
    gaps: VecDeque<Gap>,
}

/// The retained history of all nodes.
#[derive(Default)]
pub struct LiveHistory {
    /// The faults that the server reports. They name nodes, even if a range is observed.
    pub health: Rc<HealthLog>,
    /// Newest first.
    pub crashes: VecDeque<Crash>,
    pub witnessed: Witnessed,
    /// The URLs of current and former members.
    pub urls: BTreeMap<u64, String>,
    nodes: BTreeMap<u64, NodeHistory>,
    /// When the first state of any node was recorded.
    first_state_at: Option<u64>,
    /// The first time at which every node had reported.
    all_reported_at: Option<u64>,
}

impl LiveHistory {
    /// Appends a node's state, unless it is unchanged.
    pub fn record_state(&mut self, at: u64, id: u64, node: &Node) {
        self.first_state_at.get_or_insert(at);
        let history = self.nodes.entry(id).or_default();
        if history.states.back().is_some_and(|last| last.node == *node) {
            return;
        }
        history.state_bytes += node.estimated_size();
        let node = node.clone();
        let at = history.states.back().map_or(at, |last| at.max(last.at));
        history.states.push_back(State { at, node });
        history.thin_states(at);
        history.evict(at);
        if self.all_reported_at.is_none() && self.nodes.values().all(NodeHistory::is_known) {
            self.all_reported_at = Some(at);
        }
    }

    /// Records a report that only updates the node's `last_seen` time.
    pub fn record_contact(&mut self, at: u64, id: u64, node: &Node) {
        let newest = self
            .nodes
            .get_mut(&id)
            .and_then(|history| history.states.back_mut());
        match newest {
            // Overwrite the newest state only if the last contact was recent. Otherwise append a
            // state, so that the history shows that the node was silent in between.
            Some(last)
                if at.saturating_sub(last.node.last_seen.unwrap_or(0)) < ROUTINE_INTERVAL =>
            {
                last.node.last_seen = node.last_seen;
            }
            _ => self.record_state(at, id, node),
        }
    }

    /// Records an event of a node.
    pub fn record_event(&mut self, at: u64, id: u64, event: EventView) {
        let history = self.nodes.entry(id).or_default();
        history.events.push(at, event);
        history.evict(at);
    }

    /// Merges the history that the nodes stored during a period that the browser missed.
    /// `id_offset` is added to the stored event IDs.
    pub fn backfill(&mut self, stored: LiveHistory, missed: Gap, id_offset: u64) {
        let is_initial = missed.is_before_page_load();
        for (id, stored_node) in stored.nodes {
            let history = self.nodes.entry(id).or_default();
            // A new stream starts with items that only say that the node is up, before its first
            // state report. Drop the states made from those items if the stored ones can replace
            // them.
            let mut states = history.states.iter();
            let first_reported = states.position(|state| state.node.reported_state().is_some());
            if let Some(first_reported) =
                first_reported.filter(|_| is_initial && stored_node.is_known())
            {
                for removed in history.states.drain(..first_reported) {
                    history.state_bytes -= removed.node.estimated_size();
                }
            }
            // Insert the stored states that precede the first one received after the gap.
            let mut times = history.states.iter().map(|state| state.at);
            let resumed_at = times.find(|at| is_initial || *at >= missed.to);
            let missed = Gap {
                from: missed.from,
                to: resumed_at.unwrap_or(u64::MAX),
            };
            for state in stored_node
                .states
                .into_iter()
                .filter(|state| missed.contains(state.at))
            {
                let index = history
                    .states
                    .partition_point(|existing| existing.at <= state.at);
                // The insertion moves later states up by one, so the thinning indexes must follow.
                history.thinned_up_to = history
                    .thinned_up_to
                    .map(|done| done + usize::from(index <= done));
                history.state_bytes += state.node.estimated_size();
                history.states.insert(index, state);
            }
            // Stored times may be early, and the events of a failover follow the last report at once.
            let from = missed.from.saturating_sub(CLOCK_ERROR);
            history
                .events
                .backfill(stored_node.events, Gap { from, ..missed }, id_offset);
            if !is_initial {
                continue;
            }
            history.states_from = stored_node.states_from;
            // Prepend the gaps in the stored history, cut off where the streamed states begin.
            for gap in stored_node
                .gaps
                .into_iter()
                .rev()
                .filter(|gap| gap.from < missed.to)
            {
                let to = gap.to.min(missed.to);
                history.gaps.push_front(Gap { to, ..gap });
            }
        }
        if is_initial {
            self.first_state_at = stored.first_state_at.or(self.first_state_at);
            self.all_reported_at = stored.all_reported_at.or(self.all_reported_at);
        }
    }

    /// Drops a node's states, events and gaps.
    pub fn remove_reports(&mut self, id: u64) {
        self.nodes.remove(&id);
        self.witnessed.remove_node(id);
    }

    /// Drops everything about a node.
    pub fn remove_node(&mut self, id: u64) {
        self.remove_reports(id);
        self.urls.remove(&id);
    }

    /// Records a gap in a node's reports.
    pub fn record_gap(&mut self, id: u64, gap: Gap) {
        let gaps = &mut self.nodes.entry(id).or_default().gaps;
        if gaps.len() >= MAX_GAPS {
            gaps.pop_front();
        }
        gaps.push_back(gap);
    }

    /// A node's state at a time, or `None` if it is unknown or was evicted.
    #[must_use]
    pub fn state_at(&self, id: u64, moment: u64) -> Option<&Node> {
        let states = &self.nodes.get(&id)?.states;
        let after = states.partition_point(|state| state.at <= moment);
        Some(&states.get(after.checked_sub(1)?)?.node)
    }

    /// The state of the node that had committed the most at a time, and so knew the members best.
    #[must_use]
    pub fn most_current_state(&self, moment: u64) -> Option<&NodeView> {
        let ids = self.nodes.keys();
        ids.filter_map(|id| self.state_at(*id, moment)?.reported_state())
            .filter(|view| !view.voters.is_empty())
            .max_by_key(|view| (view.commit, view.log.last))
    }

    /// Whether a moment lies in a gap of a node.
    #[must_use]
    pub fn in_gap(&self, id: u64, moment: u64) -> bool {
        let inside = |gap: &Gap| gap.contains(moment);
        self.nodes
            .get(&id)
            .is_some_and(|history| history.gaps.iter().rev().any(inside))
    }

    /// The last event of a node up to a moment.
    #[must_use]
    pub fn last_event(&self, id: u64, moment: u64) -> Option<&EventView> {
        let events = &self.nodes.get(&id)?.events;
        let last = (0..LEVELS).flat_map(|priority| events.last(priority, moment, 1));
        last.max_by_key(|record| record.at)
            .map(|record| &*record.event)
    }

    /// The latest events of all nodes up to a time, newest last. The limit applies per priority, so that
    /// routine events cannot crowd out an election.
    #[must_use]
    pub fn events(&self, moment: u64, limit: usize) -> Vec<EventView> {
        let mut all: Vec<&EventRecord> = Vec::new();
        for priority in 0..LEVELS {
            let histories = self.nodes.values();
            let last = histories.flat_map(|history| history.events.last(priority, moment, limit));
            let mut last = Vec::from_iter(last);
            last.sort_by_key(|record| record.at);
            all.extend(&last[last.len().saturating_sub(limit)..]);
        }
        // An event's `step` is its position on the timeline, which is normally its arrival time.
        // However, a node resends old events on a new stream. Place those at the time when they
        // happened.
        let at_original_time = |record: &&EventRecord| {
            let mut view = EventView::clone(&record.event);
            if record.at.saturating_sub(view.event.at.0) > super::STALE_AFTER {
                view.step = view.event.at.0;
            }
            view
        };
        let mut events = Vec::from_iter(all.iter().map(at_original_time));
        events.sort_by_key(|view| view.step);
        events
    }

    /// Finds an event by its UI-wide ID.
    #[must_use]
    pub fn find_event(&self, id: u64) -> Option<&EventRecord> {
        self.nodes
            .values()
            .find_map(|history| history.events.find(id))
    }

    /// The time of the nearest event before `moment` if `backward` is set, and after it otherwise.
    #[must_use]
    pub fn adjacent_event_time(&self, moment: u64, backward: bool) -> Option<u64> {
        let histories = self.nodes.values();
        closest(
            histories.filter_map(|history| history.events.adjacent_time(moment, backward)),
            backward,
        )
    }

    /// The time from which the history is complete: every node had reported, and no later state has
    /// been evicted.
    #[must_use]
    pub fn complete_from(&self) -> u64 {
        let retained_from = self.nodes.values().map(|history| history.states_from).max();
        let all_reported_at = self.all_reported_at.or(self.first_state_at).unwrap_or(0);
        all_reported_at.max(retained_from.unwrap_or(0))
    }

    /// The earliest time from which all events are retained.
    #[must_use]
    pub fn events_from(&self) -> u64 {
        let retained_from = self
            .nodes
            .values()
            .map(|history| history.events.complete_from())
            .max();
        self.complete_from().max(retained_from.unwrap_or(0))
    }

    /// Each node's ID and history.
    pub fn nodes(&self) -> impl Iterator<Item = (u64, &NodeHistory)> {
        self.nodes.iter().map(|(id, history)| (*id, history))
    }
}

impl NodeHistory {
    /// Whether the node has reported its state, or is known to have crashed.
    fn is_known(&self) -> bool {
        let last = self.states.back();
        last.is_some_and(|state| {
            state.node.reported_state().is_some()
                || state.node.process == Some(NodeCondition::Crashed)
        })
    }

    /// The time of the node's first reported state.
    #[must_use]
    pub fn known_from(&self) -> Option<u64> {
        let known = |state: &&State| state.node.reported_state().is_some();
        self.states.iter().find(known).map(|state| state.at)
    }

    /// The states, in order.
    #[must_use]
    pub fn states(&self) -> &VecDeque<State> {
        &self.states
    }

    /// The events.
    #[must_use]
    pub fn events(&self) -> &EventLog {
        &self.events
    }

    /// The gaps, in order.
    #[must_use]
    pub fn gaps(&self) -> &VecDeque<Gap> {
        &self.gaps
    }

    /// Thins old states, the more so the older they are. Of three consecutive states, the middle
    /// one is removed if it resembles the first, and all three lie within the tier's interval.
    fn thin_states(&mut self, now: u64) {
        for (tier, (age, interval)) in MERGE_INTERVALS.into_iter().enumerate() {
            let cutoff = now.saturating_sub(age);
            while let Some(next) = self.states.get(self.thinned_up_to[tier] + 2)
                && next.at <= cutoff
            {
                let index = self.thinned_up_to[tier] + 1;
                let before = &self.states[index - 1];
                let candidate = &self.states[index];
                if next.at - before.at >= interval || !candidate.node.is_similar(&before.node) {
                    self.thinned_up_to[tier] += 1;
                    continue;
                }
                if let Some(removed) = self.states.remove(index) {
                    self.state_bytes -= removed.node.estimated_size();
                }
                // The removal moves later states down by one, so the thinning indexes must follow.
                for done in self.thinned_up_to.iter_mut().filter(|done| **done >= index) {
                    *done -= 1;
                }
            }
        }
    }

    /// Drops the states, events and gaps that exceed the retention limits.
    fn evict(&mut self, now: u64) {
        let oldest = now.saturating_sub(RETENTION);
        // A state holds until the next one, so the oldest state expires only once its successor is
        // also older than the retention period.
        while self.states.len() > 1
            && (self.states.len() > MAX_STATES
                || self.state_bytes > MAX_STATE_BYTES
                || self.states[1].at <= oldest)
        {
            if let Some(removed) = self.states.pop_front() {
                self.state_bytes -= removed.node.estimated_size();
                self.thinned_up_to = self.thinned_up_to.map(|done| done.saturating_sub(1));
                self.states_from = self.states[0].at.max(oldest);
            }
        }
        self.events.evict(oldest);
        while self.gaps.front().is_some_and(|gap| gap.to < oldest) {
            self.gaps.pop_front();
        }
    }
}

#[cfg(test)]
mod tests;
