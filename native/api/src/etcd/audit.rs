//! Selects the etcd calls for the audit log, and reads their results from the responses.
//!
//! This works on encoded messages, so that it also covers a call that is proxied to a replica.

use super::methods::first_request;
use super::proto::{v3electionpb as election, v3lockpb as lock};
use super::{EtcdCall, auth, pb, requests};
use crate::auth::audit::{Action, AuditLog, Entry, Outcome, quoted};
use crate::encoding::decoding;
use crate::service::Requester;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message;
use raftwerk_kv::Keys;
use raftwerk_net::grpc::{Code, Messages, Outgoing, Responses, Status};
use raftwerk_node::access::{Change, Password, Secret};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ids::NodeId;
use std::sync::Arc;

/// Describes a method's request. Returns `None` if it is invalid or concerns no audited key.
pub type Describe = fn(&AuditLog, Bytes) -> Option<Vec<Action>>;

/// Builds a [`Describe`] from the request's type, and an expression that is an `Option<Action>`.
macro_rules! describe {
    (|$log:tt, $request:tt: $kind:ty| $action:expr) => {
        |$log, bytes| {
            let $request = <$kind>::decode(bytes).ok()?;
            Some(vec![$action?])
        }
    };
}

/// How to describe a call of the method with this gateway path, if the call may be logged.
pub fn select(call: &EtcdCall, method: &str) -> Option<Describe> {
    let log = &call.group.node.audit;
    if method.starts_with("auth/") || method.starts_with("cluster/") {
        return administration(method);
    }
    // The other methods may be proxied to a range's replica, and the client's node logs them.
    let is_from_node =
        call.head.forwarded && call.names_range() && call.remote.as_ref()?.may_use_node_routes;
    Some(match method {
        _ if is_from_node => return None,
        "maintenance/snapshot" => |_, _| Some(vec![Action::backup()]),
        "kv/compaction" => describe!(|_, request: pb::CompactionRequest| {
            Some(Action::compact(Some(request.revision.try_into().ok()?)))
        }),
        _ if log.has_prefixes() => write(method)?,
        _ => return None,
    })
}

fn administration(method: &str) -> Option<Describe> {
    fn access(change: &Change) -> Option<Action> {
        Some(Action::access(change))
    }
    fn members(change: MemberChange) -> Option<Action> {
        let force = false;
        Some(Action::members(&ChangeRequest { change, force }))
    }
    Some(match method {
        "auth/enable" => |_, _| Some(vec![access(&Change::Enable(Secret::default()))?]),
        "auth/disable" => |_, _| Some(vec![access(&Change::Disable)?]),
        "auth/user/add" => describe!(|_, request: pb::AuthUserAddRequest| {
            access(&Change::AddUser(request.name, None))
        }),
        "auth/user/changepw" => describe!(|_, request: pb::AuthUserChangePasswordRequest| {
            let omitted = Password::Bcrypt(String::new());
            access(&Change::SetPassword(request.name, omitted))
        }),
        "auth/user/delete" => describe!(|_, request: pb::AuthUserDeleteRequest| {
            access(&Change::DeleteUser(request.name))
        }),
        "auth/user/grant" => describe!(|_, request: pb::AuthUserGrantRoleRequest| {
            access(&Change::GrantRole(request.user, request.role))
        }),
        "auth/user/revoke" => describe!(|_, request: pb::AuthUserRevokeRoleRequest| {
            access(&Change::RevokeRole(request.name, request.role))
        }),
        "auth/role/add" => describe!(|_, request: pb::AuthRoleAddRequest| {
            access(&Change::AddRole(request.name))
        }),
        "auth/role/delete" => describe!(|_, request: pb::AuthRoleDeleteRequest| {
            access(&Change::DeleteRole(request.role))
        }),
        "auth/role/grant" => describe!(|_, request: pb::AuthRoleGrantPermissionRequest| {
            let permission = auth::permission(request.perm).ok()?;
            access(&Change::GrantPermission(request.name, permission))
        }),
        "auth/role/revoke" => describe!(|_, request: pb::AuthRoleRevokePermissionRequest| {
            let key = request.key.into();
            let end = request.range_end.into();
            access(&Change::RevokePermission(request.role, key, end))
        }),
        "cluster/member/add" => describe!(|_, request: pb::MemberAddRequest| {
            let urls = quoted(request.peer_ur_ls.join(","));
            Some(Action::new(format!("add a member at {urls}")))
        }),
        "cluster/member/update" => describe!(|_, request: pb::MemberUpdateRequest| {
            let urls = quoted(request.peer_ur_ls.join(","));
            Some(Action::new(format!("move member {} to {urls}", request.id)))
        }),
        "cluster/member/remove" => describe!(|_, request: pb::MemberRemoveRequest| {
            let id = NodeId(request.id);
            members(MemberChange::Remove { id })
        }),
        "cluster/member/promote" => describe!(|_, request: pb::MemberPromoteRequest| {
            let id = NodeId(request.id);
            members(MemberChange::Promote { id })
        }),
        _ => return None,
    })
}

