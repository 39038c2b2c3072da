//! Decides how much of a snapshot may be in flight to a peer.
//!
//! With one chunk at a time, a link with a long delay is idle most of the time. With more than a
//! link can carry, chunks wait in its buffers, and heartbeats wait behind them. So the window grows
//! while answers come about as fast as the fastest one did, and shrinks when they take much longer.

use crate::limits::{SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_SENT, SNAPSHOT_RESEND};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Smaller differences say nothing about a link.
const SLACK: Duration = Duration::from_millis(10);

/// What was sent to a peer, and what the peer has answered.
#[derive(Debug)]
pub(super) struct Window {
    /// The peer has everything up to here; `None` until it says so.
    has: Option<u64>,
    /// Where the next chunk begins.
    next: u64,
    /// End and time of each chunk that is in flight.
    sent: VecDeque<(u64, Instant)>,
    /// How many chunks may be in flight.
    size: usize,
    /// Fast answers in a row.
    quick: usize,
    /// The shortest time until an answer so far.
    quickest: Duration,
}

/// What an answer changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Nothing.
    Unchanged,
    /// The peer has more.
    Forward,
    /// The peer has discarded what it had.
    Back,
}

impl Window {
    pub fn new() -> Window {
        Window {
            has: None,
            next: 0,
            sent: VecDeque::new(),
            size: 1,
            quick: 0,
            quickest: Duration::MAX,
        }
    }

    /// Offset and length of the next chunk, if one may be sent now. An empty one asks how much the
    /// peer has.
    pub fn chunk(&self, total: u64) -> Option<(u64, usize)> {
        let has_more = self.has.is_some() && self.next < total;
        if has_more {
            (self.sent.len() < self.size).then_some((self.next, SNAPSHOT_CHUNK_BYTES))
        } else {
            self.sent.is_empty().then_some((self.next, 0))
        }
    }

    /// Notes that this many bytes were sent.
    pub fn sent(&mut self, bytes: usize, now: Instant) {
        self.next += bytes as u64;
        self.sent.push_back((self.next, now));
    }

    /// Notes that the peer has everything up to here.
    pub fn answered(&mut self, upto: u64, now: Instant) -> Progress {
        let Some(has) = self.has else {
            self.go_back(upto);
            return Progress::Forward;
        };
        if upto == has {
            return Progress::Unchanged;
        }
        match self.sent.iter().position(|(end, _)| *end == upto) {
            Some(place) if upto > has => {
                let took = now.saturating_duration_since(self.sent[place].1);
                self.sent.drain(..=place);
                self.has = Some(upto);
                self.adapt(took);
            }
            _ => self.go_back(upto),
        }
        if upto > has {
            Progress::Forward
        } else {
            Progress::Back
        }
    }

    fn adapt(&mut self, took: Duration) {
        self.quickest = self.quickest.min(took);
        if took > self.quickest * 3 / 2 + SLACK {
            self.quick = 0;
            if took > self.quickest * 2 + SLACK {
                self.size = (self.size - 1).max(1);
            }
            return;
        }
        self.quick += 1;
        if self.quick >= self.size {
            (self.size, self.quick) = ((self.size + 1).min(SNAPSHOT_CHUNKS_SENT), 0);
        }
    }

    /// Notes that no answer came within [`Window::patience`]: everything in flight is taken for
    /// lost.
    pub fn lost(&mut self) {
        self.size = 1;
        self.next = self.has.unwrap_or_default();
        self.sent.clear();
    }

    fn go_back(&mut self, upto: u64) {
        (self.has, self.next) = (Some(upto), upto);
        self.sent.clear();
    }

    /// How long to wait for an answer.
    pub fn patience(&self) -> Duration {
        match self.quickest {
            Duration::MAX => SNAPSHOT_RESEND,
            quickest => SNAPSHOT_RESEND.max(quickest * 4),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a snapshot over a link with a round trip of `delay`, on which a chunk takes `each`.
    /// Returns how long that took, and the largest number of chunks in flight.
    fn send(chunks: u64, delay: Duration, each: Duration) -> (Duration, usize) {
        let (start, total) = (Instant::now(), chunks * SNAPSHOT_CHUNK_BYTES as u64);
        let (mut window, mut most) = (Window::new(), 0);
        let (mut now, mut free, mut answers) = (start, start, VecDeque::new());
        loop {
            while let Some((offset, length)) = window.chunk(total) {
                window.sent(length, now);
                free = free.max(now) + if length > 0 { each } else { Duration::ZERO };
                answers.push_back((free + delay, offset + length as u64));
            }
            most = most.max(answers.len());
            let (at, upto) = answers.pop_front().expect("something is on its way");
            now = at;
            window.answered(upto, now);
            if upto == total {
                return (now - start, most);
            }
        }
    }

    #[test]
    fn a_long_delay_is_filled_and_a_narrow_link_is_not() {
        let ms = Duration::from_millis;
        let (took, most) = send(100, ms(160), ms(1));
        assert_eq!(most, SNAPSHOT_CHUNKS_SENT);
        assert!(took < ms(100 * 160 / 4), "{took:?}");
        let (_, most) = send(100, ms(1), ms(130));
        assert!(most <= 2, "heartbeats wait behind {most} chunks");
    }

    #[test]
    fn what_is_lost_is_sent_again_and_what_was_thrown_away_is_noticed() {
        let (mut window, now) = (Window::new(), Instant::now());
        let chunk = SNAPSHOT_CHUNK_BYTES as u64;
        let total = 9 * chunk;
        assert_eq!(window.chunk(total), Some((0, 0)), "it asks first");
        window.sent(0, now);
        assert_eq!(window.chunk(total), None);
        window.lost();
        assert_eq!(window.chunk(total), Some((0, 0)), "and again");
        assert_eq!(window.answered(chunk, now), Progress::Forward);
        window.sent(SNAPSHOT_CHUNK_BYTES, now);
        assert_eq!(window.answered(chunk, now), Progress::Unchanged);
        assert_eq!(window.answered(2 * chunk, now), Progress::Forward);
        while let Some((_, length)) = window.chunk(total) {
            window.sent(length, now);
        }
        window.lost();
        assert_eq!(window.chunk(total).map(|chunk| chunk.0), Some(2 * chunk));
        assert_eq!(window.answered(0, now), Progress::Back);
        assert_eq!(window.chunk(total).map(|chunk| chunk.0), Some(0));
    }
}
