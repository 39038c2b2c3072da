//! The handlers of the calls of the lock. Like those of the server, they perform the reads and writes that a
//! node asks for: they read their own node, and send writes to its leader.
//!
//! A call stands still while its node is frozen, and is lost when that crashes. Some calls and some
//! writes take so long that they arrive after their client has given up.

use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Command, Operation, Range, Store};
use raftwerk_node::locks::{KeyUpdate, Waiter, revision_of};
use raftwerk_node::node::LockStep;
use raftwerk_node::{Reply, Request, Subject, WriteOutcome};
use raftwerk_sim::{LockInput, Purpose, Stream, World};
use raftwerk_wire::view::NodeCondition;

/// The numbers of their requests begin here, above those of all other clients.
pub(super) const FIRST_REQUEST: u64 = 1 << 40;

/// What a call does.
#[derive(Clone, Debug)]
pub(super) enum Job {
    Lock(Waiter),
    Unlock(KeyUpdate),
}

#[derive(Clone, Debug)]
enum State {
    /// Its node has yet to learn of it.
    New(Job),
    /// The step of its node that it has not begun.
    Locking(Option<LockStep>),
    Unlocking(KeyUpdate),
    /// It has ended, and its node has yet to learn that.
    Leaving,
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
    state: State,
    /// It takes no step before this time.
    wake: u64,
    /// When its node notices that the client has left.
    hang_up: u64,
    pending: Option<Pending>,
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
    /// Cleanups that have removed a key, and those that have missed, counted at each node.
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
            state: State::New(job),
            wake,
            hang_up: u64::MAX,
            pending: None,
        });
        self.last_number
    }

    /// The client of a call has left. A waiter may notice that late. An unlock must notice it at
    /// once: it names only the key, so one that reads after the client's next turn would end that.
    pub fn hang_up(&mut self, world: &World, id: u64) {
        let late = self.delay(world) * self.draw.below(16);
        if let Some(call) = self.calls.iter_mut().find(|call| call.id == id) {
            call.hang_up = match call.state {
                State::New(Job::Unlock(_)) | State::Unlocking(_) => world.now(),
                _ if call.pending.is_none() => call.wake.max(world.now()) + late,
                _ => world.now() + late,
            };
        }
    }

    /// The nodes have asked for these steps.
    pub fn take_steps(&mut self, steps: &mut Vec<(u64, LockStep)>) {
        for (id, step) in steps.drain(..) {
            let call = self.calls.iter_mut().find(|call| call.id == id);
            if let Some(State::Locking(next)) = call.map(|call| &mut call.state) {
                *next = Some(step);
            }
        }
    }

    /// A node has applied an entry. Only a cleanup deletes on a single condition, without a session.
    pub fn applied(&mut self, entry: &[u8], answer: &Answer) {
        if let Ok(raftwerk_kv::Request {
            session: None,
            command: Command::Transaction(it),
        }) = raftwerk_kv::Request::decode(entry)
            && let ([_], [Operation::Delete { .. }]) = (&it.compares[..], &it.success[..])
        {
            self.cleanups[usize::from(revision_of(answer).is_none())] += 1;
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
    pub fn look(&mut self, world: &mut World) {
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
    fn step(&mut self, world: &mut World, call: &mut Call) -> bool {
        let has_left = world.now() >= call.hang_up;
        let Some(pending) = call.pending.take() else {
            return if has_left {
                self.leave(world, call)
            } else {
                self.ask(world, call)
            };
        };
        match (pending.range, pending.reply) {
            (Some(_), _) if has_left => return self.leave(world, call),
            (Some(range), Some((Reply::Read(Ok(_)), store))) => {
                self.read(world, call, &range, &store)
            }
            (None, Some((Reply::Write(WriteOutcome::Applied(write)), _))) => {
                return self.wrote(world, call, &write.answer);
            }
            (range, _) => {
                match (&mut call.state, range) {
                    (State::Locking(next), Some(range)) => *next = Some(LockStep::Read(range)),
                    (State::Locking(_), None) => call.tell(world, LockInput::Wrote(None)),
                    _ => {}
                }
                call.wake = world.now() + world.setup().patience.backoff;
            }
        }
        true
    }

    /// Begins what the call needs next. Returns whether it goes on.
    fn ask(&mut self, world: &mut World, call: &mut Call) -> bool {
        match &mut call.state {
            State::New(Job::Lock(waiter)) => {
                let begin = LockInput::Begin(waiter.clone());
                call.state = State::Locking(None);
                call.tell(world, begin);
            }
            State::New(Job::Unlock(update)) | State::Unlocking(update) => {
                let range = update.range();
                call.state = State::Unlocking(update.clone());
                self.send_read(world, call, range);
            }
            State::Locking(next) => match next.take() {
                Some(LockStep::Read(range)) => self.send_read(world, call, range),
                Some(LockStep::Write(command)) => self.send_write(world, call, command),
                Some(LockStep::Sleeps { .. }) | None => {}
                Some(LockStep::Granted { revision, .. }) => {
                    return self.end(world, call, Ending::Granted(revision));
                }
                Some(LockStep::Expired) => return self.end(world, call, Ending::Failed),
            },
            State::Leaving => return self.leave(world, call),
        }
        true
    }

    fn read(&mut self, world: &mut World, call: &mut Call, range: &Range, store: &Store) {
        let found = store.read(range).expect("the newest revision can be read");
        let State::Unlocking(update) = &mut call.state else {
            return call.tell(world, LockInput::Read(store.revision(), found.items));
        };
        let command = update.command(found.items.first());
        self.send_write(world, call, command);
    }

    /// Returns whether the call goes on.
    fn wrote(&mut self, world: &mut World, call: &mut Call, answer: &Answer) -> bool {
        let revision = revision_of(answer);
        match &call.state {
            State::Unlocking(update) if revision.is_none() && update.is_same_turn() => true,
            State::Unlocking(_) => self.end(world, call, Ending::Unlocked),
            // Its lease has ended, and the key with it.
            _ if matches!(answer, Answer::Refused(_)) => self.end(world, call, Ending::Failed),
            _ => {
                call.tell(world, LockInput::Wrote(revision));
                true
            }
        }
    }

    fn end(&mut self, world: &mut World, call: &mut Call, ending: Ending) -> bool {
        self.endings.push((call.id, ending));
        self.leave(world, call)
    }

    /// The call does nothing more for its client. Returns whether its node has yet to learn that.
    fn leave(&mut self, world: &mut World, call: &mut Call) -> bool {
        match call.state {
            // A cleanup can do harm only if it arrives after a later call was granted the lock.
            State::Locking(_) => {
                (call.state, call.wake) = (State::Leaving, world.now() + self.draw.below(200_000));
                return true;
            }
            State::Leaving => call.tell(world, LockInput::Leave),
            State::New(_) | State::Unlocking(_) => {}
        }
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
        let due = world.now() + self.long_delay(world);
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
    fn tell(&self, world: &mut World, input: LockInput) {
        world.tell_lock(self.node, self.id, input);
    }
}

fn is_up(world: &World, node: u64) -> bool {
    matches!(world.glance(node), Some((.., NodeCondition::Up)))
}
