//! Authenticates etcd calls by the rules in `crate::checks`. Methods not listed in [`need`] require root.

use crate::checks::Need;
use crate::etcd::Call;
use crate::service::Client;
use raftwerk_net::grpc::Status;

/// Service and method of a call.
fn names(call: &Call) -> (&str, &str) {
    let path = str::from_utf8(&call.head.path).unwrap_or_default();
    let names = path.rsplit('.').next().unwrap_or_default();
    names.split_once('/').unwrap_or_default()
}

fn need(call: &Call) -> Need {
    match names(call) {
        // Clients ask for these before they log in.
        ("Health", _) | (_, "Authenticate" | "AuthStatus" | "MemberList" | "Status") => {
            Need::Anybody
        }
        (_, "LeaseLeases") => Need::Root,
        // `etcdctl endpoint health` lists alarms. The handler asks for root to change them.
        (_, "Alarm") => Need::User,
        ("KV" | "Watch" | "Lease" | "Lock" | "Election", _) | (_, "UserGet" | "RoleGet") => {
            Need::User
        }
        _ => Need::Root,
    }
}

/// Sets the caller from the local settings, if the method can confirm them as it executes. Returns false
/// if the call needs [`admit`].
pub fn recognize(call: &mut Call) -> bool {
    let confirms = match names(call).1 {
        "Range" | "Put" | "Txn" | "DeleteRange" => true,
        // In a range, each further page would authenticate the caller again.
        "RangeStream" => !call.names_range(),
        _ => false,
    };
    if confirms
        && call.caller.is_anonymous()
        && let Some((caller, revision)) = call.etcd.users.recognize(call.credentials())
    {
        (call.caller, call.unconfirmed) = (caller, Some(revision));
    }
    call.unconfirmed.is_some()
}

/// Checks a call, and sets its caller.
pub async fn admit(mut call: Call) -> Result<Call, Status> {
    let need = need(&call);
    if need == Need::Anybody {
        return Ok(call);
    }
    // The node that has forwarded the call has identified its caller, by settings no newer than these.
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
        Err(_) if names(&call).0 == "Watch" => {}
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
