//! Clients that compete for one lock, whose keys may migrate between ranges.
//!
//! A client abandons calls and retries them at other nodes under the same lease, even while it holds the
//! lock. A holder must have the oldest key from the revision of its grant until it starts to unlock or its
//! lease ends, and fencing tokens must increase.

mod handler;

use super::clients::{Response, write};
use super::ledger::{Incarnation, items_at};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use handler::{Handler, Job, Outcome};
use raftwerk_kv::{Command, CommandResult, KeyValue, Keys, Operation, Request};
use raftwerk_node::locks::{KeyUpdate, Waiter, queue_head, revision_of};
use raftwerk_sim::Stream;
use raftwerk_wire::ids::GroupId;

pub struct Locks {
    /// The lock's name. Empty until the cluster has a key prefix to put it under.
    name: Vec<u8>,
    /// The groups that may have had the lock's keys in the previous tick.
    previous_groups: Vec<GroupId>,
    clients: [Client; 3],
    /// The calls in progress, including those whose client has disconnected.
    handlers: Vec<Handler>,
    last_grant: Grant,
    rng: Stream,
}

/// One acquisition of the lock.
#[derive(Clone, Copy, Default, PartialEq)]
struct Grant {
    /// The fencing token: the revision at which the holder's key was created.
    token: u64,
    lease: i64,
}

#[derive(Clone, Copy, Default)]
struct Client {
    state: State,
    lease: i64,
    /// The group that granted the lease.
    lease_group: GroupId,
    /// When the client abandons its call, if any, and starts the next one.
    next_call_at: u64,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    NoLease,
    AwaitingLease {
        call: u64,
        sent_at: u64,
    },
    WantsLock,
    Holding,
    Unlocking,
}

impl Plugin for Locks {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        if self.name.is_empty() {
            // Name the lock as soon as there is a key prefix to put it under.
            let prefixes = cx.key_prefixes();
            // In a run with migrations this picks `l2`, among the keys that move between groups.
            let Some(prefix) = prefixes.get(prefixes.len() * 2 / 3) else {
                return Ok(());
            };
            self.name = format!("{prefix}-lock").into_bytes();
        }
        self.follow_recoveries(cx);
        self.count_cleanups(cx);
        for mut handler in std::mem::take(&mut self.handlers) {
            if let Some((index, outcome)) = handler.tick(cx, &mut self.rng) {
                self.on_outcome(cx, index, outcome)?;
            }
            if !handler.is_done {
                self.handlers.push(handler);
            }
        }
        (0..self.clients.len()).try_for_each(|index| self.advance(cx, index))
    }

    fn is_idle(&self, _: &Context) -> bool {
        self.handlers.is_empty()
    }
}

impl Locks {
    pub fn new(streams: &mut Streams) -> Locks {
        Locks {
            name: Vec::new(),
            previous_groups: Vec::new(),
            clients: Default::default(),
            handlers: Vec::new(),
            last_grant: Grant::default(),
            rng: streams.claim(Source::Locks),
        }
    }

    /// Resets the clients that a range recovery has affected in this tick. A recovery may lose a
    /// client's lock key or lease, or restore an older key. `last_grant` is kept, because fencing
    /// tokens must increase even then.
    fn follow_recoveries(&mut self, cx: &Context) {
        let map = cx.cluster.map();
        let owner = map.group_of(&self.name);
        // During a migration, the lock's keys may be in the source or the target group.
        let migration = map.migration.as_ref();
        let current_groups = match migration.map(|migration| [migration.source, migration.target]) {
            Some(pair) if pair.contains(&owner) => pair.to_vec(),
            _ => vec![owner],
        };
        let mut groups_to_check = self.previous_groups.iter().chain(&current_groups);
        let is_recovered = groups_to_check.any(|group| cx.recovered.contains(group));
        self.previous_groups = current_groups;
        for index in 0..self.clients.len() {
            if is_recovered || cx.recovered.contains(&self.clients[index].lease_group) {
                self.clients[index] = Client::default();
                self.disconnect(cx, index);
            }
        }
    }

    /// Counts the cleanups: when a client abandons a lock call, the server tries to delete the key
    /// that the call has queued. A cleanup is recognized as a transaction that deletes a lock key
    /// under exactly one condition. An unlock has more conditions.
    fn count_cleanups(&self, cx: &mut Context) {
        let mut deleted = 0;
        let mut condition_failed = 0;
        for (_, entry, result) in cx.clients.applied() {
            if let Ok(Command::Transaction(txn)) =
                Request::decode(entry).map(|request| request.command)
                && let ([_], [Operation::Delete { keys, .. }]) =
                    (&txn.compares[..], &txn.success[..])
                && matches!(keys, Keys::One(key) if key.starts_with(&self.name))
            {
                match revision_of(result) {
                    Some(_) => deleted += 1,
                    None => condition_failed += 1,
                }
            }
        }
        cx.count("locks.cleanups_deleted", deleted);
        cx.count("locks.cleanups_missed", condition_failed);
    }

