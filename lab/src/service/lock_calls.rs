//! The calls of the lock that are in progress at the nodes. They drive `raftwerk_node::locks` as the
//! server's handlers do: they read their own node, and send writes to its leader.
//!
//! A call stands still while its node is frozen, and is lost when that crashes. Some calls and some
//! writes take so long that they arrive after their client has given up.

use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Change, Command, Keys, Range, Store, Watch};
use raftwerk_node::locks::{Cleanup, KeyUpdate, Step, Waiter, revision_of};
use raftwerk_node::{Reply, Request, Subject, WriteOutcome};
use raftwerk_sim::{Purpose, Stream, World};
use raftwerk_wire::view::NodeCondition;

/// The numbers of their requests begin here, above those of all other clients.
pub(super) const FIRST_REQUEST: u64 = 1 << 40;

/// What a call does.
#[derive(Clone, Debug)]
pub(super) enum Job {
    Lock(Waiter),
    Unlock(KeyUpdate),
    /// Its client has left.
    CleanUp(Cleanup),
}

/// How a call ends for its client.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    /// At this revision.
    Granted(u64),
    Unlocked,
    Failed,
}

#[derive(Clone, Debug)]
struct Call {
    id: u64,
    node: u64,
    job: Job,
    /// It takes no step before this time.
    wake: u64,
    /// When its node notices that the client has left.
    hang_up: u64,
    pending: Option<Pending>,
    /// The revision of its node's store up to which its watches have seen nothing.
    watched: u64,
}

/// A request of a call that has no answer yet.
#[derive(Clone, Debug)]
struct Pending {
    number: u64,
    /// What is read; `None` for a write.
    range: Option<Range>,
    give_up: u64,
    /// With the store that a read is answered from.
    reply: Option<(Reply, Store)>,
}

/// A request on its way to a replica.
#[derive(Clone, Debug)]
struct Flight {
    due: u64,
    node: u64,
    number: u64,
    request: Request,
}

/// The calls of all nodes.
#[derive(Clone, Debug)]
pub(super) struct LockCalls {
    /// Cleanups that have removed a key, and those that have missed.
    pub cleanups: [u64; 2],
    /// The calls that have ended, until their clients take them.
    pub endings: Vec<(u64, Ending)>,
    calls: Vec<Call>,
    flights: Vec<Flight>,
    last_number: u64,
    draw: Stream,
}

impl LockCalls {
    pub fn new(seed: u64) -> LockCalls {
        LockCalls {
            cleanups: [0; 2],
            endings: Vec::new(),
            calls: Vec::new(),
            flights: Vec::new(),
            last_number: FIRST_REQUEST,
            draw: Stream::new(seed, Purpose::Course, 50),
        }
    }

    /// A client begins a call at a node. Returns its id.
    pub fn begin(&mut self, world: &World, node: u64, job: Job) -> u64 {
        self.last_number += 1;
        let wake = world.now() + self.long_delay(world);
        self.calls.push(Call {
            id: self.last_number,
            node,
            job,
            wake,
            hang_up: u64::MAX,
            pending: None,
            watched: 0,
        });
        self.last_number
    }

    /// The client of a call has left. A waiter may notice that late. An unlock must notice it at
    /// once: it names only the key, so one that reads after the client's next turn would end that.
    pub fn hang_up(&mut self, world: &World, id: u64) {
        let late = self.delay(world) * self.draw.below(16);
        if let Some(call) = self.calls.iter_mut().find(|call| call.id == id) {
            call.hang_up = match call.job {
                Job::Lock(_) if call.pending.is_none() => call.wake.max(world.now()) + late,
                Job::Lock(_) => world.now() + late,
                _ => world.now(),
            };
        }
    }

    /// A node has started again, without its calls.
    pub fn lose(&mut self, node: u64) {
        self.calls.retain(|call| call.node != node);
    }

    /// A replica replies.
    pub fn replied(&mut self, world: &World, number: u64, reply: &Reply, store: &Store) {
        let due = world.now() + self.delay(world);
        for call in &mut self.calls {
            if let Some(pending) = call.pending.as_mut().filter(|one| one.number == number) {
                pending.reply = Some((reply.clone(), store.clone()));
                call.wake = due.min(pending.give_up);
            }
        }
    }

    /// Lets the calls take the steps that are due.
    pub fn look(&mut self, world: &World) {
        let mut calls = std::mem::take(&mut self.calls);
        calls.retain_mut(|call| {
            world.now() < call.wake || !is_up(world, call.node) || self.step(world, call)
        });
        self.calls = calls;
    }

    /// Gives one request that is due to its replica. Returns whether there was one.
    pub fn deliver(&mut self, world: &mut World) -> bool {
        let now = world.now();
        // A frozen node gets its requests when it goes on.
        let is_lost = |flight: &Flight| flight.due <= now && world.store(flight.node).is_none();
        self.flights.retain(|flight| !is_lost(flight));
        let delivered = self.flights.iter().position(|flight| {
            flight.due <= now && world.call(flight.node, flight.number, flight.request.clone())
        });
        delivered.map(|at| self.flights.remove(at)).is_some()
    }

    /// Returns whether the call goes on.
    fn step(&mut self, world: &World, call: &mut Call) -> bool {
        let has_left = world.now() >= call.hang_up;
        let Some(pending) = call.pending.take() else {
            return if has_left {
                call.leave()
            } else {
                self.ask(world, call)
            };
        };
        match (pending.range, pending.reply) {
            (Some(_), _) if has_left => call.leave(),
            (Some(range), Some((Reply::Read(Ok(_)), store))) => {
                self.read(world, call, &range, &store);
                true
            }
            (None, Some((Reply::Write(WriteOutcome::Applied(write)), _))) => {
                self.wrote(call, &write.answer)
            }
            (range, _) => {
                if let (None, Job::Lock(waiter)) = (range, &mut call.job) {
                    waiter.wrote(None);
                }
                call.wake = world.now() + world.setup().patience.backoff;
                true
            }
        }
    }

