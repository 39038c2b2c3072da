//! Generates random client operations. Every written value is unique.

use crate::base::action::Op;
use crate::base::queue::NEVER;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::Setup;
use raftwerk_kv::{CommandResult, KeyValue};
use raftwerk_wire::client::ReadMode;

/// The rate of operations that start at a random node instead of the last node contacted.
const RANDOM_NODE_PER_MILLION: u32 = 250_000;

/// Maximum number of distinct keys.
const MAX_KEYS: u64 = 64;

/// A value's number holds the writer's count of writes in this many low bits, and the writer's
/// client ID above them.
const COUNTER_BITS: u32 = 32;

/// The read modes, in the order of their weights.
const READ_MODES: [ReadMode; 5] = [
    ReadMode::Leader,
    ReadMode::Follower,
    ReadMode::Stale,
    ReadMode::Quorum,
    ReadMode::Lease,
];

/// Generates the operations of a client.
#[derive(Clone, Debug, Hash)]
pub(crate) struct OperationSource {
    /// Whether the source generates operations.
    pub is_enabled: bool,
    /// When the next operation begins; `NEVER` if there is none.
    pub next_start: u64,
    op_rng: Stream,
    pause_rng: Stream,
    pause_min: u64,
    pause_max: u64,
    /// The number of writes so far, which determines the next value.
    write_count: u64,
    /// The last node contacted.
    node: u64,
    /// For each key, the number of the last value that this client saw.
    last_seen: Vec<Option<u64>>,
}

impl OperationSource {
    /// Active if the setup has a workload.
    pub fn new(setup: &Setup, client: u64) -> OperationSource {
        let workload = &setup.workload;
        let mut pause_rng = Stream::new(setup.seed, Purpose::Pause, client);
        let is_enabled = workload.is_on();
        let next_start = if is_enabled {
            pause_rng.within(workload.pause_min, workload.pause_max)
        } else {
            NEVER
        };
        OperationSource {
            is_enabled,
            next_start,
            op_rng: Stream::new(setup.seed, Purpose::Workload, client),
            pause_rng,
            pause_min: workload.pause_min,
            pause_max: workload.pause_max,
            write_count: 0,
            // Spread the clients evenly over the nodes.
            node: (client - 1) % setup.nodes + 1,
            last_seen: vec![None; workload.keys.min(MAX_KEYS) as usize],
        }
    }

    /// A random operation, and the node to ask.
    pub fn generate(&mut self, now: u64, setup: &Setup, client: u64) -> (u64, Op) {
        debug_assert!(now >= self.next_start, "the next operation is not due yet");
        let workload = &setup.workload;
        if self.op_rng.chance(RANDOM_NODE_PER_MILLION) {
            self.node = self.op_rng.within(1, setup.nodes);
        }
        let key_index = self.op_rng.below(self.last_seen.len().max(1) as u64) as usize;
        let key = format!("k{}", key_index + 1);
        let weights = [
            workload.put,
            workload.delete,
            workload.compare,
            workload.read_leader,
            workload.read_follower,
            workload.read_stale,
            workload.read_quorum,
            workload.read_lease,
        ];
        // Indexes into `weights`. Index 0 is a put, which is also the default if all weights are 0.
        const DELETE: usize = 1;
        const COMPARE: usize = 2;
        const FIRST_READ: usize = 3;
        let op = match self.op_rng.weighted(&weights) {
            Some(DELETE) => Op::Delete { key },
            // Expect the value that this client saw last, so that the comparison often succeeds.
            Some(COMPARE) => {
                let expect = self.last_seen.get(key_index).copied().flatten();
                let expect = expect.map(value_text);
                Op::CompareAndSet {
                    key,
                    expect,
                    value: self.new_value(client),
                }
            }
            Some(index) if index >= FIRST_READ => Op::Get {
                key,
                mode: READ_MODES[index - FIRST_READ],
            },
            _ => Op::Put {
                key,
                value: self.new_value(client),
            },
        };
        (self.node, op)
    }

    /// A value that no client has written before.
    fn new_value(&mut self, client: u64) -> String {
        self.write_count += 1;
        value_text((client << COUNTER_BITS) | self.write_count)
    }

    /// Schedules the next operation. `node` is the last node contacted.
    pub fn schedule_next(&mut self, now: u64, node: u64) {
        self.node = node;
        if self.is_enabled {
            self.next_start = now + self.pause_rng.within(self.pause_min, self.pause_max);
        }
    }

    /// Remembers the value that a read returned.
    pub fn on_read(&mut self, op: &Op, item: Option<&KeyValue>) {
        let seen = item.and_then(|item| value_number(&item.value));
        if let Some(last_seen) = self.last_seen_mut(op) {
            *last_seen = seen;
        }
    }

    /// Remembers the key's value after a write.
    pub fn on_write(&mut self, op: &Op, result: &CommandResult) {
        let seen = match (op, result) {
            (Op::Put { value, .. }, CommandResult::Put { .. }) => value_number(value.as_bytes()),
            (_, CommandResult::Compared { current, .. }) => {
                current.as_ref().and_then(|item| value_number(&item.value))
            }
            _ => None,
        };
        if let Some(last_seen) = self.last_seen_mut(op) {
            *last_seen = seen;
        }
    }

    /// The slot for the operation's key. Key `k1` has the first slot.
    fn last_seen_mut(&mut self, op: &Op) -> Option<&mut Option<u64>> {
        let key_number: usize = op.key().strip_prefix('k')?.parse().ok()?;
        self.last_seen.get_mut(key_number.checked_sub(1)?)
    }
}

/// Formats a value's number as text: client 3's seventh value is `3.7`.
fn value_text(number: u64) -> String {
    format!(
        "{}.{}",
        number >> COUNTER_BITS,
        number % (1 << COUNTER_BITS)
    )
}

/// The inverse of `value_text`.
fn value_number(text: &[u8]) -> Option<u64> {
    let (client, counter) = std::str::from_utf8(text).ok()?.split_once('.')?;
    Some((client.parse::<u64>().ok()? << COUNTER_BITS) | counter.parse::<u64>().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_unique_and_readable() {
        let number = (3 << COUNTER_BITS) | 7;
        assert_eq!(value_text(number), "3.7");
        assert_eq!(value_number(b"3.7"), Some(number));
        assert_eq!(value_number(b"blue"), None);
    }

    #[test]
    fn disabled_workload_is_never_due() {
        assert_eq!(
            OperationSource::new(&Setup::playground(3, 1), 1).next_start,
            NEVER
        );
    }
}
