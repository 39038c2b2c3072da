//! The event loop: the one task that owns the replica of a group, and connects it to the world.
//!
//! Each turn takes the queued input, feeds it to the replica, and drains it once: writes go to the
//! log thread, messages to the connections, and replies to the callers. Then it sleeps until there
//! is new input, or until the next deadline. Nothing here blocks, and the rules are all in
//! `raftwerk_node`.
//!
//! It shares the threads of the connections: handing a request to another thread and back costs more
//! than Raft's work on it.

mod callers;
mod changes;
mod host;
mod long_command;
mod snapshots;

use crate::limits::RANGE_REPORTS;
use crate::publisher::Publisher;
use crate::report;
use callers::Caller;
use host::ServerHost;
use long_command::LongCommand;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Batch, Inbox, Urgent};
use raftwerk_channels::leadership::Leadership;
use raftwerk_channels::metrics::Metrics;
use raftwerk_channels::node::SharedNode;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::trace::Timer;
use raftwerk_core::{Fence, LogId, NodeId, Output, Raft, SnapshotMeta, Span, Time};
use raftwerk_disk::flusher::{DiskReport, LogQueue};
use raftwerk_disk::identity::applied;
use raftwerk_disk::snapshots::Snapshots;
use raftwerk_kv::Store;
use raftwerk_node::admission::PeerSet;
use raftwerk_node::{Input, Options, Replica, Retention};
use raftwerk_peers::Peers;
use raftwerk_wire::client::Status;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tracing::{error, info};

/// The longest sleep of the loop. The machine may be suspended meanwhile, and a sleep does not
/// count that time.
const LONGEST_SLEEP_MICROS: u64 = 1_000_000;

/// The parts that the loop works with.
pub struct Parts {
    /// The group: 0 for `main`, or that of a range.
    pub group: u32,
    /// The core, just booted.
    pub raft: Raft,
    /// The state that its snapshot holds, or an empty one.
    pub store: Store,
    /// How much history it keeps when it leads.
    pub retention: Retention,
    /// All input.
    pub inbox: Arc<Inbox>,
    /// The log thread.
    pub flusher: Box<dyn LogQueue>,
    /// The snapshot thread.
    pub snapshots: Snapshots,
    /// The connections to the peers.
    pub peers: Arc<Peers>,
    /// The settings of the cluster, which the loop of `main` publishes.
    pub settings: Arc<LocalSettings>,
    /// The machine that knows the ranges and their leaders.
    pub node: Arc<SharedNode>,
    /// The observe stream.
    pub publisher: Publisher,
    /// Records on disk how far the state machine has got.
    pub applied: applied::Keeper,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// Publishes the leader.
    pub leader: watch::Sender<Leadership>,
    /// The constant part of every status.
    pub status: Status,
}

/// The loop's state. See [`Parts`] for the fields of the same names.
pub struct EventLoop {
    replica: Replica<Caller>,
    host: ServerHost,
    group: u32,
    inbox: Arc<Inbox>,
    flusher: Box<dyn LogQueue>,
    snapshots: Snapshots,
    peers: Arc<Peers>,
    settings: Arc<LocalSettings>,
    node: Arc<SharedNode>,
    publisher: Publisher,
    applied: applied::Keeper,
    metrics: Arc<Metrics>,
    leader: watch::Sender<Leadership>,
    status: Status,
    /// Whether the log had lost something at the start.
    was_suspect: bool,
    /// Received snapshots that the core has neither installed nor discarded yet.
    staged: Vec<(SnapshotMeta, Store)>,
    /// The one that replaces the store at the end of this drain, with its last entry.
    installing: Option<(LogId, Store)>,
    /// The last term whose leader this node has seen.
    led_term: u64,
    /// In `main`, whose members are nodes: which of them this one stays in touch with.
    peer_set: Option<PeerSet>,
    /// Members that lost entries that they had acknowledged to this leader.
    broken: Vec<NodeId>,
    /// Why the disk failed, for the error at the end.
    disk_error: Option<String>,
    ended: Option<Result<(), NodeError>>,
}

impl EventLoop {
    /// The loop before its first turn.
    #[must_use]
    pub fn new(mut parts: Parts) -> EventLoop {
        parts.publisher.booted(&mut parts.raft);
        let host = ServerHost::new(&parts);
        if let Some(settings) = &host.settings {
            parts.settings.publish(settings);
            parts.peers.levels.note_store(&parts.store);
        }
        let options = Options {
            node: parts.status.node,
            group: parts.group,
            report_interval: Span(RANGE_REPORTS.as_micros() as u64 / 2),
            needs_confirmed_map: parts.group != 0,
            starting: !parts.applied.complete,
            retention: Some(parts.retention),
            ..Options::server()
        };
        EventLoop {
            host,
            was_suspect: parts.raft.view().suspect().is_some(),
            peer_set: (parts.group == 0).then(|| PeerSet::new(parts.status.removed)),
            replica: Replica::new(parts.raft, parts.store, options),
            group: parts.group,
            inbox: parts.inbox,
            flusher: parts.flusher,
            snapshots: parts.snapshots,
            peers: parts.peers,
            settings: parts.settings,
            node: parts.node,
            publisher: parts.publisher,
            applied: parts.applied,
            metrics: parts.metrics,
            leader: parts.leader,
            status: parts.status,
            staged: Vec::new(),
            installing: None,
            led_term: 0,
            broken: Vec::new(),
            disk_error: None,
            ended: None,
        }
    }

