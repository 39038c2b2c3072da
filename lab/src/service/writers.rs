//! Clients that write through any node and never repeat a write, so that they can tell what the nodes
//! have made of it: at most one entry, none after "nothing was done", and the answer of that entry.

use super::requests::{Asked, Client, Requests, Response};
use crate::linear::UNRECORDED;
use raftwerk_kv::{Answer, Command};
use raftwerk_node::forward::{Effect, RetryWindow};
use raftwerk_node::{Reply, Request, WriteOutcome};
use raftwerk_sim::{Purpose, Stream, World};

#[derive(Clone, Debug)]
struct Write {
    effect: Effect,
    /// The revisions that it has made.
    revisions: Vec<u64>,
    is_refused: bool,
}

impl Write {
    fn has_caused(&self, reply: &Reply) -> bool {
        let Reply::Write(WriteOutcome::Applied(applied)) = reply else {
            return false;
        };
        matches!(&applied.answer, Answer::Put { revision, .. } if self.revisions.contains(revision))
    }
}

/// See the module. They all write one key, and the value is the number of the write.
#[derive(Clone, Debug)]
pub(super) struct Writers {
    writes: Vec<Write>,
    /// The newest entry that any node has applied.
    applied: u64,
    wake: u64,
    draw: Stream,
}

impl Writers {
    pub fn new(seed: u64) -> Writers {
        Writers {
            writes: Vec::new(),
            applied: 0,
            // They use up events, which the rare races of the lock need. So half of the seeds have none.
            wake: if seed % 2 == 1 { 0 } else { u64::MAX },
            draw: Stream::new(seed, Purpose::Course, 23),
        }
    }

    /// Now and then, a few of them write through the same node.
    pub fn look(&mut self, world: &mut World, requests: &mut Requests) {
        if world.now() < self.wake {
            return;
        }
        self.wake = world.now() + self.draw.within(1_000, 300_000);
        self.write(world, requests);
    }

    /// Whether any node has applied the latest write.
    pub fn is_latest_applied(&self) -> bool {
        self.writes
            .last()
            .is_some_and(|it| !it.revisions.is_empty())
    }

    /// Sends a few writes through one node.
    pub fn write(&mut self, world: &mut World, requests: &mut Requests) {
        let node = self.draw.within(1, world.setup().nodes);
        for _ in 0..self.draw.within(1, 3) {
            let number = self.writes.len() as u64;
            let effect = [Effect::Once, Effect::Idempotent][self.draw.below(2) as usize];
            let patience = [
                RetryWindow::Short,
                RetryWindow::Election,
                RetryWindow::WithLeader,
            ];
            let command = raftwerk_kv::Request::from(Command::put(key(), number.to_string()));
            let asked = Asked {
                client: Client::Writer(number),
                node,
                request: Request::Write(command.encode().into()),
                effect,
                patience: patience[self.draw.below(3) as usize],
                give_up: u64::MAX,
                settings: None,
            };
            requests.ask(world, asked);
            self.writes.push(Write {
                effect,
                revisions: Vec::new(),
                is_refused: false,
            });
        }
    }

    /// A node has applied the entry with this index.
    pub fn applied(&mut self, world: &mut World, index: u64, entry: &[u8], answer: &Answer) {
        if index <= self.applied {
            return;
        }
        self.applied = index;
        if let Answer::Put { revision, .. } = answer
            && let Ok(request) = raftwerk_kv::Request::decode(entry)
            && let Command::Put { key: own, value } = request.command
            && *own == *key().as_bytes()
            // After healing, the world writes words into some keys.
            && let Ok(number) = String::from_utf8_lossy(&value).parse::<usize>()
        {
            self.writes[number].revisions.push(*revision);
            self.check(world, number);
        }
    }

    /// A node responds to a write.
    pub fn responded(&mut self, world: &mut World, number: u64, response: &Response) {
        let write = &mut self.writes[number as usize];
        match response {
            Response::Unknown => {}
            Response::NothingDone => write.is_refused = true,
            Response::Served(_, reply, _) if write.has_caused(reply) => {}
            Response::Served(_, reply, _) => {
                world.report_history(format!("write {number} is answered with {reply:?}"));
            }
        }
        self.check(world, number as usize);
    }

    fn check(&self, world: &mut World, number: usize) {
        let write = &self.writes[number];
        let wrong = match write.revisions[..] {
            [_, ..] if write.is_refused => "is said not to have happened",
            [_, _, ..] if write.effect == Effect::Once => "was sent once",
            _ => return,
        };
        let made = &write.revisions;
        world.report_history(format!(
            "write {number} {wrong}, but made the revisions {made:?}"
        ));
    }
}

fn key() -> String {
    format!("{UNRECORDED}forwarded")
}
