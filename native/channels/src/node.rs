//! Node-wide requests from handlers and peers, and the node's published view of the cluster.

use crate::call::PendingCall;
use crate::inbox::{Inbox, PriorityEvent};
use raftwerk_core::Time;
use raftwerk_node::node::{ChangeError, LockStep, Rerouting};
use raftwerk_wire::ranges::RangesView;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

/// An input for the node.
pub type NodeInput = raftwerk_node::node::Input<ReplyChannel>;

/// A task that is waiting for the node, and the channel that wakes it.
#[derive(Debug)]
pub enum ReplyChannel {
    /// Waits for a request's result.
    Call(Box<PendingCall>),
    /// Waits for a change to the ranges (the Raft groups that share the key space).
    Ranges(ChangeReply),
    /// Waits for a newer map of keys to ranges, in order to route its request again.
    Rerouting(oneshot::Sender<Option<Rerouting>>),
    /// Waits for a lock.
    Lock(LockCaller),
    /// Waits until its input has taken effect.
    Done(oneshot::Sender<()>),
}

impl raftwerk_node::node::Caller for ReplyChannel {
    fn is_abandoned(&self, _: Time) -> bool {
        match self {
            ReplyChannel::Call(pending) => pending.reply.is_closed(),
            ReplyChannel::Ranges(reply) => reply.is_closed(),
            ReplyChannel::Rerouting(reply) => reply.is_closed(),
            ReplyChannel::Lock(handler) => handler.steps.is_closed(),
            ReplyChannel::Done(reply) => reply.is_closed(),
        }
    }
}

/// The handler of a lock request.
#[derive(Debug)]
pub struct LockCaller {
    /// Tells the handler what to do next, such as to read or write the lock's key. The channel is
    /// unbounded, but apart from `LockStep::Waiting` it holds at most one step at a time.
    pub steps: mpsc::UnboundedSender<LockStep>,
    /// Counts toward the limit on lock requests, until the lock is granted or the request's key is
    /// removed from the lock's queue.
    pub _permit: OwnedSemaphorePermit,
}

/// Carries the outcome of a range change.
pub type ChangeReply = oneshot::Sender<Result<(), ChangeError>>;

/// Lets any task send inputs to the node's event loop, and read the view of the ranges that the
/// loop publishes.
#[derive(Debug, Default)]
pub struct NodeHandle {
    /// The inbox of the Raft group `main`. That group lives as long as the node, so its inbox also
    /// receives the node-wide inputs.
    pub inbox: Arc<Inbox>,
    view: watch::Sender<Arc<RangesView>>,
}

impl NodeHandle {
    /// Sends an input to the node.
    pub fn send(&self, input: NodeInput) {
        self.inbox.push_event(PriorityEvent::Node(input));
    }

    /// Sends an input and waits for the reply. Returns `None` if the node has stopped or is
    /// overloaded.
    pub async fn request<T>(
        &self,
        input: impl FnOnce(oneshot::Sender<T>) -> NodeInput,
    ) -> Option<T> {
        let (reply, result) = oneshot::channel();
        self.send(input(reply));
        result.await.ok()
    }

    /// The view of the cluster that the event loop last published. If the keys are split into
    /// ranges, the node refreshes this view periodically, so it may lag by one refresh interval.
    #[must_use]
    pub fn view(&self) -> Arc<RangesView> {
        Arc::clone(&self.view.borrow())
    }

    /// Publishes a new view. Called by the event loop.
    pub fn publish(&self, view: RangesView) {
        self.view.send_replace(Arc::new(view));
    }
}
