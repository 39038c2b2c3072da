//! What handlers and peers ask of the node as a whole, and the view of the cluster that it publishes.

use crate::call::PendingCall;
use crate::inbox::{Inbox, Urgent};
use raftwerk_core::Time;
use raftwerk_node::node::{ChangeError, LockStep, Rerouting};
use raftwerk_wire::ranges::RangesView;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

/// An input for the node.
pub type NodeInput = raftwerk_node::node::Input<Caller>;

/// A task that waits for the node.
#[derive(Debug)]
pub enum Caller {
    /// For the result of a request.
    Call(Box<PendingCall>),
    /// For a range change.
    Ranges(ChangeReply),
    /// For a newer range map.
    Rerouting(oneshot::Sender<Option<Rerouting>>),
    /// For a lock.
    Lock(LockCaller),
    /// Until its input has taken effect.
    Done(oneshot::Sender<()>),
}

impl raftwerk_node::node::Caller for Caller {
    fn is_gone(&self, _: Time) -> bool {
        match self {
            Caller::Call(pending) => pending.reply.is_closed(),
            Caller::Ranges(reply) => reply.is_closed(),
            Caller::Rerouting(reply) => reply.is_closed(),
            Caller::Lock(handler) => handler.steps.is_closed(),
            Caller::Done(reply) => reply.is_closed(),
        }
    }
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
        let (reply, result) = oneshot::channel();
        self.send(input(reply));
        result.await.ok()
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
