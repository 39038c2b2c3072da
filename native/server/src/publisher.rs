//! Publishes what the event loop does: events with their causes, messages, views.
//!
//! While nobody is watching, only what matters is kept for those who come later (see `past`), and
//! the rest of the trace is dropped at once. Causes are linked as far as this node knows them:
//! events of one input follow each other, and a report of the disk or the state machine is linked to
//! the last event before the write or the apply. The cause of a message is on another node: serial
//! and boot in `Received` name it. The first observer gets the start event, too, with its
//! original time and state.
//!
//! A busy node reports only samples of its routine (`sampler`), and everything else. A message
//! that its sender leaves out has the number 0, so that its receiver leaves it out, too. Events that are
//! left out still use up an ID, which reveals the gap. Around an election nothing is left out, whether or
//! not the node is watched, so that it can be replayed.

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

/// Links kept for reports that have not come yet; more are forgotten, oldest first.
const LINKS: usize = 64;

/// See the module.
pub struct Publisher {
    observer: Arc<Observer>,
    on: bool,
    sampler: Sampler,
    /// The start event and its ID, until it is published.
    start: Option<(u64, Event)>,
    /// Number of the last message sent, watched or not.
    serial: u64,
    /// ID of the last event, published or not.
    event: u64,
    /// Cause of the last published event, so that events of one input are chained.
    last_cause: Option<Cause>,
    writes: VecDeque<(WriteSeq, u64)>,
    applies: VecDeque<(Index, u64)>,
    changed: bool,
    last_view: Time,
    /// Why this node takes no part in the cluster, in words.
    outside: Option<String>,
}

impl Publisher {
    /// A publisher that has published nothing yet.
    #[must_use]
    pub fn new(observer: Arc<Observer>) -> Publisher {
        Publisher {
            observer,
            on: false,
            sampler: Sampler::default(),
            start: None,
            serial: 0,
            event: 0,
            last_cause: None,
            writes: VecDeque::new(),
            applies: VecDeque::new(),
            changed: false,
            last_view: Time(0),
            outside: None,
        }
    }

    /// Records the start event before the first turn, since term and log change later.
    pub fn booted(&mut self, raft: &mut Raft) {
        raft.listen(true);
        while let Some(event) = raft.poll_event() {
            self.start
                .get_or_insert_with(|| (self.event + 1, event.clone()));
            self.publish(event);
        }
    }

    /// Begins to publish when somebody watches, and stops when nobody does.
    pub fn start_iteration(&mut self, now: Time) {
        self.sampler.advance(now);
        let on = self.observer.is_observed(now);
        if on != self.on {
            self.on = on;
            self.writes.clear();
            self.applies.clear();
            if on && let Some((id, start)) = self.start.take() {
                self.observer.push(event_report(id, None, start));
            }
        }
    }

    /// Keeps and publishes a view if it is time, and wakes subscribers.
    pub fn end_iteration(&mut self, raft: &Raft, store: &Store, now: Time) {
        if self.observer.wants_state(now) {
            let view = Box::new(self.view(raft, store, now));
            self.observer.record(ReportKind::View(view));
        }
        if !self.on {
            return;
        }
        self.changed = true;
        if now >= self.view_due() {
            self.changed = false;
            self.last_view = now;
            self.observer
                .publish_view(ReportKind::View(Box::new(self.view(raft, store, now))));
        }
        self.observer.announce();
    }

    /// When the next view is to be published.
    #[must_use]
    pub fn view_due(&self) -> Time {
        if !self.on || !self.changed {
            return Time::NEVER;
        }
        let pause = u64::try_from(OBSERVE_VIEW_INTERVAL.as_micros()).unwrap_or(u64::MAX);
        self.last_view + Span(if self.sampler.busy { 4 * pause } else { pause })
    }

    /// The whole state of the node.
    #[must_use]
    pub fn view(&self, raft: &Raft, store: &Store, now: Time) -> NodeView {
        NodeView {
            outside: self.outside.clone(),
            ..NodeView::of(raft, store, now.0, SHOWN_ENTRIES)
        }
    }

    /// Records why the node takes no part in the cluster; `None`: it does.
    pub fn set_admission_error(&mut self, why: Option<String>) {
        self.outside = why;
    }

    /// Call this before each input: its events are not caused by those of the previous one.
    pub fn input(&mut self) {
        self.last_cause = None;
    }

    /// Starts recording in full, because a peer has probably stopped. If it was the leader, a replay
    /// measures the detection time from the probe that this node sends next.
    pub fn on_peer_stopped(&mut self) {
        self.sampler.note_election();
    }

    /// Publishes a trace event.
    pub fn publish(&mut self, event: Event) {
        if is_election(&event.kind) {
            self.sampler.note_election();
        }
        self.event += 1;
        if priority(&event.kind) == EventPriority::Routine && !self.sampler.take(self.on) {
            self.last_cause = None;
            return;
        }
        let cause = if self.last_cause == Some(event.cause) {
            Some(self.event - 1)
        } else {
            self.linked(event.cause)
        };
        self.last_cause = Some(event.cause);
        self.record(event_report(self.event, cause, event));
    }

    /// Keeps a report, and publishes it if the node is watched.
    fn record(&self, report: impl FnOnce(u64) -> ReportKind) {
        if self.on {
            self.observer.push_and_keep(report);
        } else {
            self.observer.record(report(0));
        }
    }

    /// The event that led to a report.
    fn linked(&self, cause: Cause) -> Option<u64> {
        match cause {
            Cause::Disk(seq) => self
                .writes
                .iter()
                .find(|(at, _)| *at == seq)
                .map(|(_, event)| *event),
            Cause::Applied(index) => self
                .applies
                .iter()
                .find(|(at, _)| *at == index)
                .map(|(_, event)| *event),
            _ => None,
        }
    }

    /// A write was passed to the disk.
    pub fn wrote(&mut self, seq: WriteSeq) {
        if self.on && self.sampler.is_open() && self.event > 0 {
            bounded(&mut self.writes, (seq, self.event));
        }
    }

    /// Entries were passed to the state machine.
    pub fn applying(&mut self, to: Index) {
        if self.on && self.sampler.is_open() && self.event > 0 {
            bounded(&mut self.applies, (to, self.event));
        }
    }

    /// A message leaves; returns its number.
    pub fn sent(&mut self, message: &Message) -> u64 {
        let is_recorded = self.sampler.take(self.on) || self.on && !is_routine(&message.body);
        if self.on && !is_recorded {
            return 0;
        }
        self.serial += 1;
        let (serial, to) = (self.serial, message.to.0);
        if is_recorded {
            let content = if self.on {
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

    /// A message arrived.
    pub fn received(&mut self, frame: &Frame) {
        // The events of the election only follow its first message.
        if matches!(frame.message.body, Body::PreVote { .. } | Body::Vote { .. }) {
            self.sampler.note_election();
        }
        if frame.serial > 0 && (self.on || self.sampler.take(false)) {
            let (serial, from, boot) = (frame.serial, frame.message.from.0, frame.boot);
            self.record(|_| ReportKind::Received { serial, from, boot });
        }
    }
}

/// Builds an event's report from its number in the stream.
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

fn bounded<T>(links: &mut VecDeque<T>, link: T) {
    if links.len() >= LINKS {
        links.pop_front();
    }
    links.push_back(link);
}
