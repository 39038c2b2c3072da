//! What handlers and peers ask of the node as a whole, and the view of the cluster that it publishes.

use crate::inbox::answer::{AdminReply, ReadResult};
use crate::inbox::{Inbox, Urgent};
use raftwerk_core::Span;
use raftwerk_kv::KeyValue;
use raftwerk_node::AppliedWrite;
use raftwerk_node::admission::Disks;
use raftwerk_node::forward::{End, Outcome};
use raftwerk_node::locks::Waiter;
use raftwerk_node::node::{Attempt, AttemptId, ChangeError, Failure, LockStep, Rerouting};
use raftwerk_wire::client::{ChangeRequest, Problem};
use raftwerk_wire::ranges::{LeaderReport, RangeChange, RangeMap, RangesView};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

/// Input for the machine `Node`, beside its calls. Each variant is one of its methods.
#[derive(Debug)]
pub enum NodeInput {
    /// Another node has answered a write of this one.
    Written(AttemptId, Box<AppliedWrite>),
    /// An attempt has no answer.
    Failed(AttemptId, Outcome, Box<Problem>),
    /// An attempt has only waited for its turn, for so long.
    Waited(AttemptId, Span),
    /// A handler needs no further attempt.
    Finished(AttemptId),
    /// A request was refused by the map or by a seal.
    Reroute(Rerouting, oneshot::Sender<Option<Rerouting>>),
    /// A client asks for a lock.
    WaitForLock(Box<LockCall>),
    /// The call with this number has read these keys, in a store at this revision.
    LockRead(u64, u64, Vec<KeyValue>),
    /// Its write has ended, at this revision if it was executed.
    LockWrote(u64, Option<u64>),
    /// It has ended.
    LeaveLock(u64),
    /// These disks of peers are on record. The reply comes when the next greeting can be judged.
    Met(Disks, oneshot::Sender<()>),
    /// This node has answered a greeting.
    Greeted(u64),
    /// This node, which leads (true) or not, has met this one with another disk.
    SaidForgot(u64, bool),
    /// This node leads these ranges.
    Reports(u64, Vec<LeaderReport>),
    /// The memory usage was measured.
    Memory(raftwerk_node::MemoryUsage),
    /// A replica was created, started or destroyed.
    ReplicaStepDone,
    /// A question for the cluster as the node sees it now.
    Look(oneshot::Sender<RangesView>),
    /// A question whether its replicas have caught up since its start.
    HasCaughtUp(oneshot::Sender<bool>),
    /// An operator asks for a change of the ranges.
    ChangeRanges(Box<RangeChange>, ChangeReply),
    /// This is to be the next map.
    ProposeMap(Box<RangeMap>, ChangeReply),
    /// The node is to leave the cluster.
    Leave(ChangeReply),
    /// The members are to change, if the node leads.
    ChangeMembers(Box<ChangeRequest>, AdminReply),
}

/// The arguments of `Node::wait_for_lock`.
#[derive(Debug)]
pub struct LockCall {
    /// No other call of this process has it.
    pub number: u64,
    /// Its group, and the id of the replica that it reads.
    pub replica: (u32, u64),
    /// What it does.
    pub waiter: Waiter,
    /// Its handler.
    pub caller: LockCaller,
}

/// The handler of a call for a lock.
#[derive(Debug)]
pub struct LockCaller {
    /// It gets one step at a time, unless the call only sleeps in between.
    pub steps: mpsc::UnboundedSender<LockStep>,
    /// The call counts until its key is granted or removed.
    pub _permit: OwnedSemaphorePermit,
}

/// Carries the outcome of a change of the ranges.
pub type ChangeReply = oneshot::Sender<Result<(), ChangeError>>;

/// What the node tells the handler that has made a call.
#[derive(Debug)]
pub enum CallStep {
    /// The answer of the replica on this node to a write.
    Written(AppliedWrite),
    /// The same for a read.
    Read(ReadResult),
    /// The handler has to make this attempt, until the next step arrives.
    Attempt(Box<Attempt>, oneshot::Receiver<CallStep>),
    /// There is no answer.
    Ended(End<Box<Failure>>),
}

/// The handle of the node.
#[derive(Debug, Default)]
pub struct NodeHandle {
    /// It shares the inbox of `main`, which lasts as long as the node.
    pub inbox: Arc<Inbox>,
    view: watch::Sender<Arc<RangesView>>,
}

impl NodeHandle {
    /// Passes an input on.
    pub fn send(&self, input: NodeInput) {
        self.inbox.urgent(Urgent::Node(input));
    }

    /// Passes an input on, and waits for its reply. `None`: the node has stopped, or is overloaded.
    pub async fn ask<T>(&self, input: impl FnOnce(oneshot::Sender<T>) -> NodeInput) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.send(input(reply));
        answer.await.ok()
    }

    /// The cluster as the node saw it last. With ranges, that is at most one round of placement ago.
    #[must_use]
    pub fn view(&self) -> Arc<RangesView> {
        Arc::clone(&self.view.borrow())
    }

    /// For the event loop.
    pub fn publish(&self, view: RangesView) {
        self.view.send_replace(Arc::new(view));
    }
}
