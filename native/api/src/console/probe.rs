//! `GET /v1/cluster/console`: tells the console whether it can use this node, and how to reach the others.
//!
//! The route is public, because the console confirms the cluster ID before it sends a token. It reads
//! only local state, so it works without a quorum and causes no Raft traffic.

use crate::encoding::json::json;
use crate::http::checks::credentials;
use crate::http::response::HttpResult;
use crate::service::group::GroupHandle;
use crate::service::users::{RequiredAccess, Users};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use raftwerk_wire::access::Token;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::routes::Route;
use serde::Serialize;
use std::sync::Arc;

#[derive(Serialize)]
struct NodeInfo {
    cluster: String,
    node: NodeId,
    /// Whether the node is a member that knows a leader, and is not stopping.
    is_ready: bool,
    /// `None` if the caller must sign in.
    login: Option<Login>,
}

#[derive(Serialize)]
struct Login {
    user: Option<String>,
    /// Replaces the password at other nodes, to which the browser does not send it.
    token: Option<Token>,
    member_urls: Vec<String>,
    /// The members to which this node has no connection.
    disconnected: Vec<NodeId>,
}

pub(crate) async fn probe(
    State(main): State<Arc<GroupHandle>>,
    State(users): State<Arc<Users>>,
    request: Parts,
) -> HttpResult {
    let node = &main.node;
    let remote = request.extensions.get::<Arc<Remote>>().map(Arc::as_ref);
    let presented = credentials(Route::ConsoleProbe, &request.headers, remote);
    // A token would outlive the revocation of a certificate, so only passwords and logins get one.
    let gets_token = !presented.survive_password_change(&node.settings().access);
    let caller = users.identify(presented, RequiredAccess::User).await;
    let status = main.status().await?;
    let login = caller.ok().map(|caller| {
        let token = users.logins.token(&node.settings().access, &caller).ok();
        let seconds = users.logins.token_seconds;
        let disconnected = status.members.iter().filter(|member| !member.connected);
        Login {
            disconnected: disconnected.map(|member| member.id).collect(),
            user: match caller {
                Caller::User(name, ..) => Some(name),
                Caller::Anonymous | Caller::Supervisor => None,
            },
            token: token
                .filter(|_| gets_token)
                .map(|token| Token { token, seconds }),
            member_urls: status
                .members
                .into_iter()
                .map(|member| member.url)
                .collect(),
        }
    });
    let is_member = !status.removed && node.peers.records.not_admitted().is_none();
    let is_stopping = *node.phases.borrow() > ShutdownPhase::Serving;
    let info = NodeInfo {
        cluster: node.cluster.clone(),
        node: node.id,
        is_ready: is_member && !is_stopping && status.leader.is_some(),
        login,
    };
    Ok(json(StatusCode::OK, &info))
}
