//! Checks that stale state on lagging replicas never authorizes a request, in `main` or in a range.
//!
//! Ada reads through any replica while her permissions are revoked and restored, and while authentication
//! is disabled and enabled. Bob has no permission, and revokes and renews leases while an administrator
//! attaches keys to them.
//!
//! An *epoch* is the number of permission changes so far. A *notice* is the log entry that tells a
//! range that authentication was enabled.

mod shared_leases;

use super::clients::{Response, TIMEOUT, pick, write};
use super::users::{AccessHistory, is_allowed_by, is_granted};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, CommandResult, Keys, Operation, Put, Store, Transaction};
use raftwerk_node::access::{Caller, Change, Secret};
use raftwerk_node::forward::{Executor, RetryWindow};
use raftwerk_node::freshness::{KnownSettings, LeaseGuard, ServedRead, enabling_revision};
use raftwerk_node::node::{Call, MAIN};
use raftwerk_node::settings::Settings;
use raftwerk_node::{ReadSubject, ReplicaRequest};
use raftwerk_sim::Stream;
use raftwerk_wire::access::PermissionType;
use raftwerk_wire::ids::{GroupId, NodeId};
use shared_leases::SharedLeases;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A user without any permission.
const BOB: &str = "bob";
/// Bob also revokes this nonexistent lease, which distinguishes his entries from expiries.
const MARKER_LEASE: i64 = -7;

/// A read by Ada, the user whose permissions keep changing.
#[derive(Clone, Copy)]
struct Read {
    node: NodeId,
    group: GroupId,
    path: ReadPath,
    /// The number of permission changes that the read must respect. These are the changes that had
    /// been acknowledged when the read was sent, or when the write of the returned value was sent.
    epoch: usize,
}

/// The purpose of an outstanding call.
enum Pending {
    /// A read of `key`, whose permissions are checked when the response arrives.
    Read { read: Read, key: String },
    /// A read of the cluster settings, which brings the permissions for a served read up to date.
    Settings(Read),
    /// The grant of a lease, to which `key` is attached next.
    Grant { lease: i64, key: String },
    /// The write that attaches a key to a lease.
    Attach { group: GroupId, lease: i64 },
    /// A renewal by Bob, a user without permissions, sent after `epoch` permission changes.
    Renewal { lease: i64, epoch: usize },
}

/// A log entry that has told a range that authentication is enabled.
struct AppliedNotice {
    group: GroupId,
    index: u64,
    entry: Vec<u8>,
}

pub struct Permissions {
    history: AccessHistory,
    pending: BTreeMap<u64, Pending>,
    /// The group and lease of each revocation that Bob has yet to send.
    planned_revocations: Vec<(GroupId, i64)>,
    /// The number of permission changes that count as acknowledged to the administrator. A change
    /// that enables authentication counts only once `unnotified` is empty.
    acknowledged_epoch: usize,
    /// The ranges that have yet to apply the notice, a log entry that tells them that
    /// authentication is now enabled.
    unnotified: Vec<GroupId>,
    /// The encoded log entry of the current notice. `None` while authentication is disabled.
    notice: Option<Vec<u8>>,
    applied_notices: Vec<AppliedNotice>,
    /// The last store of `main` with authentication disabled.
    last_main_without_auth: Option<Store>,
    shared_leases: SharedLeases,
    rng: Stream,
}

