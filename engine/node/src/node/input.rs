//! The inputs of a [`Node`].

use super::calls::CallOwner;
use super::{Call, Caller, Node, Output, Recipient, Rerouting};
use crate::admission::{Meeting, PeerDiskIds};
use crate::forward::Executor;
use crate::locks::Waiter;
use crate::replica::{MemoryUsage, Replica};
use raftwerk_core::{Index, Time};
use raftwerk_kv::KeyValue;
use raftwerk_wire::client::ChangeRequest;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{LeaderReport, RangeChange, RangeMap};
use raftwerk_wire::record;

/// An event or request for [`Node::handle`].
#[derive(Debug)]
pub enum Input<C> {
    /// A request from a client or a peer. The caller comes back with its reply, or in [`Output::Failed`].
    Call(Call, C),
    /// A request was rejected by a migration, or found no replica. Ends with [`Output::Rerouted`].
    Reroute(Rerouting, C),
    /// Delay throttled writes until this time, for a backup. It replaces any earlier pause.
    PauseWrites(Time),
    /// An event for this group's replica. Messages are dropped until the node is admitted.
    Replica(GroupId, crate::replica::ReplicaInput),
    /// At startup: the WAL contains this replica of a group, or its tombstone.
    Restore(GroupId, record::Replica),
    /// Run this replica of a group.
    Start(GroupId, Box<Replica<Recipient>>),
    /// Stop this group's replica. It comes back in [`Output::Stopped`].
    Stop(GroupId),
    /// The last [`Output::Replica`] has been carried out.
    ReplicaStepDone,
    /// Queue for a lock. Carry out each [`Output::Lock`], and finish with [`Input::LeaveLock`].
    WaitForLock {
        /// A unique number below 2^63.
        number: u64,
        /// The group, and the ID of the replica to read.
        replica: (GroupId, ReplicaId),
        /// The lock recipe.
        waiter: Box<Waiter>,
        /// Dropped when the lock call and its cleanup have ended.
        caller: C,
    },
    /// A lock call's read has ended. The fields are the call's number, the revision of the read,
    /// and the keys that it found.
    LockReadDone(u64, u64, Vec<KeyValue>),
    /// A lock call's write has ended. The fields are the call's number, and the revision of the
    /// write if it was executed.
    LockWriteDone(u64, Option<u64>),
    /// A lock call has ended. A write in progress must be reported first.
    LeaveLock(u64),
    /// These peer disk IDs are now durable. Ends with [`Output::Done`].
    PeerDisksPersisted(PeerDiskIds, C),
    /// This peer has completed a handshake.
    HandshakeAccepted(NodeId),
    /// A peer knows this node with another disk ID, so this node has lost its data. The fields are
    /// the peer's ID and whether the peer is the leader.
    DataLossReported(NodeId, bool),
    /// A peer has sent this [`Introduction::commit_for`](crate::admission::Introduction::commit_for).
    PeerCommit(Index),
    /// This node has met another cluster, or a peer that has met one.
    Meeting(Box<Meeting>),
    /// This peer reports the ranges that it leads.
    Reports(NodeId, Vec<LeaderReport>),
    /// A new memory measurement.
    Memory(MemoryUsage),
    /// Update [`Node::view`]. Ends with [`Output::Done`].
    RefreshView(C),
    /// Change the ranges. Ends with [`Output::RangesChanged`].
    ChangeRanges(Box<RangeChange>, C),
    /// Install this range map if it is the next generation. Ends with [`Output::RangesChanged`].
    ProposeMap(Box<RangeMap>, C),
    /// Leave the cluster. Ends with [`Output::RangesChanged`] only if that is impossible.
    Leave(C),
    /// Change the membership if this node leads. Ends with [`Output::MembersChanged`].
    ChangeMembers(Box<ChangeRequest>, C),
}

impl<C: Caller> Node<C> {
    /// Handles an input. Call [`advance`](Self::advance) after a batch of them.
    pub fn handle(&mut self, now: Time, input: Input<C>) {
        match input {
            Input::Call(call, caller) if call.policy.executor == Executor::Direct => {
                // A direct call starts at once, and assumes a healthy cluster.
                let healthy_cluster = &();
                self.start_call(now, call, CallOwner::Caller(caller), healthy_cluster)
            }
            Input::Call(call, caller) => self.begin_call(call, CallOwner::Caller(caller)),
            Input::Reroute(rerouting, caller) => self.reroute(now, rerouting, caller),
            Input::PauseWrites(until) => self.calls.throttle.paused_until = until,
            Input::Replica(group, input) => self.input(now, group, input),
            Input::Restore(group, replica) => self.placement.restore(group, replica),
            Input::Start(group, replica) => self.start_replica(now, group, replica),
            Input::Stop(group) => {
                let stopped = self.stop(group);
                self.outputs.extend(stopped.map(Output::Stopped));
            }
            Input::ReplicaStepDone => self.replica_step_done(),
            Input::WaitForLock {
                number,
                replica,
                waiter,
                caller,
            } => self.wait_for_lock(number, replica, *waiter, caller),
            Input::LockReadDone(number, revision, found) => {
                self.on_lock_read(number, revision, &found)
            }
            Input::LockWriteDone(number, revision) => self.on_lock_write(number, revision),
            Input::LeaveLock(number) => self.leave_lock(number),
            Input::PeerDisksPersisted(disks, caller) => {
                self.set_known_peers(disks);
                self.outputs.push_back(Output::Done(caller));
            }
            Input::HandshakeAccepted(peer) => self.on_handshake_accepted(peer),
            Input::DataLossReported(peer, peer_is_leader) => {
                self.on_data_loss_reported(now, peer, peer_is_leader)
            }
            Input::PeerCommit(index) => self.on_peer_commit(index),
            Input::Meeting(meeting) => self.on_meeting(now, &meeting),
            Input::Reports(peer, reports) => {
                for report in reports {
                    self.on_leader_report(now, peer, report);
                }
            }
            Input::Memory(usage) => {
                for (number, group) in (0..).zip(&mut self.groups) {
                    if let Some(replica) = &mut group.replica
                        && replica.fit_memory(now, usage)
                    {
                        self.outputs.push_back(Output::Run(GroupId(number)));
                    }
                }
            }
            Input::RefreshView(caller) => self.view_waiters.push(caller),
            Input::ChangeRanges(change, caller) => self.change_ranges(now, *change, caller),
            Input::ProposeMap(map, caller) => self.propose_map(now, *map, caller),
            Input::Leave(caller) => self.leave(now, caller),
            Input::ChangeMembers(change, caller) => self.change_members(now, *change, caller),
        }
    }
}
