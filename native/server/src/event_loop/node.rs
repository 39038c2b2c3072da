//! Passes node-wide inputs to the node, and performs its outputs.

use super::EventLoop;
use super::group::GroupDriver;
use crate::helper::Work;
use raftwerk_api::forwarding;
use raftwerk_channels::call::{Completion, ForwardResult};
use raftwerk_channels::clock;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::Time;
use raftwerk_node::admission::{REMOVED, UsedIds};
use raftwerk_node::forward::AttemptOutcome;
use raftwerk_node::node::{Attempt, AttemptId, AttemptResult, Environment, MAIN, Output};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_node::{Reply, WriteOutcome};
use raftwerk_peers::Peers;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::KeyRange;
use tracing::{debug, info, warn};

/// The server's implementation of [`Environment`], through which the `Node` state machine queries
/// connections, disks and settings.
struct Server<'a> {
    peers: &'a Peers,
    groups: &'a [GroupDriver],
    settings: &'a LocalSettings,
}

impl Environment for Server<'_> {
    fn is_reachable(&self, node: NodeId) -> bool {
        let (is_connected, _) = self.peers.connection_state(node);
        is_connected
    }

    fn replacement_of(&self, node: NodeId) -> Option<NodeId> {
        self.peers.replacement_of(node)
    }

    fn transfer_position(&self, node: NodeId) -> Option<(GroupId, u64)> {
        self.peers.transfers.position(node)
    }

    fn is_diverged(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.settings.is_diverged(group, replica)
    }

    fn relayed_leader(&self, group: GroupId) -> Option<NodeId> {
        self.peers.groups.relay(group).map(|relay| relay.leader)
    }

    fn is_disk_full(&self) -> bool {
        self.groups.iter().any(|driver| driver.host.disk_full)
    }

    fn used_ids(&self) -> UsedIds {
        UsedIds::clone(&self.peers.roster.used_ids())
    }

    fn auth_epoch(&self) -> u64 {
        self.settings.auth_epoch()
    }
}

impl EventLoop {
    /// Passes a node-wide input to the `Node` state machine.
    pub(super) fn handle_node_input(&mut self, now: Time, input: NodeInput) {
        // The helper task has finished creating, booting or destroying a replica. A booted replica
        // waits in the `booted` channel. Add it first, because the node will expect it to be
        // running.
        if let NodeInput::ReplicaStepDone = input
            && let Ok(parts) = self.channels.booted.try_recv()
        {
            self.groups.push(GroupDriver::start(
                parts,
                &mut self.node,
                &self.channels.peers,
            ));
        }
        self.node.handle(now, input);
    }

    /// Handles the result of one attempt to forward a request to `peer`. The request is either a
    /// client's, which has a waiting caller, or an internal write that this node made itself.
    pub(super) fn on_forward_result(
        &mut self,
        attempt: AttemptId,
        peer: NodeId,
        result: ForwardResult,
    ) {
        // Declared here, because `AttemptResult::Replied` borrows it.
        let written;
        let result = match result {
            // A client is waiting. Pass it the peer's response without decoding it.
            Ok(reply) if self.node.caller(attempt).is_some() => {
                if let Some(ReplyChannel::Call(pending)) =
                    self.node.complete(attempt, AttemptResult::Succeeded)
                {
                    let _ = pending.reply.send(Ok(Completion::Forwarded(peer, reply)));
                }
                return;
            }
            // The request was a client's, but that client no longer waits, so drop the response.
            Ok(_) if !self.internal_attempts.contains(&attempt) => return,
            // The request was a write that the node made itself, and the node needs its result.
            Ok(reply) => match forwarding::applied_write(peer, &reply) {
                Ok(write) => {
                    written = Reply::Write(WriteOutcome::Applied(write));
                    AttemptResult::Replied(&written)
                }
                Err(error) => {
                    AttemptResult::Failed(AttemptOutcome::Unknown, error.problem().clone())
                }
            },
            Err(failure) => {
                let (outcome, problem) = *failure;
                match self.node.caller(attempt) {
                    // Reads are first forwarded over a connection that allows only small responses.
                    // This response was too large, so switch the read to the connection for large
                    // reads, if it is not there yet, and send it again.
                    Some(ReplyChannel::Call(pending))
                        if problem.error_kind() == ErrorKind::AnswerTooLarge
                            && pending.switch_to_large_reads() =>
                    {
                        AttemptResult::Resend
                    }
                    _ => AttemptResult::Failed(outcome, problem),
                }
            }
        };
        self.internal_attempts.remove(&attempt);
        self.node.complete(attempt, result);
    }

    /// Runs the node's timers and pending work, and handles its outputs.
    pub(super) fn run_node(&mut self) {
        let server = Server {
            peers: &self.channels.peers,
            groups: &self.groups,
            settings: &self.channels.settings,
        };
        self.node.advance(clock::now(), &server);
        while let Some(output) = self.node.poll() {
            self.output(output);
        }
    }

