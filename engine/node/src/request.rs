//! The requests that a replica accepts, and its replies. All are plain data.

use crate::freshness::LeaseGuard;
use crate::members::MembershipError;
use raftwerk_core::{Index, Members, Outcome, Payload, ReadPath, Refusal, Span, Time};
use raftwerk_kv::CommandResult;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use std::sync::Arc;

/// A request. It gets exactly one [`Reply`] of the same kind, unless the replica stops first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaRequest {
    /// Append this encoded `kv` request to the log.
    Write(Payload),
    /// Reply once the store may be read.
    Read {
        /// The linearizable read protocol, or `None` for a stale read.
        path: Option<ReadPath>,
        /// What is read.
        subject: ReadSubject,
    },
    /// Change the membership or the leader.
    Admin(AdminRequest),
    /// A write or leader read that changes leases. The leader begins it only if the guard holds:
    /// the caller may write every key of those leases.
    Guarded(Arc<LeaseGuard>, Box<ReplicaRequest>),
}

impl ReplicaRequest {
    /// The request without its guard.
    #[must_use]
    pub fn unguarded(&self) -> &ReplicaRequest {
        match self {
            ReplicaRequest::Guarded(_, request) => request.unguarded(),
            request => request,
        }
    }
}

/// What a read accesses, if that affects how the replica handles it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadSubject {
    /// The contents of the store.
    Store,
    /// Also the remaining TTL of leases, which only the leader knows.
    LeaseTtls,
    /// Whether this lease exists. If it does, it is renewed.
    Renewal(i64),
}

/// A change to the group's membership or leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminRequest {
    /// Make one membership change.
    Change(MemberChange),
    /// Replace the membership.
    Reconfigure(Box<Members>),
    /// Transfer leadership, to the given member or to one that the leader picks.
    Transfer(Option<ReplicaId>),
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A write.
    Write(WriteOutcome),
    /// A read.
    Read(Result<ReadPermit, ReadError>),
    /// An admin request.
    Admin(AdminOutcome),
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// Committed and applied.
    Applied(AppliedWrite),
    /// Not executed: the core rejected the proposal.
    Rejected(Refusal),
    /// Not executed: the command was corrupted in memory.
    Corrupt,
    /// Not executed: the disk is full.
    NoSpace,
    /// Not executed: the range map changed while the write was queued.
    StaleMap,
    /// It was not committed, and never will be.
    Lost,
    /// Leadership was lost while it was in the log: it may or may not be committed.
    Unknown,
    /// Not executed: the caller may lack permission for a key of a lease that it changes (see
    /// [`LeaseGuard`]).
    Unauthorized,
}

/// A write that the leader has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedWrite {
    /// The state machine's result.
    pub result: CommandResult,
    /// The term of its entry.
    pub term: u64,
    /// The index of its entry.
    pub index: u64,
    /// The node that proposed it.
    pub leader: NodeId,
}

/// Permission to serve a read from the current store, before the replica applies another entry.
///
/// The driver looks the value up itself, or takes a cheap copy of the store and does that elsewhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPermit {
    /// The read index. The store has applied at least this entry.
    pub index: Index,
    /// The end of the leader's lease, if the read relies on it.
    pub lease: Option<Time>,
    /// For a stale read, an upper bound on the store's age, if one is known.
    pub age: Option<Span>,
}

/// Why a read is not served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The replica cannot currently confirm that its store is up to date.
    Rejected(Refusal),
    /// The store has not caught up yet with what it held before the last restart.
    Starting,
    /// The caller may lack permission for a key of the lease that it renews or checks (see
    /// [`LeaseGuard`]).
    Unauthorized,
}

/// The result of an admin request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminOutcome {
    /// The core accepted the request and reported its outcome.
    Completed(AdminResult),
    /// Not executed: the core rejected the request.
    Rejected(Refusal),
    /// Not executed: the change is invalid for the current membership.
    Invalid(MembershipError),
}

/// The outcome of an admin request that the core accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminResult {
    /// Whether it succeeded.
    pub outcome: Outcome,
    /// The membership when it completed.
    pub members: Box<Members>,
    /// The term when it completed.
    pub term: u64,
}
