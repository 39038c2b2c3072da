//! Changes that this node requests itself, for the etcd API.

use crate::group::{Group, Origin};
use crate::older_versions::{own_request, value_or_relay};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberList, TransferTo, Transferred};

/// Returns the members after the change.
pub async fn change_members(main: &Group, change: MemberChange) -> Result<MemberList, ApiError> {
    let wish = ChangeRequest {
        change,
        force: false,
    };
    let call = || own_request(main, "/v1/cluster/members", &wish);
    let change = || async {
        let done = super::make_change(main, Origin::NODE, &wish).await;
        done.map(|done| done.result)
    };
    let members = value_or_relay(main, call, change).await?;
    super::learn_address(main, &wish.change);
    Ok(members)
}

/// Makes this voter the leader.
pub async fn transfer_to(main: &Group, id: u64) -> Result<Transferred, ApiError> {
    let call = || own_request(main, "/v1/cluster/transfer", &TransferTo { to: Some(id) });
    let transfer = || async {
        let done = super::hand_over(main, Origin::NODE, Some(id)).await;
        done.map(|done| done.result)
    };
    value_or_relay(main, call, transfer).await
}
