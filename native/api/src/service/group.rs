//! A handle for one Raft group, wherever its leader and replicas are. `service` builds on it.
//!
//! | file                                        | content                                       |
//! |---------------------------------------------|-----------------------------------------------|
//! | `call`                                      | submits a request to the node                 |
//! | `writes`, `reads`, `settings`, `status`     | the kinds of requests                         |
//! | `origin`, `results`                         | who is asking, and typed results              |
//! | `permissions`, `keys`, `siblings`, `alarms` | checks                                        |
//! | `freshness`                                 | keeps permission checks current               |
//! | `errors`, `recovery`                        | API errors, and advice for unavailable ranges |
//! | `bypass`                                    | a local replica that is diverged or cut off   |
//! | `proxy`                                     | streams of a group without a local replica    |

mod alarms;
mod bypass;
mod call;
mod errors;
mod freshness;
mod keys;
mod origin;
mod permissions;
mod proxy;
mod reads;
mod recovery;
mod results;
mod settings;
mod siblings;
mod status;
mod writes;

pub use bypass::diverged;
pub use keys::RangeCheck;
pub use origin::{RequestContext, Served};
pub use proxy::check_proxied_size;
pub use reads::{Located, STALE_READ};
pub use results::FromResult;
pub use settings::{pre_write_error, settings_conflict, settings_too_large};
pub use status::unresponsive;

use super::local_node::LocalNode;
use crate::limits::LARGE_WRITES_BYTES;
use raftwerk_channels::inbox::Inbox;
use raftwerk_channels::leadership::LeadershipReceiver;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::observe::Observer;
use raftwerk_kv::Keys;
use raftwerk_net::budget::Budget;
use raftwerk_net::shutdown::{ShutdownPhase, reached};
use raftwerk_node::access::Secret;
use raftwerk_peers::groups::LocalReplica;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::{Mutex, watch};

/// A handle for one Raft group.
pub(crate) struct GroupHandle {
    pub node: Arc<LocalNode>,
    /// The group's range, or `None` for `main`.
    pub range: Option<RangeScope>,
    /// Its leader, as far as this node knows.
    pub leader: LeadershipReceiver,
    /// The local replica. If there is none, every request is forwarded.
    replica: Option<ReplicaHandle>,
    /// The log index of the last write that this node forwarded and then acknowledged to a client.
    /// A stale read first waits briefly for the local replica to reach this index.
    last_acknowledged_index: AtomicU64,
    /// Limits the bytes of large writes that this node's clients have in flight. A write's timeout
    /// starts only once it fits within this budget.
    large_writes: Budget,
}

/// The range of a group.
pub struct RangeScope {
    pub name: String,
    keys: Keys,
    /// The number of the range's Raft group.
    number: GroupId,
    /// The group replaces one that lost its quorum.
    was_recovered: bool,
    /// Before a watch sends events, a read of `main` brings the users and roles up to date. The
    /// last such read started after the range had reached this revision, so events up to this
    /// revision need no further read.
    confirmed_revision: AtomicU64,
    /// Held while a watch reads `main` to update the users and roles, so that concurrent watches
    /// share one read.
    confirmation_lock: Mutex<()>,
    /// The token secret at the time when this node last told the range that authentication is
    /// enabled. Disabling and enabling authentication generates a new secret, which shows that the
    /// range must be told again.
    announced_secret: Mutex<Option<Secret>>,
    main: Arc<GroupHandle>,
}

/// The replica of a group on this node.
pub struct ReplicaHandle {
    /// The replica's ID within its group.
    pub id: ReplicaId,
    pub inbox: Arc<Inbox>,
    pub observer: Arc<Observer>,
    pub metrics: Arc<Metrics>,
    /// Closes when the replica leaves this node. `None` for `main`, which never does.
    pub stopped: Option<watch::Receiver<()>>,
}

impl GroupHandle {
    /// The group `main`.
    pub fn for_main(
        node: Arc<LocalNode>,
        leader: LeadershipReceiver,
        replica: ReplicaHandle,
    ) -> GroupHandle {
        GroupHandle {
            node,
            range: None,
            leader,
            replica: Some(replica),
            last_acknowledged_index: AtomicU64::new(0),
            large_writes: Budget::new(LARGE_WRITES_BYTES),
        }
    }

    /// The group of a range.
    pub fn for_range(
        main: &Arc<GroupHandle>,
        range: &KeyRange,
        replica: Option<&LocalReplica>,
    ) -> GroupHandle {
        GroupHandle {
            node: Arc::clone(&main.node),
            range: Some(RangeScope {
                name: range.name.clone(),
                keys: range.keys(),
                number: range.group,
                was_recovered: range.recoveries > 0,
                confirmed_revision: AtomicU64::new(0),
                confirmation_lock: Mutex::new(()),
                announced_secret: Mutex::new(None),
                main: Arc::clone(main),
            }),
            leader: main.node.peers.groups.get(range.group).leader.subscribe(),
            replica: replica.map(|local| ReplicaHandle {
                id: local.id,
                inbox: Arc::clone(&local.inbox),
                observer: Arc::clone(&local.observer),
                metrics: Arc::clone(&local.metrics),
                stopped: Some(local.stopped.clone()),
            }),
            last_acknowledged_index: AtomicU64::new(0),
            large_writes: Budget::new(LARGE_WRITES_BYTES),
        }
    }

    /// The group number, which is 0 for `main`.
    pub fn number(&self) -> GroupId {
        self.range.as_ref().map_or(GroupId(0), |range| range.number)
    }

    /// Whether this handle was created for the range's current bounds.
    pub fn has_bounds_of(&self, range: &KeyRange) -> bool {
        // In a `KeyRange`, an empty `to` means that the range has no upper bound.
        let (from, to) = match self.range.as_ref().map(|range| &range.keys) {
            Some(Keys::Between(from, to)) => (from, &to[..]),
            Some(Keys::From(from)) => (from, &[][..]),
            _ => return false,
        };
        **from == *range.from.as_bytes() && to == range.to.as_bytes()
    }

    /// Whether this node believes that it leads the group.
    pub fn is_leader(&self) -> bool {
        self.leader.borrow().leader == Some(self.node.id)
    }

    /// Whether it has a replica on this node.
    pub fn has_local_replica(&self) -> bool {
        self.replica.is_some()
    }

    /// Its replica on this node.
    ///
    /// # Panics
    /// If the group has no replica on this node. `main` always has one.
    pub fn local(&self) -> &ReplicaHandle {
        self.replica
            .as_ref()
            .expect("a group without a replica forwards its requests")
    }

    /// The store revision of its replica on this node, if it has one.
    pub fn local_revision(&self) -> Option<u64> {
        let replica = self.replica.as_ref()?;
        Some(replica.inbox.progress().revision())
    }

    /// Waits until client connections must close, or the local replica stops.
    pub async fn closed(&self) {
        let closing = reached(self.node.phases.clone(), ShutdownPhase::Closing);
        let Some(mut ended) = self
            .replica
            .as_ref()
            .and_then(|local| local.stopped.clone())
        else {
            return closing.await;
        };
        tokio::select! {
            () = closing => {}
            _ = ended.changed() => {}
        }
    }

    /// The group `main`, which stores the settings.
    fn main(&self) -> &GroupHandle {
        self.range.as_ref().map_or(self, |range| &range.main)
    }
}
