//! Random commands and reads. They use few keys, values and leases, so that they often collide.

use crate::NO_LEASE;
use proptest::prelude::*;
use raftwerk_kv::{
    Command, Compare, Detail, Expect, Keys, Operation, Order, Payload, Put, Range, Relation,
    Request, SessionTag, Target, Transaction,
};

/// A request whose session is chosen when it runs.
#[derive(Clone, Debug)]
pub struct GeneratedRequest {
    /// An index into the sessions opened so far, and a sequence number.
    session: Option<(usize, u64)>,
    pub command: Command,
    pub detail: Detail,
}

fn key() -> impl Strategy<Value = Payload> {
    prop_oneof![Just("a"), Just("b"), Just("ba"), Just("bb"), Just("c")]
        .prop_map(|key| key.as_bytes().into())
}

fn value() -> impl Strategy<Value = Payload> {
    prop_oneof![Just(""), Just("1"), Just("2")].prop_map(|value| value.as_bytes().into())
}

fn expect() -> impl Strategy<Value = Expect> {
    prop_oneof![
        Just(Expect::Absent),
        value().prop_map(Expect::Value),
        (0..12u64).prop_map(Expect::Revision),
    ]
}

/// Any command that does not enable MVCC.
pub fn basic_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        4 => (key(), value()).prop_map(|(key, value)| Command::Put { key, value }),
        3 => key().prop_map(|key| Command::Delete { key }),
        4 => (key(), expect(), prop::option::of(value()))
            .prop_map(|(key, expect, value)| Command::CompareAndSet { key, expect, value }),
        2 => Just(Command::OpenSession),
        1 => (1..20u64).prop_map(|session| Command::CloseSession { session }),
    ]
}

/// Any level of detail for a response.
pub fn detail() -> impl Strategy<Value = Detail> {
    prop_oneof![
        Just(Detail::Unbounded),
        Just(Detail::Value),
        Just(Detail::Revisions)
    ]
}

/// Basic commands, some of them in sessions.
pub fn steps() -> impl Strategy<Value = Vec<GeneratedRequest>> {
    let session_index = 0..6usize;
    let sequence = 0..5u64;
    let step = (
        prop::option::of((session_index, sequence)),
        basic_command(),
        detail(),
    );
    let step = step.prop_map(|(session, command, detail)| GeneratedRequest {
        session,
        command,
        detail,
    });
    prop::collection::vec(step, 0..80)
}

impl GeneratedRequest {
    /// Builds the request, in an opened session or an unknown one.
    pub fn request(&self, opened: &[u64]) -> Request {
        let session = self.session.map(|(pick, sequence)| {
            // No test log is long enough to open session 1000.
            let session = opened.get(pick).copied().unwrap_or(1000);
            SessionTag { session, sequence }
        });
        Request {
            session,
            command: self.command.clone(),
        }
    }
}

/// Any interval.
pub fn keys() -> impl Strategy<Value = Keys> {
    prop_oneof![
        3 => key().prop_map(Keys::One),
        1 => (key(), key()).prop_map(|(first, end)| Keys::Between(first, end)),
        1 => key().prop_map(Keys::From),
        1 => Just(Keys::prefix(b"b")),
        1 => Just(Keys::all()),
    ]
}

/// Any read, often of a revision that exists.
pub fn range() -> impl Strategy<Value = Range> {
    let order = prop_oneof![
        4 => Just(Order::Key),
        1 => Just(Order::Version),
        1 => Just(Order::CreateRevision),
        1 => Just(Order::ModRevision),
        1 => Just(Order::Value),
    ];
    let bounds =
        || prop_oneof![3 => Just(0..=u64::MAX), 1 => (0..9u64, 0..30u64).prop_map(|(a, b)| a..=b)];
    let flags = (
        any::<bool>(),
        prop::bool::weighted(0.2),
        prop::bool::weighted(0.2),
    );
    // Revision 0 is the current one, and a limit of 0 means none.
    let revision = prop_oneof![1 => Just(0), 2 => 0..30u64];
    let limit = 0..5u64;
    (keys(), revision, limit, bounds(), bounds(), order, flags).prop_map(
        |(keys, revision, limit, modified, created, order, (descending, keys_only, count_only))| {
            Range {
                keys,
                revision,
                limit,
                modified,
                created,
                order,
                descending,
                keys_only,
                count_only,
            }
        },
    )
}

fn compare() -> impl Strategy<Value = Compare> {
    let relation = prop_oneof![
        Just(Relation::Equal),
        Just(Relation::Greater),
        Just(Relation::Less),
        Just(Relation::NotEqual),
    ];
    let target = prop_oneof![
        (-1..4i64).prop_map(Target::Version),
        (0..12i64).prop_map(Target::CreateRevision),
        (0..12i64).prop_map(Target::ModRevision),
        value().prop_map(Target::Value),
        (0..4i64).prop_map(Target::Lease),
    ];
    (keys(), relation, target).prop_map(|(keys, relation, target)| Compare {
        keys,
        relation,
        target,
    })
}

fn operation() -> impl Strategy<Value = Operation> {
    // A lease or value of `None` keeps the key's current one.
    let lease =
        prop_oneof![4 => Just(Some(NO_LEASE)), 1 => Just(None), 2 => (1..4i64).prop_map(Some)];
    let value = prop_oneof![5 => value().prop_map(Some), 1 => Just(None)];
    let put = (key(), value, lease, any::<bool>()).prop_map(|(key, value, lease, previous)| {
        Operation::Put(Put {
            key,
            value,
            lease,
            previous,
        })
    });
    let delete = (keys(), any::<bool>());
    let leaf = prop_oneof![
        4 => put,
        2 => delete.prop_map(|(keys, previous)| Operation::Delete { keys, previous }),
        2 => range().prop_map(Operation::Range),
    ];
    // Nest up to two levels deep, aiming at 12 operations in all and three per transaction.
    leaf.prop_recursive(2, 12, 3, |inner| {
        transaction_of(inner).prop_map(Operation::Transaction)
    })
}

fn transaction_of(
    operation: impl Strategy<Value = Operation> + Clone,
) -> impl Strategy<Value = Transaction> {
    let branch = || prop::collection::vec(operation.clone(), 0..4);
    (prop::collection::vec(compare(), 0..3), branch(), branch()).prop_map(
        |(compares, success, failure)| Transaction {
            compares,
            success,
            failure,
        },
    )
}

/// A valid command of request format 4 or older.
pub fn command() -> impl Strategy<Value = Command> {
    let any = prop_oneof![
        8 => transaction_of(operation().boxed()).prop_map(Command::Transaction),
        2 => basic_command(),
        1 => (0..20u64).prop_map(|revision| Command::Compact { revision }),
        2 => (0..4i64).prop_map(|lease| Command::GrantLease { lease, seconds: 9 }),
        1 => prop::collection::vec(1..4i64, 0..3)
            .prop_map(|leases| Command::RevokeLeases { leases }),
    ];
    any.prop_filter("a key would change twice", |command| {
        command.validate().is_ok()
    })
}

/// Fewer than `max_len` commands from [`command`].
pub fn program(max_len: usize) -> impl Strategy<Value = Vec<Command>> {
    prop::collection::vec(command(), 0..max_len)
}
