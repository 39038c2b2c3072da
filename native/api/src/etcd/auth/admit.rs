//! Authenticates etcd calls by the rules in `crate::auth::checks`.
//! Methods not listed in [`required_access`] require root.

use crate::etcd::EtcdCall;
use crate::service::Requester;
use crate::service::users::RequiredAccess;
use raftwerk_net::grpc::Status;

/// The call's service and method names.
fn service_and_method(call: &EtcdCall) -> (&str, &str) {
    let path = str::from_utf8(&call.head.path).unwrap_or_default();
    let names = path.rsplit('.').next().unwrap_or_default();
    names.split_once('/').unwrap_or_default()
}

fn required_access(call: &EtcdCall) -> RequiredAccess {
    match service_and_method(call) {
        // Clients call these before they log in.
        ("Health", _) | (_, "Authenticate" | "AuthStatus" | "MemberList" | "Status") => {
            RequiredAccess::Public
        }
        (_, "LeaseLeases") => RequiredAccess::Root,
        // `etcdctl endpoint health` lists alarms. The handler requires root to change them.
        (_, "Alarm") => RequiredAccess::User,
        ("KV" | "Watch" | "Lease" | "Lock" | "Election", _) | (_, "UserGet" | "RoleGet") => {
            RequiredAccess::User
        }
        _ => RequiredAccess::Root,
    }
}

/// The fast path of authentication: identifies the caller from this node's copy of the users, which
/// may be outdated. That is safe only for methods whose own read or write detects an outdated copy.
/// Returns whether the caller was identified. If not, the call needs [`admit`].
pub fn recognize(call: &mut EtcdCall) -> bool {
    let detects_outdated_users = match service_and_method(call).1 {
        "Range" | "Put" | "Txn" | "DeleteRange" => true,
        // In a range, each page of the stream would have to confirm the users and authenticate the
        // caller again. Doing that once, in `admit`, is cheaper.
        "RangeStream" => !call.names_range(),
        _ => false,
    };
    if detects_outdated_users
        && call.caller.is_anonymous()
        && let Some((caller, revision)) = call.etcd.users.recognize(call.credentials())
    {
        call.caller = caller;
        call.unconfirmed_settings = Some(revision);
    }
    call.unconfirmed_settings.is_some()
}

/// Authenticates a call against up-to-date settings, and sets its caller.
pub async fn admit(mut call: EtcdCall) -> Result<EtcdCall, Status> {
    let required_access = required_access(&call);
    if required_access == RequiredAccess::Public {
        return Ok(call);
    }
    // This linearizable read of `main` brings the users and roles up to date.
    call.group
        .barrier(call.origin())
        .await
        .map_err(|error| call.status(error))?;
    match call
        .etcd
        .users
        .identify(call.credentials(), required_access)
        .await
    {
        Ok(caller) => call.caller = caller,
        // Let a watch stream open with an anonymous caller. etcd clients expect an error for each
        // watch that they create, not for the stream.
        Err(_) if service_and_method(&call).0 == "Watch" => {}
        Err(error) => return Err(error.into()),
    }
    Ok(call)
}

impl EtcdCall {
    /// Whether its method needs no authentication.
    pub(in crate::etcd) fn is_public(&self) -> bool {
        required_access(self) == RequiredAccess::Public
    }
}
