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
//! | `log_buffer`                | lets the ranges share an fsync                         |
//! | `pauses`                    | measures the time in which the process did not run     |
//! | `callers`, `changes`        | replies and reads; leader, membership and disk changes |
//! | `snapshots`, `large_command` | work on other threads                                  |

mod callers;
mod changes;
mod group;
mod host;
mod iteration;
mod large_command;
mod log_buffer;
mod node;
mod pauses;
mod snapshots;

pub use group::ReplicaParts;

use crate::helper::Work;
use group::GroupDriver;
use iteration::Iteration;
use pauses::Pauses;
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
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::Replica;
use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

/// A node runs a replica of the cluster-wide Raft group `main`, and may run replicas of ranges,
/// each of which is a Raft group of its own. After running range replicas for this long, the loop
/// yields to the connections and to `main`, whose heartbeats must not be delayed.
const YIELD_AFTER: Span = Span::millis(1);

/// The loop's timer is postponed only by more than this.
const MAX_EARLY_WAKEUP: Duration = Duration::from_millis(10);

/// The position of `main` in `EventLoop::groups`.
const MAIN_POSITION: usize = 0;

/// A due time that has always passed.
const IMMEDIATELY: Time = Time(0);

/// The event loop's connections to the rest of the node.
pub struct Channels {
    /// The handle that request handlers share with the loop. They queue input in its inbox, and the
    /// loop publishes the node's view of the cluster through it.
    pub node: Arc<NodeHandle>,
    /// The connections to the peers.
    pub peers: Arc<Peers>,
    /// Publishes the settings of the cluster.
    pub settings: Arc<LocalSettings>,
    /// Publishes the leader of `main`.
    pub leader: watch::Sender<Leadership>,
    /// Asks the helper task to create, boot or destroy a range replica, which blocks on the disk.
    /// The node waits for each of these operations to finish before it requests the next.
    pub helper: mpsc::UnboundedSender<Work>,
    /// The replicas that the helper has booted.
    pub booted: mpsc::UnboundedReceiver<ReplicaParts>,
}

/// Drives a node. Dropping it waits for the disk.
pub struct EventLoop {
    node: Node<ReplyChannel>,
    /// The I/O state of this node's replica in each Raft group, `main` first.
    groups: Vec<GroupDriver>,
    forwarder: Forwarder,
    /// The attempts in flight to forward a write that the node made itself, not for a client.
    internal_attempts: BTreeSet<AttemptId>,
    pauses: Pauses,
    channels: Channels,
}

impl EventLoop {
    /// Creates the loop with only `main` running. `ranges` has the group number and WAL record of
    /// each other replica on disk. The node decides later which of them to start.
    #[must_use]
    pub fn new(
        options: NodeConfig,
        main: ReplicaParts,
        ranges: Vec<(GroupId, Replica)>,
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
        let pauses = Pauses::new(clock::now(), &node[MAIN].raft().view().config().timing);
        EventLoop {
            node,
            pauses,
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
            // The limit is also needed because Tokio's timer does not count time during which the
            // host is suspended.
            let now = clock::now();
            let sleep_for = self.deadline().min(self.pauses.next_check(now)).since(now);
            // Setting the timer in every iteration would be expensive. Tokio's timer has a resolution
            // of 1 ms, so a smaller move is not worth it. One that fires too early costs an empty
            // iteration, and so would a postponed one, which keeps its place in Tokio's wheel.
            let due = Instant::now() + Duration::from_micros(sleep_for.0);
            if timer.is_elapsed()
                || due + Duration::from_millis(1) < timer.deadline()
                || due > timer.deadline() + MAX_EARLY_WAKEUP
            {
                timer.set(sleep_until(due));
            }
            if sleep_for.0 > 0 {
                tokio::select! {
                    biased;
                    () = self.channels.node.inbox.filled() => {}
                    () = &mut timer => {}
                }
            }
            // Let connections deliver pending input first, which makes batches larger. Waiting any
            // longer for a larger ReadIndex round saves no CPU time. Neither does skipping this after
            // a lone request, which makes batches smaller under load.
            yield_now().await;
        }
    }

