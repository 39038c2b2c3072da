//! An administrator who revokes and restores a user's permissions, while that user writes through any node.
//!
//! As in the server, a node authorizes a write by its local settings. Either the leader confirms their
//! revision, or the node does a linearizable read first. The checks do not evaluate permissions: every odd
//! change grants everything, and every even change revokes something that the user needs.

use super::clients::{Observation, Response, TIMEOUT, local_read, pick, write};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_kv::{Command, Request, Store};
use raftwerk_node::access::{Access, Caller, Change, Permission, Permissions, ROOT, Secret};
use raftwerk_node::forward::{Executor, RetryWindow};
use raftwerk_node::node::Call;
use raftwerk_node::node::MAIN;
use raftwerk_node::settings::Settings;
use raftwerk_sim::{GroupView, Stream};
use raftwerk_wire::access::{AccessError, PermissionType};
use raftwerk_wire::ids::ReplicaId;

const USER: &str = "ada";
const ROLE: &str = "shop";
/// Stays in `main`. Its value is an index into [`Users::write_epochs`].
const KEY: &str = "shared/guarded";

/// The committed permission changes. An epoch is the number of changes so far: the user has
/// permission in odd epochs, and lacks it in even ones.
#[derive(Default)]
pub struct AccessHistory {
    settings: Settings,
    changes: Vec<ChangeRevisions>,
}

/// The revisions of the settings and of the key-value store just after a permission change.
struct ChangeRevisions {
    settings_revision: u64,
    store_revision: u64,
}

impl AccessHistory {
    /// Records a permission change if the observed store has one.
    pub fn observe(&mut self, observation: &Observation) {
        if observation.group == MAIN
            && Settings::revision_in(&observation.store) > self.settings.revision
        {
            let next = Settings::of(&observation.store);
            if next.access != self.settings.access {
                self.changes.push(ChangeRevisions {
                    settings_revision: next.revision,
                    store_revision: observation.store.revision(),
                });
            }
            self.settings = next;
        }
    }

    /// Whether a replica with this store must withhold the watch events of `revision` from the
    /// user. That is the case if the user had no permission when `revision` was written, and the
    /// replica has applied no permission change since.
    pub fn forbids_events(&self, revision: u64, store: &Store) -> bool {
        // The epoch of the events: the number of permission changes before their revision.
        let event_epoch = self
            .changes
            .partition_point(|change| change.store_revision < revision);
        // Before the first change, authentication is disabled and everything is allowed.
        event_epoch > 0 && !is_granted(event_epoch) && event_epoch == self.epoch_of(store)
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The command that starts the next epoch: it revokes the user's permission if the user has it,
    /// and grants it otherwise. It also applies `extra`. The command fails if the settings have
    /// changed in the meantime.
    pub(super) fn next_change(&self, rng: &mut Stream, extra: Option<Change>) -> Command {
        let mut settings = self.settings.clone();
        let changes = match is_granted(self.epoch()) {
            true => vec![revocations()[rng.below(4) as usize].clone()],
            false => grants().to_vec(),
        };
        for change in changes.into_iter().chain(extra) {
            // Repeating a grant that is still in effect may be rejected.
            let _ = settings.access.change(change);
        }
        settings.to_command()
    }

    pub(super) fn epoch(&self) -> usize {
        self.changes.len()
    }

    /// The epoch that a store's settings belong to.
    pub(super) fn epoch_of(&self, store: &Store) -> usize {
        self.changes
            .partition_point(|change| change.settings_revision <= Settings::revision_in(store))
    }
}

pub struct Users {
    history: AccessHistory,
    /// For each write, the number of permission changes (the epoch) when it was sent. A write's ID
    /// is its index in this list.
    write_epochs: Vec<usize>,
    reads: Vec<SettingsRead>,
    rng: Stream,
}

/// A linearizable read that brings a node's permissions up to date before it authorizes a write.
struct SettingsRead {
    call: u64,
    node: u64,
    write_id: usize,
}

impl Plugin for Users {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        self.check_applied(cx)?;
        for read in std::mem::take(&mut self.reads) {
            match cx.clients.response(read.call) {
                Some(Response::Read(store)) => {
                    self.write_after_read(cx, read.node, read.write_id, &store)?
                }
                Some(_) => {}
                None => self.reads.push(read),
            }
        }
        let Some((_, node)) = cx
            .any_replica(MAIN, &mut self.rng)
            .filter(|_| cx.is_under_load())
        else {
            return Ok(());
        };
        // Occasionally change the permissions. Otherwise write, either directly or after a read.
        if self.rng.below(16) == 0 {
            let change = self.history.next_change(&mut self.rng, None);
            cx.send((MAIN, node), write(change));
        } else if self.history.epoch() > 0 && self.rng.below(2) == 0 {
            let write_id = self.write_epochs.len();
            self.write_epochs.push(self.history.epoch());
            // Half of the writes try to skip the read. They fall back to it if they cannot be sent.
            let skips_read = self.rng.below(2) != 0;
            let is_sent = skips_read && self.write_without_read(cx, node.0, write_id).is_some();
            if !is_sent && let Some(call) = cx.send((MAIN, node), local_read()) {
                self.reads.push(SettingsRead {
                    call,
                    node: node.0,
                    write_id,
                });
            }
        }
        Ok(())
    }
}

