//! Publishes what the event loop does: events with their causes, messages, views.
//!
//! Without subscribers, only significant events are recorded (see `raftwerk_channels::history`).
//! Causes are linked as far as this node knows them: the events of one input form a chain, and a
//! report from the disk or the state machine is linked to the last event before that write or
//! apply. A message's cause is on another node, and is identified by the serial and boot ID in
//! `Received`. The first subscriber also gets the boot event, with its original time and state.
//!
//! A busy node samples its routine events and messages (`sampler`), and reports all others. A
//! message that its sender omits has serial 0, so that its receiver omits it too. An omitted event
//! still uses up an ID, which reveals the gap. Nothing is omitted around an election, even without
//! subscribers, so that it can be replayed.

mod sampler;

use crate::limits::OBSERVE_VIEW_INTERVAL;
use raftwerk_channels::observe::Observer;
use raftwerk_core::trace::{Cause, Event};
use raftwerk_core::{Body, Index, Message, Raft, Span, Time, WriteSeq};
use raftwerk_kv::Store;
use raftwerk_wire::frame::Frame;
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::recording::{EventPriority, is_election, priority};
use raftwerk_wire::view::{EventView, MessageView, NodeView, SHOWN_ENTRIES};
use sampler::Sampler;
use std::collections::VecDeque;
use std::sync::Arc;

/// The maximum number of pending writes or applies whose cause is remembered.
const MAX_PENDING_CAUSES: usize = 64;

/// Publishes one replica's trace events, messages and views (copies of its Raft state) to its
/// [`Observer`]. The observer keeps a history of them, and streams them to subscribers such as the
/// web UI.
pub struct Publisher {
    observer: Arc<Observer>,
    /// Whether the node had subscribers at the start of this iteration.
    is_observed: bool,
    sampler: Sampler,
    /// The boot event and its ID, until the first subscriber gets it.
    boot_event: Option<(u64, Event)>,
    /// The serial number of the last message sent.
    serial: u64,
    /// Counts all events, including those that sampling omits. The first event has ID 1.
    last_event_id: u64,
    /// The cause of the last published event. If the next event has the same cause, both come from
    /// the same input, and the next event is reported as caused by the last.
    last_cause: Option<Cause>,
    /// Writes that are not yet durable, each with the ID of the event that caused it.
    writes: VecDeque<(WriteSeq, u64)>,
    /// The last index of each batch of entries that is being applied, with the ID of the event that
    /// caused the batch.
    applies: VecDeque<(Index, u64)>,
    /// Whether the state may have changed since the last published view.
    has_state_changed: bool,
    last_view: Time,
    /// Why this node is not admitted to the cluster, if it is not.
    admission_error: Option<String>,
}

impl Publisher {
    /// A publisher that has published nothing yet.
    #[must_use]
    pub fn new(observer: Arc<Observer>) -> Publisher {
        Publisher {
            observer,
            is_observed: false,
            sampler: Sampler::default(),
            boot_event: None,
            serial: 0,
            last_event_id: 0,
            last_cause: None,
            writes: VecDeque::new(),
            applies: VecDeque::new(),
            has_state_changed: false,
            last_view: Time(0),
            admission_error: None,
        }
    }

    /// Enables the core's trace events, and publishes those from its boot. The first of them is
    /// also kept for the first subscriber, because it shows the term and log that the node started
    /// with.
    pub fn booted(&mut self, raft: &mut Raft) {
        raft.listen(true);
        while let Some(event) = raft.poll_event() {
            self.boot_event
                .get_or_insert_with(|| (self.last_event_id + 1, event.clone()));
            self.publish(event);
        }
    }

    /// Starts or stops publishing, depending on whether there are subscribers.
    pub fn start_iteration(&mut self, now: Time) {
        self.sampler.advance(now);
        let is_observed = self.observer.is_observed(now);
        if is_observed != self.is_observed {
            self.is_observed = is_observed;
            // Causes are tracked only while there are subscribers, so these would be incomplete.
            self.writes.clear();
            self.applies.clear();
            if is_observed && let Some((id, boot_event)) = self.boot_event.take() {
                let cause = None;
                self.observer.push(event_report(id, cause, boot_event));
            }
        }
    }

    /// Captures the node's state (a view) for the event history if that needs one, and for
    /// subscribers if one is due. Then wakes the subscribers.
    pub fn end_iteration(&mut self, raft: &Raft, store: &Store, now: Time) {
        if self.observer.wants_state(now) {
            let view = Box::new(self.view(raft, store, now));
            self.observer.record(ReportKind::View(view));
        }
        if !self.is_observed {
            return;
        }
        // Any iteration may have changed the state. If it is too early for another view, the flag
        // stays set, and `view_due` makes the event loop come back for it.
        self.has_state_changed = true;
        if now >= self.view_due() {
            self.has_state_changed = false;
            self.last_view = now;
            self.observer
                .publish_view(ReportKind::View(Box::new(self.view(raft, store, now))));
        }
        self.observer.announce();
    }

