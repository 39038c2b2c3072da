//! `/v1/leases`: grants, inspects, renews and revokes leases. A key is deleted when its lease ends.

use super::audit::Audit;
use super::call::HttpCall;
use super::kv::{session_error, take_fitting, validation_error};
use super::response::{HttpResult, no_content, with_range_header, with_revision_headers};
use crate::auth::audit::Action;
use crate::auth::lease_token::LeaseToken;
use crate::encoding::json::{json, json_of};
use crate::limits::{JSON_BODY_BYTES, LIST_BYTES, LIST_MAX};
use crate::service::errors::rejected;
use crate::service::group::{RequestContext, pre_write_error};
use crate::service::groups::GroupRouter;
use crate::service::{Lookup, RenewLease, RevokeLease, Write, json_bound, random_id};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, StatusCode};
use futures_util::future::join_all;
use raftwerk_kv::{Command, CommandResult as Stored, Detail, Lease};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{HEADER_LEASE_TOKEN, Problem};
use raftwerk_wire::lease::{LeaseDetails, LeaseTime, NewLease, parse_id};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use std::sync::Arc;

/// Lua prints numbers with 14 significant digits, so assigned IDs stay below this.
const ASSIGNED_ID_LIMIT: i64 = 10_i64.pow(14);

/// `POST /v1/leases`.
pub async fn grant(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let NewLease { seconds, id } = super::body::object(&call.body).map_err(|error| {
        let message = format!("invalid lease request: {error}. Example: {{\"seconds\":30}}");
        ApiError::new(ErrorKind::BadLease, message)
    })?;
    if id.is_some_and(|id| id < 1) {
        let message = "the lease ID must be positive; omit it to generate one";
        return Err(ApiError::new(ErrorKind::BadLease, message));
    }
    // With consecutive IDs, one that is misread as hexadecimal would often name another lease. They
    // would also collide when two ranges are merged.
    let lease = id.unwrap_or_else(|| random_id() % ASSIGNED_ID_LIMIT);
    // Only a random ID never recurs, so only its token may do more than renew the lease.
    // `random_id` returns 0 if it fails.
    let token_scope_for = if id.is_none() && lease != 0 {
        LeaseToken::Holder
    } else {
        LeaseToken::Renewal
    };
    let command = Command::GrantLease { lease, seconds };
    command
        .validate()
        .map_err(|error| validation_error(&error))?;
    let write = Write::new(command, Detail::Unbounded);
    let (group, applied) = groups.request(&call, &write).await?;
    match applied.result {
        Stored::LeaseGranted { lease, revision } => {
            let time = LeaseTime {
                lease,
                seconds,
                range: None,
            };
            let response = with_token(
                &groups,
                &call,
                StatusCode::CREATED,
                time,
                token_scope_for(lease),
            );
            with_range_header(
                &group,
                Ok(with_revision_headers(
                    response,
                    applied.leader,
                    applied.term,
                    revision,
                )),
            )
        }
        Stored::Rejected(error) => Err(rejected(error)),
        other => Err(session_error(&other)),
    }
}

/// `POST /v1/leases/{id}`: renews a lease.
pub async fn renew(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let lease = id(&call)?;
    let (group, found) = groups.request(&call, &RenewLease(lease)).await?;
    let Some(Lease { seconds, .. }) = found.result else {
        return Err(missing_lease(&groups, &call, lease).await);
    };
    // A client that renews with a lease token gets a new token with the same scope.
    let token_scope = call.lease_token.unwrap_or(LeaseToken::Renewal(lease));
    let time = LeaseTime {
        lease,
        seconds,
        range: None,
    };
    let response = with_token(&groups, &call, StatusCode::OK, time, token_scope);
    with_range_header(
        &group,
        Ok(with_revision_headers(
            response,
            found.node,
            found.term,
            found.revision,
        )),
    )
}

/// `GET /v1/leases/{id}`.
pub async fn show(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let lease = id(&call)?;
    let (group, found) = groups.request(&call, &Lookup::lease(lease)).await?;
    let Some(state) = found.result else {
        return Err(missing_lease(&groups, &call, lease).await);
    };
    let shared_with = groups.linked_ranges(&group, state.lease.id).await?;
    let response = json_of(json_bound(&state.items), move || {
        let first = &state.items[..state.items.len().min(LIST_MAX)];
        let mut bytes_left = LIST_BYTES;
        let items = take_fitting(first, &mut bytes_left);
        LeaseDetails {
            lease: state.lease.id,
            seconds: state.seconds_left,
            granted_seconds: state.lease.seconds,
            more: items.len() < state.items.len(),
            items,
            shared_with,
        }
    });
    let response = response.await?;
    with_range_header(
        &group,
        Ok(with_revision_headers(
            response,
            found.node,
            found.term,
            found.revision,
        )),
    )
}