impl Users {
    pub fn new(streams: &mut Streams) -> Users {
        Users {
            history: AccessHistory::default(),
            write_epochs: Vec::new(),
            reads: Vec::new(),
            rng: streams.claim(Source::Users),
        }
    }

    /// Authorizes a write by the node's own settings, which may be stale, and sends it to
    /// any leader. The call carries the revision of those settings, so that the leader can reject
    /// it if they are outdated.
    fn write_without_read(&mut self, cx: &mut Context, node: u64, write_id: usize) -> Option<u64> {
        let (put, revision) = authorize(cx, node, write_id)?;
        let leader = pick(
            &mut self.rng,
            &Vec::from_iter(cx.cluster.group(MAIN).leaders()),
        )?;
        let mut call = Call::new(MAIN, write(put), RetryWindow::Short);
        call.settings = Some(revision);
        call.policy.executor = Executor::LocalLeader;
        cx.send_call(leader, call, TIMEOUT)
    }

    /// Authorizes a write after a linearizable read of the settings. A denial is a violation if the
    /// permission was granted throughout.
    fn write_after_read(
        &self,
        cx: &mut Context,
        node: u64,
        write_id: usize,
        store_at_read: &Store,
    ) -> Result<(), CheckError> {
        // A node that has restarted since the read has lost the request. Its store is then missing,
        // or behind the store that served the read.
        if cx.cluster.group(MAIN).store(node).map(Store::applied) < Some(store_at_read.applied()) {
            return Ok(());
        }
        // The epoch is the number of permission changes when the client sent this write.
        let epoch = self.write_epochs[write_id];
        if let Some((put, _)) = authorize(cx, node, write_id) {
            cx.send((MAIN, ReplicaId(node)), write(put));
        } else if is_granted(epoch) && epoch == self.history.epoch() {
            return Err(
                format!("stale permissions deny a write: at S{node} in epoch {epoch}").into(),
            );
        } else {
            cx.count("users.denied", 1);
        }
        Ok(())
    }

    /// Checks the writes that were applied in this tick. It is a violation if the user had no
    /// permission when a write was sent, and no permission has changed since.
    fn check_applied(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let mut written = 0;
        for (observation, entry, _) in cx.clients.applied() {
            self.history.observe(observation);
            if let Ok(Command::Put { key, value }) =
                Request::decode(entry).map(|request| request.command)
                && *key == *KEY.as_bytes()
                && let Ok(write_id) = String::from_utf8_lossy(&value).parse::<usize>()
            {
                let epoch = self.write_epochs[write_id];
                if !is_granted(epoch) && epoch == self.history.epoch() {
                    return Err(format!("stale permissions allow a write: in epoch {epoch}").into());
                }
                written += 1;
            }
        }
        cx.count("users.written", written);
        Ok(())
    }
}

/// Authorizes a write by a node's local settings. If they allow it, returns the command and the
/// revision of those settings. The written value is `write_id`.
fn authorize(cx: &mut Context, node: u64, write_id: usize) -> Option<(Command, u64)> {
    let put = Command::put(KEY, write_id.to_string());
    let group = cx.cluster.group(MAIN);
    let revision = group.store(node).and(group.settings_of(node))?.revision;
    is_allowed(group, node, |permissions| permissions.command(&put)).then_some((put, revision))
}

/// Whether the user has permission after `epoch` permission changes. The changes alternately grant
/// and revoke it, starting with a grant.
pub(super) fn is_granted(epoch: usize) -> bool {
    epoch % 2 == 1
}

/// Enables authentication, and lets the user read and write all keys.
fn grants() -> [Change; 7] {
    // As in etcd, the range from a zero byte to a zero byte means all keys.
    let everything = Permission {
        key: vec![0],
        end: vec![0],
        right: PermissionType::ReadWrite,
    };
    [
        Change::AddUser(ROOT.into(), None),
        Change::GrantRole(ROOT.into(), ROOT.into()),
        Change::Enable(Secret::default()),
        Change::AddUser(USER.into(), None),
        Change::AddRole(ROLE.into()),
        Change::GrantRole(USER.into(), ROLE.into()),
        Change::GrantPermission(ROLE.into(), everything),
    ]
}

fn revocations() -> [Change; 4] {
    [
        Change::DeleteUser(USER.into()),
        Change::DeleteRole(ROLE.into()),
        Change::RevokeRole(USER.into(), ROLE.into()),
        Change::RevokePermission(ROLE.into(), vec![0], vec![0]),
    ]
}

/// Whether the user passes `check` under a running node's settings.
pub fn is_allowed(
    group: GroupView,
    node: u64,
    check: impl Fn(Permissions) -> Result<(), AccessError>,
) -> bool {
    is_allowed_by(
        &group.settings_of(node).expect("the node is running").access,
        check,
    )
}

pub(super) fn is_allowed_by(
    access: &Access,
    check: impl Fn(Permissions) -> Result<(), AccessError>,
) -> bool {
    let since = access.users.get(USER).map_or(0, |user| user.since);
    let permissions = access.permissions(&Caller::with_password(USER.into(), since));
    permissions.and_then(check).is_ok()
}
