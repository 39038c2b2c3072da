//! Authenticates etcd calls by their method's policy, and the rules in `crate::http::checks`.

use crate::etcd::EtcdCall;
use crate::etcd::methods::Freshness;
use crate::service::Requester;
use crate::service::users::RequiredAccess;
use raftwerk_net::grpc::Status;

/// The fast path of authentication: identifies the caller from this node's copy of the users, which
/// may be outdated. That is safe only for methods whose own read or write detects an outdated copy.
/// Returns whether the caller was identified. If not, the call needs [`admit`].
pub fn recognize(call: &mut EtcdCall) -> bool {
    let detects_outdated_users = match call.method.users {
        Freshness::Late => true,
        Freshness::LateInMain => !call.names_range(),
        Freshness::Read | Freshness::PerWatch => false,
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
    let required_access = call.method.access;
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
        Err(_) if call.method.users == Freshness::PerWatch => {}
        Err(error) => {
            call.count_request();
            return Err(error.into());
        }
    }
    Ok(call)
}