fn write(method: &str) -> Option<Describe> {
    /// The key is not known yet, because the call may have to grant its own lease.
    fn enqueue(log: &AuditLog, name: &[u8]) -> Option<Action> {
        let queue = [name, b"/"].concat();
        log.covers(&Keys::prefix(&queue))
            .then(|| Action::write(format!("put a lock key below {}", quoted(&queue))))
    }
    Some(match method {
        "kv/put" => describe!(|log, request: pb::PutRequest| log.put(&request.key)),
        "kv/deleterange" => describe!(|log, request: pb::DeleteRangeRequest| {
            log.delete(&requests::keys(&request.key, &request.range_end).ok()?)
        }),
        "kv/txn" => |log, bytes| {
            let request = pb::TxnRequest::decode(bytes).ok()?;
            Some(log.transaction(&requests::transaction(&request).ok()?))
        },
        "lease/revoke" => describe!(|_, request: pb::LeaseRevokeRequest| {
            Some(Action::revoke_lease(request.id))
        }),
        "lock/lock" => describe!(|log, request: lock::LockRequest| enqueue(log, &request.name)),
        "lock/unlock" => describe!(|log, request: lock::UnlockRequest| {
            log.delete(&Keys::One(request.key[..].into()))
        }),
        "election/campaign" => {
            describe!(|log, request: election::CampaignRequest| enqueue(log, &request.name))
        }
        "election/proclaim" => {
            describe!(|log, request: election::ProclaimRequest| log.put(&request.leader?.key))
        }
        "election/resign" => describe!(|log, request: election::ResignRequest| {
            log.delete(&Keys::One(request.leader?.key[..].into()))
        }),
        _ => return None,
    })
}

/// Runs a call that has a single request, and logs it. `admitted` is the result of its
/// authentication.
pub async fn run<F>(
    call: EtcdCall,
    admitted: Result<EtcdCall, Status>,
    describe: Describe,
    requests: Messages,
    execute: impl FnOnce(EtcdCall, Messages) -> F,
) -> Result<Responses, Status>
where
    F: Future<Output = Result<Responses, Status>> + Send + 'static,
{
    let caller = match &admitted {
        Ok(admitted) => admitted.caller.clone(),
        // A rejected call is logged only if its sender is a user.
        Err(status) => {
            let user = call.etcd.users.recognize(call.credentials());
            user.ok_or_else(|| status.clone())?.0
        }
    };
    let request = first_request(requests).await?;
    let log = Arc::clone(&call.group.node.audit);
    let remote = call.remote.clone();
    let bytes = request.clone();
    let open = move || Some(log.open(&caller, &*remote?, describe(&log, bytes)?));
    let mut entry = decoding::decode(request.len(), open).await?;
    if let Some(entry) = entry.as_ref().filter(|_| call.names_range()) {
        entry.set_range(&call.head.range);
    }
    let responses = match admitted {
        Ok(call) => {
            let requests = stream::iter([Ok(request)]).boxed();
            stream::once(execute(call, requests)).try_flatten().boxed()
        }
        Err(status) => stream::iter([Err(status)]).boxed(),
    };
    let logged = responses.map(move |mut response| {
        if let Some(entry) = entry.take() {
            close(&entry, &mut response);
        }
        response
    });
    Ok(logged.boxed())
}

/// The first fields of a response.
#[derive(Message)]
struct ResponseHead {
    #[prost(message, optional, tag = "1")]
    header: Option<pb::ResponseHeader>,
    /// Meaningful only for a transaction.
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

/// Records the result of a call, from its first response.
fn close(entry: &Entry, response: &mut Result<Outgoing, Status>) {
    use Code::{Canceled, DeadlineExceeded, Internal, Unavailable, Unknown};
    match response {
        Ok(message) => {
            let mut head = ResponseHead::default();
            // This may fail after the header: the chunk can end anywhere, and the second field's
            // type depends on the method. The fields that were read remain.
            let _ = head.merge(message.peek());
            if let Some(header) = head.header {
                entry.set_revision(header.revision.cast_unsigned());
            }
            entry.keep_branch(head.succeeded);
            entry.set_outcome(Outcome::Done);
        }
        Err(status) => entry.set_outcome(match status.code {
            Canceled | DeadlineExceeded | Internal | Unavailable | Unknown => Outcome::Unknown,
            code => Outcome::Rejected(format!("{code:?}")),
        }),
    }
}
