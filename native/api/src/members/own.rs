//! Changes that this node requests itself, for the etcd API and for placement.

use crate::ApiCall;
use crate::group::Group;
use crate::login::Logins;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, Method};
use raftwerk_net::budget::Part;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberList, TransferTo, Transferred};
use serde::Serialize;

/// Returns the members after the change.
pub async fn change_members(main: &Group, change: MemberChange) -> Result<MemberList, ApiError> {
    let wish = ChangeRequest {
        change,
        force: false,
    };
    let call = for_leader(main, "/v1/cluster/members", &wish);
    let done = super::make_change(main, &call, wish).await?;
    done.value(|(list, _)| list, unreadable).await
}

/// Makes this voter the leader.
pub async fn transfer_to(main: &Group, id: u64) -> Result<Transferred, ApiError> {
    let call = for_leader(main, "/v1/cluster/transfer", &TransferTo { to: Some(id) });
    let done = super::hand_over(main, &call, Some(id)).await?;
    done.value(|(done, _)| done, unreadable).await
}

/// What is sent if another node leads. That node does not see the client, whom this one has admitted
/// as root.
fn for_leader(main: &Group, path: &str, body: &impl Serialize) -> ApiCall {
    let access = &main.node.settings().access;
    let caller = access.root();
    let token = Logins::proxy_token(access, &caller).ok();
    let token = token.and_then(|token| Some((AUTHORIZATION, token.try_into().ok()?)));
    ApiCall {
        caller,
        method: Method::POST,
        target: path.to_string(),
        headers: HeaderMap::from_iter(token),
        body: serde_json::to_vec(body).expect("numbers and texts").into(),
        room: Part::default(),
    }
}

fn unreadable() -> ApiError {
    ApiError::change_unknown("the answer of the leader cannot be read")
}
