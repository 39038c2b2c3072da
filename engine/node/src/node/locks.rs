//! The calls that wait for a lock at this node, by the recipe of [`crate::locks`].
//!
//! The driver performs their reads and writes, which need the client's permissions. A call sleeps until
//! its key or its predecessor changes. If it ends without the lock, the node retries removing its key
//! indefinitely, because calls often fail for lack of a leader.

use super::calls::CallOwner;
use super::tasks::{applied_result, is_rejected_as};
use super::{AttemptError, Caller, LockStep, MAIN, Node, Output};
use crate::forward::{RETRY_DELAY, RequestError};
use crate::locks::{Waiter, WaiterStep, revision_of};
use crate::request::Reply;
use crate::watches::MAX_WOKEN_AT_ONCE;
use raftwerk_core::Time;
use raftwerk_kv::{
    Change, Command, CommandResult, KeyValue, Store, StoreError, Watch, Watchers, keys_of,
};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;
use std::collections::{BTreeMap, VecDeque};

/// The lock calls and cleanups in progress. The driver limits their number.
#[derive(Clone)]
pub(super) struct Locks<C> {
    calls: BTreeMap<u64, Box<LockCall<C>>>,
    /// One entry per group that has a waiting call.
    waiters: Vec<GroupWaiters>,
    /// Failed cleanups, as (retry time, call number).
    retries: VecDeque<(Time, u64)>,
}

#[derive(Clone)]
struct LockCall<C> {
    caller: C,
    /// The group, and the ID of the replica that the call reads.
    group: GroupId,
    replica: ReplicaId,
    state: State,
}

#[derive(Clone)]
enum State {
    /// The driver is performing the waiter's step.
    Running(Waiter),
    /// The call is queued behind another. It watches its own key and the key ahead of it.
    Sleeping(Waiter, Box<[Watch; 2]>),
    /// The call has ended without the lock, and `removal` is deleting its key. `group` has that
    /// key, and changes if the key migrates.
    Removing {
        group: GroupId,
        removal: Command,
        revocation: Option<Command>,
    },
    /// The key is deleted, and the lease that was granted only for this call is being revoked.
    Revoking(Command),
}

#[derive(Clone)]
struct GroupWaiters {
    group: GroupId,
    /// The revision of the group's store that the watchers have seen.
    revision: u64,
    watchers: Watchers,
}

impl<C> Default for Locks<C> {
    fn default() -> Locks<C> {
        Locks {
            calls: BTreeMap::new(),
            waiters: Vec::new(),
            retries: VecDeque::new(),
        }
    }
}

impl<C: Caller> Node<C> {
    /// Starts a lock call. The driver picks an unused `number` below 2^63, performs each
    /// [`Output::Lock`], and ends the call with [`leave_lock`](Self::leave_lock).
    pub(super) fn wait_for_lock(
        &mut self,
        number: u64,
        (group, replica): (GroupId, ReplicaId),
        waiter: Waiter,
        caller: C,
    ) {
        let state = State::Running(waiter);
        let call = LockCall {
            caller,
            group,
            replica,
            state,
        };
        self.locks.calls.insert(number, Box::new(call));
        // The first step follows no earlier step, so there is no result to report.
        self.next_lock_step(number, |_| {});
    }

    /// The caller of a lock call in progress.
    #[must_use]
    pub fn lock_caller(&self, number: u64) -> Option<&C> {
        Some(&self.locks.calls.get(&number)?.caller)
    }

    /// Handles the result of [`LockStep::Read`].
    pub(super) fn on_lock_read(&mut self, number: u64, revision: u64, found: &[KeyValue]) {
        self.next_lock_step(number, |waiter| waiter.on_read(revision, found));
    }

    /// Handles the result of [`LockStep::Write`]: see [`Waiter::on_write`].
    pub(super) fn on_lock_write(&mut self, number: u64, revision: Option<u64>) {
        self.next_lock_step(number, |waiter| waiter.on_write(revision));
    }

    /// Ends a call. A write in progress must be reported first. The caller is dropped once the
    /// cleanup is complete.
    pub(super) fn leave_lock(&mut self, number: u64) {
        self.stop_sleeping(number);
        let Some(call) = self.locks.calls.get_mut(&number) else {
            return;
        };
        let State::Running(waiter) = &call.state else {
            return;
        };
        let Some(cleanup) = waiter.cleanup() else {
            return drop(self.locks.calls.remove(&number));
        };
        call.state = State::Removing {
            group: call.group,
            removal: cleanup.removal,
            revocation: cleanup.revocation,
        };
        self.clean_up(number);
    }

    /// The number of watches that waiting lock calls hold in a group.
    #[must_use]
    pub fn lock_watches(&self, group: GroupId) -> usize {
        let in_group = self
            .locks
            .waiters
            .iter()
            .find(|waiters| waiters.group == group);
        in_group.map_or(0, |waiters| waiters.watchers.idle_count())
    }

