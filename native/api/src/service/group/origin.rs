//! The protocol-independent context of a request, and of its result.

use crate::forwarding::ForwardedResponse;
use crate::forwarding::errors::RequestKind;
use crate::limits::FORWARDED_QUEUE_WAIT;
use raftwerk_net::limits::QUEUE_WAIT;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_node::forward::RetryWindow;
use raftwerk_node::freshness::LeaseTicket;
use raftwerk_wire::ids::NodeId;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::Instant;

/// The caller, deadline and routing context of a request.
#[derive(Clone, Copy)]
pub struct RequestContext<'a> {
    pub caller: &'a Caller,
    /// Another node has forwarded the request, so this one must not.
    pub forwarded: bool,
    /// The client selected the group. Otherwise it was routed by key, with a map that may be outdated.
    pub has_explicit_range: bool,
    /// The request is a write with a session and a sequence number.
    pub has_session: bool,
    /// The revision of the settings (users and roles) that authenticated the caller, if they may be
    /// outdated. `None` once they are known to be current.
    pub unconfirmed_settings: Option<u64>,
    /// Set for a change by an anonymous caller, which is allowed only while authentication is
    /// disabled. The node has a counter that rises when authentication is enabled, and this is its
    /// value when the caller was checked. If the counter rises while the change waits in a queue,
    /// the node rejects the change.
    pub auth_epoch: Option<u64>,
    /// Users and roles are stored in `main`, so a read in another group is normally followed by a
    /// read of `main` that updates them. This skips that read, because another step of the request
    /// makes it.
    pub skips_settings_sync: bool,
    /// The request returns none of the data that it reads, so a diverged replica may serve it.
    pub returns_no_data: bool,
    /// The leases that the request changes. The leader checks that the caller may write their keys.
    pub leases: &'a [i64],
    /// Set if the request changes a lease that may have copies in several groups. Their leaders use
    /// the ticket to fail the request if another user changes the lease concurrently, which could
    /// invalidate this request's permission check.
    pub ticket: Option<&'a LeaseTicket>,
    /// The client's deadline, if it sent one.
    pub deadline: Option<Instant>,
    pub retry_window: RetryWindow,
}

impl RequestContext<'static> {
    /// This node itself, which has all permissions.
    pub const NODE: RequestContext<'static> = RequestContext {
        caller: &Caller::Supervisor,
        forwarded: false,
        // The node chooses the group of its own requests, so they are not routed by key.
        has_explicit_range: true,
        has_session: false,
        unconfirmed_settings: None,
        auth_epoch: None,
        skips_settings_sync: false,
        returns_no_data: false,
        leases: &[],
        ticket: None,
        deadline: None,
        retry_window: RetryWindow::Short,
    };
}

impl RequestContext<'_> {
    /// The context of a step that the node takes for this request with its own permissions. The step
    /// waits for a leader as long as the request would.
    pub(super) fn as_node(&self) -> RequestContext<'static> {
        RequestContext {
            deadline: self.deadline,
            retry_window: self.retry_window,
            ..RequestContext::NODE
        }
    }

    /// How long the request may wait in a queue before it is rejected as overloaded.
    pub(super) fn queue_timeout(self) -> Duration {
        match self.deadline {
            _ if self.forwarded => FORWARDED_QUEUE_WAIT,
            // Wait beyond the client's deadline on purpose. The client then gets a deadline error,
            // not "overloaded".
            Some(deadline) => deadline - Instant::now() + QUEUE_WAIT,
            None => QUEUE_WAIT,
        }
    }
}

/// A result, with the state of the node that served it.
pub struct Served<T> {
    pub result: T,
    pub node: NodeId,
    pub term: u64,
    pub revision: u64,
    /// For a stale read, an upper bound on its age in milliseconds, if one is known.
    pub age_ms: Option<u64>,
}

impl<T> Served<T> {
    /// A result from another node's response.
    pub fn remote(node: NodeId, reply: &ForwardedResponse, result: T) -> Served<T> {
        Served {
            result,
            node,
            term: reply.term,
            revision: reply.revision,
            age_ms: reply.age_ms,
        }
    }

    pub fn from_json(
        kind: RequestKind,
        node: NodeId,
        reply: &ForwardedResponse,
    ) -> Result<Served<T>, ApiError>
    where
        T: DeserializeOwned,
    {
        let result = serde_json::from_slice(&reply.result).map_err(|_| kind.unreadable())?;
        Ok(Served::remote(node, reply, result))
    }

    /// The response that carries this encoded result to another node.
    pub fn reply(&self, result: Vec<u8>) -> ForwardedResponse {
        ForwardedResponse {
            result: result.into(),
            term: self.term,
            revision: self.revision,
            age_ms: self.age_ms,
            ..ForwardedResponse::default()
        }
    }

    /// Separates the result from its metadata.
    pub fn split(self) -> (T, Served<()>) {
        let metadata = self.with(());
        (self.result, metadata)
    }

    /// The same metadata with another result.
    pub fn with<U>(&self, result: U) -> Served<U> {
        Served {
            result,
            node: self.node,
            term: self.term,
            revision: self.revision,
            age_ms: self.age_ms,
        }
    }

    pub fn map<U>(self, transform: impl FnOnce(T) -> U) -> Served<U> {
        let (result, metadata) = self.split();
        metadata.with(transform(result))
    }
}
