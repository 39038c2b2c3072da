//! Changes that this node requests itself, for the etcd API.

use crate::group::{Group, Origin};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberList, Transferred};

/// Returns the members after the change.
pub async fn change_members(main: &Group, change: MemberChange) -> Result<MemberList, ApiError> {
    let wish = ChangeRequest {
        change,
        force: false,
    };
    let members = super::make_change(main, Origin::NODE, &wish).await?.result;
    super::learn_address(main, &wish.change);
    Ok(members)
}

/// Makes this voter the leader.
pub async fn transfer_to(main: &Group, id: u64) -> Result<Transferred, ApiError> {
    Ok(super::hand_over(main, Origin::NODE, Some(id)).await?.result)
}
