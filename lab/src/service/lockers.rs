//! Clients that take one lock through the calls of the nodes, and the check of what they are granted.
//!
//! Each uses the leases of one owner. It gives calls up, and asks again at another node with the same
//! lease, also while it holds the lock. A client that is granted the lock must have had the first key
//! at that revision, and must keep it until it begins to unlock or its lease ends. So the lock has one
//! holder for as long as leases keep their time.

use super::OWNERS;
use super::lock_calls::{Ending, Job, LockCalls};
use super::model::Model;
use super::owners::owner_of;
use crate::linear::UNRECORDED;
use raftwerk_kv::{Payload, Store};
use raftwerk_node::locks::{KeyUpdate, Waiter, first_of};
use raftwerk_sim::{Purpose, Stream, World};

/// All of them.
#[derive(Clone, Debug)]
pub(super) struct Lockers {
    /// How often one was granted the lock.
    pub granted: u64,
    pub calls: LockCalls,
    lockers: Vec<Locker>,
    name: Vec<u8>,
    draw: Stream,
}

#[derive(Clone, Debug, Default)]
struct Locker {
    /// Its lease, and its key in the queue.
    own: Option<(i64, Payload)>,
    /// The call that it waits for.
    call: Option<u64>,
    /// When it gives that up, or else begins the next one.
    wake: u64,
    /// It was granted the lock, and has not begun to unlock.
    holds: bool,
    /// It has begun to unlock, and does not know the outcome.
    is_unlocking: bool,
}

impl Lockers {
    pub fn new(seed: u64) -> Lockers {
        Lockers {
            granted: 0,
            calls: LockCalls::new(seed),
            lockers: (0..OWNERS).map(|_| Locker::default()).collect(),
            name: format!("{UNRECORDED}lock").into_bytes(),
            draw: Stream::new(seed, Purpose::Course, 51),
        }
    }

    /// They give up their calls, and begin no more.
    pub fn rest(&mut self, world: &World) {
        for locker in &mut self.lockers {
            if let Some(call) = locker.call.take() {
                self.calls.hang_up(world, call);
            }
            locker.wake = u64::MAX;
        }
    }

    /// Does what is due. `newest` is the newest store of any node.
    pub fn look(&mut self, world: &mut World, newest: &Store, model: &Model) {
        self.calls.look(world);
        for (call, ending) in std::mem::take(&mut self.calls.endings) {
            if let Some(at) = self.lockers.iter().position(|one| one.call == Some(call)) {
                self.ended(world, at, ending, model);
                self.check(world, newest);
            }
        }
        for at in 0..self.lockers.len() {
            if world.now() >= self.lockers[at].wake {
                self.ask(world, at, newest);
            }
        }
    }

    /// Each holder whose lease lives must have the first key.
    pub fn check(&self, world: &mut World, newest: &Store) {
        let holders = self.lockers.iter().filter(|locker| locker.holds);
        for (lease, key) in holders.filter_map(|locker| locker.own.as_ref()) {
            let first = newest.read(&first_of(&self.name));
            let first = first.expect("the newest revision can be read").items.pop();
            if newest.lease(*lease).is_some() && first.as_ref().is_none_or(|one| one.key != *key) {
                world.report_lease(format!(
                    "lease {lease} lives and was granted the lock, but the first key is {first:?}"
                ));
            }
        }
    }

    fn ended(&mut self, world: &mut World, at: usize, ending: Ending, model: &Model) {
        let locker = &mut self.lockers[at];
        (locker.call, locker.is_unlocking) = (None, false);
        locker.wake = world.now() + self.draw.within(1_000, 100_000);
        let (Ending::Granted(revision), Some((lease, key))) = (ending, &locker.own) else {
            return;
        };
        let queue = model.list(&first_of(&self.name).keys, revision);
        let first = queue.iter().min_by_key(|item| item.create_revision);
        if first.is_none_or(|first| first.key != *key) {
            world.report_lease(format!(
                "lease {lease} is granted the lock at revision {revision}, when the first key was \
                 {first:?}"
            ));
        }
        locker.holds = true;
        self.granted += 1;
    }

    /// Gives up the call in progress, and begins another one at any node.
    fn ask(&mut self, world: &World, at: usize, newest: &Store) {
        let (locker, draw) = (&mut self.lockers[at], &mut self.draw);
        if let Some(call) = locker.call.take() {
            self.calls.hang_up(world, call);
        }
        // From a few messages' time to more than an election.
        let setup = world.setup();
        let patience = (4 * setup.network.delay_max + setup.disk.sync_max) << draw.below(6);
        locker.wake = world.now() + draw.within(20_000, 20_000 + patience.min(1_000_000));

        let current = locker.own.as_ref().map(|(lease, _)| *lease);
        let living = current.filter(|lease| newest.lease(*lease).is_some());
        let leases = newest.leases().map(|lease| lease.id);
        let own_leases = leases.filter(|lease| owner_of(*lease) == Some(at as u64));
        let Some(lease) = living.or_else(|| own_leases.max()) else {
            return;
        };
        let waiter = Waiter::new(&self.name, lease, b"", false);
        if living.is_none() {
            (locker.holds, locker.is_unlocking) = (false, false);
            locker.own = Some((lease, waiter.key().clone()));
        }
        locker.is_unlocking = (locker.holds || locker.is_unlocking) && draw.below(3) > 0;
        let job = if locker.is_unlocking {
            locker.holds = false;
            Job::Unlock(KeyUpdate::unlock(waiter.key()))
        } else {
            Job::Lock(waiter)
        };
        let node = draw.within(1, setup.nodes);
        if world.store(node).is_some() {
            locker.call = Some(self.calls.begin(world, node, job));
        }
    }
}
