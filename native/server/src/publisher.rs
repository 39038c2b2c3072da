//! Publishes what the event loop does: events with their causes, messages, views.
//!
//! Without viewers, only significant events and compact states are recorded (see
//! `raftwerk_channels::history`), and the subscribers of a thin stream get no more than those.
//! Causes are linked as far as this node knows them: the events of one input form a chain, and a
//! report from the disk or the state machine is linked to the last event before that write or
//! apply. A message's cause is on another node, and is identified by the serial and boot ID in
//! `Received`. The first subscriber also gets the boot event, with its original time and state.
//!
//! A busy node samples its routine events and messages (`sampler`), and reports all others. A
//! message that its sender omits has serial 0, so that its receiver omits it too. An omitted event
//! still uses up an ID, which reveals the gap. Nothing is omitted around an election, even without
//! viewers, so that it can be replayed.

mod sampler;

use crate::limits::{OBSERVE_IDLE_INTERVAL, OBSERVE_SLOW_INTERVAL, OBSERVE_VIEW_INTERVAL};
use raftwerk_channels::history::StateRecord;
use raftwerk_channels::observe::{Audience, LatestState, Observer};
use raftwerk_channels::redaction::MarkerSearch;
use raftwerk_core::trace::{Cause, Event, Role};
use raftwerk_core::{Body, Index, LogId, Message, NodeId, Raft, Span, Term, Time, WriteSeq};
use raftwerk_kv::Store;
use raftwerk_wire::frame::Frame;
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::recording::{EventPriority, is_election, priority};
use raftwerk_wire::view::{EventView, MessageView, NodeView, RedactedSummary, SHOWN_ENTRIES};
use sampler::Sampler;
use std::collections::VecDeque;
use std::sync::Arc;

/// The maximum number of pending writes or applies whose cause is remembered.
const MAX_PENDING_CAUSES: usize = 64;

/// The serial number of a message that its sender's sampling has omitted. Others start at 1.
const OMITTED_SERIAL: u64 = 0;

/// Publishes one replica's trace events, messages and views (copies of its Raft state) to its
/// [`Observer`]. The observer keeps a history of them, and streams them to subscribers such as the
/// web UI.
pub struct Publisher {
    observer: Arc<Observer>,
    /// The audience at the start of this iteration.
    audience: Audience,
    sampler: Sampler,
    markers: MarkerSearch,
    /// The boot event and its ID, until the first subscriber gets it.
    boot_event: Option<(u64, Event)>,
    /// The serial number of the last message sent.
    last_serial: u64,
    /// Counts all events, including those that sampling omits. The first event has ID 1.
    last_event_id: u64,
    /// The input that produced the last published event. Consecutive events from one input are
    /// reported as a chain, in which each event causes the next.
    last_input: Option<Cause>,
    /// Writes that are not yet durable, each with the ID of the event that caused it.
    write_causes: VecDeque<(WriteSeq, u64)>,
    /// The last index of each batch of entries that is being applied, with the ID of the event that
    /// caused the batch.
    apply_causes: VecDeque<(Index, u64)>,
    /// How long after the last published state the next one is due, if there is anything to publish.
    view_delay: Option<Span>,
    last_view_at: Time,
    /// The last published state, in brief.
    published: Option<Summary>,
    /// The latest record, whose log entries the next one reuses.
    last_state: Option<Arc<StateRecord>>,
    /// Why this node is not admitted to the cluster, if it is not.
    admission_error: Option<String>,
}

/// The parts of a state whose changes a thin stream reports without waiting for its next sample.
#[derive(Clone, Copy, PartialEq)]
struct Summary {
    /// The supervisor routes requests by this.
    leadership: (Role, Term, Option<NodeId>),
    /// A killed node's recording ends with its last entry, commitIndex and lastApplied.
    last: LogId,
    commit: Index,
    applied: Index,
}

