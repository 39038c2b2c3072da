//! Messages between live nodes: those in flight now, and a few minutes of history for seeking.
//!
//! A leader sends twenty heartbeats a second, and thousands of appends under load, so each link
//! shows one message of each kind per `SAMPLE_INTERVAL`. Real latency can be far below one frame,
//! so a message is animated for [`TRAVEL_TIME`], and a reply is delayed until its request has visibly
//! arrived. An idle cluster shows fewer heartbeats still, so that the page rests between them.
//!
//! The sender reports the departure and the receiver the arrival, on separate streams and in either
//! order. Links are FIFO, so an arrival also confirms all earlier messages. An unconfirmed message
//! disappears after [`UNCONFIRMED_TIMEOUT`]. The history is bounded by count and by bytes, and evicts the
//! oldest.

use raftwerk_wire::view::{ClusterView, InFlightMessage, MessageView};
use std::collections::VecDeque;

/// The minimum time for which a message is shown, in microseconds.
pub const TRAVEL_TIME: u64 = 360_000;
/// How long an unconfirmed message is shown, in microseconds.
pub const UNCONFIRMED_TIMEOUT: u64 = 1_000_000;
/// Slightly less than a second, the interval at which nodes sample each kind of message. In
/// microseconds.
const SAMPLE_INTERVAL: u64 = 750_000;
/// An idle cluster shows every third round of the sampled heartbeats. In microseconds.
const IDLE_ROUND_INTERVAL: u64 = 2_000_000 + SAMPLE_INTERVAL;
/// A cluster is idle once it has only exchanged heartbeats for this long, in microseconds.
const IDLE_AFTER: u64 = 2_000_000;
/// The longest that a message can be visible after its report, in microseconds.
const MAX_VISIBLE: u64 = UNCONFIRMED_TIMEOUT + TRAVEL_TIME;
/// Limits on the retained messages.
const MAX_MESSAGES: usize = 30_000;
const MAX_BYTES: usize = 8 << 20;
/// The number of links whose last arrival is remembered.
const MAX_LINKS: usize = 256;

/// A message's ID: the FNV-1a hash of its sender, the sender's boot ID and its serial number.
#[must_use]
pub fn flight_id(from: u64, boot: u64, serial: u64) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in [from, boot, serial]
        .iter()
        .flat_map(|part| part.to_le_bytes())
    {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash
}

/// A directed link, within one incarnation of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The sender.
    pub from: u64,
    /// The sender's boot ID.
    pub boot: u64,
    /// The receiver.
    pub to: u64,
}

struct Record {
    /// When it was reported.
    at: u64,
    link: Link,
    serial: u64,
    flight: InFlightMessage,
}

/// The messages in the order of their reports. Callers must pass non-decreasing times.
#[derive(Default)]
pub struct Flights {
    list: VecDeque<Record>,
    bytes: usize,
    /// The history is complete from this time on.
    complete_from: u64,
    /// The serial number of the last arrival on each link.
    last_arrivals: Vec<(Link, u64)>,
    /// The cluster counts as idle from this time on.
    idle_from: u64,
    /// When the last round of heartbeats began that an idle cluster shows.
    round_started_at: u64,
}

impl Flights {
    /// Whether to show a message that was just sent. A round of heartbeats and its responses are
    /// shown or skipped together.
    pub fn admit(&mut self, now: u64, content: &MessageView) -> bool {
        let is_heartbeat = content.kind.starts_with("Append")
            && content.entries == 0
            && content.accepted != Some(false);
        if !is_heartbeat {
            if !is_read(content) {
                self.idle_from = now + IDLE_AFTER;
            }
            return true;
        }
        if now >= self.round_started_at + IDLE_ROUND_INTERVAL {
            self.round_started_at = now;
        }
        now < self.idle_from || now < self.round_started_at + SAMPLE_INTERVAL
    }

    /// Records a sent message. It is skipped if a similar message was just sent on the same link,
    /// because a busy cluster sends far more messages than can be animated.
    pub fn sent(&mut self, now: u64, link: Link, serial: u64, content: MessageView) {
        let recent = self.list.iter().rev();
        let mut recent =
            recent.take_while(|record| now.saturating_sub(record.at) < SAMPLE_INTERVAL);
        if recent.any(|record| record.link == link && supersedes(&record.flight.content, &content))
        {
            return;
        }
        // A reply's animation starts once the animation of its request has ended.
        let sent = if content.reply {
            now + TRAVEL_TIME
        } else {
            now
        };
        // The nodes report independently, so the receiver's report may have come first.
        let mut arrivals = self.last_arrivals.iter();
        let has_arrived =
            arrivals.any(|(other, last_serial)| *other == link && *last_serial >= serial);
        let flight = InFlightMessage {
            id: flight_id(link.from, link.boot, serial),
            from: link.from,
            to: link.to,
            sent,
            due: has_arrived.then_some(sent + TRAVEL_TIME),
            held: false,
            lost: false,
            content,
        };
        self.bytes += estimated_size(&flight);
        self.list.push_back(Record {
            at: now,
            link,
            serial,
            flight,
        });
        while self.list.len() > MAX_MESSAGES || self.bytes > MAX_BYTES {
            self.drop_oldest();
        }
    }

