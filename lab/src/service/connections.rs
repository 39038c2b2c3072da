//! The connection over which one node forwards requests to another.
//!
//! As with TCP, messages keep their order, and those behind a slow one arrive with it as a batch. They
//! wait while the nodes are cut off from each other. A loss or a crash breaks the connection: what is
//! on its way may still be executed, but no reply comes back.

use raftwerk_kv::Store;
use raftwerk_node::forward::Pending;
use raftwerk_node::node::AttemptId;
use raftwerk_node::{Reply, Request};
use raftwerk_sim::World;
use raftwerk_wire::view::NodeCondition;
use std::collections::VecDeque;

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub from: u64,
    pub to: u64,
    pub is_broken: bool,
    pub pending: Pending<AttemptId>,
    /// Behind the time of arrival and the id: a request, with its number at the other node.
    requests: VecDeque<(u64, u64, u64, Request)>,
    /// The numbers of those that the other node works on, with their ids.
    served: Vec<(u64, u64)>,
    /// Behind the time of arrival and the id: the reply, and the store that a read is answered from.
    replies: VecDeque<(u64, u64, Reply, Store)>,
}

impl Connection {
    /// `None` if the other node cannot be reached.
    pub fn open(world: &World, from: u64, to: u64) -> Option<Connection> {
        let pending = Pending::default();
        let is_reached = world.reaches(from, to) && world.reaches(to, from);
        (is_reached && world.raft(to).is_some()).then(|| Connection {
            from,
            to,
            is_broken: false,
            pending,
            requests: VecDeque::new(),
            served: Vec::new(),
            replies: VecDeque::new(),
        })
    }

    /// Sends a request, which arrives at a time or is lost.
    pub fn send(&mut self, due: Option<u64>, attempt: AttemptId, number: u64, request: Request) {
        let id = self.pending.sent(attempt);
        match due {
            Some(due) => self.requests.push_back((due, id, number, request)),
            None => self.is_broken = true,
        }
    }

    /// Gives the other node the requests that have arrived. Returns how many.
    pub fn deliver(&mut self, world: &mut World) -> u64 {
        let mut count = 0;
        while let Some((due, id, number, request)) = self.requests.front()
            && *due <= world.now()
            && world.reaches(self.from, self.to)
            && world.call(self.to, *number, request.clone())
        {
            self.served.push((*number, *id));
            self.requests.pop_front();
            count += 1;
        }
        count
    }

    /// The id of a request to which the other node has replied, if it came over this connection.
    pub fn take_served(&mut self, number: u64) -> Option<u64> {
        let at = self.served.iter().position(|(one, _)| *one == number)?;
        Some(self.served.swap_remove(at).1)
    }

    /// Sends a reply, which arrives at a time or is lost.
    pub fn reply(&mut self, due: Option<u64>, id: u64, reply: Reply, store: Store) {
        match due {
            Some(due) => self.replies.push_back((due, id, reply, store)),
            None => self.is_broken = true,
        }
    }

    /// The next reply that has arrived, behind the attempt that gets it.
    pub fn receive(&mut self, world: &World) -> Option<(AttemptId, Reply, Store)> {
        let has_arrived = self.replies.front()?.0 <= world.now()
            && world.glance(self.from)?.2 == NodeCondition::Up;
        if self.is_broken || !has_arrived || !world.reaches(self.to, self.from) {
            return None;
        }
        let (_, id, reply, store) = self.replies.pop_front()?;
        Some((self.pending.replied(id)?, reply, store))
    }

    /// One of the nodes has crashed.
    pub fn crashed(&mut self, node: u64) {
        self.is_broken |= node == self.from || node == self.to;
        if node == self.from {
            // Its next life numbers its attempts anew.
            self.pending.ended().for_each(drop);
        }
        if node == self.to {
            self.requests.clear();
        }
    }

    /// Whether nothing more can come of it.
    pub fn is_over(&self) -> bool {
        self.is_broken && self.requests.is_empty()
    }
}