impl Plugin for Permissions {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        self.check_applied(cx)?;
        self.acknowledge(cx);
        let bob = self.bob();
        self.shared_leases
            .tick(cx, &mut self.rng, bob, self.history.settings())?;
        // Handle the responses. There are two sequences of calls. A key is read, and then the read
        // is authorized, possibly after a second read of the permissions. Or a lease is granted,
        // gets a key, and is then renewed by Bob, a user without permissions.
        for (call, pending) in std::mem::take(&mut self.pending) {
            match (cx.clients.response(call), pending) {
                (None, pending) => {
                    self.pending.insert(call, pending);
                }
                (Some(Response::Read(store)), Pending::Read { read, key }) => {
                    self.authorize_read(cx, read, &key, &store)?;
                }
                (Some(Response::Read(main)), Pending::Settings(read)) => {
                    self.check_read(cx, read, &main)?;
                }
                (Some(Response::Written(..)), Pending::Grant { lease, key }) => {
                    self.attach(cx, lease, &key);
                }
                (Some(Response::Written(..)), Pending::Attach { group, lease }) => {
                    self.renew(cx, group, lease);
                }
                (Some(Response::Read(store)), Pending::Renewal { lease, epoch }) => {
                    // Bob's renewal has succeeded. That is a violation if the lease has a key,
                    // unless the permissions have changed since he sent it.
                    if epoch == self.history.epoch() && store.keys_of_lease(lease).count() > 0 {
                        return Err(
                            format!("a lease is renewed without permission: {lease}").into()
                        );
                    }
                }
                (Some(Response::NotExecuted), Pending::Renewal { .. }) => {
                    cx.count("permissions.renewals_rejected", 1);
                }
                (Some(_), _) => {}
            }
        }
        if cx.is_under_load() {
            self.act(cx);
        }
        Ok(())
    }
}

impl Permissions {
    pub fn new(streams: &mut Streams) -> Permissions {
        Permissions {
            history: AccessHistory::default(),
            pending: BTreeMap::new(),
            planned_revocations: Vec::new(),
            acknowledged_epoch: 0,
            unnotified: Vec::new(),
            notice: None,
            applied_notices: Vec::new(),
            last_main_without_auth: None,
            shared_leases: SharedLeases::default(),
            rng: streams.claim(Source::Permissions),
        }
    }

    /// The identity of Bob, who has no permissions. `None` while authentication is disabled.
    fn bob(&self) -> Option<Caller> {
        let access = &self.history.settings().access;
        let user = access.users.get(BOB).filter(|_| access.enabled)?;
        Some(Caller::with_password(BOB.into(), user.since))
    }

    /// Marks the last permission change as acknowledged, unless it still waits for a range.
    ///
    /// When authentication is enabled, the server writes a log entry that says so (the notice) to
    /// every range. It acknowledges the change only after all ranges have applied that entry.
    fn acknowledge(&mut self, cx: &mut Context) {
        let settings = self.history.settings();
        if !settings.access.enabled {
            self.notice = None;
        } else if self.notice.is_none() {
            let notice = settings.authentication_notice();
            self.notice = notice.map(|command| raftwerk_kv::Request::from(command).encode());
            self.unnotified =
                Vec::from_iter(settings.ranges.ranges.iter().map(|range| range.group));
        }
        let map = cx.cluster.map();
        self.unnotified.retain(|group| map.group(*group).is_some());
        if self.unnotified.is_empty() {
            self.acknowledged_epoch = self.history.epoch();
        }
    }

    /// Sends the log entry that announces authentication to a random range that has not applied it.
    fn notify(&mut self, cx: &mut Context) -> Option<u64> {
        let group = pick(&mut self.rng, &self.unnotified)?;
        let notice = ReplicaRequest::Write(self.notice.clone()?.into());
        cx.send(cx.any_replica(group, &mut self.rng)?, notice)
    }

    /// Proposes the next permission change. The changes alternately grant and revoke Ada's access.
    /// Some grants also disable authentication, and the next change enables it again.
    fn change_access(&mut self, cx: &mut Context) -> Option<u64> {
        let extra_change = match self.history.epoch() {
            // The epoch is the number of changes so far. The first change also creates Bob.
            0 => Change::AddUser(BOB.into(), None),
            epoch if !is_granted(epoch) && self.rng.below(3) == 0 => Change::Disable,
            _ => Change::Enable(Secret::default()),
        };
        let change = self.history.next_change(&mut self.rng, Some(extra_change));
        cx.send(cx.any_replica(MAIN, &mut self.rng)?, write(change))
    }

