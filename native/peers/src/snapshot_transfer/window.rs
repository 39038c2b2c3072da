//! Delay-based congestion control for snapshot transfers.
//!
//! With one chunk in flight, a high-latency link is mostly idle. With too many, chunks queue in
//! network buffers and delay heartbeats. So the window grows while round trips stay close to the
//! minimum, and shrinks when they are much longer.
//!
//! On a slow link, even one full chunk would delay heartbeats beyond an election timeout. So a
//! transfer starts with a small chunk, whose round trip is mostly latency, and doubles the chunk size
//! while that adds little to the round trip. At 100 kB/s it settles at 8 KiB.

use crate::limits::{
    SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_IN_FLIGHT_AFTER_LOSS, SNAPSHOT_MAX_CHUNKS_IN_FLIGHT,
    SNAPSHOT_MIN_ACK_TIMEOUT, SNAPSHOT_MIN_CHUNK_BYTES,
};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Round-trip differences below this are treated as noise.
const RTT_NOISE: Duration = Duration::from_millis(10);

/// The chunk size doubles if a chunk adds less than this to the latency.
const SHORT_CHUNK_DELAY: Duration = Duration::from_millis(30);

/// A chunk should not add more than this.
const LONG_CHUNK_DELAY: Duration = Duration::from_millis(120);

/// The window grows by one chunk after this many fast acknowledgments, so by a third per round
/// trip. Faster growth would overshoot the delay at which it shrinks.
const ACKS_PER_INCREASE: usize = 3;

/// The acknowledgment timeout doubles at most this often.
const MAX_BACKOFF: u32 = 3;

/// The send window of one transfer.
#[derive(Debug)]
pub(super) struct Window {
    /// The number of bytes that the peer has acknowledged, or `None` before its first response.
    acked: Option<u64>,
    /// The offset of the next chunk.
    next_offset: u64,
    /// The end offset and send time of each chunk in flight. The time is `None` if the round trip
    /// would be misleading.
    in_flight: VecDeque<(u64, Option<Instant>)>,
    chunk_bytes: usize,
    /// How many chunks may be in flight.
    size: usize,
    max_size: usize,
    /// Whether the latest acknowledgment was a duplicate.
    has_duplicate_ack: bool,
    /// The end offset of the oldest chunk that was in flight at the latest timeout.
    timed_out_end: Option<u64>,
    /// How often the timeout has doubled since the last measured round trip. Without this, every
    /// chunk on a slow link would be resent, and none could be measured.
    backoff: u32,
    /// The number of consecutive fast acknowledgments.
    fast_acks: usize,
    very_slow_acks: usize,
    /// The shortest round trip at this chunk size, or `None` before the first one.
    min_rtt: Option<Duration>,
    /// The shortest round trip since the chunks last had their minimum size.
    latency: Duration,
    /// The shortest round trip of the whole transfer.
    min_latency: Duration,
}

/// The effect of an acknowledgment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// It is a duplicate.
    Unchanged,
    /// The peer has received or decoded more.
    Forward,
    /// The peer has discarded what it had.
    Back,
}

impl Window {
    pub fn new() -> Window {
        Window {
            acked: None,
            next_offset: 0,
            in_flight: VecDeque::new(),
            chunk_bytes: SNAPSHOT_MIN_CHUNK_BYTES,
            size: 1,
            max_size: SNAPSHOT_MAX_CHUNKS_IN_FLIGHT,
            has_duplicate_ack: false,
            timed_out_end: None,
            backoff: 0,
            fast_acks: 0,
            very_slow_acks: 0,
            min_rtt: None,
            latency: Duration::ZERO,
            min_latency: Duration::MAX,
        }
    }

    /// The offset and length of the next chunk, if the window allows one. An empty chunk is a probe
    /// for the peer's offset.
    pub fn next_chunk(&self, total: u64) -> Option<(u64, usize)> {
        // Data is sent only once the peer has reported its offset. Before that, and after the last
        // chunk, send a probe whenever nothing is in flight.
        let has_more = self.acked.is_some() && self.next_offset < total;
        if has_more {
            (self.in_flight.len() < self.size).then_some((self.next_offset, self.chunk_bytes))
        } else {
            self.in_flight.is_empty().then_some((self.next_offset, 0))
        }
    }

    /// Records that a chunk of this size was sent.
    pub fn on_sent(&mut self, bytes: usize, now: Instant) {
        self.next_offset += bytes as u64;
        // The acknowledgment of a resent chunk may be for its first copy. That would look like a
        // very short round trip, and all later ones like congestion (Karn's rule).
        let sent_at = (self.timed_out_end != Some(self.next_offset)).then_some(now);
        self.in_flight.push_back((self.next_offset, sent_at));
    }

