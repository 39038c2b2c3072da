//! What was received in the last minutes, node by node, to look back at.
//!
//! Per node its states, its events, and its gaps. All are bounded, in time, in number and in bytes.
//! Of old states only one in two seconds is left, unless something changed; then the oldest go, and
//! each ring says how far back it reaches, so that dropped data is not taken for silence. Moments are on
//! the page's clock, and no two items of a node have the same. What the nodes kept themselves stands in
//! for what the page has missed ([`LiveHistory::backfill`]).

mod events;

use super::node::Node;
pub use events::is_routine;
use events::{EventLog, EventRecord, LEVELS, closest};
use raftwerk_wire::view::{EventView, NodeCondition};
use std::collections::{BTreeMap, VecDeque};

/// Nothing is kept longer (microseconds): ten minutes.
pub const RETENTION: u64 = 600_000_000;
/// Most states of one node, and their bytes.
const MAX_STATES: usize = 6_000;
const STATE_BYTES: usize = 8 << 20;
/// Most gaps of one node.
const MOST_GAPS: usize = 256;
/// States older than the first are joined when they are closer than the second and only routine lies
/// between them (microseconds).
const MERGE_INTERVALS: [(u64, u64); 2] = [(15_000_000, ROUTINE), (60_000_000, 2_000_000)];
const ROUTINE: u64 = 250_000;

/// A node from a moment on.
#[derive(Clone, Debug)]
pub struct State {
    /// When it began.
    pub at: u64,
    /// How it was.
    pub node: Node,
}

/// A stretch for which something of a node was not received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Its last word before.
    pub from: u64,
    /// Its first word after.
    pub to: u64,
}

impl Gap {
    /// Whether a moment lies in it.
    fn holds(self, moment: u64) -> bool {
        self.from < moment && moment < self.to
    }
}

/// What is kept of one node.
#[derive(Default)]
pub struct NodeHistory {
    states: VecDeque<State>,
    /// How many of them, from the oldest on, have been joined, for each of [`MERGE_INTERVALS`].
    merged: [usize; 2],
    state_bytes: usize,
    states_from: u64,
    events: EventLog,
    gaps: VecDeque<Gap>,
}

/// What is kept of all nodes.
#[derive(Default)]
pub struct LiveHistory {
    nodes: BTreeMap<u64, NodeHistory>,
    /// Moment of the first item, and the first one at which every node had reported.
    first: Option<u64>,
    begun: Option<u64>,
}

impl LiveHistory {
    /// A node is like this from now on.
    pub fn record_state(&mut self, at: u64, id: u64, node: &Node) {
        self.first.get_or_insert(at);
        let track = self.nodes.entry(id).or_default();
        if track.states.back().is_some_and(|last| last.node == *node) {
            return;
        }
        track.state_bytes += node.estimated_size();
        let node = node.clone();
        let at = track.states.back().map_or(at, |last| at.max(last.at));
        track.states.push_back(State { at, node });
        track.join(at);
        track.forget(at);
        if self.begun.is_none() && self.nodes.values().all(NodeHistory::is_known) {
            self.begun = Some(at);
        }
    }

    /// Records a report that changes nothing but when the node was last heard.
    pub fn record_contact(&mut self, at: u64, id: u64, node: &Node) {
        let newest = self.nodes.get_mut(&id).and_then(|t| t.states.back_mut());
        match newest {
            // A report after a silence must not hide the silence.
            Some(last) if at.saturating_sub(last.node.last_seen.unwrap_or(0)) < ROUTINE => {
                last.node.last_seen = node.last_seen;
            }
            _ => self.record_state(at, id, node),
        }
    }

    /// Records an event of a node.
    pub fn record_event(&mut self, at: u64, id: u64, event: EventView) {
        let track = self.nodes.entry(id).or_default();
        track.events.push(at, event);
        track.forget(at);
    }

    /// Adds what the nodes kept themselves of a time that the page has missed, which is from 0 for the
    /// time before it was opened. The numbers of those events grow by `shift`.
    pub fn backfill(&mut self, kept: LiveHistory, missed: Gap, shift: u64) {
        let is_first = missed.from == 0;
        for (id, old) in kept.nodes {
            let track = self.nodes.entry(id).or_default();
            // The first items of a stream say that a node runs, and only the next what it is.
            let mut states = track.states.iter();
            let unknown = states.position(|state| state.node.reported_state().is_some());
            if let Some(unknown) = unknown.filter(|_| is_first && old.is_known()) {
                for gone in track.states.drain(..unknown) {
                    track.state_bytes -= gone.node.estimated_size();
                }
            }
            let mut own = track.states.iter().map(|state| state.at);
            let back = own.find(|at| is_first || *at >= missed.to);
            let (from, to) = (missed.from, back.unwrap_or(u64::MAX));
            let missed = Gap { from, to };
            for state in old.states.into_iter().filter(|one| missed.holds(one.at)) {
                let place = track.states.partition_point(|own| own.at <= state.at);
                track.merged = track.merged.map(|done| done + usize::from(place <= done));
                track.state_bytes += state.node.estimated_size();
                track.states.insert(place, state);
            }
            track.events.backfill(old.events, missed, shift);
            if !is_first {
                continue;
            }
            track.states_from = old.states_from;
            for gap in old.gaps.into_iter().rev().filter(|gap| gap.from < to) {
                let to = gap.to.min(to);
                track.gaps.push_front(Gap { to, ..gap });
            }
        }
        if is_first {
            self.first = kept.first.or(self.first);
            self.begun = kept.begun.or(self.begun);
        }
    }