    /// When [`advance_locks`](Self::advance_locks) is due.
    pub(super) fn locks_deadline(&self) -> Time {
        let is_behind = |waiters: &GroupWaiters| {
            waiters.watchers.has_due() || self[waiters.group].store().revision() != waiters.revision
        };
        if self.locks.waiters.iter().any(is_behind) {
            return Time(0);
        }
        self.locks
            .retries
            .front()
            .map_or(Time::NEVER, |(due, _)| *due)
    }

    /// Wakes the calls whose keys have changed, and retries due cleanups. If the changes are already
    /// compacted, all of the group's calls reread their queues, as after a snapshot.
    pub(super) fn advance_locks(&mut self, now: Time) {
        let mut due = Vec::new();
        for waiters in &mut self.locks.waiters {
            let replica = self.groups[waiters.group.index()].replica.as_ref();
            let store = replica.expect("stopping a replica wakes its calls").store();
            waiters.revision = store.revision();
            waiters.watchers.observe(store);
            let watches = waiters.watchers.take_due(MAX_WOKEN_AT_ONCE);
            due.extend(watches.into_iter().map(call_of_watch));
        }
        // Both watches of a call may be due.
        due.dedup();
        for number in due {
            // `sleep` reads the watches again, and wakes the call if one has a change.
            if let Some(watches) = self.stop_sleeping(number) {
                self.sleep(number, watches);
            }
        }
        let has_sleeping_call = |waiters: &GroupWaiters| {
            waiters.watchers.idle_count() > 0 || waiters.watchers.has_due()
        };
        self.locks.waiters.retain(has_sleeping_call);
        while let Some((_, number)) = self.locks.retries.pop_front_if(|(due, _)| *due <= now) {
            self.clean_up(number);
        }
    }

    /// Wakes the calls of a stopped replica. Their next read reports the error.
    pub(super) fn wake_lock_calls(&mut self, group: GroupId) {
        let in_group = self
            .locks
            .calls
            .iter()
            .filter(|(_, call)| call.group == group);
        for number in in_group.map(|(number, _)| *number).collect::<Vec<u64>>() {
            if self.stop_sleeping(number).is_some() {
                self.next_lock_step(number, |waiter| waiter.on_wake(None));
            }
        }
        self.locks.waiters.retain(|waiters| waiters.group != group);
    }

    /// Gives a waiter the result of its step, and begins the next one.
    fn next_lock_step(&mut self, number: u64, report: impl FnOnce(&mut Waiter)) {
        let call = self.locks.calls.get_mut(&number);
        let Some(State::Running(waiter)) = call.map(|call| &mut call.state) else {
            return;
        };
        report(waiter);
        let (step, watches) = match waiter.step() {
            WaiterStep::Read(range) => (LockStep::Read(range), None),
            WaiterStep::Write(command) => (LockStep::Write(command), None),
            WaiterStep::Watch { own, ahead, after } => {
                let is_overwritten = waiter.is_overwritten();
                let watches = [own, ahead].map(|keys| Watch::new(keys, after));
                (LockStep::Waiting { is_overwritten }, Some(watches))
            }
            WaiterStep::Granted { revision, created } => {
                (LockStep::Granted { revision, created }, None)
            }
            WaiterStep::Expired => (LockStep::Expired, None),
        };
        self.outputs.push_back(Output::Lock(number, Box::new(step)));
        self.has_work = true;
        if let Some(watches) = watches {
            self.sleep(number, watches);
        }
    }

    /// Suspends a lock call until its own key or the key ahead of it in the queue changes. The call
    /// is woken at once if that has already happened, or if its replica has stopped.
    fn sleep(&mut self, number: u64, mut watches: [Watch; 2]) {
        let LockCall { group, replica, .. } = *self.locks.calls[&number];
        if !self.is_running(group, replica) {
            return self.next_lock_step(number, |waiter| waiter.on_wake(None));
        }
        let store = self.groups[group.index()]
            .replica
            .as_ref()
            .expect("the replica is running")
            .store();
        // `change` is `None` if the watched revisions are compacted. The call then reads its queue
        // again.
        if let Some(change) = watches
            .iter_mut()
            .find_map(|watch| first_change(watch, store))
        {
            return self.next_lock_step(number, |waiter| waiter.on_wake(change.as_ref()));
        }
        // The first call that waits in a group creates that group's set of watchers.
        let waiters_by_group = &mut self.locks.waiters;
        if !waiters_by_group
            .iter()
            .any(|waiters| waiters.group == group)
        {
            let revision = store.revision();
            let mut watchers = Watchers::default();
            watchers.observe(store);
            waiters_by_group.push(GroupWaiters {
                group,
                revision,
                watchers,
            });
        }
        for waiters in waiters_by_group
            .iter_mut()
            .filter(|waiters| waiters.group == group)
        {
            for (id, watch) in watch_ids(number).into_iter().zip(&watches) {
                waiters.watchers.wait(id, watch);
            }
        }
        let call = self.locks.calls.get_mut(&number).expect("the call exists");
        if let State::Running(waiter) = &call.state {
            call.state = State::Sleeping(waiter.clone(), Box::new(watches));
        }
    }

