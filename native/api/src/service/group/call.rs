//! Hands a request to the node, which routes, forwards and retries it. This is the only way into a
//! replica, for requests from clients and from peers alike.

use super::{GroupHandle, RequestContext, Served};
use crate::forwarding::ForwardedRequest;
use crate::forwarding::errors::{RequestKind, rejection_error};
use crate::service::members;
use crate::service::messages::{ForwardedHead, ForwardedOperation};
use raftwerk_channels::call::{Completion, Envelope, Submission};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::{ReadPath, Refusal, Span};
use raftwerk_net::budget::Reservation;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::{Effect, Executor, RequestError};
use raftwerk_node::node::{AttemptError, Call, LocalReplicaPolicy};
use raftwerk_node::{AdminOutcome, AdminRequest, AdminResult, ReadSubject, ReplicaRequest};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use tokio::time::timeout;

impl GroupHandle {
    /// Wraps a request in a [`Call`], which tells the node where the request may run, how it is
    /// retried, and what to check before it runs.
    pub(super) fn prepare(&self, origin: RequestContext, request: ReplicaRequest) -> Call {
        let mut call = Call::new(self.number(), request, origin.retry_window);
        // Choose who executes the request. At this point, `Local` stands for a read that any
        // replica can serve. That read stays on this node if it has a replica, and otherwise goes
        // to a remote replica (`Any`). A request that was already forwarded is never forwarded
        // again: unless it is such a local read, it runs only if this node leads (`LocalLeader`).
        call.policy.executor = match call.policy.executor {
            Executor::Local if self.has_local_replica() => Executor::Local,
            _ if origin.forwarded => Executor::LocalLeader,
            Executor::Local => Executor::Any,
            leader => leader,
        };
        if let ReplicaRequest::Write(_) = call.request {
            call.settings = origin.unconfirmed_settings;
            // The node may hold the write back during a backup, or behind other large writes.
            call.is_throttled = true;
            call.quota_bytes = self.node.quota_bytes;
            call.is_anonymous = origin.caller.is_anonymous();
            if origin.has_session {
                // The session filters out duplicates, so the node may retry the write safely.
                call.policy.effect = Effect::Idempotent;
            }
        }
        if let ReplicaRequest::Write(_)
        | ReplicaRequest::Admin(_)
        | ReplicaRequest::Read {
            subject: ReadSubject::Renewal(_),
            ..
        } = call.request
        {
            // Lets the node reject an anonymous change if authentication becomes enabled while the
            // change waits in a queue.
            call.auth_epoch = origin.auth_epoch;
        }
        // If the request changes leases, the leader must check that the caller may write their
        // keys. Only the steps that run at the leader carry that condition (the guard). The
        // request's other reads, such as those of the settings, use the local replica.
        if !origin.leases.is_empty()
            && let ReplicaRequest::Write(_)
            | ReplicaRequest::Read {
                path: Some(ReadPath::Leader),
                ..
            }
            | ReplicaRequest::Read {
                subject: ReadSubject::Renewal(_),
                ..
            } = call.request
        {
            call.guard = Some(Arc::new(self.lease_guard(origin)));
        }
        // Pin the call to the replica of this handle. While the call waits, a recovery may replace
        // that replica with an empty one, which would report existing keys as absent.
        call.replica = self
            .replica
            .as_ref()
            .map_or(LocalReplicaPolicy::None, |replica| {
                LocalReplicaPolicy::Only(replica.id)
            });
        call.queue_for = Span(origin.queue_timeout().as_micros() as u64);
        call
    }

