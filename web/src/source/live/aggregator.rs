//! Combines the nodes' reports into one cluster view, of the present or of any time in the last minutes.
//!
//! Every fact about a node comes from that node and carries its age. The supervisor adds only process
//! states, and nothing about one node is inferred from another. Node clocks are not trusted: a node's
//! timestamp is converted to the browser's clock with the smallest offset seen so far, and is used only as
//! a label. A node's state is unknown wherever reports are missing. All buffers are bounded (see `history`
//! and `flights`).

use super::backfill;
use super::flights::{Flights, Link};
use super::health_log::HealthLog;
use super::history::{Gap, LiveHistory, RETENTION};
use super::node::{CardOptions, Node, card, shifted, signed, violation};
use super::shared_view::SharedView;
use crate::model::membership::lists_member;
use raftwerk_core::trace::{Event, Kind, Role};
use raftwerk_wire::observe::{ProcessView, Report, ReportKind, SupervisorEvent};
use raftwerk_wire::partitions::find_partitions;
use raftwerk_wire::recording::{EventPriority, priority};
use raftwerk_wire::view::{ClusterView, EventView, NodeCard, NodeCondition, NodeView};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

/// How many recent events of each priority the UI's panels list.
const SHOWN_EVENTS: usize = 80;
/// The maximum number of event IDs remembered for resolving causes.
const MAX_EVENT_IDS: usize = 20_000;
/// Beyond this, a former member makes way for each new node.
const MAX_NODES: usize = 32;
/// A message that is reported later than this is not animated (microseconds).
const MAX_MESSAGE_DELAY: u64 = 2_000_000;
/// A state report that seems to arrive later than this resets the estimate of its node's clock
/// offset (microseconds).
const MAX_STATE_DELAY: u64 = MAX_MESSAGE_DELAY / 4;
/// Stream items normally get increasing timestamps. An item that precedes the previous item by more
/// than this many microseconds keeps its own timestamp, because it came over another socket or was
/// read late.
const MAX_REORDERING: u64 = 5_000;
/// The number of a report that is not part of its node's numbered sequence.
const UNNUMBERED: u64 = 0;

/// Identifies a reported event by its node, that node's boot ID, and the node's own ID for it.
type EventKey = (u64, u64, u64);

/// Everything received so far.
#[derive(Default)]
pub struct Aggregator {
    /// The start time, on the browser's clock.
    started_at: u64,
    nodes: BTreeMap<u64, Node>,
    /// Each node's boot ID and last report number.
    last_reports: BTreeMap<u64, (u64, u64)>,
    history: LiveHistory,
    flights: Flights,
    /// The UI-wide ID of each recent event, for resolving causes and recognizing duplicates.
    event_ids: BTreeMap<EventKey, u64>,
    /// The keys of `event_ids` in insertion order, for eviction.
    event_keys_in_order: VecDeque<EventKey>,
    /// The last UI-wide event ID that was assigned.
    last_event_id: u64,
    newest_item_at: u64,
    /// When the last batch of items arrived over a WebSocket.
    batch_arrived_at: u64,
    /// Whether the server left routine reports out of the last batch on purpose. Skipped report
    /// numbers then do not mean that reports were lost.
    is_sampled: bool,
    /// Whether the stream comes from a supervisor, the process that runs all nodes of a local
    /// cluster.
    has_supervisor: bool,
    /// Whether the server accepts fault injection requests.
    allows_faults: bool,
    /// The serving node's warning if it runs without TLS or authentication.
    pub security_warning: String,
}

impl Aggregator {
    /// Creates an empty aggregator that starts at the given time.
    #[must_use]
    pub fn new(started_at: u64) -> Aggregator {
        Aggregator {
            started_at,
            newest_item_at: started_at,
            ..Aggregator::default()
        }
    }

    /// Must be called before the items of a WebSocket message that arrived at `now` are handled.
    pub fn on_batch(&mut self, now: u64, is_sampled: bool) {
        self.batch_arrived_at = now;
        self.is_sampled = is_sampled;
    }

    /// When the newest report of any node was made.
    #[must_use]
    pub fn latest_report_time(&self) -> Option<u64> {
        self.nodes
            .values()
            .filter_map(|node| node.reported_at)
            .max()
    }

