//! Carries out the rules of `raftwerk_node::access` that keep outdated state from authorizing a request.

use super::settings::pre_write_error;
use super::{GroupHandle, RequestContext};
use crate::forwarding::errors::stale_settings;
use crate::limits::REQUEST_TIMEOUT;
use crate::problems;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Request, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_node::freshness::{LeaseGuard, ServedRead, permissions_changed};
use raftwerk_node::settings::Settings;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The pause before a request that changes a lease is retried, if the leader could not yet verify
/// the caller's permission because of an unapplied entry.
const GUARD_RETRY: Duration = Duration::from_millis(10);

impl GroupHandle {
    /// Whether the caller is subject to permission checks: authentication may be enabled, and the
    /// caller is not the node itself or its supervisor.
    pub fn needs_permission_checks(&self, caller: &Caller) -> bool {
        self.node.local_settings.may_require_auth() && *caller != Caller::Supervisor
    }

    /// Users and roles are stored in `main`, so a read of another group does not update them.
    /// Returns how to read `main` after such a read, or `None` if that is unnecessary.
    /// `is_confirmed_elsewhere` means that another step of the request reads `main`.
    fn path_for_settings_read(
        &self,
        caller: &Caller,
        path: Option<ReadPath>,
        is_confirmed_elsewhere: bool,
    ) -> Option<ReadPath> {
        self.node.local_settings.known().settings_read(ServedRead {
            caller,
            group: self.number(),
            path,
            is_confirmed_elsewhere,
        })
    }