    /// When the next view is to be published.
    #[must_use]
    pub fn view_due(&self) -> Time {
        if !self.is_observed || !self.has_state_changed {
            return Time::NEVER;
        }
        let interval = u64::try_from(OBSERVE_VIEW_INTERVAL.as_micros()).unwrap_or(u64::MAX);
        // A busy node publishes views less often.
        let slowdown = if self.sampler.busy { 4 } else { 1 };
        self.last_view + Span(slowdown * interval)
    }

    /// The whole state of the node.
    #[must_use]
    pub fn view(&self, raft: &Raft, store: &Store, now: Time) -> NodeView {
        NodeView {
            exclusion: self.admission_error.clone(),
            ..NodeView::of(raft, store, now.0, SHOWN_ENTRIES)
        }
    }

    /// Records why the node is not admitted to the cluster. `None` if it is.
    pub fn set_admission_error(&mut self, reason: Option<String>) {
        self.admission_error = reason;
    }

    /// Must be called before each input to the core, so that the input's first event is not
    /// reported as caused by the previous input's last event.
    pub fn begin_input(&mut self) {
        self.last_cause = None;
    }

    /// Suspends sampling for a while, because a peer has probably stopped. If that peer was the
    /// leader, an election follows, and its recording then also shows how long the detection took.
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
            && !self.sampler.should_record(self.is_observed)
        {
            self.last_cause = None;
            return;
        }
        // Events with the same cause come from one input, so each is linked to its predecessor.
        let causing_event_id = if self.last_cause == Some(event.cause) {
            Some(self.last_event_id - 1)
        } else {
            self.causing_event(event.cause)
        };
        self.last_cause = Some(event.cause);
        self.record(event_report(self.last_event_id, causing_event_id, event));
    }

    /// Adds a report to the event history, and publishes it if there are subscribers. `report`
    /// receives the report's number in the subscribers' stream, or 0 if there are none.
    fn record(&self, report: impl FnOnce(u64) -> ReportKind) {
        if self.is_observed {
            self.observer.push_and_record(report);
        } else {
            self.observer.record(report(0));
        }
    }

    /// The ID of the event that started the write or apply that has now completed.
    fn causing_event(&self, cause: Cause) -> Option<u64> {
        match cause {
            Cause::Disk(seq) => self
                .writes
                .iter()
                .find(|(write_seq, _)| *write_seq == seq)
                .map(|(_, event_id)| *event_id),
            Cause::Applied(index) => self
                .applies
                .iter()
                .find(|(applied_to, _)| *applied_to == index)
                .map(|(_, event_id)| *event_id),
            _ => None,
        }
    }

    /// Remembers the latest event as the cause of a write that was just passed to the disk.
    pub fn on_write(&mut self, seq: WriteSeq) {
        if self.is_observed && self.sampler.has_capacity() && self.last_event_id > 0 {
            push_bounded(&mut self.writes, (seq, self.last_event_id));
        }
    }

    /// Remembers the latest event as the cause of applying the entries up to index `to`.
    pub fn on_apply(&mut self, to: Index) {
        if self.is_observed && self.sampler.has_capacity() && self.last_event_id > 0 {
            push_bounded(&mut self.applies, (to, self.last_event_id));
        }
    }

    /// Records an outgoing message, unless sampling omits it.
    ///
    /// Returns a serial number to send with the message. The receiving node records the same
    /// number, so that a viewer can match the two records. The number 0 asks the receiving node not
    /// to record the message.
    pub fn sent(&mut self, message: &Message) -> u64 {
        // Subscribers see a sample of the routine messages (appends and reads), and all others.
        let is_in_sample = self.sampler.should_record(self.is_observed);
        let is_recorded = is_in_sample || (self.is_observed && !is_routine(&message.body));
        // Only a node with subscribers returns 0. A node without any records almost nothing, but
        // the receiving node may have subscribers of its own that want to see the message.
        if self.is_observed && !is_recorded {
            return 0;
        }
        self.serial += 1;
        let serial = self.serial;
        let to = message.to.0;
        if is_recorded {
            // For the history alone, an outline of the message is enough.
            let content = if self.is_observed {
                MessageView::from(message)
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

    /// Records an incoming message, unless its sender's sampling omitted it and gave it serial 0.
    pub fn received(&mut self, frame: &Frame) {
        // Elections are recorded in full. A vote request arrives before any of this node's own
        // election events, so the request itself must suspend sampling.
        if matches!(frame.message.body, Body::PreVote { .. } | Body::Vote { .. }) {
            self.sampler.on_election();
        }
        // With subscribers, record every message that the sender's sampling has kept. Without
        // subscribers, the sampler selects only the messages around an election.
        let is_kept_by_sender = frame.serial > 0;
        if is_kept_by_sender && (self.is_observed || self.sampler.should_record(self.is_observed)) {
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
