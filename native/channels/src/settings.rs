//! A node's local copy of the cluster settings.

use crate::clock;
use raftwerk_core::{Entry, EntryBody, Time};
use raftwerk_node::access::{KnownSettings, enabling_revision};
use raftwerk_node::settings::Settings;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use tokio::sync::watch;

/// The settings as one node knows them: its event loop publishes them, and all its tasks read them.
#[derive(Debug, Default)]
pub struct LocalSettings {
    applied: watch::Sender<Arc<Settings>>,
    /// The revision of `applied`, readable without a lock.
    revision: AtomicU64,
    /// The newest revision with authentication enabled that was applied, logged or reported by a
    /// peer, or 0.
    auth_enabled_revision: AtomicU64,
    /// When this node applied the settings that last enabled authentication.
    enabled_at: AtomicU64,
    /// Until this time, the replicas of ranges may rely on the map.
    confirmed_until: AtomicU64,
    /// How many more times `main` must confirm the settings before this node can be sure that a
    /// range snapshot hid no change. See [`LocalSettings::on_range_snapshot`].
    confirmations_due: AtomicU64,
    /// See [`LocalSettings::auth_epoch`].
    auth_epoch: AtomicU64,
}

impl LocalSettings {
    /// The settings that this node has applied.
    #[must_use]
    pub fn get(&self) -> Arc<Settings> {
        Arc::clone(&self.applied.borrow())
    }

    /// The revision of the applied settings.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision.load(SeqCst)
    }

    /// Subscribes to changes of the settings.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<Arc<Settings>> {
        self.applied.subscribe()
    }

    /// Whether authentication is enabled in these or newer settings. While it is disabled, requests
    /// check nothing else.
    #[must_use]
    pub fn may_require_auth(&self) -> bool {
        self.known().may_require_auth()
    }

    /// The inputs of the node's decision whether a read has to consult `main`.
    #[must_use]
    pub fn known(&self) -> KnownSettings {
        // The order of these loads matters. `publish` raises `auth_enabled_revision` before
        // `revision`, so loading them in reverse never pairs new settings with an old `enabled`.
        // Likewise, both revisions must be at least as new as the confirmation that ended the doubt
        // about a notice.
        let may_have_missed_notice = self.confirmations_due.load(SeqCst) > 0;
        let applied = self.revision.load(SeqCst);
        KnownSettings {
            applied,
            enabled: self.auth_enabled_revision.load(SeqCst),
            may_have_missed_notice,
        }
    }

    /// A counter that rises whenever this node learns that authentication may have been enabled.
    /// Read it before [`LocalSettings::known`]. A decision based on `known` stays valid for as long
    /// as the counter is unchanged.
    #[must_use]
    pub fn auth_epoch(&self) -> u64 {
        self.auth_epoch.load(SeqCst)
    }

    /// A time by which the change that last enabled authentication was committed.
    #[must_use]
    pub fn enabled_at(&self) -> Time {
        Time(self.enabled_at.load(SeqCst))
    }

    /// Whether newer settings are known to exist, in which authentication is enabled.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.revision.load(SeqCst) < self.auth_enabled_revision.load(SeqCst)
    }

    /// The time until which range replicas may rely on the range map.
    #[must_use]
    pub fn confirmed_until(&self) -> Time {
        Time(self.confirmed_until.load(SeqCst))
    }

    /// Records that the leader of `main` has confirmed that this node's range map is current. This
    /// also counts as one of the confirmations that [`LocalSettings::on_range_snapshot`] waits for.
    pub fn set_confirmed_until(&self, until: Time) {
        self.confirmed_until.store(until.0, SeqCst);
        let count_down = |due: u64| due.checked_sub(1);
        let _ = self
            .confirmations_due
            .fetch_update(SeqCst, SeqCst, count_down);
    }

    /// Records that a range is installing a snapshot. The log entries that it replaces may have
    /// announced that authentication is enabled ([`Settings::authentication_notice`]), so the node
    /// must assume that it is until `main` has confirmed the settings.
    pub fn on_range_snapshot(&self) {
        // The next confirmation may have been requested before the snapshot was taken, so wait
        // for two.
        self.confirmations_due.store(2, SeqCst);
        self.auth_epoch.fetch_add(1, SeqCst);
    }

    /// Records that authentication is enabled at a revision.
    pub fn on_auth_enabled(&self, revision: u64) {
        self.auth_enabled_revision.fetch_max(revision, SeqCst);
        // Raise the epoch even if this revision was reported before. The earlier report may have
        // come from a log entry that was not committed yet.
        if self.revision.load(SeqCst) < revision {
            self.auth_epoch.fetch_add(1, SeqCst);
        }
    }

    /// Scans log entries of any group, which may not be applied until long after a restart.
    pub fn on_entries_written(&self, entries: &[Entry]) {
        for entry in entries {
            if let EntryBody::Command(request) = &entry.body {
                self.on_command(request);
            }
        }
    }

    /// Records that authentication is enabled if this command says so. Such a command either
    /// enables it in `main`, or announces it in a range ([`Settings::authentication_notice`]).
    pub fn on_command(&self, request: &[u8]) {
        if let Some(revision) = enabling_revision(request) {
            self.on_auth_enabled(revision);
        }
    }

    /// Call this before serving any read from the store that holds these settings.
    pub fn publish(&self, settings: &Arc<Settings>) {
        if settings.revision <= self.revision.load(SeqCst) {
            return;
        }
        if settings.access.enabled {
            self.on_auth_enabled(settings.revision);
            let before = self.get();
            if !before.access.enabled || before.access.secret != settings.access.secret {
                self.enabled_at.store(clock::now().0, SeqCst);
            }
        }
        self.applied.send_replace(Arc::clone(settings));
        self.revision.store(settings.revision, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sign_of_authentication_raises_the_epoch_until_it_is_applied() {
        let settings = LocalSettings::default();
        settings.on_range_snapshot();
        assert_eq!(settings.auth_epoch(), 1);
        // The entry is logged, and a request may still pass its check because it is uncommitted.
        settings.on_auth_enabled(5);
        assert_eq!(settings.auth_epoch(), 2);
        // A range's notice shows that it was committed.
        settings.on_auth_enabled(5);
        assert_eq!(settings.auth_epoch(), 3);

        let mut enabled = Settings {
            revision: 5,
            ..Settings::default()
        };
        enabled.access.enabled = true;
        settings.publish(&Arc::new(enabled));
        assert_eq!(settings.auth_epoch(), 4);
        settings.on_auth_enabled(5);
        assert_eq!(settings.auth_epoch(), 4, "this notice is not news");
    }
}
