//! A node's options, calls and outputs.

use crate::admission::{Admission, NewerLog, UsedIds};
use crate::forward::{
    AttemptOutcome, Effect, Executor, Leadership, Policy, RequestError, RetryWindow,
};
use crate::freshness::LeaseGuard;
use crate::placement::{self, ReplicaStep};
use crate::request::{AdminOutcome, ReplicaRequest, Reply, WriteOutcome};
use raftwerk_core::{ReadPath, Refusal, Span, Time};
use raftwerk_kv::{Command, Payload, Range};
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, LeaderReport};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A node's startup options.
#[derive(Clone, Debug, Default)]
pub struct NodeConfig {
    /// The node ID and placement options.
    pub placement: placement::PlacementConfig,
    /// The persisted admission state, after [`Admission::start`].
    pub admission: Admission,
    /// How long a range map confirmation is valid. `None` disables confirmations, which is safe
    /// only if no range is ever recovered.
    pub confirmation_ttl: Option<Span>,
    /// The bytes that a migration copies per entry.
    pub chunk_bytes: u64,
}

/// A handle to whoever waits for a reply.
pub trait Caller {
    /// Whether the caller has stopped waiting, in which case no further attempt is made.
    fn is_abandoned(&self, now: Time) -> bool;
}

/// What a node needs to know about its surroundings. No method may block. The defaults describe a
/// healthy cluster.
pub trait Environment {
    /// Whether a peer has responded recently.
    fn is_reachable(&self, _node: NodeId) -> bool {
        true
    }

    /// The new node that runs at this member's address, if any.
    fn replacement_of(&self, _node: NodeId) -> Option<NodeId> {
        None
    }

    /// The group whose snapshot a peer is receiving from this node, and a number that grows as that
    /// transfer advances.
    fn transfer_position(&self, _node: NodeId) -> Option<(GroupId, u64)> {
        None
    }

    /// Whether a [comparison](crate::comparison) has shown that this replica holds wrong data.
    fn is_diverged(&self, _group: GroupId, _replica: ReplicaId) -> bool {
        false
    }

    /// The leader of a range, if the driver reaches it only through another node.
    fn relayed_leader(&self, _group: GroupId) -> Option<NodeId> {
        None
    }

    /// Whether the disk is too full for client writes.
    fn is_disk_full(&self) -> bool {
        false
    }

    /// The IDs of past and present members.
    fn used_ids(&self) -> UsedIds {
        UsedIds::default()
    }

    /// A counter that rises whenever a log entry or snapshot on this node suggests that
    /// authentication has been enabled. See [`Call::auth_epoch`].
    fn auth_epoch(&self) -> u64 {
        0
    }
}

/// A healthy cluster.
impl Environment for () {}

/// A request for a group, with the options for routing it.
#[derive(Clone, Debug)]
pub struct Call {
    /// The group.
    pub group: GroupId,
    /// The request for the replica.
    pub request: ReplicaRequest,
    /// Who may execute it, and whether it may be repeated.
    pub policy: Policy,
    /// Which replica on this node it may use.
    pub replica: LocalReplicaPolicy,
    /// How long it may queue at an overloaded leader, in addition to its timeouts.
    pub queue_for: Span,
    /// For a write to `main`: the revision of the settings (users and roles) against which the
    /// caller's permissions were checked. The call fails with [`AttemptError::StaleSettings`]
    /// unless the leader knows that this revision is still current.
    pub settings: Option<u64>,
    /// For a write without a user: the call fails with [`AttemptError::StaleSettings`] if the
    /// applied settings enable authentication when it reaches the local replica.
    pub is_anonymous: bool,
    /// For a change without a user: the [`Environment::auth_epoch`] at which the driver found
    /// authentication disabled. Unlike `is_anonymous`, this also covers settings that this node has
    /// received but not applied. If the epoch has risen, a local attempt fails with
    /// [`AttemptError::StaleSettings`].
    pub auth_epoch: Option<u64>,
    /// For a write or renewal that changes leases: the permission check that the leader repeats.
    /// Only the local replica receives the guard. When the driver forwards the request, it must
    /// send the user's identity along.
    pub guard: Option<Arc<LeaseGuard>>,
    /// For a write: this node's storage quota, in case it leads the group.
    pub quota_bytes: Option<u64>,
    /// For a membership change: proceed even if it risks losing quorum.
    pub force: bool,
    /// Whether this write is held back during a backup
    /// ([`Input::PauseWrites`](super::Input::PauseWrites)) and behind other large writes, for at
    /// most [`Call::queue_for`].
    pub is_throttled: bool,
    /// For a stale read: use ReadIndex instead if the replica is still starting.
    pub falls_back: bool,
}

