//! Passes inputs to the node as a whole, and carries out its outputs.

use super::EventLoop;
use super::group::GroupDriver;
use crate::helper::Work;
use raftwerk_api::forwarding;
use raftwerk_channels::call::{Completion, ForwardResult};
use raftwerk_channels::clock;
use raftwerk_channels::node::{Caller, NodeInput};
use raftwerk_core::Time;
use raftwerk_node::admission::{REMOVED, UsedIds};
use raftwerk_node::forward::Outcome;
use raftwerk_node::node::{Attempt, AttemptId, AttemptResult, Environment, MAIN, Output};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_node::{Reply, WriteOutcome};
use raftwerk_peers::Peers;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::KeyRange;
use tracing::{debug, info, warn};

/// The server, as the node sees it.
struct Server<'a> {
    peers: &'a Peers,
    groups: &'a [GroupDriver],
}

impl Environment for Server<'_> {
    fn is_reachable(&self, node: u64) -> bool {
        self.peers.state(node).0
    }

    fn is_disk_full(&self) -> bool {
        self.groups.iter().any(|own| own.host.disk_full)
    }

    fn used_ids(&self) -> UsedIds {
        UsedIds::clone(&self.peers.roster.used())
    }
}

impl EventLoop {
    pub(super) fn input(&mut self, now: Time, input: NodeInput) {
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

    /// Reports the result of a forwarded attempt, and delivers it if it ends the call.
    pub(super) fn forwarded(&mut self, attempt: AttemptId, peer: u64, result: ForwardResult) {
        let written;
        let result = match result {
            Ok(reply) if self.node.caller(attempt).is_some() => {
                if let Some(Caller::Call(pending)) =
                    self.node.complete(attempt, AttemptResult::Succeeded)
                {
                    let _ = pending.reply.send(Ok(Completion::Forwarded(peer, reply)));
                }
                return;
            }
            // Only the node's own writes are decoded here. A late response to a client may be large.
            Ok(_) if !self.own_attempts.contains(&attempt) => return,
            Ok(reply) => match forwarding::applied_write(peer, &reply) {
                Ok(write) => {
                    written = Reply::Write(WriteOutcome::Applied(write));
                    AttemptResult::Replied(&written)
                }
                Err(error) => AttemptResult::Failed(Outcome::Unknown, error.problem().clone()),
            },
            Err(failure) => match self.node.caller(attempt) {
                Some(Caller::Call(pending))
                    if failure.1.error_kind() == ErrorKind::AnswerTooLarge
                        && pending.use_large_lane() =>
                {
                    AttemptResult::Resend
                }
                _ => AttemptResult::Failed(failure.0, failure.1),
            },
        };
        self.own_attempts.remove(&attempt);
        self.node.complete(attempt, result);
    }

    /// Lets the node do what is due.
    pub(super) fn advance(&mut self) {
        let (peers, groups) = (&self.channels.peers, &self.groups);
        self.node.advance(clock::now(), &Server { peers, groups });
        while let Some(output) = self.node.poll() {
            self.output(output);
        }
    }

    fn output(&mut self, output: Output<Caller>) {
        let peers = &self.channels.peers;
        match output {
            Output::Run(group) => {
                let own = self.groups.iter_mut().find(|own| own.group == group);
                own.into_iter().for_each(|own| own.due = Time(0));
            }
            Output::Forward(attempt) => self.forward(attempt),
            Output::Ended(Caller::Call(pending), end) => drop(pending.reply.send(Err(end))),
            Output::MembersChanged(Caller::Call(pending), outcome) => {
                drop(pending.reply.send(Ok(Completion::Admin(outcome))))
            }
            Output::RangesChanged(Caller::Ranges(to), outcome) => drop(to.send(outcome)),
            Output::Rerouted(Caller::Rerouting(to), next) => _ = to.send(next),
            Output::Done(Caller::Done(to)) => _ = to.send(()),
            Output::Ended(..)
            | Output::Done(_)
            | Output::Rerouted(..)
            | Output::RangesChanged(..)
            | Output::MembersChanged(..) => {
                unreachable!("a reply is of the same kind as its request")
            }
            Output::Lock(number, step) => {
                if let Some(Caller::Lock(handler)) = self.node.lock_caller(number) {
                    // A handler that has left says so by itself, after its last write.
                    let _ = handler.steps.send(*step);
                }
            }
            Output::Silent(node) => self.forwarder.reconnect(node),
            Output::Stopped(replica) => drop(tokio::task::spawn_blocking(move || drop(replica))),
            Output::Replica(range, step) => self.replica_step(range, step),
            Output::Reports(reports) => peers.links.send_reports(&reports),
            Output::Copying(it) => debug!("has copied {} of {} keys", it.copied, it.keys),
            Output::Leader(MAIN, belief) => _ = self.channels.leader.send_replace(belief),
            Output::Leader(group, belief) => {
                _ = peers.groups.get(group).leader.send_replace(belief)
            }
            Output::View => self.channels.node.publish(self.node.view().clone()),
            Output::Confirmed(until) => self.channels.settings.note_confirmed(until),
            Output::Admission => peers.disks.publish(self.node.admission()),
            Output::Forgot => peers.note_forgot(),
            Output::Removed(is_removed) => {
                self.groups[0].status.removed = is_removed;
                peers.roster.note_removed(is_removed);
                if is_removed {
                    warn!("{REMOVED}");
                } else {
                    info!("rejoined the cluster");
                }
            }
            Output::Peers(nodes) => peers.serve_only(nodes),
            Output::Info(line) => info!("{line}"),
            Output::Warning(line) => warn!("{line}"),
        }
    }

    fn forward(&mut self, attempt: Attempt) {
        let envelope = match self.node.caller(attempt.id) {
            Some(Caller::Call(pending)) => Some(pending.envelope.clone()),
            _ if attempt.is_own => {
                self.own_attempts.insert(attempt.id);
                None
            }
            _ => return,
        };
        if let Some(own) = self.groups.iter().find(|own| own.group == attempt.group) {
            own.metrics.forwarded.inc();
        }
        self.forwarder.forward(attempt, envelope);
    }

    fn replica_step(&mut self, range: Box<KeyRange>, step: ReplicaStep) {
        let at = self.groups.iter().position(|own| own.group == range.group);
        if let (ReplicaStep::Destroy(_), Some(at)) = (step, at) {
            let own = self.groups.remove(at);
            own.close(&self.channels.peers);
            self.node.handle(clock::now(), NodeInput::Stop(range.group));
            self.help(Work::Free(Box::new(own)));
        }
        self.help(Work::Replica(range, step));
    }

    /// The helper ends only after it has told the loop to stop.
    fn help(&self, work: Work) {
        let _ = self.channels.helper.send(work);
    }
}
