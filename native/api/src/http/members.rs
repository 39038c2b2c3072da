//! `/v1/cluster/members` and `/v1/cluster/transfer`: membership changes and leadership transfer.

use super::audit::Audit;
use super::body;
use super::call::HttpCall;
use super::response::{HttpResult, with_revision_headers};
use crate::auth::audit::Action;
use crate::encoding::json::json;
use crate::limits::{JSON_BODY_BYTES, MAX_NODE_ID};
use crate::service::group::{GroupHandle, Served};
use crate::service::groups::{GroupRouter, Scope};
use crate::service::members::Transfer;
use crate::service::ranges::Ranges;
use crate::service::{ChangeSettings, Internal};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, Response, StatusCode};
use raftwerk_net::listener::NodesOnly;
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberList, TransferTo};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use serde::Serialize;
use std::sync::Arc;

/// `GET /v1/cluster/members`: the members as this node knows them.
pub async fn list(State(main): State<Arc<GroupHandle>>) -> HttpResult {
    let status = main.status_with_members().await?;
    let list = MemberList {
        leader: status.leader,
        members: status.members,
    };
    let response = json(StatusCode::OK, &list);
    Ok(with_revision_headers(
        response,
        main.node.id,
        status.term,
        status.revision,
    ))
}

/// `POST /v1/cluster/members`.
pub async fn change(
    State(groups): State<Arc<GroupRouter>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let is_for_nodes = request.extensions().get::<NodesOnly>().is_some();
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let requested: ChangeRequest = body::read(&call.body).map_err(|error| {
        let examples = r#"{"do":"add","id":4,"url":"http://host:port"}, {"do":"promote","id":4}, {"do":"demote","id":4}, {"do":"remove","id":4} or {"do":"replace","id":2,"by":4}"#;
        ApiError::new(ErrorKind::BadChange,
            format!("invalid membership change: {error}. Examples: {examples}"),
        )
    })?;
    // A node sends only its request to join.
    if is_for_nodes && !matches!(requested.change, MemberChange::Add { .. }) {
        return Err(NodesOnly::rejection());
    }
    if is_for_nodes && !groups.node.peers.stance().accepts_unproven() {
        let message = "clients need a certificate, and this port has no TLS. Nothing was done; add \
                       the node with `raftwerk member add` at an https:// address";
        return Err(ApiError::new(ErrorKind::Unauthenticated, message));
    }
    submit(&groups, audit, &call, &requested).await
}

/// `DELETE /v1/cluster/members/{id}`, also with `?force=true`.
pub async fn remove(
    State(groups): State<Arc<GroupRouter>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let Some(id) = call.id() else {
        return Err(ApiError::new(
            ErrorKind::BadNode,
            "a node ID must be a number",
        ));
    };
    let force = call.parameters()?.strict_flag("force")?;
    let change = MemberChange::Remove { id: NodeId(id) };
    submit(&groups, audit, &call, &ChangeRequest { change, force }).await
}

async fn submit(
    groups: &GroupRouter,
    audit: Audit,
    call: &HttpCall,
    requested: &ChangeRequest,
) -> HttpResult {
    if let Some(entry) = &audit {
        entry.set_actions(vec![Action::members(requested)]);
    }
    let (_, members) = groups.request(call, requested).await?;
    Ok(respond(members))
}

/// The response to a membership change or transfer. Neither has a revision, so that header is 0.
fn respond<T: Serialize>(done: Served<T>) -> Response<Body> {
    with_revision_headers(json(StatusCode::OK, &done.result), done.node, done.term, 0)
}

/// `POST /v1/cluster/transfer`: with `{"to":2}`, or with `{}` to let the leader choose.
pub async fn transfer(
    State(groups): State<Arc<GroupRouter>>,
    State(ranges): State<Arc<Ranges>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let text: &[u8] = if call.body.is_empty() {
        b"{}"
    } else {
        &call.body
    };
    let TransferTo { to } = body::read(text).map_err(|error| {
        let detail = format!(r#"this is not a transfer: {error}. Example: {{"to":2}}"#);
        ApiError::new(ErrorKind::BadTransfer, detail)
    })?;
    if let Some(entry) = &audit {
        entry.set_actions(vec![Action::transfer(to)]);
    }
    let (_, transferred) = groups.request(&call, &Transfer(&ranges, to)).await?;
    Ok(respond(transferred))
}

/// `POST /v1/cluster/ids`: reserves and returns an unused ID.
pub async fn reserve(State(groups): State<Arc<GroupRouter>>) -> HttpResult {
    let main = &groups.main;
    let members = main.status_with_members().await?.members;
    let next = |settings: &mut Settings| {
        let links = &main.node.peers.links;
        let roster = &main.node.peers.roster;
        let known = members.iter().map(|member| member.id).chain(links.ids());
        let id = settings.reserve_id(roster.used_ids(), known);
        if id > NodeId(MAX_NODE_ID) {
            return Err(ApiError::new(
                ErrorKind::NotPossible,
                "no unused node IDs remain",
            ));
        }
        Ok(id)
    };
    let (_, id) = groups
        .request(&Internal(Scope::ByKeys), &ChangeSettings(&next))
        .await?;
    Ok(json(StatusCode::OK, &id?))
}
