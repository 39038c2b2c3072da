//! Clients with sessions that send multi-key transactions and compactions to `main`, and reuse lease IDs.
//!
//! The reference store checks every response.

use super::TRANSACTION_CLIENTS;
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_kv::{
    Command, Compare, Keys, MAX_SHORT_KEY_BYTES, Operation, Payload, Put, Range, Relation, Target,
    Transaction,
};
use raftwerk_node::node::MAIN;
use raftwerk_sim::Stream;

/// No range contains these keys.
pub const PREFIX: &str = "shared/";
/// There are few keys and leases, so that requests collide often.
const KEYS: u64 = 5;
const LEASES: u64 = 3;

/// In some seeds, transactions compare a very long key once the store has reached this revision.
/// Such a key needs request format 6, and the first request in that format turns on automatic
/// compaction. So these seeds test the store both before and after that switch.
const LONG_KEY_FROM: u64 = 40;

pub struct Transactions {
    rng: Stream,
}

impl Plugin for Transactions {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for client in TRANSACTION_CLIENTS {
            if cx.is_under_load()
                && cx.cluster.group(MAIN).is_idle(client)
                && self.rng.below(2) == 0
                && let Some((_, node)) = cx.any_replica(MAIN, &mut self.rng)
            {
                let revision = cx
                    .cluster
                    .group(MAIN)
                    .store(node.0)
                    .map_or(1, |store| store.revision());
                let command = self.command(cx.seed, revision, cx.clients.next_id());
                cx.cluster
                    .group_mut(MAIN)
                    .submit(client, node.0, "#transaction", command);
            }
        }
        Ok(())
    }
}

impl Transactions {
    pub fn new(streams: &mut Streams) -> Transactions {
        Transactions {
            rng: streams.claim(Source::Transactions),
        }
    }

    /// A random compaction, revocation, grant or transaction.
    fn command(&mut self, seed: u64, revision: u64, value: u64) -> Command {
        // Of 12 commands, 2 are compactions, 1 is a revocation, 4 are grants and 5 are
        // transactions.
        match self.rng.below(12) {
            0 | 6 => Command::Compact {
                revision: self.rng.within(revision.saturating_sub(4), revision + 4),
            },
            1 => Command::RevokeLeases {
                leases: vec![self.lease(), self.lease()],
            },
            2..=5 => Command::GrantLease {
                lease: self.lease(),
                seconds: 1,
            },
            _ => {
                // One seed in five may also compare a very long key, later in the run.
                let may_be_long = seed % 5 == 2 && revision >= LONG_KEY_FROM;
                Command::Transaction(Transaction {
                    // Version 0 means that the key does not exist.
                    compares: vec![Compare {
                        keys: Keys::One(self.compared_key(may_be_long)),
                        relation: Relation::Equal,
                        target: Target::Version(0),
                    }],
                    success: self.branch(value),
                    failure: self.branch(value),
                })
            }
        }
    }

    fn compared_key(&mut self, may_be_long: bool) -> Payload {
        match self.rng.below(KEYS) {
            // This key is one byte too long for the older request formats.
            0 if may_be_long => vec![b'k'; MAX_SHORT_KEY_BYTES + 1].into(),
            number => key(number),
        }
    }

    /// Builds one branch of a transaction, with its operations in random order. It deletes the keys
    /// below a random number, and puts or reads each of the others. So no key is changed twice,
    /// which the store would reject.
    fn branch(&mut self, value: u64) -> Vec<Operation> {
        let first_kept = self.rng.below(KEYS);
        let keys = Keys::Between(key(0), key(first_kept));
        // Ask for the previous values, so that the responses cover them too.
        let previous = true;
        let mut operations = vec![Operation::Delete { keys, previous }];
        for key in (first_kept..KEYS).map(key) {
            let put = Put::new(&key, value.to_string());
            let lease = Some(self.lease());
            let operation = match self.rng.below(3) {
                0 => Operation::Range(Range::of(Keys::One(key))),
                1 => Operation::Put(Put { lease, ..put }),
                _ => Operation::Put(Put { previous, ..put }),
            };
            let position = self.rng.within(0, operations.len() as u64);
            operations.insert(position as usize, operation);
        }
        operations
    }

    fn lease(&mut self) -> i64 {
        self.rng.within(1, LEASES) as i64
    }
}

fn key(number: u64) -> Payload {
    format!("{PREFIX}{number}").as_bytes().into()
}
