//! Runs one replica for one loop iteration. Its writes go to the WAL thread, its messages to the peers,
//! and its replies to the callers.

use super::group::GroupDriver;
use super::large_command::LargeCommand;
use super::pauses::Pauses;
use crate::report;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::trace::Timer;
use raftwerk_core::{Fence, Output, Span, Time};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_node::node::{ReplicaOutput, ReplicaWork};
use raftwerk_node::{Node, ReplicaInput};
use raftwerk_peers::Peers;
use raftwerk_wire::ids::GroupId;
use std::collections::VecDeque;
use tracing::{error, info};

/// One replica, borrowed for one loop iteration.
pub(super) struct Iteration<'a> {
    pub node: &'a mut Node<ReplyChannel>,
    pub group: GroupId,
    pub driver: &'a mut GroupDriver,
    pub peers: &'a Peers,
    pub settings: &'a LocalSettings,
}

impl Iteration<'_> {
    /// Feeds the replica its events, queued requests and timers, then handles its outputs.
    pub fn run(&mut self, batch: VecDeque<PriorityEvent>, pauses: &mut Pauses) {
        let now = clock::now();
        self.driver.publisher.start_iteration(now);
        // This must use the same `now` as the timers below, or a pause in between would fire them.
        let total = pauses.total_at(now);
        let reported = self.driver.reported_pauses.replace(total).unwrap_or(total);
        if total > reported {
            let pause = Span(total.0 - reported.0);
            self.input(now, ReplicaInput::Resumed(pause));
        }
        for event in batch {
            self.handle_event(now, event);
        }
        // Pass the queued requests to the replica, one at a time.
        while self.step(now, ReplicaWork::Queued) {
            self.handle_outputs(now);
        }

        let timer_deadline = self.node[self.group].timer();
        if now >= timer_deadline {
            self.input(now, ReplicaInput::Deadline);
        }
        // End the batch of inputs, so that the replica produces its outputs for all of them.
        self.step(now, ReplicaWork::Flush);
        // Renew the number of keys that applied commands may touch in one iteration.
        self.driver.host.budget.reset();
        self.handle_outputs(now);
        // A large command runs on a copy of the store, which then replaces the original. Freeing
        // the original is slow, so `free_obsolete` does it on a background thread. This must follow
        // `handle_outputs`. Until then, open watches may still share the original's memory, and
        // would end up freeing it on the event loop.
        self.driver
            .host
            .large_command
            .free_obsolete(self.node[self.group].applied().0);
        let replica = &self.node[self.group];
        self.driver
            .host
            .send_requested_store(replica.store(), replica.applied().0);
        // The snapshot thread skips incoming snapshots that end at or before the commit index.
        let commit = replica.raft().view().commit();
        self.driver.snapshots.set_commit_index(commit.0);
        if self.is_main() {
            // If this node is excluded from the cluster, show the reason to observers.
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
        let open_watches = self.driver.host.watches.lock();
        progress.set_watch_bytes(open_watches.retained_bytes());
        self.driver.has_watches_to_wake = open_watches.has_readers_to_wake();
        let client_watches = open_watches.keys().len();
        drop(open_watches);
        // A request that waits for a lock holds a watch too.
        let watches = client_watches + self.node.lock_watches(self.group);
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
            // This node is not admitted to Raft: it still waits for the other initial members, or
            // it has lost its data. The node will discard the message, so count it as dropped.
            PriorityEvent::Message(frame) if !self.node.admission().is_open() => {
                self.driver
                    .metrics
                    .dropped
                    .count_name(frame.message.body.name());
                self.input(now, ReplicaInput::Message(frame.message));
            }
            PriorityEvent::Message(frame) => {
                self.driver.metrics.received.count(&frame.message.body);
                self.driver.publisher.on_receive(&frame);
                self.input(now, ReplicaInput::Message(frame.message));
            }
            PriorityEvent::Disk(DiskReport::Synced(seq)) => {
                self.driver.inbox.progress().set_synced(seq);
                self.input(now, ReplicaInput::Persisted(seq));
            }
            PriorityEvent::Disk(DiskReport::LowSpace(low)) => self.on_disk_space_changed(now, low),
            // All groups share one WAL. This group's entries keep too many old segments from being
            // deleted, and a snapshot would release them.
            PriorityEvent::Disk(DiskReport::SnapshotNeeded) => {
                self.input(now, ReplicaInput::LogBlocksCleanup)
            }
            PriorityEvent::Disk(DiskReport::SnapshotMissing) => {
                self.input(now, ReplicaInput::SnapshotCorrupt)
            }
            PriorityEvent::Disk(DiskReport::Failed { seq, error }) => {
                error!("the disk failed, stopping: {error}");
                self.driver.disk_error = Some(error);
                self.input(now, ReplicaInput::PersistFailed(seq));
            }
            PriorityEvent::Link { peer, up } => self.input(now, ReplicaInput::Link(peer, up)),
            PriorityEvent::PeerStopped(peer) => {
                self.driver.publisher.on_peer_stopped();
                self.input(now, ReplicaInput::PeerStopped(peer));
            }
            PriorityEvent::PeerTransmitting(peer) => {
                self.input(now, ReplicaInput::PeerTransmitting(peer));
            }
            PriorityEvent::Snapshot(event) => self.on_snapshot_event(now, event),
            PriorityEvent::Store(reply) => {
                let _ = reply.send(store.clone());
            }
            // This leader has finished or given up sending a snapshot to the follower `to`, in the
            // replication session `lane`. `corrupt` means that the local snapshot file is damaged.
            PriorityEvent::Streamed {
                to,
                lane,
                outcome,
                corrupt,
            } => {
                if corrupt {
                    self.input(now, ReplicaInput::SnapshotCorrupt);
                }
                self.input(now, ReplicaInput::Streamed(to, lane, outcome));
            }
            // A large command has finished on its own thread. `apply` picks up the result.
            PriorityEvent::Executed(done) => {
                self.driver.host.large_command = LargeCommand::Done(done)
            }
            PriorityEvent::Ping(reply) => {
                // The ping checks liveness, so it gets no reply if the core has stopped permanently
                // (is fenced). The exception is a node that lost its data (`Forgot`), which must
                // keep running so that it can report the loss.
                let fence = raft.view().fenced();
                if matches!(fence, None | Some(Fence::Forgot)) {
                    let _ = reply.send(());
                }
            }
            PriorityEvent::View(reply) => {
                let _ = reply.send(Box::new(self.driver.publisher.view(raft, store, now)));
            }
            PriorityEvent::Status(reply) => {
                let status = report::status(
                    &self.driver.status,
                    self.driver.was_suspect_at_boot,
                    raft,
                    store,
                    |replica| self.peers.groups.node_of(self.group, replica),
                );
                let _ = reply.send(Box::new(status));
            }
            PriorityEvent::Members(reply) => _ = reply.send(report::group_members(raft)),
            // `send_requested_store` replies with a copy of the store once `index` is applied.
            PriorityEvent::StoreAt(index, reply) => {
                self.driver.host.store_request.request(index, reply)
            }
            // Makes the election timer expire now.
            PriorityEvent::TimeOut => self.input(now, ReplicaInput::Fire(Timer::Election)),
            PriorityEvent::Node(_) | PriorityEvent::Forwarded(..) => {
                unreachable!("`serve_main` handles node-wide events")
            }
            PriorityEvent::Fail(error) => self.fail(error),
            PriorityEvent::Stop => self.driver.exit = Some(Ok(())),
        }
    }

    /// Passes an input to the replica, and publishes the trace events that it causes.
    pub fn input(&mut self, now: Time, input: ReplicaInput) {
        self.driver.publisher.begin_input();
        self.node.handle(now, NodeInput::Replica(self.group, input));
        self.publish_events();
    }

    /// Makes the replica perform `step`. Returns whether that gave the replica new work.
    pub fn step(&mut self, now: Time, step: ReplicaWork) -> bool {
        self.node.step(now, self.group, step, &mut self.driver.host)
    }

    fn publish_events(&mut self) {
        while let Some(event) = self.node.poll_event(self.group) {
            self.log_resignation(&event.kind);
            self.driver.publisher.publish(event);
        }
    }

    /// Handles the replica's outputs. After a fatal error, only replies are delivered.
    fn handle_outputs(&mut self, mut now: Time) {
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
                // The core has no more output for now, so apply the committed entries. That may
                // produce more output, and in `main` it may change the cluster settings. A replica
                // is halted if it has met an entry that it cannot apply.
                ReplicaOutput::Drained => {
                    self.driver.publisher.begin_input();
                    if let Some(halt) = self.node[self.group].halted() {
                        self.on_halted(halt);
                    } else {
                        let has_applied = self.apply(now);
                        if has_applied && let Some(settings) = self.node[self.group].settings() {
                            super::publish_settings(settings, self.settings, self.peers);
                        }
                    }
                    // Reads are served next. Applying may have taken so long that the leader lease
                    // has expired, so they need the current time.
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

    /// Installs a pending snapshot, or else applies committed entries. Returns false if there is
    /// nothing to apply, or if applying has to wait: for a large command on another thread, or for
    /// the next iteration, because this one has touched its maximum number of keys.
    fn apply(&mut self, now: Time) -> bool {
        if let Some((last, store)) = self.driver.installing.take() {
            self.install(now, last, store);
            return true;
        }
        let last_applicable = self.node[self.group].applicable();
        let applied_before = self.node[self.group].applied();
        let awaits_large_command = matches!(self.driver.host.large_command, LargeCommand::Running);
        if last_applicable <= applied_before
            || awaits_large_command
            || self.driver.host.budget.is_exhausted()
        {
            return false;
        }
        self.step(now, ReplicaWork::Apply(last_applicable));
        let reached = self.node[self.group].applied();
        if reached > applied_before {
            // Persist the new position, so that a restart can replay the log up to it.
            let last = self.node[self.group]
                .raft()
                .entries(reached, reached)
                .next();
            self.driver
                .applied_tracker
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
                self.driver.log.push(write);
                // The writes of ranges are submitted together, by `EventLoop::submit_writes`.
                if self.is_main() {
                    self.driver.log.submit();
                }
            }
            Output::Send(message) => {
                // The serial number lets observers match this message with its receipt.
                let serial = self.driver.publisher.on_send(&message);
                self.peers.links.send(self.group, serial, message);
            }
            Output::Apply { to, .. } => self.driver.publisher.on_apply(to),
            Output::Leader { term, id } => self.on_leader_changed(term, id),
            Output::Members {
                membership,
                committed,
            } => {
                if committed && membership.members.outgoing.is_empty() {
                    self.log_members(&membership.members);
                }
            }
            // The replica has left its group's membership. The event loop need not react: the node
            // destroys a range replica when the range map stops listing it.
            Output::Removed => {}
            // The log was suspect, because corruption had destroyed entries. It has recovered them.
            Output::Trusted => {
                self.driver.log.clear_suspicion();
                info!(
                    "recovered all lost log entries and is no longer suspect; voting and quorum \
                     reads have resumed"
                );
            }
            Output::Fenced(reason) => self.on_fenced(reason),
            // The core accepts a received snapshot. `apply` will replace the store with it.
            Output::Install { meta } => self.driver.installing = Some(self.take_staged(&meta)),
            // Send a snapshot to a follower, within the replication session `lane`.
            Output::Stream { to, meta, lane } => {
                let paths = self.driver.snapshots.paths(meta.last);
                self.peers
                    .transfers
                    .start(self.group, to, lane, *meta, paths);
            }
            // The core does not need this received snapshot.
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
