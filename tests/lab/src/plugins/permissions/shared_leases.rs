//! Races Bob's revocation of a shared lease with an administrator who attaches a key to it.
//!
//! Both follow the steps of [`LeaseTicket`]. Bob may not delete that key, so at most one may succeed.

use crate::plugins::clients::{Response, TIMEOUT, pick, write};
use crate::runner::{CheckError, Context};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, LeaseStep, SharedLease};
use raftwerk_node::access::Caller;
use raftwerk_node::forward::{Executor, RetryWindow};
use raftwerk_node::freshness::{LeaseGuard, LeaseTicket, TicketStep};
use raftwerk_node::node::{Call, MAIN};
use raftwerk_node::settings::Settings;
use raftwerk_node::{ReadSubject, ReplicaRequest};
use raftwerk_sim::Stream;
use raftwerk_wire::ids::GroupId;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The most leases that wait to become shared. A lease is shared once a key migration has copied it
/// to a second Raft group.
const MAX_UNSHARED: usize = 32;
/// Outlasts every run, so only Bob ends these leases.
const TTL_SECONDS: u64 = 3_600;

#[derive(Default)]
pub struct SharedLeases {
    /// The leases that have not been used in a race yet, each with the key that is attached to it.
    /// A migration of that key makes the lease shared.
    waiting_leases: BTreeMap<i64, String>,
    /// The call ID and lease of each grant in progress.
    grants: Vec<(u64, i64)>,
    races: Vec<Race>,
    attempts: Vec<Attempt>,
}

/// A lease with copies in several Raft groups. The unprivileged user Bob tries to revoke it while
/// the administrator attaches `key` to it.
struct Race {
    lease: SharedLease,
    key: String,
    was_attached: bool,
}

/// One side of a race: the attachment of the key, or the revocation. By the [`LeaseTicket`]
/// protocol, it reserves the lease in one group, checks other groups, and then writes. It gives up
/// at the first failure.
struct Attempt {
    lease: SharedLease,
    ticket: LeaseTicket,
    settings: Arc<Settings>,
    /// The group in which the lease is reserved, and which gets the final write.
    home_group: GroupId,
    /// The groups that have yet to be checked.
    groups_to_check: VecDeque<GroupId>,
    /// The key to attach. `None` for a revocation.
    key: Option<String>,
    /// The term of the leader that was asked to reserve the lease. The write needs the same term.
    term: Option<u64>,
    /// The number of migrations when the attempt began.
    migration_count: u64,
    call: Option<u64>,
}

impl SharedLeases {
    /// Advances the races between the administrator and Bob, a user without permissions. `bob` is his
    /// identity. It is `None` while authentication is disabled, when anyone may revoke any lease.
    pub fn tick(
        &mut self,
        cx: &mut Context,
        rng: &mut Stream,
        bob: Option<Caller>,
        settings: &Settings,
    ) -> Result<(), CheckError> {
        self.check(cx)?;
        if !cx.is_under_load() {
            return Ok(());
        }
        self.prepare(cx, rng);
        let Some(bob) = bob else {
            // A revocation that succeeded now would be legitimate, but would look like a violation.
            self.attempts.clear();
            return Ok(());
        };
        if rng.below(4) == 0 {
            self.start_race(cx, rng, bob, settings);
        }
        self.attempts
            .retain_mut(|attempt| attempt.advance(cx, rng).is_some());
        Ok(())
    }

    /// Grants leases, and attaches a key to each. When that key migrates to another Raft group, the
    /// lease gets a copy there, and is then a shared lease.
    fn prepare(&mut self, cx: &mut Context, rng: &mut Stream) -> Option<()> {
        for (call, lease) in std::mem::take(&mut self.grants) {
            match cx.clients.response(call) {
                None => self.grants.push((call, lease)),
                Some(Response::Written(..)) => {
                    let key = &self.waiting_leases[&lease];
                    send_by_key(cx, rng, key, super::leased_put(key, String::new(), lease));
                }
                Some(_) => drop(self.waiting_leases.remove(&lease)),
            }
        }
        if self.waiting_leases.len() < MAX_UNSHARED {
            let lease = cx.clients.next_id().cast_signed();
            let key = format!("{}/lease{lease}", pick(rng, &cx.key_prefixes())?);
            let seconds = TTL_SECONDS;
            let call = send_by_key(cx, rng, &key, Command::GrantLease { lease, seconds })?;
            self.grants.push((call, lease));
            self.waiting_leases.insert(lease, key);
        }
        Some(())
    }