    /// Handles an item of the supervisor's stream.
    pub fn on_item(&mut self, now: u64, item: SupervisorEvent) {
        let at = self.unique_time(now);
        self.has_supervisor = true;
        match item {
            SupervisorEvent::Processes { nodes, chaos } => {
                self.allows_faults = chaos;
                for process in nodes {
                    self.on_process(at, process);
                }
            }
            SupervisorEvent::Node(report) => {
                self.apply_streamed_report(at, *report);
            }
            SupervisorEvent::Cached { age_ms, report } => {
                // The supervisor kept this report from earlier, so the node may have stopped since.
                let reported_at = at.saturating_sub(age_ms.saturating_mul(1_000));
                let alive_until = reported_at;
                self.apply_report(at, reported_at, alive_until, *report);
            }
            SupervisorEvent::Stream { node, connected } => {
                self.set_connected(node, connected);
                self.record_state(at, node);
            }
        }
    }

    /// Handles an item of a node's own stream, when that node serves the web UI.
    pub fn on_report(&mut self, now: u64, report: Report) {
        let at = self.unique_time(now);
        self.apply_streamed_report(at, report);
    }

    /// Applies a report that a connected node made at `at`. A busy page may read the report much
    /// later. The node must not look silent because of that, so it counts as running until the
    /// report was read.
    fn apply_streamed_report(&mut self, at: u64, report: Report) {
        self.set_connected(report.node, true);
        let reported_at = at;
        let alive_until = at.max(self.batch_arrived_at);
        self.apply_report(at, reported_at, alive_until, report);
    }

    /// Handles a report from a node's stored history. The report takes effect at `now`, which is
    /// later than `created_at` only for a report from before the oldest time that the UI shows.
    pub fn on_backfilled(
        &mut self,
        now: u64,
        created_at: u64,
        alive_until: u64,
        mut report: Report,
    ) {
        let at = self.unique_time(now);
        // Nodes store only a few of their reports, so skipped numbers are not a gap.
        report.number = UNNUMBERED;
        self.set_connected(report.node, true);
        let id = report.node;
        let event = backfill::event(&report);
        self.apply_report(at, created_at, alive_until, report);
        // The stored history may start with events whose preceding state reports were evicted.
        // Derive the node's first state from such an event.
        if let Some(event) = event.filter(|_| !self.has_state(id)) {
            self.apply_event(at, id, &event);
        }
    }

