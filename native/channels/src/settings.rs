//! A node's local copy of the cluster settings.
//!
//! The settings, which include the users and the range map, are stored in the Raft group `main`.
//! Every other group is a *range*. A node can lag in `main` while it serves a range, and would then
//! not know that authentication has been enabled. So the change is also announced by an entry in
//! the log of each range, the *notice* ([`Settings::authentication_notice`]).

use crate::clock;
use raftwerk_core::{Entry, EntryBody, Time};
use raftwerk_node::comparison::Divergence;
use raftwerk_node::freshness::{KnownSettings, enabling_revision};
use raftwerk_node::settings::Settings;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use tokio::sync::watch;

/// The settings as one node knows them: its event loop publishes them, and all its tasks read them.
#[derive(Debug, Default)]
pub struct LocalSettings {
    applied: watch::Sender<Arc<Settings>>,
    /// The revision of `applied`, readable without a lock.
    revision: AtomicU64,
    /// The newest settings revision in which authentication is known to be enabled, or 0. It may be
    /// ahead of `revision`, because log entries and peers report it too.
    auth_enabled_revision: AtomicU64,
    /// When this node applied the settings that last enabled authentication.
    enabled_at: AtomicU64,
    /// See [`LocalSettings::confirmed_until`].
    confirmed_until: AtomicU64,
    /// How many more times the leader of the group `main` must confirm that these settings are
    /// current. Until then, a range's snapshot may have skipped the log entry that announces
    /// authentication. See [`LocalSettings::on_range_snapshot`].
    confirmations_due: AtomicU64,
    /// See [`LocalSettings::auth_epoch`].
    auth_epoch: AtomicU64,
    /// Whether [`Settings::diverged`] has an entry, readable without a lock.
    has_divergences: AtomicBool,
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

    /// Whether authentication is enabled in the applied settings, or in newer ones that this node
    /// has heard of. If not, requests skip their permission checks.
    #[must_use]
    pub fn may_require_auth(&self) -> bool {
        self.known().may_require_auth()
    }

    /// What this node knows about whether authentication is enabled. From this, a request decides
    /// whether it must first update the settings by reading the group `main`.
    #[must_use]
    pub fn known(&self) -> KnownSettings {
        // Another thread may update these three values meanwhile, so load them in the reverse of
        // the order in which they are written. `auth_enabled_revision` is raised before `revision`,
        // and both before a confirmation lowers `confirmations_due`. In another order, this could
        // return settings that look current but lack the news that authentication is enabled.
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

    /// When this node applied the settings change that last enabled authentication. The change was
    /// committed no later than that.
    #[must_use]
    pub fn enabled_at(&self) -> Time {
        Time(self.enabled_at.load(SeqCst))
    }

    /// Whether newer settings are known to exist, in which authentication is enabled.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.revision.load(SeqCst) < self.auth_enabled_revision.load(SeqCst)
    }

    /// Until this time, the node may assume that its range map, which assigns keys to Raft groups,
    /// is current. Each confirmation by the leader of `main`, the group that stores the map,
    /// extends it.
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
            .try_update(SeqCst, SeqCst, count_down);
    }

    /// Records that a range is installing a snapshot.
    ///
    /// The snapshot may skip the log entry that tells the range that authentication is enabled
    /// ([`Settings::authentication_notice`]). So the node assumes that authentication may be
    /// enabled, until `main` has confirmed that the node's settings are current.
    pub fn on_range_snapshot(&self) {
        // Wait for two confirmations. The first may have been requested before the snapshot was
        // taken, and then proves nothing about the skipped entries.
        self.confirmations_due.store(2, SeqCst);
        self.auth_epoch.fetch_add(1, SeqCst);
    }

    /// Records that authentication is enabled in the settings with this revision.
    pub fn on_auth_enabled(&self, revision: u64) {
        self.auth_enabled_revision.fetch_max(revision, SeqCst);
        // Until this node has applied that revision, every report raises the epoch, which makes
        // anonymous requests check the settings again. A repeated report counts too. The first may
        // have come from an uncommitted entry, so a request that checked after it may still have
        // found authentication disabled.
        if self.revision.load(SeqCst) < revision {
            self.auth_epoch.fetch_add(1, SeqCst);
        }
    }

    /// Calls [`LocalSettings::on_command`] for entries that any group writes to its log. Waiting
    /// until they are applied is not enough, because after a restart that may take long.
    pub fn on_entries_written(&self, entries: &[Entry]) {
        for entry in entries {
            if let EntryBody::Command(request) = &entry.body {
                self.on_command(request);
            }
        }
    }

    /// Records that authentication is enabled if this encoded command says so. That is either the
    /// settings change itself, in the log of the group `main`, or the notice of that change in the
    /// log of a range ([`Settings::authentication_notice`]).
    pub fn on_command(&self, request: &[u8]) {
        if let Some(revision) = enabling_revision(request) {
            self.on_auth_enabled(revision);
        }
    }

    /// Whether this replica is known to differ from the majority of its group.
    #[must_use]
    pub fn is_diverged(&self, group: GroupId, replica: ReplicaId) -> bool {
        let is_listed = |record: &Divergence| record.replicas.contains(&replica);
        self.has_divergences.load(SeqCst)
            && self
                .applied
                .borrow()
                .diverged
                .get(&group)
                .is_some_and(is_listed)
    }

    /// Makes newly applied settings visible to all tasks. Call this before serving any read from
    /// the store that holds these settings.
    pub fn publish(&self, settings: &Arc<Settings>) {
        if settings.revision <= self.revision.load(SeqCst) {
            return;
        }
        if settings.access.enabled {
            self.on_auth_enabled(settings.revision);
            let before = self.get();
            // Enabling generates a new token secret. So a changed secret shows that authentication
            // was disabled and enabled again since the settings in `before`.
            if !before.access.enabled || before.access.secret != settings.access.secret {
                self.enabled_at.store(clock::now().0, SeqCst);
            }
        }
        self.has_divergences
            .store(!settings.diverged.is_empty(), SeqCst);
        self.applied.send_replace(Arc::clone(settings));
        self.revision.store(settings.revision, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn replica_is_diverged_while_the_settings_list_it() {
        let local = LocalSettings::default();
        let mut wrong = Divergence::default();
        wrong.replicas.insert(ReplicaId(3));
        for (revision, record, expected) in [
            (1, Some(wrong), true),
            (2, Some(Divergence::default()), false),
            (3, None, false),
        ] {
            local.publish(&Arc::new(Settings {
                revision,
                diverged: BTreeMap::from_iter(record.map(|record| (GroupId(1), record))),
                ..Settings::default()
            }));
            assert_eq!(local.is_diverged(GroupId(1), ReplicaId(3)), expected);
            assert!(
                !local.is_diverged(GroupId(1), ReplicaId(2))
                    && !local.is_diverged(GroupId(0), ReplicaId(3))
            );
        }
    }

    #[test]
    fn each_sign_of_authentication_raises_the_epoch_until_it_is_applied() {
        let settings = LocalSettings::default();
        // A range's snapshot may have skipped the news that authentication is enabled.
        settings.on_range_snapshot();
        assert_eq!(settings.auth_epoch(), 1);
        // The entry that enables authentication at revision 5 is logged, but not yet committed.
        settings.on_auth_enabled(5);
        assert_eq!(settings.auth_epoch(), 2);
        // A range's log reports the same revision, now committed. Requests that were checked in
        // between must be checked again, so the epoch rises again.
        settings.on_auth_enabled(5);
        assert_eq!(settings.auth_epoch(), 3);

        // Applying revision 5 raises the epoch one last time. Further reports change nothing.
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
