//! Authenticates etcd calls by the rules in `crate::checks`. Methods not listed in [`need`] require root.

use crate::checks::Need;
use crate::etcd::Call;
use crate::service::Client;
use raftwerk_net::grpc::Status;

/// The call's service and method names.
fn service_and_method(call: &Call) -> (&str, &str) {
    let path = str::from_utf8(&call.head.path).unwrap_or_default();
    let names = path.rsplit('.').next().unwrap_or_default();
    names.split_once('/').unwrap_or_default()
}

fn need(call: &Call) -> Need {
    match service_and_method(call) {
        // Clients call these before they log in.
        ("Health", _) | (_, "Authenticate" | "AuthStatus" | "MemberList" | "Status") => {
            Need::Anybody
        }
        (_, "LeaseLeases") => Need::Root,
        // `etcdctl endpoint health` lists alarms. The handler requires root to change them.
        (_, "Alarm") => Need::User,
        ("KV" | "Watch" | "Lease" | "Lock" | "Election", _) | (_, "UserGet" | "RoleGet") => {
            Need::User
        }
        _ => Need::Root,
    }
}

/// The fast path: identifies the caller from the local settings, for methods that revalidate those
/// settings as they execute. Returns false if the call needs [`admit`].
pub fn recognize(call: &mut Call) -> bool {
    let confirms = match service_and_method(call).1 {
        "Range" | "Put" | "Txn" | "DeleteRange" => true,
        // In a range, each further page would authenticate the caller again.
        "RangeStream" => !call.names_range(),
        _ => false,
    };
    if confirms
        && call.caller.is_anonymous()
        && let Some((caller, revision)) = call.etcd.users.recognize(call.credentials())
    {
        call.caller = caller;
        call.unconfirmed = Some(revision);
    }
    call.unconfirmed.is_some()
}

/// Authenticates a call against up-to-date settings, and sets its caller.
pub async fn admit(mut call: Call) -> Result<Call, Status> {
    let need = need(&call);
    if need == Need::Anybody {
        return Ok(call);
    }
    // The forwarding node has already identified the caller, using settings no newer than ours.
    if !call.caller.is_anonymous() {
        if need == Need::Root {
            call.group
                .node
                .authorize(&call.caller, |permissions| permissions.root())?;
        }
        return Ok(call);
    }
    call.group
        .barrier(call.origin())
        .await
        .map_err(|error| call.status(error))?;
    match call.etcd.users.identify(call.credentials(), need).await {
        Ok(caller) => call.caller = caller,
        // Clients expect each watch to be rejected, not the stream.
        Err(_) if service_and_method(&call).0 == "Watch" => {}
        Err(error) => return Err(error.into()),
    }
    Ok(call)
}

impl Call {
    /// Whether its method needs no authentication.
    pub(in crate::etcd) fn is_public(&self) -> bool {
        need(self) == Need::Anybody
    }
}