    fn has_state(&self, id: u64) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.view.is_some())
    }

    /// Derives a node's state from an event, since full states are only reported periodically.
    fn apply_event(&mut self, at: u64, id: u64, event: &Event) {
        if let Some(node) = self.nodes.get_mut(&id)
            && let Some(view) = backfill::apply_event(node.view.as_ref(), event)
        {
            node.view = Some(view);
            self.record_state(at, id);
        }
    }

    /// Records a period for which a node's reports are missing.
    pub fn record_gap(&mut self, id: u64, gap: Gap) {
        self.history.record_gap(id, gap);
    }

    /// Merges the nodes' stored history for the period `from..to`, which the browser missed.
    /// `stored` numbered its events from 1, so their IDs are shifted past the IDs already in use.
    pub fn backfill(&mut self, stored: Aggregator, from: u64, to: u64) {
        self.history
            .backfill(stored.history, Gap { from, to }, self.last_event_id);
        // A stream that opens later sends some of these events again. Remember their IDs, so that
        // the duplicates are recognized.
        let retained_ids = self
            .history
            .nodes()
            .flat_map(|(_, node_history)| node_history.events().notable());
        let retained_ids = BTreeSet::from_iter(retained_ids.map(|record| record.event.id));
        for (key, ui_id) in stored.event_ids {
            let ui_id = ui_id + self.last_event_id;
            if retained_ids.contains(&ui_id) {
                self.remember_event_id(key, ui_id);
            }
        }
        self.last_event_id += stored.last_event_id;
    }

    /// Remembers an event's UI-wide ID, and forgets the oldest ID if the map is full.
    fn remember_event_id(&mut self, key: EventKey, ui_id: u64) {
        if self.event_keys_in_order.len() >= MAX_EVENT_IDS
            && let Some(old) = self.event_keys_in_order.pop_front()
        {
            self.event_ids.remove(&old);
        }
        self.event_ids.insert(key, ui_id);
        self.event_keys_in_order.push_back(key);
    }

    /// Whether the item is an event that was already received.
    #[must_use]
    pub fn has_event(&self, item: &SupervisorEvent) -> bool {
        let SupervisorEvent::Node(report) = item else {
            return false;
        };
        let key = |event: &EventView| event_key(report.node, report.boot, event);
        matches!(&report.kind, ReportKind::Event(event) if self.event_ids.contains_key(&key(event)))
    }

    /// Handles another node's report, relayed by the serving node. The UI talks only to the serving
    /// node, so it keeps that node's fault injection setting and security warning, which the other
    /// node's `Hello` report would overwrite.
    pub fn on_relayed(&mut self, now: u64, report: Report) {
        let allows_faults = self.allows_faults;
        let security_warning = std::mem::take(&mut self.security_warning);
        self.on_report(now, report);
        self.allows_faults = allows_faults;
        self.security_warning = security_warning;
    }

    /// Marks a node as disconnected after its stream closed.
    pub fn on_stream_closed(&mut self, now: u64, id: u64) {
        let at = self.unique_time(now);
        self.set_connected(id, false);
        self.record_state(at, id);
    }

    /// Returns the timestamp for an item of time `now`. Timestamps strictly increase, so that the
    /// user can step through items one by one. The exception is an item that is much older than
    /// the previous one, which keeps its own time.
    fn unique_time(&mut self, now: u64) -> u64 {
        if now + MAX_REORDERING < self.newest_item_at {
            return now;
        }
        self.newest_item_at = now.max(self.newest_item_at + 1);
        self.newest_item_at
    }

    fn set_connected(&mut self, id: u64, connected: bool) {
        if let Some(node) = self.node_or_insert(id) {
            node.connected = connected;
        }
    }

    /// Applies a report that takes effect at `at` and was created at `reported_at`. The node counts as
    /// running until `alive_until`. All three are on the browser's clock.
    fn apply_report(&mut self, at: u64, reported_at: u64, alive_until: u64, report: Report) {
        let id = report.node;
        let boot = report.boot;
        let clock = report.clock;
        let Some(node) = self.node_or_insert(id) else {
            return;
        };
        let previously_seen = node.last_seen;
        // A new boot ID means that the node has restarted, with a new clock and no cut links.
        if node.boot != boot {
            node.boot = boot;
            node.clock_offset = None;
            node.cuts.clear();
            // Its last report stays on screen, but a new process knows no leader.
            node.view = node.view.as_ref().map(|view| {
                view.with_summary(NodeView {
                    role: Role::Follower,
                    leader: None,
                    ..view.cloned_summary()
                })
            });
        }
        node.last_seen = Some(previously_seen.map_or(alive_until, |seen| seen.max(alive_until)));
        // An offset is the browser's time minus the node's time, and includes the report's network
        // delay. The smallest offset, that of the fastest report, is therefore the most accurate.
        let observed_offset = signed(reported_at) - signed(clock);
        let mut min_offset = node
            .clock_offset
            .map_or(observed_offset, |known| known.min(observed_offset));
        // A node resends old events on a new stream, but never an old state. A state that seems
        // late therefore means that a clock drifted or was suspended, so reset the offset.
        if matches!(report.kind, ReportKind::View(_))
            && observed_offset - min_offset > signed(MAX_STATE_DELAY)
        {
            min_offset = observed_offset;
        }
        node.clock_offset = Some(min_offset);
        // The cluster diagram animates each Raft message. Start that animation when the report
        // reaches the browser, because otherwise only its end would be visible.
        let animated_at = at.max(self.batch_arrived_at);
        // How late the animation would start. The first part is how much slower this report was
        // than the fastest one. The second is how far the animation was postponed just above.
        let delay = observed_offset - min_offset + signed(animated_at - at);
        let is_recent = delay < signed(MAX_MESSAGE_DELAY);
        let link = |from, boot, to| Link { from, boot, to };
        self.track_report_number(at, previously_seen, &report);
        // Reports that change the node's state are recorded at the end. The others return early.
        match report.kind {
            ReportKind::Hello {
                members,
                chaos,
                insecure_warning: warning,
                ..
            } => {
                self.security_warning = warning;
                self.on_hello(&members, chaos);
            }
            ReportKind::View(view) => {
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.view = Some(SharedView::new(*view, node.view.as_ref()));
                    node.reported_at = Some(reported_at);
                }
            }
            ReportKind::Event(event) => return self.on_event(at, id, boot, &event),
            ReportKind::Sent {
                serial,
                to,
                content,
            } if is_recent => {
                // A recording is not sampled, and keeps its heartbeats.
                if !self.is_sampled || self.flights.admit(animated_at, &content) {
                    self.flights
                        .sent(animated_at, link(id, boot, to), serial, content);
                }
                return self.record_contact(at, id);
            }
            ReportKind::Received {
                serial,
                from,
                boot: sender_boot,
            } if is_recent => {
                self.flights
                    .received(animated_at, link(from, sender_boot, id), serial);
                return self.record_contact(at, id);
            }
            // This starts no animation and only marks an existing one, so it may be late.
            ReportKind::Dropped { serial, to, .. } => {
                self.flights
                    .dropped(animated_at, link(id, boot, to), serial);
                return self.record_contact(at, id);
            }
            // Fault injection has cut this node's outgoing links to these peers.
            ReportKind::Cuts { to: cut_peers } => {
                if let Some(node) = self.nodes.get_mut(&id) {
                    node.cuts = cut_peers;
                }
            }
            ReportKind::Sent { .. } | ReportKind::Received { .. } | ReportKind::Gap { .. } => {
                return self.record_contact(at, id);
            }
        }
        self.record_state(at, id);
    }

    /// Remembers the report's number, and records a gap if reports before it were lost.
    fn track_report_number(&mut self, at: u64, previously_seen: Option<u64>, report: &Report) {
        let has_lost_reports = match &report.kind {
            ReportKind::Gap { .. } => true,
            // A sampled batch skips numbers on purpose.
            _ if report.number == UNNUMBERED || self.is_sampled => false,
            _ => {
                // Numbering restarts with each boot, and the first report seen never implies a gap.
                let known = self.last_reports.get(&report.node);
                known.is_some_and(|(boot, last)| *boot == report.boot && report.number > last + 1)
            }
        };
        let last_number = match &report.kind {
            ReportKind::Gap { to, .. } => *to,
            _ => report.number,
        };
        if last_number != UNNUMBERED {
            self.last_reports
                .insert(report.node, (report.boot, last_number));
        }
        // For an item that was read late, the last contact may be later than `at`.
        if has_lost_reports && let Some(seen) = previously_seen {
            let from = seen.min(at);
            self.history.record_gap(report.node, Gap { from, to: at });
        }
    }

    /// Adds a node's current state to the history, and evicts expired Raft messages.
    fn record_state(&mut self, at: u64, id: u64) {
        if let Some(node) = self.nodes.get(&id) {
            self.history.record_state(at, id, node);
        }
        self.flights.evict_before(at.saturating_sub(RETENTION));
    }

    /// Updates the time of the last contact with a node.
    fn record_contact(&mut self, at: u64, id: u64) {
        if let Some(node) = self.nodes.get(&id) {
            self.history.record_contact(at, id, node);
        }
    }

    /// Handles the loss of the browser's connection. Each node keeps its last reported state, but
    /// whether it is running is now unknown.
    pub fn on_disconnect(&mut self, now: u64) {
        let at = self.unique_time(now);
        for node in self.nodes.values_mut() {
            node.connected = false;
            node.process = None;
        }
        for id in self.members() {
            self.record_state(at, id);
        }
    }

    /// The number of nodes with recent reports, and of all members. An open stream alone does not count.
    #[must_use]
    pub fn connected(&self, now: u64) -> (usize, usize) {
        let members = self.members_at(now);
        let is_up = |id: &&u64| self.nodes[id].condition(now) == NodeCondition::Up;
        (members.iter().filter(is_up).count(), members.len())
    }

    /// Whether fault injection is enabled.
    #[must_use]
    pub fn allows_faults(&self) -> bool {
        self.allows_faults
    }

    /// Whether the stream comes from a supervisor and not from a single node.
    #[must_use]
    pub fn has_supervisor(&self) -> bool {
        self.has_supervisor
    }

    /// Adds the members in a node's reported configuration, including those that joined after the
    /// `Hello` report that opened its stream.
    pub fn discover_members(&mut self, id: u64) {
        let Some(state) = self.nodes.get(&id).and_then(Node::reported_state) else {
            return;
        };
        for member in [&state.voters[..], &state.outgoing, &state.learners].concat() {
            let _ = self.node_or_insert(member);
        }
    }

    /// Drops the history of former members once it has expired. Only their own reports would evict it.
    pub fn evict_expired(&mut self, now: u64) {
        for id in self.former_members() {
            let last_seen = self.nodes[&id].last_seen;
            if last_seen.is_some_and(|seen| seen + RETENTION < now) {
                self.history.remove_reports(id);
            }
        }
    }

    /// The known nodes that the latest configuration does not list, and that no supervisor runs.
    fn former_members(&self) -> Vec<u64> {
        let Some(config) = self.history.most_current_state(u64::MAX) else {
            return Vec::new();
        };
        let nodes = self.nodes.iter();
        let former =
            nodes.filter(|(id, node)| node.process.is_none() && !lists_member(config, **id));
        former.map(|(id, _)| *id).collect()
    }

    /// The IDs of all known nodes.
    #[must_use]
    pub fn members(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// The known nodes, without those that had been removed at a time, or had not joined yet.
    #[must_use]
    pub fn members_at(&self, moment: u64) -> Vec<u64> {
        let mut members = self.members();
        // A supervisor can start and stop a process that is not a member.
        if !self.has_supervisor
            && let Some(config) = self.history.most_current_state(moment)
        {
            // A leader may be removing itself, and a node without a configuration is joining.
            let is_in_transition = |node: &Node| {
                node.condition(moment) == NodeCondition::Up
                    && node
                        .reported_state()
                        .is_some_and(|view| view.role == Role::Leader || view.voters.is_empty())
            };
            members.retain(|id| {
                lists_member(config, *id)
                    || self
                        .history
                        .state_at(*id, moment)
                        .is_some_and(is_in_transition)
            });
        }
        members
    }

    /// Handles a change of the node in use.
    pub fn on_move(&mut self, now: u64) {
        self.history.witnessed.moved_at = Some(now);
    }

    /// Handles the list of members to which `witness`, the node in use, has no connection.
    pub fn on_disconnected_peers(&mut self, now: u64, witness: u64, disconnected: &[u64]) {
        for id in self.members_at(now) {
            self.history
                .on_peer_state(now, witness, id, !disconnected.contains(&id));
        }
    }

    /// Records a crash that the user requested at `at`. A supervisor reports crashes itself.
    pub fn on_crash(&mut self, at: u64, id: u64) {
        if !self.has_supervisor {
            self.history.record_crash(at, id);
        }
    }

    /// The latest events up to `moment`, newest last, with times on the browser's clock.
    #[must_use]
    pub fn events(&self, moment: u64) -> Vec<EventView> {
        self.history.events(moment, SHOWN_EVENTS)
    }

    pub fn set_health(&mut self, health: Rc<HealthLog>) {
        self.history.health = health;
    }

    /// What was received in the last minutes.
    #[must_use]
    pub fn history(&self) -> &LiveHistory {
        &self.history
    }

    /// The earliest time from which all animated Raft messages (flights) are retained.
    #[must_use]
    pub fn flights_from(&self) -> u64 {
        let from = self.history.complete_from().max(self.started_at);
        from.max(self.flights.complete_from())
    }

    /// The boot ID and report number at which to resume a node's stream. `None` with a supervisor.
    #[must_use]
    pub fn resume_position(&self, id: u64) -> Option<(u64, u64)> {
        let position = self.last_reports.get(&id).filter(|_| !self.has_supervisor);
        position.copied()
    }

    /// The cluster view at a time on the browser's clock, without clients. `with_details` adds logs and keys.
    #[must_use]
    pub fn view(&self, now: u64, with_details: bool) -> ClusterView {
        let members = self.members_at(now);
        let known = || {
            members
                .iter()
                .map(|id| (*id, self.history.state_at(*id, now)))
        };
        let options = CardOptions {
            now,
            started_at: self.started_at,
            with_details,
        };
        let card = |(id, node)| NodeCard {
            last_event: self.history.last_event(id, now).cloned(),
            ..card(id, node, options, self.history.in_gap(id, now))
        };
        let mut nodes: Vec<NodeCard> = known().map(card).collect();
        for card in &mut nodes {
            if let Some(crash) = self.history.crash_at(card.id, now) {
                card.condition = NodeCondition::Crashed;
                card.age = now - crash.at;
            }
        }
        let is_hidden = |id: u64| self.nodes.contains_key(&id) && !members.contains(&id);
        let mut flights = self.flights.list(now);
        flights.retain(|flight| !is_hidden(flight.from) && !is_hidden(flight.to));
        let cuts: Vec<(u64, u64)> = known()
            .filter_map(|(from, node)| Some((from, node?)))
            // Injected link cuts exist only in a node's memory, so a crashed node has none.
            .filter(|(_, node)| node.process != Some(NodeCondition::Crashed))
            .filter(|(from, _)| self.history.crash_at(*from, now).is_none())
            .flat_map(|(from, node)| node.cuts.iter().map(move |to| (from, *to)))
            .filter(|(_, to)| !is_hidden(*to))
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
            groups: find_partitions(&members, &cuts, &voters, &running),
            flights,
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

    /// A node's state, which is created on first use. `None` beyond [`MAX_NODES`] members.
    fn node_or_insert(&mut self, id: u64) -> Option<&mut Node> {
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(&id) {
            let former = self.former_members().into_iter();
            let oldest = former.min_by_key(|id| self.nodes[id].last_seen)?;
            self.nodes.remove(&oldest);
            self.last_reports.remove(&oldest);
            self.history.remove_node(oldest);
        }
        Some(self.nodes.entry(id).or_default())
    }

    fn on_process(&mut self, at: u64, process: ProcessView) {
        let Some(node) = self.node_or_insert(process.node) else {
            return;
        };
        node.process = Some(process.condition);
        if process.condition == NodeCondition::Crashed {
            node.connected = false;
        }
        self.record_state(at, process.node);
    }

    fn on_hello(&mut self, members: &[(u64, String)], chaos: bool) {
        // A supervisor reports its own fault injection setting, which takes precedence.
        if !self.has_supervisor {
            self.allows_faults = chaos;
        }
        for (id, url) in members {
            // Create the member's entry, so that it is shown even if it never reports.
            if self.node_or_insert(*id).is_some() {
                self.history.urls.insert(*id, url.clone());
            }
        }
    }

    /// Records an event under a UI-wide ID, since a node's event IDs are unique only within one boot.
    fn on_event(&mut self, at: u64, id: u64, boot: u64, original: &EventView) {
        let key = event_key(id, boot, original);
        if self.event_ids.contains_key(&key) {
            return;
        }
        self.last_event_id += 1;
        let mut event = original.clone();
        event.id = self.last_event_id;
        event.cause = original
            .cause
            .and_then(|cause| self.event_ids.get(&(id, boot, cause)).copied());
        let offset = self.nodes.get(&id).and_then(|node| node.clock_offset);
        event.event.at.0 = shifted(event.event.at.0, offset.unwrap_or(0));
        self.remember_event_id(key, event.id);
        self.history.record_event(at, id, event);
        // Show a change such as a new role at once, without waiting for the next state report.
        if self.has_state(id) && priority(&original.event.kind) != EventPriority::Routine {
            self.apply_event(at, id, &original.event);
        }
        self.record_contact(at, id);
    }
}

/// Releases up to 0.4.0 report their `Booted` event twice under different IDs. That event always
/// gets ID 0 here, so that the second report is recognized as a duplicate.
fn event_key(node: u64, boot: u64, view: &EventView) -> EventKey {
    match view.event.kind {
        Kind::Booted { .. } => (node, boot, 0),
        _ => (node, boot, view.id),
    }
}

#[cfg(test)]
mod tests;
