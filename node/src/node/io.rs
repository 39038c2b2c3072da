//! The options of a node, what callers ask it for, and what it asks of its driver.

use crate::access::LeaseGuard;
use crate::admission::{Admission, UsedIds};
use crate::forward::{Effect, End, Executor, Leadership, Outcome, Policy, RetryWindow};
use crate::placement::{self, ReplicaStep};
use crate::request::{AdminOutcome, Reply, Request, WriteOutcome};
use raftwerk_core::{ReadPath, Refusal, Span, Time};
use raftwerk_kv::{Command, Payload, Range};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, LeaderReport};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What a node is told at its start.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Its id, and what it needs for placement.
    pub placement: placement::Options,
    /// What its disk says about its part in the cluster, after [`Admission::begin`].
    pub admission: Admission,
    /// For how long a confirmation of the map counts. `None`: no range is ever recovered, so none is needed.
    pub confirmed_for: Option<Span>,
    /// The bytes that a migration copies per entry.
    pub piece_bytes: u64,
}

/// Whoever waits for a reply of the node.
pub trait Caller {
    /// Whether it has stopped waiting. Then no further attempt is made for it.
    fn is_gone(&self, now: Time) -> bool;
}

/// What a node needs to know about its surroundings. No method may block. The defaults describe a
/// healthy cluster.
pub trait Environment {
    /// Whether another node has given a sign of life lately.
    fn is_reachable(&self, _node: u64) -> bool {
        true
    }

    /// Whether the disk is too full for client writes.
    fn is_disk_full(&self) -> bool {
        false
    }

    /// The ids that members have had.
    fn used_ids(&self) -> UsedIds {
        UsedIds::default()
    }
}

/// A healthy cluster.
impl Environment for () {}

/// A request for a group, wherever its leader and its replicas are.
#[derive(Clone, Debug)]
pub struct Call {
    /// The group.
    pub group: u32,
    /// The request for the replica.
    pub request: Request,
    /// Who may execute it, and whether it may be repeated.
    pub policy: Policy,
    /// Which replica on this node it may use.
    pub replica: OwnReplica,
    /// How long it may wait for room at an overloaded leader, in addition to its timeouts.
    pub queue_for: Span,
    /// For a write to `main`: the settings revision that authorized it. Unless the leader can tell that
    /// this revision is current, the call fails with [`Failure::StaleSettings`].
    pub settings: Option<u64>,
    /// For a write without a user: it fails with [`Failure::StaleSettings`] if authentication has been
    /// enabled by the time that this node leads.
    pub is_anonymous: bool,
    /// For a write or renewal that changes leases. It applies to the local replica only, so the driver
    /// has to forward its caller.
    pub guard: Option<Arc<LeaseGuard>>,
    /// For a membership change: proceed even if it risks losing quorum.
    pub force: bool,
    /// For a write: it waits for [`Input::PauseWrites`](super::Input::PauseWrites) and for other large
    /// writes, within [`Call::queue_for`].
    pub is_throttled: bool,
    /// For a stale read: use ReadIndex instead if the replica is still starting.
    pub falls_back: bool,
}

/// Which replica on its own node a call may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnReplica {
    /// None. One that is arriving or leaving may lag for long.
    None,
    /// Whichever runs.
    Any,
    /// Only the one with this id. While a call waits, a recovery may replace that by one whose store is
    /// still empty, and its caller would take the keys for absent.
    Only(u64),
}

impl Call {
    /// One at a node with a replica. A write is not executed twice.
    #[must_use]
    pub fn new(group: u32, request: Request, retry_window: RetryWindow) -> Call {
        let (executor, effect) = match request {
            Request::Write(_) | Request::Admin(_) | Request::Guarded(..) => {
                (Executor::Leader, Effect::Once)
            }
            Request::Read {
                path: Some(ReadPath::Leader | ReadPath::Lease),
                ..
            } => (Executor::Leader, Effect::None),
            Request::Read { .. } => (Executor::Here, Effect::None),
        };
        Call {
            group,
            request,
            policy: Policy {
                executor,
                effect,
                retry_window,
            },
            replica: OwnReplica::Any,
            queue_for: Span(0),
            settings: None,
            is_anonymous: false,
            guard: None,
            force: false,
            is_throttled: false,
            falls_back: false,
        }
    }

    /// A call for [`Executor::Direct`]. It is queued at the replica without waiting for `advance`.
    #[must_use]
    pub fn direct(group: u32, request: Request) -> Call {
        let mut call = Call::new(group, request, RetryWindow::Short);
        call.policy.executor = Executor::Direct;
        call
    }
}

/// Names one attempt of a call. The node ignores the end of an attempt that it has given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttemptId(pub(super) u64);

/// A request to forward. The driver reports the result to [`Node::complete`](super::Node::complete).
#[derive(Clone, Debug)]
pub struct Attempt {
    /// Its ID.
    pub id: AttemptId,
    /// The target group.
    pub group: u32,
    /// The target node.
    pub node: u64,
    /// The request to send, copied from the call.
    pub request: Request,
    /// The node made the call itself, so there is no caller.
    pub is_own: bool,
}

