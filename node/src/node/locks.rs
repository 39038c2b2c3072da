//! The calls that wait for a lock at this node, by the recipe of [`crate::locks`].
//!
//! The driver performs their reads and writes, which need the client's permissions. A call sleeps until
//! its key or its predecessor changes. If it ends without the lock, the node retries removing its key
//! indefinitely, because calls often fail for lack of a leader.

use super::calls::Owner;
use super::tasks::{is_rejected_as, result_in};
use super::{Caller, Failure, LockStep, MAIN, Node, Output};
use crate::forward::{End, RETRY_DELAY};
use crate::locks::{Step, Waiter, revision_of};
use crate::request::Reply;
use raftwerk_core::Time;
use raftwerk_kv::{Answer, Change, Command, KeyValue, Store, StoreError, Watch, Watchers, keys_of};
use raftwerk_wire::problem::ErrorKind;
use std::collections::{BTreeMap, VecDeque};

/// The calls that have not ended, and their cleanups. The driver limits how many there are.
#[derive(Clone)]
pub(super) struct Locks<C> {
    calls: BTreeMap<u64, Box<LockCall<C>>>,
    /// Only for groups in which a call sleeps.
    sleepers: Vec<Sleepers>,
    /// The cleanups that have failed, behind the time of their next attempt.
    retries: VecDeque<(Time, u64)>,
}

#[derive(Clone)]
struct LockCall<C> {
    caller: C,
    /// Its group, and the id of the replica that it reads.
    group: u32,
    replica: u64,
    state: State,
}

#[derive(Clone)]
enum State {
    /// The driver has its step.
    Asked(Waiter),
    /// Its own key first. The ids of these watches are twice its number, and one more.
    Sleeping(Waiter, Box<[Watch; 2]>),
    /// It has ended. The removal goes to this group, which may have got the key since.
    Removing {
        group: u32,
        removal: Command,
        revocation: Option<Command>,
    },
    Revoking(Command),
}

#[derive(Clone)]
struct Sleepers {
    group: u32,
    /// The revision of its store that the watchers have seen.
    revision: u64,
    watchers: Watchers,
}

impl<C> Default for Locks<C> {
    fn default() -> Locks<C> {
        Locks {
            calls: BTreeMap::new(),
            sleepers: Vec::new(),
            retries: VecDeque::new(),
        }
    }
}

impl<C: Caller> Node<C> {
    /// Begins a call at the replica with this id of a group. The driver chooses a `number` below 2^63 that it
    /// has not used, carries out each [`Output::Lock`], and ends the call with [`leave_lock`](Self::leave_lock).
    pub(super) fn wait_for_lock(
        &mut self,
        number: u64,
        (group, replica): (u32, u64),
        waiter: Waiter,
        caller: C,
    ) {
        let state = State::Asked(waiter);
        let call = LockCall {
            caller,
            group,
            replica,
            state,
        };
        self.locks.calls.insert(number, Box::new(call));
        self.next_lock_step(number, |_| {});
    }

    /// The caller of a lock call in progress.
    #[must_use]
    pub fn lock_caller(&self, number: u64) -> Option<&C> {
        Some(&self.locks.calls.get(&number)?.caller)
    }

    /// [`LockStep::Read`] has found these keys, in a store at this revision.
    pub(super) fn lock_read(&mut self, number: u64, revision: u64, found: &[KeyValue]) {
        self.next_lock_step(number, |waiter| waiter.read(revision, found));
    }

    /// [`LockStep::Write`] has ended: see [`Waiter::wrote`].
    pub(super) fn lock_wrote(&mut self, number: u64, revision: Option<u64>) {
        self.next_lock_step(number, |waiter| waiter.wrote(revision));
    }