impl Summary {
    fn of(raft: &Raft) -> Summary {
        let view = raft.view();
        Summary {
            leadership: (view.role(), view.term(), view.leader()),
            last: view.last(),
            commit: view.commit(),
            applied: view.applied(),
        }
    }
}

impl Publisher {
    /// A publisher that has published nothing yet.
    #[must_use]
    pub fn new(observer: Arc<Observer>) -> Publisher {
        Publisher {
            observer,
            audience: Audience::Nobody,
            sampler: Sampler::default(),
            markers: MarkerSearch::default(),
            boot_event: None,
            last_serial: 0,
            last_event_id: 0,
            last_input: None,
            write_causes: VecDeque::new(),
            apply_causes: VecDeque::new(),
            view_delay: None,
            last_view_at: Time(0),
            published: None,
            last_state: None,
            admission_error: None,
        }
    }

    /// Enables the core's trace events, and publishes the events from its boot. The first event is
    /// also kept for the first subscriber, because it shows the node's initial term and log.
    pub fn on_boot(&mut self, raft: &mut Raft) {
        if let Some(index) = self.markers.in_log(raft) {
            self.observer.on_marker(index);
        }
        raft.listen(true);
        while let Some(event) = raft.poll_event() {
            let event_id = self.last_event_id + 1;
            self.boot_event
                .get_or_insert_with(|| (event_id, event.clone()));
            self.publish(event);
        }
    }

    /// Starts or stops publishing, depending on the audience.
    pub fn start_iteration(&mut self, now: Time) {
        self.sampler.advance(now);
        let audience = self.observer.audience(now);
        if audience != self.audience {
            self.audience = audience;
            // Causes are tracked only while there are viewers, so these would be incomplete.
            self.write_causes.clear();
            self.apply_causes.clear();
            self.view_delay = None;
            if let Some((id, boot_event)) = self.boot_event.take() {
                let cause = None;
                self.observer.push(event_report(id, cause, boot_event));
            }
        }
    }

    fn has_viewers(&self) -> bool {
        self.audience == Audience::Viewers
    }

    /// Copies the node's state for the event history and for the subscribers, whenever their next
    /// one is due. Then wakes the subscribers.
    pub fn end_iteration(&mut self, raft: &Raft, store: &Store, now: Time) {
        let in_log = self.markers.in_log(raft);
        if let Some(index) = in_log.max(self.markers.in_snapshot(store)) {
            self.observer.on_marker(index);
        }
        if self.observer.wants_state(now) {
            let state = self.state(raft, store, now);
            self.observer.record_state(state);
        }
        if self.audience == Audience::Nobody {
            return;
        }
        // If it is too early for another state, the event loop runs this replica again at
        // `view_due`.
        let summary = Summary::of(raft);
        self.view_delay = self.delay_for(summary, now);
        if now >= self.view_due() {
            self.view_delay = None;
            self.last_view_at = now;
            self.published = Some(summary);
            let state = if self.has_viewers() {
                let view = ReportKind::View(Box::new(self.view(raft, store, now)));
                LatestState::View(Arc::new(self.observer.unnumbered_report(view)))
            } else {
                LatestState::Record(self.state(raft, store, now))
            };
            self.observer.publish_state(state);
        }
        self.observer.announce();
    }

    /// How long after the last published state to publish the `current` one, if at all.
    fn delay_for(&self, current: Summary, now: Time) -> Option<Span> {
        let Some(published) = self.published.filter(|_| !self.has_viewers()) else {
            // Viewers see everything, so any iteration may have changed their state.
            return Some(match self.sampler.busy {
                true => OBSERVE_SLOW_INTERVAL,
                false => OBSERVE_VIEW_INTERVAL,
            });
        };
        if current == published {
            let is_old = now.since(self.last_view_at) >= OBSERVE_IDLE_INTERVAL;
            return is_old.then_some(OBSERVE_VIEW_INTERVAL);
        }
        // Report a new leader or a single write promptly, and collect a series of writes.
        let is_series = current.last.index.0 > published.last.index.0 + 1;
        Some(
            match is_series && current.leadership == published.leadership {
                true => OBSERVE_SLOW_INTERVAL,
                false => OBSERVE_VIEW_INTERVAL,
            },
        )
    }

