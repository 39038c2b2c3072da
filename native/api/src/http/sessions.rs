//! `/v1/sessions`: open and close sessions for exactly-once writes (thesis 6.3).

use super::call::HttpCall;
use super::kv::{session, session_error};
use super::response::{HttpResult, no_content, with_range_header, with_revision_headers};
use crate::auth::login::secrets::{decrypt_session_id, encrypt_session_id};
use crate::encoding::json::json;
use crate::limits::JSON_BODY_BYTES;
use crate::service::Write;
use crate::service::groups::GroupRouter;
use crate::service::local_node::LocalNode;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_kv::{Command, CommandResult as Stored, Detail, SessionTag};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::SessionOpened;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// `POST /v1/sessions`.
pub async fn open(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let write = Write::new(Command::OpenSession, Detail::Unbounded);
    let (group, applied) = groups.request(&call, &write).await?;
    match applied.result {
        Stored::SessionOpened { session: id } => {
            let session = encrypt_session_id(&group.node.settings().access, &call.caller, id);
            let response = json(StatusCode::CREATED, &SessionOpened { session });
            // Opening a session creates no revision, so report the latest one that this node knows.
            let revision = group.local_revision().unwrap_or(0);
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
        other => Err(session_error(&other)),
    }
}

/// `DELETE /v1/sessions/{id}`.
pub async fn close(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let Some(session) = call.id() else {
        return Err(ApiError::new(
            ErrorKind::BadSession,
            "a session ID must be a number",
        ));
    };
    let session = decrypt_session_id(&groups.node.settings().access, &call.caller, session);
    let write = Write::new(Command::CloseSession { session }, Detail::Unbounded);
    let (group, applied) = groups.request(&call, &write).await?;
    match applied.result {
        Stored::SessionClosed => with_range_header(&group, Ok(no_content(applied.leader))),
        Stored::UnknownSession => {
            let message = "there is no such session; it may already be closed";
            Err(ApiError::new(ErrorKind::NoSuchSession, message))
        }
        other => Err(session_error(&other)),
    }
}

/// The request's session, with its ID decrypted for the store.
pub(crate) fn session_of(
    node: &LocalNode,
    call: &HttpCall,
) -> Result<Option<SessionTag>, ApiError> {
    let find = |number| decrypt_session_id(&node.settings().access, &call.caller, number);
    Ok(session(&call.headers)?.map(|tag| SessionTag {
        session: find(tag.session),
        ..tag
    }))
}
