//! Runs one replica for one loop iteration. Its writes go to the WAL thread, its messages to the peers,
//! and its replies to the callers.

use super::group::GroupDriver;
use super::large_command::LargeCommand;
use crate::report;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::node::{Caller, NodeInput};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::trace::Timer;
use raftwerk_core::{Fence, Output, Time};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_node::node::{ReplicaOutput, Step};
use raftwerk_node::{Input, Node};
use raftwerk_peers::Peers;
use std::collections::VecDeque;
use tracing::{error, info};

/// One replica, borrowed for one loop iteration.
pub(super) struct Iteration<'a> {
    pub node: &'a mut Node<Caller>,
    pub group: u32,
    pub own: &'a mut GroupDriver,
    pub peers: &'a Peers,
    pub settings: &'a LocalSettings,
}

impl Iteration<'_> {
    /// Feeds the replica its events, queued requests and timers, then handles its outputs.
    pub fn run(&mut self, batch: VecDeque<Urgent>) {
        let now = clock::now();
        self.own.publisher.start_iteration(now);
        for event in batch {
            self.handle_event(now, event);
        }
        while self.step(now, Step::Queued) {
            self.drain(now);
        }

        if now >= self.node[self.group].timer() {
            self.input(now, Input::Deadline);
        }
        self.step(now, Step::Flush);
        self.own.host.budget.begin();
        self.drain(now);
        // Runs after the watches have released the old store, so that it is not freed on this
        // thread.
        self.own
            .host
            .large_command
            .tidy(self.node[self.group].applied().0);
        let replica = &self.node[self.group];
        self.own
            .host
            .offer_store(replica.store(), replica.applied().0);
        let commit = replica.raft().view().commit();
        self.own.snapshots.committed(commit.0);
        if self.is_main() {
            let outside = self.peers.disks.outside();
            self.own
                .publisher
                .note_outside(outside.map(|reason| reason.to_string()));
        }
        self.note_losses();
        self.publish(now);
    }

    /// Publishes the state to observers, handlers and metrics.
    fn publish(&mut self, now: Time) {
        let raft = self.node[self.group].raft();
        let store = self.node[self.group].store();
        self.own.publisher.end_iteration(raft, store, now);
        let progress = self.own.inbox.progress();
        let campaigned = progress.campaigns();
        progress.publish(raft, store);
        if progress.campaigns() && !campaigned {
            self.own.metrics.elections.inc();
        }
        let watches = self.own.host.watches.count() + self.node.lock_watches(self.group);
        self.own.metrics.watches.set(watches as u64);
        report::gauges(
            &self.own.metrics,
            raft,
            store,
            self.node[self.group].waiting_count(),
        );
    }

    fn handle_event(&mut self, now: Time, event: Urgent) {
        let raft = self.node[self.group].raft();
        let store = self.node[self.group].store();
        match event {
            Urgent::Message(frame) if !self.node.admission().is_open() => {
                self.own
                    .metrics
                    .dropped
                    .count_name(frame.message.body.name());
                self.input(now, Input::Message(frame.message));
            }
            Urgent::Message(frame) => {
                self.own.metrics.received.count(&frame.message.body);
                self.own.publisher.received(&frame);
                self.input(now, Input::Message(frame.message));
            }
            Urgent::Disk(DiskReport::Synced(seq)) => {
                self.own.inbox.progress().set_synced(seq);
                self.input(now, Input::Persisted(seq));
            }
            Urgent::Disk(DiskReport::Low(low)) => self.note_low(now, low),
            Urgent::Disk(DiskReport::InTheWay) => self.input(now, Input::LogInTheWay),
            Urgent::Disk(DiskReport::Failed { seq, why: error }) => {
                error!("the disk failed, stopping: {error}");
                self.own.disk_error = Some(error);
                self.input(now, Input::PersistFailed(seq));
            }
            Urgent::Link { peer, up } => self.input(now, Input::Link(peer, up)),
            Urgent::PeerStopped(peer) => self.input(now, Input::PeerStopped(peer)),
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
            Urgent::Executed(done) => self.own.host.large_command = LargeCommand::Done(done),
            Urgent::Ping(reply) => {
                // A node that lost its data can still report that.
                if raft
                    .view()
                    .fenced()
                    .is_none_or(|cause| cause == Fence::Forgot)
                {
                    let _ = reply.send(());
                }
            }
            Urgent::View(reply) => {
                let _ = reply.send(Box::new(self.own.publisher.view(raft, store, now)));
            }
            Urgent::Status(reply) => {
                let status = report::status(&self.own.status, self.own.was_suspect, raft, store);
                let _ = reply.send(Box::new(status));
            }
            Urgent::Members(reply) => _ = reply.send(report::group_members(raft)),
            Urgent::StoreAt(index, reply) => self.own.host.capture.request(index, reply),
            Urgent::TimeOut => self.input(now, Input::Fire(Timer::Election)),
            Urgent::Node(_) | Urgent::Forwarded(..) => {
                unreachable!("`serve_main` handles node-wide events")
            }
            Urgent::Fail(error) => self.end(error),
            Urgent::Stop => self.own.ended = Some(Ok(())),
        }
    }

    pub fn input(&mut self, now: Time, input: Input) {
        self.own.publisher.input();
        self.node.handle(now, NodeInput::Replica(self.group, input));
        self.publish_events();
    }

    pub fn step(&mut self, now: Time, step: Step) -> bool {
        self.node.step(now, self.group, step, &mut self.own.host)
    }

    fn publish_events(&mut self) {
        while let Some(event) = self.node.poll_event(self.group) {
            self.own.publisher.publish(event);
        }
    }

    /// Handles the replica's outputs. After a fatal error, only replies are delivered.
    fn drain(&mut self, mut now: Time) {
        while let Some(output) = self.node.poll_replica(now, self.group, &mut self.own.host) {
            self.publish_events();
            match output {
                ReplicaOutput::Reply(caller, reply) => self.deliver(caller, reply),
                _ if self.has_failed() => {}
                ReplicaOutput::Raft(output) => {
                    self.note_members(&output);
                    self.output(output);
                }
                ReplicaOutput::Drained => {
                    self.own.publisher.input();
                    if let Some(halt) = self.node[self.group].halted() {
                        self.halted(halt);
                    } else if self.apply(now)
                        && let Some(settings) = self.node[self.group].settings()
                    {
                        super::publish_settings(settings, self.settings, self.peers);
                    }
                    now = clock::now();
                }
                ReplicaOutput::Snapshot(_) if self.own.ended.is_some() => {}
                ReplicaOutput::Snapshot(meta) => self
                    .own
                    .snapshots
                    .take(*meta, self.node[self.group].store().clone()),
            }
        }
    }

    /// Whether this replica belongs to `main`, the cluster-wide group.
    pub fn is_main(&self) -> bool {
        self.group == 0
    }

    fn has_failed(&self) -> bool {
        matches!(self.own.ended, Some(Err(_)))
    }

    /// Brings the store up to date. Returns whether there was anything to do.
    fn apply(&mut self, now: Time) -> bool {
        if let Some((last, store)) = self.own.installing.take() {
            self.install(now, last, store);
            return true;
        }
        let to = self.node[self.group].applicable();
        let before = self.node[self.group].applied();
        let is_in_background = matches!(self.own.host.large_command, LargeCommand::Running);
        if to <= before || is_in_background || self.own.host.budget.is_over() {
            return false;
        }
        self.step(now, Step::Apply(to));
        let reached = self.node[self.group].applied();
        if reached > before {
            let last = self.node[self.group]
                .raft()
                .entries(reached, reached)
                .next();
            self.own
                .applied
                .reached(last.expect("an applied entry is in the log").id);
        }
        true
    }

    /// Performs the I/O for one output of the Raft core.
    fn output(&mut self, output: Output) {
        match output {
            Output::Write(write) => {
                self.own.publisher.wrote(write.seq);
                self.own.inbox.progress().set_written(write.seq);
                self.own.flusher.write(write);
            }
            Output::Send(message) => {
                let serial = self.own.publisher.sent(&message);
                self.peers.links.send(self.group, serial, message);
            }
            Output::Apply { to, .. } => self.own.publisher.applying(to),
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
            // The range map decides when a range replica is destroyed.
            Output::Removed => {}
            Output::Trusted => {
                self.own.flusher.forget_suspicion();
                info!(
                    "recovered all lost log entries and is no longer suspect; voting and quorum \
                     reads have resumed"
                );
            }
            Output::Fenced(reason) => self.fenced(reason),
            Output::Install { meta } => self.own.installing = Some(self.take_staged(&meta)),
            Output::Stream { to, meta, lane } => {
                let paths = self.own.snapshots.paths(meta.last);
                self.peers.streams.start(self.group, to, lane, *meta, paths);
            }
            Output::Discard { meta } => {
                self.forget_staged(&meta);
                self.own.snapshots.discard(*meta);
            }
            Output::Settled { .. }
            | Output::ReadAt { .. }
            | Output::ReadFailed { .. }
            | Output::TakeSnapshot { .. } => {}
        }
    }
}
