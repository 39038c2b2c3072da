//! Typed read results, and the wire form of queries and their results.

use super::{Group, Kind, Origin, Served};
use crate::forwarding::{Operation, Reply};
use raftwerk_channels::call::Envelope;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::reply::{LeaseState, QueryResult, TimeToLive};
use raftwerk_channels::watches::Watcher;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Lease, OperationAnswer, RangeResult, Store, StoreError};
use raftwerk_net::problem::ApiError;
use raftwerk_node::watches::OpenWatchError;
use raftwerk_wire::lease::LeaseList;

/// The result type of some [`Query`].
pub trait FromResult: Send + Sized + 'static {
    fn from_result(result: QueryResult) -> Self;

    /// The memory to reserve before it is encoded.
    fn response_bytes(&self) -> usize {
        0
    }
}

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
    Kept(Option<Lease>),
    Lease(Option<LeaseState>) sized by lease_bytes,
    LeaseTime(TimeToLive),
    Leases(LeaseList),
    Watcher(Result<Watcher, OpenWatchError>),
    All(Box<Store>),
}

fn lease_bytes(lease: &Option<LeaseState>) -> usize {
    lease
        .as_ref()
        .map_or(0, |lease| crate::kv::json_bound(&lease.items))
}

impl Served<QueryResult> {
    pub fn typed<T: FromResult>(self) -> Served<T> {
        self.map(T::from_result)
    }
}

impl Group {
    /// The wire form of a query.
    pub(super) fn query_envelope(
        &self,
        origin: Origin,
        path: Option<ReadPath>,
        query: &Query,
    ) -> Result<Envelope, ApiError> {
        let operation = match *query {
            Query::Range(ref range) => Operation::Range {
                path,
                range: range.clone(),
                large: false,
            },
            Query::KeepAlive(id) => Operation::KeepAlive(id),
            Query::LeaseToChange(id) => Operation::LeaseToChange(id),
            Query::Lease(id) => Operation::Lease(id),
            Query::LeasesAfter(after) => Operation::LeasesAfter(after),
            Query::LeaseTime(id) => {
                let mut envelope = Envelope::default();
                envelope.message.lease = id;
                return Ok(envelope);
            }
            // These need a local replica, and it has left this node.
            Query::Barrier | Query::Watch { .. } | Query::All | Query::AllWithLog => {
                return Err(ApiError::stopping());
            }
        };
        Ok(self.envelope(origin, operation))
    }
}

/// Decodes another node's response to a query.
pub(super) fn decode(
    query: &Query,
    node: u64,
    reply: &Reply,
) -> Result<Served<QueryResult>, ApiError> {
    let served = |result| Served::remote(node, reply, result);
    Ok(match query {
        Query::KeepAlive(_) | Query::LeaseToChange(_) => {
            Served::from_json(Kind::Read, node, reply)?.map(QueryResult::Kept)
        }
        Query::LeasesAfter(_) => {
            Served::from_json(Kind::Read, node, reply)?.map(QueryResult::Leases)
        }
        Query::Lease(id) => served(QueryResult::Lease(lease_in(reply, *id)?)),
        Query::LeaseTime(_) => served(QueryResult::LeaseTime(TimeToLive {
            seconds: reply.seconds,
            has_copies: reply.has_copies,
        })),
        _ => served(QueryResult::Range(keys_in(reply)?)),
    })
}

/// The lease in the reply to [`Operation::Lease`], if it exists.
fn lease_in(reply: &Reply, id: i64) -> Result<Option<LeaseState>, ApiError> {
    let Some(seconds_left) = reply.seconds else {
        return Ok(None);
    };
    let seconds = reply.granted_seconds;
    Ok(Some(LeaseState {
        lease: Lease::new(id, seconds),
        seconds_left,
        items: keys_in(reply)?.map_err(|_| Kind::Read.unreadable())?.items,
    }))
}

/// The keys that another node has read.
fn keys_in(reply: &Reply) -> Result<Result<RangeResult, StoreError>, ApiError> {
    match Answer::decode(&reply.answer).map_err(|_| Kind::Read.unreadable())? {
        Answer::Refused(error) => Ok(Err(error)),
        Answer::Transaction { mut answers, .. } => match answers.pop() {
            Some(OperationAnswer::Range { found, .. }) => Ok(Ok(found)),
            _ => Err(Kind::Read.unreadable()),
        },
        _ => Err(Kind::Read.unreadable()),
    }
}