    /// Randomly changes the permissions, or lets the unprivileged user Bob try to revoke a lease.
    /// Then starts a lease grant or a read.
    fn act(&mut self, cx: &mut Context) -> Option<()> {
        if !self.unnotified.is_empty() {
            if self.rng.below(4) == 0 {
                self.notify(cx);
            }
        } else if self.rng.below(16) == 0 {
            self.change_access(cx);
        }
        // The users exist only after the first permission change.
        if self.acknowledged_epoch == 0 {
            return None;
        }
        if !self.planned_revocations.is_empty() && self.rng.below(2) == 0 {
            let (group, lease) = self.planned_revocations.remove(0);
            self.revoke(cx, group, lease);
        }
        let key = format!("{}/secret", pick(&mut self.rng, &cx.key_prefixes())?);
        let group = cx.cluster.map().group_of(key.as_bytes());
        let target = cx.any_replica(group, &mut self.rng)?;
        let (call, pending) = if self.rng.below(4) == 0 {
            let lease = cx.clients.next_id().cast_signed();
            let seconds = 1;
            let grant = write(Command::GrantLease { lease, seconds });
            (cx.send(target, grant)?, Pending::Grant { lease, key })
        } else {
            let (_, replica) = target;
            let range = cx.cluster.map().group(group);
            let read = Read {
                // In `main`, which is not a range, replica IDs are node IDs.
                node: range.map_or(Some(NodeId::of_main_replica(replica)), |range| {
                    range.node_of(replica)
                })?,
                group,
                path: pick(&mut self.rng, &[ReadPath::Follower, ReadPath::Quorum])?,
                epoch: self.acknowledged_epoch,
            };
            (
                cx.send(target, read_by(read.path))?,
                Pending::Read { read, key },
            )
        };
        self.pending.insert(call, pending);
        Some(())
    }

    /// Attaches a key to a lease. The value starts with the number of acknowledged permission changes.
    fn attach(&mut self, cx: &mut Context, lease: i64, key: &str) -> Option<()> {
        let group = cx.cluster.map().group_of(key.as_bytes());
        let put = leased_put(key, format!("{} {lease}", self.acknowledged_epoch), lease);
        self.planned_revocations.push((group, lease));
        let call = cx.send(cx.any_replica(group, &mut self.rng)?, write(put))?;
        self.pending.insert(call, Pending::Attach { group, lease });
        Some(())
    }

    /// Bob, who has no permissions, tries to revoke a lease. This must fail if the lease has a key.
    fn revoke(&mut self, cx: &mut Context, group: GroupId, lease: i64) -> Option<u64> {
        // The nonexistent `MARKER_LEASE` lets the checker tell this revocation from an expiry.
        let leases = vec![lease, MARKER_LEASE];
        self.send_as_bob(cx, group, lease, write(Command::RevokeLeases { leases }))
    }

    /// Bob tries to renew a lease that has a key, which must fail.
    fn renew(&mut self, cx: &mut Context, group: GroupId, lease: i64) -> Option<()> {
        let renewal = ReplicaRequest::Read {
            path: Some(ReadPath::Leader),
            subject: ReadSubject::Renewal(lease),
        };
        let call = self.send_as_bob(cx, group, lease, renewal)?;
        let pending = Pending::Renewal {
            lease,
            epoch: self.history.epoch(),
        };
        self.pending.insert(call, pending);
        Some(())
    }