    /// Something of a node is missing between two of its words.
    pub fn record_gap(&mut self, id: u64, gap: Gap) {
        let gaps = &mut self.nodes.entry(id).or_default().gaps;
        if gaps.len() >= MOST_GAPS {
            gaps.pop_front();
        }
        gaps.push_back(gap);
    }

    /// How a node was at a moment; `None`: nothing is known, or kept, of it.
    #[must_use]
    pub fn state_at(&self, id: u64, moment: u64) -> Option<&Node> {
        let states = &self.nodes.get(&id)?.states;
        let after = states.partition_point(|state| state.at <= moment);
        Some(&states.get(after.checked_sub(1)?)?.node)
    }

    /// Whether a moment lies in a gap of a node.
    #[must_use]
    pub fn in_gap(&self, id: u64, moment: u64) -> bool {
        let inside = |gap: &Gap| gap.holds(moment);
        self.nodes
            .get(&id)
            .is_some_and(|track| track.gaps.iter().rev().any(inside))
    }

    /// The last event of a node up to a moment.
    #[must_use]
    pub fn last_event(&self, id: u64, moment: u64) -> Option<&EventView> {
        let events = &self.nodes.get(&id)?.events;
        let last = (0..LEVELS).flat_map(|worth| events.last(worth, moment, 1));
        last.max_by_key(|record| record.at)
            .map(|record| &*record.event)
    }

    /// The last events of all nodes up to a moment, newest last: so many of each worth, so that no
    /// routine hides an election.
    #[must_use]
    pub fn events(&self, moment: u64, most: usize) -> Vec<EventView> {
        let mut all: Vec<&EventRecord> = Vec::new();
        for worth in 0..LEVELS {
            let tracks = self.nodes.values();
            let last = tracks.flat_map(|track| track.events.last(worth, moment, most));
            let mut last = Vec::from_iter(last);
            last.sort_by_key(|record| record.at);
            all.extend(&last[last.len().saturating_sub(most)..]);
        }
        // A new stream replays old events. They belong where they happened, not where they arrived.
        let placed = |record: &&EventRecord| {
            let mut view = EventView::clone(&record.event);
            if record.at.saturating_sub(view.event.at.0) > super::STALE_AFTER {
                view.step = view.event.at.0;
            }
            view
        };
        let mut events = Vec::from_iter(all.iter().map(placed));
        events.sort_by_key(|view| view.step);
        events
    }

    /// An event by its number on the page.
    #[must_use]
    pub fn find_event(&self, id: u64) -> Option<&EventRecord> {
        self.nodes.values().find_map(|track| track.events.find(id))
    }

    /// The moment of the nearest event before or after another.
    #[must_use]
    pub fn adjacent_event_time(&self, moment: u64, back: bool) -> Option<u64> {
        let tracks = self.nodes.values();
        closest(
            tracks.filter_map(|track| track.events.step(moment, back)),
            back,
        )
    }

    /// The earliest complete moment: every node had reported, and nothing since was dropped.
    #[must_use]
    pub fn complete_from(&self) -> u64 {
        let dropped = self.nodes.values().map(|track| track.states_from).max();
        let begun = self.begun.or(self.first).unwrap_or(0);
        begun.max(dropped.unwrap_or(0))
    }

    /// The earliest moment from which on every event is kept.
    #[must_use]
    pub fn events_from(&self) -> u64 {
        let dropped = self
            .nodes
            .values()
            .map(|track| track.events.complete_from())
            .max();
        self.complete_from().max(dropped.unwrap_or(0))
    }

    /// Everything kept, node by node.
    pub fn nodes(&self) -> impl Iterator<Item = (u64, &NodeHistory)> {
        self.nodes.iter().map(|(id, track)| (*id, track))
    }
}

impl NodeHistory {
    /// Whether it is known what the node is.
    fn is_known(&self) -> bool {
        let last = self.states.back();
        last.is_some_and(|state| {
            state.node.reported_state().is_some()
                || state.node.process == Some(NodeCondition::Crashed)
        })
    }

    /// From when on it is known what the node was.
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

    /// Drops states that are not new any more and so close to the one before and the one after that
    /// they are not missed.
    fn join(&mut self, now: u64) {
        for (which, (age, close)) in MERGE_INTERVALS.into_iter().enumerate() {
            let old = now.saturating_sub(age);
            while let Some(next) = self.states.get(self.merged[which] + 2)
                && next.at <= old
            {
                let place = self.merged[which] + 1;
                let (before, this) = (&self.states[place - 1], &self.states[place]);
                if next.at - before.at >= close || !this.node.is_similar(&before.node) {
                    self.merged[which] += 1;
                    continue;
                }
                if let Some(gone) = self.states.remove(place) {
                    self.state_bytes -= gone.node.estimated_size();
                }
                // Those that were joined before are one fewer.
                for joined in self.merged.iter_mut().filter(|joined| **joined >= place) {
                    *joined -= 1;
                }
            }
        }
    }

    fn forget(&mut self, now: u64) {
        let oldest = now.saturating_sub(RETENTION);
        // A state holds until the next one: the last before the limit is still needed.
        while self.states.len() > 1
            && (self.states.len() > MAX_STATES
                || self.state_bytes > STATE_BYTES
                || self.states[1].at <= oldest)
        {
            if let Some(gone) = self.states.pop_front() {
                self.state_bytes -= gone.node.estimated_size();
                self.merged = self.merged.map(|joined| joined.saturating_sub(1));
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
