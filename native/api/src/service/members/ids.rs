//! Keeps member IDs unique. A node that joins without an ID first reserves one.
//!
//! The counter is replicated, so no ID is issued twice. Joining takes a second request, so a node
//! that dies before storing its ID only leaves a gap.

use crate::service::group::GroupHandle;
use raftwerk_net::problem::ApiError;
use raftwerk_node::admission::UsedIds;
use raftwerk_node::settings::Settings;
use raftwerk_wire::ids::NodeId;
use std::time::Duration;

/// How long a member's removal waits for the used IDs to be recorded. It then proceeds, because a
/// cluster that rejects writes must still be able to remove a member.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

/// Copies the IDs of all past and present members to the replicated settings. A node that catches
/// up from a snapshot then also knows the members that joined and left while it was down. If this
/// fails, [`sync_used_ids`] tries again later.
pub(super) async fn record_used_ids(main: &GroupHandle) {
    if has_unrecorded_ids(main) {
        let record = |settings: &mut Settings| {
            Ok::<_, ApiError>(settings.used_ids.add(main.node.peers.roster.used_ids().0))
        };
        let _ = tokio::time::timeout(RECORD_TIMEOUT, Box::pin(main.change_settings(record))).await;
    }
}

/// Runs [`record_used_ids`] if necessary. The leader calls this periodically, so that members that
/// are removed automatically are recorded too.
pub async fn sync_used_ids(main: &GroupHandle) {
    if has_unrecorded_ids(main)
        && let Ok(status) = main.status().await
    {
        // The settings need no record until a member has been added or removed. To detect that,
        // collect the IDs of the initial members that are still members, each as an interval `[id,
        // id]`. An added or removed member's ID is used, but is missing from that set.
        let members = status.members.iter().map(|member| member.id);
        let mut remaining_initial_ids = UsedIds::default();
        remaining_initial_ids.add(
            members
                .filter(|id| status.initial_members.contains(id))
                .map(|NodeId(id)| [id, id]),
        );
        if main.node.peers.roster.used_ids() != remaining_initial_ids {
            record_used_ids(main).await;
        }
    }
}

fn has_unrecorded_ids(main: &GroupHandle) -> bool {
    main.node.peers.roster.used_ids() != main.node.settings().used_ids
}
