//! Carries out the rules of `raftwerk_node::access` that keep outdated state from authorizing a request.

use super::settings::before_write;
use super::{Group, Origin, stale_settings};
use crate::limits::REQUEST;
use raftwerk_core::ReadPath;
use raftwerk_kv::Request;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Caller, LEASE_GUARD_LEVEL, LeaseGuard, settings_read};
use raftwerk_node::settings::Settings;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The pause while a guarded request waits for an entry ahead of it to be applied.
const GUARD_RETRY: Duration = Duration::from_millis(10);

impl Group {
    /// Whether a caller's permissions can change.
    pub fn is_checked(&self, caller: &Caller) -> bool {
        self.node.local_settings.may_need_users() && *caller != Caller::Supervisor
    }

    /// Whether a read of a range has to be followed by a read of `main`.
    fn needs_confirmation(&self, caller: &Caller) -> bool {
        self.is_checked(caller)
            || (self.node.local_settings.may_have_missed_notice() && *caller != Caller::Supervisor)
    }

    /// Writes to a range's log that authentication is enabled, unless this node already has.
    ///
    /// Until a node knows that, it serves ranges without consulting `main`. So the notice precedes every
    /// client's write, and no replica gets a protected value without it.
    pub async fn announce_authentication(&self, origin: Origin<'_>) -> Result<(), ApiError> {
        let may_be_enabled = self.node.local_settings.may_need_users();
        let Some(range) = self.range.as_ref().filter(|_| may_be_enabled) else {
            return Ok(());
        };
        let settings = self.node.settings();
        let secret = Some(settings.access.secret.clone());
        if *range.announced.lock().await == secret {
            return Ok(());
        }
        let Some(notice) = settings.authentication_notice() else {
            return Ok(());
        };
        let origin = Origin {
            deadline: origin.deadline,
            retry_window: origin.retry_window,
            ..Origin::NODE
        };
        let entry = Request::from(notice).encode().into();
        let written = Box::pin(self.write_despite_alarms(origin, entry)).await;
        written.map_err(|error| match error.kind().status() {
            // The client's write has not begun.
            504 => self.with_advice(ApiError::no_leader()),
            _ => error,
        })?;
        *range.announced.lock().await = secret;
        Ok(())
    }

    /// The settings before a read, if [`Group::confirm_read`] may need them.
    pub(super) fn settings_before_read(&self) -> Option<Arc<Settings>> {
        self.range.as_ref().map(|_| self.node.settings())
    }

    /// Makes the settings at least as new as the result of a read.
    ///
    /// If another node served it, that node checked the permissions by settings no older than `before`.
    /// The read then has to be repeated if those permissions have changed.
    pub(super) async fn confirm_read(
        &self,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        server: u64,
        before: Option<Arc<Settings>>,
    ) -> Result<(), ApiError> {
        // Older nodes forward quorum reads without confirming the settings at all.
        let is_skipped = origin.skips_confirmation && path != Some(ReadPath::Quorum);
        let Some(path) = settings_read(self.number(), path) else {
            return Ok(());
        };
        if is_skipped || !self.needs_confirmation(origin.caller) {
            return Ok(());
        }
        self.main().read_settings(origin, path).await?;
        self.check_settings(origin)?;
        let (now, caller) = (self.node.settings(), origin.caller);
        match before.filter(|before| server != self.node.id && before.revision != now.revision) {
            Some(before) if before.access.permissions(caller) != now.access.permissions(caller) => {
                Err(stale_settings())
            }
            _ => Ok(()),
        }
    }

    /// Makes the settings at least as new as the events up to `revision`, for a watch of this `path`.
    pub async fn confirm_events(
        &self,
        caller: &Caller,
        path: Option<ReadPath>,
        revision: u64,
    ) -> Result<(), ApiError> {
        let (Some(range), Some(path)) = (&self.range, settings_read(self.number(), path)) else {
            return Ok(());
        };
        let is_confirmed = || revision <= range.confirmed_revision.load(Relaxed);
        if is_confirmed() || !self.needs_confirmation(caller) {
            return Ok(());
        }
        let confirm = async {
            let _turn = range.confirming.lock().await;
            if !is_confirmed() {
                let newest = revision.max(self.local().inbox.progress().revision());
                range.main.read_settings(Origin::NODE, path).await?;
                range.confirmed_revision.store(newest, Relaxed);
            }
            Ok(())
        };
        let confirmed = Box::pin(timeout(REQUEST, confirm)).await;
        confirmed.unwrap_or_else(|_| Err(ApiError::no_leader()))
    }

    pub(super) fn lease_guard(&self, origin: Origin) -> LeaseGuard {
        LeaseGuard {
            caller: origin.caller.clone(),
            leases: origin.leases.to_vec(),
            settings: self.node.settings(),
        }
    }

    /// Repeats a request with [`Origin::leases`] until its guard holds or the caller is denied.
    ///
    /// The leader rejects a request whenever the guard may fail, so only a linearizable read proves a denial.
    pub(super) async fn guarded<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        origin: Origin<'_>,
        attempt: impl Fn() -> F,
    ) -> Result<T, ApiError> {
        // Without a replica, the request is always forwarded.
        if !self.has_store() {
            return attempt().await;
        }
        // An older leader checks only the entries that it has applied, which are few after an election.
        let leader = self.leader.borrow().leader;
        let is_old = |node| self.node.peers.levels.of(node) < Some(LEASE_GUARD_LEVEL);
        if leader.is_some_and(is_old) && !self.node.is_root(origin.caller) {
            self.check_leases(origin).await?;
        }
        let deadline = Instant::now() + REQUEST;
        loop {
            match attempt().await {
                // An unconfirmed caller has to be authenticated again first.
                Err(error)
                    if error.kind() == ErrorKind::StaleSettings && origin.unconfirmed.is_none() => {
                }
                result => return result,
            }
            self.check_leases(origin).await?;
            if Instant::now() >= deadline {
                let why = "timed out waiting for earlier changes of the lease or the permissions. \
                           Nothing was done; try again";
                return Err(ApiError::new(ErrorKind::NoMajority, why));
            }
            sleep(GUARD_RETRY).await;
        }
    }

    async fn check_leases(&self, origin: Origin<'_>) -> Result<(), ApiError> {
        let copy = self.copy(origin, Some(ReadPath::Follower)).await;
        let store = copy.map_err(before_write)?.result;
        let guard = self.lease_guard(origin);
        Ok(guard.check(&guard.settings, &store)?)
    }
}