    /// Processes an acknowledgment of the first `received_bytes` of `total` bytes.
    pub fn on_ack(&mut self, received_bytes: u64, total: u64, now: Instant) -> Progress {
        let Some(acked) = self.acked else {
            self.resume_at(received_bytes);
            return Progress::Forward;
        };
        self.has_duplicate_ack = received_bytes == acked;
        if self.has_duplicate_ack {
            // A peer that has everything repeats its offset only when its decoder advances.
            return if acked == total {
                Progress::Forward
            } else {
                Progress::Unchanged
            };
        }
        // Find the chunk that ends at the acknowledged offset. It and all earlier ones have
        // arrived.
        match self
            .in_flight
            .iter()
            .position(|(end, _)| *end == received_bytes)
        {
            Some(position) if received_bytes > acked => {
                let (_, sent_at) = self.in_flight[position];
                self.in_flight.drain(..=position);
                self.acked = Some(received_bytes);
                if let Some(sent_at) = sent_at {
                    self.on_round_trip(now.saturating_duration_since(sent_at));
                }
            }
            // This matches no chunk in flight, so continue from the peer's offset.
            _ => self.resume_at(received_bytes),
        }
        if received_bytes > acked {
            Progress::Forward
        } else {
            Progress::Back
        }
    }

    /// Adapts the chunk size, or else the number of chunks in flight.
    fn on_round_trip(&mut self, rtt: Duration) {
        self.backoff = 0;
        if self.chunk_bytes == SNAPSHOT_MIN_CHUNK_BYTES || rtt < self.latency {
            self.latency = rtt;
        }
        self.min_latency = self.min_latency.min(rtt);
        if self.chunk_bytes < SNAPSHOT_CHUNK_BYTES && rtt < self.latency + SHORT_CHUNK_DELAY {
            self.set_chunk_bytes(self.chunk_bytes * 2);
        } else if self.size == 1 && rtt > self.latency * 2 + LONG_CHUNK_DELAY {
            // Either the bandwidth fell or the latency rose. Starting over shows which.
            self.set_chunk_bytes(SNAPSHOT_MIN_CHUNK_BYTES);
        } else {
            self.adapt(rtt);
        }
    }

    /// The first chunk of a new size is sent alone, so that its round trip includes no queuing.
    fn set_chunk_bytes(&mut self, bytes: usize) {
        self.chunk_bytes = bytes;
        self.size = 1;
        self.min_rtt = None;
        for (_, sent_at) in &mut self.in_flight {
            *sent_at = None;
        }
    }

    /// Grows the window after consecutive fast round trips, and shrinks it after very slow
    /// ones. A round trip well above the minimum means that chunks are queuing in the network.
    fn adapt(&mut self, rtt: Duration) {
        let min_rtt = self.min_rtt.map_or(rtt, |shortest| shortest.min(rtt));
        self.min_rtt = Some(min_rtt);
        // Transfers that share a link must not mistake each other's queued chunks for latency.
        let min_rtt = min_rtt.min(self.min_latency + LONG_CHUNK_DELAY);
        let is_slow = rtt > min_rtt * 3 / 2 + RTT_NOISE;
        if is_slow {
            self.fast_acks = 0;
            let is_very_slow = rtt > min_rtt * 2 + RTT_NOISE;
            self.very_slow_acks += usize::from(is_very_slow);
            // A smaller window takes a round trip to have an effect. Shrinking on every
            // acknowledgment would close it completely by then.
            if self.very_slow_acks == 2 {
                self.very_slow_acks = 0;
                self.size = (self.size - 1).max(1);
            }
            return;
        }
        self.fast_acks += 1;
        if self.fast_acks >= self.size.min(ACKS_PER_INCREASE) {
            self.size = (self.size + 1).min(self.max_size);
            self.fast_acks = 0;
        }
    }

    /// Treats everything in flight as lost, after [`Window::ack_timeout`] without an
    /// acknowledgment.
    pub fn on_timeout(&mut self) {
        // A slow peer is silent, but one that dropped a chunk repeats its offset for each later one.
        if self.has_duplicate_ack && self.in_flight.len() > SNAPSHOT_CHUNKS_IN_FLIGHT_AFTER_LOSS {
            self.max_size = SNAPSHOT_CHUNKS_IN_FLIGHT_AFTER_LOSS;
        }
        self.timed_out_end = self.in_flight.front().map(|(end, _)| *end);
        // Probes are empty, so repeating them cannot congest the link.
        if self.acked.is_some() {
            self.backoff = (self.backoff + 1).min(MAX_BACKOFF);
        }
        self.set_chunk_bytes(SNAPSHOT_MIN_CHUNK_BYTES);
        self.next_offset = self.acked.unwrap_or_default();
        self.in_flight.clear();
    }

