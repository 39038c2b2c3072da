//! Users who try to profit from lagging replicas, in `main` and in ranges.
//!
//! Ada reads through any replica while her permissions are revoked and restored. Bob has no permission,
//! and revokes leases while an administrator attaches keys to them.

use super::clients::{Response, TIMEOUT, pick, write};
use super::users::{AccessHistory, is_allowed_by, is_granted};
use crate::runner::{Context, Plugin, Source, Streams};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Command, Keys, Operation, Put, Store, Transaction};
use raftwerk_node::access::{Caller, Change, LeaseGuard, settings_read};
use raftwerk_node::forward::{Executor, RetryWindow};
use raftwerk_node::node::{Call, MAIN};
use raftwerk_node::settings::Settings;
use raftwerk_node::{Request, Subject};
use raftwerk_sim::Stream;
use raftwerk_wire::access::Right;
use std::collections::BTreeMap;
use std::sync::Arc;

const BOB: &str = "bob";
/// Bob also revokes this lease, which never exists. That tells his entries from expiries.
const BOBS_MARK: i64 = -7;

/// One of Ada's reads.
#[derive(Clone, Copy)]
struct Read {
    node: u64,
    group: u32,
    path: ReadPath,
    /// The permissions must be at least this new: the epoch when the read or its value's write was sent.
    epoch: usize,
}

/// What a call is for.
enum Pending {
    /// Reads this key.
    Read(Read, String),
    /// Confirms the settings after a read.
    Settings(Read),
    /// Grants this lease, for this key.
    Grant(i64, String),
}

pub struct Permissions {
    history: AccessHistory,
    pending: BTreeMap<u64, Pending>,
    /// The group and lease of each revocation that Bob has yet to send.
    targets: Vec<(u32, i64)>,
    rng: Stream,
}