/// Which local replica a call may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalReplicaPolicy {
    /// Do not use a local replica, for example because it is being added or removed and may lag far
    /// behind.
    None,
    /// Any running replica.
    Any,
    /// Only the replica with this ID. While a call waits, a recovery may replace that replica with
    /// an empty one, which would report existing keys as absent.
    Only(ReplicaId),
}

impl Call {
    /// A call with default options, which may use the local replica. A write is executed at most
    /// once.
    #[must_use]
    pub fn new(group: GroupId, request: ReplicaRequest, retry_window: RetryWindow) -> Call {
        let (executor, effect) = match request {
            ReplicaRequest::Write(_) | ReplicaRequest::Admin(_) | ReplicaRequest::Guarded(..) => {
                (Executor::Leader, Effect::Once)
            }
            ReplicaRequest::Read {
                path: Some(ReadPath::Leader | ReadPath::Lease),
                ..
            } => (Executor::Leader, Effect::None),
            ReplicaRequest::Read { .. } => (Executor::Local, Effect::None),
        };
        Call {
            group,
            request,
            policy: Policy {
                executor,
                effect,
                retry_window,
            },
            replica: LocalReplicaPolicy::Any,
            queue_for: Span(0),
            settings: None,
            is_anonymous: false,
            auth_epoch: None,
            guard: None,
            quota_bytes: None,
            force: false,
            is_throttled: false,
            falls_back: false,
        }
    }

    /// A call for [`Executor::Direct`]. It is queued at the replica without waiting for `advance`.
    #[must_use]
    pub fn direct(group: GroupId, request: ReplicaRequest) -> Call {
        let mut call = Call::new(group, request, RetryWindow::Short);
        call.policy.executor = Executor::Direct;
        call
    }
}

/// Identifies one attempt of a call. Results of abandoned attempts are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttemptId(pub(super) u64);

/// A request to forward. The driver reports the result to [`Node::complete`](super::Node::complete).
#[derive(Clone, Debug)]
pub struct Attempt {
    /// Its ID.
    pub id: AttemptId,
    /// The target group.
    pub group: GroupId,
    /// The target node.
    pub node: NodeId,
    /// The request to send, copied from the call.
    pub request: ReplicaRequest,
    /// The node made the call itself, so there is no caller.
    pub is_internal: bool,
}

/// The result of a forwarded attempt.
#[derive(Debug)]
pub enum AttemptResult<'a> {
    /// The remote replica's reply.
    Replied(&'a Reply),
    /// The request succeeded, and its caller will decode the response. Not for the node's own calls.
    Succeeded,
    /// The peer asks for this read to be sent again on another connection. The attempt's timeout
    /// keeps running.
    Resend,
    /// The peer reported an error, or the connection failed.
    Failed(AttemptOutcome, Problem),
}

/// Why an attempt has failed.
#[derive(Clone, Debug)]
pub enum AttemptError {
    /// A replica replied with a rejection.
    Replied(Reply),
    /// The driver reported a connection or peer error. Or the local leader has diverged, or has no
    /// space for a write.
    Reported(Problem),
    /// The local replica timed out.
    TimedOut,
    /// The remote leader timed out.
    ForwardTimedOut,
    /// The leader was deposed before it replied.
    LeaderDeposed,
    /// The local replica has stopped. The flag is true if the replica had already received the
    /// request, which may then have been executed.
    Stopped(bool),
    /// The group was removed after its keys migrated.
    Retired,
    /// This node is excluded from its cluster.
    NotAdmitted,
    /// The caller's permissions were checked against settings that may be outdated (see
    /// [`Call::settings`]). The request had no effect.
    StaleSettings,
    /// The leader cannot check the caller until it has loaded a snapshot. The request had no effect.
    LoadingSnapshot,
}

