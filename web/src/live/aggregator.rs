//! From the reports of the nodes to one picture, of now or of a moment in the last minutes.
//!
//! Every fact about a node comes from that node, with its age; the supervisor adds only the state
//! of the processes. Nothing about one node is inferred from another. Clocks of nodes are not
//! trusted: a time on a node's clock is moved to the page's clock by the smallest difference ever
//! seen between the two, and is only a label. Where something was not received, the node is
//! unknown. All buffers are bounded (see `past` and `flights`).

use super::backfill;
use super::flights::{Flights, Link};
use super::history::{Gap, LiveHistory, RETENTION};
use super::node::{CardOptions, Node, card, shifted, signed, violation};
use super::shared_view::SharedView;
use raftwerk_core::trace::{Event, Kind};
use raftwerk_wire::observe::{ProcessView, Report, ReportKind, SupervisorEvent};
use raftwerk_wire::partitions::find_partitions;
use raftwerk_wire::recording::{EventPriority, priority};
use raftwerk_wire::view::{ClusterView, EventView, NodeCard, NodeCondition};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How many events of each worth the panels get.
const SHOWN_EVENTS: usize = 80;
/// Most numbers of events remembered, for causes.
const MAX_EVENT_IDS: usize = 20_000;
/// Most nodes listened to.
const MAX_NODES: usize = 32;
/// Messages reported later than this are history, not traffic (microseconds).
const OLD_NEWS: u64 = 2_000_000;
/// An item that is this much older than the last one came over another socket, or was read late, and
/// keeps its moment (microseconds).
const EARLIER: u64 = 5_000;

/// Everything received so far.
#[derive(Default)]
pub struct Aggregator {
    /// When the page began, on its own clock.
    started_at: u64,
    nodes: BTreeMap<u64, Node>,
    /// Boot and last number of each node.
    last_reports: BTreeMap<u64, (u64, u64)>,
    history: LiveHistory,
    flights: Flights,
    /// Page number of an event by (node, boot, number there), for causes.
    event_ids: BTreeMap<(u64, u64, u64), u64>,
    keys: VecDeque<(u64, u64, u64)>,
    next_event: u64,
    /// Moment of the newest item; each has its own.
    last: u64,
    /// When the page read the last text, and whether routine was left out of it on purpose.
    arrived: u64,
    is_sample: bool,
    supervisor: bool,
    chaos: bool,
    /// The warning of the node that serves the page, if it lacks TLS or users.
    pub security_warning: String,
}

impl Aggregator {
    /// Nothing was received yet; `begun` is now.
    #[must_use]
    pub fn new(begun: u64) -> Aggregator {
        Aggregator {
            started_at: begun,
            last: begun,
            ..Aggregator::default()
        }
    }

    /// The items that follow were read now, whenever they happened.
    pub fn on_batch(&mut self, now: u64, is_sample: bool) {
        (self.arrived, self.is_sample) = (now, is_sample);
    }

    /// When the newest report of any node was made.
    #[must_use]
    pub fn latest_report_time(&self) -> Option<u64> {
        self.nodes
            .values()
            .filter_map(|node| node.reported_at)
            .max()
    }

    /// Takes in one item of a supervisor's stream.
    pub fn on_item(&mut self, now: u64, item: SupervisorEvent) {
        let at = self.moment(now);
        self.supervisor = true;
        match item {
            SupervisorEvent::Processes { nodes, chaos } => {
                self.chaos = chaos;
                for process in nodes {
                    self.process(at, process);
                }
            }
            SupervisorEvent::Node(report) => {
                self.connect(report.node, true);
                self.take(at, at, at.max(self.arrived), *report);
            }
            SupervisorEvent::Kept { age_ms, report } => {
                let heard = at.saturating_sub(age_ms.saturating_mul(1_000));
                self.take(at, heard, heard, *report);
            }
            SupervisorEvent::Stream { node, connected } => {
                self.connect(node, connected);
                self.note(at, node);
            }
        }
    }

    /// Takes in one item of a node's own stream, when a node serves the page itself.
    pub fn on_report(&mut self, now: u64, report: Report) {
        let at = self.moment(now);
        self.connect(report.node, true);
        self.take(at, at, at.max(self.arrived), report);
    }

