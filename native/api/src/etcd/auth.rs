//! etcd's `Auth` service.

mod admit;

pub use admit::{admit, recognize};

use super::proto::authpb::permission::Type;
use super::proto::authpb::{self};
use super::{EtcdCall, pb};
use crate::auth::login::hash_password;
use crate::auth::login::secrets::random_secret;
use crate::service::{ChangeAccess, Requester};
use raftwerk_net::grpc::{Code, Status};
use raftwerk_node::access::{Caller, Change, Password, Permission};
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::{AccessError, PermissionType};
use std::sync::Arc;

/// Defines methods that make one change and return only a header.
macro_rules! changes {
    ($($name:ident($request:tt: $from:ident) -> $to:ident = $change:expr;)*) => {$(
        pub async fn $name(call: EtcdCall, $request: pb::$from) -> Result<pb::$to, Status> {
            let header = change(&call, $change).await?;
            Ok(pb::$to { header })
        }
    )*};
}

changes! {
    enable(_: AuthEnableRequest) -> AuthEnableResponse = Change::Enable(random_secret());
    disable(_: AuthDisableRequest) -> AuthDisableResponse = Change::Disable;
    add_user(request: AuthUserAddRequest) -> AuthUserAddResponse = match request.options {
        Some(options) if options.no_password => Change::AddUser(request.name, None),
        _ => Change::AddUser(request.name, Some(hashed(request.password, &request.hashed_password).await?)),
    };
    set_password(request: AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse =
        Change::SetPassword(request.name, hashed(request.password, &request.hashed_password).await?);
    delete_user(request: AuthUserDeleteRequest) -> AuthUserDeleteResponse = Change::DeleteUser(request.name);
    grant_role(request: AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse =
        Change::GrantRole(request.user, request.role);
    revoke_role(request: AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse =
        Change::RevokeRole(request.name, request.role);
    add_role(request: AuthRoleAddRequest) -> AuthRoleAddResponse = Change::AddRole(request.name);
    delete_role(request: AuthRoleDeleteRequest) -> AuthRoleDeleteResponse = Change::DeleteRole(request.role);
    permit(request: AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse =
        Change::GrantPermission(request.name, permission(request.perm)?);
    forbid(request: AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse =
        Change::RevokePermission(request.role, request.key.into(), request.range_end.into());
}

pub async fn authenticate(
    call: EtcdCall,
    request: pb::AuthenticateRequest,
) -> Result<pb::AuthenticateResponse, Status> {
    // A diverged node accepts logins, because its diagnostic methods need them.
    let header = call.header(call.linearizable_store().await?.revision());
    let token = call
        .etcd
        .users
        .log_in(request.name, request.password, call.address())
        .await?;
    Ok(pb::AuthenticateResponse { header, token })
}

pub async fn status(
    call: EtcdCall,
    _: pb::AuthStatusRequest,
) -> Result<pb::AuthStatusResponse, Status> {
    let (header, settings) = latest_settings(&call).await?;
    let enabled = settings.access.enabled;
    // etcd counts auth revisions from 1.
    let auth_revision = settings.access.revision + 1;
    Ok(pb::AuthStatusResponse {
        header,
        enabled,
        auth_revision,
    })
}

/// Returns a user's roles. Requires root, unless the caller is that user.
pub async fn user(
    call: EtcdCall,
    request: pb::AuthUserGetRequest,
) -> Result<pb::AuthUserGetResponse, Status> {
    let (header, settings) = latest_settings(&call).await?;
    if !matches!(&call.caller, Caller::User(name, ..) if *name == request.name) {
        settings.access.permissions(&call.caller)?.root()?;
    }
    let user = settings.access.users.get(&request.name);
    let roles = Vec::from_iter(user.ok_or(AccessError::NoSuchUser)?.roles.clone());
    Ok(pb::AuthUserGetResponse { header, roles })
}

/// Returns a role's permissions. Requires root, unless the caller has that role.
pub async fn role(
    call: EtcdCall,
    request: pb::AuthRoleGetRequest,
) -> Result<pb::AuthRoleGetResponse, Status> {
    let (header, settings) = latest_settings(&call).await?;
    let access = &settings.access;
    let role = &request.role;
    let has_role = |name| {
        access
            .users
            .get(name)
            .is_some_and(|user| user.roles.contains(role))
    };
    if !matches!(&call.caller, Caller::User(name, ..) if has_role(name)) {
        access.permissions(&call.caller)?.root()?;
    }
    let permissions = access.roles.get(role).ok_or(AccessError::NoSuchRole)?;
    let perm = permissions
        .iter()
        .cloned()
        .map(permission_to_proto)
        .collect();
    Ok(pb::AuthRoleGetResponse { header, perm })
}

pub async fn users(
    call: EtcdCall,
    _: pb::AuthUserListRequest,
) -> Result<pb::AuthUserListResponse, Status> {
    let (header, settings) = latest_settings(&call).await?;
    let users = settings.access.users.keys().cloned().collect();
    Ok(pb::AuthUserListResponse { header, users })
}

pub async fn roles(
    call: EtcdCall,
    _: pb::AuthRoleListRequest,
) -> Result<pb::AuthRoleListResponse, Status> {
    let (header, settings) = latest_settings(&call).await?;
    let roles = settings.access.roles.keys().cloned().collect();
    Ok(pb::AuthRoleListResponse { header, roles })
}

/// A response header, and settings that include every change completed before this call.
async fn latest_settings(
    call: &EtcdCall,
) -> Result<(Option<pb::ResponseHeader>, Arc<Settings>), Status> {
    let revision = call.linearizable_store().await?.revision();
    call.group.check_not_diverged()?;
    Ok((call.header(revision), call.group.node.settings()))
}

async fn change(call: &EtcdCall, change: Change) -> Result<Option<pb::ResponseHeader>, Status> {
    // The linearizable read in `latest_settings` also waits until there is a leader.
    let (header, _) = latest_settings(call).await?;
    call.submit(&ChangeAccess(change)).await??;
    Ok(header)
}

/// Hashes a new password. etcd also lets a client send a ready bcrypt hash instead, which is not
/// supported.
async fn hashed(password: String, bcrypt: &str) -> Result<Password, Status> {
    if password.is_empty() && !bcrypt.is_empty() {
        return Err(
            Code::InvalidArgument.with_static("hashedPassword is not supported: send password")
        );
    }
    Ok(hash_password(password).await?)
}

pub fn permission(message: Option<authpb::Permission>) -> Result<Permission, Status> {
    const MISSING: Status = Code::InvalidArgument.with_static("etcdserver: permission not given");
    let message = message.ok_or(MISSING)?;
    let right = access_level(message.perm_type).ok_or(MISSING)?;
    let key = message.key.into();
    let end = message.range_end.into();
    let permission = Permission { key, end, right };
    if permission.is_void() {
        return Err(Code::InvalidArgument.with_static("etcdserver: invalid auth management"));
    }
    Ok(permission)
}

pub fn access_level(kind: i32) -> Option<PermissionType> {
    Some(match Type::try_from(kind).ok()? {
        Type::Read => PermissionType::Read,
        Type::Write => PermissionType::Write,
        Type::Readwrite => PermissionType::ReadWrite,
    })
}

pub fn permission_to_proto(Permission { key, end, right }: Permission) -> authpb::Permission {
    let kind = match right {
        PermissionType::Read => Type::Read,
        PermissionType::Write => Type::Write,
        PermissionType::ReadWrite => Type::Readwrite,
    };
    authpb::Permission {
        perm_type: kind.into(),
        key: key.into(),
        range_end: end.into(),
    }
}
