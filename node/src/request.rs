//! What callers ask a replica for, and what they get back. All of it is plain data.

use crate::access::LeaseGuard;
use crate::members::Objection;
use raftwerk_core::{Index, Members, Outcome, Payload, ReadPath, Refusal, Span, Time};
use raftwerk_kv::Answer;
use raftwerk_wire::client::MemberChange;
use std::sync::Arc;

/// A request. It gets exactly one [`Reply`] of the same kind, unless the replica stops first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Put this encoded `kv` request into the log.
    Write(Payload),
    /// Say when the store may be read.
    Read {
        /// How the store is proven fresh; `None`: it may be stale.
        path: Option<ReadPath>,
        /// What is read.
        subject: Subject,
    },
    /// Change the group itself.
    Admin(AdminRequest),
    /// A write or leader read that the leader begins only if the guard holds.
    Guarded(Arc<LeaseGuard>, Box<Request>),
}

impl Request {
    /// The request without its guard.
    #[must_use]
    pub fn unguarded(&self) -> &Request {
        match self {
            Request::Guarded(_, request) => request.unguarded(),
            request => request,
        }
    }
}

/// What a read is about, as far as the replica has to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The contents of the store.
    Store,
    /// Also the time that leases have left, which only the leader knows.
    LeaseTimes,
    /// Whether this lease exists. If it does, its time begins again.
    Renewal(i64),
}

/// A change of the group itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminRequest {
    /// Change the members by one step.
    Change(MemberChange),
    /// Give the group these members.
    Reconfigure(Box<Members>),
    /// Transfer leadership, to this node or to one that the leader picks.
    Transfer(Option<u64>),
}

/// How a request ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A write.
    Write(WriteOutcome),
    /// A read.
    Read(Result<ReadPermit, ReadError>),
    /// An admin request.
    Admin(AdminOutcome),
}

/// How a write ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// Committed and applied.
    Applied(AppliedWrite),
    /// Nothing was done.
    Refused(Refusal),
    /// Nothing was done: the command was damaged in memory.
    Damaged,
    /// Nothing was done: the disk is full.
    NoSpace,
    /// Nothing was done: this member does not understand the command.
    TooOld(u64),
    /// Nothing was done: it does not fit the ranges that were there when its turn came.
    OldMap,
    /// It was not committed, and never will be.
    Lost,
    /// Leadership was lost while it was in the log: it may or may not be committed.
    Unknown,
    /// Nothing was done: its [`LeaseGuard`] may not hold.
    Unauthorized,
}

/// A write that the leader has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedWrite {
    /// The answer of the store.
    pub answer: Answer,
    /// The term of its entry.
    pub term: u64,
    /// The index of its entry.
    pub index: u64,
    /// The node that proposed it.
    pub leader: u64,
}

/// The read may be answered from the store as it is now, before the replica applies anything else.
///
/// The driver looks the value up itself, or takes a cheap copy of the store and does that elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPermit {
    /// The read point: the store covers at least this entry.
    pub index: Index,
    /// The end of the leader's lease, if the read relies on it.
    pub lease: Option<Time>,
    /// For reads that may be stale: the greatest possible age of the store, if it is known.
    pub age: Option<Span>,
}

/// Why a read is not served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The store cannot be proven fresh here and now.
    Refused(Refusal),
    /// The store has not caught up yet with what it held before the last restart.
    Starting,
    /// The [`LeaseGuard`] of a leader read may not hold.
    Unauthorized,
}

/// How an admin request ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminOutcome {
    /// The core has ended it.
    Ended(AdminEnd),
    /// Nothing was done.
    Refused(Refusal),
    /// Nothing was done: the change is not possible with the current members.
    Impossible(Objection),
}

/// An admin request that the core has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminEnd {
    /// How.
    pub outcome: Outcome,
    /// The members in force at that moment.
    pub members: Box<Members>,
    /// The term at that moment.
    pub term: u64,
}
