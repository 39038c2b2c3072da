//! Clients that compete for one lock while its keys migrate between ranges.
//!
//! Like the server's handlers, they perform the reads and writes that a node's lock waiter asks for. When the
//! lock moves or a node fails, they wait again elsewhere under the same lease. A holder must have the oldest
//! key until it unlocks or its lease may have expired, and fencing tokens must increase.

use crate::runner::{Context, Phase, Plugin};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Command, Range, Store, StoreError};
use raftwerk_node::locks::{Waiter, revision_of};
use raftwerk_node::node::LockStep;
use raftwerk_node::{Reply, Request, Subject, WriteOutcome};
use raftwerk_sim::{CallNews, LockInput, Purpose, Stream};

/// Inside the first range, and never on a range boundary.
pub const NAME: &[u8] = b"l1-lock";
const TTL_SECONDS: u64 = 4;
/// How long a client relies on its lease, microseconds. The margin is for clock drift.
const VALID_FOR: u64 = TTL_SECONDS * 750_000;
/// Above the lease IDs of the other workloads.
const FIRST_ID: u64 = 1 << 44;

pub struct Locks {
    clients: [Client; 3],
    last_id: u64,
    /// The create revision of the last holder's key.
    last_token: u64,
    rng: Stream,
}

#[derive(Default)]
struct Client {
    state: State,
    lease: i64,
    valid_until: u64,
    /// The group that granted the lease.
    home: u32,
    deadline: u64,
}

#[derive(Default)]
enum State {
    #[default]
    Idle,
    Granting(u64),
    Ready,
    Waiting(Wait),
    Holding,
}

struct Wait {
    number: u64,
    group: u32,
    replica: u64,
    /// The call in progress, with its range if it is a read.
    call: Option<(u64, Option<Range>)>,
}

impl Plugin for Locks {
    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        let mut news = Vec::new();
        for group in cx.cluster.groups() {
            news.extend(cx.cluster.in_world(group, |it| it.take_call_news()));
        }
        for at in 0..self.clients.len() {
            let mut client = std::mem::take(&mut self.clients[at]);
            // A recovery may lose any key or lease.
            if !cx.recovered.is_empty() {
                (client.valid_until, self.last_token) = (0, 0);
            }
            client.state = self.advance(cx, &mut client, &news)?;
            self.clients[at] = client;
        }
        Ok(())
    }

    fn is_idle(&self, _: &Context) -> bool {
        self.clients
            .iter()
            .all(|it| matches!(it.state, State::Idle))
    }
}

impl Locks {
    pub fn new(seed: u64) -> Locks {
        Locks {
            clients: Default::default(),
            last_id: FIRST_ID,
            last_token: 0,
            rng: Stream::new(seed, Purpose::Course, 52),
        }
    }

    fn advance(
        &mut self,
        cx: &mut Context,
        client: &mut Client,
        news: &[CallNews],
    ) -> Result<State, String> {
        let (now, group) = (cx.cluster.now(), cx.cluster.map().group_of(NAME));
        let (is_due, is_valid) = (now >= client.deadline, now < client.valid_until);
        Ok(match std::mem::take(&mut client.state) {
            State::Idle if cx.phase == Phase::Faults && is_due => {
                self.last_id += 1;
                let (lease, seconds) = (self.last_id.cast_signed(), TTL_SECONDS);
                (client.lease, client.home) = (lease, group);
                (client.valid_until, client.deadline) = (now + VALID_FOR, now + 500_000);
                write(cx, group, Command::GrantLease { lease, seconds })
                    .map_or(State::Idle, State::Granting)
            }
            State::Granting(call) if !is_due => match cx.reply(call) {
                Some((reply, _)) if matches!(answer(&reply), Some(Answer::LeaseGranted { .. })) => {
                    State::Ready
                }
                _ => State::Granting(call),
            },
            State::Ready if is_valid => {
                client.deadline = now + self.rng.within(300_000, VALID_FOR);
                self.begin(cx, client, group)
                    .map_or(State::Ready, State::Waiting)
            }
            State::Waiting(wait) if is_due || !is_valid || wait.group != group => {
                wait.leave(cx, State::Ready)
            }
            State::Waiting(wait) => self.follow(cx, client, wait, news)?,
            State::Holding if is_valid => {
                client.check_holder(cx)?;
                let is_moving = cx.ledger.travelling().any(|it| it.lease == client.lease);
                cx.count("locks.held_during_migration", is_moving.into());
                if !is_due {
                    return Ok(State::Holding);
                }
                // If this is lost, the lease expires.
                write(cx, group, Command::delete(&**client.waiter().key()));
                State::Idle
            }
            _ => State::Idle,
        })
    }

