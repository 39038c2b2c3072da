//! Reads and updates the cluster settings, which `main` stores.

use super::{GroupHandle, RequestContext};
use crate::limits::REQUEST_TIMEOUT;
use crate::problems;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, CommandResult};
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::Instant;

impl GroupHandle {
    /// Waits until the local settings include every change that completed before this call.
    pub fn fetch_latest_settings(&self) -> impl Future<Output = Result<(), ApiError>> {
        self.sync_settings(RequestContext::NODE)
    }

    /// Like [`GroupHandle::fetch_latest_settings`], but only if newer settings are known to exist.
    pub async fn refresh_settings_if_stale(&self) -> Result<(), ApiError> {
        if self.node.local_settings.is_behind() {
            self.sync_settings(RequestContext::NODE).await?;
        }
        Ok(())
    }

    /// Like [`GroupHandle::fetch_latest_settings`], within the deadline of the request `origin`.
    pub async fn sync_settings(&self, origin: RequestContext<'_>) -> Result<(), ApiError> {
        self.read_settings(origin, ReadPath::Follower).await
    }

    /// Like [`GroupHandle::sync_settings`], with a choice of how the read is made linearizable.
    pub async fn read_settings(
        &self,
        origin: RequestContext<'_>,
        path: ReadPath,
    ) -> Result<(), ApiError> {
        let read = self.read_unconfirmed(origin, Some(path), &ReadQuery::Barrier);
        Box::pin(read).await.map(drop).map_err(pre_write_error)
    }

    /// Applies `change` to the settings, and returns its result. The settings stay unchanged if
    /// `change` fails. It may run several times (see [`GroupHandle::update_settings`]).
    pub async fn change_settings<T: Send>(
        &self,
        change: impl Fn(&mut Settings) -> Result<T, ApiError> + Sync,
    ) -> Result<T, ApiError> {
        let mut result = None;
        let mut update = |settings: &mut Settings| result.insert(change(settings)).is_ok();
        self.update_settings(&mut update).await?;
        result.expect("the function has run")
    }

    /// Applies `change` to the latest settings, and stores the result by compare-and-swap. After a
    /// conflict, `change` runs again. Nothing is written if it returns false or changes nothing.
    pub async fn update_settings(
        &self,
        change: &mut (dyn FnMut(&mut Settings) -> bool + Send),
    ) -> Result<(), ApiError> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < deadline {
            self.barrier(RequestContext::NODE).await?;
            let before = self.node.settings();
            let mut after = Settings::clone(&before);
            if !change(&mut after) || after == *before {
                return Ok(());
            }
            if self.swap_settings(after.to_command()).await? {
                return Ok(());
            }
        }
        Err(settings_conflict())
    }

    /// Executes a [`Settings::to_command`]. Returns false if the settings have changed meanwhile.
    pub async fn swap_settings(&self, command: Command) -> Result<bool, ApiError> {
        if command.validate().is_err() {
            return Err(settings_too_large());
        }
        let result = self.execute(command).await?;
        Ok(matches!(
            result,
            CommandResult::Compared {
                succeeded: true,
                ..
            }
        ))
    }
}

/// The error for a change that other changes of the settings have kept overtaking.
pub fn settings_conflict() -> ApiError {
    let message =
        "conflict with concurrent settings changes. Nothing was changed; try again shortly";
    ApiError::new(ErrorKind::Overloaded, message)
}

/// Converts the error of a read that prepares a write. The write has not been sent yet, but a
/// timeout (504) would tell the client that it may have been executed. So report "no leader".
pub fn pre_write_error(error: ApiError) -> ApiError {
    match error.kind() {
        ErrorKind::Timeout => problems::no_leader(),
        _ => error,
    }
}

/// The error for settings that would exceed the maximum value size.
pub fn settings_too_large() -> ApiError {
    ApiError::data_too_large(
        "the users, roles and other cluster settings would exceed their limit of 1.5 MiB. Nothing \
         was changed; delete unused users, roles or permissions",
    )
}