    /// Sends a request of the unprivileged user Bob to a current or deposed leader, as if another
    /// node had forwarded it. The guard makes the leader check his permissions for the lease's
    /// keys.
    fn send_as_bob(
        &mut self,
        cx: &mut Context,
        group: GroupId,
        lease: i64,
        request: ReplicaRequest,
    ) -> Option<u64> {
        let guard = LeaseGuard {
            caller: self.bob()?,
            leases: vec![lease],
            settings: Arc::new(self.history.settings().clone()),
            ticket: None,
        };
        let mut call = Call::new(group, request, RetryWindow::Short);
        call.guard = Some(Arc::new(guard));
        call.policy.executor = Executor::LocalLeader;
        let leaders = Vec::from_iter(cx.cluster.group(group).leaders());
        cx.send_call(pick(&mut self.rng, &leaders)?, call, TIMEOUT)
    }

    /// What a node knows about whether authentication is enabled.
    ///
    /// `main` is the node's store of the group that holds the settings, and `range` is its store of
    /// `group`. The node learns from the settings, and from the notices in the range's log. A
    /// notice is an entry that says "authentication is enabled".
    fn known_settings(&self, main: &Store, group: GroupId, range: &Store) -> KnownSettings {
        let settings = Settings::of(main);
        let applied_notices = self
            .applied_notices
            .iter()
            .filter(|notice| notice.group == group && notice.index <= range.applied());
        // Both sources name settings revisions at which authentication was enabled.
        let enabled_in_main = settings.access.enabled.then_some(settings.revision);
        let enabled_revisions = applied_notices
            .filter_map(|notice| enabling_revision(&notice.entry))
            .chain(enabled_in_main);
        KnownSettings {
            applied: settings.revision,
            enabled: enabled_revisions.max().unwrap_or(0),
            // `applied_notices` also includes the notices that the replica has skipped by
            // installing a snapshot, so none is missed.
            may_have_missed_notice: false,
        }
    }

    /// Authorizes a read of `key` that a replica has served from `store`, as the server does.
    ///
    /// Permissions are stored in the `main` group, and the node's replica of `main` may lag behind the
    /// range that served the read. If that could matter, this sends a linearizable read to `main`, and
    /// the permissions are checked when its response arrives. Otherwise they are checked at once.
    fn authorize_read(
        &mut self,
        cx: &mut Context,
        mut read: Read,
        key: &str,
        store: &Store,
    ) -> Result<(), CheckError> {
        // Each value starts with the epoch (the number of permission changes) in which it was written.
        // The read must be authorized by permissions that are at least that new.
        let value = store.get(key.as_bytes()).map(|item| item.value);
        let epoch_of_value =
            value.and_then(|bytes| str::from_utf8(&bytes).ok()?.split(' ').next()?.parse().ok());
        read.epoch = read.epoch.max(epoch_of_value.unwrap_or(0));
        // Permissions are stored in the `main` group. Choose the copy of its store that the node
        // uses.
        let main = match read.group {
            MAIN => Some(store.clone()),
            // Sometimes pretend that the node's replica of `main` lags so far that authentication
            // is still disabled in it. Faults rarely produce that much lag.
            _ if self.rng.below(8) == 0 => self.last_main_without_auth.clone(),
            _ => cx.cluster.group(MAIN).store(read.node.0).cloned(),
        };
        let Some(main) = main else {
            return Ok(());
        };
        // A server routes a client's read by its own settings, even if it already has a replica of
        // the range. Settings that do not list the range could not have routed the read there.
        let routed = Settings::of(&main).ranges.ranges;
        if read.group != MAIN && routed.iter().all(|range| range.group != read.group) {
            cx.count("permissions.reads_of_unknown_range", 1);
            return Ok(());
        }
        let served = ServedRead {
            caller: &Caller::Anonymous,
            group: read.group,
            path: Some(read.path),
            is_confirmed_elsewhere: false,
        };
        let known = self.known_settings(&main, read.group, store);
        // `settings_read` returns how `main` must be read, or `None` if the local settings suffice.
        let Some(path) = known.settings_read(served) else {
            return self.check_read(cx, read, &main);
        };
        // For coverage: the node's `main` has authentication disabled, so the node has learned that it
        // is enabled only from a notice in the range's log.
        let is_due_to_notice = !Settings::of(&main).access.enabled;
        cx.count("permissions.reads_after_notice", is_due_to_notice.into());
        let call = cx.send((MAIN, read.node.main_replica()), read_by(path));
        self.pending
            .extend(call.map(|call| (call, Pending::Settings(read))));
        Ok(())
    }

