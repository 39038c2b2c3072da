//! Typed read results, and the wire form of queries and their results.

use super::{GroupHandle, RequestContext, Served};
use crate::forwarding::ForwardedResponse;
use crate::forwarding::errors::RequestKind;
use crate::service::json_bound;
use crate::service::messages::ForwardedOperation;
use raftwerk_channels::call::Envelope;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::inbox::reply::{LeaseState, QueryResult, TimeToLive};
use raftwerk_channels::watches::Watcher;
use raftwerk_core::ReadPath;
use raftwerk_kv::{
    CommandResult, Compacted, Lease, OperationResult, RangeResult, Store, StoreError,
};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::lease::LeaseList;

/// The result type of some [`ReadQuery`].
pub trait FromResult: Send + Sized + 'static {
    fn from_result(result: QueryResult) -> Self;

    /// The memory to reserve before it is encoded.
    fn response_bytes(&self) -> usize {
        0
    }
}

/// Implements [`FromResult`] for the type that each variant of [`QueryResult`] holds. `sized by`
/// names the function that estimates the memory for the response.
macro_rules! from_result {
    ($($variant:ident($type:ty) $(sized by $bytes:ident)?,)*) => {$(
        impl FromResult for $type {
            fn from_result(result: QueryResult) -> Self {
                match result {
                    QueryResult::$variant(value) => value,
                    _ => unreachable!("a result matches its query"),
                }
            }

            $(fn response_bytes(&self) -> usize {
                $bytes(self)
            })?
        }
    )*};
}

from_result! {
    Range(Result<RangeResult, StoreError>),
    LeaseGrant(Option<Lease>),
    Lease(Option<LeaseState>) sized by lease_bytes,
    LeaseTime(TimeToLive),
    Leases(LeaseList),
    Watcher(Result<Watcher, Compacted>),
    All(Box<Store>),
}

fn lease_bytes(lease: &Option<LeaseState>) -> usize {
    lease.as_ref().map_or(0, |lease| json_bound(&lease.items))
}

impl Served<QueryResult> {
    pub fn typed<T: FromResult>(self) -> Served<T> {
        self.map(T::from_result)
    }
}

impl GroupHandle {
    /// The message that forwards `query` to another node.
    pub(super) fn query_envelope(
        &self,
        origin: RequestContext,
        path: Option<ReadPath>,
        query: &ReadQuery,
    ) -> Result<Envelope, ApiError> {
        let operation = match *query {
            ReadQuery::Range(ref range) => ForwardedOperation::Range {
                path,
                range: range.clone(),
                large: false,
            },
            ReadQuery::KeepAlive(id) => ForwardedOperation::KeepAlive(id),
            ReadQuery::LeaseToChange(id) => ForwardedOperation::LeaseToChange(id),
            ReadQuery::Lease(id) => ForwardedOperation::Lease(id),
            ReadQuery::LeasesAfter(after) => ForwardedOperation::LeasesAfter(after),
            ReadQuery::LeaseTime(id) => {
                // A TTL lookup is frequent, so it has its own field instead of a JSON operation.
                let mut envelope = Envelope::default();
                envelope.message.lease = id;
                return Ok(envelope);
            }
            // These queries cannot be forwarded. They get here only if the local replica has just
            // left this node.
            ReadQuery::Barrier
            | ReadQuery::Watch { .. }
            | ReadQuery::All
            | ReadQuery::AllWithLog => {
                return Err(ApiError::stopping());
            }
        };
        Ok(self.envelope(origin, operation))
    }
}

/// Decodes another node's response to a query.
pub(super) fn decode(
    query: &ReadQuery,
    node: NodeId,
    reply: &ForwardedResponse,
) -> Result<Served<QueryResult>, ApiError> {
    let served = |result| Served::remote(node, reply, result);
    Ok(match query {
        ReadQuery::KeepAlive(_) | ReadQuery::LeaseToChange(_) => {
            Served::from_json(RequestKind::Read, node, reply)?.map(QueryResult::LeaseGrant)
        }
        ReadQuery::LeasesAfter(_) => {
            Served::from_json(RequestKind::Read, node, reply)?.map(QueryResult::Leases)
        }
        ReadQuery::Lease(id) => served(QueryResult::Lease(lease_in(reply, *id)?)),
        ReadQuery::LeaseTime(_) => served(QueryResult::LeaseTime(TimeToLive {
            seconds: reply.seconds,
            has_copies: reply.has_copies,
        })),
        _ => served(QueryResult::Range(keys_in(reply)?)),
    })
}

/// The lease in the reply to [`ForwardedOperation::Lease`], if it exists.
fn lease_in(reply: &ForwardedResponse, id: i64) -> Result<Option<LeaseState>, ApiError> {
    let Some(seconds_left) = reply.seconds else {
        return Ok(None);
    };
    let seconds = reply.granted_seconds;
    Ok(Some(LeaseState {
        lease: Lease::new(id, seconds),
        seconds_left,
        items: keys_in(reply)?
            .map_err(|_| RequestKind::Read.unreadable())?
            .items,
    }))
}

/// The keys that another node has read.
fn keys_in(reply: &ForwardedResponse) -> Result<Result<RangeResult, StoreError>, ApiError> {
    match CommandResult::decode(&reply.result).map_err(|_| RequestKind::Read.unreadable())? {
        CommandResult::Rejected(error) => Ok(Err(error)),
        CommandResult::Transaction { mut results, .. } => match results.pop() {
            Some(OperationResult::Range { found, .. }) => Ok(Ok(found)),
            _ => Err(RequestKind::Read.unreadable()),
        },
        _ => Err(RequestKind::Read.unreadable()),
    }
}