    fn resume_at(&mut self, received_bytes: u64) {
        self.acked = Some(received_bytes);
        self.next_offset = received_bytes;
        self.in_flight.clear();
    }

    /// How long to wait for an acknowledgment.
    pub fn ack_timeout(&self) -> Duration {
        let minimum = SNAPSHOT_MIN_ACK_TIMEOUT * (1 << self.backoff);
        minimum.max(self.min_rtt.unwrap_or(self.latency) * 4)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a transfer over a link on which a full chunk takes `chunk_time` to send. Returns the
    /// total time, and the peak number of chunks in flight.
    fn simulate(chunks: u64, round_trip: Duration, chunk_time: Duration) -> (Duration, usize) {
        let start = Instant::now();
        let total = chunks * SNAPSHOT_CHUNK_BYTES as u64;
        let mut window = Window::new();
        let mut peak = 0;
        let mut now = start;
        let mut link_free_at = start;
        let mut acks = VecDeque::new();
        loop {
            while let Some((offset, length)) = window.next_chunk(total) {
                let length = length.min((total - offset) as usize);
                window.on_sent(length, now);
                // The link sends one chunk at a time.
                let send_time = chunk_time * length as u32 / SNAPSHOT_CHUNK_BYTES as u32;
                link_free_at = link_free_at.max(now) + send_time;
                acks.push_back((link_free_at + round_trip, offset + length as u64));
            }
            peak = peak.max(acks.len());
            let (arrival, received_bytes) = acks.pop_front().expect("a chunk should be in flight");
            now = arrival;
            window.on_ack(received_bytes, total, now);
            if received_bytes == total {
                return (now - start, peak);
            }
        }
    }

    #[test]
    fn window_grows_on_high_latency_but_not_low_bandwidth() {
        let ms = Duration::from_millis;
        let chunks = 400;
        // On a fast link with a long round trip, the window grows to its maximum.
        let round_trip = ms(160);
        let chunk_time = ms(1);
        let (took, peak) = simulate(chunks, round_trip, chunk_time);
        assert_eq!(peak, SNAPSHOT_MAX_CHUNKS_IN_FLIGHT);
        let time_with_one_in_flight = round_trip * chunks as u32;
        assert!(took < time_with_one_in_flight / 4, "{took:?}");

        // On a slow link with a short round trip, it stays small.
        let round_trip = ms(1);
        let chunk_time = ms(130);
        let (_, peak) = simulate(chunks, round_trip, chunk_time);
        assert!(peak <= 2, "heartbeats wait behind {peak} chunks");
    }

    const ROUND_TRIP: Duration = Duration::from_millis(50);

    #[test]
    fn window_fills_a_long_link_without_a_long_queue() {
        // About 1 Gbit/s, 100 Mbit/s and 20 Mbit/s.
        for chunk_time in [1, 10, 50].map(Duration::from_millis) {
            let (took, peak) = simulate(8_000, ROUND_TRIP, chunk_time);
            assert!(took < chunk_time * 10_000, "{took:?}");
            let limit = (ROUND_TRIP + chunk_time) * 5 / 2;
            assert!(chunk_time * peak as u32 <= limit, "{peak} chunks");
        }
    }

    /// Sends all that the window allows, and returns the end offsets of the chunks in flight.
    fn fill(window: &mut Window, now: Instant) -> Vec<u64> {
        while let Some((_, length)) = window.next_chunk(u64::MAX) {
            window.on_sent(length, now);
        }
        window.in_flight.iter().map(|(end, _)| *end).collect()
    }

    /// The size that the window reaches on a fast link without losses.
    fn steady_size(window: &mut Window, now: Instant) -> usize {
        for _ in 0..40 {
            for end in fill(window, now) {
                window.on_ack(end, u64::MAX, now + ROUND_TRIP);
            }
        }
        window.size
    }

    /// Sends 100 windows. Returns the longest time for which one of the last 50 occupied the link.
    fn longest_burst(window: &mut Window, latency: Duration, bytes_per_second: u32) -> Duration {
        let now = Instant::now();
        let bursts = (0..100).map(|_| {
            let start = window.next_offset;
            let mut burst = Duration::ZERO;
            for end in fill(window, now) {
                burst = Duration::from_secs(end - start) / bytes_per_second;
                window.on_ack(end, u64::MAX, now + latency + burst);
            }
            burst
        });
        Vec::from_iter(bursts).into_iter().skip(50).max().unwrap()
    }

    #[test]
    fn chunk_size_follows_the_bandwidth_but_not_the_latency() {
        let mut window = Window::new();
        for _ in 0..2 {
            let burst = longest_burst(&mut window, ROUND_TRIP, 100_000);
            assert!(burst < Duration::from_millis(400), "{burst:?}");
            assert_eq!(window.chunk_bytes, 8 << 10);
            longest_burst(&mut window, ROUND_TRIP, 100_000_000);
            assert_eq!(window.chunk_bytes, SNAPSHOT_CHUNK_BYTES);
        }
        longest_burst(&mut window, ROUND_TRIP * 8, 100_000_000);
        assert_eq!(window.chunk_bytes, SNAPSHOT_CHUNK_BYTES);
        window.on_timeout();
        assert_eq!(window.chunk_bytes, SNAPSHOT_MIN_CHUNK_BYTES);
    }

    #[test]
    fn window_recovers_after_a_pause_of_the_peer() {
        let mut window = Window::new();
        let now = Instant::now();
        steady_size(&mut window, now);
        let late_acks = fill(&mut window, now);
        window.on_timeout();
        for end in late_acks {
            fill(&mut window, now);
            window.on_ack(end, u64::MAX, now);
        }
        assert_eq!(steady_size(&mut window, now), SNAPSHOT_MAX_CHUNKS_IN_FLIGHT);
    }

    #[test]
    fn window_stays_small_for_a_peer_that_drops_chunks() {
        let mut window = Window::new();
        let now = Instant::now();
        steady_size(&mut window, now);
        let last_queued = fill(&mut window, now)[7];
        window.on_ack(last_queued, u64::MAX, now + ROUND_TRIP);
        window.on_ack(last_queued, u64::MAX, now + ROUND_TRIP);
        window.on_timeout();
        assert_eq!(
            steady_size(&mut window, now),
            SNAPSHOT_CHUNKS_IN_FLIGHT_AFTER_LOSS
        );
    }

    #[test]
    fn timeout_adapts_to_a_link_that_is_slow_from_the_start() {
        let round_trip = SNAPSHOT_MIN_ACK_TIMEOUT * 3;
        let mut window = Window::new();
        let now = Instant::now();
        window.on_ack(0, u64::MAX, now);
        let mut timeouts = 0;
        for _ in 0..20 {
            let end = fill(&mut window, now)[0];
            if window.ack_timeout() < round_trip {
                timeouts += 1;
                window.on_timeout();
                fill(&mut window, now);
            }
            window.on_ack(end, u64::MAX, now + round_trip);
        }
        assert_eq!(timeouts, 2);
    }

    #[test]
    fn repeated_offset_is_progress_only_while_the_peer_decodes() {
        let mut window = Window::new();
        let now = Instant::now();
        for (offset, repeated) in [(999, Progress::Unchanged), (1_000, Progress::Forward)] {
            assert_eq!(window.on_ack(offset, 1_000, now), Progress::Forward);
            assert_eq!(window.on_ack(offset, 1_000, now), repeated);
        }
    }

    #[test]
    fn lost_chunks_are_resent_and_restarts_detected() {
        let mut window = Window::new();
        let now = Instant::now();
        let chunk = SNAPSHOT_CHUNK_BYTES as u64;
        let total = 9 * chunk;
        // `next_chunk` returns (offset, length). A probe is an empty chunk that asks for the peer's
        // offset.
        assert_eq!(
            window.next_chunk(total),
            Some((0, 0)),
            "the first chunk is a probe"
        );
        window.on_sent(0, now);
        assert_eq!(window.next_chunk(total), None);
        window.on_timeout();
        assert_eq!(
            window.next_chunk(total),
            Some((0, 0)),
            "the probe is repeated"
        );

        // The peer already has the first chunk. The second is sent, and acknowledged after a
        // duplicate acknowledgment of the first.
        assert_eq!(window.on_ack(chunk, total, now), Progress::Forward);
        window.on_sent(SNAPSHOT_CHUNK_BYTES, now);
        assert_eq!(window.on_ack(chunk, total, now), Progress::Unchanged);
        assert_eq!(window.on_ack(2 * chunk, total, now), Progress::Forward);

        // Everything sent next is lost, so sending resumes at the acknowledged offset.
        while let Some((_, length)) = window.next_chunk(total) {
            window.on_sent(length, now);
        }
        window.on_timeout();
        assert_eq!(
            window.next_chunk(total).map(|(offset, _)| offset),
            Some(2 * chunk)
        );

        // The peer discards what it had, so sending starts over.
        assert_eq!(window.on_ack(0, total, now), Progress::Back);
        assert_eq!(window.next_chunk(total).map(|(offset, _)| offset), Some(0));
    }
}
