//! Requests wait in the node while their keys are being handed over, and are then routed by the new map.

use super::Group;
use raftwerk_channels::clock;
use raftwerk_channels::node::NodeInput;
use raftwerk_core::Span;
use raftwerk_node::node;
use tokio::time::Instant;

/// The waits of one request.
#[derive(Default)]
pub struct Rerouting {
    deadline: Option<Instant>,
    /// What the node has said after the last one.
    last: Option<node::Rerouting>,
}

impl Rerouting {
    /// For a request whose client may have said how long it waits.
    pub fn until(deadline: Option<Instant>) -> Rerouting {
        Rerouting {
            deadline,
            last: None,
        }
    }

    /// Waits until another attempt may succeed. False: the request has to give up.
    pub async fn wait(&mut self, group: &Group) -> bool {
        let left = |end: Instant| Span((end - Instant::now()).as_micros() as u64);
        let first = || node::Rerouting::new(clock::now(), self.deadline.map(left));
        let rerouting = self.last.unwrap_or_else(first);
        let next = group
            .node
            .machine
            .ask(|reply| NodeInput::Reroute(rerouting, reply));
        self.last = next.await.flatten();
        self.last.is_some()
    }
}
