//! Reads and changes the cluster settings, which `main` holds.

use super::{Context, Operation};
use crate::limits::LIST_BYTES;
use crate::service::group::RequestContext;
use crate::service::groups::GroupRouter;
use futures_util::future::join_all;
use raftwerk_channels::clock;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Access, Change, ROOT};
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

/// Changes users or roles, if the caller is root in the settings that are being replaced.
pub struct ChangeAccess(pub Change);

impl Operation for ChangeAccess {
    type Reply = Result<(), AccessError>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        cx.group.check_not_diverged()?;
        let change = |settings: &mut Settings| {
            let access = &mut settings.access;
            access.permissions(cx.origin.caller)?.root()?;
            let may_need_cert = cx.group.node.accepts_client_certs || root_needs_cert(access);
            access.change(self.0.clone())?;
            if root_needs_cert(access) && !may_need_cert {
                return Err(Rejection::Lockout);
            }
            Ok(())
        };
        let result = match ChangeSettings(&change).execute(cx).await? {
            Ok(()) => Ok(()),
            Err(Rejection::Invalid(err)) => Err(err),
            Err(Rejection::Lockout) => {
                let message = "this would lock out the administrator: no user with the root role would \
                    have a password, and this node has no --client-ca. Nothing was changed; first run \
                    `raftwerk access set-password root -`";
                return Err(ApiError::new(ErrorKind::NotPossible, message));
            }
        };
        if result.is_ok() && matches!(self.0, Change::Enable(_)) {
            cx.groups.announce_authentication().await;
        }
        Ok(result)
    }
}

/// Why an access change is not stored.
enum Rejection {
    Invalid(AccessError),
    Lockout,
}

impl From<AccessError> for Rejection {
    fn from(err: AccessError) -> Rejection {
        Rejection::Invalid(err)
    }
}

/// Whether a client certificate is the only way to act with the root role.
fn root_needs_cert(access: &Access) -> bool {
    let mut administrators = access
        .users
        .values()
        .filter(|user| user.roles.contains(ROOT));
    access.enabled && administrators.all(|user| user.password.is_none())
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
