//! Reads and changes the cluster settings, which `main` holds.

use super::versions::check_members_keep_limits;
use super::{Context, Operation, access_queue};
use crate::limits::LIST_BYTES;
use crate::service::group::{RequestContext, settings_too_large};
use crate::service::groups::GroupRouter;
use futures_util::future::join_all;
use raftwerk_channels::clock;
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Change, Desired, Difference};
use raftwerk_node::access_batch::{self, AccessRequest, Edit, Rejection};
use raftwerk_node::settings::Settings;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause between attempts to tell an unavailable range that authentication is enabled.
const NOTICE_RETRY: Duration = Duration::from_millis(100);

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

/// Changes users, roles or limits, if the caller is root in the settings that are being replaced.
pub struct ChangeAccess(pub Change);

impl Operation for ChangeAccess {
    type Reply = Result<(), AccessError>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let request = prepare(cx, Edit::Change(self.0.clone())).await?;
        match access_queue::submit(cx.group, request).await? {
            Ok(_) => {}
            Err(Rejection::Invalid(err)) => return Ok(Err(err)),
            Err(rejection) => return Err(rejection_error(rejection)),
        }
        if matches!(self.0, Change::Enable(_)) {
            cx.groups.announce_authentication().await;
        }
        Ok(Ok(()))
    }
}

/// Makes users, roles and limits match a file, as one change.
pub struct ApplyAccess {
    pub file: Arc<Desired>,
    /// Check the change and report its differences, but do not store it.
    pub is_dry_run: bool,
}

impl Operation for ApplyAccess {
    type Reply = Vec<Difference>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        cx.group.fetch_latest_settings().await?;
        let request = prepare(cx, Edit::File(Arc::clone(&self.file))).await?;
        let result = if self.is_dry_run {
            let settings = cx.group.node.settings();
            let accepts_certs = cx.group.node.accepts_client_certs;
            let applied = background::run(move || {
                let (_, mut results) = access_batch::apply(&settings, &[request], accepts_certs);
                results.remove(0)
            });
            applied.await?
        } else {
            access_queue::submit(cx.group, request).await?
        };
        result.map_err(rejection_error)
    }
}

/// Makes the checks that need no place in the queue.
async fn prepare(cx: &Context<'_>, edit: Edit) -> Result<AccessRequest, ApiError> {
    cx.group.check_not_diverged()?;
    if edit.sets_limit(&cx.group.node.settings().access) {
        Box::pin(check_members_keep_limits(cx.groups)).await?;
    }
    let caller = cx.origin.caller.clone();
    Ok(AccessRequest { caller, edit })
}

fn rejection_error(rejection: Rejection) -> ApiError {
    match rejection {
        Rejection::Invalid(err) => err.into(),
        Rejection::InvalidFile(reason) => ApiError::new(
            ErrorKind::BadChange,
            format!("{reason}. Nothing was changed"),
        ),
        Rejection::Lockout => {
            let message = "this would lock out the administrator: no user with the root role would \
                have a password, and this node has no --client-ca. Nothing was changed; first run \
                `raftwerk access set-password root -`";
            ApiError::new(ErrorKind::NotPossible, message)
        }
        Rejection::CallerLockout => {
            let message = "this would take the root role from you. Nothing was changed; list your \
                user with that role in the file, or apply it as the user root";
            ApiError::new(ErrorKind::NotPossible, message)
        }
        Rejection::TooLarge => settings_too_large(),
    }
}

impl GroupRouter {
    /// Waits until no node serves a range without knowing that authentication has been enabled.
    ///
    /// This writes an entry to the log of each range, which tells the range's replicas. If a range
    /// is unavailable, this waits for `confirmed_for` instead. A node that has not read `main` for
    /// that long stops serving its ranges, and a node that has read `main` knows of the change.
    pub async fn announce_authentication(&self) {
        // After this long, every node knows or has stopped serving. The extra 10% allows for a
        // slower clock at another node.
        let max_wait_micros = self.node.confirmed_for.0 + self.node.confirmed_for.0 / 10;
        // This node may not have applied the change yet. If it cannot catch up within that time,
        // the wait is over anyway.
        let sync = async {
            while self.main.sync_settings(RequestContext::NODE).await.is_err() {
                sleep(NOTICE_RETRY).await;
            }
        };
        if timeout(Duration::from_micros(max_wait_micros), sync)
            .await
            .is_err()
        {
            return;
        }
        let settings = self.node.settings();
        let notices = settings
            .ranges
            .ranges
            .iter()
            .map(|range| self.notify(range.group));
        // The wait counts from when this node applied the change that enabled authentication.
        let elapsed = clock::now().since(self.node.local_settings.enabled_at());
        let remaining = Duration::from_micros(max_wait_micros.saturating_sub(elapsed.0));
        let _ = timeout(remaining, join_all(notices)).await;
    }

    /// Writes to the log of the range with this group number that authentication is enabled.
    /// Retries until that succeeds, or the range has been removed.
    async fn notify(&self, number: GroupId) {
        loop {
            let settings = self.node.settings();
            let Some(range) = settings.ranges.group(number) else {
                return;
            };
            let group = self.for_range(range, /* forwarded */ false);
            if group
                .announce_authentication(RequestContext::NODE)
                .await
                .is_ok()
            {
                return;
            }
            sleep(NOTICE_RETRY).await;
        }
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
        cx.group.fetch_latest_settings().await?;
        let settings = cx.group.node.settings();
        settings.access.permissions(cx.origin.caller)?.root()?;
        cx.group.check_not_diverged()?;
        Ok(settings)
    }

    fn response_bytes(_: &Self::Reply) -> usize {
        LIST_BYTES
    }
}