    /// Runs a write, renewal or membership change. If the caller is anonymous, it runs only while
    /// authentication is disabled.
    ///
    /// Authentication may become enabled while `attempt` waits for memory, a queue or a leader. So
    /// `attempt` gets the current [`RequestContext::auth_epoch`], a counter that rises in that
    /// case. If the counter has risen when the request reaches the replica, the node rejects the
    /// request, and this function checks the caller again.
    pub(super) async fn with_anonymous_check<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        origin: RequestContext<'_>,
        attempt: impl Fn(Option<u64>) -> F,
    ) -> Result<T, ApiError> {
        let caller = origin.caller;
        let settings = &self.node.local_settings;
        let current_epoch = || caller.is_anonymous().then(|| settings.auth_epoch());
        loop {
            let epoch = current_epoch();
            // Authentication may be enabled without this node having applied that change yet. So
            // update the settings before letting an anonymous caller through.
            if settings.known().must_confirm_change(caller, self.number()) {
                Box::pin(self.main().sync_settings(origin.as_node())).await?;
                self.node.check_authenticated(caller)?;
            }
            match attempt(epoch).await {
                // Authentication was enabled during the attempt, so check the caller again.
                Err(error)
                    if error.kind() == ErrorKind::StaleSettings && current_epoch() != epoch => {}
                result => return result,
            }
        }
    }

    /// Writes a *notice* to a range's log: an entry which says that authentication is enabled. Does
    /// nothing if this node has already written it.
    ///
    /// A node that believes authentication to be disabled serves its ranges without consulting
    /// `main`, and so would let anybody read a new value. Therefore every client write calls this
    /// first. A replica then finds the notice in its log before the value that needs protection.
    pub async fn announce_authentication(
        &self,
        origin: RequestContext<'_>,
    ) -> Result<(), ApiError> {
        let may_be_enabled = self.node.local_settings.may_require_auth();
        let Some(range) = self.range.as_ref().filter(|_| may_be_enabled) else {
            return Ok(());
        };
        let settings = self.node.settings();
        // Enabling authentication generates a new token secret. If the secret is the one that was
        // last announced, the range already has this notice.
        let secret = Some(settings.access.secret.clone());
        if *range.announced_secret.lock().await == secret {
            return Ok(());
        }
        // There is no notice to write while authentication is disabled.
        let Some(notice) = settings.authentication_notice() else {
            return Ok(());
        };
        let entry = Request::from(notice).encode().into();
        let written = Box::pin(self.write_despite_alarms(origin.as_node(), entry)).await;
        written.map_err(|error| match error.kind().status() {
            // A timeout (504) would tell the client that its write may have executed, but only the
            // notice was sent.
            504 => self.with_advice(problems::no_leader()),
            _ => error,
        })?;
        *range.announced_secret.lock().await = secret;
        Ok(())
    }

    /// The settings to pass to [`GroupHandle::confirm_read`] after a read that starts now. A read
    /// of `main` needs none.
    pub(super) fn settings_before_read(&self) -> Option<Arc<Settings>> {
        self.range.as_ref().map(|_| self.node.settings())
    }

    /// Runs after a read in a range: updates the users and roles from `main`, so that they are at
    /// least as new as the result.
    ///
    /// If another node served the read, that node has checked permissions, with settings no older
    /// than `settings_before`. If the caller's permissions have changed since then, the check may
    /// have been wrong. This then fails, so that the read is repeated.
    pub(super) async fn confirm_read(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        serving_node: NodeId,
        settings_before: Option<Arc<Settings>>,
    ) -> Result<(), ApiError> {
        let Some(main_path) =
            self.path_for_settings_read(origin.caller, path, origin.skips_settings_sync)
        else {
            // This read needs no update of the users and roles.
            return Ok(());
        };
        self.main().read_settings(origin, main_path).await?;
        self.check_settings(origin)?;
        let was_served_remotely = serving_node != self.node.id;
        match settings_before.filter(|_| was_served_remotely) {
            Some(settings_before)
                if permissions_changed(origin.caller, &settings_before, &self.node.settings()) =>
            {
                Err(stale_settings())
            }
            _ => Ok(()),
        }
    }

    /// Runs before a watch in a range sends its events up to `revision`: updates the users and
    /// roles from `main`, so that they are at least as new as those events. `path` is the watch's
    /// read consistency.
    pub async fn confirm_events(
        self: &Arc<Self>,
        caller: &Caller,
        path: Option<ReadPath>,
        revision: u64,
    ) -> Result<(), ApiError> {
        let (Some(range), Some(path)) = (
            &self.range,
            self.path_for_settings_read(caller, path, /* is_confirmed_elsewhere */ false),
        ) else {
            return Ok(());
        };
        if revision <= range.confirmed_revision.load(Relaxed) {
            return Ok(());
        }
        let group = Arc::clone(self);
        let confirm = async move {
            let range = group.range.as_ref().expect("the group is a range");
            let _guard = range.confirmation_lock.lock().await;
            // Another watch may have read `main` while this one waited for the lock.
            if revision > range.confirmed_revision.load(Relaxed) {
                // After the read of `main`, the users and roles are at least as new as every event
                // that the replica has applied by now. Record that revision, which saves other
                // watches a read.
                let newest = revision.max(group.local().inbox.progress().revision());
                range.main.read_settings(RequestContext::NODE, path).await?;
                range.confirmed_revision.store(newest, Relaxed);
            }
            Ok(())
        };
        // A watch of several ranges is not polled while its client pauses. It must not hold the lock
        // meanwhile, so a task does.
        let confirmed = tokio::spawn(timeout(REQUEST_TIMEOUT, confirm)).await;
        let confirmed = confirmed.map_err(|_| ApiError::stopping())?;
        confirmed.unwrap_or_else(|_| Err(problems::no_leader()))
    }

    /// The condition that the leader checks: the caller may write every key of the request's
    /// leases.
    pub(super) fn lease_guard(&self, origin: RequestContext) -> LeaseGuard {
        LeaseGuard {
            caller: origin.caller.clone(),
            leases: origin.leases.to_vec(),
            settings: self.node.settings(),
            ticket: origin.ticket.cloned(),
        }
    }

    /// Runs a request that changes [`RequestContext::leases`]. The leader executes it only if the
    /// caller may write the keys of those leases (see [`GroupHandle::lease_guard`]).
    ///
    /// The leader also rejects the request when it cannot tell yet. So a rejection is retried until
    /// a linearizable read shows that the caller really lacks permission.
    pub(super) async fn with_lease_guard<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        origin: RequestContext<'_>,
        attempt: impl Fn() -> F,
    ) -> Result<T, ApiError> {
        // Without a replica, the request is always forwarded, and the receiving node runs this
        // function.
        if !self.has_local_replica() {
            return attempt().await;
        }
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        loop {
            match attempt().await {
                // The leader could not verify the permission, so check it below and retry. There is
                // one exception: if the caller was identified by users and roles that may be
                // outdated, return the error, so that the service authenticates the caller again.
                Err(error)
                    if error.kind() == ErrorKind::StaleSettings
                        && origin.unconfirmed_settings.is_none() => {}
                result => return result,
            }
            let store = self.check_leases(origin).await?;
            // The caller has permission. But a lease with copies in several groups can be changed
            // only with a reservation at the leader, which another user may have cancelled. Only
            // restarting the whole request makes a new reservation.
            if let Some(ticket) = origin.ticket
                && (origin.leases.iter()).any(|lease| ticket.needs_reservation(*lease, &store))
            {
                return Err(lost_reservation());
            }
            if Instant::now() >= deadline {
                let message = "timed out waiting for earlier changes of the lease or the permissions. \
                           Nothing was done; try again";
                return Err(ApiError::new(ErrorKind::NoMajority, message));
            }
            sleep(GUARD_RETRY).await;
        }
    }

    /// Checks with a linearizable read that the caller may write the keys of the request's leases.
    /// Returns the store that was read.
    async fn check_leases(&self, origin: RequestContext<'_>) -> Result<Store, ApiError> {
        let copy = self.copy(origin, Some(ReadPath::Follower)).await;
        let store = copy.map_err(pre_write_error)?.result;
        let guard = self.lease_guard(origin);
        guard.check(&guard.settings, &store)?;
        Ok(store)
    }
}

/// The error for a lease reservation that a concurrent request has cancelled. Its kind is `OldMap`,
/// because that makes the service retry the whole request.
fn lost_reservation() -> ApiError {
    let detail = "conflict with concurrent changes of a shared lease. Nothing was done; try again";
    ApiError::new(ErrorKind::OldMap, detail)
}