    /// Unregisters a waiting call's watches and returns them, advanced past unrelated revisions.
    fn stop_sleeping(&mut self, number: u64) -> Option<[Watch; 2]> {
        let call = self.locks.calls.get_mut(&number)?;
        let State::Sleeping(waiter, watches) = &call.state else {
            return None;
        };
        let mut watches = (**watches).clone();
        call.state = State::Running(waiter.clone());
        for waiters in self
            .locks
            .waiters
            .iter_mut()
            .filter(|waiters| waiters.group == call.group)
        {
            for (id, watch) in watch_ids(number).into_iter().zip(&mut watches) {
                waiters.watchers.resume(id, watch);
            }
        }
        Some(watches)
    }

    /// Attempts a cleanup. It skips permission checks, because the user may have lost access.
    fn clean_up(&mut self, number: u64) {
        let call = &self.locks.calls[&number];
        let (group, command) = match &call.state {
            State::Removing { group, removal, .. } => (*group, removal),
            State::Revoking(revocation) => (call.group, revocation),
            State::Running(_) | State::Sleeping(..) => {
                unreachable!("cleanup starts only after the call has ended")
            }
        };
        self.write(CallOwner::Cleanup(number), group, command.clone());
    }

    /// Handles the result of a cleanup write. A lock call that ends without the lock first deletes
    /// its key from the queue, and then revokes its lease if that was granted only for this call. A
    /// write without a final result is retried, because a leftover key would block the queue.
    pub(super) fn cleanup_ended(
        &mut self,
        now: Time,
        number: u64,
        result: Result<Reply, RequestError<Box<AttemptError>>>,
    ) {
        let map = &self.placement.view().map;
        let call = self
            .locks
            .calls
            .get_mut(&number)
            .expect("the call waits for its cleanup");
        let result = result.map(applied_result);
        // Whether the write failed because the key has migrated out of `group`.
        let has_moved = |group: GroupId| match &result {
            Ok(applied) => *applied == Some(CommandResult::Rejected(StoreError::Moved)),
            Err(err) => is_rejected_as(err, ErrorKind::OldMap) || map.is_retired(group),
        };
        // A rejection by a key migration is not final: the write is retried below.
        let is_migration_error = |applied: &CommandResult| {
            matches!(
                applied,
                CommandResult::Rejected(StoreError::Sealed | StoreError::Moved)
            )
        };
        // The store's result if it is final, and `None` if the write has to be retried.
        let final_result = result
            .as_ref()
            .ok()
            .and_then(Option::as_ref)
            .filter(|result| !is_migration_error(result));
        match (&mut call.state, final_result) {
            // The removal is complete. If the lease was granted only for this call, revoke it next,
            // but only if the conditional removal succeeded. Otherwise another call has written the
            // key, or the key is gone.
            (State::Removing { revocation, .. }, Some(applied)) => {
                let was_removed = revision_of(applied).is_some();
                let Some(revocation) = revocation.take().filter(|_| was_removed) else {
                    return drop(self.locks.calls.remove(&number));
                };
                call.state = State::Revoking(revocation);
                return self.clean_up(number);
            }
            // The key has migrated, so retry in its new group. Waiting for the lease to expire is
            // not enough, because the client may keep renewing it.
            (State::Removing { group, removal, .. }, None) if has_moved(*group) => {
                let range = map.route(&keys_of(removal)).ok().flatten();
                *group = range.map_or(MAIN, |range| range.group);
            }
            // An unrenewed lease expires anyway, so a rejected revocation is not retried.
            (State::Revoking(_), _) if result.is_ok() || has_moved(call.group) => {
                return drop(self.locks.calls.remove(&number));
            }
            _ => {}
        }
        self.locks.retries.push_back((now + RETRY_DELAY, number));
    }
}

/// The IDs of a lock call's two watches: for its own key, and for the key ahead of it.
fn watch_ids(number: u64) -> [u64; 2] {
    [2 * number, 2 * number + 1]
}

/// The number of the lock call that owns a watch. This is the inverse of [`watch_ids`].
fn call_of_watch(watch_id: u64) -> u64 {
    watch_id / 2
}

/// Checks whether a watched key has changed. Returns `None` if it has not, and `Some(Some(change))`
/// with the first change if it has. `Some(None)` means that it may have changed, because the
/// revisions that the watch has not read are compacted.
fn first_change(watch: &mut Watch, store: &Store) -> Option<Option<Change>> {
    // An update always has at least one event, so a size limit of 0 reads exactly one.
    let size_limit = 0;
    let update_or_compacted = watch.read(store, size_limit).transpose()?;
    let update = update_or_compacted.ok();
    Some(update.map(|mut update| update.events.swap_remove(0).change))
}