    /// Picks a lease with copies in several groups, and starts a race for it: the administrator
    /// attaches a key, while Bob, who may not delete that key, revokes the lease.
    fn start_race(
        &mut self,
        cx: &mut Context,
        rng: &mut Stream,
        bob: Caller,
        settings: &Settings,
    ) -> Option<()> {
        let map = cx.cluster.map().clone();
        // The lease's copy in the group that owns `key`, if a migration has shared the lease.
        let copy_in_owner_of = |key: &str, id| {
            let store = cx
                .clients
                .newest_stores
                .get(&map.group_of(key.as_bytes()))?;
            store.shared_lease(id)
        };
        let is_granting = |id: i64| self.grants.iter().any(|(_, lease)| *lease == id);
        let mut leases = self
            .waiting_leases
            .iter()
            .filter(|(id, _)| !is_granting(**id));
        let lease = leases.find_map(|(id, key)| copy_in_owner_of(key, *id))?;
        // The new key must go to a group that has a copy of the lease.
        let mut prefixes = cx.key_prefixes();
        prefixes.retain(|prefix| copy_in_owner_of(prefix, lease.id).is_some());
        let key = format!("{}/late{}", pick(rng, &prefixes)?, lease.id);
        let first_key = &self.waiting_leases[&lease.id];
        let store = cx
            .clients
            .newest_stores
            .get(&map.group_of(first_key.as_bytes()))?;
        if store.get(first_key.as_bytes()).is_some() {
            // The lease's first key was only needed so that a migration would copy the lease. While
            // that key exists, Bob's revocation is always denied, and there is no race. So delete
            // the key, and try again in a later tick.
            send_by_key(cx, rng, first_key, Command::delete(first_key.as_str()));
            return None;
        }
        self.waiting_leases.remove(&lease.id);
        let all_groups = map.ranges.iter().map(|range| range.group).chain([MAIN]);
        // Start both sides of the race. Each side checks for conflicts where the other side may
        // write. The administrator writes to the key's group, and checks `main`. Bob writes his
        // revocation to `main`, and checks every group. Each tuple holds the user, the key to
        // attach (`None` for the revocation), and the groups to check.
        let attachment = (Caller::Supervisor, Some(key.clone()), [MAIN].into());
        let revocation = (bob, None, all_groups.collect());
        for (user, key, groups_to_check) in [attachment, revocation] {
            let id = cx.clients.next_id();
            let step = TicketStep::Reserve;
            let keys = Some(Vec::from_iter(key.iter().map(|key| key.as_bytes().into())));
            self.attempts.push(Attempt {
                lease,
                ticket: LeaseTicket {
                    id,
                    user,
                    keys,
                    step,
                },
                settings: Arc::new(settings.clone()),
                home_group: key
                    .as_ref()
                    .map_or(MAIN, |key| map.group_of(key.as_bytes())),
                groups_to_check,
                key,
                term: None,
                migration_count: map.migration_count,
                call: None,
            });
        }
        self.races.push(Race {
            lease,
            key,
            was_attached: false,
        });
        Some(())
    }

