//! `/v1/sessions`: open and close sessions for exactly-once writes (thesis 6.3).

use super::groups::Groups;
use super::kv::{of_session, session};
use super::local_node::LocalNode;
use super::login::secrets::{find_session, hide_session};
use super::service::Write;
use super::{ApiCall, HttpResult, json, no_content, stamped};
use crate::limits::JSON_BODY_BYTES;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_kv::{Answer as Stored, Command, Detail, SessionTag};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::SessionOpened;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// `POST /v1/sessions`.
pub async fn open(State(groups): State<Arc<Groups>>, request: Request<Body>) -> HttpResult {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let write = Write::new(Command::OpenSession, Detail::Unbounded);
    let (group, applied) = groups.request(&call, &write).await?;
    match applied.answer {
        Stored::SessionOpened { session: id } => {
            let session = hide_session(&group.node.settings().access, &call.caller, id);
            let response = json(StatusCode::CREATED, &SessionOpened { session });
            group.with_range(Ok(stamped(
                response,
                applied.leader,
                applied.term,
                applied.index,
            )))
        }
        other => Err(of_session(&other)),
    }
}

/// `DELETE /v1/sessions/{id}`.
pub async fn close(State(groups): State<Arc<Groups>>, request: Request<Body>) -> HttpResult {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let Some(session) = call.id() else {
        return Err(ApiError::new(
            ErrorKind::BadSession,
            "a session ID must be a number",
        ));
    };
    let session = find_session(&groups.node.settings().access, &call.caller, session);
    let write = Write::new(Command::CloseSession { session }, Detail::Unbounded);
    let (group, applied) = groups.request(&call, &write).await?;
    match applied.answer {
        Stored::SessionClosed => group.with_range(Ok(no_content(applied.leader))),
        Stored::UnknownSession => {
            let message = "there is no such session; it may already be closed";
            Err(ApiError::new(ErrorKind::NoSuchSession, message))
        }
        other => Err(of_session(&other)),
    }
}

/// The request's session, with its ID decrypted for the store.
pub(super) fn session_of(node: &LocalNode, call: &ApiCall) -> Result<Option<SessionTag>, ApiError> {
    let find = |number| find_session(&node.settings().access, &call.caller, number);
    Ok(session(&call.headers)?.map(|tag| SessionTag {
        session: find(tag.session),
        ..tag
    }))
}