    /// Begins what the job needs next. Returns whether the call goes on.
    fn ask(&mut self, world: &World, call: &mut Call) -> bool {
        let step = match &call.job {
            Job::Lock(waiter) => waiter.step(),
            Job::Unlock(update) => Step::Read(update.range()),
            Job::CleanUp(cleanup) => Step::Write(cleanup.removal.clone()),
        };
        match step {
            Step::Read(range) => self.send_read(world, call, range),
            Step::Write(command) => self.send_write(world, call, command),
            Step::Watch { own, ahead, after } => {
                let store = world.store(call.node).expect("its node runs");
                call.watch(store, [own, ahead], after);
            }
            Step::Granted { revision, .. } => return self.end(call, Ending::Granted(revision)),
            Step::Expired => return self.end(call, Ending::Failed),
        }
        true
    }

    fn read(&mut self, world: &World, call: &mut Call, range: &Range, store: &Store) {
        let found = store.read(range).expect("the newest revision can be read");
        match &mut call.job {
            Job::Lock(waiter) => waiter.read(store.revision(), &found.items),
            Job::Unlock(update) => {
                let command = update.command(found.items.first());
                #[cfg(feature = "sabotage")]
                let command = match world.setup().planted {
                    Some(raftwerk_node::Fault::UnlocksAnyTurn) => update.unconditional(),
                    _ => command,
                };
                self.send_write(world, call, command);
            }
            Job::CleanUp(_) => unreachable!("a cleanup reads nothing"),
        }
    }

    /// Returns whether the call goes on.
    fn wrote(&mut self, call: &mut Call, answer: &Answer) -> bool {
        let revision = revision_of(answer);
        match &mut call.job {
            // Its lease has ended, and the key with it.
            Job::Lock(_) if matches!(answer, Answer::Refused(_)) => self.end(call, Ending::Failed),
            Job::Lock(waiter) => {
                waiter.wrote(revision);
                true
            }
            Job::Unlock(update) if revision.is_none() && update.is_same_turn() => true,
            Job::Unlock(_) => self.end(call, Ending::Unlocked),
            Job::CleanUp(_) => {
                self.cleanups[usize::from(revision.is_none())] += 1;
                false
            }
        }
    }

    fn end(&mut self, call: &Call, ending: Ending) -> bool {
        self.endings.push((call.id, ending));
        false
    }

    fn send_read(&mut self, world: &World, call: &mut Call, range: Range) {
        let request = Request::Read {
            path: Some(ReadPath::Follower),
            subject: Subject::Store,
        };
        let (node, due) = (call.node, world.now());
        self.send(world, call, node, due, request, Some(range));
    }

    fn send_write(&mut self, world: &World, call: &mut Call, command: Command) {
        let leader = world.raft(call.node).and_then(|raft| raft.view().leader());
        let node = leader.map_or(call.node, |leader| leader.0);
        let request = Request::Write(raftwerk_kv::Request::from(command).encode().into());
        let mut due = world.now() + self.long_delay(world);
        // A cleanup can do harm only if it arrives after a later call was granted the lock.
        if matches!(call.job, Job::CleanUp(_)) {
            due += self.draw.below(200_000);
        }
        self.send(world, call, node, due, request, None);
    }

    fn send(
        &mut self,
        world: &World,
        call: &mut Call,
        node: u64,
        due: u64,
        request: Request,
        range: Option<Range>,
    ) {
        self.last_number += 1;
        let (number, give_up) = (
            self.last_number,
            world.now() + world.setup().patience.attempt,
        );
        self.flights.push(Flight {
            due,
            node,
            number,
            request,
        });
        call.wake = give_up;
        call.pending = Some(Pending {
            number,
            range,
            give_up,
            reply: None,
        });
    }

    /// A delay that is sometimes longer than clients wait.
    fn long_delay(&mut self, world: &World) -> u64 {
        let longest = world.setup().patience.attempt >> self.draw.below(3);
        let is_late = self.draw.below(4) == 0;
        self.delay(world) + u64::from(is_late) * self.draw.below(longest)
    }

    fn delay(&mut self, world: &World) -> u64 {
        let network = world.setup().network;
        self.draw.within(network.delay_min, network.delay_max)
    }
}

impl Call {
    /// Its client has left. Returns whether it goes on as a cleanup.
    fn leave(&mut self) -> bool {
        let Job::Lock(waiter) = &self.job else {
            return false;
        };
        let Some(cleanup) = waiter.cleanup() else {
            return false;
        };
        (self.job, self.hang_up) = (Job::CleanUp(cleanup), u64::MAX);
        true
    }

    /// Wakes its waiter if one of these keys has changed after a revision.
    fn watch(&mut self, store: &Store, keys: [Keys; 2], after: u64) {
        if std::mem::replace(&mut self.watched, store.revision()) == store.revision() {
            return;
        }
        let next = |keys| Watch::new(keys, after).read(store, 0).transpose();
        if let (Some(update), Job::Lock(waiter)) = (keys.into_iter().find_map(next), &mut self.job)
        {
            let change: Option<Change> = update.ok().map(|mut one| one.events.remove(0).change);
            waiter.woke(change.as_ref());
        }
    }
}

fn is_up(world: &World, node: u64) -> bool {
    matches!(world.glance(node), Some((.., NodeCondition::Up)))
}