    /// Fails if a lease got its key and was also revoked. The revoking user may not delete that key,
    /// so at most one of the two requests may succeed.
    fn check(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for mut race in std::mem::take(&mut self.races) {
            let stores = &cx.clients.newest_stores;
            // A shared lease has copies in several groups. The store of `main` has a table,
            // `lease_log`, that records which of these leases have ended.
            let log = stores.get(&MAIN).and_then(|main| main.lease_log());
            let has_ended = log.is_some_and(|log| log.has_ended(race.lease));
            let is_attached = stores
                .values()
                .any(|store| store.get(race.key.as_bytes()).is_some());
            if is_attached && !race.was_attached {
                race.was_attached = true;
                cx.count("permissions.shared_leases_attached", 1);
            }
            if has_ended && race.was_attached {
                return Err(format!(
                    "a revocation deletes a key without permission: {} of a shared lease",
                    race.key
                )
                .into());
            }
            // A race is over once no copy is left to attach the key to.
            let mut stores = cx.clients.newest_stores.values();
            if has_ended && stores.all(|store| store.lease(race.lease.id).is_none()) {
                cx.count("permissions.shared_leases_revoked", 1);
            } else {
                self.races.push(race);
            }
        }
        Ok(())
    }
}

impl Attempt {
    /// Takes the next step of an attachment or revocation. Returns `None` once the attempt has failed
    /// or sent its write.
    ///
    /// An attempt first reserves the lease at the leader of its home group. It then checks the other
    /// groups, which cancels other users' reservations there. Finally it writes to the home group, in
    /// the term of its reservation.
    fn advance(&mut self, cx: &mut Context, rng: &mut Stream) -> Option<()> {
        // Wait for the previous step's read. Give up if it fails, or shows that the lease has ended.
        if let Some(call) = self.call {
            let Some(response) = cx.clients.response(call) else {
                return Some(());
            };
            let Response::Read(store) = response else {
                return None;
            };
            if store
                .lease_log()
                .is_some_and(|log| log.has_ended(self.lease))
            {
                return None;
            }
            self.call = None;
        }
        // Random pauses produce every order of the two attempts' steps.
        if rng.below(3) > 0 {
            return Some(());
        }
        let read = ReplicaRequest::Read {
            path: Some(ReadPath::Leader),
            subject: ReadSubject::Store,
        };
        // The term is unknown until the reservation has been sent.
        let Some(term) = self.term else {
            let (_, leader) = cx.leader(self.home_group)?;
            let raft = cx.cluster.group(self.home_group).raft(leader.0)?;
            self.term = Some(raft.view().term().0);
            self.call = Some(self.send(cx, self.home_group, TicketStep::Reserve, read)?);
            return Some(());
        };
        if let Some(group) = self.groups_to_check.pop_front() {
            self.call = Some(self.send(cx, group, TicketStep::Check, read)?);
            return Some(());
        }
        let (step, command) = match &self.key {
            Some(key) => {
                let put = super::leased_put(key, String::new(), self.lease.id);
                (TicketStep::Attach { term }, put)
            }
            None => {
                let step = LeaseStep::Revoke;
                let leases = vec![self.lease];
                let revoke = Command::SharedLeases { step, leases };
                (TicketStep::Revoke { term }, revoke)
            }
        };
        self.send(cx, self.home_group, step, write(command));
        None
    }

    /// Sends one step of the attempt to a group's leader, and returns the call ID. Gives up if a
    /// key migration is running or has started since the attempt began, because the lease's copies
    /// may have moved.
    fn send(
        &self,
        cx: &mut Context,
        group: GroupId,
        step: TicketStep,
        request: ReplicaRequest,
    ) -> Option<u64> {
        let map = cx.cluster.map();
        if map.migration.is_some() || map.migration_count != self.migration_count {
            return None;
        }
        let guard = LeaseGuard {
            caller: self.ticket.user.clone(),
            leases: vec![self.lease.id],
            settings: Arc::clone(&self.settings),
            ticket: Some(self.ticket.with_step(step)),
        };
        let mut call = Call::new(group, request, RetryWindow::Short);
        call.guard = Some(Arc::new(guard));
        call.policy.executor = Executor::LocalLeader;
        let (_, leader) = cx.leader(group)?;
        cx.send_call(leader, call, TIMEOUT)
    }
}

fn send_by_key(cx: &mut Context, rng: &mut Stream, key: &str, command: Command) -> Option<u64> {
    let group = cx.cluster.map().group_of(key.as_bytes());
    cx.send(cx.any_replica(group, rng)?, write(command))
}
