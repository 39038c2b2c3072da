//! Passes inputs to the node as a whole, and carries out its outputs.

use super::EventLoop;
use super::callers::Caller;
use super::group::GroupDriver;
use crate::helper::Work;
use raftwerk_channels::clock;
use raftwerk_channels::node::{CallStep, NodeInput};
use raftwerk_core::Time;
use raftwerk_node::admission::{REMOVED, UsedIds};
use raftwerk_node::node::{Attempt, Environment, MAIN, Output};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_node::{Reply, Request, WriteOutcome};
use raftwerk_peers::Peers;
use raftwerk_wire::ranges::KeyRange;
use tokio::sync::oneshot;
use tracing::{debug, info, warn};

/// The server, as the node sees it.
struct Server<'a> {
    peers: &'a Peers,
    groups: &'a [GroupDriver],
}

impl Environment for Server<'_> {
    fn answers(&self, node: u64) -> bool {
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
        let (node, peers) = (&mut self.node, &self.channels.peers);
        match input {
            NodeInput::Written(attempt, write) => {
                node.replied(attempt, &Reply::Write(WriteOutcome::Applied(*write)));
            }
            NodeInput::Failed(attempt, outcome, why) => node.failed(attempt, outcome, *why),
            NodeInput::Waited(attempt, took) => node.waited(attempt, took),
            NodeInput::Finished(attempt) => node.finish(attempt),
            NodeInput::Reroute(rerouting, reply) => node.reroute(rerouting, Caller::Refused(reply)),
            NodeInput::WaitForLock(call) => {
                node.wait_for_lock(
                    call.number,
                    call.replica,
                    call.waiter,
                    Caller::Lock(call.caller),
                );
            }
            NodeInput::LockRead(number, revision, found) => {
                node.lock_read(number, revision, &found)
            }
            NodeInput::LockWrote(number, revision) => node.lock_wrote(number, revision),
            NodeInput::LeaveLock(number) => node.leave_lock(number),
            NodeInput::Met(disks, reply) => {
                node.met(disks);
                peers.disks.publish(node.admission());
                let _ = reply.send(());
            }
            NodeInput::Greeted(peer) => node.greeted(peer),
            NodeInput::SaidForgot(peer, leads) => node.said_forgot(now, peer, leads),
            NodeInput::Reports(from, reports) => {
                reports
                    .into_iter()
                    .for_each(|report| node.hear(now, from, report));
            }
            NodeInput::Memory(usage) => {
                for own in &mut self.groups {
                    if node[own.group].fit_memory(now, usage) {
                        own.due = Time(0);
                    }
                }
            }
            NodeInput::ReplicaStepDone => {
                if let Ok(parts) = self.channels.booted.try_recv() {
                    self.groups.push(GroupDriver::start(parts, node, peers));
                }
                node.replica_step_done();
            }
            NodeInput::Look(reply) => {
                let groups = &self.groups;
                node.look(now, &Server { peers, groups });
                drop(reply.send(node.view().clone()));
            }
            NodeInput::HasCaughtUp(reply) => _ = reply.send(node.has_caught_up(now)),
            NodeInput::ChangeRanges(change, reply) => {
                node.change_ranges(now, *change, Caller::Ranges(reply))
            }
            NodeInput::ProposeMap(map, reply) => node.propose_map(now, *map, Caller::Ranges(reply)),
            NodeInput::Leave(reply) => node.leave(now, Caller::Ranges(reply)),
            NodeInput::ChangeMembers(wish, reply) => {
                node.change_members(now, *wish, Caller::Admin(reply))
            }
        }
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
            Output::Turn(group) => {
                let own = self.groups.iter_mut().find(|own| own.group == group);
                own.into_iter().for_each(|own| own.due = Time(0));
            }
            Output::Attempt(attempt) => self.attempt(attempt),
            Output::Ended(Caller::Call(_, to), end) => drop(to.send(CallStep::Ended(end))),
            Output::RangesChanged(Caller::Ranges(to), outcome) => drop(to.send(outcome)),
            Output::MembersChanged(Caller::Admin(to), outcome) => drop(to.send(outcome)),
            Output::Rerouted(Caller::Refused(to), next) => _ = to.send(next),
            Output::Ended(..)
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
            Output::Silent(node) => self.help(Work::Distrust(node)),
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

    /// A handler makes the attempts of its own call; the helper forwards the writes of the node.
    fn attempt(&mut self, attempt: Attempt) {
        let (id, group) = (attempt.id, attempt.group);
        if let Some(Caller::Call(_, waiting)) = self.node.caller(id) {
            let (reply, next) = oneshot::channel();
            let step = CallStep::Attempt(Box::new(attempt), next);
            if std::mem::replace(waiting, reply).send(step).is_err() {
                self.node.finish(id);
            }
        } else if attempt.is_own
            && let (Some(leader), Some(Request::Write(command))) = (attempt.node, attempt.request)
        {
            self.help(Work::Forward {
                attempt: id,
                group,
                leader,
                command,
            });
        }
    }

    fn replica_step(&mut self, range: Box<KeyRange>, step: ReplicaStep) {
        let at = self.groups.iter().position(|own| own.group == range.group);
        if let (ReplicaStep::Destroy(_), Some(at)) = (step, at) {
            let own = self.groups.remove(at);
            own.close(&self.channels.peers);
            let replica = self.node.stop(range.group);
            self.help(Work::Free(Box::new((own, replica))));
        }
        self.help(Work::Replica(range, step));
    }

    /// The helper ends only after it has told the loop to stop.
    fn help(&self, work: Work) {
        let _ = self.channels.helper.send(work);
    }
}