    /// When the next state is to be published.
    #[must_use]
    pub fn view_due(&self) -> Time {
        self.view_delay
            .map_or(Time::NEVER, |delay| self.last_view_at + delay)
    }

    /// The whole state of the node, without describing its log entries.
    fn state(&mut self, raft: &Raft, store: &Store, now: Time) -> Arc<StateRecord> {
        let mut view = NodeView::of(raft, store, now.0, /* shown_entries */ 0);
        view.exclusion.clone_from(&self.admission_error);
        let tail = raft.view().tail(SHOWN_ENTRIES);
        let state = self.observer.state(view, &tail, self.last_state.as_deref());
        Arc::clone(self.last_state.insert(Arc::new(state)))
    }

    /// The whole state of the node.
    #[must_use]
    pub fn view(&self, raft: &Raft, store: &Store, now: Time) -> NodeView {
        let mut view = NodeView::of(raft, store, now.0, SHOWN_ENTRIES);
        view.exclusion.clone_from(&self.admission_error);
        let entries = raft.view().tail(SHOWN_ENTRIES);
        for (shown, entry) in view.log.entries.iter_mut().zip(&entries) {
            shown.redacted = Some(Box::new(RedactedSummary::from(entry)));
        }
        view
    }

    /// Records why the node is not admitted to the cluster. `None` if it is.
    pub fn set_admission_error(&mut self, reason: Option<String>) {
        self.admission_error = reason;
    }

    /// Must be called before each input to the core, so that the input's first event is not
    /// reported as caused by the previous input's last event.
    pub fn begin_input(&mut self) {
        self.last_input = None;
    }

    /// Starts recording everything, as for an election, because a peer has probably stopped. If
    /// that peer was the leader, the recording of the election then begins with the failure.
    pub fn on_peer_stopped(&mut self) {
        self.sampler.on_election();
    }

    /// Publishes a trace event, with the ID of the event that caused it. A routine event may be
    /// omitted by sampling.
    pub fn publish(&mut self, event: Event) {
        if is_election(&event.kind) {
            self.sampler.on_election();
        }
        self.last_event_id += 1;
        if priority(&event.kind) == EventPriority::Routine
            && !self.sampler.should_record(self.has_viewers())
        {
            // The next event must not name this omitted one as its cause.
            self.last_input = None;
            return;
        }
        // `event.cause` is the input to the core that produced the event. If the same input
        // produced the previous event, that event is reported as the cause of this one.
        let causing_event_id = if self.last_input == Some(event.cause) {
            // `last_event_id` is already the ID of this event.
            Some(self.last_event_id - 1)
        } else {
            self.causing_event(event.cause)
        };
        self.last_input = Some(event.cause);
        self.record(event_report(self.last_event_id, causing_event_id, event));
    }

    /// Adds a report to the event history, and publishes it if there are subscribers.
    /// `build_report` receives the report's number in the subscribers' stream.
    fn record(&self, build_report: impl FnOnce(u64) -> ReportKind) {
        if self.audience != Audience::Nobody {
            self.observer.push_and_record(build_report);
        } else {
            let not_in_stream = 0;
            self.observer.record(build_report(not_in_stream));
        }
    }

    /// The ID of the event that started the write or apply that has now completed.
    fn causing_event(&self, cause: Cause) -> Option<u64> {
        match cause {
            Cause::Disk(seq) => self
                .write_causes
                .iter()
                .find(|(write_seq, _)| *write_seq == seq)
                .map(|(_, event_id)| *event_id),
            Cause::Applied(index) => self
                .apply_causes
                .iter()
                .find(|(applied_to, _)| *applied_to == index)
                .map(|(_, event_id)| *event_id),
            _ => None,
        }
    }

