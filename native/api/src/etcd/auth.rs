//! The service `Auth`.

mod admit;

pub use admit::{admit, recognize};

use super::proto::authpb::permission::Type;
use super::proto::authpb::{self};
use super::{Call, pb};
use crate::login::hash_password;
use crate::login::secrets::random_secret;
use crate::service::ChangeAccess;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_node::access::{Caller, Change, Password, Permission};
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::{AccessError, Right};
use std::sync::Arc;

/// Methods that make one change, and return only a header.
macro_rules! changes {
    ($($name:ident($request:tt: $from:ident) -> $to:ident = $change:expr;)*) => {$(
        pub async fn $name(call: Call, $request: pb::$from) -> Result<pb::$to, Status> {
            let header = change(&call, $change).await?;
            Ok(pb::$to { header })
        }
    )*};
}

changes! {
    enable(_: AuthEnableRequest) -> AuthEnableResponse = Change::Enable(random_secret());
    disable(_: AuthDisableRequest) -> AuthDisableResponse = Change::Disable;
    add_user(new: AuthUserAddRequest) -> AuthUserAddResponse = match new.options {
        Some(options) if options.no_password => Change::AddUser(new.name, None),
        _ => Change::AddUser(new.name, Some(hashed(new.password, &new.hashed_password).await?)),
    };
    set_password(new: AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse =
        Change::SetPassword(new.name, hashed(new.password, &new.hashed_password).await?);
    delete_user(old: AuthUserDeleteRequest) -> AuthUserDeleteResponse = Change::DeleteUser(old.name);
    grant_role(new: AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse =
        Change::GrantRole(new.user, new.role);
    revoke_role(old: AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse =
        Change::RevokeRole(old.name, old.role);
    add_role(new: AuthRoleAddRequest) -> AuthRoleAddResponse = Change::AddRole(new.name);
    delete_role(old: AuthRoleDeleteRequest) -> AuthRoleDeleteResponse = Change::DeleteRole(old.role);
    permit(new: AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse =
        Change::Permit(new.name, permission(new.perm)?);
    forbid(old: AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse =
        Change::Forbid(old.role, old.key.into(), old.range_end.into());
}

pub async fn authenticate(
    call: Call,
    request: pb::AuthenticateRequest,
) -> Result<pb::AuthenticateResponse, Status> {
    let (header, _) = current(&call).await?;
    let token = call
        .etcd
        .users
        .log_in(request.name, request.password, call.address())
        .await?;
    Ok(pb::AuthenticateResponse { header, token })
}

pub async fn status(
    call: Call,
    _: pb::AuthStatusRequest,
) -> Result<pb::AuthStatusResponse, Status> {
    let (header, settings) = current(&call).await?;
    // etcd counts from 1.
    let (enabled, auth_revision) = (settings.access.enabled, settings.access.revision + 1);
    Ok(pb::AuthStatusResponse {
        header,
        enabled,
        auth_revision,
    })
}

/// A user may look at itself.
pub async fn user(
    call: Call,
    request: pb::AuthUserGetRequest,
) -> Result<pb::AuthUserGetResponse, Status> {
    let (header, settings) = current(&call).await?;
    if !matches!(&call.caller, Caller::User(name, _) if *name == request.name) {
        settings.access.permissions(&call.caller)?.root()?;
    }
    let user = settings.access.users.get(&request.name);
    let roles = Vec::from_iter(user.ok_or(AccessError::NoSuchUser)?.roles.clone());
    Ok(pb::AuthUserGetResponse { header, roles })
}

/// A user may look at its roles.
pub async fn role(
    call: Call,
    request: pb::AuthRoleGetRequest,
) -> Result<pb::AuthRoleGetResponse, Status> {
    let (header, settings) = current(&call).await?;
    let (access, role) = (&settings.access, &request.role);
    let has_it = |name| {
        access
            .users
            .get(name)
            .is_some_and(|user| user.roles.contains(role))
    };
    if !matches!(&call.caller, Caller::User(name, _) if has_it(name)) {
        access.permissions(&call.caller)?.root()?;
    }
    let permissions = access.roles.get(role).ok_or(AccessError::NoSuchRole)?;
    let perm = permissions.iter().cloned().map(message).collect();
    Ok(pb::AuthRoleGetResponse { header, perm })
}

pub async fn users(
    call: Call,
    _: pb::AuthUserListRequest,
) -> Result<pb::AuthUserListResponse, Status> {
    let (header, settings) = current(&call).await?;
    let users = settings.access.users.keys().cloned().collect();
    Ok(pb::AuthUserListResponse { header, users })
}

pub async fn roles(
    call: Call,
    _: pb::AuthRoleListRequest,
) -> Result<pb::AuthRoleListResponse, Status> {
    let (header, settings) = current(&call).await?;
    let roles = settings.access.roles.keys().cloned().collect();
    Ok(pb::AuthRoleListResponse { header, roles })
}

/// The header of a response, and the settings with every change that ended before this call.
async fn current(call: &Call) -> Result<(Option<pb::ResponseHeader>, Arc<Settings>), Status> {
    let revision = call.store(true).await?.revision();
    Ok((call.header(revision), call.group.node.settings()))
}

async fn change(call: &Call, change: Change) -> Result<Option<pb::ResponseHeader>, Status> {
    // This also waits for an election.
    let (header, _) = current(call).await?;
    call.submit(&ChangeAccess(change)).await??;
    Ok(header)
}

async fn hashed(password: String, bcrypt: &str) -> Result<Password, Status> {
    if password.is_empty() && !bcrypt.is_empty() {
        return Err(Code::InvalidArgument.says("hashedPassword is not supported: send password"));
    }
    Ok(hash_password(password).await?)
}

fn permission(message: Option<authpb::Permission>) -> Result<Permission, Status> {
    const MISSING: Status = Code::InvalidArgument.says("etcdserver: permission not given");
    let message = message.ok_or(MISSING)?;
    let right = right(message.perm_type).ok_or(MISSING)?;
    // As etcd 3.5 does: without the key, the interval would begin before all keys.
    if message.key.is_empty() {
        return Err(Code::InvalidArgument.says("etcdserver: invalid auth management"));
    }
    let (key, end) = (message.key.into(), message.range_end.into());
    Ok(Permission { key, end, right })
}

pub fn right(kind: i32) -> Option<Right> {
    Some(match Type::try_from(kind).ok()? {
        Type::Read => Right::Read,
        Type::Write => Right::Write,
        Type::Readwrite => Right::ReadWrite,
    })
}

pub fn message(Permission { key, end, right }: Permission) -> authpb::Permission {
    let kind = match right {
        Right::Read => Type::Read,
        Right::Write => Type::Write,
        Right::ReadWrite => Type::Readwrite,
    };
    authpb::Permission {
        perm_type: kind.into(),
        key: key.into(),
        range_end: end.into(),
    }
}
