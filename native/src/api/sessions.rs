//! `/v1/sessions`: open and close sessions for exactly-once writes (thesis 6.3).

use super::forward::ServedBy;
use super::kv::{of_session, session};
use super::{Answer, ApiCall, Server, json, stamped};
use crate::limits::JSON_BODY_BYTES;
use crate::problem::{ApiError, ErrorKind};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, Response, StatusCode};
use raftwerk_kv::{Answer as Stored, Command, SessionTag};
use raftwerk_wire::client::SessionOpened;
use std::sync::Arc;

/// `POST /v1/sessions`.
pub async fn open(State(server): State<Arc<Server>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let server = server.route(&call, Vec::new).await?;
    let command = raftwerk_kv::Request::from(Command::OpenSession).encode();
    match server.write(&call, command.into()).await? {
        ServedBy::Leader(response) => Ok(response),
        ServedBy::ThisNode((Stored::SessionOpened { session: id }, term)) => {
            let session = server.settings().access.hide_session(&call.caller, id);
            let response = json(StatusCode::CREATED, &SessionOpened { session });
            Ok(stamped(response, server.id, term, id))
        }
        ServedBy::ThisNode((other, _)) => Err(of_session(&other)),
    }
}

/// `DELETE /v1/sessions/{id}`.
pub async fn close(State(server): State<Arc<Server>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let server = server.route(&call, Vec::new).await?;
    let Some(session) = call.id() else {
        return Err(ApiError::new(
            ErrorKind::BadSession,
            "a session id must be a number",
        ));
    };
    let session = server.settings().access.find_session(&call.caller, session);
    let command = raftwerk_kv::Request::from(Command::CloseSession { session }).encode();
    match server.write(&call, command.into()).await? {
        ServedBy::Leader(response) => Ok(response),
        ServedBy::ThisNode((Stored::SessionClosed, _)) => {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::NO_CONTENT;
            Ok(response)
        }
        ServedBy::ThisNode((Stored::UnknownSession, _)) => {
            let why = "there is no such session; it may have been closed before";
            Err(ApiError::new(ErrorKind::NoSuchSession, why))
        }
        ServedBy::ThisNode((other, _)) => Err(of_session(&other)),
    }
}

impl Server {
    /// The session of a request, as the store knows it.
    pub(super) fn session_of(&self, call: &ApiCall) -> Result<Option<SessionTag>, ApiError> {
        let find = |number| self.settings().access.find_session(&call.caller, number);
        Ok(session(&call.headers)?.map(|tag| SessionTag {
            session: find(tag.session),
            ..tag
        }))
    }
}
