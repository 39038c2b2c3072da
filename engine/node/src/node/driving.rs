//! Drives a replica: advance, drain, apply, serve, publish.
//!
//! The order is the same for the server and the simulator. Only applying is left to the driver, which
//! may delay it or split it into batches.

use super::{Caller, MAIN, Node, Recipient, Work};
use crate::host::Host;
use crate::replica::ReplicaInput;
use crate::request::Reply;
use raftwerk_core::trace::{Event, Timer};
use raftwerk_core::{Index, SnapshotMeta, Time};
use raftwerk_kv::Store;
use raftwerk_wire::ids::GroupId;
use std::sync::Arc;

/// Work for one replica. After each step, call [`Node::poll_replica`] until it returns `None`.
#[derive(Debug)]
pub enum ReplicaWork {
    /// Dispatch the next request that the node has queued for this replica.
    Queued,
    /// End a batch of inputs and start producing outputs.
    Flush,
    /// Apply committed entries up to this index.
    Apply(Index),
    /// Replace the store with the snapshot that the core asked to install.
    Install(Box<Store>),
}

/// What the driver has to do for one replica.
#[derive(Debug)]
pub enum ReplicaOutput<C> {
    /// Perform `Write`, `Send`, `Stream`, `Discard` and `Install`. The others are notifications.
    Raft(raftwerk_core::Output),
    /// The core has no more output. The driver may [apply](ReplicaWork::Apply) now. Reads are
    /// served next, so it must read the clock again: the leader lease may have expired during a pause.
    Drained,
    /// Deliver a reply. There is no caller if the node consumed the reply or will retry the request.
    Reply(Option<C>, Reply),
    /// Write the current store as a snapshot, and report the result as a [`ReplicaInput`].
    Snapshot(Box<SnapshotMeta>),
}

/// The progress of [`Node::poll_replica`]: drain the core's outputs, serve the requests that are
/// ready, then deliver their replies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Idle,
    Draining,
    Serving,
    /// Serving may have given the core new work.
    Replying {
        drain_again: bool,
    },
}

impl<C: Caller> Node<C> {
    /// Runs a step at a group's replica. Returns whether the replica received new work.
    pub fn step(
        &mut self,
        now: Time,
        group: GroupId,
        step: ReplicaWork,
        host: &mut impl Host,
    ) -> bool {
        match step {
            ReplicaWork::Queued => return self.dispatch_queued(now, group, host),
            ReplicaWork::Flush => {
                // Each request that Raft accepts gets the next ticket number, so a higher number
                // means that the replica has proposed something.
                let last_ticket = self[group].last_ticket();
                self.advance_replica(now, group, host);
                self.group(group).phase = Phase::Draining;
                return self[group].last_ticket() > last_ticket;
            }
            ReplicaWork::Apply(to) => self.replica_mut(group).apply(now, to, host),
            ReplicaWork::Install(store) => {
                let old = self.replica_mut(group).install(now, *store, host);
                host.free(vec![Arc::new(old)]);
            }
        }
        // Applying may have given the core new outputs. Drain them before any request is served.
        if self.group(group).phase == Phase::Serving {
            self.group(group).phase = Phase::Draining;
        }
        true
    }

    /// The next output of a group's replica. After [`ReplicaWork::Flush`], successive calls drain
    /// the Raft core's outputs, serve the requests that are ready, and deliver their replies. They
    /// then publish the store to the watches, and begin a snapshot if one is due. Before a flush,
    /// they return only the replies that were ready immediately.
    pub fn poll_replica(
        &mut self,
        now: Time,
        group: GroupId,
        host: &mut impl Host,
    ) -> Option<ReplicaOutput<C>> {
        loop {
            match self.group(group).phase {
                Phase::Draining => {
                    if let Some(output) = self.poll_raft(now, group) {
                        return Some(ReplicaOutput::Raft(output));
                    }
                    self.group(group).phase = Phase::Serving;
                    return Some(ReplicaOutput::Drained);
                }
                Phase::Serving => {
                    let drain_again = self.replica_mut(group).serve(now, host);
                    self.group(group).phase = Phase::Replying { drain_again };
                }
                // `Replying` or `Idle`. In both phases, pending replies come first.
                phase => match (self.poll_reply(group), phase) {
                    (Some((caller, reply)), _) => return Some(ReplicaOutput::Reply(caller, reply)),
                    (None, Phase::Replying { drain_again: true }) => {
                        self.group(group).phase = Phase::Draining
                    }
                    // All replies are delivered, and the core has no new work.
                    (None, Phase::Replying { .. }) => {
                        self.group(group).phase = Phase::Idle;
                        self[group].publish(host);
                        let meta = self.replica_mut(group).begin_snapshot(now)?;
                        return Some(ReplicaOutput::Snapshot(Box::new(meta)));
                    }
                    (None, _idle) => return None,
                },
            }
        }
    }

    /// The next trace event of a group's core.
    pub fn poll_event(&mut self, group: GroupId) -> Option<Event> {
        self.replica_mut(group).poll_event()
    }

    fn dispatch_queued(&mut self, now: Time, group: GroupId, host: &mut impl Host) -> bool {
        if let Some(Work::Campaign) = self.next_work(group) {
            self.group(group).should_campaign = false;
            self.replica_mut(group)
                .input(now, ReplicaInput::Fire(Timer::Election));
            return true;
        }
        let Some((request, recipient)) = self.group(group).requests.pop_front() else {
            return false;
        };
        self.replica_mut(group)
            .request(now, request, recipient, host);
        true
    }

    fn advance_replica(&mut self, now: Time, group: GroupId, host: &mut impl Host) {
        let state = &mut self.groups[group.index()];
        let calls = &self.calls;
        let replica = state.replica.as_mut().expect("the replica is running");
        replica.drop_abandoned(|recipient| match recipient {
            Recipient::Attempt(attempt) => calls.is_abandoned(now, *attempt),
            Recipient::Change(_) | Recipient::Discard => false,
        });
        replica.advance(now, host);
        self.advance_shared_leases(now, group, host);
    }

    fn poll_raft(&mut self, now: Time, group: GroupId) -> Option<raftwerk_core::Output> {
        let replica = self.groups[group.index()].replica.as_mut()?;
        let output = replica.poll()?;
        if group == MAIN
            && let Some(is_removed) = self.peer_set.observe(now, replica.raft().view(), &output)
        {
            self.set_removed(is_removed);
        }
        if let raftwerk_core::Output::Leader { term, id } = output {
            self.on_leader_change(group, term, id);
        }
        Some(output)
    }

    fn poll_reply(&mut self, group: GroupId) -> Option<(Option<C>, Reply)> {
        let (recipient, reply) = self.replica_mut(group).poll_reply()?;
        let caller = match recipient {
            Recipient::Attempt(attempt) => self.on_reply(attempt, &reply),
            Recipient::Change(number) => {
                self.on_member_change_reply(number, &reply);
                None
            }
            Recipient::Discard => None,
        };
        Some((caller, reply))
    }
}
