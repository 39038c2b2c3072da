//! Real messages, as their senders and receivers report them: those on the way now, and those of
//! the last minutes for looking back.
//!
//! A leader sends twenty heartbeats a second, and thousands of appends under load. Of each sort of
//! message a link shows one in a [`PULSE`]. On one machine a message takes far less than a frame, so
//! it is shown for [`TRAVEL`], and a reply waits until its request has been seen to arrive.
//!
//! The sender reports the start of a flight and the receiver its end, on different streams and in
//! any order. Messages arrive in order, so an arrival also confirms those before it. An unconfirmed
//! message leaves the picture after [`PATIENCE`]. Bounded in number and bytes: the oldest go first.

use raftwerk_wire::view::{Flight, MessageView};
use std::collections::VecDeque;

/// Shortest time a message is shown (microseconds).
pub const TRAVEL: u64 = 360_000;
/// How long an unconfirmed message stays in the picture (microseconds).
pub const PATIENCE: u64 = 1_000_000;
/// A little less than the second in which a batch holds one message of each sort (microseconds).
const PULSE: u64 = 750_000;
/// No flight is in the picture longer than this after it was reported (microseconds).
const LONGEST: u64 = PATIENCE + TRAVEL;
/// Most flights kept, and their bytes.
const MOST: usize = 30_000;
const BYTES: usize = 8 << 20;
/// Most links of which the last arrival is remembered.
const MOST_LINKS: usize = 256;

/// Names a message: its sender, the life of the sender, and the number it gave.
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

/// One direction between two nodes, in one life of the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// The sender.
    pub from: u64,
    /// Its life.
    pub boot: u64,
    /// The receiver.
    pub to: u64,
}

struct Record {
    /// When it was reported.
    at: u64,
    link: Link,
    serial: u64,
    flight: Flight,
}

/// The messages, in the order of their reports. Moments do not decrease from call to call.
#[derive(Default)]
pub struct Flights {
    list: VecDeque<Record>,
    bytes: usize,
    from: u64,
    /// The number of the last message that has arrived on each link.
    arrived: Vec<(Link, u64)>,
}

impl Flights {
    /// A sender says that a message left.
    pub fn sent(&mut self, now: u64, link: Link, serial: u64, content: MessageView) {
        let recent = self.list.iter().rev();
        let mut recent = recent.take_while(|one| now.saturating_sub(one.at) < PULSE);
        if recent.any(|one| one.link == link && stands_for(&one.flight.content, &content)) {
            return;
        }
        let sent = if content.reply { now + TRAVEL } else { now };
        let mut arrived = self.arrived.iter();
        let has_arrived = arrived.any(|last| last.0 == link && last.1 >= serial);
        let flight = Flight {
            id: flight_id(link.from, link.boot, serial),
            from: link.from,
            to: link.to,
            sent,
            due: has_arrived.then_some(sent + TRAVEL),
            held: false,
            lost: false,
            content,
        };
        self.bytes += weight(&flight);
        self.list.push_back(Record {
            at: now,
            link,
            serial,
            flight,
        });
        while self.list.len() > MOST || self.bytes > BYTES {
            self.drop_oldest();
        }
    }

    /// The receiver says that a message arrived.
    pub fn received(&mut self, now: u64, link: Link, serial: u64) {
        self.arrived.retain(|last| last.0 != link);
        if self.arrived.len() >= MOST_LINKS {
            self.arrived.remove(0);
        }
        self.arrived.push((link, serial));
        for one in self.recent(now, link).filter(|one| one.serial <= serial) {
            let due = now.max(one.flight.sent + TRAVEL);
            one.flight.due.get_or_insert(due);
        }
    }

    /// The sender says that it did not hand a message to the network.
    pub fn dropped(&mut self, now: u64, link: Link, serial: u64) {
        if let Some(one) = self.recent(now, link).find(|one| one.serial == serial) {
            one.flight.lost = true;
            one.flight.due = Some(one.flight.sent + TRAVEL);
        }
    }

    fn recent(&mut self, now: u64, link: Link) -> impl Iterator<Item = &mut Record> {
        let newest = self.list.iter_mut().rev();
        let recent = newest.take_while(move |one| now.saturating_sub(one.at) < PATIENCE);
        recent.filter(move |one| one.link == link)
    }