    /// Allows or denies a read by the permissions in `main`, and checks that decision.
    ///
    /// An epoch is the number of permission changes so far, and the read must respect all changes
    /// up to `read.epoch`. It is a violation if `main` is from an earlier epoch, and its decision
    /// differs from the one in `read.epoch`.
    fn check_read(&self, cx: &mut Context, read: Read, main: &Store) -> Result<(), CheckError> {
        let access = Settings::of(main).access;
        let is_allowed = is_allowed_by(&access, |permissions| {
            permissions.keys(PermissionType::Read, &Keys::all())
        });
        let Read {
            node, group, epoch, ..
        } = read;
        let used_epoch = self.history.epoch_of(main);
        if used_epoch < epoch && is_allowed != is_granted(epoch) {
            let verb = if is_allowed { "allow" } else { "deny" };
            return Err(CheckError::in_group(
                group,
                format!(
                    "stale permissions {verb} a read: of group {group} at S{node}, by epoch {used_epoch} instead of {epoch}"
                ),
            ));
        }
        if group != MAIN {
            cx.count("permissions.range_reads_allowed", is_allowed.into());
            cx.count("permissions.range_reads_denied", (!is_allowed).into());
        }
        Ok(())
    }

    /// Tracks which ranges have applied the entry that announces authentication (the notice). Fails
    /// if the unprivileged user Bob deleted a key by revoking its lease.
    fn check_applied(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let mut revoked_count = 0;
        for (observation, entry, result) in cx.clients.applied() {
            self.history.observe(observation);
            if observation.group != MAIN && raftwerk_kv::Request::sets_settings(entry) {
                // Only the current notice counts. A delayed one may be left over from before
                // authentication was last disabled.
                if self.notice.as_deref() == Some(entry) {
                    self.unnotified.retain(|group| *group != observation.group);
                }
                self.applied_notices.push(AppliedNotice {
                    group: observation.group,
                    index: observation.store.applied(),
                    entry: entry.to_vec(),
                });
            }
            // Skip `main` while authentication is disabled, because any revocation is then allowed.
            if observation.group == MAIN && self.bob().is_none() {
                self.last_main_without_auth = Some(observation.store.clone());
                continue;
            }
            // The test user Bob may not delete any key. His revocations are recognizable because
            // they also name `MARKER_LEASE`, and must only succeed for a lease without keys.
            if let [lease, MARKER_LEASE] = raftwerk_kv::Request::revoked_leases(entry)[..]
                && let (CommandResult::LeasesRevoked { count, .. }, Some(before)) =
                    (result, &observation.store_before_first_apply)
            {
                if let Some(key) = before.keys_of_lease(lease).next() {
                    let key = String::from_utf8_lossy(key);
                    let group = observation.group;
                    return Err(CheckError::in_group(
                        group,
                        format!(
                            "a revocation deletes a key without permission: {key} in group {group}"
                        ),
                    ));
                }
                revoked_count += count;
            }
        }
        cx.count("permissions.empty_leases_revoked", revoked_count);
        Ok(())
    }
}

fn leased_put(key: &str, value: String, lease: i64) -> Command {
    let put = Put {
        lease: Some(lease),
        ..Put::new(key, value)
    };
    Command::Transaction(Transaction {
        success: vec![Operation::Put(put)],
        ..Transaction::default()
    })
}

fn read_by(path: ReadPath) -> ReplicaRequest {
    ReplicaRequest::Read {
        path: Some(path),
        subject: ReadSubject::Store,
    }
}