    /// When the loop must run next.
    fn deadline(&self) -> Time {
        let due = |driver: &GroupDriver| {
            if driver.inbox.has_input() {
                IMMEDIATELY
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
        // The positions of the replicas whose WAL writes have yet to be submitted.
        let mut unsubmitted = Vec::new();
        self.serve_main(last_yield);
        // Visit each range replica, unless `main` has decided to exit. Serving `main` inside this
        // loop may add or remove replicas, which shifts their positions. A replica that is skipped
        // as a result runs in the next iteration.
        while let Some(driver) = self
            .groups
            .get(position)
            .filter(|_| self.groups[MAIN_POSITION].exit.is_none())
        {
            // `last_yield` is recent enough to stand in for the current time, which saves reading
            // the clock for each idle replica.
            if driver.inbox.has_input() || driver.due <= last_yield {
                let batch = driver.inbox.take().events;
                self.run_replica(position, batch);
                unsubmitted.push(position);
                if let Some(result) = self.groups[position].exit.take() {
                    self.submit_writes(&mut unsubmitted);
                    return Some(result);
                }
                // Busy ranges must not delay the connections, or the heartbeats of `main`.
                if clock::now().since(last_yield) >= YIELD_AFTER {
                    self.submit_writes(&mut unsubmitted);
                    yield_now().await;
                    last_yield = clock::now();
                    self.serve_main(last_yield);
                }
            }
            position += 1;
        }
        self.submit_writes(&mut unsubmitted);
        self.run_node();
        self.groups[MAIN_POSITION].exit.take()
    }

    /// Passes the WAL writes of the replicas at `positions` to the WAL thread. Call it before
    /// `serve_main` or `run_node`, which may remove a replica and shift the positions.
    fn submit_writes(&mut self, positions: &mut Vec<usize>) {
        for position in positions.drain(..) {
            self.groups[position].log.submit();
        }
    }

    /// Drains the inbox of `main`, which carries both node-wide input and events for the `main`
    /// replica. The node-wide input is handled first, and then the replica runs if it has work.
    fn serve_main(&mut self, now: Time) {
        let mut replica_events = VecDeque::new();
        if self.groups[MAIN_POSITION].inbox.has_input() {
            let input_batch = self.groups[MAIN_POSITION].inbox.take();
            for event in input_batch.events {
                match event {
                    PriorityEvent::Node(input) => self.handle_node_input(now, input),
                    PriorityEvent::Forwarded(attempt, peer, result) => {
                        self.on_forward_result(attempt, peer, result)
                    }
                    event => replica_events.push_back(event),
                }
            }
            for request in input_batch.requests {
                self.node.handle(
                    now,
                    NodeInput::Call(request.call, ReplyChannel::Call(request.pending)),
                );
            }
        }
        self.run_node();

        if !replica_events.is_empty() || self.groups[MAIN_POSITION].due <= now {
            self.run_replica(MAIN_POSITION, replica_events);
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
        iteration.run(batch, &mut self.pauses);
        // A replica that hit its limit of keys per iteration has more to apply, so it runs again.
        // So does one with more watches to wake. Otherwise it waits for its next timer, or
        // until subscribers are due a view of its state.
        let has_work = driver.host.budget.is_exhausted() || driver.has_watches_to_wake;
        driver.due = match has_work {
            true => IMMEDIATELY,
            false => self.node[group].deadline().min(driver.publisher.view_due()),
        };
    }
}

/// Publishes the cluster settings to request handlers, if they are newer than the published ones.
/// The settings list the replicas of each range, so the peer connections first learn which node
/// hosts each replica.
fn publish_settings(settings: &Arc<Settings>, local: &LocalSettings, peers: &Peers) {
    if settings.revision <= local.revision() {
        return;
    }
    for range in settings.ranges.groups() {
        let group = peers.groups.get(range.group);
        group.locate_all(range, |node| peers.links.url(node).is_none());
    }
    local.publish(settings);
}

#[cfg(test)]
mod tests;
