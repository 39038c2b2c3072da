//! Reads and changes the cluster settings, which `main` holds.

use super::{Context, Operation};
use crate::limits::LIST_BYTES;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Change;
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::AccessError;
use std::sync::Arc;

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
        ChangeSettings(&change).execute(cx).await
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
