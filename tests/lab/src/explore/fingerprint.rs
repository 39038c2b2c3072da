//! 128-bit fingerprints for nodes, messages and worlds.
//!
//! Fingerprints are deterministic on every platform. They cover everything in a core's `Hash` except one
//! word: the state of the RNG that draws timeouts. The search decides when timers fire, so the drawn values
//! have no effect, and two paths that reset a timer a different number of times should reach the same state.
//! The word's position is found by experiment ([`RngPosition`]), not assumed. If it cannot be found, nothing is
//! omitted, which costs more states but is still correct.

use raftwerk_core::{Config, Durable, NodeId, Raft, Time, trace::Timer};
use std::hash::{Hash, Hasher};

const FACTOR: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

/// A node ID that no node has.
pub(crate) const NO_NODE: NodeId = NodeId(0);

/// Gives the core an input whose only effect is to tell it the time. The core has no such input, so
/// this reports that the connection to a nonexistent node is up.
pub(crate) fn feed_no_op(raft: &mut Raft, now: Time) {
    let is_up = true;
    raft.link(now, NO_NODE, is_up);
}

/// An incremental hash over a stream of words.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprint {
    state: u128,
    words: usize,
}

impl Fingerprint {
    /// Starts from a constant.
    pub fn new() -> Fingerprint {
        Fingerprint {
            state: FACTOR >> 1,
            words: 0,
        }
    }

    /// Fingerprint of one value.
    pub fn of(value: &impl Hash) -> u128 {
        let mut hasher = Fingerprint::new();
        hasher.add(value);
        hasher.get()
    }

    /// Adds a value.
    pub fn add(&mut self, value: &impl Hash) {
        value.hash(&mut CallbackHasher(|word| self.word(word)));
    }

    /// Adds a core, except for its RNG state.
    pub fn add_core(&mut self, raft: &Raft, rng_position: RngPosition) {
        let mut position = 0;
        raft.hash(&mut CallbackHasher(|word| {
            if rng_position.0 != Some(position) {
                self.word(word);
            }
            position += 1;
        }));
    }

    /// Returns the finished 128-bit hash.
    pub fn get(self) -> u128 {
        mix(self.state ^ self.words as u128)
    }

    fn word(&mut self, word: u64) {
        self.state = (self.state ^ u128::from(word))
            .wrapping_mul(FACTOR)
            .rotate_left(67);
        self.words += 1;
    }
}

/// Mixes the bits, so that each input bit affects every output bit.
pub(crate) fn mix(value: u128) -> u128 {
    let folded = (value ^ (value >> 71)).wrapping_mul(FACTOR);
    let folded = (folded ^ (folded >> 59)).wrapping_mul(FACTOR);
    folded ^ (folded >> 64)
}

/// Where the RNG state appears in the sequence of 64-bit words that `Raft` feeds to a `Hasher`, or
/// `None` if that is unknown.
///
/// Fingerprints skip this word. The RNG draws election timeouts, but the search fires timers itself,
/// so states that differ only in their RNG are equivalent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RngPosition(Option<usize>);

impl RngPosition {
    /// Locates the RNG state by experiment, because the core does not expose it.
    ///
    /// A node with an empty disk cannot campaign, so when its election timer fires, it only draws a new
    /// timeout. The one word that differs afterwards is therefore the RNG state.
    pub fn find(config: &Config, now: Time) -> RngPosition {
        let Ok(mut fresh) = Raft::boot(config.clone(), Durable::default(), now) else {
            return RngPosition(None);
        };
        normalize(&mut fresh, now);
        let mut fired = fresh.clone();
        fired.fire(now, Timer::Election);
        normalize(&mut fired, now);
        let fresh = words(&fresh);
        let fired = words(&fired);
        if fresh.len() != fired.len() {
            return RngPosition(None);
        }
        let differ = |word: &usize| fresh[*word] != fired[*word];
        let differing: Vec<usize> = (0..fresh.len()).filter(differ).collect();
        match differing[..] {
            // The word must directly follow the configuration, whose length is fixed. After a field of
            // varying length, such as the log, its position would differ from state to state.
            [word] if word == words(config).len() => RngPosition(Some(word)),
            _ => RngPosition(None),
        }
    }
}