impl AttemptError {
    /// Whether a write was rejected because the log or a queue was full.
    #[must_use]
    pub fn is_overload(&self) -> bool {
        match self {
            AttemptError::Replied(reply) => {
                *reply == Reply::Write(WriteOutcome::Rejected(Refusal::Overloaded))
            }
            AttemptError::Reported(problem) => problem.error_kind() == ErrorKind::Overloaded,
            _ => false,
        }
    }
}

/// Why a range change failed.
#[derive(Clone, Debug)]
pub enum ChangeError {
    /// The change is invalid, for this reason.
    Impossible(String),
    /// A concurrent change replaced the map.
    StaleMap,
    /// Too many changes are waiting, or concurrent settings changes kept winning.
    Overloaded,
    /// The settings would exceed the value size limit.
    TooLarge,
    /// `main` could not be read, so nothing changed.
    ReadFailed(RequestError<Box<AttemptError>>),
    /// Writing the map has failed.
    WriteFailed(RequestError<Box<AttemptError>>),
}

/// The next step or the result of a lock call.
#[derive(Clone, Debug)]
pub enum LockStep {
    /// Read this linearizably, then send [`Input::LockReadDone`](super::Input::LockReadDone).
    Read(Range),
    /// Execute this, then send [`Input::LockWriteDone`](super::Input::LockWriteDone) even if the client has
    /// left. The node needs the result to clean up.
    Write(Command),
    /// Nothing to do: the key is queued behind another.
    Waiting {
        /// Another call has written that key since this one did.
        is_overwritten: bool,
    },
    /// The client holds the lock.
    Granted {
        /// A revision at which its key was at the head of the queue.
        revision: u64,
        /// The revision at which its key was created.
        created: u64,
    },
    /// The key is gone: its lease has ended, or its client has removed it.
    Expired,
}

/// A migration's copy progress, which the map records only occasionally.
#[derive(Clone, Debug)]
pub struct MigrationProgress {
    /// The migration's ID.
    pub migration_id: u64,
    /// The number of keys before this chunk.
    pub copied: u64,
    /// The total number of keys.
    pub keys: u64,
    /// The first key of this chunk, if it has one.
    pub key: Option<Payload>,
}

/// What the driver has to do.
#[derive(Clone, Debug)]
pub enum Output<C> {
    /// Run this group's replica, which has work.
    Run(GroupId),
    /// Send this request to another node.
    Forward(Attempt),
    /// This caller's input has taken effect.
    Done(C),
    /// Drop this replica, which may be slow.
    Stopped(Box<crate::replica::Replica<super::Recipient>>),
    /// A call has failed.
    Failed(C, RequestError<Box<AttemptError>>),
    /// Route a request again, and pass this state back if it fails again. `None` means giving up.
    Rerouted(C, Option<super::Rerouting>),
    /// The next step of the lock call with this number.
    Lock(u64, Box<LockStep>),
    /// This peer has timed out, so the connection to it may be dead.
    PeerTimedOut(NodeId),
    /// A range change has finished, or the node cannot leave.
    RangesChanged(C, Result<(), ChangeError>),
    /// A membership change has finished.
    MembersChanged(C, AdminOutcome),
    /// Create, start or destroy a replica, and then send
    /// [`Input::ReplicaStepDone`](super::Input::ReplicaStepDone).
    Replica(Box<KeyRange>, ReplicaStep),
    /// Send these reports to all other nodes. They may be lost.
    Reports(Vec<LeaderReport>),
    /// The node has read a migration's next chunk.
    MigrationProgress(MigrationProgress),
    /// The known leader of this group has changed.
    Leader(GroupId, Leadership),
    /// [`Node::view`](super::Node::view) has changed.
    ViewChanged,
    /// A read of `main` has confirmed the range map, so the local range replicas may run until this
    /// time.
    MapConfirmed(Time),
    /// [`Node::admission`](super::Node::admission) has changed.
    AdmissionChanged,
    /// Persist the peers that reported this node's data loss, and keep all connections open.
    DataLossDetected,
    /// Persist [`Admission::verdicts`](crate::admission::Admission::verdicts).
    VerdictsChanged,
    /// Persist this with [`Locations::on_newer_log`](crate::admission::Locations::on_newer_log).
    NewerLog(NewerLog),
    /// Persist whether this node has been removed from the cluster.
    Removed(bool),
    /// Connect to exactly these peers.
    Peers(BTreeSet<NodeId>),
    /// Log this at info level.
    Info(String),
    /// Log this as a warning.
    Warning(String),
}
