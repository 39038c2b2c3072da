//! Finds out whether every member keeps the limits. 0.11.0 drops them when it changes the settings,
//! and does not enforce them.

use super::groups::GroupRouter;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;

/// The only release without limits that can be a member. As a leader, it does not check the quota of
/// a forwarded write either.
pub const WITHOUT_LIMITS: &str = "0.11.0";

/// A member that is down counts with its last version, so that one failure does not prevent a limit.
///
/// # Errors
/// A member runs 0.11.0, or its version is unknown.
pub async fn check_members_keep_limits(groups: &GroupRouter) -> Result<(), ApiError> {
    let levels = &groups.node.peers.levels;
    for member in groups.main.status().await?.members {
        let id = member.id;
        // A learner that has never connected has not started yet.
        let is_unstarted = member.kind == "learner" && levels.of(id).is_none();
        if id == groups.node.id || is_unstarted {
            continue;
        }
        let message = match levels.version_of(id) {
            Some(version) if version != WITHOUT_LIMITS => continue,
            Some(_) => format!(
                "node {id} runs {WITHOUT_LIMITS}, which would drop the limits. Nothing was \
                 changed; upgrade it first"
            ),
            None => format!(
                "node {id} is not connected, and may run {WITHOUT_LIMITS}, which would drop the \
                 limits. Nothing was changed; try another node, or start or remove that one"
            ),
        };
        return Err(ApiError::new(ErrorKind::TooOld, message));
    }
    Ok(())
}