    /// What is in the picture at a moment, and the replies that are about to leave.
    #[must_use]
    pub fn list(&self, now: u64) -> Vec<Flight> {
        let oldest = now.saturating_sub(LONGEST);
        let first = self.list.partition_point(|one| one.at < oldest);
        let later = self.list.partition_point(|one| one.at <= now);
        self.list
            .range(first.min(later)..later)
            .filter(|one| now <= one.flight.due.unwrap_or(one.at + PATIENCE))
            .map(|one| one.flight.clone())
            .collect()
    }

    /// Forgets what was sent before a moment.
    pub fn forget(&mut self, before: u64) {
        while self.list.front().is_some_and(|one| one.at < before) {
            self.drop_oldest();
        }
    }

    /// The earliest moment from which on messages are kept.
    #[must_use]
    pub fn from(&self) -> u64 {
        self.from
    }

    fn drop_oldest(&mut self) {
        if let Some(gone) = self.list.pop_front() {
            self.bytes -= weight(&gone.flight);
            // What was on the way then is not whole any more.
            self.from = gone.at + LONGEST;
        }
    }
}

/// Whether another message on the same link would show nothing new. An append with entries stands for
/// a heartbeat, but a heartbeat must not hide a single write.
fn stands_for(shown: &MessageView, new: &MessageView) -> bool {
    (&shown.kind, shown.term, shown.accepted) == (&new.kind, new.term, new.accepted)
        && (shown.entries > 0 || new.entries == 0)
}

/// Bytes of a flight, about.
fn weight(flight: &Flight) -> usize {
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
    fn a_message_flies_at_least_long_enough_to_be_seen() {
        let mut flights = Flights::default();
        flights.sent(1_000, LINK, 7, append(1, 0));
        flights.received(1_200, LINK, 6);
        flights.received(1_200, Link { boot: 6, ..LINK }, 7);
        assert_eq!(flights.list(1_200)[0].due, None, "nobody has confirmed it");
        flights.received(1_500, LINK, 9);
        assert_eq!(flights.list(1_500)[0].due, Some(1_000 + TRAVEL));
        assert!(flights.list(999).is_empty(), "not sent yet");
        assert!(flights.list(1_000 + TRAVEL + 1).is_empty());
    }

    #[test]
    fn an_arrival_heard_before_the_departure_still_counts() {
        let mut flights = Flights::default();
        flights.received(900, LINK, 7);
        flights.sent(1_000, LINK, 7, append(1, 0));
        assert_eq!(flights.list(1_000)[0].due, Some(1_000 + TRAVEL));
    }

    #[test]
    fn what_nobody_confirms_leaves_and_what_is_dropped_is_lost() {
        let (mut flights, other) = (Flights::default(), Link { to: 3, ..LINK });
        flights.sent(0, LINK, 1, append(1, 0));
        flights.sent(0, other, 2, append(1, 0));
        flights.dropped(0, other, 2);
        assert!(flights.list(10)[1].lost);
        assert_eq!(flights.list(PATIENCE + 1).len(), 0);
    }

    #[test]
    fn heartbeats_are_a_pulse_and_hide_no_write() {
        let mut flights = Flights::default();
        for beat in 0..10_000 {
            flights.sent(beat, LINK, beat, append(1, 0));
        }
        flights.sent(10_000, LINK, 10_000, append(1, 1));
        flights.sent(10_001, LINK, 10_001, append(1, 9));
        let shown = flights.list(10_001);
        let entries: Vec<usize> = shown.iter().map(|one| one.content.entries).collect();
        assert_eq!(entries, [0, 1]);
    }

    #[test]
    fn everything_is_bounded() {
        let mut flights = Flights::default();
        let many = 2 * MOST as u64;
        for id in 0..many {
            flights.sent(id * PULSE, LINK, id, append(1, 0));
            flights.received(id * PULSE, Link { boot: id, ..LINK }, id);
        }
        assert!(flights.list.len() <= MOST && flights.bytes <= BYTES);
        assert!(flights.arrived.len() <= MOST_LINKS);
        assert!(flights.from() > MOST as u64 * PULSE, "and says from when");
        flights.forget(many * PULSE);
        assert!(flights.list.is_empty() && flights.bytes == 0);
    }
}
