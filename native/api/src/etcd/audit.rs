//! Selects the etcd calls for the audit log, and reads their results from the responses.
//!
//! This works on encoded messages, so that it also covers a call that is proxied to a replica.

use super::methods::{Group, first_request};
use super::pb::alarm_request::AlarmAction;
use super::proto::{v3electionpb as election, v3lockpb as lock};
use super::{EtcdCall, auth, pb, requests};
use crate::auth::audit::{Action, AuditLog, Entry, Outcome, quoted};
use crate::encoding::decoding;
use crate::service::Requester;
use crate::service::local_node::LocalNode;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message;
use raftwerk_kv::Keys;
use raftwerk_net::grpc::{Code, Messages, Outgoing, Responses, Status};
use raftwerk_node::access::{Change, Password, Secret};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::hide_login;
use std::sync::Arc;

/// Describes a method's request. Returns `None` if it is invalid or concerns no audited key.
pub type Describe = fn(&LocalNode, Bytes) -> Option<Vec<Action>>;

/// Whether a method's calls are logged, and in which words.
#[derive(Clone, Copy)]
pub enum Audit {
    No,
    /// If they may write a key below `--audit-prefixes`.
    ByKey(Describe),
    Always(Describe),
}

/// How to describe a call, if it may be logged.
pub fn select(call: &EtcdCall) -> Option<Describe> {
    let describe = match call.method.audit {
        Audit::Always(describe) => describe,
        Audit::ByKey(describe) if call.group.node.audit.has_prefixes() => describe,
        Audit::ByKey(_) | Audit::No => return None,
    };
    // The client's node logs a call that it proxies to a range's replica.
    let is_proxied = call.head.forwarded && call.names_range() && call.method.group != Group::Main;
    let is_from_node = is_proxied && call.remote.as_ref()?.may_use_node_routes;
    (!is_from_node).then_some(describe)
}

/// Defines each [`Describe`] by the request's type, and an expression that is its [`Action`].
macro_rules! descriptions {
    ($($name:ident = |$node:tt, $request:tt: $kind:ty| $action:expr;)*) => {$(
        pub const $name: Describe = |$node, bytes| {
            let $request = <$kind>::decode(bytes).ok()?;
            Some(vec![$action])
        };
    )*};
}

descriptions! {
    PUT = |node, request: pb::PutRequest| node.audit.put(&request.key)?;
    DELETE = |node, request: pb::DeleteRangeRequest| {
        node.audit.delete(&requests::keys(&request.key, &request.range_end).ok()?)?
    };
    REVOKE = |_, request: pb::LeaseRevokeRequest| Action::revoke_lease(request.id);
    LOCK = |node, request: lock::LockRequest| enqueue(&node.audit, &request.name)?;
    UNLOCK = |node, request: lock::UnlockRequest| {
        node.audit.delete(&Keys::One(request.key[..].into()))?
    };
    CAMPAIGN = |node, request: election::CampaignRequest| enqueue(&node.audit, &request.name)?;
    PROCLAIM = |node, request: election::ProclaimRequest| node.audit.put(&request.leader?.key)?;
    RESIGN = |node, request: election::ResignRequest| {
        node.audit.delete(&Keys::One(request.leader?.key[..].into()))?
    };

    SNAPSHOT = |_, _: pb::SnapshotRequest| Action::backup();
    COMPACT = |_, request: pb::CompactionRequest| {
        Action::compact(Some(request.revision.try_into().ok()?))
    };
    ALARM = |_, request: pb::AlarmRequest| {
        let verb = match AlarmAction::try_from(request.action).ok()? {
            AlarmAction::Get => return None,
            AlarmAction::Activate => "raise",
            AlarmAction::Deactivate => "disarm",
        };
        let alarm = pb::AlarmType::try_from(request.alarm).ok()?;
        Action::alarm(verb, &format!("{alarm:?}").to_uppercase())
    };
    MOVE_LEADER = |_, request: pb::MoveLeaderRequest| {
        Action::transfer(Some(NodeId(request.target_id)))
    };

    ENABLE = |node, _: pb::AuthEnableRequest| access(node, &Change::Enable(Secret::default()));
    DISABLE = |node, _: pb::AuthDisableRequest| access(node, &Change::Disable);
    ADD_USER = |node, request: pb::AuthUserAddRequest| {
        access(node, &Change::AddUser(request.name, None))
    };
    SET_PASSWORD = |node, request: pb::AuthUserChangePasswordRequest| {
        let omitted = Password::Bcrypt(String::new());
        access(node, &Change::SetPassword(request.name, omitted))
    };
    DELETE_USER = |node, request: pb::AuthUserDeleteRequest| {
        access(node, &Change::DeleteUser(request.name))
    };
    GRANT_ROLE = |node, request: pb::AuthUserGrantRoleRequest| {
        access(node, &Change::GrantRole(request.user, request.role))
    };
    REVOKE_ROLE = |node, request: pb::AuthUserRevokeRoleRequest| {
        access(node, &Change::RevokeRole(request.name, request.role))
    };
    ADD_ROLE = |node, request: pb::AuthRoleAddRequest| access(node, &Change::AddRole(request.name));
    DELETE_ROLE = |node, request: pb::AuthRoleDeleteRequest| {
        access(node, &Change::DeleteRole(request.role))
    };
    PERMIT = |node, request: pb::AuthRoleGrantPermissionRequest| {
        let permission = auth::permission(request.perm).ok()?;
        access(node, &Change::GrantPermission(request.name, permission))
    };
    FORBID = |node, request: pb::AuthRoleRevokePermissionRequest| {
        let key = request.key.into();
        access(node, &Change::RevokePermission(request.role, key, request.range_end.into()))
    };

    ADD_MEMBER = |_, request: pb::MemberAddRequest| {
        let urls = quoted(hide_login(&request.peer_ur_ls.join(",")));
        Action::new(format!("add a member at {urls}"))
    };
    UPDATE_MEMBER = |_, request: pb::MemberUpdateRequest| {
        let urls = quoted(hide_login(&request.peer_ur_ls.join(",")));
        Action::new(format!("move member {} to {urls}", request.id))
    };
    REMOVE_MEMBER = |_, request: pb::MemberRemoveRequest| {
        members(MemberChange::Remove { id: NodeId(request.id) })
    };
    PROMOTE_MEMBER = |_, request: pb::MemberPromoteRequest| {
        members(MemberChange::Promote { id: NodeId(request.id) })
    };
}

