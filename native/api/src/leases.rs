//! `/v1/leases`: grant, show, keep alive and end leases. A key that is put under a lease is removed
//! with it.

use super::group::Group;
use super::groups::Groups;
use super::kv::{fitting, json_bound, limit, of_session};
use super::txn::refused;
use super::{Answer, ApiCall, json, json_in, no_content, room, stamped};
use crate::limits::{JSON_BODY_BYTES, LIST_BYTES, LIST_MAX};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer as Stored, Command};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::lease::{LeaseDetails, LeaseTime, NewLease};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// `POST /v1/leases`.
pub async fn grant(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    groups
        .serve_named(&call, |group| grant_in(group, &call))
        .await
}

async fn grant_in(group: Arc<Group>, call: &ApiCall) -> Answer {
    let NewLease { seconds, id } = super::body::object(&call.body).map_err(|error| {
        let why = format!("invalid lease request: {error}. Example: {{\"seconds\":30}}");
        ApiError::new(ErrorKind::BadLease, why)
    })?;
    if id.is_some_and(|id| id < 1) {
        let why = "the lease ID must be positive; omit it to generate one";
        return Err(ApiError::new(ErrorKind::BadLease, why));
    }
    // A store derives IDs from its log index, so two ranges could not be merged later.
    let lease = id
        .or_else(|| group.range.is_some().then(random_id))
        .unwrap_or(0);
    let command = Command::GrantLease { lease, seconds };
    command.validate().map_err(|error| limit(&error))?;
    let command = raftwerk_kv::Request::from(command).encode();
    let applied = group.write(call.origin(), command.into()).await?;
    match applied.answer {
        Stored::LeaseGranted { lease, revision } => {
            let response = json(StatusCode::CREATED, &LeaseTime { lease, seconds });
            Ok(stamped(response, applied.leader, applied.term, revision))
        }
        Stored::Refused(error) => Err(refused(error)),
        other => Err(of_session(&other)),
    }
}

/// `POST /v1/leases/{id}`: keeps it alive.
pub async fn keep(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    ask_leader(&groups, &call, Query::KeepAlive(id(&call)?)).await
}

/// `GET /v1/leases/{id}`.
pub async fn show(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    ask_leader(&groups, &call, Query::Lease(id(&call)?)).await
}

/// `GET /v1/leases?after=`.
pub async fn list(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let query = call.parameters()?;
    let after = query.text("after")?.map(parse).transpose()?;
    ask_leader(&groups, &call, Query::LeasesAfter(after)).await
}

/// Only the leader counts the time of leases.
async fn ask_leader(groups: &Groups, call: &ApiCall, what: Query) -> Answer {
    let handle = |group| read(groups, group, call, what.clone());
    groups.serve_named(call, handle).await
}

async fn read(groups: &Groups, group: Arc<Group>, call: &ApiCall, what: Query) -> Answer {
    let group = match what {
        Query::KeepAlive(lease) => groups.serving_lease(&group, lease).await,
        _ => group,
    };
    let found = group.read_checked(call.origin(), Some(ReadPath::Leader), what);
    let found = found.await?;
    let response = match found.result {
        QueryResult::Kept(None) | QueryResult::Lease(None) => return Err(unknown()),
        QueryResult::Kept(Some(kept)) => {
            let (lease, seconds) = (kept.id, kept.seconds);
            if kept.copies.is_some()
                && !Box::pin(groups.renew_copies(&group, &call.caller, lease)).await?
            {
                return Err(unknown());
            }
            json(StatusCode::OK, &LeaseTime { lease, seconds })
        }
        QueryResult::Leases(list) => json(StatusCode::OK, &list),
        QueryResult::Lease(Some(state)) => {
            let first = &state.items[..state.items.len().min(LIST_MAX)];
            let part = room(json_bound(first)).await?;
            let items = fitting(first, &mut { LIST_BYTES });
            let details = LeaseDetails {
                lease: state.lease.id,
                seconds: state.seconds_left,
                granted_seconds: state.lease.seconds,
                more: items.len() < state.items.len(),
                items,
            };
            json_in(part, StatusCode::OK, &details)
        }
        _ => return Err(ApiError::wrong_result()),
    };
    Ok(stamped(response, found.node, found.term, found.revision))
}

/// `DELETE /v1/leases/{id}`.
pub async fn revoke(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    groups
        .serve_named(&call, |group| revoke_in(&groups, group, &call))
        .await
}

async fn revoke_in(groups: &Groups, group: Arc<Group>, call: &ApiCall) -> Answer {
    let (lease, caller) = (id(call)?, &call.caller);
    let group = groups.serving_lease(&group, lease).await;
    let leases = vec![lease];
    let command = Command::RevokeLeases { leases };
    group.check_command::<ApiError>(caller, &command).await?;
    let revoked = groups.revoke_lease(&group, call.origin(), lease).await?;
    Ok(no_content(revoked.ok_or_else(unknown)?.leader))
}

fn id(call: &ApiCall) -> Result<i64, ApiError> {
    parse(call.path().rsplit('/').next().unwrap_or_default())
}

/// A lease ID of 53 bits, which JavaScript represents exactly. On failure it is 0, and the store chooses.
pub(super) fn random_id() -> i64 {
    getrandom::u64().map_or(0, |bits| (bits >> 11).cast_signed())
}

/// The id of a lease.
pub(super) fn parse(text: &str) -> Result<i64, ApiError> {
    let id = text.parse();
    id.map_err(|_| ApiError::new(ErrorKind::BadLease, "the lease ID must be a number"))
}

fn unknown() -> ApiError {
    let why = "there is no such lease: it expired or was revoked, and its keys were deleted";
    ApiError::new(ErrorKind::UnknownLease, why)
}