    /// Whether there is a latest event, and viewers still get routine events in this period.
    fn is_tracking_causes(&self) -> bool {
        self.has_viewers() && self.sampler.has_capacity() && self.last_event_id > 0
    }

    /// Remembers the latest event as the cause of a write that was just passed to the disk.
    pub fn on_write(&mut self, seq: WriteSeq) {
        if self.is_tracking_causes() {
            push_bounded(&mut self.write_causes, (seq, self.last_event_id));
        }
    }

    /// Remembers the latest event as the cause of applying the entries up to index `to`.
    pub fn on_apply(&mut self, to: Index) {
        if self.is_tracking_causes() {
            push_bounded(&mut self.apply_causes, (to, self.last_event_id));
        }
    }

    /// Records an outgoing message, unless sampling omits it.
    ///
    /// Returns a serial number to send with the message. The receiving node records the same
    /// number, so that a viewer can match the two records.
    pub fn on_send(&mut self, message: &Message) -> u64 {
        // With viewers, routine messages (appends and reads) are sampled, and all others are
        // recorded. Without viewers, the sample holds only the messages around an election.
        let is_in_sample = self.sampler.should_record(self.has_viewers());
        let is_recorded = is_in_sample || (self.has_viewers() && !is_routine(&message.body));
        // `OMITTED_SERIAL` tells the receiver not to record the message either. A node without
        // viewers never sends that value, because the receiver's viewers need the message.
        if self.has_viewers() && !is_recorded {
            return OMITTED_SERIAL;
        }
        self.last_serial += 1;
        let serial = self.last_serial;
        let to = message.to.0;
        if is_recorded {
            // Only viewers get the message's field list. A later replay needs just an outline.
            let content = if self.has_viewers() {
                MessageView::from(message).with_redacted_fields(message)
            } else {
                MessageView::outline(message)
            };
            self.record(|_| ReportKind::Sent {
                serial,
                to,
                content,
            });
        }
        serial
    }

    /// Records an incoming message, unless its sender's sampling omitted it.
    pub fn on_receive(&mut self, frame: &Frame) {
        // Elections are recorded in full. A vote request arrives before any of this node's own
        // election events, so the request itself must suspend sampling.
        if matches!(frame.message.body, Body::PreVote { .. } | Body::Vote { .. }) {
            self.sampler.on_election();
        }
        // The sender has already sampled its messages, so a node with viewers records all that
        // were kept. A node without viewers records only those around an election.
        let is_kept_by_sender = frame.serial != OMITTED_SERIAL;
        if is_kept_by_sender
            && (self.has_viewers() || self.sampler.should_record(self.has_viewers()))
        {
            let serial = frame.serial;
            let from = frame.message.from.0;
            let boot = frame.boot;
            self.record(|_| ReportKind::Received { serial, from, boot });
        }
    }
}

/// Returns a function that builds an event's report, given the report's number in the subscribers'
/// stream (`step`). `cause` is the ID of the event that caused this one.
fn event_report(id: u64, cause: Option<u64>, event: Event) -> impl FnOnce(u64) -> ReportKind {
    move |step| {
        ReportKind::Event(Box::new(EventView {
            id,
            step,
            cause,
            event,
        }))
    }
}

/// Whether the number of such messages grows with the load.
fn is_routine(body: &Body) -> bool {
    matches!(
        body,
        Body::Append { .. }
            | Body::AppendReply { .. }
            | Body::ReadIndex { .. }
            | Body::ReadIndexReply { .. }
            | Body::ReadMark { .. }
            | Body::ReadMarkReply { .. }
    )
}

/// Remembers a cause, and forgets the oldest one if there are too many.
fn push_bounded<T>(causes: &mut VecDeque<T>, cause: T) {
    if causes.len() >= MAX_PENDING_CAUSES {
        causes.pop_front();
    }
    causes.push_back(cause);
}