    /// Submits a call to the event loop, and waits for its final result.
    ///
    /// `query` says what a read returns. `envelope` is the message to send if the call is forwarded
    /// to another node. `memory` is a reservation that is handed over with the call.
    // Not an `async fn`, whose future would keep a copy of each argument.
    pub(super) fn call(
        &self,
        origin: RequestContext,
        call: Call,
        query: ReadQuery,
        envelope: Option<Envelope>,
        memory: Reservation,
    ) -> impl Future<Output = Result<Completion, ApiError>> + use<'_> {
        let kind = RequestKind::of(&call.request);
        let envelope = envelope.map(Arc::new);
        let forwarded = origin.forwarded;
        let queue_timeout = origin.queue_timeout();
        // A cluster that has yielded to an older one may hold writes that exist nowhere else.
        let is_last_backup = matches!(query, ReadQuery::AllWithLog)
            && self.node.peers.records.admission().has_yielded();
        let (mut submission, result) = Submission::new(call);
        let pending = &mut submission.pending;
        pending.query = query;
        pending.memory = memory;
        pending.envelope = envelope.as_ref().map_or_default(Arc::downgrade);
        async move {
            // The event loop has only a weak reference to the envelope, so dropping this future
            // stops any forwarding.
            let _envelope = envelope;
            let inbox = &self.node.handle.inbox;
            if !is_last_backup {
                self.node.check_admitted(forwarded)?;
            }
            // A full inbox hands the submission back. Then wait for space, up to the timeout.
            if let Some(waiting) = inbox.try_request(submission) {
                // A stream is not polled while its client pauses, and would hold up the queue. So a
                // task waits, which the set aborts if the call is cancelled.
                let inbox = Arc::clone(inbox);
                let enqueue = async move { inbox.request_when_ready(*waiting).await };
                let mut task = tokio::task::JoinSet::new();
                task.spawn(timeout(queue_timeout, enqueue));
                let queued = task.join_next().await.and_then(Result::ok);
                queued
                    .ok_or_else(ApiError::stopping)?
                    .map_err(|_| rejection_error(Refusal::Overloaded))?
                    .map_err(|_| ApiError::stopping())?;
            }
            // If the event loop stops without a reply, the request may have been executed.
            let stopped = |_| {
                let error = AttemptError::Stopped(/* was_submitted */ true);
                Err(RequestError::Failed(Box::new(error)))
            };
            result.await.unwrap_or_else(stopped).map_err(|cause| {
                let error = self.explain(kind, cause);
                // Only the client's node appends advice on an unavailable range to the message, so
                // that the advice appears once.
                if forwarded {
                    error
                } else {
                    self.with_advice(error)
                }
            })
        }
    }

    /// Builds the message that forwards `operation` to another node. It includes the caller, so
    /// that the receiver can check permissions.
    pub fn envelope(&self, origin: RequestContext, operation: ForwardedOperation) -> Envelope {
        let traffic_class = operation.traffic_class();
        let settings = &self.node.local_settings;
        let auth_settings = settings.may_require_auth().then(|| settings.get());
        let head = ForwardedHead {
            caller: origin.caller.clone(),
            valid_until: origin.caller.valid_until(),
            // The receiver first catches up with the users and roles of this revision.
            settings: auth_settings.map(|settings| settings.revision),
            names_range: origin.has_explicit_range,
            ticket: origin.ticket.cloned(),
            operation,
        };
        Envelope {
            traffic_class,
            is_large: false.into(),
            head: Some(Box::new(head)),
            message: ForwardedRequest {
                // If set, the receiver verifies that the users and roles that identified the caller
                // are still current.
                settings: origin.unconfirmed_settings,
                ..ForwardedRequest::default()
            },
        }
    }

    /// Changes the membership or transfers leadership.
    ///
    /// If this node leads, it executes `request` and builds the response with `describe`. Otherwise
    /// it forwards `operation`, which is the same request in the form that nodes exchange.
    pub async fn administer<T: DeserializeOwned>(
        &self,
        origin: RequestContext<'_>,
        request: AdminRequest,
        operation: &ForwardedOperation,
        describe: impl FnOnce(&GroupHandle, AdminResult) -> Result<T, ApiError>,
    ) -> Result<Served<T>, ApiError> {
        let attempt = |auth_epoch: Option<u64>| {
            let origin = RequestContext {
                auth_epoch,
                ..origin
            };
            let mut call = self.prepare(origin, ReplicaRequest::Admin(request.clone()));
            call.force = matches!(operation, ForwardedOperation::Change(change) if change.force);
            let envelope = Some(self.envelope(origin, operation.clone()));
            // The request reads nothing, so it passes the empty query, `Barrier`.
            self.call(
                origin,
                call,
                ReadQuery::Barrier,
                envelope,
                Reservation::default(),
            )
        };
        match self.with_anonymous_check(origin, attempt).await? {
            Completion::Admin(AdminOutcome::Completed(result)) => Ok(Served {
                node: self.node.id,
                term: result.term,
                // The store is not involved, so there is no revision to report.
                revision: 0,
                age_ms: None,
                result: describe(self, result)?,
            }),
            Completion::Admin(AdminOutcome::Invalid(error)) => Err(members::rejection_error(error)),
            Completion::Forwarded(node, reply) => {
                Served::from_json(RequestKind::Change, node, &reply)
            }
            _ => unreachable!("a reply matches its request"),
        }
    }
}
