//! Simulates the server's lock handlers, which perform the reads and writes that a waiter requests.
//!
//! A handler pauses while its node is frozen. Some calls and writes arrive after their client has left.

use crate::plugins::clients::{Response, TIMEOUT, Target, local_read, write};
use crate::runner::Context;
use raftwerk_kv::{Command, CommandResult, Operation, Range, StoreError};
use raftwerk_node::locks::{KeyUpdate, Waiter, revision_of};
use raftwerk_node::node::LockStep;
use raftwerk_sim::{LockInput, Stream};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::view::NodeCondition::Frozen;

pub enum Job {
    /// Holds the waiter until it is passed to the node.
    Lock(Option<Waiter>),
    Unlock(KeyUpdate),
}

pub enum Outcome {
    Granted {
        group: GroupId,
        revision: u64,
        token: u64,
    },
    Unlocked,
    NoLease,
    Failed,
}

/// One lock or unlock call at one node.
pub struct Handler {
    /// The index of the client that waits for the outcome. `None` once it has disconnected.
    pub client: Option<usize>,
    pub is_done: bool,
    id: u64,
    target: Target,
    job: Job,
    next_step: Option<LockStep>,
    request: Option<PendingRequest>,
    response: Option<Response>,
    /// The handler takes steps between these times. `stops_at` is `u64::MAX` until the call ends or
    /// the client disconnects.
    pub starts_at: u64,
    stops_at: u64,
    /// How long after `stops_at` the handler tells the node that the call was abandoned, so that
    /// the node deletes the call's lock key. With this delay, a later call may acquire the lock
    /// first, and the cleanup must then leave the key alone.
    cleanup_delay: u64,
}

/// A read or write that a handler has sent.
struct PendingRequest {
    call: u64,
    /// The keys to read, or `None` for a write.
    read_range: Option<Range>,
}

impl Handler {
    pub fn new(
        cx: &mut Context,
        rng: &mut Stream,
        client: usize,
        target: Target,
        job: Job,
    ) -> Handler {
        Handler {
            client: Some(client),
            is_done: false,
            id: cx.clients.next_id(),
            target,
            job,
            next_step: None,
            request: None,
            response: None,
            starts_at: cx.cluster.now(),
            stops_at: u64::MAX,
            cleanup_delay: rng.below(TIMEOUT),
        }
    }

    /// Disconnects the client. The handler of a lock call may keep running for a while. The handler
    /// of an unlock must stop at once. An unlock names only the key, so if it kept running, it
    /// could release the lock after the client has acquired it again.
    pub fn disconnect(&mut self, now: u64, rng: &mut Stream) {
        self.client = None;
        self.stops_at = match self.job {
            Job::Lock(_) => now.max(self.starts_at) + rng.below(TIMEOUT * 2 / 3),
            Job::Unlock(_) => now,
        };
    }

    /// Advances the lock or unlock call by one tick. Returns the index of the client and the outcome
    /// when the call completes, unless the client has disconnected.
    pub fn tick(&mut self, cx: &mut Context, rng: &mut Stream) -> Option<(usize, Outcome)> {
        let now = cx.cluster.now();
        let (group, replica) = self.target;
        if let Some(step) = cx.clients.lock_steps.remove(&self.id) {
            self.next_step = Some(step);
        }
        // Do nothing until the request in progress has a response.
        if let (Some(request), None) = (&self.request, &self.response) {
            self.response = Some(cx.clients.response(request.call)?);
        }
        if now < self.starts_at
            || matches!(
                cx.cluster.group(group).node_status(replica.0),
                Some((.., Frozen))
            )
        {
            return None;
        }
        let mut outcome = self.complete_request(cx);
        // A lock call has registered a waiter at the node, which tracks its place in the lock's queue.
        // Keep taking steps until the handler stops. After a further delay, remove that waiter.
        if now < self.stops_at {
            outcome = outcome.or_else(|| self.step(cx, rng));
        } else if now >= self.stops_at + self.cleanup_delay {
            self.notify_node(cx, LockInput::Leave);
            self.is_done = true;
        }
        let outcome = outcome?;
        // The call has ended. Report that, unless the client has disconnected.
        self.stops_at = self.stops_at.min(now);
        Some((self.client.take()?, outcome))
    }