    /// Runs until it is stopped or has to stop.
    ///
    /// # Errors
    /// Why it had to stop.
    pub async fn run(&mut self) -> Result<(), NodeError> {
        // The first turn publishes the start, and handles the outputs of the boot.
        let mut batch = Batch::default();
        let mut alarm = pin!(sleep(Duration::ZERO));
        loop {
            self.turn(batch);
            if let Some(end) = self.ended.take() {
                self.inbox.close();
                return end;
            }
            // An alarm that is too early only costs an empty turn; moving it costs in every turn.
            let due = Instant::now() + self.sleep();
            if alarm.is_elapsed() || due + Duration::from_millis(1) < alarm.deadline() {
                alarm.as_mut().reset(due);
            }
            if !self.host.turn.is_over() {
                tokio::select! {
                    biased;
                    () = self.inbox.filled() => {}
                    () = &mut alarm => {}
                }
            }
            // The connections first deliver what has arrived, which makes batches larger.
            yield_now().await;
            batch = self.inbox.take();
        }
    }

    fn sleep(&self) -> Duration {
        let now = clock::now();
        let until = self.replica.deadline().min(self.publisher.view_due());
        Duration::from_micros(until.since(now).0.min(LONGEST_SLEEP_MICROS))
    }

    fn turn(&mut self, batch: Batch) {
        let now = clock::now();
        self.publisher.start_turn(now);
        let settings = &self.settings;
        self.replica
            .confirm_map(settings.confirmed_until(), || settings.get());
        for urgent in batch.urgent {
            self.urgent(now, urgent);
        }
        for request in batch.requests {
            self.request(now, request);
        }
        if now >= self.replica.timer() {
            self.input(now, Input::Deadline);
        }
        self.replica.drop_abandoned(Caller::is_gone);
        self.replica.advance(now, &mut self.host);
        self.host.turn.begin();
        self.drain(now);
        // When a node ends at an entry, its store may be ahead of what the core counts as applied.
        if self.ended.is_none() {
            self.replica.publish(&mut self.host);
            if let Some(meta) = self.replica.begin_snapshot(now) {
                self.snapshots.take(meta, self.replica.store().clone());
            }
        }
        // After the watches have let go of the old store, so that they do not free it here.
        self.host.long_command.tidy(self.replica.applied().0);
        let commit = self.replica.raft().view().commit();
        self.snapshots.committed(commit.0);
        self.stay_in_touch(now);
        let generation = || self.settings.get().ranges.generation;
        if let Some(report) = self.replica.report(now, generation) {
            self.peers.groups.note_report(self.status.node, report);
        }
        self.note_losses();
        self.publish(now);
    }

    /// Lets observers, handlers and metrics see the state after a turn.
    fn publish(&mut self, now: Time) {
        let (raft, store) = (self.replica.raft(), self.replica.store());
        self.publisher.end_turn(raft, store, now);
        let progress = self.inbox.progress();
        let campaigned = progress.campaigns();
        progress.publish(raft, store);
        if progress.campaigns() && !campaigned {
            self.metrics.elections.inc();
        }
        self.metrics.watches.set(self.host.watches.count() as u64);
        report::gauges(&self.metrics, raft, store, self.replica.waiting_count());
    }