/// The result of a forwarded attempt.
#[derive(Debug)]
pub enum AttemptResult<'a> {
    /// The remote replica's reply.
    Replied(&'a Reply),
    /// The request succeeded, and its caller will decode the response. Not for the node's own calls.
    Succeeded,
    /// The peer wants this read on another connection. Its timeout keeps running.
    Resend,
    /// The peer reported an error, or the connection failed.
    Failed(Outcome, Problem),
}

/// Why an attempt has failed.
#[derive(Clone, Debug)]
pub enum Failure {
    /// A replica has given this reply instead.
    Replied(Reply),
    /// The driver has reported this.
    Reported(Problem),
    /// The replica on this node has not replied in time.
    TimedOut,
    /// The leader has not replied in time.
    Silent,
    /// The leader has not replied before a later one was known.
    Replaced,
    /// The replica on this node has stopped. True: it had got the request.
    Stopped(bool),
    /// The group was removed after its keys migrated.
    Retired,
    /// This node takes no part in its cluster.
    Outside,
    /// Nothing was done: see [`Call::settings`].
    StaleSettings,
}

impl Failure {
    /// Whether a write has found no room in the log, or in a queue before it.
    #[must_use]
    pub fn is_overload(&self) -> bool {
        match self {
            Failure::Replied(reply) => {
                *reply == Reply::Write(WriteOutcome::Refused(Refusal::Overloaded))
            }
            Failure::Reported(problem) => problem.error_kind() == ErrorKind::Overloaded,
            _ => false,
        }
    }
}

/// Why a change of the ranges was not made.
#[derive(Clone, Debug)]
pub enum ChangeError {
    /// It is not possible, for this reason.
    Impossible(String),
    /// Another change of the map came between.
    OldMap,
    /// Too many changes are waiting, or other changes of the settings kept coming between.
    Overloaded,
    /// The settings would be larger than a value may be.
    TooLarge,
    /// `main` could not be read, so nothing was done.
    NotRead(End<Box<Failure>>),
    /// Writing the map has failed.
    NotWritten(End<Box<Failure>>),
}

/// What a call for a lock needs next, or how it ends.
#[derive(Clone, Debug)]
pub enum LockStep {
    /// Read this linearizably, then send [`Input::LockRead`](super::Input::LockRead).
    Read(Range),
    /// Execute this, then send [`Input::LockWrote`](super::Input::LockWrote), also if the client has left
    /// meanwhile: only then does the node know what to clean up.
    Write(Command),
    /// Nothing: its key is in the queue, and another one is ahead.
    Sleeps {
        /// Another call has written that key since this one did.
        is_overwritten: bool,
    },
    /// The client holds the lock.
    Granted {
        /// The revision at which its key was the first.
        revision: u64,
        /// The revision at which its key was created.
        created: u64,
    },
    /// The key is gone: its lease has ended, or its client has removed it.
    Expired,
}

/// A migration's copy progress, which the map records only occasionally.
#[derive(Clone, Debug)]
pub struct Copying {
    /// The migration's ID.
    pub hand_over: u64,
    /// How many keys come before this piece.
    pub copied: u64,
    /// How many keys there are in all.
    pub keys: u64,
    /// The first key of this piece, if it has one.
    pub key: Option<Payload>,
}

/// What the driver has to do.
#[derive(Clone, Debug)]
pub enum Output<C> {
    /// Run this group's replica, which has work.
    Run(u32),
    /// Send this request to another node.
    Forward(Attempt),
    /// This caller's input has taken effect.
    Done(C),
    /// Free this replica, which may take long.
    Stopped(Box<crate::Replica<super::Recipient>>),
    /// A call has failed.
    Ended(C, End<Box<Failure>>),
    /// Route a request again, and pass this state back if it fails again. `None` means giving up.
    Rerouted(C, Option<super::Rerouting>),
    /// The next step of the call for a lock that has this number.
    Lock(u64, Box<LockStep>),
    /// This peer has timed out, so the connection to it may be dead.
    Silent(u64),
    /// A change of the ranges has ended, or the node cannot leave.
    RangesChanged(C, Result<(), ChangeError>),
    /// A change of the members has ended.
    MembersChanged(C, AdminOutcome),
    /// Create, start or destroy a replica, and then send
    /// [`Input::ReplicaStepDone`](super::Input::ReplicaStepDone).
    Replica(Box<KeyRange>, ReplicaStep),
    /// Send these reports to all other nodes. They may be lost.
    Reports(Vec<LeaderReport>),
    /// The node has read a migration's next chunk.
    Copying(Copying),
    /// The node believes in another leader of this group, or in none.
    Leader(u32, Leadership),
    /// [`Node::view`](super::Node::view) has changed.
    View,
    /// The replicas of ranges may rely on the map until this time.
    Confirmed(Time),
    /// [`Node::admission`](super::Node::admission) has changed.
    Admission,
    /// Record the nodes that say that this one has lost its data, and stay in touch with all.
    Forgot,
    /// Record that this node is removed (true), or a member again.
    Removed(bool),
    /// Stay in touch with these nodes, and with no others.
    Peers(BTreeSet<u64>),
    /// Log what was done, and why.
    Info(String),
    /// Log what an operator has to know.
    Warning(String),
}