    /// A call ends, for whatever reason. A write that the driver has begun for it must be reported first.
    /// Its caller is dropped when nothing is left to do.
    pub(super) fn leave_lock(&mut self, number: u64) {
        self.stop_sleeping(number);
        let Some(call) = self.locks.calls.get_mut(&number) else {
            return;
        };
        let State::Asked(waiter) = &call.state else {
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

    /// How many keys of a group its sleeping calls watch.
    #[must_use]
    pub fn lock_watches(&self, group: u32) -> usize {
        let own = self.locks.sleepers.iter().find(|it| it.group == group);
        own.map_or(0, |it| it.watchers.quiet())
    }

    /// When [`advance_locks`](Self::advance_locks) is due.
    pub(super) fn locks_due(&self) -> Time {
        let is_behind = |it: &Sleepers| self[it.group].store().revision() != it.revision;
        if self.locks.sleepers.iter().any(is_behind) {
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
        for sleepers in &mut self.locks.sleepers {
            let replica = self.groups[sleepers.group as usize].replica.as_ref();
            let store = replica.expect("its calls wake when it stops").store();
            sleepers.revision = store.revision();
            sleepers.watchers.note(store);
            due.extend(sleepers.watchers.take_due().into_iter().map(|id| id / 2));
        }
        due.dedup();
        for number in due {
            if let Some(watches) = self.stop_sleeping(number) {
                self.sleep(number, watches);
            }
        }
        self.locks.sleepers.retain(|it| it.watchers.quiet() > 0);
        while let Some((_, number)) = self.locks.retries.pop_front_if(|(due, _)| *due <= now) {
            self.clean_up(number);
        }
    }

    /// The replica of a group has stopped. Its calls learn the reason from their next read.
    pub(super) fn wake_lock_calls(&mut self, group: u32) {
        let own = self.locks.calls.iter().filter(|(_, it)| it.group == group);
        for number in own.map(|(number, _)| *number).collect::<Vec<u64>>() {
            if self.stop_sleeping(number).is_some() {
                self.next_lock_step(number, |waiter| waiter.woke(None));
            }
        }
        self.locks.sleepers.retain(|it| it.group != group);
    }

    /// Gives a waiter the result of its step, and begins the next one.
    fn next_lock_step(&mut self, number: u64, tell: impl FnOnce(&mut Waiter)) {
        let call = self.locks.calls.get_mut(&number);
        let Some(State::Asked(waiter)) = call.map(|call| &mut call.state) else {
            return;
        };
        tell(waiter);
        let (step, watches) = match waiter.step() {
            Step::Read(range) => (LockStep::Read(range), None),
            Step::Write(command) => (LockStep::Write(command), None),
            Step::Watch { own, ahead, after } => {
                let is_overwritten = waiter.is_overwritten();
                let watches = [own, ahead].map(|keys| Watch::new(keys, after));
                (LockStep::Sleeps { is_overwritten }, Some(watches))
            }
            Step::Granted { revision, created } => (LockStep::Granted { revision, created }, None),
            Step::Expired => (LockStep::Expired, None),
        };
        self.outputs.push_back(Output::Lock(number, Box::new(step)));
        self.is_dirty = true;
        if let Some(watches) = watches {
            self.sleep(number, watches);
        }
    }

    /// Lets a call sleep, unless one of its keys has changed already.
    fn sleep(&mut self, number: u64, mut watches: [Watch; 2]) {
        let LockCall { group, replica, .. } = *self.locks.calls[&number];
        if !self.runs(group, replica) {
            return self.next_lock_step(number, |waiter| waiter.woke(None));
        }
        let store = self.groups[group as usize]
            .replica
            .as_ref()
            .expect("it runs")
            .store();
        if let Some(change) = watches
            .iter_mut()
            .find_map(|watch| first_change(watch, store))
        {
            return self.next_lock_step(number, |waiter| waiter.woke(change.as_ref()));
        }
        let all = &mut self.locks.sleepers;
        if !all.iter().any(|it| it.group == group) {
            let (revision, mut watchers) = (store.revision(), Watchers::default());
            watchers.note(store);
            all.push(Sleepers {
                group,
                revision,
                watchers,
            });
        }
        for sleepers in all.iter_mut().filter(|it| it.group == group) {
            sleepers.watchers.wait(2 * number, &watches[0]);
            sleepers.watchers.wait(2 * number + 1, &watches[1]);
        }
        let call = self.locks.calls.get_mut(&number).expect("it was just read");
        if let State::Asked(waiter) = &call.state {
            call.state = State::Sleeping(waiter.clone(), Box::new(watches));
        }
    }

    /// Returns the watches of a call that has slept, past the revisions of other keys.
    fn stop_sleeping(&mut self, number: u64) -> Option<[Watch; 2]> {
        let call = self.locks.calls.get_mut(&number)?;
        let State::Sleeping(waiter, watches) = &call.state else {
            return None;
        };
        let mut watches = (**watches).clone();
        call.state = State::Asked(waiter.clone());
        for sleepers in self
            .locks
            .sleepers
            .iter_mut()
            .filter(|it| it.group == call.group)
        {
            sleepers.watchers.resume(2 * number, &mut watches[0]);
            sleepers.watchers.resume(2 * number + 1, &mut watches[1]);
        }
        Some(watches)
    }

    /// Attempts a cleanup. It skips permission checks, because the user may have lost access.
    fn clean_up(&mut self, number: u64) {
        let call = &self.locks.calls[&number];
        let (group, command) = match &call.state {
            State::Removing { group, removal, .. } => (*group, removal),
            State::Revoking(revocation) => (call.group, revocation),
            State::Asked(_) | State::Sleeping(..) => unreachable!("its call has ended"),
        };
        self.write(Owner::Cleanup(number), group, command.clone());
    }

    /// That attempt has ended.
    pub(super) fn cleanup_ended(
        &mut self,
        now: Time,
        number: u64,
        result: Result<Reply, End<Box<Failure>>>,
    ) {
        let map = &self.placement.view().map;
        let call = self
            .locks
            .calls
            .get_mut(&number)
            .expect("it waits for this");
        let result = result.map(result_in);
        let has_left = |group: u32| match &result {
            Ok(answer) => *answer == Some(Answer::Refused(StoreError::Moved)),
            Err(end) => is_rejected_as(end, ErrorKind::OldMap) || map.is_retired(group),
        };
        let is_refused = |answer: &Answer| {
            matches!(
                answer,
                Answer::Refused(StoreError::Sealed | StoreError::Moved)
            )
        };
        let answer = result
            .as_ref()
            .ok()
            .and_then(Option::as_ref)
            .filter(|it| !is_refused(it));
        match (&mut call.state, answer) {
            (State::Removing { revocation, .. }, Some(answer)) => {
                let Some(revocation) = revocation.take().filter(|_| revision_of(answer).is_some())
                else {
                    return drop(self.locks.calls.remove(&number));
                };
                call.state = State::Revoking(revocation);
                return self.clean_up(number);
            }
            // Its client may go on renewing its lease, so the key would block the queue in its new group.
            (State::Removing { group, removal, .. }, None) if has_left(*group) => {
                let range = map.route(&keys_of(removal)).ok().flatten();
                *group = range.map_or(MAIN, |range| range.group);
            }
            // A lease that nobody renews also ends by itself, so a rejected revocation is not retried.
            (State::Revoking(_), _) if result.is_ok() || has_left(call.group) => {
                return drop(self.locks.calls.remove(&number));
            }
            _ => {}
        }
        self.locks.retries.push_back((now + RETRY_DELAY, number));
    }
}

/// `None` if the keys of a watch have not changed; otherwise the first change, unless that is compacted.
fn first_change(watch: &mut Watch, store: &Store) -> Option<Option<Change>> {
    let update = watch.read(store, 0).transpose()?;
    Some(
        update
            .ok()
            .map(|mut update| update.events.swap_remove(0).change),
    )
}