pub const TXN: Describe = |node, bytes| {
    let request = pb::TxnRequest::decode(bytes).ok()?;
    Some(
        node.audit
            .transaction(&requests::transaction(&request).ok()?),
    )
};

fn access(node: &LocalNode, change: &Change) -> Action {
    Action::access(&node.settings().access, change)
}

fn members(change: MemberChange) -> Action {
    Action::members(&ChangeRequest {
        change,
        force: false,
    })
}

/// The key is not known yet, because the call may have to grant its own lease.
fn enqueue(log: &AuditLog, name: &[u8]) -> Option<Action> {
    let queue = [name, b"/"].concat();
    log.covers(&Keys::prefix(&queue)).then(|| {
        Action::write(
            format!("put a lock key below {}", quoted(&queue)),
            Some(&queue),
        )
    })
}

/// Runs a call that has a single request, and logs it. `admitted` is the result of its
/// authentication.
pub async fn run(
    call: EtcdCall,
    admitted: Result<EtcdCall, Status>,
    describe: Describe,
    requests: Messages,
) -> Result<Responses, Status> {
    let caller = match &admitted {
        Ok(admitted) => admitted.caller.clone(),
        // A rejected call is logged only if its sender is a user.
        Err(status) => {
            let user = call.etcd.users.recognize(call.credentials());
            user.ok_or_else(|| status.clone())?.0
        }
    };
    let request = first_request(requests).await?;
    let node = Arc::clone(&call.group.node);
    let remote = call.remote.clone();
    let bytes = request.clone();
    let open = move || {
        let remote = remote?;
        let actions = describe(&node, bytes)?;
        Some(node.audit.open(&caller, &remote, actions))
    };
    // Describing a request decodes it, which must not block this thread if it is large.
    let mut entry = decoding::decode(request.len(), open).await?;
    if let Some(entry) = entry.as_ref().filter(|_| call.names_range()) {
        entry.set_range(&call.head.range);
    }
    let responses = match admitted {
        Ok(call) => {
            let requests = stream::iter([Ok(request)]).boxed();
            stream::once(call.run_in_range(requests))
                .try_flatten()
                .boxed()
        }
        Err(status) => {
            // It never ran, whatever its code.
            if let Some(entry) = entry.take() {
                entry.set_outcome(Outcome::Rejected(format!("{:?}", status.code)));
            }
            stream::iter([Err(status)]).boxed()
        }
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
