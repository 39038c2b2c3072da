//! `/v1/tokens` and `/v1/access`: log in, and manage users and roles.

use super::audit::Audit;
use super::call::HttpCall;
use super::response::HttpResult;
use crate::auth::audit::Action;
use crate::auth::login::hash_password;
use crate::auth::login::secrets::random_secret;
use crate::encoding::bytes::key_text;
use crate::encoding::json::json;
use crate::limits::JSON_BODY_BYTES;
use crate::service::groups::GroupRouter;
use crate::service::users::Users;
use crate::service::{ChangeAccess, ReadAccess};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use axum::response::IntoResponse;
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::{Access, Change, Permission};
use raftwerk_wire::access::{AccessChange, AccessList, KeyPermission, Login, Token};
use raftwerk_wire::problem::ErrorKind;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// `POST /v1/tokens`.
pub async fn token(
    State(users): State<Arc<Users>>,
    State(groups): State<Arc<GroupRouter>>,
    request: Request<Body>,
) -> HttpResult {
    let remote = request.extensions().get::<Arc<Remote>>();
    let from = remote.map(|remote| remote.address.ip());
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let Login { user, password } = parse(&call, r#"{"user":"ada","password":"secret"}"#)?;
    groups.main.fetch_latest_settings().await?;
    let token = users.log_in(user, password, from).await?;
    let seconds = users.logins.token_seconds;
    // A token is valid in every range, so the request may name one. Only check that it exists.
    call.group(&groups).await?;
    Ok(json(StatusCode::OK, &Token { token, seconds }))
}

/// `GET /v1/access`.
pub async fn list(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let (_, settings) = groups.request(&call, &ReadAccess).await?;
    Ok(json(StatusCode::OK, &listing(&settings.access)))
}

pub(super) fn to_wire(permission: &Permission) -> KeyPermission {
    KeyPermission {
        right: permission.right,
        key: key_text(&permission.key).into(),
        end: key_text(&permission.end).into(),
    }
}

fn listing(access: &Access) -> AccessList {
    let users = access.users.iter();
    let roles = access.roles.iter();
    let users = users.map(|(name, user)| (name.clone(), Vec::from_iter(user.roles.clone())));
    let roles =
        roles.map(|(name, permissions)| (name.clone(), permissions.iter().map(to_wire).collect()));
    AccessList {
        enabled: access.enabled,
        users: users.collect(),
        roles: roles.collect(),
        byte_limits: access.byte_limits.clone(),
        watch_limits: access.watch_limits.clone(),
    }
}

/// `POST /v1/access`.
pub async fn change(
    State(groups): State<Arc<GroupRouter>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let change = match parse(&call, r#"{"do":"grant","user":"ada","role":"staff"}"#)? {
        // An empty password or key is what a script sends when its variable is unset.
        AccessChange::AddUser {
            password: Some(password),
            ..
        }
        | AccessChange::SetPassword { password, .. }
            if password.is_empty() =>
        {
            let message = "the password is empty, so anybody could log in. Nothing was changed";
            return Err(ApiError::new(ErrorKind::BadChange, message));
        }
        AccessChange::Permit {
            key, prefix: false, ..
        } if key.is_empty() => {
            let message = "the key is empty, so this would permit nothing. Nothing was changed";
            return Err(ApiError::new(ErrorKind::BadChange, message));
        }
        AccessChange::Enable {} => Change::Enable(random_secret()),
        AccessChange::Disable {} => Change::Disable,
        AccessChange::AddUser { user, password } => match password {
            Some(text) => Change::AddUser(user, Some(hash_password(text).await?)),
            None => Change::AddUser(user, None),
        },
        AccessChange::SetPassword { user, password } => {
            Change::SetPassword(user, hash_password(password).await?)
        }
        AccessChange::DeleteUser { user } => Change::DeleteUser(user),
        AccessChange::AddRole { role } => Change::AddRole(role),
        AccessChange::DeleteRole { role } => Change::DeleteRole(role),
        AccessChange::Grant { user, role } => Change::GrantRole(user, role),
        AccessChange::Revoke { user, role } => Change::RevokeRole(user, role),
        AccessChange::Permit {
            role,
            right,
            key,
            prefix,
            ..
        } => {
            let (key, end) = interval(key, prefix);
            Change::GrantPermission(role, Permission { key, end, right })
        }
        AccessChange::Forbid { role, key, prefix } => {
            let (key, end) = interval(key, prefix);
            Change::RevokePermission(role, key, end)
        }
        AccessChange::LimitBytes { prefix, bytes } => Change::LimitBytes(prefix, Some(bytes)),
        AccessChange::UnlimitBytes { prefix } => Change::LimitBytes(prefix, None),
        AccessChange::LimitWatches { role, watches } => Change::LimitWatches(role, Some(watches)),
        AccessChange::UnlimitWatches { role } => Change::LimitWatches(role, None),
    };
    if let Some(entry) = &audit {
        entry.set_actions(vec![Action::access(
            &groups.node.settings().access,
            &change,
        )]);
    }
    let (_, outcome) = groups.request(&call, &ChangeAccess(change)).await?;
    outcome?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Key and end of a permission, as `etcdctl` would send them.
pub(super) fn interval(key: String, prefix: bool) -> (Vec<u8>, Vec<u8>) {
    match Keys::prefix(key.as_bytes()) {
        _ if !prefix => (key.into(), Vec::new()),
        Keys::Between(_, end) => (key.into(), end.to_vec()),
        // Among UTF-8 prefixes, only the empty one has no upper bound. etcd writes "all keys" as a
        // zero byte for both the key and the end.
        _ => (vec![0], vec![0]),
    }
}

fn parse<T: DeserializeOwned>(call: &HttpCall, example: &str) -> Result<T, ApiError> {
    crate::http::body::object(&call.body).map_err(|error| {
        ApiError::new(
            ErrorKind::BadChange,
            format!("cannot read the body: {error}. Example: {example}"),
        )
    })
}