    /// Takes in one item that a node kept. It was made at `made`, which may be before the oldest moment
    /// that is shown, and the node is known to have run until `ran`.
    pub fn on_backfilled(&mut self, now: u64, made: u64, ran: u64, mut report: Report) {
        let at = self.moment(now);
        // Most of what has a number was not kept, and that is not a gap.
        report.number = 0;
        self.connect(report.node, true);
        let (id, event) = (report.node, backfill::event(&report));
        self.take(at, made, ran, report);
        // The oldest events may have outlived every state before them.
        if let Some(event) = event.filter(|_| !self.has_state(id)) {
            self.follow(at, id, &event);
        }
    }

    fn has_state(&self, id: u64) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.view.is_some())
    }

    /// States come only now and then: what a node was in between follows from its events.
    fn follow(&mut self, at: u64, id: u64, event: &Event) {
        if let Some(node) = self.nodes.get_mut(&id)
            && let Some(view) = backfill::apply_event(node.view.as_ref(), event)
        {
            node.view = Some(view);
            self.note(at, id);
        }
    }

    /// Something of a node was not kept.
    pub fn record_gap(&mut self, id: u64, gap: Gap) {
        self.history.record_gap(id, gap);
    }

    /// Adds what the nodes kept themselves of a time that the page has missed.
    pub fn backfill(&mut self, kept: Aggregator, from: u64, to: u64) {
        self.history
            .backfill(kept.history, Gap { from, to }, self.next_event);
        // A stream that opens later replays some of these events.
        let listed = self
            .history
            .nodes()
            .flat_map(|(_, track)| track.events().notable());
        let listed = BTreeSet::from_iter(listed.map(|record| record.event.id));
        for (key, number) in kept.event_ids {
            let number = number + self.next_event;
            if listed.contains(&number) {
                self.remember(key, number);
            }
        }
        self.next_event += kept.next_event;
    }

    /// Maps an event's (node, boot, id) to its number in the UI.
    fn remember(&mut self, key: (u64, u64, u64), number: u64) {
        if self.keys.len() >= MAX_EVENT_IDS
            && let Some(old) = self.keys.pop_front()
        {
            self.event_ids.remove(&old);
        }
        self.event_ids.insert(key, number);
        self.keys.push_back(key);
    }

    /// Whether an item is an event that the page has.
    #[must_use]
    pub fn has_event(&self, item: &SupervisorEvent) -> bool {
        let SupervisorEvent::Node(report) = item else {
            return false;
        };
        let key = |event: &EventView| event_key(report.node, report.boot, event);
        matches!(&report.kind, ReportKind::Event(event) if self.event_ids.contains_key(&key(event)))
    }

    /// Takes in one item of another node's stream, which that node passed on. Faults are asked for
    /// where the page comes from, so what others allow does not count.
    pub fn on_relayed(&mut self, now: u64, report: Report) {
        let own = (self.chaos, std::mem::take(&mut self.security_warning));
        self.on_report(now, report);
        (self.chaos, self.security_warning) = own;
    }

    /// The stream of a node is gone.
    pub fn on_stream_closed(&mut self, now: u64, id: u64) {
        let at = self.moment(now);
        if let Some(node) = self.node(id) {
            (node.connected, node.is_unreachable) = (false, true);
        }
        self.note(at, id);
    }

    /// The moment of an item: never that of another.
    fn moment(&mut self, now: u64) -> u64 {
        if now + EARLIER < self.last {
            return now;
        }
        self.last = now.max(self.last + 1);
        self.last
    }

    fn connect(&mut self, id: u64, connected: bool) {
        if let Some(node) = self.node(id) {
            node.connected = connected;
            node.is_unreachable &= !connected;
        }
    }

    /// Takes in a report that counts from `at` on and was made at `heard`. The node is known to have
    /// run until `ran`.
    fn take(&mut self, at: u64, heard: u64, ran: u64, report: Report) {
        let (id, boot, clock) = (report.node, report.boot, report.clock);
        let Some(node) = self.node(id) else { return };
        let before = node.last_seen;
        if node.boot != boot {
            node.boot = boot;
            node.offset = None;
            node.cuts.clear();
        }
        node.last_seen = Some(before.map_or(ran, |before| before.max(ran)));
        let seen = signed(heard) - signed(clock);
        let mut offset = node.offset.map_or(seen, |known| known.min(seen));
        // A state is never replayed. So the two clocks have drifted apart, or one stood still.
        if matches!(report.kind, ReportKind::View(_)) && seen - offset > signed(OLD_NEWS / 4) {
            offset = seen;
        }
        node.offset = Some(offset);
        // A message is shown from when the page has it, or only the end of its way would be seen.
        let shown = at.max(self.arrived);
        let fresh = seen - offset + signed(shown - at) < signed(OLD_NEWS);
        let link = |from, boot, to| Link { from, boot, to };
        self.count(at, before, &report);
        match report.kind {
            ReportKind::Hello {
                members,
                chaos,
                unguarded,
                ..
            } => {
                self.security_warning = unguarded;
                self.hello(&members, chaos);
            }
            ReportKind::View(view) => {
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.view = Some(SharedView::new(*view, node.view.as_ref()));
                    node.reported_at = Some(heard);
                }
            }
            ReportKind::Event(event) => return self.event(at, id, boot, &event),
            ReportKind::Sent {
                serial,
                to,
                content,
            } if fresh => {
                self.flights
                    .sent(shown, link(id, boot, to), serial, content);
                return self.word(at, id);
            }
            ReportKind::Received { serial, from, boot } if fresh => {
                self.flights.received(shown, link(from, boot, id), serial);
                return self.word(at, id);
            }
            ReportKind::Dropped { serial, to, .. } => {
                self.flights.dropped(shown, link(id, boot, to), serial);
                return self.word(at, id);
            }
            ReportKind::Cuts { to } => {
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.cuts = to;
                }
            }
            ReportKind::Sent { .. } | ReportKind::Received { .. } | ReportKind::Gap { .. } => {
                return self.word(at, id);
            }
        }
        self.note(at, id);
    }

    /// Detects missing numbers: then there is a gap since the last report of the node.
    fn count(&mut self, at: u64, before: Option<u64>, report: &Report) {
        let missing = match &report.kind {
            ReportKind::Gap { .. } => true,
            _ if report.number == 0 || self.is_sample => false,
            _ => {
                // Numbers of another life begin anew; before the first one nothing is missing.
                let known = self.last_reports.get(&report.node);
                known.is_some_and(|(boot, last)| *boot == report.boot && report.number > last + 1)
            }
        };
        let last = match &report.kind {
            ReportKind::Gap { to, .. } => *to,
            _ => report.number,
        };
        if last > 0 {
            self.last_reports.insert(report.node, (report.boot, last));
        }
        // Of what is read late, the last word may have been read after this one was made.
        if let (true, Some(from)) = (missing, before.map(|before| before.min(at))) {
            self.history.record_gap(report.node, Gap { from, to: at });
        }
    }

    /// Records the current state of a node.
    fn note(&mut self, at: u64, id: u64) {
        if let Some(node) = self.nodes.get(&id) {
            self.history.record_state(at, id, node);
        }
        self.flights.evict_before(at.saturating_sub(RETENTION));
    }

    /// Records that a node was heard.
    fn word(&mut self, at: u64, id: u64) {
        if let Some(node) = self.nodes.get(&id) {
            self.history.record_contact(at, id, node);
        }
    }

    /// The connection of the page is gone: everything known grows old from here.
    pub fn on_disconnect(&mut self, now: u64) {
        let at = self.moment(now);
        for node in self.nodes.values_mut() {
            node.connected = false;
            node.process = None;
        }
        for id in self.members() {
            self.note(at, id);
        }
    }

    /// Nodes that are heard now, and all that are known of. An open stream alone proves nothing.
    #[must_use]
    pub fn connected(&self, now: u64) -> (usize, usize) {
        let is_heard = |node: &&Node| node.condition(now) == NodeCondition::Up;
        (
            self.nodes.values().filter(is_heard).count(),
            self.nodes.len(),
        )
    }

    /// Whether faults may be asked for.
    #[must_use]
    pub fn chaos(&self) -> bool {
        self.chaos
    }

    /// Whether the stream comes from a supervisor and not from a single node.
    #[must_use]
    pub fn supervisor(&self) -> bool {
        self.supervisor
    }

    /// Gets to know the members that a node names. Its hello lacks those that have joined since.
    pub fn discover_members(&mut self, id: u64) {
        let Some(said) = self.nodes.get(&id).and_then(Node::reported_state) else {
            return;
        };
        for member in [&said.voters[..], &said.outgoing, &said.learners].concat() {
            let _ = self.node(member);
        }
    }

    /// Ids of all nodes known of.
    #[must_use]
    pub fn members(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// The last events up to a moment, newest last, with times on the page's clock.
    #[must_use]
    pub fn events(&self, moment: u64) -> Vec<EventView> {
        self.history.events(moment, SHOWN_EVENTS)
    }

    /// What was received in the last minutes.
    #[must_use]
    pub fn history(&self) -> &LiveHistory {
        &self.history
    }

    /// The earliest moment from which on messages are kept.
    #[must_use]
    pub fn flights_from(&self) -> u64 {
        let from = self.history.complete_from().max(self.started_at);
        from.max(self.flights.complete_from())
    }

    /// Where a node's own stream is to go on: life and last number. A supervisor has none.
    #[must_use]
    pub fn resume_position(&self, id: u64) -> Option<(u64, u64)> {
        let place = self.last_reports.get(&id).filter(|_| !self.supervisor);
        place.copied()
    }

    /// The picture at a moment of the page's clock, without clients; logs and keys only in the
    /// whole of it.
    #[must_use]
    pub fn view(&self, now: u64, whole: bool) -> ClusterView {
        let known = || {
            self.nodes
                .keys()
                .map(|id| (*id, self.history.state_at(*id, now)))
        };
        let options = CardOptions {
            now,
            started_at: self.started_at,
            with_details: whole,
        };
        let card = |(id, node)| NodeCard {
            last_event: self.history.last_event(id, now).cloned(),
            ..card(id, node, options, self.history.in_gap(id, now))
        };
        let nodes: Vec<NodeCard> = known().map(card).collect();
        let cuts: Vec<(u64, u64)> = known()
            .filter_map(|(from, node)| Some((from, node?)))
            // Cuts end with their process.
            .filter(|(_, node)| node.process != Some(NodeCondition::Crashed))
            .flat_map(|(from, node)| node.cuts.iter().map(move |to| (from, *to)))
            .collect();
        let running: Vec<u64> = nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Up)
            .map(|card| card.id)
            .collect();
        let views = || nodes.iter().filter_map(|card| card.view.as_ref());
        let newest = views().max_by_key(|view| (view.term, view.commit));
        let voters = newest.map_or_else(Vec::new, |view| view.voters.clone());
        ClusterView {
            lost: None,
            now,
            groups: find_partitions(&self.members(), &cuts, &voters, &running),
            flights: self.flights.list(now),
            client_flights: Vec::new(),
            clogs: Vec::new(),
            cuts,
            clients: Vec::new(),
            checks: Vec::new(),
            settings: None,
            violation: nodes.iter().find_map(violation),
            committed: views().map(|view| view.commit).max().unwrap_or(0),
            nodes,
        }
    }

    fn node(&mut self, id: u64) -> Option<&mut Node> {
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(&id) {
            return None;
        }
        Some(self.nodes.entry(id).or_default())
    }

    fn process(&mut self, at: u64, process: ProcessView) {
        let Some(node) = self.node(process.node) else {
            return;
        };
        node.process = Some(process.condition);
        if process.condition == NodeCondition::Crashed {
            node.connected = false;
        }
        self.note(at, process.node);
    }

    fn hello(&mut self, members: &[(u64, String)], chaos: bool) {
        if !self.supervisor {
            self.chaos = chaos;
        }
        for (id, _) in members {
            // Known from now on, even if it never reports itself.
            let _ = self.node(*id);
        }
    }

    /// Numbers of events are per node and life; on the page each gets a number of its own.
    fn event(&mut self, at: u64, id: u64, boot: u64, original: &EventView) {
        let key = event_key(id, boot, original);
        if self.event_ids.contains_key(&key) {
            return;
        }
        self.next_event += 1;
        let mut event = original.clone();
        event.id = self.next_event;
        event.cause = original
            .cause
            .and_then(|cause| self.event_ids.get(&(id, boot, cause)).copied());
        let offset = self.nodes.get(&id).and_then(|node| node.offset);
        event.event.at.0 = shifted(event.event.at.0, offset.unwrap_or(0));
        self.remember(key, event.id);
        self.history.record_event(at, id, event);
        if self.has_state(id) && priority(&original.event.kind) != EventPriority::Routine {
            self.follow(at, id, &original.event);
        }
        self.word(at, id);
    }
}

/// Identifies an event. Releases up to 0.4.0 report their start twice, under different IDs.
fn event_key(node: u64, boot: u64, view: &EventView) -> (u64, u64, u64) {
    match view.event.kind {
        Kind::Booted { .. } => (node, boot, 0),
        _ => (node, boot, view.id),
    }
}

#[cfg(test)]
mod tests;