    /// Performs the I/O for one node-wide output.
    fn output(&mut self, output: Output<ReplyChannel>) {
        let peers = &self.channels.peers;
        match output {
            Output::Run(group) => {
                let driver = self.groups.iter_mut().find(|driver| driver.group == group);
                if let Some(driver) = driver {
                    driver.due = super::IMMEDIATELY;
                }
            }
            Output::Forward(attempt) => self.forward(attempt),
            // These outputs complete a request. A send fails only if the caller has gone.
            Output::Failed(ReplyChannel::Call(pending), error) => {
                drop(pending.reply.send(Err(error)))
            }
            Output::MembersChanged(ReplyChannel::Call(pending), outcome) => {
                drop(pending.reply.send(Ok(Completion::Admin(outcome))))
            }
            Output::RangesChanged(ReplyChannel::Ranges(reply), outcome) => {
                drop(reply.send(outcome))
            }
            Output::Rerouted(ReplyChannel::Rerouting(reply), next) => _ = reply.send(next),
            Output::Done(ReplyChannel::Done(reply)) => _ = reply.send(()),
            Output::Failed(..)
            | Output::Done(_)
            | Output::Rerouted(..)
            | Output::RangesChanged(..)
            | Output::MembersChanged(..) => {
                unreachable!("a reply is of the same kind as its request")
            }
            // Acquiring a lock takes several steps. Tell the request handler which is next.
            Output::Lock(lock_call, step) => {
                if let Some(ReplyChannel::Lock(handler)) = self.node.lock_caller(lock_call) {
                    // The send fails if the handler was cancelled. That needs no cleanup here,
                    // because a cancelled handler notifies the node after its last write.
                    let _ = handler.steps.send(*step);
                }
            }
            Output::PeerTimedOut(node) => self.forwarder.reconnect(node),
            // Freeing a stopped replica's store may be slow.
            Output::Stopped(replica) => drop(tokio::task::spawn_blocking(move || drop(replica))),
            Output::Replica(range, step) => self.start_replica_step(range, step),
            // Tell the other nodes which ranges this node leads.
            Output::Reports(reports) => peers.links.send_reports(&reports),
            Output::MigrationProgress(progress) => {
                debug!("has copied {} of {} keys", progress.copied, progress.keys)
            }
            Output::Leader(MAIN, leadership) => _ = self.channels.leader.send_replace(leadership),
            Output::Leader(group, leadership) => {
                _ = peers.groups.get(group).leader.send_replace(leadership)
            }
            Output::ViewChanged => self.channels.node.publish(self.node.view().clone()),
            // The leader of `main` has confirmed that this node's map of the ranges is current.
            Output::MapConfirmed(until) => self.channels.settings.set_confirmed_until(until),
            Output::AdmissionChanged => peers.records.publish(self.node.admission()),
            Output::DataLossDetected => peers.on_data_loss_reported(),
            Output::VerdictsChanged => peers.on_verdicts_changed(),
            Output::NewerLog(newer) => peers.on_newer_log(newer),
            Output::Removed(is_removed) => {
                self.groups[super::MAIN_POSITION].status.removed = is_removed;
                peers.roster.set_removed(is_removed);
                // A node that rejoins by itself says so when it archives its data.
                if !is_removed {
                    info!("rejoined the cluster");
                } else if !self.node.admission().origin.flags.rejoins() {
                    warn!("{REMOVED}");
                }
            }
            // Keep connections to exactly these nodes.
            Output::Peers(nodes) => peers.serve_only(nodes),
            Output::Info(line) => info!("{line}"),
            Output::Warning(line) => warn!("{line}"),
        }
    }

    /// Sends a request to another node, unless its caller has gone.
    fn forward(&mut self, attempt: Attempt) {
        // The envelope is the client's request in the form in which peers receive it. A write that
        // the node made itself has neither a caller nor an envelope.
        let envelope = match self.node.caller(attempt.id) {
            Some(ReplyChannel::Call(pending)) => Some(pending.envelope.clone()),
            _ if attempt.is_internal => {
                self.internal_attempts.insert(attempt.id);
                None
            }
            _ => return,
        };
        if let Some(driver) = self
            .groups
            .iter()
            .find(|driver| driver.group == attempt.group)
        {
            driver.metrics.forwarded.inc();
        }
        self.forwarder.forward(attempt, envelope);
    }

    /// Passes a replica's creation, start or destruction to the helper task. A replica is stopped
    /// before it is destroyed.
    fn start_replica_step(&mut self, range: Box<KeyRange>, step: ReplicaStep) {
        let position = self
            .groups
            .iter()
            .position(|driver| driver.group == range.group);
        if let (ReplicaStep::Destroy(_), Some(position)) = (step, position) {
            let driver = self.groups.remove(position);
            driver.close(&self.channels.peers);
            self.node.handle(clock::now(), NodeInput::Stop(range.group));
            self.send_to_helper(Work::Free(Box::new(driver)));
        }
        self.send_to_helper(Work::Replica(range, step));
    }

    /// Queues work for the helper task. A failed send is ignored, because the helper receives until
    /// the event loop drops its end of the channel.
    fn send_to_helper(&self, work: Work) {
        let _ = self.channels.helper.send(work);
    }
}