    /// Records that message `serial` has arrived. Earlier messages on the link count as arrived
    /// too. Each of them gets a `due` time, at which its animation ends.
    pub fn received(&mut self, now: u64, link: Link, serial: u64) {
        self.last_arrivals.retain(|(other, _)| *other != link);
        if self.last_arrivals.len() >= MAX_LINKS {
            self.last_arrivals.remove(0);
        }
        self.last_arrivals.push((link, serial));
        for record in self
            .recent(now, link)
            .filter(|record| record.serial <= serial)
        {
            let due = now.max(record.flight.sent + TRAVEL_TIME);
            record.flight.due.get_or_insert(due);
        }
    }

    /// Records that the sender dropped a message instead of sending it.
    pub fn dropped(&mut self, now: u64, link: Link, serial: u64) {
        self.idle_from = now + IDLE_AFTER;
        if let Some(record) = self
            .recent(now, link)
            .find(|record| record.serial == serial)
        {
            record.flight.lost = true;
            record.flight.due = Some(record.flight.sent + TRAVEL_TIME);
        }
    }

    fn recent(&mut self, now: u64, link: Link) -> impl Iterator<Item = &mut Record> {
        let newest = self.list.iter_mut().rev();
        let recent =
            newest.take_while(move |record| now.saturating_sub(record.at) < UNCONFIRMED_TIMEOUT);
        recent.filter(move |record| record.link == link)
    }

    /// The messages visible at `now`, including replies whose animation has not started.
    #[must_use]
    pub fn list(&self, now: u64) -> Vec<InFlightMessage> {
        let oldest = now.saturating_sub(MAX_VISIBLE);
        let first = self.list.partition_point(|record| record.at < oldest);
        let later = self.list.partition_point(|record| record.at <= now);
        self.list
            .range(first.min(later)..later)
            .filter(|record| now <= record.flight.due.unwrap_or(record.at + UNCONFIRMED_TIMEOUT))
            .map(|record| record.flight.clone())
            .collect()
    }

    /// Discards the messages reported before `before`.
    pub fn evict_before(&mut self, before: u64) {
        while self.list.front().is_some_and(|record| record.at < before) {
            self.drop_oldest();
        }
    }

    /// The time from which the history is complete.
    #[must_use]
    pub fn complete_from(&self) -> u64 {
        self.complete_from
    }

    fn drop_oldest(&mut self) {
        if let Some(evicted) = self.list.pop_front() {
            self.bytes -= estimated_size(&evicted.flight);
            // Views are incomplete for as long as the evicted message could have been visible.
            self.complete_from = evicted.at + MAX_VISIBLE;
        }
    }
}

/// Hides ReadIndex messages, except during the user's own read. Nodes also read for their own
/// purposes, which would make an idle cluster look busy.
pub fn hide_background_reads(view: &mut ClusterView) {
    let clients = view.clients.iter();
    let mut operations = clients.flat_map(|client| client.done.iter().chain(&client.current));
    let is_reading = operations.any(|op| {
        op.mode.is_some() && op.ended.is_none_or(|ended| view.now <= ended + MAX_VISIBLE)
    });
    view.flights
        .retain(|flight| is_reading || !is_read(&flight.content));
}

fn is_read(content: &MessageView) -> bool {
    content.kind.starts_with("ReadIndex")
}

/// Whether `shown` makes `new` redundant. An append with entries can represent a heartbeat, but a
/// heartbeat must not hide a write.
fn supersedes(shown: &MessageView, new: &MessageView) -> bool {
    (&shown.kind, shown.term, shown.accepted) == (&new.kind, new.term, new.accepted)
        && (shown.entries > 0 || new.entries == 0)
}

