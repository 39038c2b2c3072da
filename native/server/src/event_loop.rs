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
//! | `iteration`                 | runs one replica                                       |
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

pub use group::ReplicaParts;

use crate::helper::Work;
use group::GroupDriver;
use iteration::Iteration;
use raftwerk_api::forwarding::Forwarder;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::node::{NodeHandle, NodeInput, ReplyChannel};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Span, Time};
use raftwerk_node::Node;
use raftwerk_node::node::{AttemptId, MAIN, NodeConfig};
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

/// Limits each sleep, because Tokio's timer does not count time during which the host is suspended.
const MAX_SLEEP: Span = Span::millis(1_000);

/// After running ranges for this long, the loop yields to connections and `main`, whose heartbeats must
/// not be delayed.
const YIELD_AFTER: Span = Span::millis(1);

/// The position of `main` in `EventLoop::groups`.
const MAIN_POSITION: usize = 0;

/// The event loop's connections to the rest of the node.
pub struct Channels {
    /// The input of the node, and its view of the cluster.
    pub node: Arc<NodeHandle>,
    /// The connections to the peers.
    pub peers: Arc<Peers>,
    /// Publishes the settings of the cluster.
    pub settings: Arc<LocalSettings>,
    /// Publishes the leader of `main`.
    pub leader: watch::Sender<Leadership>,
    /// Sends blocking disk work to the helper task. The node requests one replica step at a time.
    pub helper: mpsc::UnboundedSender<Work>,
    /// The replicas that the helper has booted.
    pub booted: mpsc::UnboundedReceiver<ReplicaParts>,
}

/// Drives a node. Dropping it waits for the disk.
pub struct EventLoop {
    node: Node<ReplyChannel>,
    /// One for each replica of the node, `main` first.
    groups: Vec<GroupDriver>,
    forwarder: Forwarder,
    /// The node's own writes that are being forwarded.
    internal_attempts: BTreeSet<AttemptId>,
    channels: Channels,
}

impl EventLoop {
    /// `ranges` are the replicas in the WAL other than `main`.
    #[must_use]
    pub fn new(
        options: NodeConfig,
        main: ReplicaParts,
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
            internal_attempts: BTreeSet::new(),
            channels,
        }
    }

    /// Runs until stopped. A fatal error in any replica stops the whole node.
    ///
    /// # Errors
    /// Returns the fatal error.
    pub async fn run(&mut self) -> Result<(), NodeError> {
        let mut timer = pin!(sleep(Duration::ZERO));
        loop {
            if let Some(result) = self.run_once().await {
                self.groups
                    .iter()
                    .for_each(|driver| driver.close(&self.channels.peers));
                return result;
            }
            let sleep_for = self.deadline().since(clock::now()).min(MAX_SLEEP);
            // Resetting the timer in every iteration would be expensive, so a pending timer is only
            // ever moved to an earlier time. One that fires too early costs one empty iteration.
            let due = Instant::now() + Duration::from_micros(sleep_for.0);
            if timer.is_elapsed() || due + Duration::from_millis(1) < timer.deadline() {
                timer.as_mut().reset(due);
            }
            if sleep_for.0 > 0 {
                tokio::select! {
                    biased;
                    () = self.channels.node.inbox.filled() => {}
                    () = &mut timer => {}
                }
            }
            // Let connections deliver pending input first, which makes batches larger.
            yield_now().await;
        }
    }

    /// When the loop must run next. A replica with pending input makes that a time in the past.
    fn deadline(&self) -> Time {
        let due = |driver: &GroupDriver| {
            if driver.inbox.has_input() {
                Time(0)
            } else {
                driver.due
            }
        };
        self.groups
            .iter()
            .map(due)
            .fold(self.node.deadline(), Time::min)
    }

    /// Runs `main` and every range replica that is due. Returns `Some` if the node must stop.
    async fn run_once(&mut self) -> Option<Result<(), NodeError>> {
        let mut position = MAIN_POSITION + 1;
        let mut last_yield = clock::now();
        self.serve_main(last_yield);
        // Serving `main` inside this loop may add or remove replicas, which shifts their positions.
        // A replica that is skipped as a result runs in the next iteration.
        while let Some(driver) = self
            .groups
            .get(position)
            .filter(|_| self.groups[MAIN_POSITION].exit.is_none())
        {
            if driver.inbox.has_input() || driver.due <= last_yield {
                let batch = driver.inbox.take().events;
                self.run_replica(position, batch);
                if let Some(end) = self.groups[position].exit.take() {
                    return Some(end);
                }
                if clock::now().since(last_yield) >= YIELD_AFTER {
                    yield_now().await;
                    last_yield = clock::now();
                    self.serve_main(last_yield);
                }
            }
            position += 1;
        }
        self.advance();
        self.groups[MAIN_POSITION].exit.take()
    }

    /// Drains the inbox of `main`, which also carries the node's input.
    fn serve_main(&mut self, now: Time) {
        let mut batch = VecDeque::new();
        if self.groups[MAIN_POSITION].inbox.has_input() {
            let input_batch = self.groups[MAIN_POSITION].inbox.take();
            for event in input_batch.events {
                match event {
                    PriorityEvent::Node(input) => self.input(now, input),
                    PriorityEvent::Forwarded(attempt, peer, result) => {
                        self.forwarded(attempt, peer, result)
                    }
                    event => batch.push_back(event),
                }
            }
            for request in input_batch.requests {
                self.node.handle(
                    now,
                    NodeInput::Call(request.call, ReplyChannel::Call(request.pending)),
                );
            }
        }
        self.advance();

        if !batch.is_empty() || self.groups[MAIN_POSITION].due <= now {
            self.run_replica(MAIN_POSITION, batch);
        }
    }

    /// Runs the replica at this position in `groups`, and schedules its next run.
    fn run_replica(&mut self, position: usize, batch: VecDeque<PriorityEvent>) {
        let driver = &mut self.groups[position];
        let group = driver.group;
        let _entered = driver.span.clone().entered();
        let mut iteration = Iteration {
            node: &mut self.node,
            group,
            driver,
            peers: &self.channels.peers,
            settings: &self.channels.settings,
        };
        iteration.run(batch);
        // A replica that hit its limit of keys per iteration has more to apply, so it gets a due
        // time in the past and runs again immediately.
        driver.due = match driver.host.budget.is_exhausted() {
            true => Time(0),
            false => self.node[group].deadline().min(driver.publisher.view_due()),
        };
    }
}

/// Publishes new settings to handlers, after telling the peer connections where each replica lives.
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