/// Makes two cores comparable. Discards pending outputs, and ends with a fixed no-op input, because
/// the core's hash includes its last input (which it keeps only to explain trace events).
fn normalize(raft: &mut Raft, now: Time) {
    while raft.poll().is_some() {}
    feed_no_op(raft, now);
    while raft.poll().is_some() {}
}

fn words(value: &impl Hash) -> Vec<u64> {
    let mut words = Vec::new();
    value.hash(&mut CallbackHasher(|word| words.push(word)));
    words
}

/// A `Hasher` that passes everything a value hashes to a callback, as 64-bit words.
struct CallbackHasher<F: FnMut(u64)>(F);

impl<F: FnMut(u64)> Hasher for CallbackHasher<F> {
    /// Unused, because the callback collects the result.
    fn finish(&self) -> u64 {
        0
    }
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            (self.0)(u64::from_le_bytes(word));
        }
        (self.0)(bytes.len() as u64);
    }
    fn write_u8(&mut self, n: u8) {
        (self.0)(u64::from(n));
    }
    fn write_u16(&mut self, n: u16) {
        (self.0)(u64::from(n));
    }
    fn write_u32(&mut self, n: u32) {
        (self.0)(u64::from(n));
    }
    fn write_u64(&mut self, n: u64) {
        (self.0)(n);
    }
    fn write_u128(&mut self, n: u128) {
        (self.0)(n as u64);
        (self.0)((n >> 64) as u64);
    }
    /// The core hashes every `Time` and `Span` as an `i128`, so that a hasher can skip them, as here.
    fn write_i128(&mut self, _: i128) {}
    fn write_usize(&mut self, n: usize) {
        (self.0)(n as u64);
    }
    fn write_isize(&mut self, n: isize) {
        (self.0)(n as i64 as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{
        Body, ClusterId, Entries, Index, Lane, LogId, Members, Message, Round, Standing, Term,
    };

    const NOW: Time = Time(9);

    fn config() -> Config {
        Config::demo(NodeId(1), ClusterId(7), 3)
    }

    fn fingerprint(raft: &Raft, rng_position: RngPosition) -> u128 {
        let mut hasher = Fingerprint::new();
        hasher.add_core(raft, rng_position);
        hasher.get()
    }

    /// A repeated heartbeat draws a new election timeout, but must not create a new state.
    #[test]
    fn rng_state_is_not_fingerprinted() {
        let rng_position = RngPosition::find(&config(), NOW);
        assert_ne!(
            rng_position,
            RngPosition(None),
            "the RNG state was not found"
        );
        let disk = Durable::bootstrap(&Members::of_voters((1..=3).map(NodeId)));
        let mut raft = Raft::boot(config(), disk, NOW).expect("the disk is valid");
        normalize(&mut raft, NOW);
        let heartbeat = Message {
            cluster: ClusterId(7),
            from: NodeId(2),
            to: NodeId(1),
            term: Term(1),
            body: Body::Append {
                lane: Lane::default(),
                round: Round(1),
                prev: LogId::new(0, 1),
                entries: Entries::default(),
                commit: Index(0),
                standing: Standing::default(),
            },
        };
        raft.receive(NOW, heartbeat.clone());
        normalize(&mut raft, NOW);
        let once = raft.clone();
        // The second, identical heartbeat changes only the RNG state, by drawing a new election timeout.
        raft.receive(NOW, heartbeat);
        normalize(&mut raft, NOW);
        assert_ne!(
            raft.digest(),
            once.digest(),
            "the core's own digest must cover the RNG state"
        );
        assert_eq!(
            fingerprint(&raft, rng_position),
            fingerprint(&once, rng_position)
        );
        let include_rng = RngPosition(None);
        assert_ne!(
            fingerprint(&raft, include_rng),
            fingerprint(&once, include_rng)
        );
        raft.fire(NOW, Timer::Election);
        normalize(&mut raft, NOW);
        assert_ne!(
            fingerprint(&raft, rng_position),
            fingerprint(&once, rng_position),
            "other changes must count"
        );
    }
}
