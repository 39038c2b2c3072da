//! The world's own clients use the whole store: transactions of several keys, leases, compaction.
//!
//! They have sessions, and use the same ids of leases again and again. The plain state machine of the
//! world decides every answer.

use crate::linear::UNRECORDED;
use raftwerk_kv::{
    Command, Compare, Keys, MAX_SHORT_KEY_BYTES, Operation, Payload, Put, Range, Relation, Target,
    Transaction,
};
use raftwerk_sim::{Purpose, Stream, Watch, World};

/// Few keys and leases collide often.
const KEYS: u64 = 5;
const LEASES: u64 = 3;

/// From this revision on, some transactions compare a long key. That takes request format 6, after
/// which the leaders compact the history, too. Only one seed in five does so, because faults of
/// locks then take far more seeds to show.
const LONG_KEY_FROM: u64 = 40;

/// Gives commands to clients that pause.
#[derive(Clone, Debug)]
pub(super) struct Commands(Stream);

impl Watch for Commands {
    fn look(&mut self, world: &mut World) {
        let client = self.0.within(1, world.setup().clients);
        if world.is_idle(client) && self.0.below(8) == 0 {
            let node = self.0.within(1, world.setup().nodes);
            let revision = world.store(node).map_or(1, |store| store.revision());
            let command = self.command(world.setup().seed, revision);
            world.submit(client, node, UNRECORDED, command);
        }
    }
}

impl Commands {
    pub fn new(seed: u64) -> Commands {
        Commands(Stream::new(seed, Purpose::Course, 20))
    }

    fn command(&mut self, seed: u64, revision: u64) -> Command {
        match self.0.below(12) {
            0 | 6 => Command::Compact {
                revision: self.0.within(revision.saturating_sub(4), revision + 4),
            },
            1 => Command::RevokeLeases {
                leases: vec![self.lease(), self.lease()],
            },
            2..=5 => Command::GrantLease {
                lease: self.lease(),
                seconds: 1,
            },
            _ => Command::Transaction(Transaction {
                compares: vec![Compare {
                    keys: Keys::One(self.compared_key(seed % 5 == 2 && revision >= LONG_KEY_FROM)),
                    relation: Relation::Equal,
                    target: Target::Version(0),
                }],
                success: self.branch(),
                failure: self.branch(),
            }),
        }
    }

    fn compared_key(&mut self, may_be_long: bool) -> Payload {
        match self.0.below(KEYS) {
            0 if may_be_long => vec![b'k'; MAX_SHORT_KEY_BYTES + 1].into(),
            number => key(number),
        }
    }

    /// Deletes the first keys, and puts or reads the others, in any order. No key changes twice.
    fn branch(&mut self) -> Vec<Operation> {
        let first = self.0.below(KEYS);
        let (keys, previous) = (Keys::Between(key(0), key(first)), true);
        let mut operations = vec![Operation::Delete { keys, previous }];
        for key in (first..KEYS).map(key) {
            let put = Put::new(&key, self.0.below(1_000).to_string());
            let lease = Some(self.lease());
            let operation = match self.0.below(3) {
                0 => Operation::Range(Range::of(Keys::One(key))),
                1 => Operation::Put(Put { lease, ..put }),
                _ => Operation::Put(Put { previous, ..put }),
            };
            let place = self.0.within(0, operations.len() as u64);
            operations.insert(place as usize, operation);
        }
        operations
    }

    fn lease(&mut self) -> i64 {
        self.0.within(1, LEASES) as i64
    }
}

fn key(number: u64) -> Payload {
    format!("{UNRECORDED}{number}").as_bytes().into()
}