    /// Starts a waiter at any running replica.
    fn begin(&mut self, cx: &mut Context, client: &Client, group: u32) -> Option<Wait> {
        let view = cx.cluster.world(group);
        let running =
            Vec::from_iter((1..=view.setup().nodes).filter(|id| view.raft(*id).is_some()));
        let replica = *running.get(self.rng.below(running.len().max(1) as u64) as usize)?;
        self.last_id += 1;
        let wait = Wait {
            number: self.last_id,
            group,
            replica,
            call: None,
        };
        wait.tell(cx, LockInput::Begin(client.waiter()));
        Some(wait)
    }

    /// Performs the waiter's next step, or reports the result of its last one.
    fn follow(
        &mut self,
        cx: &mut Context,
        client: &mut Client,
        mut wait: Wait,
        news: &[CallNews],
    ) -> Result<State, String> {
        if let Some((reply, store)) = wait.call.as_ref().and_then(|(id, _)| cx.reply(*id)) {
            return Ok(wait.complete(cx, &reply, &store));
        }
        let step = news.iter().rev().find_map(|it| match it {
            CallNews::Lock(number, step) if *number == wait.number => Some(step.clone()),
            _ => None,
        });
        match step {
            Some(LockStep::Read(range)) => {
                let (path, subject) = (Some(ReadPath::Follower), Subject::Store);
                wait.call = cx
                    .call(wait.group, wait.replica, Request::Read { path, subject })
                    .map(|id| (id, Some(range)));
            }
            Some(LockStep::Write(command)) => {
                wait.call = write(cx, wait.group, command).map(|id| (id, None))
            }
            Some(LockStep::Granted { created, .. }) => {
                let last = std::mem::replace(&mut self.last_token, created);
                if created <= last {
                    return Err(format!("a fencing token falls from {last} to {created}"));
                }
                cx.count("locks.granted", 1);
                cx.count(
                    "locks.granted_after_migration",
                    (wait.group != client.home).into(),
                );
                client.deadline = cx.cluster.now() + self.rng.below(800_000);
                return Ok(wait.leave(cx, State::Holding));
            }
            Some(LockStep::Expired) => return Ok(wait.leave(cx, State::Idle)),
            Some(LockStep::Sleeps { .. }) | None => {}
        }
        Ok(State::Waiting(wait))
    }
}

impl Client {
    fn waiter(&self) -> Waiter {
        Waiter::new(NAME, self.lease, b"", false)
    }

    fn check_holder(&self, cx: &Context) -> Result<(), String> {
        let queue = cx
            .ledger
            .items()
            .into_values()
            .filter(|it| it.key.starts_with(NAME));
        match queue.min_by_key(|it| it.create_revision) {
            Some(first) if first.lease == self.lease => Ok(()),
            first => Err(format!(
                "a lock holder is not first in the queue: lease {} is behind {first:?}",
                self.lease
            )),
        }
    }
}

impl Wait {
    fn tell(&self, cx: &mut Context, input: LockInput) {
        cx.cluster.in_world(0, |world| {
            world.in_replica(self.group, self.replica, |it| {
                it.tell_lock(self.replica, self.number, input)
            })
        });
    }

    fn leave(self, cx: &mut Context, next: State) -> State {
        if let Some((_, None)) = self.call {
            self.tell(cx, LockInput::Wrote(None));
        }
        self.tell(cx, LockInput::Leave);
        next
    }

    fn complete(mut self, cx: &mut Context, reply: &Reply, store: &Store) -> State {
        let input = match (self.call.take().and_then(|(_, range)| range), answer(reply)) {
            (Some(range), _) => {
                let is_served =
                    matches!(reply, Reply::Read(Ok(_))) && store.check_keys(&range.keys).is_ok();
                match store.read(&range) {
                    Ok(page) if is_served => LockInput::Read(store.revision(), page.items),
                    _ => return self.leave(cx, State::Ready),
                }
            }
            (None, Some(Answer::Refused(StoreError::NoSuchLease))) => {
                return self.leave(cx, State::Idle);
            }
            (None, answer) => LockInput::Wrote(answer.and_then(revision_of)),
        };
        self.tell(cx, input);
        State::Waiting(self)
    }
}

fn write(cx: &mut Context, group: u32, command: Command) -> Option<u64> {
    let leader = cx.cluster.world(group).newest_leader()?;
    cx.call(
        group,
        leader,
        Request::Write(raftwerk_kv::Request::from(command).encode().into()),
    )
}

fn answer(reply: &Reply) -> Option<&Answer> {
    match reply {
        Reply::Write(WriteOutcome::Applied(write)) => Some(&write.answer),
        _ => None,
    }
}
