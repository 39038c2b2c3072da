//! The arguments of [`GroupRouter::submit`]: a client and an operation.

use crate::auth::login::Credentials;
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, Scope};
use futures_util::future::BoxFuture;
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use std::net::IpAddr;
use std::sync::Arc;

/// The sender of a request, in any protocol.
pub(crate) trait Requester: Sync {
    /// The caller's identity and deadline.
    fn origin(&self) -> RequestContext<'_>;

    /// How the request selects its group.
    fn scope(&self) -> Scope<'_>;

    /// Used to authenticate again if the caller was identified by outdated settings.
    fn credentials(&self) -> Credentials;

    /// The address that the request came from.
    fn address(&self) -> Option<IpAddr>;
}

/// This node itself, which has all permissions.
pub(crate) struct Internal<'a>(pub Scope<'a>);

impl Requester for Internal<'_> {
    fn origin(&self) -> RequestContext<'_> {
        RequestContext::NODE
    }

    fn scope(&self) -> Scope<'_> {
        self.0
    }

    fn credentials(&self) -> Credentials {
        Credentials::None
    }

    fn address(&self) -> Option<IpAddr> {
        None
    }
}

/// How an operation verifies that the caller was identified by current users and roles. Those are
/// stored in the Raft group `main`, and this node's copy may be outdated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// A linearizable read of `main` updates the copy before the operation runs.
    Before,
    /// The operation is itself a linearizable read. If it runs in `main`, it also updates the copy.
    /// If it runs in a range's group, a read of `main` follows.
    ByRead,
    /// The operation is a write, which the leader of `main` rejects if the copy was outdated. The
    /// leader of a range cannot tell, so in a range this acts like [`Confirmation::Before`].
    ByCommit,
    /// The operation is a stale read. In `main` it must work without a leader, so it trusts the
    /// copy. In a range, this acts like [`Confirmation::Before`].
    Never,
}

/// Where and for whom an operation runs.
pub(crate) struct Context<'a> {
    pub groups: &'a GroupRouter,
    pub group: &'a Arc<GroupHandle>,
    pub origin: RequestContext<'a>,
}

/// A parsed request.
pub(crate) trait Operation: Sync + Sized {
    type Reply: Send;

    /// The keys by which the operation is routed. Without any, it starts in the selected group or
    /// in `main`.
    fn keys(&self) -> Vec<Keys> {
        Vec::new()
    }

    /// Whether it runs in `main`, whichever group the client has selected.
    fn is_cluster_wide(&self) -> bool {
        false
    }

    fn confirmation(&self) -> Confirmation {
        Confirmation::Before
    }

    /// Authorizes and executes the operation. This may be called several times for one request: the
    /// service retries if the error shows that the range map, the chosen replica, or the users and
    /// roles may have been outdated.
    fn execute(
        &self,
        cx: &Context<'_>,
    ) -> impl Future<Output = Result<Self::Reply, ApiError>> + Send;

    /// The memory to reserve before the handler encodes a reply. The reservation can fail, so a
    /// write that has already executed must return 0.
    fn response_bytes(_reply: &Self::Reply) -> usize {
        0
    }

    /// The size of the keys and values that it has put.
    fn written_bytes(&self, _reply: &Self::Reply) -> usize {
        0
    }
}

/// An operation with its type erased, so that the request path is compiled once.
pub(super) trait AnyOperation: Send {
    fn keys(&self) -> Vec<Keys>;
    fn is_cluster_wide(&self) -> bool;
    fn confirmation(&self) -> Confirmation;
    /// Stores the reply, and returns [`Operation::response_bytes`].
    fn execute<'a>(&'a mut self, cx: &'a Context<'a>) -> BoxFuture<'a, Result<usize, ApiError>>;
    fn written_bytes(&self) -> usize;
}

/// An operation, and the slot that receives its reply.
struct WithReply<'a, O, R> {
    operation: &'a O,
    reply: Option<R>,
}

impl<O: Operation> AnyOperation for WithReply<'_, O, O::Reply> {
    fn keys(&self) -> Vec<Keys> {
        self.operation.keys()
    }

    fn is_cluster_wide(&self) -> bool {
        self.operation.is_cluster_wide()
    }

    fn confirmation(&self) -> Confirmation {
        self.operation.confirmation()
    }

    fn execute<'a>(&'a mut self, cx: &'a Context<'a>) -> BoxFuture<'a, Result<usize, ApiError>> {
        Box::pin(async move {
            let reply = self.operation.execute(cx).await?;
            Ok(O::response_bytes(self.reply.insert(reply)))
        })
    }

    fn written_bytes(&self) -> usize {
        self.reply
            .as_ref()
            .map_or(0, |reply| self.operation.written_bytes(reply))
    }
}

impl GroupRouter {
    /// Executes an operation for a client. Returns the group that served it, and the reply.
    pub async fn request<O: Operation>(
        &self,
        client: &dyn Requester,
        operation: &O,
    ) -> Result<(Arc<GroupHandle>, O::Reply), ApiError> {
        let mut slot = WithReply {
            operation,
            reply: None::<O::Reply>,
        };
        let group = self.submit(client, &mut slot).await?;
        Ok((
            group,
            slot.reply.expect("a successful operation has a reply"),
        ))
    }
}