    /// Performs the next read or write. Returns the outcome if the call ends instead.
    fn step(&mut self, cx: &mut Context, rng: &mut Stream) -> Option<Outcome> {
        let (group, replica) = self.target;
        if cx.cluster.group(group).raft(replica.0).is_none() {
            return Some(Outcome::Failed);
        }
        // `next_step` is empty at the start of a call. An unlock then reads its key. A lock call
        // instead hands its waiter (its state machine) to the node. From then on the node fills
        // `next_step`, and until it does, `waiter.take()?` returns early.
        let step = match (self.next_step.take(), &mut self.job) {
            (Some(step), _) => step,
            (None, Job::Unlock(update)) => LockStep::Read(update.range()),
            (None, Job::Lock(waiter)) => {
                let begin = LockInput::Begin(waiter.take()?);
                self.notify_node(cx, begin);
                return None;
            }
        };
        let (call, read_range) = match step {
            LockStep::Read(read_range) => (cx.send(self.target, local_read()), Some(read_range)),
            LockStep::Write(command) => {
                let request = write(with_value(command, cx.clients.next_id()));
                // Some writes are delayed, possibly until after the client's retry.
                let delay_one_in = if matches!(self.job, Job::Unlock(_)) {
                    3
                } else {
                    8
                };
                let call = if rng.below(delay_one_in) == 0 {
                    Some(cx.send_after(rng.below(2 * TIMEOUT), self.target, request))
                } else {
                    cx.send(self.target, request)
                };
                (call, None)
            }
            LockStep::Waiting { .. } => return None,
            LockStep::Granted {
                revision,
                created: token,
            } => {
                return Some(Outcome::Granted {
                    group,
                    revision,
                    token,
                });
            }
            LockStep::Expired => return Some(Outcome::Failed),
        };
        self.request = call.map(|call| PendingRequest { call, read_range });
        // The lock or unlock call fails if the request could not be sent.
        call.is_none().then_some(Outcome::Failed)
    }

    /// Handles the response to the handler's read or write, if one has arrived. Returns the outcome if
    /// this ends the lock or unlock call, and `None` if the call continues.
    fn complete_request(&mut self, cx: &mut Context) -> Option<Outcome> {
        // A read has a key range, and a write has none.
        let read_range = self.request.take()?.read_range;
        match (read_range, self.response.take()?) {
            (Some(range), Response::Read(store)) if store.check_keys(&range.keys).is_ok() => {
                let items = store
                    .read(&range)
                    .expect("the latest revision is readable")
                    .items;
                match &mut self.job {
                    Job::Lock(_) => self.notify_node(cx, LockInput::Read(store.revision(), items)),
                    Job::Unlock(update) => {
                        self.next_step = Some(LockStep::Write(update.command(items.first())))
                    }
                }
                None
            }
            // The read failed, or the key has migrated to another group.
            (Some(_), _) => Some(Outcome::Failed),
            (None, Response::Written(write, _)) => {
                // `None` if the write's conditions did not hold, so that nothing was written.
                let written_revision = revision_of(&write.result);
                self.notify_node(cx, LockInput::Wrote(written_revision));
                match (&write.result, &self.job) {
                    (CommandResult::Rejected(StoreError::NoSuchLease), _) => Some(Outcome::NoLease),
                    // An unlock is done if it has deleted the key. It is also done if its last read
                    // showed that the key was already gone, or belonged to a later lock call.
                    // Otherwise it starts over with another read.
                    (_, Job::Unlock(update))
                        if written_revision.is_some() || !update.is_same_acquisition() =>
                    {
                        Some(Outcome::Unlocked)
                    }
                    _ => None,
                }
            }
            // The write failed, or its outcome is unknown.
            (None, _) => {
                self.notify_node(cx, LockInput::Wrote(None));
                None
            }
        }
    }

    /// Passes an input to this call's waiter, the state machine in the node that queues for the
    /// lock. The node ignores the input if the call has no waiter, as with an unlock.
    fn notify_node(&self, cx: &mut Context, input: LockInput) {
        let (group, replica) = self.target;
        let mut group = cx.cluster.world_mut().group_of(group, replica);
        group.send_lock_input(replica, self.id, input);
    }
}

/// A waiter may write its key several times. Distinct values let the checker detect a duplicated write.
fn with_value(mut command: Command, value: u64) -> Command {
    if let Command::Transaction(transaction) = &mut command
        && let [Operation::Put(put)] = &mut transaction.success[..]
    {
        put.value = Some(value.to_string().as_bytes().into());
    }
    command
}
