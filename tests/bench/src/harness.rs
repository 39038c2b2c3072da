//! The interface that each Raft library implements, and how one round is measured.
//!
//! There is no disk, network or delay. A round measures the library plus the minimum work of any
//! host: copying commands from the client's buffer, storing entries in a vector, passing messages
//! through a queue, applying entries to a digest, and compacting the log. Compaction keeps the run
//! in a steady state, instead of measuring the page faults of an ever-growing log.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// Each replica compacts its log after this many applied entries. This is `openraft`'s default.
pub const COMPACT_EVERY: u64 = 5_000;

/// The number of entries that a compaction retains. This is also `openraft`'s default.
pub const RETAINED_ENTRIES: u64 = 1_000;

/// A three-replica cluster of one Raft library, with an elected leader.
pub trait RaftCluster {
    /// Starts three replicas and elects a leader.
    fn start() -> Self;
    /// Proposes copies of these commands, and returns once the leader has committed and applied
    /// them.
    fn commit(&mut self, commands: &[Vec<u8>]);
    /// Waits until all replicas have applied everything, and returns their digests.
    fn finish(&mut self) -> [Digest; 3];
    /// The number of messages exchanged so far, including replies.
    fn messages(&self) -> u64;
}

/// The state machine: a running hash of each command's length and its first and last eight bytes.
/// It is deliberately cheap, so that Raft dominates the measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    /// The hash of all applied commands.
    pub value: u64,
    /// Commands applied.
    pub count: u64,
}

impl Digest {
    /// Applies one command.
    pub fn apply(&mut self, command: &[u8]) {
        let word = |bytes: Option<&[u8; 8]>| bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let ends = word(command.first_chunk()) ^ word(command.last_chunk()).rotate_left(32);
        let mixed = self.value.rotate_left(5) ^ ends ^ command.len() as u64;
        // The multiplier is 2^64 divided by the golden ratio, as in Fibonacci hashing.
        self.value = mixed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        self.count += 1;
    }
}

/// One combination of command size and batch size.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The command size in bytes.
    pub payload: usize,
    /// The number of commands proposed before the cluster runs to quiescence.
    pub batch_size: usize,
}

impl Case {
    /// All benchmarked combinations.
    pub fn all() -> impl Iterator<Item = Case> {
        [16, 256, 1_024].into_iter().flat_map(|payload| {
            [1, 16, 256].map(|batch_size| Case {
                payload,
                batch_size,
            })
        })
    }

    /// Enough entries for a steady state.
    pub fn entries(self, quick: bool) -> usize {
        let full = if self.batch_size == 1 {
            60_000
        } else {
            200_000
        };
        let entries = if quick { full / 20 } else { full };
        // Round down to whole batches.
        entries / self.batch_size * self.batch_size
    }

    /// Generates the commands batch by batch, reusing buffers as a socket reader would.
    fn batches(self, entries: usize, mut on_batch: impl FnMut(&[Vec<u8>])) {
        let mut buffers = vec![vec![0x5A; self.payload]; self.batch_size];
        for first in (0..entries as u64).step_by(self.batch_size) {
            for (serial, command) in (first..).zip(&mut buffers) {
                // Make both ends of each command unique, because the digest hashes only those.
                let first = serial.to_le_bytes();
                let last = (!serial).to_be_bytes();
                command[..8].copy_from_slice(&first);
                command[self.payload - 8..].copy_from_slice(&last);
            }
            on_batch(&buffers);
        }
    }

    /// The expected final digest of every replica.
    pub fn digest(self, entries: usize) -> Digest {
        let mut digest = Digest::default();
        self.batches(entries, |batch| {
            batch.iter().for_each(|command| digest.apply(command));
        });
        digest
    }
}

/// The measurements of one round.
#[derive(Clone, Copy, Debug)]
pub struct Round {
    /// Entries committed and applied on three replicas, per second of thread CPU time.
    pub per_second: f64,
    /// Allocations per entry, including the copy of the command.
    pub allocations: f64,
    /// Messages per entry.
    pub messages: f64,
    /// The final digest, which is the same on all three replicas.
    pub digest: Digest,
}

/// Measures one round of a case.
pub fn round<C: RaftCluster>(case: Case, entries: usize) -> Round {
    let mut cluster = C::start();
    let before = cluster.messages();
    let start = thread_cpu_time();
    let mut digests = [Digest::default(); 3];
    // Allocations are counted in a separate pass, because counting would slow down the libraries
    // that allocate most.
    allocation_counter::opt_out(|| {
        case.batches(entries, |batch| cluster.commit(batch));
        digests = cluster.finish();
    });
    let seconds = (thread_cpu_time() - start).as_secs_f64();
    let messages = cluster.messages() - before;
    let digest = case.digest(entries);
    assert_eq!(
        digests, [digest; 3],
        "every replica should apply all commands in order"
    );
    // A quarter as many entries, in whole batches, are enough to count allocations.
    let counted_entries = entries / 4 / case.batch_size * case.batch_size;
    let counted = allocation_counter::measure(|| {
        case.batches(counted_entries, |batch| cluster.commit(batch));
        cluster.finish();
    });
    Round {
        per_second: entries as f64 / seconds,
        allocations: counted.count_total as f64 / counted_entries as f64,
        messages: messages as f64 / entries as f64,
        digest,
    }
}

/// This thread's CPU time. All replicas run on this thread, so other load on the machine has little
/// effect.
fn thread_cpu_time() -> Duration {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// The fastest round. Noise can only make a round slower.
pub fn best(rounds: &[Round]) -> Round {
    let faster = |a: &&Round, b: &&Round| a.per_second.total_cmp(&b.per_second);
    *rounds.iter().max_by(faster).expect("there is a round")
}
