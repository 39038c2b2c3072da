//! Reads and changes the cluster settings, which `main` holds.

use super::{Context, Operation};
use crate::group::Origin;
use crate::groups::Groups;
use crate::limits::{LEADERLESS, LIST_BYTES};
use futures_util::future::join_all;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Change;
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::AccessError;
use std::sync::Arc;
use tokio::time::timeout;

/// Applies a function to the current settings. They stay unchanged if it fails.
pub struct ChangeSettings<'a, T, E>(pub &'a (dyn Fn(&mut Settings) -> Result<T, E> + Sync));

impl<T: Send, E: Send> Operation for ChangeSettings<'_, T, E> {
    type Reply = Result<T, E>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let mut result = None;
        let mut change = |settings: &mut Settings| result.insert(self.0(settings)).is_ok();
        cx.group.update_settings(&mut change).await?;
        Ok(result.expect("the function has run"))
    }
}

/// Changes users or roles, if the caller is root in the settings that are being replaced.
pub struct ChangeAccess(pub Change);

impl Operation for ChangeAccess {
    type Reply = Result<(), AccessError>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let change = |settings: &mut Settings| {
            settings.access.permissions(cx.origin.caller)?.root()?;
            settings.access.change(self.0.clone())
        };
        let result = ChangeSettings(&change).execute(cx).await?;
        if result.is_ok() && matches!(self.0, Change::Enable(_)) {
            cx.groups.announce_authentication().await;
        }
        Ok(result)
    }
}

impl Groups {
    /// Writes to the log of every range that authentication has been enabled.
    ///
    /// A range that is unavailable is skipped, because the change has already taken effect. It gets the notice
    /// before its next write.
    pub async fn announce_authentication(&self) {
        let settings = self.node.settings();
        let writes = settings.ranges.ranges.iter().map(|range| async move {
            let group = self.of_range(range, false);
            let _ = timeout(2 * LEADERLESS, group.announce_authentication(Origin::NODE)).await;
        });
        join_all(writes).await;
    }
}

/// Reads all users and roles.
pub struct ReadAccess;

impl Operation for ReadAccess {
    type Reply = Arc<Settings>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        cx.group.refresh_settings(true).await?;
        let settings = cx.group.node.settings();
        settings.access.permissions(cx.origin.caller)?.root()?;
        Ok(settings)
    }

    fn response_bytes(_: &Self::Reply) -> usize {
        LIST_BYTES
    }
}
