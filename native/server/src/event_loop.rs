//! The event loop: the one task that owns the [`Node`] and performs its I/O.
//!
//! Each iteration passes queued input to the node, then runs every replica that has input or is due. The
//! loop then sleeps until new input or the next deadline. It never blocks.
//!
//! It shares its threads with the client connections, because a thread handoff would cost more than
//! Raft's work on a request.
//!
//! | file                        | content                                                |
//! |-----------------------------|--------------------------------------------------------|
//! | `node`                      | the node's inputs and outputs, including forwarding    |
//! | `group`, `host`             | per-replica state                                      |
//! | `iteration`                      | runs one replica                                       |
//! | `callers`, `changes`        | replies and reads; leader, membership and disk changes |
//! | `snapshots`, `large_command` | work on other threads                                  |

mod callers;
mod changes;
mod group;
mod host;
mod iteration;
mod large_command;
mod node;
mod snapshots;

pub use group::Parts;

use crate::helper::Work;
use group::GroupDriver;
use iteration::Iteration;
use raftwerk_api::forwarding::Forwarder;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::node::{Caller, NodeHandle, NodeInput};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Span, Time};
use raftwerk_node::Node;
use raftwerk_node::node::{AttemptId, MAIN, Options};
use raftwerk_node::settings::Settings;
use raftwerk_peers::Peers;
use raftwerk_wire::record::Replica;
use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

/// The longest sleep of the loop. The machine may be suspended meanwhile, and a sleep does not
/// count that time.
const MAX_SLEEP: Span = Span::millis(1_000);

/// After running ranges for this long, the loop yields to connections and `main`, whose heartbeats must
/// not be delayed.
const YIELD_AFTER: Span = Span::millis(1);

/// What the loop shares with the rest of the node.
pub struct Channels {
    /// The input of the node, and its view of the cluster.
    pub node: Arc<NodeHandle>,
    /// The connections to the peers.
    pub peers: Arc<Peers>,
    /// Publishes the settings of the cluster.
    pub settings: Arc<LocalSettings>,
    /// Publishes the leader of `main`.
    pub leader: watch::Sender<Leadership>,
    /// Blocking disk work. The node asks for one replica step at a time.
    pub helper: mpsc::UnboundedSender<Work>,
    /// The replicas that the helper has booted.
    pub booted: mpsc::UnboundedReceiver<Parts>,
}

/// Drives a node. Dropping it waits for the disk.
pub struct EventLoop {
    node: Node<Caller>,
    /// One for each replica of the node, `main` first.
    groups: Vec<GroupDriver>,
    forwarder: Forwarder,
    /// The node's own writes that are being forwarded.
    own_attempts: BTreeSet<AttemptId>,
    channels: Channels,
}

impl EventLoop {
    /// `ranges` are the replicas in the WAL other than `main`.
    #[must_use]
    pub fn new(
        options: Options,
        main: Parts,
        ranges: Vec<(u32, Replica)>,
        channels: Channels,
    ) -> EventLoop {
        let mut node = Node::new(options);
        for (group, replica) in ranges {
            node.handle(clock::now(), NodeInput::Restore(group, replica));
        }
        let groups = vec![GroupDriver::start(main, &mut node, &channels.peers)];
        if let Some(settings) = node[MAIN].settings() {
            publish_settings(settings, &channels.settings, &channels.peers);
        }
        EventLoop {
            node,
            groups,
            forwarder: Forwarder::new(&channels.peers, &channels.node.inbox),
            own_attempts: BTreeSet::new(),
            channels,
        }
    }

    /// Runs until it is stopped or has to stop. If a replica cannot go on, neither does the node.
    ///
    /// # Errors
    /// Why it had to stop.
    pub async fn run(&mut self) -> Result<(), NodeError> {
        let mut alarm = pin!(sleep(Duration::ZERO));
        loop {
            if let Some(end) = self.round().await {
                self.groups
                    .iter()
                    .for_each(|own| own.close(&self.channels.peers));
                return end;
            }
            let pause = self.deadline().since(clock::now()).min(MAX_SLEEP);
            // An alarm that is too early only costs an empty round; moving it costs in every round.
            let due = Instant::now() + Duration::from_micros(pause.0);
            if alarm.is_elapsed() || due + Duration::from_millis(1) < alarm.deadline() {
                alarm.as_mut().reset(due);
            }
            if pause.0 > 0 {
                tokio::select! {
                    biased;
                    () = self.channels.node.inbox.filled() => {}
                    () = &mut alarm => {}
                }
            }
            // The connections first deliver what has arrived, which makes batches larger.
            yield_now().await;
        }
    }

    fn deadline(&self) -> Time {
        let due = |own: &GroupDriver| {
            if own.inbox.has_input() {
                Time(0)
            } else {
                own.due
            }
        };
        self.groups
            .iter()
            .map(due)
            .fold(self.node.deadline(), Time::min)
    }

    /// Returns the end of the node, if it has come.
    async fn round(&mut self) -> Option<Result<(), NodeError>> {
        let (mut at, mut since) = (1, clock::now());
        self.serve_main(since);
        // `main` may start and stop replicas in between. A skipped replica runs in the next iteration.
        while let Some(own) = self
            .groups
            .get(at)
            .filter(|_| self.groups[0].ended.is_none())
        {
            if own.inbox.has_input() || own.due <= since {
                let batch = own.inbox.take().urgent;
                self.run_replica(at, batch);
                if let Some(end) = self.groups[at].ended.take() {
                    return Some(end);
                }
                if clock::now().since(since) >= YIELD_AFTER {
                    yield_now().await;
                    since = clock::now();
                    self.serve_main(since);
                }
            }
            at += 1;
        }
        self.advance();
        self.groups[0].ended.take()
    }

    /// Drains the inbox of `main`, which also carries the node's input.
    fn serve_main(&mut self, now: Time) {
        let mut batch = VecDeque::new();
        if self.groups[0].inbox.has_input() {
            let all = self.groups[0].inbox.take();
            for urgent in all.urgent {
                match urgent {
                    Urgent::Node(input) => self.input(now, input),
                    Urgent::Forwarded(attempt, peer, result) => {
                        self.forwarded(attempt, peer, result)
                    }
                    urgent => batch.push_back(urgent),
                }
            }
            for request in all.requests {
                self.node.handle(
                    now,
                    NodeInput::Call(request.call, Caller::Call(request.pending)),
                );
            }
        }
        self.advance();
        if !batch.is_empty() || self.groups[0].due <= now {
            self.run_replica(0, batch);
        }
    }

    fn run_replica(&mut self, at: usize, batch: VecDeque<Urgent>) {
        let own = &mut self.groups[at];
        let (group, _speaks) = (own.group, own.span.clone().entered());
        let mut iteration = Iteration {
            node: &mut self.node,
            group,
            own,
            peers: &self.channels.peers,
            settings: &self.channels.settings,
        };
        iteration.run(batch);
        own.due = match own.host.budget.is_over() {
            true => Time(0),
            false => self.node[group].deadline().min(own.publisher.view_due()),
        };
    }
}

/// Lets handlers see the settings, after the connections have learned where the replicas of its map are.
fn publish_settings(settings: &Arc<Settings>, local: &LocalSettings, peers: &Peers) {
    if settings.revision <= local.revision() {
        return;
    }
    for range in settings.ranges.groups() {
        let group = peers.groups.get(range.group);
        for replica in &range.replicas {
            group.locate(replica.id, replica.node);
        }
    }
    local.publish(settings);
}

#[cfg(test)]
mod tests;