    /// Checks one client, and starts its next call when that is due.
    fn advance(&mut self, cx: &mut Context, index: usize) -> Result<(), CheckError> {
        let Client {
            state,
            lease,
            lease_group,
            next_call_at,
        } = self.clients[index];
        if let State::AwaitingLease { call, sent_at } = state {
            self.clients[index].state = match cx.clients.response(call) {
                Some(Response::Written(write, _))
                    if matches!(write.result, CommandResult::LeaseGranted { .. }) =>
                {
                    cx.expected.leases.record_renewal(
                        lease,
                        sent_at,
                        Incarnation::local(&cx.cluster, lease_group),
                    )?;
                    State::WantsLock
                }
                Some(_) => State::NoLease,
                None => state,
            };
            return Ok(());
        }
        let has_lease = state != State::NoLease && !cx.expected.leases.has_ended(lease);
        if has_lease && state == State::Holding {
            // Mutual exclusion: the holder's key must be the oldest under the lock's name.
            check_first(cx.expected.with_prefix(&self.name), lease)?;
            let is_moving = cx.expected.in_transit().any(|item| item.lease == lease);
            cx.count("locks.held_during_migration", is_moving.into());
        }
        if cx.cluster.now() >= next_call_at {
            self.disconnect(cx, index);
            let group = cx.cluster.map().group_of(&self.name);
            match cx.is_under_load() {
                true if has_lease => self.start_call(cx, index, group),
                true => self.clients[index] = self.request_lease(cx, group).unwrap_or_default(),
                false => {}
            }
        }
        Ok(())
    }

    /// Requests a new lease, and returns the client that waits for it.
    fn request_lease(&mut self, cx: &mut Context, lease_group: GroupId) -> Option<Client> {
        let lease = cx.clients.next_id().cast_signed();
        let seconds = [1, 3, 6][self.rng.below(3) as usize];
        let call = cx.send(
            cx.leader(lease_group)?,
            write(Command::GrantLease { lease, seconds }),
        )?;
        cx.expected.leases.register(lease, seconds);
        let sent_at = cx.expected.leases.now;
        Some(Client {
            state: State::AwaitingLease { call, sent_at },
            lease,
            lease_group,
            next_call_at: 0,
        })
    }

    /// Starts a lock or unlock call at a random replica.
    fn start_call(&mut self, cx: &mut Context, index: usize, group: GroupId) {
        let client = &mut self.clients[index];
        let rng = &mut self.rng;
        let Some(target) = cx.any_replica(group, rng) else {
            return;
        };
        let now = cx.cluster.now();
        let value = b"";
        let owns_lease = false;
        let waiter = Waiter::new(&self.name, client.lease, value, owns_lease);
        // A client that may hold the lock sends an unlock two times out of three. Otherwise it
        // calls lock again, which a holder may do too.
        let may_hold_lock = client.state != State::WantsLock;
        if may_hold_lock && rng.below(3) > 0 {
            client.state = State::Unlocking;
            client.next_call_at = now + rng.within(50_000, 300_000);
            let job = Job::Unlock(KeyUpdate::unlock(waiter.key()));
            return self
                .handlers
                .push(Handler::new(cx, rng, index, target, job));
        }
        if client.state == State::Unlocking {
            client.state = State::WantsLock;
        }
        let mut handler = Handler::new(cx, rng, index, target, Job::Lock(Some(waiter)));
        if rng.below(3) == 0 {
            // Delay the call. `next_call_at` stays in the past, so the client retries at once, and
            // the retry overtakes this call.
            handler.starts_at += rng.below(600_000);
        } else {
            // The client's timeout ranges from one round trip to several elections.
            client.next_call_at = now + (rng.within(100_000, 200_000) << rng.below(5));
        }
        self.handlers.push(handler);
    }

    /// Abandons the calls of the client at `index`. Their handlers may keep running for a while.
    fn disconnect(&mut self, cx: &Context, index: usize) {
        for handler in self
            .handlers
            .iter_mut()
            .filter(|handler| handler.client == Some(index))
        {
            handler.disconnect(cx.cluster.now(), &mut self.rng);
        }
    }

    /// Updates a client after its call completes. A grant must respect the queue order and increase
    /// the fencing token.
    fn on_outcome(
        &mut self,
        cx: &mut Context,
        index: usize,
        outcome: Outcome,
    ) -> Result<(), CheckError> {
        let client = &mut self.clients[index];
        client.next_call_at = cx.cluster.now();
        match outcome {
            Outcome::Granted {
                group,
                revision,
                token,
            } => {
                // At the revision of the grant, this client must have been first in the queue.
                let queue = items_at(&cx.cluster, group, &queue_head(&self.name).keys, revision);
                check_first(queue.iter(), client.lease)?;
                let last_token = self.last_grant.token;
                let grant = Grant {
                    token,
                    lease: client.lease,
                };
                // Fencing tokens must increase, with two exceptions. A holder that locks again gets
                // the same grant. And the response to a holder whose lease has ended may arrive
                // after the response to the next holder.
                if grant != self.last_grant && !cx.expected.leases.has_ended(client.lease) {
                    if token <= last_token {
                        return Err(
                            format!("a fencing token falls from {last_token} to {token}").into(),
                        );
                    }
                    self.last_grant = grant;
                }
                cx.count("locks.granted", 1);
                cx.count(
                    "locks.granted_after_migration",
                    (group != client.lease_group).into(),
                );
                client.state = State::Holding;
                let hold_time = self.rng.below(400_000);
                client.next_call_at += hold_time;
            }
            Outcome::Unlocked => client.state = State::WantsLock,
            // A holder stays in `Holding`, so that its lock is checked until its lease has ended.
            Outcome::NoLease if client.state != State::Holding => client.state = State::NoLease,
            Outcome::NoLease | Outcome::Failed => {}
        }
        Ok(())
    }
}

/// Checks that the oldest key in the queue belongs to `lease`.
fn check_first<'a>(
    queue: impl Iterator<Item = &'a KeyValue>,
    lease: i64,
) -> Result<(), CheckError> {
    match queue.min_by_key(|item| item.create_revision) {
        Some(first) if first.lease == lease => Ok(()),
        first => Err(format!(
            "a lock holder is not first in the queue: lease {lease} is behind {first:?}"
        )
        .into()),
    }
}