/// A message's approximate memory use in bytes.
fn estimated_size(flight: &InFlightMessage) -> usize {
    let fields = flight.content.fields.iter();
    let fields: usize = fields
        .map(|(name, value)| 2 * size_of::<String>() + name.len() + value.len())
        .sum();
    size_of::<Record>() + flight.content.kind.len() + fields
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: Link = Link {
        from: 1,
        boot: 5,
        to: 2,
    };

    /// An AppendEntries request. With no entries, it is a heartbeat.
    fn append(term: u64, entries: usize) -> MessageView {
        MessageView {
            kind: "Append".into(),
            term,
            reply: false,
            accepted: None,
            entries,
            ..MessageView::default()
        }
    }

    #[test]
    fn message_is_shown_for_the_minimum_time() {
        let mut flights = Flights::default();
        flights.sent(1_000, LINK, 7, append(1, 0));
        // Message 7 is not confirmed by an earlier message, or by one from another incarnation.
        flights.received(1_200, LINK, 6);
        flights.received(1_200, Link { boot: 6, ..LINK }, 7);
        assert_eq!(flights.list(1_200)[0].due, None, "not confirmed yet");
        // The arrival of the later message 9 confirms it.
        flights.received(1_500, LINK, 9);
        assert_eq!(flights.list(1_500)[0].due, Some(1_000 + TRAVEL_TIME));
        assert!(flights.list(999).is_empty(), "not sent yet");
        assert!(flights.list(1_000 + TRAVEL_TIME + 1).is_empty());
    }

    #[test]
    fn arrival_may_be_reported_before_departure() {
        let mut flights = Flights::default();
        flights.received(900, LINK, 7);
        flights.sent(1_000, LINK, 7, append(1, 0));
        assert_eq!(flights.list(1_000)[0].due, Some(1_000 + TRAVEL_TIME));
    }

    #[test]
    fn unconfirmed_message_expires_and_dropped_message_is_lost() {
        let mut flights = Flights::default();
        let other = Link { to: 3, ..LINK };
        flights.sent(0, LINK, 1, append(1, 0));
        flights.sent(0, other, 2, append(1, 0));
        flights.dropped(0, other, 2);
        assert!(flights.list(10)[1].lost);
        assert_eq!(flights.list(UNCONFIRMED_TIMEOUT + 1).len(), 0);
    }

    #[test]
    fn heartbeats_are_sampled_without_hiding_writes() {
        let mut flights = Flights::default();
        for serial in 0..10_000 {
            flights.sent(serial, LINK, serial, append(1, 0));
        }
        flights.sent(10_000, LINK, 10_000, append(1, 1));
        flights.sent(10_001, LINK, 10_001, append(1, 9));
        let shown = flights.list(10_001);
        let entries: Vec<usize> = shown.iter().map(|record| record.content.entries).collect();
        // One heartbeat and the first write represent all of these messages.
        assert_eq!(entries, [0, 1]);
    }

    #[test]
    fn an_idle_cluster_shows_only_heartbeats() {
        let mut flights = Flights::default();
        for (serial, kind) in (0..).zip(["ReadIndex", "Append", "ReadIndexReply"]) {
            let kind = kind.to_string();
            flights.sent(
                0,
                LINK,
                serial,
                MessageView {
                    kind,
                    ..append(1, 0)
                },
            );
        }
        let mut view = ClusterView {
            flights: flights.list(1),
            ..ClusterView::default()
        };
        hide_background_reads(&mut view);
        assert!(
            view.flights
                .iter()
                .map(|flight| &flight.content.kind)
                .eq(["Append"])
        );
    }

    #[test]
    fn heartbeat_rounds_are_skipped_only_while_idle() {
        const SECOND: u64 = 1_000_000;
        let of_kind = |kind: &str| MessageView {
            kind: kind.into(),
            ..append(1, 0)
        };
        let shown_rounds = |flights: &mut Flights, seconds: std::ops::Range<u64>| {
            Vec::from_iter(seconds.filter(|second| {
                let now = second * SECOND;
                assert!(flights.admit(now, &of_kind("ReadIndex")));
                let is_shown = flights.admit(now, &append(1, 0));
                assert_eq!(
                    flights.admit(now + 200_000, &of_kind("AppendReply")),
                    is_shown
                );
                is_shown
            }))
        };
        let mut flights = Flights::default();
        assert_eq!(shown_rounds(&mut flights, 0..7), [0, 3, 6]);
        assert!(flights.admit(7 * SECOND, &append(1, 1)));
        assert_eq!(shown_rounds(&mut flights, 7..13), [7, 8, 9, 12]);
        flights.dropped(13 * SECOND, LINK, 1);
        assert_eq!(shown_rounds(&mut flights, 13..18), [13, 14, 15]);
    }

    #[test]
    fn memory_is_bounded() {
        let mut flights = Flights::default();
        let count = 2 * MAX_MESSAGES as u64;
        // The messages are far enough apart that none is skipped. Each arrival has a new boot ID,
        // and so counts as a new link in `last_arrivals`.
        for id in 0..count {
            flights.sent(id * SAMPLE_INTERVAL, LINK, id, append(1, 0));
            flights.received(id * SAMPLE_INTERVAL, Link { boot: id, ..LINK }, id);
        }
        assert!(flights.list.len() <= MAX_MESSAGES && flights.bytes <= MAX_BYTES);
        assert!(flights.last_arrivals.len() <= MAX_LINKS);
        assert!(
            flights.complete_from() > MAX_MESSAGES as u64 * SAMPLE_INTERVAL,
            "the history is incomplete where messages were evicted"
        );
        flights.evict_before(count * SAMPLE_INTERVAL);
        assert!(flights.list.is_empty() && flights.bytes == 0);
    }

    #[test]
    fn link_in_use_outlives_many_restarts_of_another_node() {
        let mut flights = Flights::default();
        let count = 2 * MAX_LINKS as u64;
        for boot in 0..count {
            if boot % 100 == 0 {
                flights.received(0, LINK, boot);
            }
            flights.received(
                0,
                Link {
                    from: 3,
                    boot,
                    to: 2,
                },
                0,
            );
        }
        assert_eq!(flights.last_arrivals.len(), MAX_LINKS);
        flights.sent(0, LINK, 0, append(1, 1));
        assert!(
            flights.list(0)[0].due.is_some(),
            "it is known to have arrived"
        );
    }
}