    fn urgent(&mut self, now: Time, urgent: Urgent) {
        let (raft, store) = (self.replica.raft(), self.replica.store());
        match urgent {
            Urgent::Message(frame) => {
                self.metrics.received.count(&frame.message.body);
                self.publisher.received(&frame);
                self.input(now, Input::Message(frame.message));
            }
            Urgent::Disk(DiskReport::Synced(seq)) => self.input(now, Input::Persisted(seq)),
            Urgent::Disk(DiskReport::Low(low)) => self.note_low(now, low),
            Urgent::Disk(DiskReport::InTheWay) => self.input(now, Input::LogInTheWay),
            Urgent::Disk(DiskReport::Failed { seq, why }) => {
                error!("the disk failed, stopping: {why}");
                self.disk_error = Some(why);
                self.input(now, Input::PersistFailed(seq));
            }
            Urgent::Link { peer, up } => self.input(now, Input::Link(peer, up)),
            Urgent::Snapshot(report) => self.snapshot_report(now, report),
            Urgent::Store(reply) => {
                let _ = reply.send(store.clone());
            }
            Urgent::Streamed {
                to,
                lane,
                outcome,
                damaged,
            } => {
                if damaged {
                    self.input(now, Input::SnapshotDamaged);
                }
                self.input(now, Input::Streamed(to, lane, outcome));
            }
            Urgent::Executed(done) => self.host.long_command = LongCommand::Done(done),
            Urgent::Forgot => self.input(now, Input::Forgot),
            Urgent::Ping(reply) => {
                // A node that lost its data can still report that.
                if raft.view().fenced().is_none_or(|why| why == Fence::Forgot) {
                    let _ = reply.send(());
                }
            }
            Urgent::View(reply) => {
                let _ = reply.send(Box::new(self.publisher.view(raft, store, now)));
            }
            Urgent::Status(reply) => {
                let status = report::status(&self.status, self.was_suspect, raft, store);
                let _ = reply.send(Box::new(status));
            }
            Urgent::TimeOut => self.input(now, Input::Fire(Timer::Election)),
            Urgent::Fail(why) => self.end(why),
            Urgent::Stop => self.ended = Some(Ok(())),
        }
    }

    fn input(&mut self, now: Time, input: Input) {
        self.publisher.input();
        self.replica.input(now, input);
        self.publisher.events(&mut self.replica);
    }

    /// Handles all outputs and replies. Applied entries and repeated reads are new input, so this
    /// continues until there are no more outputs.
    fn drain(&mut self, now: Time) {
        loop {
            self.publisher.events(&mut self.replica);
            while !self.has_failed()
                && let Some(output) = self.replica.poll()
            {
                self.note_members(now, &output);
                self.output(output);
            }
            self.publisher.events(&mut self.replica);
            if let Some(halt) = self.replica.halted() {
                self.halted(halt);
            }
            if self.has_failed() {
                return self.deliver();
            }
            self.publisher.input();
            let applied = self.apply(now);
            if applied && let Some(settings) = &self.host.settings {
                self.settings.publish(settings);
            }
            // The clock is read again, since a read may rely on a lease that has ended by now.
            let repeated = self.replica.serve(clock::now(), &mut self.host);
            self.deliver();
            if !applied && !repeated {
                return;
            }
        }
    }

    /// Whether this is the group of the whole cluster.
    fn is_main(&self) -> bool {
        self.group == 0
    }

    fn has_failed(&self) -> bool {
        matches!(self.ended, Some(Err(_)))
    }

    /// Brings the store up to date. Returns whether there was anything to do.
    fn apply(&mut self, now: Time) -> bool {
        if let Some((last, store)) = self.installing.take() {
            self.install(now, last, store);
            return true;
        }
        let to = self.replica.applicable();
        let before = self.replica.applied();
        let is_aside = matches!(self.host.long_command, LongCommand::Running);
        if to <= before || is_aside || self.host.turn.is_over() {
            return false;
        }
        self.replica.apply(now, to, &mut self.host);
        let reached = self.replica.applied();
        if reached > before {
            let last = self.replica.raft().entries(reached, reached).next();
            self.applied
                .reached(last.expect("what is handed out is in the log").id);
        }
        true
    }

    fn output(&mut self, output: Output) {
        match output {
            Output::Write(write) => {
                self.publisher.wrote(&mut self.replica, write.seq);
                self.flusher.write(write);
            }
            Output::Send(message) => {
                let serial = self.publisher.sent(&message);
                self.peers.links.send(self.group, serial, message);
            }
            Output::Apply { to, .. } => self.publisher.applying(&mut self.replica, to),
            Output::Leader { term, id } => self.leader(term, id),
            Output::Members {
                membership,
                committed,
            } => {
                let voters = self.nodes_of(&membership.members.voters);
                let learners = self.nodes_of(&membership.members.learners);
                let state = if committed { "committed" } else { "in force" };
                info!("voters [{voters}], learners [{learners}], {state}");
            }
            // The map decides when the replica of a range is destroyed.
            Output::Removed => {}
            Output::Trusted => {
                self.flusher.forget_suspicion();
                info!(
                    "has recovered everything that its log had lost, and is no longer suspect: it \
                     votes, may lead and answers quorum reads"
                );
            }
            Output::Fenced(why) => self.fenced(why),
            Output::Install { meta } => self.installing = Some(self.take_staged(&meta)),
            Output::Stream { to, meta, lane } => {
                let paths = self.snapshots.paths(meta.last);
                self.peers.streams.start(self.group, to, lane, *meta, paths);
            }
            Output::Discard { meta } => {
                self.forget_staged(&meta);
                self.snapshots.discard(*meta);
            }
            Output::Settled { .. }
            | Output::ReadAt { .. }
            | Output::ReadFailed { .. }
            | Output::TakeSnapshot { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests;