impl Plugin for Permissions {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        self.check_applied(cx)?;
        for (call, pending) in std::mem::take(&mut self.pending) {
            match (cx.clients.response(call), pending) {
                (None, pending) => drop(self.pending.insert(call, pending)),
                (Some(Response::Read(store)), Pending::Read(read, key)) => {
                    self.confirm(cx, read, &key, &store)?;
                }
                (Some(Response::Read(main)), Pending::Settings(read)) => {
                    self.check_read(cx, read, &main)?;
                }
                (Some(Response::Written(..)), Pending::Grant(lease, key)) => {
                    self.attach(cx, lease, &key);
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
            targets: Vec::new(),
            rng: streams.claim(Source::Permissions),
        }
    }

    fn act(&mut self, cx: &mut Context) -> Option<()> {
        if self.rng.below(16) == 0 {
            let add_bob = Change::AddUser(BOB.into(), None);
            let change = self.history.next_change(&mut self.rng, Some(add_bob));
            cx.send(cx.any_replica(MAIN, &mut self.rng)?, write(change));
        }
        if self.history.epoch() == 0 {
            return None;
        }
        if !self.targets.is_empty() && self.rng.below(2) == 0 {
            let (group, lease) = self.targets.remove(0);
            self.revoke(cx, group, lease);
        }
        let key = format!("{}/secret", pick(&mut self.rng, &cx.key_prefixes())?);
        let group = cx.cluster.map().group_of(key.as_bytes());
        let target = cx.any_replica(group, &mut self.rng)?;
        let (call, pending) = if self.rng.below(4) == 0 {
            let (lease, seconds) = (cx.clients.next_id().cast_signed(), 1);
            let grant = write(Command::GrantLease { lease, seconds });
            (cx.send(target, grant)?, Pending::Grant(lease, key))
        } else {
            let range = cx.cluster.map().group(group);
            let read = Read {
                node: range.map_or(Some(target.1), |it| it.node_of(target.1))?,
                group,
                path: pick(&mut self.rng, &[ReadPath::Follower, ReadPath::Quorum])?,
                epoch: self.history.epoch(),
            };
            (
                cx.send(target, read_by(read.path))?,
                Pending::Read(read, key),
            )
        };
        self.pending.insert(call, pending);
        Some(())
    }

    /// The value starts with the epoch in which it was sent.
    fn attach(&mut self, cx: &mut Context, lease: i64, key: &str) -> Option<u64> {
        let group = cx.cluster.map().group_of(key.as_bytes());
        let put = Put {
            lease: Some(lease),
            ..Put::new(key, format!("{} {lease}", self.history.epoch()))
        };
        let put = Command::Transaction(Transaction {
            success: vec![Operation::Put(put)],
            ..Transaction::default()
        });
        self.targets.push((group, lease));
        cx.send(cx.any_replica(group, &mut self.rng)?, write(put))
    }

    /// Sends Bob's revocation to a current or deposed leader, as if another node had forwarded it.
    fn revoke(&mut self, cx: &mut Context, group: u32, lease: i64) -> Option<u64> {
        let settings = Arc::new(self.history.settings().clone());
        let leases = vec![lease, BOBS_MARK];
        let guard = LeaseGuard {
            caller: Caller::User(BOB.into(), settings.access.users.get(BOB)?.since),
            leases: leases.clone(),
            settings,
        };
        let revoke = write(Command::RevokeLeases { leases });
        let mut call = Call::new(group, revoke, RetryWindow::Short);
        (call.guard, call.policy.executor) = (Some(Arc::new(guard)), Executor::LeaderHere);
        let leaders = Vec::from_iter(cx.cluster.world(group).leaders());
        cx.send_call(pick(&mut self.rng, &leaders)?.0, call, TIMEOUT)
    }

    /// Makes the read of `main` that the node requires after a read, and then checks the permission.
    fn confirm(
        &mut self,
        cx: &mut Context,
        mut read: Read,
        key: &str,
        store: &Store,
    ) -> Result<(), String> {
        let value = store.get(key.as_bytes()).map(|item| item.value);
        let written =
            value.and_then(|it| str::from_utf8(&it).ok()?.split(' ').next()?.parse().ok());
        read.epoch = read.epoch.max(written.unwrap_or(0));
        if let Some(path) = settings_read(read.group, Some(read.path)) {
            let call = cx.send((MAIN, read.node), read_by(path));
            self.pending
                .extend(call.map(|call| (call, Pending::Settings(read))));
            return Ok(());
        }
        let main = match read.group {
            MAIN => Some(store.clone()),
            _ => cx.cluster.world(MAIN).store(read.node).cloned(),
        };
        main.map_or(Ok(()), |main| self.check_read(cx, read, &main))
    }

    fn check_read(&self, cx: &mut Context, read: Read, main: &Store) -> Result<(), String> {
        let access = Settings::of(main).access;
        let is_allowed = is_allowed_by(&access, |it| it.keys(Right::Read, &Keys::all()));
        let (
            Read {
                node, group, epoch, ..
            },
            used,
        ) = (read, self.history.epoch_of(main));
        if used < epoch && is_allowed != is_granted(epoch) {
            let verb = if is_allowed { "allow" } else { "deny" };
            return Err(format!(
                "stale permissions {verb} a read: of group {group} at S{node}, by epoch {used} instead of {epoch}"
            ));
        }
        if group != MAIN {
            cx.count("permissions.range_reads_allowed", is_allowed.into());
            cx.count("permissions.range_reads_denied", (!is_allowed).into());
        }
        Ok(())
    }

    fn check_applied(&mut self, cx: &mut Context) -> Result<(), String> {
        let mut revoked = 0;
        for (seen, entry, answer) in cx.clients.applied() {
            self.history.observe(seen);
            if let [lease, BOBS_MARK] = raftwerk_kv::Request::revoked_leases(entry)[..]
                && let (Answer::LeasesRevoked { count, .. }, Some(before)) =
                    (answer, &seen.previous)
            {
                if let Some(key) = before.keys_of_lease(lease).next() {
                    let (key, group) = (String::from_utf8_lossy(key), seen.group);
                    return Err(format!(
                        "a revocation deletes a key without permission: {key} in group {group}"
                    ));
                }
                revoked += count;
            }
        }
        cx.count("permissions.empty_leases_revoked", revoked);
        Ok(())
    }
}

fn read_by(path: ReadPath) -> Request {
    let (path, subject) = (Some(path), Subject::Store);
    Request::Read { path, subject }
}