/// `GET /v1/leases?after=`.
pub async fn list(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let query = call.parameters()?;
    let after = query.text("after")?.map(parse).transpose()?;
    let lookup = Lookup::leases(after);
    let (group, mut found) = groups.request(&call, &lookup).await?;
    if !call.names_range() {
        for range in &groups.latest_names().await?[1..] {
            let mut page = groups
                .request(&call.selecting(range), &lookup)
                .await?
                .1
                .result;
            for entry in &mut page.leases {
                entry.range = Some(range.clone());
            }
            found.result.merge(page, LIST_MAX);
        }
    }
    let response = json(StatusCode::OK, &found.result);
    with_range_header(
        &group,
        Ok(with_revision_headers(
            response,
            found.node,
            found.term,
            found.revision,
        )),
    )
}

/// `DELETE /v1/leases/{id}`.
pub async fn revoke(
    State(groups): State<Arc<GroupRouter>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let revoke = RevokeLease(id(&call)?);
    if let Some(entry) = &audit {
        entry.set_actions(vec![Action::revoke_lease(revoke.0)]);
    }
    let (group, revoked) = groups.request(&call, &revoke).await?;
    let Some(revoked) = revoked else {
        return Err(missing_lease(&groups, &call, revoke.0).await);
    };
    if let Some(entry) = &audit {
        entry.set_revision(revoked.revision);
    }
    with_range_header(&group, Ok(no_content(revoked.leader)))
}

/// The response to a grant or renewal. With authentication, it carries a token that can keep the
/// lease alive even after the user's password has changed.
fn with_token(
    groups: &GroupRouter,
    call: &HttpCall,
    status: StatusCode,
    lease: LeaseTime,
    token_scope: LeaseToken,
) -> Response<Body> {
    let mut response = json(status, &lease);
    let access = &groups.node.settings().access;
    if let Some(token) =
        groups
            .users
            .logins
            .lease_token(access, &call.caller, token_scope, lease.seconds)
    {
        let token = HeaderValue::try_from(token).expect("a token is a valid header value");
        response.headers_mut().insert(HEADER_LEASE_TOKEN, token);
    }
    response
}

fn id(call: &HttpCall) -> Result<i64, ApiError> {
    parse(call.path().rsplit('/').next().unwrap_or_default())
}

/// Parses a lease ID.
pub(crate) fn parse(text: &str) -> Result<i64, ApiError> {
    parse_id(text).map_err(|err| ApiError::new(ErrorKind::BadLease, err.to_string()))
}

/// The error for a lease that the request's group lacks. If the client has selected none, a range may
/// have the lease. The request is not repeated there, because a chosen ID can name unrelated leases.
async fn missing_lease(groups: &GroupRouter, call: &HttpCall, lease: i64) -> ApiError {
    if call.names_range() {
        if groups.node.settings().ranges.ranges.is_empty() {
            return unknown_lease();
        }
        let message = "the selected range has no such lease. If it had, the lease expired or was \
                       revoked, and its keys were deleted";
        return ApiError::new(ErrorKind::UnknownLease, message);
    }
    let names = match groups.latest_names().await {
        Ok(names) if names == [MAIN] => return unknown_lease(),
        Ok(names) => names,
        Err(error) => return pre_write_error(error),
    };
    let has_lease = async |name: &String| {
        let group = groups.named(name.as_bytes(), /* forwarded */ false).await?;
        Ok(group
            .lease_time(RequestContext::NODE, lease)
            .await?
            .seconds
            .is_some())
    };
    let mut holders = Vec::new();
    let mut error = unknown_lease();
    for (name, result) in names
        .iter()
        .zip(join_all(names.iter().map(has_lease)).await)
    {
        match result.map_err(pre_write_error) {
            // A shared lease has ended, and its copies are about to be deleted.
            Ok(true) if name == MAIN => return unknown_lease(),
            Ok(true) => holders.push(name.as_str()),
            Ok(false) => {}
            Err(cause) => {
                let message = format!(
                    "lease {lease} was not found, but range {name} could not be searched. If it is a \
                     lease of main, select that with --range main or the Raftwerk-Range header. \
                     The range's error: {}",
                    cause.problem().detail
                );
                error = ApiError::new(ErrorKind::NoLeader, message);
            }
        }
    }
    let Some(range) = holders.first() else {
        return error;
    };
    let message = format!(
        "main has no lease {lease}, but that ID exists in range {}. Nothing was done; select it with \
         --range {range} or the Raftwerk-Range header",
        holders.join(" and in range ")
    );
    ApiError::from_problem(Problem {
        range: Some(range.to_string()),
        ..Problem::new(ErrorKind::WrongRange, message)
    })
}

fn unknown_lease() -> ApiError {
    let message = "there is no such lease: it expired or was revoked, and its keys were deleted";
    ApiError::new(ErrorKind::UnknownLease, message)
}
