//! Finds out whether every member keeps the limits. 0.11.0 drops them when it changes the settings,
//! and does not enforce them.

use super::group::RequestContext;
use super::groups::GroupRouter;
use super::messages::ForwardedOperation;
use futures_util::future::join_all;
use parking_lot::Mutex;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::MemberStatus;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::time::Duration;

/// The only release without limits that can be a member.
const WITHOUT_LIMITS: &str = "0.11.0";

/// How long a member may take to respond.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether each peer keeps limits, by the version that it announced when it last connected. It
/// decides only for a member that does not respond, so that one failure does not prevent a limit.
#[derive(Default)]
pub struct AnnouncedVersions(Mutex<BTreeMap<NodeId, bool>>);

impl AnnouncedVersions {
    pub fn record(&self, peer: NodeId, version: &[u8]) {
        self.0
            .lock()
            .insert(peer, version != WITHOUT_LIMITS.as_bytes());
    }
}

/// # Errors
/// A member runs 0.11.0, or its version is unknown.
pub async fn check_members_keep_limits(groups: &GroupRouter) -> Result<(), ApiError> {
    let mut members = groups.main.status().await?.members;
    // A learner that has never connected has not started yet.
    members.retain(|member| {
        let is_unstarted =
            member.kind == "learner" && groups.node.peers.levels.of(member.id).is_none();
        member.id != groups.node.id && !is_unstarted
    });
    let results = join_all(members.iter().map(|member| keeps_limits(groups, member.id))).await;
    for (MemberStatus { id, .. }, keeps_limits) in members.iter().zip(results) {
        let message = match keeps_limits {
            Some(true) => continue,
            Some(false) => format!(
                "node {id} runs {WITHOUT_LIMITS}, which would drop the limits. Nothing was \
                 changed; upgrade it first"
            ),
            None => format!(
                "node {id} does not respond, and may run {WITHOUT_LIMITS}, which would drop the \
                 limits. Nothing was changed; try another node, or start or remove that one"
            ),
        };
        return Err(ApiError::new(ErrorKind::TooOld, message));
    }
    Ok(())
}

async fn keeps_limits(groups: &GroupRouter, member: NodeId) -> Option<bool> {
    let node = &groups.node;
    if node.is_connected_to(member) {
        let envelope = groups
            .main
            .envelope(RequestContext::NODE, ForwardedOperation::KeepsLimits);
        let message = envelope.message_for(groups.main.number());
        match groups
            .relayer
            .send_to_replica(node, member, message, PROBE_TIMEOUT)
            .await
        {
            Ok(_) => return Some(true),
            Err(error) if error.kind() == ErrorKind::TooOld => return Some(false),
            Err(_) => {}
        }
    }
    node.versions.0.lock().get(&member).copied()
}
