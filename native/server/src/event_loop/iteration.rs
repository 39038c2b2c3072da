//! Runs one replica for one loop iteration. Its writes go to the WAL thread, its messages to the peers,
//! and its replies to the callers.

use super::group::GroupDriver;
use super::large_command::LargeCommand;
use crate::report;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::trace::Timer;
use raftwerk_core::{Fence, Output, Time};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_node::node::{ReplicaOutput, ReplicaWork};
use raftwerk_node::{Input, Node};
use raftwerk_peers::Peers;
use std::collections::VecDeque;
use tracing::{error, info};

/// One replica, borrowed for one loop iteration.
pub(super) struct Iteration<'a> {
    pub node: &'a mut Node<ReplyChannel>,
    pub group: u32,
    pub driver: &'a mut GroupDriver,
    pub peers: &'a Peers,
    pub settings: &'a LocalSettings,
}

impl Iteration<'_> {
    /// Feeds the replica its events, queued requests and timers, then handles its outputs.
    pub fn run(&mut self, batch: VecDeque<PriorityEvent>) {
        let now = clock::now();
        self.driver.publisher.start_iteration(now);
        for event in batch {
            self.handle_event(now, event);
        }
        while self.step(now, ReplicaWork::Queued) {
            self.drain(now);
        }

        if now >= self.node[self.group].timer() {
            self.input(now, Input::Deadline);
        }
        self.step(now, ReplicaWork::Flush);
        self.driver.host.budget.reset();
        self.drain(now);
        // Runs after the watches have released the old store, so that it is not freed on this
        // thread.
        self.driver
            .host
            .large_command
            .free_obsolete(self.node[self.group].applied().0);
        let replica = &self.node[self.group];
        self.driver
            .host
            .offer_store(replica.store(), replica.applied().0);
        let commit = replica.raft().view().commit();
        self.driver.snapshots.set_commit_index(commit.0);
        if self.is_main() {
            let exclusion = self.peers.records.not_admitted();
            self.driver
                .publisher
                .set_admission_error(exclusion.map(|reason| reason.to_string()));
        }
        self.warn_about_data_loss();
        self.publish(now);
    }

    /// Publishes the state to observers, handlers and metrics.
    fn publish(&mut self, now: Time) {
        let raft = self.node[self.group].raft();
        let store = self.node[self.group].store();
        self.driver.publisher.end_iteration(raft, store, now);
        let progress = self.driver.inbox.progress();
        let was_campaigning = progress.is_campaigning();
        progress.publish(raft, store);
        if progress.is_campaigning() && !was_campaigning {
            self.driver.metrics.elections.inc();
        }
        let watches = self.driver.host.watches.count() + self.node.lock_watches(self.group);
        self.driver.metrics.watches.set(watches as u64);
        report::gauges(
            &self.driver.metrics,
            raft,
            store,
            self.node[self.group].waiting_count(),
        );
    }

    fn handle_event(&mut self, now: Time, event: PriorityEvent) {
        let raft = self.node[self.group].raft();
        let store = self.node[self.group].store();
        match event {
            // Until this node is admitted to the cluster, the `Node` state machine discards the
            // Raft messages that it is given, so count this one as dropped.
            PriorityEvent::Message(frame) if !self.node.admission().is_open() => {
                self.driver
                    .metrics
                    .dropped
                    .count_name(frame.message.body.name());
                self.input(now, Input::Message(frame.message));
            }
            PriorityEvent::Message(frame) => {
                self.driver.metrics.received.count(&frame.message.body);
                self.driver.publisher.received(&frame);
                self.input(now, Input::Message(frame.message));
            }
            PriorityEvent::Disk(DiskReport::Synced(seq)) => {
                self.driver.inbox.progress().set_synced(seq);
                self.input(now, Input::Persisted(seq));
            }
            PriorityEvent::Disk(DiskReport::LowSpace(low)) => self.on_disk_space_changed(now, low),
            PriorityEvent::Disk(DiskReport::SnapshotNeeded) => {
                self.input(now, Input::LogBlocksCleanup)
            }
            PriorityEvent::Disk(DiskReport::Failed { seq, error }) => {
                error!("the disk failed, stopping: {error}");
                self.driver.disk_error = Some(error);
                self.input(now, Input::PersistFailed(seq));
            }
            PriorityEvent::Link { peer, up } => self.input(now, Input::Link(peer, up)),
            PriorityEvent::PeerStopped(peer) => {
                self.driver.publisher.on_peer_stopped();
                self.input(now, Input::PeerStopped(peer));
            }
            PriorityEvent::Snapshot(report) => self.snapshot_report(now, report),
            PriorityEvent::Store(reply) => {
                let _ = reply.send(store.clone());
            }
            // A snapshot transfer has ended. `lane` identifies its replication session.
            PriorityEvent::Streamed {
                to,
                lane,
                outcome,
                corrupt,
            } => {
                if corrupt {
                    self.input(now, Input::SnapshotCorrupt);
                }
                self.input(now, Input::Streamed(to, lane, outcome));
            }
            PriorityEvent::Executed(done) => {
                self.driver.host.large_command = LargeCommand::Done(done)
            }
            PriorityEvent::Ping(reply) => {
                // A core that has stopped permanently (is fenced) does not respond. The exception
                // is a node that lost its data, which keeps running so that it can report the loss.
                if raft
                    .view()
                    .fenced()
                    .is_none_or(|cause| cause == Fence::Forgot)
                {
                    let _ = reply.send(());
                }
            }
            PriorityEvent::View(reply) => {
                let _ = reply.send(Box::new(self.driver.publisher.view(raft, store, now)));
            }
            PriorityEvent::Status(reply) => {
                let status =
                    report::status(&self.driver.status, self.driver.was_suspect, raft, store);
                let _ = reply.send(Box::new(status));
            }
            PriorityEvent::Members(reply) => _ = reply.send(report::group_members(raft)),
            PriorityEvent::StoreAt(index, reply) => self.driver.host.capture.request(index, reply),
            PriorityEvent::TimeOut => self.input(now, Input::Fire(Timer::Election)),
            PriorityEvent::Node(_) | PriorityEvent::Forwarded(..) => {
                unreachable!("`serve_main` handles node-wide events")
            }
            PriorityEvent::Fail(error) => self.fail(error),
            PriorityEvent::Stop => self.driver.exit = Some(Ok(())),
        }
    }

    pub fn input(&mut self, now: Time, input: Input) {
        self.driver.publisher.begin_input();
        self.node.handle(now, NodeInput::Replica(self.group, input));
        self.publish_events();
    }

    pub fn step(&mut self, now: Time, step: ReplicaWork) -> bool {
        self.node.step(now, self.group, step, &mut self.driver.host)
    }

    fn publish_events(&mut self) {
        while let Some(event) = self.node.poll_event(self.group) {
            self.driver.publisher.publish(event);
        }
    }

    /// Handles the replica's outputs. After a fatal error, only replies are delivered.
    fn drain(&mut self, mut now: Time) {
        while let Some(output) = self
            .node
            .poll_replica(now, self.group, &mut self.driver.host)
        {
            self.publish_events();
            match output {
                ReplicaOutput::Reply(caller, reply) => self.deliver(caller, reply),
                _ if self.has_failed() => {}
                ReplicaOutput::Raft(output) => {
                    self.track_membership(&output);
                    self.output(output);
                }
                // Raft has no more output, so apply committed entries, which may produce more.
                ReplicaOutput::Drained => {
                    self.driver.publisher.begin_input();
                    if let Some(halt) = self.node[self.group].halted() {
                        self.on_halted(halt);
                    } else if self.apply(now)
                        && let Some(settings) = self.node[self.group].settings()
                    {
                        super::publish_settings(settings, self.settings, self.peers);
                    }
                    now = clock::now();
                }
                // A replica that is stopping takes no more snapshots.
                ReplicaOutput::Snapshot(_) if self.driver.exit.is_some() => {}
                ReplicaOutput::Snapshot(meta) => self
                    .driver
                    .snapshots
                    .take(*meta, self.node[self.group].store().clone()),
            }
        }
    }

    /// Whether this replica belongs to `main`, the cluster-wide group.
    pub fn is_main(&self) -> bool {
        self.group == super::MAIN
    }

    fn has_failed(&self) -> bool {
        matches!(self.driver.exit, Some(Err(_)))
    }

    /// Brings the store up to date. Returns whether there was anything to do.
    fn apply(&mut self, now: Time) -> bool {
        if let Some((last, store)) = self.driver.installing.take() {
            self.install(now, last, store);
            return true;
        }
        let to = self.node[self.group].applicable();
        let before = self.node[self.group].applied();
        let is_in_background = matches!(self.driver.host.large_command, LargeCommand::Running);
        if to <= before || is_in_background || self.driver.host.budget.is_exhausted() {
            return false;
        }
        self.step(now, ReplicaWork::Apply(to));
        let reached = self.node[self.group].applied();
        if reached > before {
            let last = self.node[self.group]
                .raft()
                .entries(reached, reached)
                .next();
            self.driver
                .applied
                .set_applied(last.expect("an applied entry is in the log").id);
        }
        true
    }

    /// Performs the I/O for one output of the Raft core.
    fn output(&mut self, output: Output) {
        match output {
            Output::Write(write) => {
                self.driver.publisher.on_write(write.seq);
                self.driver.inbox.progress().set_written(write.seq);
                self.driver.flusher.write(write);
            }
            Output::Send(message) => {
                let serial = self.driver.publisher.sent(&message);
                self.peers.links.send(self.group, serial, message);
            }
            Output::Apply { to, .. } => self.driver.publisher.on_apply(to),
            Output::Leader { term, id } => self.on_leader_changed(term, id),
            Output::Members {
                membership,
                committed,
            } => {
                let voters = self.nodes_of(&membership.members.voters);
                let learners = self.nodes_of(&membership.members.learners);
                let state = if committed { "committed" } else { "in force" };
                info!("voters [{voters}], learners [{learners}], {state}");
            }
            // The range map decides when a range replica is destroyed.
            Output::Removed => {}
            // The log had lost entries to corruption, and has now recovered them.
            Output::Trusted => {
                self.driver.flusher.clear_suspicion();
                info!(
                    "recovered all lost log entries and is no longer suspect; voting and quorum \
                     reads have resumed"
                );
            }
            Output::Fenced(reason) => self.on_fenced(reason),
            Output::Install { meta } => self.driver.installing = Some(self.take_staged(&meta)),
            // Send a snapshot to a follower, within the replication session `lane`.
            Output::Stream { to, meta, lane } => {
                let paths = self.driver.snapshots.paths(meta.last);
                self.peers
                    .transfers
                    .start(self.group, to, lane, *meta, paths);
            }
            Output::Discard { meta } => {
                self.drop_staged(&meta);
                self.driver.snapshots.discard(*meta);
            }
            // The replica state machine has already handled these.
            Output::Settled { .. }
            | Output::ReadAt { .. }
            | Output::ReadFailed { .. }
            | Output::TakeSnapshot { .. } => {}
        }
    }
}
